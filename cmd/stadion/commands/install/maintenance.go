package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/setup"
)

// SetupCommand returns "stadion setup" with its subcommands for a running cluster.
func SetupCommand() *cobra.Command {
	help := "\nCommands for a running cluster\n"
	parent := frame.NewCommand(flags.Setup, nil)
	parent.RunE = func(c *cobra.Command, args []string) error {
		return frame.ParseAndRun(c, flags.Setup, args, help, frame.RequireLinux(runtime.GOOS, runSetup))
	}

	m := setup.Maintenance{Out: os.Stdout}
	add := func(spec flags.Command, run frame.RunFunc) {
		help += fmt.Sprintf("  %-9s%s\n", strings.TrimPrefix(spec.Name, "setup "), spec.Summary)
		parent.AddCommand(frame.NewCommand(spec, func(ctx context.Context, f *flags.Values) error {
			return frame.WithSetupExitCode(run(ctx, f))
		}))
	}

	add(flags.SetupRemove, func(ctx context.Context, f *flags.Values) error { return m.Remove(ctx, f.Operand(), false) })
	add(flags.SetupReplace, func(ctx context.Context, f *flags.Values) error { return m.Remove(ctx, f.Operand(), true) })
	add(flags.SetupUser, func(ctx context.Context, f *flags.Values) error {
		return m.SetUser(ctx, f.Operand(), f.Setup.Permissions, func() (string, error) { return readNewPassword(ctx) })
	})
	return parent
}

// readNewPassword prompts twice for a password. Without a terminal, it reads one line from stdin.
func readNewPassword(ctx context.Context) (string, error) {
	prompts := []string{""}
	isTerminal := term.IsTerminal(int(os.Stdin.Fd()))
	if isTerminal {
		prompts = []string{"New password: ", "Repeat the password: "}
	}

	var password string
	for n, prompt := range prompts {
		fmt.Fprint(os.Stderr, prompt)
		line, err := frame.ReadInputLine(ctx, isTerminal)
		switch {
		case err != nil:
			return "", fmt.Errorf("read the password: %w", err)
		case line == "":
			return "", errors.New("the password is empty; type it at the prompt, or write it to stdin")
		case n > 0 && line != password:
			return "", errors.New("the passwords differ, and nothing was changed")
		}
		password = line
	}

	if password != strings.TrimSpace(password) {
		fmt.Fprintln(os.Stderr, "Note: the password begins or ends with white space, which is a part of it.")
	}
	return password, nil
}
