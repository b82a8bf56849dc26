package flags

import (
	"cmp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestHelpFitsWidth(t *testing.T) {
	for _, c := range Commands {
		for _, width := range []int{0, 64, 100} {
			for line := range strings.SplitSeq(c.Help(width, true), "\n") {
				if utf8.RuneCountInString(line) > cmp.Or(width, 80) && len(strings.Fields(line)) > 1 {
					t.Errorf("%s: Help(%d) has the longer line %q", c.Name, width, line)
				}
			}
		}
	}
}

func TestHelpHidesFlags(t *testing.T) {
	for _, c := range []struct {
		command        Command
		listed, hidden string
	}{
		{Server, "master kubeconfig etcd_endpoints", "zk checkpoint zk_timeout ha tracing"},
		{Dev, "data_dir agents", "http_port zk_timeout"},
		{Backup, "force etcd_prefix", "etcd_lease_ttl state_budget_bytes logging_level"},
		{Recover, "force backup_key", "etcd_compaction zk_max_versions logging_level"},
	} {
		for names, want := range map[string]bool{c.listed: true, c.hidden: false} {
			for name := range strings.FieldsSeq(names) {
				f, _ := c.command.Lookup(name)
				line := "\n  " + f.Syntax() + "\n"
				if got := strings.Contains(c.command.Help(0, false), line); got != want {
					t.Errorf("%s --help lists --%s: %v, want %v", c.command.Name, name, got, want)
				}
				if !strings.Contains(c.command.Help(0, true), line) {
					t.Errorf("%s --help-all does not list --%s", c.command.Name, name)
				}
			}
		}
	}
}

func TestHelpLayout(t *testing.T) {
	c := Command{Name: "try", Operand: "FILE", Summary: "Try it", Groups: []Group{
		{Name: "Own", Flags: []Flag{Milliseconds("wait", 300000, "Milliseconds to wait for the first response")}},
		{Name: "Old", Flags: []Flag{Bool("old", true, "Not needed").Ignored()}},
	}}
	const want = `stadion try [flags] FILE
  Try it

Own
  --wait DURATION
      Milliseconds to wait for the first response [default:
      300000 = 5m]

Every flag can also be set with the environment variable
MARATHON_<NAME>. A DURATION is a value such as 500ms, 30s,
5m or 24h. If the description of a flag names a unit, a
plain number has that unit. Use --help-all to also list the
flags that are accepted but have no effect.
`
	if got := c.Help(60, false); got != want {
		t.Errorf("Help(60, false) =\n%s\nwant\n%s", got, want)
	}
}

func TestServerHelpFitsOneScreen(t *testing.T) {
	help := Server.Help(0, false)
	if lines := strings.Count(help, "\n"); lines > 40 || !strings.Contains(help, "--help-all") {
		t.Errorf("the help has %d lines, want at most 40 and a mention of --help-all:\n%s", lines, help)
	}
}
