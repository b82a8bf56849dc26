package ui

import (
	"strings"
	"testing"

	"stadion/cmd/stadion/cli"
)

func TestDialogsShowValidCommands(t *testing.T) {
	for name, a := range actions {
		if a.command == "" {
			continue
		}

		command, args, err := cli.Root().Find(strings.Fields(a.command))
		if err != nil || command.HasSubCommands() {
			t.Errorf("the dialog %s shows the unknown command %q (error: %v)", name, a.command, err)
			continue
		}
		if err := command.ParseFlags(args); err != nil {
			t.Errorf("the dialog %s shows %q: %v", name, a.command, err)
		}
		if command.Flags().NArg() >= len(strings.Fields(command.Use)) {
			t.Errorf("the dialog %s shows %q, which has more arguments than %q", name, a.command, command.Use)
		}
	}
}
