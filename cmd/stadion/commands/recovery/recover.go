package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"stadion/cmd/stadion/backups"
	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/install"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/setup"
	"stadion/core/state"
	"stadion/leader/election"
	"stadion/leader/secrets"
	"stadion/leader/store"
	"stadion/offers/fence"
)

// RunRecover implements stadion recover. It writes to a working etcd, and otherwise builds a new one on this machine.
func RunRecover(ctx context.Context, f *flags.Values) error {
	r := setup.Recovery{
		Backup:     backupPath(f),
		KeyFile:    f.Setup.BackupKeyFile,
		HasNewKeys: f.Setup.HasNewKeys,
		IsDryRun:   f.IsDryRun,
		IsForced:   f.Force,
		Confirm:    confirmRecovery(ctx, f, true),
	}

	host, err := installation.Layout{}.Machine()
	// With these flags, the command sets up the machine. Like "stadion setup", it can then be repeated without any effect.
	hasSetupFlags := r.KeyFile != "" || r.HasNewKeys || f.Setup.HasGateway
	hasCluster := f.IsSet("etcd_endpoints") || (err == nil && host.IsComplete)

	switch {
	case hasCluster && isKeyOnlyForDecryption(ctx, f):
		return recoverStore(ctx, f)
	case f.IsSet("etcd_endpoints") && hasSetupFlags:
		return server.Errorf(server.ExitFlag, "--backup_key, --new_keys and --gateway apply only to an empty machine; omit them here")
	case options.IsInChartPod(f):
		return recoverPod(ctx, f, r)
	case f.IsSet("etcd_endpoints"):
		return recoverStore(ctx, f)
	case err == nil && host.IsComplete && !hasSetupFlags:
		err = setup.Maintenance{Out: os.Stdout}.Recover(ctx, r)
		if errors.Is(err, installation.ErrHasQuorum) {
			return recoverStore(ctx, f)
		}
		return frame.WithSetupExitCode(err)
	case r.Backup == "":
		return server.Errorf(server.ExitFlag, "found no data on this machine; name a backup, set --etcd_endpoints, or use sudo on a server")
	case f.IsSet("takeover_from"):
		return server.Errorf(server.ExitFlag, "--takeover_from cannot be used with a backup")
	}

	r.Confirm = confirmRecovery(ctx, f, false)
	o := install.SetupOptions(f)
	o.Restore = &r
	return frame.WithSetupExitCode(setup.Run(ctx, o))
}

// isKeyOnlyForDecryption reports whether --backup_key is the only flag for an empty machine, and is needed to open the upload of
// another cluster. An existing cluster then takes the state, and keeps its own CA, users and settings.
func isKeyOnlyForDecryption(ctx context.Context, f *flags.Values) bool {
	hasOtherFlags := f.Setup.HasNewKeys || f.Setup.HasGateway
	if f.Setup.BackupKeyFile == "" || hasOtherFlags || f.Operand() == "" {
		return false
	}
	if f.Operand() == "-" { // Standard input can be read only once.
		return f.IsSet("etcd_endpoints")
	}

	_, _, err := backups.Read(ctx, f.Operand(), backupkey.LocalFile())
	return errors.Is(err, backupkey.ErrWrongKey)
}

// backupPath returns the file or S3 location that the operand of stadion recover names, or "".
func backupPath(f *flags.Values) string {
	if f.Operand() == "-" {
		return "/dev/stdin"
	}
	return f.Operand()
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
		answer, err := frame.ReadInputLine(ctx, false)
		if err != nil || answer != "recover" {
			return server.Errorf(server.ExitFlag, "the recovery was not confirmed, and nothing was changed; use --yes in a script")
		}
		return nil
	}
}

// recoverStore continues from a backup or the stored data in an etcd that has a quorum. All servers must be stopped or waiting,
// unless the store is unused.
func recoverStore(ctx context.Context, f *flags.Values) (err error) {
	var archive *store.Archive
	if f.Operand() != "" {
		archive, _, err = backups.Read(ctx, backupPath(f), cmp.Or(f.Setup.BackupKeyFile, backupkey.LocalFile()))
		if err != nil {
			return server.Errorf(server.ExitFlag, "%w", err)
		}
	}

	// This gives up root, so the backup is read first.
	if err := options.UseMachineSettings(f, flags.Recover); err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}

	o, client, err := options.DialStore(ctx, f)
	if err != nil {
		return err
	}
	defer client.Close()

	s := store.New(client, store.Fence{}, store.Options{Prefix: o.Prefix})
	archive, hasData, err := previewStoreRecovery(ctx, s, archive)
	if err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}

	target, err := inspectTarget(ctx, s, archive)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}
	target.isInPod = options.IsInChartPod(f)

	restored, err := loadSelectedData(ctx, archive)
	if err != nil {
		return frame.WithSetupExitCode(err)
	}
	// The operator may have removed a key since the backup. The keys of setup and of the chart are derived again.
	if target.isUnrelated || archive.Installation == nil {
		printUnreadableSecrets(os.Stdout, restored, options.SecretsKeyFile(f))
	}
	if target.isInPod && target.isUnrelated {
		printOutsideGateways(os.Stdout, restored)
	}
	if target.isUnused {
		fmt.Println("This cluster has no definitions, so its servers may keep running. They will restart with the selected data.")
	}

	// A server that runs after the check loses its leadership. It would otherwise block the command.
	elector := election.New(client, election.Options{Prefix: o.Prefix, TTL: o.LeaseTTL, Exclusive: true})
	r := setup.Recovery{IsDryRun: f.IsDryRun, Confirm: confirmRecovery(ctx, f, hasData)}
	err = r.Approve(os.Stdout, func() error {
		if !target.isUnused {
			if err := awaitServersStopped(ctx, elector, o.LeaseTTL, target.remedy()); err != nil {
				return err
			}
		}
		check, err := checkEngines(ctx, f, restored, f.Force, target.replacedGeneration())
		archive.EngineCheck = check
		return err
	})
	if err != nil || r.IsDryRun {
		return frame.WithSetupExitCode(err)
	}

	// An earlier recovery may have returned to the time before a rotation.
	if !target.isUnrelated {
		if err := (&installation.Cluster{Etcd: client}).RequestKeyRotations(ctx, archive.KeyRotations()); err != nil {
			return server.Errorf(server.ExitStoreLost, "%w", err)
		}
	}

	lease, err := elector.Campaign(ctx, election.RecoveryIdentity)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "acquire leadership: %w", err)
	}

	s = store.New(client, store.Fence{Key: lease.Key, Rev: lease.Rev}, store.Options{Prefix: o.Prefix, MaxTxnOps: o.MaxTxnOps})
	kept, err := target.replace(ctx, s, archive)
	_ = lease.Resign(context.WithoutCancel(ctx)) // If this fails, the lease expires by itself.
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}

	if kept > 0 {
		fmt.Printf("The recovery kept %d volumes that the backup lacks. See \"stadion volume list\".\n", kept)
	}
	next := "Start the servers."
	if target.record.Winner != nil {
		next = "Waiting servers continue by themselves."
	} else if target.isUnused || target.isInPod {
		next = "Running servers continue by themselves."
	}
	fmt.Printf("Stored the recovered state below %s. %s Then check them with \"stadion cluster\".\n", o.Prefix, next)
	return nil
}

// recoveryTarget describes the store that a recovery replaces.
type recoveryTarget struct {
	record      fence.Record
	isUnrelated bool // the selected data comes from another store, so "stadion restore" would reject it
	isUnused    bool // the store is unrelated, and has had a leader but has no definitions
	isInPod     bool // the servers cannot be stopped without their etcd members
}

func inspectTarget(ctx context.Context, s *store.Store, selected *store.Archive) (recoveryTarget, error) {
	record, err := s.Generation(ctx)
	if err != nil {
		return recoveryTarget{}, err
	}
	summary, err := s.Summary(ctx)
	if err != nil {
		return recoveryTarget{}, err
	}

	target := recoveryTarget{record: record, isUnrelated: summary.Lineage != selected.Lineage}
	target.isUnused = target.isUnrelated && summary.IsBlank && record.Generation != 0
	return target, nil
}

// remedy returns the advice for an operator whose servers are still running.
func (t recoveryTarget) remedy() string {
	if t.isInPod && t.isUnrelated {
		return "delete its apps, pods and jobs first, or recover in a new installation"
	}
	if t.isInPod {
		return `use "stadion restore" to return to a backup`
	}
	if t.isUnrelated {
		return "stop all servers first, so that the recovery can replace their definitions"
	}
	return `use "stadion restore" to return to a backup, or stop all servers first`
}

// replacedGeneration returns the generation whose leader may keep running until the recovery, or 0.
func (t recoveryTarget) replacedGeneration() uint64 {
	if t.isUnused {
		return t.record.Generation
	}
	return 0
}

// replace restores the selected data into a fenced store, and returns the number of volumes that it has kept.
func (t recoveryTarget) replace(ctx context.Context, s *store.Store, selected *store.Archive) (int, error) {
	if t.isUnused { // Its servers have accepted changes during the checks.
		summary, err := s.Summary(ctx)
		if err != nil {
			return 0, err
		}
		if !summary.IsBlank {
			return 0, fmt.Errorf("the cluster has received definitions in the meantime, so its data was not replaced; %s", t.remedy())
		}
	}
	return s.Restore(ctx, selected)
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

// loadSelectedData loads an archive as a server would, and prints the result.
func loadSelectedData(ctx context.Context, archive *store.Archive) (*state.View, error) {
	restored, unreadable, err := archive.Load(ctx)
	if err != nil {
		return nil, err
	}

	for _, row := range unreadable {
		fmt.Printf("Warning: the servers will skip the unreadable row %s: %v\n", row.Key, row.Err)
	}
	fmt.Printf("The selected data can be loaded. Apps and pods: %d. Jobs: %d.\n", restored.SpecCount(), restored.JobTotals().Jobs)
	return &restored.View, nil
}

// printUnreadableSecrets warns about the secrets in a state that the key in a file cannot decrypt. It prints nothing if the key
// is unknown, because the command may run on another machine than the servers.
func printUnreadableSecrets(out io.Writer, restored *state.View, keyFile string) {
	keys, err := secrets.ReadKeyring(keyFile)
	if err != nil {
		return
	}

	unreadable := 0
	for secret := range restored.Secrets("") {
		if _, err := keys.Decrypt(secret); err != nil {
			unreadable++
		}
	}
	if unreadable > 0 {
		fmt.Fprintf(out, "Warning: this cluster's key cannot decrypt %d of the secrets, so no task that needs them will start until "+
			"you set them again. To keep them, recover with the lost cluster's key; see \"A new cluster is already running\" in "+
			"the manual.\n", unreadable)
	}
}

// printOutsideGateways warns about the gateways in a state that the Helm chart does not run. A recovery forgets them, so no release
// would wait for one that cannot find the new servers.
func printOutsideGateways(out io.Writer, restored *state.View) {
	var ids []string
	for g := range restored.Gateways() {
		if !g.IsPod {
			ids = append(ids, g.ID)
		}
	}

	if len(ids) > 0 {
		fmt.Fprintf(out, "Warning: these gateways belong to the old servers and will no longer follow the apps: %s. "+
			"Send their traffic to the chart's gateway before the next release.\n", strings.Join(ids, ", "))
	}
}

// leaseGracePeriod is the extra time allowed for a killed server's lease to expire. A lease can outlive its TTL, for
// example when etcd elects a new leader.
const leaseGracePeriod = 10 * time.Second

// awaitServersStopped returns an error with the remedy if a server is running. A killed server remains a candidate in the election
// until its lease expires. If no candidate responds, awaitServersStopped therefore waits for their leases to expire.
func awaitServersStopped(ctx context.Context, e *election.Election, ttl time.Duration, remedy string) error {
	candidates, err := e.Candidates(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "list the running servers: %w", err)
	}
	if len(candidates) == 0 {
		return nil
	}

	for _, candidate := range candidates {
		if (election.PeerCheck{}).Probe(ctx, candidate, "") == nil {
			return server.Errorf(server.ExitFlag, "the cluster has a quorum, and the server %s is running; %s", candidate, remedy)
		}
	}

	fmt.Fprintf(os.Stderr, "the server %s is not responding; waiting for its lease to expire\n", candidates[0])
	waitCtx, stop := context.WithTimeout(ctx, ttl+leaseGracePeriod)
	defer stop()
	if err := e.AwaitEmpty(waitCtx); err != nil {
		return server.Errorf(server.ExitFlag, "the server %s is not responding, but its lease is still active; "+
			"stop all servers first: %w", candidates[0], err)
	}
	return nil
}
