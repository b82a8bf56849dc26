package commands

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
)

// TestCommandUsageErrors checks that usage errors outside the server's flags also exit with code 112.
func TestCommandUsageErrors(t *testing.T) {
	for line, names := range map[string]string{
		"--master a:1":                "unknown flag: --master",
		"--version --long":            "unknown flag: --long",
		"backup --etcd_endpoints a:1": "FILE",
	} {
		root := commandFor(strings.Fields(line), nil)
		if err := root.ExecuteContext(t.Context()); frame.ExitCodeOf(err) != server.ExitFlag || !strings.Contains(err.Error(), names) {
			t.Errorf("stadion %s: code %d, %v; want %s", line, frame.ExitCodeOf(err), err, names)
		}
	}
}

// TestFlagUsageErrors checks that an unknown flag, an invalid value, a repeated flag or a stray argument is named in the
// error and exits with code 112.
func TestFlagUsageErrors(t *testing.T) {
	for name, c := range map[string]struct {
		args, env []string
		names     string
	}{
		"unknown":        {args: []string{"--no_such_flag", "1"}, names: "no_such_flag"},
		"misspelled":     {args: []string{"--http_prt", "1"}, names: "did you mean --http_port? stadion server --help"},
		"not a number":   {args: []string{"--http_port", "eighty"}, names: "--http_port"},
		"negative":       {args: []string{"--failover_timeout=-1"}, names: "--failover_timeout"},
		"in environment": {env: []string{"MARATHON_HTTP_PORT=x"}, names: "http_port"},
		"twice": {args: []string{"--http_port", "1"}, env: []string{"MARATHON_HTTP_PORT=2"},
			names: "MARATHON_HTTP_PORT"},
		"stray word": {args: []string{"start"}, names: "start"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, variable := range c.env {
				key, value, _ := strings.Cut(variable, "=")
				t.Setenv(key, value)
			}
			root := rootCommand(nil)
			root.SetArgs(append([]string{"server"}, c.args...))
			if err := root.ExecuteContext(t.Context()); frame.ExitCodeOf(err) != server.ExitFlag ||
				!strings.Contains(err.Error(), c.names) {
				t.Errorf("stadion server %q = %v (code %d), want code 112 and %q", c.args, err, frame.ExitCodeOf(err), c.names)
			}
		})
	}
}

// TestDevRejectsIgnoredFlags checks that dev mode rejects flags that it would ignore.
func TestDevRejectsIgnoredFlags(t *testing.T) {
	for _, name := range []string{"--master", "--etcd_endpoints"} {
		root := rootCommand(nil)
		root.SetArgs([]string{"dev", "--data_dir", t.TempDir(), name, "http://127.0.0.1:1"})
		if err := root.ExecuteContext(t.Context()); frame.ExitCodeOf(err) != server.ExitFlag || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: error = %v, want exitFlag and a message that names the flag", name, err)
		}
	}
}

// TestPackagingFlags checks that the flags and variables in the compose file, the sample configuration and the guides exist.
func TestPackagingFlags(t *testing.T) {
	known := map[string]bool{}
	for _, command := range []flags.Command{flags.Server, flags.Import, flags.Rehearse, flags.Revert} {
		for _, flag := range command.Flags() {
			known[flag.Name] = true
		}
	}
	files := []string{"compose.yaml", "stadion.default", "../docs/migrate-from-marathon.md", "../docs/revert-to-marathon.md",
		"../docs/special-installations.md", "../docs/reference-takeover.md"}
	for _, file := range files {
		text, err := os.ReadFile("../packaging/" + file)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, m := range regexp.MustCompile(`--([a-z_]+)(?:[= ]|\x60)|MARATHON_([A-Z_]+)=`).FindAllStringSubmatch(
			string(text), -1) {
			name := cmp.Or(m[1], strings.ToLower(m[2]))
			if name == "name" || name == "marathon" || strings.HasPrefix(name, "authenticate_http_") {
				// These are flags of etcd, marathon-lb and Mesos.
				continue
			}
			found++
			if !known[strings.TrimPrefix(name, "disable_")] {
				t.Errorf("%s mentions %s, which is not a known flag", file, name)
			}
		}
		if found == 0 {
			t.Errorf("%s names no flag", file)
		}
	}
}

// The manual lists the flags of flags.Commands, so it must contain every subcommand that package flags parses.
func TestCommandListIsComplete(t *testing.T) {
	var got []string
	want := []string{flags.Backup.Name} // recovery.DirectEtcdCommand adds this to the tree of commands
	var visit func(*cobra.Command)
	visit = func(c *cobra.Command) {
		if c.DisableFlagParsing {
			want = append(want, strings.TrimPrefix(c.CommandPath(), "stadion "))
		}
		for _, child := range c.Commands() {
			visit(child)
		}
	}
	visit(rootCommand(nil))
	for _, command := range flags.Commands {
		got = append(got, command.Name)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("flags.Commands = %q, want %q", got, want)
	}
}

func TestTakeoverUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"takeover revert --bogus": "stadion takeover revert --help",
	} {
		root := rootCommand(nil)
		root.SetArgs(strings.Fields(args))
		if err := root.ExecuteContext(t.Context()); frame.ExitCodeOf(err) != server.ExitFlag ||
			!strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got the error %v, want %q", args, err, want)
		}
	}
}
