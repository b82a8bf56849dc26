package specdiff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stadion/core/redact"
	"stadion/marathonapi/types"
)

var secretNames = regexp.MustCompile(redact.DefaultNames)

func TestDisplayFieldComparesLines(t *testing.T) {
	var middle string
	for n := range 5000 {
		middle += fmt.Sprintf("setting_%d = on\n", n)
	}
	long := strings.Repeat("x", 2*MaxValueLength)

	for name, c := range map[string]struct{ from, to, want string }{
		"short values":         {"a", "b", ""},
		"distant changes":      {"a\n" + middle + "b\n", "c\n" + middle + "d\n", "-a|+c|-b|+d"},
		"new file":             {"", "a\nb\n", "+a|+b"},
		"removed file":         {"a\n", "", "-a"},
		"final line break":     {"a\nb", "a\nb\n", "-b|+b"},
		"one long line":        {"a" + long + "b", "c" + long + "d", "-a" + long + "b|+c" + long + "d"},
		"only a password":      {"a\ntoken=old\n", "a\ntoken=new\n", "-token=xxxxxxxx|+token=xxxxxxxx"},
		"password with spaces": {"a\n  password: old one\n", "a\n  password = new\n", "-  password: xxxxxxxx|+  password = xxxxxxxx"},
		"password in lines":    {"a\nsecret=\"old\nold\"\n", "b\nsecret=\"new\nnew\"\n", "-a|+b"},
		"nginx":                {"proxy_pass http://a;\n", "proxy_pass http://b;\n", "-proxy_pass http://a;|+proxy_pass http://b;"},
	} {
		lines := DisplayField(secretNames, types.Field{Name: "env.CONF", From: c.from, To: c.to}).Lines
		changed := slices.DeleteFunc(lines, func(line string) bool { return line[0] != '-' && line[0] != '+' })
		if got := strings.Join(changed, "|"); got != c.want {
			t.Errorf("%s: the changed lines are %q, want %q", name, got, c.want)
		}
	}
}

func TestDisplayFieldHidesTheLinesOfASecret(t *testing.T) {
	got := DisplayField(secretNames, types.Field{Name: "env.PRIVATE_KEY", To: "a\nb\n"})
	if got.From != "" || got.To != Hidden || got.Lines != nil {
		t.Errorf("DisplayField() = %+v, want only a hidden new value", got)
	}
}

func TestLimitLines(t *testing.T) {
	f := types.Field{Lines: []string{"-a", "+b", "+c", "+d"}}
	const twoLines = 2 * (2 + lineOverhead)
	size := LimitLines(&f, twoLines+1)
	if want := []string{"-a", "+b", "(2 lines not shown)"}; size != twoLines || !slices.Equal(f.Lines, want) {
		t.Errorf("LimitLines() = %d and leaves %q, want %d and %q", size, f.Lines, twoLines, want)
	}
}
