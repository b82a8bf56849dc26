package cli

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/core"
	"stadion/core/format"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the golden files")

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, _ := os.ReadFile(file); got != string(want) {
		t.Errorf("%s differs; run with -rewrite and read the diff:\n%s", file, got)
	}
}

// isolateConfig isolates a test from the contexts and servers configured by the user who runs it.
func isolateConfig(t *testing.T) {
	t.Setenv("STADION_CONFIG", filepath.Join(t.TempDir(), "new", "config.yaml"))
	for _, name := range []string{"STADION_URL", "MARATHON_URL", "STADION_USER", "STADION_PASSWORD", "STADION_TOKEN",
		"STADION_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
}

// run executes a command line and returns its output and exit code.
func run(t *testing.T, stdin string, args ...string) (string, int) {
	var out strings.Builder
	root := Root()
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(Args(args))
	err := root.ExecuteContext(t.Context())
	if e, ok := errors.AsType[*Error](err); ok {
		e.Print(&out)
		return out.String(), e.Code
	} else if err != nil {
		t.Fatalf("%q: %v has no exit code", args, err)
	}
	return out.String(), 0
}

func TestServerMachineIsNotAdvisedToRunDev(t *testing.T) {
	isolateConfig(t)
	t.Setenv("STADION_URL", "http://127.0.0.1:1")

	root := Root()
	root.SetArgs([]string{"backup", filepath.Join(t.TempDir(), "backup")})
	err := root.ExecuteContext(WithLocalCheck(t.Context(), LocalCheck{Hosts: []string{"one.example"}}))
	if hint := toError(err).Hint; !strings.Contains(hint, "needs a login") || strings.Contains(hint, "stadion dev") {
		t.Errorf("hint = %q, want the advice to log in", hint)
	}
}

// U-30: the help of every command fits in 80 columns.
func TestHelp(t *testing.T) {
	var all strings.Builder
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		text, _ := run(t, "", append(strings.Fields(c.CommandPath())[1:], "--help")...)
		fmt.Fprintf(&all, "$ %s --help\n%s\n", c.CommandPath(), text)
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(Root())
	for line := range strings.SplitSeq(all.String(), "\n") {
		if utf8.RuneCountInString(line) > helpColumns {
			t.Errorf("too wide: %s", line)
		}
	}
	golden(t, "help.txt", all.String())
}

// U-32, U-34: an invalid command line or file exits with code 2 before any request is sent, and the error suggests a
// command.
func TestUsageErrors(t *testing.T) {
	isolateConfig(t)
	t.Setenv("STADION_URL", "http://127.0.0.1:1")
	var all strings.Builder
	for _, c := range [][2]string{{"lst"}, {"task kil"}, {"scale /web"}, {"why a b"}, {"delete "}, {"list --wide"},
		{"list -o xml"}, {"list --context="}, {"list --context none"}, {"list --server nowhere"},
		{"restart /a --timeout 1m --wait=false"}, {"deploy none.json"}, {"deploy testdata"}, {"completion csh"}, {"init Web"},
		{"deploy -", ""}, {"deploy -", "{\"id\": \"a\"}\n{\n\"id\": \"b\",\n}"}, {"deploy -", `{"id":`},
		{"deploy -", "id: a\n---\nid: b\nid: c"}, {"deploy -", "[1]"},
		{"validate -", "id: a\ncmd: run\n---\nid: b\ncmd: run\nmem: -1"},
	} {
		text, code := run(t, c[1], strings.Split(c[0], " ")...)
		if code != exitUsage || !regexp.MustCompile(`: stadion .*\n$`).MatchString(text) {
			t.Errorf("%q: exit code %d, %s", c, code, text)
		}
		fmt.Fprintf(&all, "$ stadion %s <<< %q\n%s\n", c[0], c[1], text)
	}
	golden(t, "mistakes.txt", all.String())
}

func TestExamplesAreValid(t *testing.T) {
	for _, line := range []string{"init", "init /shop/web --image nginx:1 --port 8080"} {
		example, _ := run(t, "", strings.Fields(line)...)
		if text, code := run(t, example, "validate", "-"); code != 0 {
			t.Errorf("validate rejected the example:\n%s\n%s", example, text)
		}
	}
}

func TestValidateWarnsAboutRoutingLabels(t *testing.T) {
	const group = "id: /g\napps:\n- id: web\n  cmd: run\n  labels:\n    HAPROXY_GROUP: external\n    HAPROXY_0_VHOST: a.example\n"
	text, code := run(t, group, "validate", "--offline", "--strict", "-")
	if code != 0 {
		t.Errorf("validate rejected supported labels: %s", text)
	}
	text, code = run(t, group+"    HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL: 10.0.0.0/33\n", "validate", "--offline", "--strict", "-")
	if code != exitUsage || !strings.Contains(text, `:8: /g/web: label "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": All clients`) {
		t.Errorf("validate exited with %d and printed %q, want a warning about line 8", code, text)
	}
}

// TestContexts checks which server a command uses. A stored password is never displayed or sent to another server.
func TestContexts(t *testing.T) {
	isolateConfig(t)
	cfg, _ := contexts.ReadConfig()
	a, b := contexts.Endpoint{Server: "http://a", User: "ann", Password: "s3cret"}, contexts.Endpoint{Server: "http://b"}
	cfg.Current, cfg.Contexts = "a", map[string]contexts.Endpoint{"a": a, "b": b}
	if err := cfg.Write(); err != nil {
		t.Fatal(err)
	}
	if info, _ := os.Stat(os.Getenv("STADION_CONFIG")); info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the file: %v", info.Mode())
	}
	goes := func(flags Connection, want contexts.Endpoint) {
		t.Helper()
		if got, err := flags.resolve(); got != want || err != nil {
			t.Errorf("%+v: %+v, %v; want %+v", flags, got, err, want)
		}
	}
	goes(Connection{}, a)
	run(t, "", "context", "use", "b")
	goes(Connection{}, b)
	run(t, "", "context", "delete", "b")
	goes(Connection{}, contexts.Endpoint{Server: contexts.DefaultServer})
	t.Setenv("MARATHON_URL", "http://m")
	goes(Connection{}, contexts.Endpoint{Server: "http://m"})
	t.Setenv("STADION_URL", "http://u:p@s,http://t/")
	goes(Connection{}, contexts.Endpoint{Server: "http://s,http://t", User: "u", Password: "p"})
	goes(Connection{context: "a"}, a)
	goes(Connection{urls: "http://a/"}, a)
	goes(Connection{urls: "http://a,http://x"}, contexts.Endpoint{Server: "http://a,http://x"})
	if text, _ := run(t, "", "context", "list", "-o", "json"); !strings.Contains(text, "ann") || strings.Contains(text, "s3cret") {
		t.Errorf("context list = %v, want user ann without the password", text)
	}
}

func TestInstanceBarShowsASingleFailure(t *testing.T) {
	if got := instanceBar(core.Tally{Serving: 999, Failing: 1}, 1000); got != strings.Repeat("■", 15)+"✗" { // U-13
		t.Errorf("cells = %v, want 15 serving cells and 1 bad cell", got)
	}
}

// checkCommandExists fails the test if a command line uses an unknown command or flag.
func checkCommandExists(t *testing.T, line string) {
	t.Helper()
	c, rest, err := Root().Find(strings.Fields(line)[1:])
	if err == nil {
		err = c.ParseFlags(rest)
	}
	if err != nil || c.HasSubCommands() && c.Flags().NArg() > 0 {
		t.Errorf("%s: no such command: %v", line, err)
	}
}

// U-16: every button in the web UI has an equivalent command.
func TestEveryButtonHasACommand(t *testing.T) {
	for verb := range format.AdviceCommands {
		checkCommandExists(t, new(invocation).commandForAdvice(core.Advice{Verb: verb, Target: "/web"}))
	}
	if got := new(invocation).commandForAdvice(core.Advice{Verb: core.AdviceRollback, Target: "/a", Value: "it's; rm"}); got !=
		`stadion rollback /a 'it'\''s; rm'` {
		t.Errorf("command = %v, want stadion rollback with the value quoted for the shell", got)
	}
}

// U-33: the equivalents of dcos commands in the manual exist and never have more words.
func TestDCOSEquivalents(t *testing.T) {
	text, err := os.ReadFile("../docs/reference-command-line.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `(dcos .*?)` \\| `(stadion .*?)` \\|").FindAllStringSubmatch(string(text), -1)
	if want := strings.Count(string(text), "\n| `dcos "); len(rows) == 0 || len(rows) != want {
		t.Fatalf("parsed %d rows of dcos commands, want %d and at least one", len(rows), want)
	}
	for _, row := range rows {
		if got, limit := len(strings.Fields(row[2])), len(strings.Fields(row[1])); got > limit {
			t.Errorf("%q has %d words, want at most the %d of %q", row[2], got, limit, row[1])
		}
		checkCommandExists(t, row[2])
	}
}

func TestNamesFromOtherToolsSuggestList(t *testing.T) {
	for _, name := range []string{"status", "ps", "apps"} {
		if text, code := run(t, "", name); code != exitUsage || !strings.Contains(text, "Did you mean list?") {
			t.Errorf("stadion %s = exit code %d with %q, want %d and a suggestion of list", name, code, text, exitUsage)
		}
	}
}

func TestMistakesSuggestTheRightCommand(t *testing.T) {
	for typed, want := range map[string]string{
		"rm": "Did you mean delete?", "ssh": "Did you mean exec?", "describe": "Did you mean show?", "events": "Did you mean history?",
		"docs": "/docs/", "agent undrain": "drain NODE --end", "list --json": "-o json",
	} {
		if text, code := run(t, "", strings.Fields(typed)...); code != exitUsage || !strings.Contains(text, want) {
			t.Errorf("stadion %s = exit code %d with %q, want %d and %q", typed, code, text, exitUsage, want)
		}
	}
}
