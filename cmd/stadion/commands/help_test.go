package commands

import (
	"os"
	"strings"
	"testing"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/manual"
)

func TestHelpPrintsTopics(t *testing.T) {
	root := rootCommand(nil)
	for line, want := range map[string]string{
		"help":                     "stadion help manual",
		"help manual":              "(tutorial.md)",
		"help volumes":             "# Volumes\n",
		"help backup":              "## Recover a cluster\n",
		"help restore deleted app": "Restore a deleted app\n  stadion help deployments#restore-a-deleted-app\n",
	} {
		if got, err := execute(t, root, strings.Fields(line)...); err != nil || !strings.Contains(got, want) {
			t.Errorf("stadion %s printed %q with error %v, want it to contain %q", line, got, err, want)
		}
	}

	for _, command := range []string{"deploy", "agent drain", "recover", "takeover revert"} {
		words := strings.Fields(command)
		got, err := execute(t, root, append([]string{"help"}, words...)...)
		want, _ := execute(t, root, append(words, "--help")...)
		if err != nil || got != want {
			t.Errorf("stadion help %s printed %q with error %v, want %q", command, got, err, want)
		}
	}

	if _, err := execute(t, root, "help", "xyzzy"); frame.ExitCodeOf(err) != 2 {
		t.Errorf("stadion help xyzzy returned %v, want the exit code 2", err)
	}
}

func TestCommandsForEmergenciesExplainThemselves(t *testing.T) {
	pages := manual.New(os.DirFS(".."), "")
	for _, c := range []flags.Command{flags.Setup, flags.Recover, flags.TakeoverStart, flags.Revert, flags.Retire} {
		help := c.Help(0, false)
		if c.Description == "" || len(c.Examples) == 0 || !strings.Contains(help, "stadion help "+c.Topic+"\n") {
			t.Errorf("the help of %s lacks a description, an example or its topic:\n%s", c.Name, help)
		}
		if text, err := pages.Text(c.Topic); text == "" || err != nil {
			t.Errorf("the manual lacks the topic %q of %s; error: %v", c.Topic, c.Name, err)
		}

		for _, example := range c.Examples {
			args, isOwn := strings.CutPrefix(example, "sudo stadion "+c.Name)
			if _, err := c.Parse(strings.Fields(args), nil); err != nil || !isOwn || !strings.Contains(help, example) {
				t.Errorf("the example %q is missing from the help of %s, or is invalid; error: %v", example, c.Name, err)
			}
		}
	}
}
