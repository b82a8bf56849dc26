package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli"
	"stadion/offers/minimesos/agent"
)

// shimCommand is the hidden subcommand with which the emulated agents start tasks.
const shimCommand = "task-shim"

// hidden lists the subcommands that are helper programs for tasks. They do not appear in the help.
var hidden = map[string]func(args []string) (code int){
	shimCommand: agent.ShimMain,
	"fetch":     agent.FetchMain, // fetches artifacts in Kubernetes pods
}

func main() {
	if len(os.Args) > 1 && hidden[os.Args[1]] != nil {
		os.Exit(hidden[os.Args[1]](os.Args[2:]))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	root := rootCommand()
	root.SetArgs(cli.Args(os.Args[1:]))
	err := root.ExecuteContext(ctx)
	stop()
	if e, ok := errors.AsType[*cli.Error](err); ok {
		e.Print(os.Stderr)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "stadion:", err)
	}
	os.Exit(codeOf(err))
}

// rootCommand returns the tree of subcommands. The server's flags are parsed by flagSet instead of cobra, so that their
// names, environment variables and errors match Marathon's.
func rootCommand() *cobra.Command {
	root := cli.Root(
		sub("server", "Run a server for a Mesos or Kubernetes cluster", serverRows(), runServer),
		sub("dev", "Run a local server with etcd and an emulated Mesos",
			append(devRows(), serverRows()...), runDev),
		sub("minimesos", "Run only the emulated Mesos cluster", minimesosRows(), runMinimesos),
		sub("backup FILE", "Back up the state in etcd to a file", storeRows(), runBackup),
		sub("import FILE", "Save a running Marathon's state as a backup file",
			importRows(), runImport),
		sub("restore FILE", "Replace the state in etcd with a backup", storeRows(), runRestore),
		takeoverCommand(),
		exportCommand(),
		versionCommand(),
	)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return exitWith(exitFlag, "invalid command line: %w", err)
	})
	return root
}

func versionCommand() *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Print version information",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return exitWith(exitFlag, "invalid command line: unexpected argument %q", args[0])
			}
			return nil
		}}
	list := c.Flags().Bool("sbom", false, "Print the software bill of materials (CycloneDX)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if !*list {
			fmt.Fprintln(c.OutOrStdout(), versionText())
			return nil
		}
		text, err := sbom()
		if err == nil {
			_, err = fmt.Fprintln(c.OutOrStdout(), string(text))
		}
		return err
	}
	return c
}

// sub returns a subcommand with the given flags. If use has a second word, it names the positional argument.
func sub(use, about string, rows []flagRow, run func(context.Context, *flagSet) error) *cobra.Command {
	_, wants, _ := strings.Cut(use, " ")
	return &cobra.Command{Use: use, Short: about, DisableFlagParsing: true,
		RunE: func(c *cobra.Command, args []string) error {
			name := strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" ")
			f := newFlagSet(name, rows)
			f.wants = wants
			switch err := f.parse(args, os.Environ()); {
			case errors.Is(err, pflag.ErrHelp):
				usage(strings.TrimSpace(name+" "+wants), about, rows)
				return nil
			case err != nil:
				return err
			}
			return run(c.Context(), f)
		}}
}
