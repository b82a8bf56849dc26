package commands

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/recovery"
	"stadion/cmd/stadion/flags"
)

// allCommands returns the root command and all commands below it.
func allCommands() []*cobra.Command {
	all := []*cobra.Command{rootCommand(nil)}
	for n := 0; n < len(all); n++ {
		all = append(all, all[n].Commands()...)
	}
	return slices.DeleteFunc(all, isVersionSynonym)
}

// isVersionSynonym reports whether c is the command that is a synonym of the flag --version.
func isVersionSynonym(c *cobra.Command) bool {
	return c.CommandPath() == "stadion version"
}

// execute runs a command with more arguments, without the contexts of the user who runs the test.
func execute(t *testing.T, c *cobra.Command, more ...string) (string, error) {
	t.Setenv("STADION_CONFIG", filepath.Join(t.TempDir(), "config.yaml"))
	var output strings.Builder
	root := commandFor(append(strings.Fields(c.CommandPath())[1:], more...), os.DirFS(".."))
	root.SetOut(&output)
	root.SetErr(&output)
	err := root.ExecuteContext(t.Context())
	return output.String(), err
}

func TestEveryFlagAcceptsHyphensAndUnderscores(t *testing.T) {
	spellings := func(name string) []string {
		return []string{strings.ReplaceAll(name, "_", "-"), strings.ReplaceAll(name, "-", "_")}
	}
	for _, c := range allCommands() {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			for _, name := range spellings(f.Name) {
				if c.Flags().Lookup(name) != f {
					t.Errorf("%s does not accept --%s", c.CommandPath(), name)
				}
			}
		})
	}
	for _, c := range flags.Commands {
		// The parser stops at the first unknown flag, so it reaches --help only if it has accepted all of them.
		var args []string
		for _, f := range c.Flags() {
			for _, name := range spellings(f.Name) {
				args = append(args, "--"+name+"="+f.Default)
			}
		}
		if _, err := c.Parse(append(args, "--help"), nil); !errors.Is(err, flags.ErrHelp) {
			t.Errorf("stadion %s: %v", c.Name, err)
		}
	}
	if recovery.DirectEtcdCommand([]string{"backup", "--etcd-endpoints=a:1", "file"}) == nil {
		t.Error("--etcd-endpoints does not select the backup directly from etcd")
	}
}

func TestEveryClientCommandHasTheConnectionFlags(t *testing.T) {
	// These commands do not talk to a Stadion server through its API.
	offline := []string{"init", "completion", "context list", "context use", "context delete", "server", "dev", "minimesos", "import",
		"setup", "setup remove", "setup replace", "recover", "setup user",
		"takeover rehearse", "takeover start", "takeover revert", "takeover retire"}
	operands := regexp.MustCompile(`--.*|\[.*`)
	for _, c := range allCommands() {
		name := strings.TrimPrefix(c.CommandPath(), "stadion ")
		isGroup := c.HasSubCommands() && name != "cluster" && name != "gateway"
		if isGroup || slices.Contains(offline, name) {
			continue
		}
		help, _ := execute(t, c, "--help")
		for _, flag := range []string{"--server URL", "--context NAME", "--ca-file FILE"} {
			if !strings.Contains(help, flag) {
				t.Errorf("the help of %s lacks %s", name, flag)
			}
		}
		if name == "deploy" || name == "validate" { // They read their files before they connect.
			continue
		}
		args := []string{"--context", "missing", "--ca_file", "ca.pem"}
		args = append(args, strings.Fields(operands.ReplaceAllString(c.Use, ""))[1:]...)
		if name == "cluster api" {
			args = append(args, "/ping")
		}
		if _, err := execute(t, c, args...); !strings.Contains(fmt.Sprint(err), "There is no context missing") {
			t.Errorf("stadion %s %q = %v, want an error about the context", name, args, err)
		}
	}
}

func TestEveryClientCommandAcceptsYes(t *testing.T) {
	for _, c := range allCommands() {
		if !c.DisableFlagParsing && !c.HasSubCommands() && c.ParseFlags([]string{"--yes", "-y"}) != nil {
			t.Errorf("%s does not accept --yes", c.CommandPath())
		}
	}
	if _, err := flags.Recover.Parse([]string{"--yes", "file"}, nil); err != nil {
		t.Errorf("recover does not accept --yes: %v", err)
	}
}

func TestUnknownCommandIsReportedBeforeItsFlags(t *testing.T) {
	for _, c := range allCommands() {
		if !c.HasSubCommands() {
			continue
		}
		lines := []string{"bogus", "bogus --wide", "bogus --help"}
		if c.Name() != "setup" { // It has no connection flags.
			lines = append(lines, "--server http://a:1 bogus -x 1")
		}
		for _, line := range lines {
			_, err := execute(t, c, strings.Fields(line)...)
			if frame.ExitCodeOf(err) != 2 || !strings.Contains(fmt.Sprint(err), `Unknown command "bogus"`) {
				t.Errorf("%s %s = %v, want exit code 2 and an unknown command", c.CommandPath(), line, err)
			}
		}
	}
}

func TestCompletionOfServerCommands(t *testing.T) {
	for line, want := range map[string]string{
		"server --http_po":     "--http_port",
		"setup --takeover_f":   "--takeover_from",
		"setup us":             "user",
		"setup user --al":      "--allow",
		"takeover revert --y":  "--yes",
		"dev --disable_task_e": "--disable_task_exec",
		"assess --output h":    "html",
		"completion z":         "zsh",
	} {
		output, err := execute(t, rootCommand(nil), append([]string{"__complete"}, strings.Fields(line)...)...)
		if err != nil || !slices.Contains(strings.Fields(output), want) {
			t.Errorf("the completion of %q is %q with error %v, want %s", line, output, err, want)
		}
	}
}

func TestHelpFitsOnOneScreenAndNamesEveryCommand(t *testing.T) {
	root := rootCommand(nil)
	help, err := execute(t, root, "--help")
	if lines := strings.Count(help, "\n"); err != nil || lines > 38 {
		t.Errorf("stadion --help printed %d lines, want at most 38; error: %v", lines, err)
	}
	full, _ := execute(t, root, "--help-all")
	for _, c := range slices.DeleteFunc(slices.Clone(root.Commands()), isVersionSynonym) {
		isNamed := slices.Contains(strings.Fields(help), c.Name())
		if want := c.Name() != "minimesos"; isNamed != want {
			t.Errorf("stadion --help names %s: %t, want %t", c.Name(), isNamed, want)
		}
		if !strings.Contains(full, c.Short) {
			t.Errorf("stadion --help-all does not describe %s", c.Name())
		}
	}
}
