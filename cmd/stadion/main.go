package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/demo"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/member"
	"stadion/cmd/stadion/relay"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/setup"
	"stadion/cmd/stadion/version"
	"stadion/core/envproxy"
	"stadion/marathonapi/types"
	"stadion/offers/fetch"
	"stadion/offers/minimesos/agent"
)

// shimCommand is the hidden subcommand that the emulated agents use to start tasks.
const shimCommand = "task-shim"

// hiddenCommands lists the subcommands that are helper programs for tasks, pods or systemd units. They do not appear in the help.
var hiddenCommands = map[string]func(args []string) (code int){
	shimCommand: agent.ShimMain,
	"fetch":     fetch.Main, // fetches artifacts in Kubernetes pods

	demo.Command:  demo.Main,
	relay.Command: relay.Main,

	installation.EtcdCommand:    serviceMain(runEtcdMember),
	installation.MachineCommand: serviceMain(runMachineService),
	member.Command:              memberMain,
	setup.CheckEnginesCommand:   serviceMain(runCheckEngines),
	setup.RehearseCommand:       serviceMain(runJoinRehearsal),
	setup.UpgradeCommand:        serviceMain(runUpgrade),
}

func main() {
	installation.RecordCrashes()
	if len(os.Args) > 1 && hiddenCommands[os.Args[1]] != nil {
		os.Exit(hiddenCommands[os.Args[1]](os.Args[2:]))
	}

	envproxy.Exempt(installation.Layout{}.ServerHosts()...)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := commandFor(os.Args[1:]).ExecuteContext(withLocalCheck(ctx))
	stop()

	installation.RecordExit(err)
	if e, ok := errors.AsType[*cli.Error](err); ok {
		e.Print(os.Stderr)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "stadion:", err)
	}
	os.Exit(exitCodeOf(err))
}

// withLocalCheck lets "stadion cluster" work without a login if root runs it on a server of "stadion setup".
func withLocalCheck(ctx context.Context) context.Context {
	layout := installation.Layout{}
	machine, err := layout.Machine()
	if err != nil || !machine.IsServer || os.Geteuid() != 0 {
		return ctx
	}

	return cli.WithLocalCheck(ctx, cli.LocalCheck{
		Hosts: append([]string{machine.Host}, layout.ServerHosts()...),
		Run:   func() (types.Installation, types.Cluster) { return server.CheckLocally(ctx, layout, machine) },
	})
}

// commandFor returns the command that executes the program's arguments.
func commandFor(args []string) *cobra.Command {
	if direct := directEtcdCommand(args); direct != nil {
		return direct
	}
	root := rootCommand()
	root.SetArgs(cli.Args(args))
	return root
}

// rootCommand returns the tree of subcommands. The server's flags are parsed by package flags instead of cobra, so that
// their names, environment variables and errors match Marathon's.
func rootCommand() *cobra.Command {
	root := cli.Root(
		cli.ListFirst(newCommand(flags.Dev, requireLinux(runtime.GOOS, runDev))),
		cli.ListFirst(setupCommand()),
		newCommand(flags.Recover, runRecover),
		newCommand(flags.Server, requireLinux(runtime.GOOS, runServer)),
		cli.OmitFromShortHelp(newCommand(flags.Minimesos, requireLinux(runtime.GOOS, runMinimesos))),
		newCommand(flags.Import, runImport),
		takeoverCommand(),
		newClientCommand(flags.Assess, runAssess),
		exportCommand(),
		gatewayCommand(),
	)
	version.AddFlags(root)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return exitWith(exitFlag, "invalid command line: %w", err)
	})
	return root
}

// newCommand returns a subcommand that parses the flags described by spec and then calls the run function.
func newCommand(spec flags.Command, run runFunc) *cobra.Command {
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
			return parseAndRun(c, spec, args, "", run)
		},
	}
}

// newClientCommand is like newCommand, but for a command that talks to a server. The command also gets the same
// connection flags as the commands of package cli.
func newClientCommand(spec flags.Command, run func(context.Context, *flags.Values, cli.Connection) error) *cobra.Command {
	c := newCommand(spec, nil)
	c.RunE = func(c *cobra.Command, args []string) error {
		connection, args, err := cli.CutConnection(args)
		if err != nil {
			return err
		}
		return parseAndRun(c, spec, args, cli.ConnectionHelp(), func(ctx context.Context, f *flags.Values) error {
			return run(ctx, f, connection)
		})
	}
	return c
}

// parseAndRun parses the arguments and calls the run function. If the arguments request the help, it prints the help of
// spec followed by moreHelp.
func parseAndRun(c *cobra.Command, spec flags.Command, args []string, moreHelp string, run runFunc) error {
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
		return exitWith(exitFlag, "%w", err)
	}

	cli.WarnAboutEnvironment(c.ErrOrStderr(), values.VariableWarning)
	return run(c.Context(), values)
}
