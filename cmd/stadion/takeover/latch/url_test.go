package latch

import (
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for input, want := range map[string]URL{
		"zk://a:2181,b/team/marathon/":           {Path: "/team/marathon"},
		"zk://user:p@ss/word@a:2181,b/marathon":  {Path: "/marathon", credentials: "user:p@ss/word"},
		"zk://xxxxxxxx:xxxxxxxx@a:2181,b/hidden": {Path: "/hidden", Redacted: true},
	} {
		got, err := ParseURL(input)
		if err != nil || got.String() != "zk://a:2181,b"+want.Path || got.credentials != want.credentials ||
			got.Redacted != want.Redacted {
			t.Errorf("ParseURL(%q) = %#v, %v; want %#v", input, got, err, want)
		}
	}
	for _, input := range []string{"", "a:2181/marathon", "zk://a:2181", "zk://a:2181/", "zk://a,/marathon",
		"zk://hunter2@a/marathon", "zk://user:hunter2@/marathon"} {
		if _, err := ParseURL(input); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("ParseURL(%q) returned %v; want an error without the credentials", input, err)
		}
	}
}
