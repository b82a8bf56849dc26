package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/version"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/gateway"
	"stadion/marathonapi/gateway/watch"
	"stadion/marathonapi/routing"
)

const exitProblems = 1 // exitProblems is the exit code of "stadion gateway check" when it has found problems.

// GatewayCommand returns "stadion gateway" with its subcommand.
func GatewayCommand() *cobra.Command {
	c := frame.NewClientCommand(flags.Gateway, runGateway)
	c.Args = cobra.ArbitraryArgs
	c.AddCommand(frame.NewClientCommand(flags.GatewayCheck, runGatewayCheck))
	return c
}

// runGateway implements stadion gateway.
func runGateway(ctx context.Context, f *flags.Values, connection cli.Connection) error {
	log, err := frame.NewLogger(f.LoggingLevel)
	if err != nil {
		return err
	}

	// A gateway is a service, so it must not depend on the current context of the user who starts it.
	api := gateway.API{CAFile: connection.CAFile()}
	if connection.SelectsServer() {
		api, err = resolveGatewayAPI(f, connection)
		if err != nil {
			return err
		}
	}

	config, err := gateway.ParseConfig(f.Gateway, api)
	if err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}
	for _, warning := range f.Warnings() {
		log.Warn(warning)
	}

	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)

	config.DNS.Version = version.String()
	g, err := gateway.New(config, log)
	if file, isFile := errors.AsType[*fs.PathError](err); isFile && file.Path == config.AccessLog {
		err = installation.ExplainSandbox(err, installation.GatewayLogDir)
	}
	if err != nil {
		return server.Errorf(server.ExitBind, "%w", err)
	}

	go func() {
		for range hangups {
			g.Refresh()
		}
	}()

	// Ctrl-C ends a trial, whereas a service manager sends SIGTERM and may start the gateway again.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	context.AfterFunc(ctx, func() {
		signal.Stop(interrupts) // This waits until a signal that has canceled ctx has also reached the channel.
		if len(interrupts) > 0 {
			g.Leave()
		}
		stop()
	})

	g.Run(running)
	return nil
}

// resolveGatewayAPI returns the servers and credentials that the connection selects. If marathon-lb's flag --marathon is
// set, it returns only the CA file.
func resolveGatewayAPI(f *flags.Values, connection cli.Connection) (gateway.API, error) {
	if f.IsSet("marathon") {
		if connection.SelectsServer() {
			return gateway.API{}, server.Errorf(server.ExitFlag, "--marathon cannot be used together with --server or --context")
		}
		return gateway.API{CAFile: connection.CAFile()}, nil
	}

	urls, o, err := connection.Resolve()
	return gateway.API{URLs: urls, User: o.User, Password: o.Password, Token: o.Token, CAFile: o.CAFile}, err
}

// runGatewayCheck implements stadion gateway check.
func runGatewayCheck(ctx context.Context, f *flags.Values, connection cli.Connection) error {
	options, err := gateway.ParseRoutingOptions(f.Gateway)
	if err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}
	provider, err := gateway.ParseTraefikConfig(f.Gateway)
	if err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}

	apps, skipped, err := readAppsToCheck(ctx, f, connection)
	if err != nil {
		return err
	}

	report := gateway.Check(apps, options, provider)
	if f.OutputFormat == "json" {
		err = report.WriteJSON(os.Stdout)
	} else {
		err = report.WriteText(os.Stdout)
	}
	if err != nil {
		return err
	}

	if report.HasProblems() {
		return server.Errorf(exitProblems, "some routes or labels do not work as written")
	}
	if skipped > 0 {
		return server.Errorf(exitProblems, "some definitions could not be checked")
	}
	return nil
}

// readAppsToCheck reads the definitions in the files given as arguments. Without arguments, it reads the cluster's
// apps. Definitions that cannot be decoded are reported on stderr and counted in the skipped result.
func readAppsToCheck(ctx context.Context, f *flags.Values,
	connection cli.Connection) (apps []*routing.AppState, skipped int, err error) {
	if len(f.Operands()) == 0 {
		selected, err := resolveGatewayAPI(f, connection)
		if err != nil {
			return nil, 0, err
		}
		api, err := gateway.NewClient(f.Gateway, selected)
		if err != nil {
			return nil, 0, server.Errorf(server.ExitFlag, "%w", err)
		}

		apps, err = watch.List(ctx, api)
		if err != nil {
			return nil, 0, server.Errorf(server.ExitStoreUnreachable, "%w; check --server or --marathon", err)
		}
		return apps, 0, nil
	}

	config := &definitions.Config{}
	err = cli.ReadDefinitions(ctx, f.Operands(), func(file string, isPod bool, definition []byte) {
		read := config.ImportApp
		if isPod {
			read = config.ImportPod
		}

		imported, err := read(definition)
		if err != nil {
			skipped++
			fmt.Fprintf(os.Stderr, "Skipped an invalid definition in %s: %v\n", file, err)
			return
		}
		apps = append(apps, gateway.StateOf(imported.Spec))
	})
	return apps, skipped, err
}
