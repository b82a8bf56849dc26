// Command client is the build of stadion for macOS and Windows. It contains only the commands that talk to a running
// server, because the server needs Linux. A release installs it under the name stadion.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/version"
)

// exitUsage is the exit code for an invalid command line, as in package cli.
const exitUsage = 2

// linuxCommands lists the commands that exist only in the Linux binary. Messages and documents mention these commands,
// so the client recognizes them and explains why they are unavailable.
var linuxCommands = []string{"setup", "server", "dev", "minimesos", "import", "takeover", "assess", "export", "gateway"}

// remoteManual replaces the manual, which only the Linux binary embeds.
type remoteManual struct{}

func (remoteManual) Text(string) (string, error) { return "", nil }

func (remoteManual) SearchText(string) (string, error) {
	return "", errors.New("this build does not contain the manual; open /docs/ on your server")
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	root := rootCommand()
	root.SetArgs(cli.Args(os.Args[1:]))
	err := root.ExecuteContext(ctx)
	stop()
	if err == nil {
		return
	}

	failure, ok := errors.AsType[*cli.Error](err)
	if !ok {
		failure = &cli.Error{Code: exitUsage, Err: err}
	}
	failure.Print(os.Stderr)
	os.Exit(failure.Code)
}

func rootCommand() *cobra.Command {
	root := cli.Root()
	version.AddFlags(root)
	cli.SetHelpCommand(root, remoteManual{})

	for _, name := range linuxCommands {
		root.AddCommand(&cobra.Command{
			Use:                name,
			Hidden:             true,
			DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error {
				return fmt.Errorf(`"stadion %s" is available only on Linux; this build contains the client commands`, name)
			},
		})
	}
	return root
}
