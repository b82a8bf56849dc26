package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
	"stadion/cmd/stadion/takeover"
	"stadion/core/format"
	"stadion/core/store"
)

const (
	takeoverTimeout      = 15 * time.Minute
	takeoverPollInterval = 250 * time.Millisecond
)

// runTakeoverStart implements stadion takeover start.
func runTakeoverStart(ctx context.Context, f *flags.Values) error {
	return withSetupExitCode(startTakeover(ctx, f))
}

func startTakeover(ctx context.Context, f *flags.Values) error {
	layout := installation.Layout{}
	machine, err := layout.Machine()
	if err != nil {
		return err
	}
	settings, err := layout.ServerSettings()
	if err != nil {
		return err
	}
	serverFlags, err := flags.Server.Parse(nil, settings.List())
	if err != nil {
		return fmt.Errorf("%s: %w", installation.SettingsFile, err)
	}
	if !machine.IsServer || serverFlags.Takeover.URL == "" {
		return errors.New(`no takeover has been prepared here; run this command on a server of a cluster that was created with ` +
			`"stadion setup --takeover_from URL"`)
	}
	storage, err := storeOptions(serverFlags)
	if err != nil {
		return err
	}
	cluster, err := layout.Connect(ctx)
	if err != nil {
		return err
	}
	defer cluster.Close()
	state := store.New(cluster.Etcd, store.Fence{}, store.Options{Prefix: storage.Prefix})
	isDone, err := takeover.IsActive(ctx, state)
	if err != nil {
		return err
	}
	if !isDone {
		err = confirmTakeover(ctx, f, cluster, takeover.WithoutCredentials(serverFlags.Takeover.URL))
		if err != nil {
			return err
		}
		err = awaitTakeover(ctx, state)
		if err != nil {
			return err
		}
	}
	fmt.Println(`Stadion has taken over, and Marathon's standbys forward requests to it. To go back, run "stadion takeover revert".`)
	return nil
}

// confirmTakeover checks the cluster, prompts the operator, and makes all machines start their servers.
func confirmTakeover(ctx context.Context, f *flags.Values, cluster *installation.Cluster, marathonURL string) error {
	d, err := cluster.Directory(ctx)
	if err != nil {
		return err
	}
	if len(d.Hosts) < setup.MinServers && !f.Bool("force") {
		return fmt.Errorf(`the cluster has %s and would not survive the loss of a machine; add machines with "stadion setup --join" `+
			"until it has %d, or add --force", format.Count(len(d.Hosts), "server"), setup.MinServers)
	}
	fmt.Printf("The servers on %s will take over from the Marathon at %s.\n"+
		"Tasks keep running. Pause deployment pipelines and autoscalers first.\n", strings.Join(d.Hosts, ", "), marathonURL)
	if !f.Bool("yes") && !promptYes(ctx, "Start the takeover?") {
		return errors.New("the takeover was not confirmed, so nothing has been changed; answer yes, or add --yes")
	}
	// awaitTakeover must not see the failure of an earlier attempt. The command fails if the unit has never been started.
	_ = installation.Systemctl(ctx, "reset-failed", installation.ServerUnit)
	return cluster.ConfirmTakeover(ctx)
}

// promptYes prints a question and reports whether the next line of standard input is "y" or "yes".
func promptYes(ctx context.Context, question string) bool {
	fmt.Print(question, " [y/N] ")
	line, err := readInputLine(ctx, false)
	answer := strings.ToLower(strings.TrimSpace(line))
	return err == nil && (answer == "y" || answer == "yes")
}

func awaitTakeover(ctx context.Context, state *store.Store) error {
	fmt.Println("Waiting for the takeover ...")
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	for {
		isDone, _ := takeover.IsActive(ctx, state) // The next round repeats a failed read.
		switch {
		case isDone:
			return nil
		case installation.Systemctl(ctx, "is-failed", "--quiet", installation.ServerUnit) == nil:
			return errors.New(`the server on this machine has rejected the takeover; see "journalctl -u stadion" for the cause, ` +
				"fix it, and run this command again")
		case ctx.Err() != nil:
			return errors.New(`the takeover has not finished, and the servers keep trying; see "journalctl -u stadion" on each of them`)
		}
		time.Sleep(takeoverPollInterval)
	}
}
