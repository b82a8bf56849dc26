package frame

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
)

// NewCommand returns a subcommand that parses the flags described by spec and then calls the run function.
func NewCommand(spec flags.Command, run RunFunc) *cobra.Command {
	name := spec.Name[strings.LastIndexByte(spec.Name, ' ')+1:]
	return &cobra.Command{
		Use:                strings.TrimSpace(name + " " + spec.Operand),
		Short:              spec.Summary,
		DisableFlagParsing: true,
		ValidArgsFunction: func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			// The shell completes file names if there is no candidate.
			return spec.Complete(args, begun), cobra.ShellCompDirectiveDefault
		},
		RunE: func(c *cobra.Command, args []string) error {
			return ParseAndRun(c, spec, args, "", run)
		},
	}
}

// NewClientCommand is like NewCommand, but for a command that talks to a server. The command also gets the same
// connection flags as the commands of package cli.
func NewClientCommand(spec flags.Command, run func(context.Context, *flags.Values, cli.Connection) error) *cobra.Command {
	c := NewCommand(spec, nil)
	c.RunE = func(c *cobra.Command, args []string) error {
		connection, args, err := cli.CutConnection(args)
		if err != nil {
			return err
		}
		return ParseAndRun(c, spec, args, cli.ConnectionHelp(), func(ctx context.Context, f *flags.Values) error {
			return run(ctx, f, connection)
		})
	}
	return c
}

// ParseAndRun parses the arguments and calls the run function. If the arguments request the help, it prints the help of
// spec followed by moreHelp.
func ParseAndRun(c *cobra.Command, spec flags.Command, args []string, moreHelp string, run RunFunc) error {
	if c.HasSubCommands() && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		return cli.UnknownCommand(c, args[0])
	}

	values, err := spec.Parse(args, os.Environ())
	if all := errors.Is(err, flags.ErrHelpAll); all || errors.Is(err, flags.ErrHelp) {
		width, _, _ := term.GetSize(int(os.Stdout.Fd())) // The width is 0 if the output is not a terminal.
		_, err := fmt.Fprint(c.OutOrStdout(), spec.Help(width, all), moreHelp)
		return err
	}
	if err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}

	cli.WarnAboutEnvironment(c.ErrOrStderr(), values.VariableWarning)
	return run(c.Context(), values)
}

// ServiceMain returns a hidden command that calls run until the process receives SIGINT or SIGTERM.
func ServiceMain(run func(context.Context) error) func(args []string) int {
	return func([]string) int {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		err := run(ctx)
		installation.RecordExit(err)
		if err != nil {
			fmt.Fprintln(os.Stderr, "stadion:", err)
		}
		return ExitCodeOf(err)
	}
}
