package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/term"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/election"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/offers/fence"
	"stadion/offers/kubernetes/translate"
	"stadion/offers/mesos"
)

// runRecover implements stadion recover. It writes to a working etcd, and otherwise builds a new one on this machine.
func runRecover(ctx context.Context, f *flags.Values) error {
	r := setup.Recovery{
		Backup:     f.Operand(),
		KeyFile:    f.Setup.BackupKeyFile,
		HasNewKeys: f.Setup.HasNewKeys,
		IsDryRun:   f.IsDryRun,
		IsForced:   f.Force,
		Confirm:    confirmRecovery(ctx, f, true),
	}

	host, err := installation.Layout{}.Machine()
	// With these flags, the command sets up the machine. Like "stadion setup", it can then be repeated without any effect.
	hasSetupFlags := r.KeyFile != "" || r.HasNewKeys || f.Setup.HasGateway

	switch {
	case f.IsSet("etcd_endpoints") && hasSetupFlags:
		return exitWith(exitFlag, "--backup_key, --new_keys and --gateway apply only to an empty machine; omit them here")
	case f.IsSet("etcd_endpoints"):
		return recoverStore(ctx, f)
	case err == nil && host.IsComplete && !hasSetupFlags:
		err = setup.Maintenance{Out: os.Stdout}.Recover(ctx, r)
		if errors.Is(err, installation.ErrHasQuorum) {
			return recoverStore(ctx, f)
		}
		return withSetupExitCode(err)
	case r.Backup == "":
		return exitWith(exitFlag, "found no data on this machine; name a backup, set --etcd_endpoints, or use sudo on a server")
	case f.IsSet("takeover_from"):
		return exitWith(exitFlag, "--takeover_from cannot be used with a backup")
	}

	r.Confirm = confirmRecovery(ctx, f, false)
	o := setupOptions(f)
	o.Restore = &r
	return withSetupExitCode(setup.Run(ctx, o))
}

// confirmRecovery returns a function that prompts the operator, or nil if no confirmation is needed. A script has to confirm
// only a recovery that replaces data.
func confirmRecovery(ctx context.Context, f *flags.Values, replacesData bool) func() error {
	if f.IsConfirmed {
		return nil
	}
	if !replacesData && !term.IsTerminal(int(os.Stdin.Fd())) {
		return nil
	}

	return func() error {
		fmt.Print("\nThis data will take control of the tasks, even if the old servers return.\nType \"recover\" to continue: ")
		answer, err := readInputLine(ctx, false)
		if err != nil || answer != "recover" {
			return exitWith(exitFlag, "the recovery was not confirmed, and nothing was changed; use --yes in a script")
		}
		return nil
	}
}

// recoverStore continues from a backup or the stored data in an etcd that has a quorum. All servers must be stopped or waiting.
func recoverStore(ctx context.Context, f *flags.Values) (err error) {
	var archive *store.Archive
	if f.Operand() != "" {
		archive, err = store.ReadBackupFile(f.Operand())
		if err != nil {
			return exitWith(exitFlag, "%w", err)
		}
	}

	// This gives up root, so the backup is read first.
	if err := useMachineSettings(f, flags.Recover); err != nil {
		return exitWith(exitFlag, "%w", err)
	}

	o, client, err := dialStore(ctx, f)
	if err != nil {
		return err
	}
	defer client.Close()

	s := store.New(client, store.Fence{}, store.Options{Prefix: o.Prefix})
	archive, hasData, err := previewStoreRecovery(ctx, s, archive)
	if err != nil {
		return exitWith(exitFlag, "%w", err)
	}

	// A server that starts after the check loses its leadership. It would otherwise block the command.
	elector := election.New(client, election.Options{Prefix: o.Prefix, TTL: o.LeaseTTL, Exclusive: true})
	r := setup.Recovery{IsDryRun: f.IsDryRun, Confirm: confirmRecovery(ctx, f, hasData)}
	err = r.Approve(os.Stdout, func() error {
		if err := awaitServersStopped(ctx, elector, o.LeaseTTL); err != nil {
			return err
		}
		check, err := checkEngines(ctx, f, archive, f.Force)
		archive.EngineCheck = check
		return err
	})
	if err != nil || r.IsDryRun {
		return withSetupExitCode(err)
	}

	before, _ := s.Generation(ctx) // It only selects the last message.
	lease, err := elector.Campaign(ctx, "recovery")
	if err != nil {
		return exitWith(exitStoreLost, "acquire leadership: %w", err)
	}

	s = store.New(client, store.Fence{Key: lease.Key, Rev: lease.Rev}, store.Options{Prefix: o.Prefix, MaxTxnOps: o.MaxTxnOps})
	kept, err := s.Restore(ctx, archive)
	_ = lease.Resign(context.WithoutCancel(ctx)) // If this fails, the lease expires by itself.
	if err != nil {
		return exitWith(exitStoreLost, "%w", err)
	}

	if kept > 0 {
		fmt.Printf("The recovery kept %d volumes that the backup lacks. See \"stadion volume list\".\n", kept)
	}
	next := "Start the servers."
	if before.Winner != nil {
		next = "Waiting servers continue by themselves."
	}
	fmt.Printf("Stored the recovered state below %s. %s Then check them with \"stadion cluster\".\n", o.Prefix, next)
	return nil
}

// previewStoreRecovery prints the losses of replacing a store's data with a backup, which may be nil. It returns the data to
// continue from, and whether the store has any.
func previewStoreRecovery(ctx context.Context, s *store.Store, backup *store.Archive) (_ *store.Archive, hasData bool, _ error) {
	current, err := s.Archive(ctx)
	hasData = err != nil || current.Len() > 0

	if backup == nil {
		if !hasData {
			err = errors.New("etcd has no data; name a backup, or check --etcd_prefix")
		}
		fmt.Println("The data in etcd is selected. Changes in any other installation will be lost.")
		return current, hasData, err
	}

	if err == nil {
		backup.WithTokens = !current.HasTokens() // Otherwise, revoked tokens would work again.
		err = setup.PrintPreview(ctx, os.Stdout, current, backup)
	}
	if err != nil { // A recovery is the remedy for data that cannot be loaded.
		fmt.Printf("Warning: cannot compare the backup with the data in etcd: %v\n", err)
	}
	return backup, hasData, nil
}

// runCheckEngines implements setup.CheckEnginesCommand.
func runCheckEngines(ctx context.Context) error {
	f, err := flags.Server.Parse(nil, os.Environ())
	if err != nil {
		return err
	}
	archive, err := store.ReadBackup(os.Stdin)
	if err != nil {
		return err
	}
	check, err := checkEngines(ctx, f, archive, slices.Contains(os.Args, "--force=true"))
	if err != nil {
		return err
	}
	return json.NewEncoder(os.NewFile(setup.CheckResultFD, "result")).Encode(check)
}

// checkEngines returns an error if a scheduler controls the tasks in an archive or, unless isForced is set, if an engine cannot
// rule that out. The result is nil if the flags name no engine. It changes nothing and takes up to 35 seconds.
func checkEngines(ctx context.Context, f *flags.Values, archive *store.Archive, isForced bool) (*fence.Check, error) {
	restored, unreadable, err := archive.Load(ctx)
	if err != nil {
		return nil, err
	}

	for _, row := range unreadable {
		fmt.Printf("Warning: the servers will skip the unreadable row %s: %v\n", row.Key, row.Err)
	}
	fmt.Printf("The selected data can be loaded. Apps and pods: %d. Jobs: %d.\n", restored.SpecCount(), restored.JobTotals().Jobs)

	engines, err := enabledEngines(f, f.Hostname, &machine.Config{}, &translate.PodPatches{})
	if err != nil {
		return nil, err
	}
	if len(engines) == 0 {
		fmt.Println("Without --master or --kubeconfig, the first server checks that no other scheduler is running.")
		return nil, nil
	}

	if err := printNewerTasks(ctx, f, &restored.View); err != nil {
		fmt.Printf("Warning: cannot compare the data with the tasks on Mesos: %v\n", err)
	}

	fmt.Println("Checking that no other server controls the tasks. This can take half a minute.")
	generations := make([]uint64, len(engines))
	checks, ctx := errgroup.WithContext(ctx)
	for n, e := range engines {
		checks.Go(func() error {
			h, err := fence.CheckVacant(ctx, e.HolderReader(restored.Connection(e.Name).FrameworkID))
			generations[n] = h.Generation
			if err == nil && h.Presence == fence.Unknown {
				err = errors.New("the master does not show the framework, because it is new, has just restarted or has an ACL " +
					"(after a restart, wait until its agents have registered)")
			}

			switch {
			case errors.Is(err, fence.ErrOccupied):
				return fmt.Errorf("%w; the cluster is not lost, so repair the connection to it, or stop all its servers first", err)
			case err != nil && !isForced:
				return fmt.Errorf("check for a running scheduler on %s: %w; the cluster may still be running, so repair the "+
					"connection, or stop all old servers and add --force", e.Name, err)
			}
			return nil
		})
	}

	err = checks.Wait()
	return &fence.Check{Generation: slices.Max(generations)}, err
}

// printNewerTasks lists the tasks on Mesos that a state lacks. They are the only evidence of changes on the lost machines.
func printNewerTasks(ctx context.Context, f *flags.Values, restored *state.View) error {
	const timeout = 15 * time.Second
	framework := restored.Connection(core.Mesos).FrameworkID
	if f.Mesos.Master == "" || framework == "" {
		return nil
	}

	master, err := masterAccess(f)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	newer, err := mesos.ActiveTasks(ctx, master, framework)
	if err != nil {
		return err
	}

	for i := range restored.Instances() {
		for _, task := range i.Tasks {
			delete(newer, task.ID)
		}
	}

	if len(newer) > 0 {
		fmt.Println("These tasks on Mesos are newer than the selected data. They keep running, but their definitions may be lost:")
	}
	for _, id := range slices.Sorted(maps.Keys(newer)) {
		fmt.Printf("  %s\n", id)
	}
	return nil
}
