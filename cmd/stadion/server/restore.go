package server

import (
	"context"
	"errors"
	"fmt"
	"io"

	"stadion/cmd/stadion/takeover"
	"stadion/core"
	"stadion/core/format"
	"stadion/leader/store"
	"stadion/marathonapi/restoration"
)

var errNotLeader = core.Errorf(core.Unavailable, "This server is not the leader.")

// WriteBackup writes a backup of the stored state to w.
func (c *currentTerm) WriteBackup(ctx context.Context, w io.Writer) error {
	t := c.term.Load()
	if t == nil {
		return errNotLeader
	}
	if _, _, _, err := t.store.Backup(ctx, w); err != nil {
		return core.Errorf(core.Unavailable, "Cannot read the state from etcd: %v", err)
	}
	return nil
}

// restoreLimit returns the size in bytes of the largest state that a client may make this server read.
func (t *term) restoreLimit() int {
	return max(t.front.memoryLimit()/stateMemoryDivisor, t.opts.Budget.State)
}

// VerifyBackup reads and validates a backup. It rejects a backup that is damaged or too large.
func (c *currentTerm) VerifyBackup(ctx context.Context, r io.Reader) (*restoration.VerifiedBackup, error) {
	t := c.term.Load()
	if t == nil {
		return nil, errNotLeader
	}

	archive, err := store.ReadDefinitionsWithin(r, t.restoreLimit())
	if errors.Is(err, store.ErrBackupTooLarge) {
		return nil, core.Errorf(core.TooLarge, "Cannot restore the file: %v. Raise --state_budget_bytes if the server "+
			"has enough memory.", err)
	}
	if err != nil {
		return nil, invalidBackup(err)
	}

	backup, err := t.loadBackup(ctx, archive)
	if err != nil {
		return nil, invalidBackup(err)
	}

	if archive.Defaults != (store.Defaults{}) && archive.Defaults != t.opts.defaults {
		backup.Warnings = append(backup.Warnings, fmt.Sprintf("The backup has the default engine %q and the default provider of "+
			"secrets %q, but the servers keep %q and %q. To change them, set --default_engine and --secrets_provider.",
			archive.Defaults.Engine, archive.Defaults.SecretsProvider, t.opts.defaults.Engine, t.opts.defaults.SecretsProvider))
	}
	return backup, nil
}

func invalidBackup(err error) error {
	return core.Errorf(core.Invalid, "Cannot restore the file: %v. Nothing was changed.", err)
}

// loadBackup loads an archive into memory.
func (t *term) loadBackup(ctx context.Context, archive *store.Archive) (*restoration.VerifiedBackup, error) {
	// The rows are removed before the load, so that they cannot crowd a damaged definition out of the list of unreadable rows.
	skipped := archive.SkipUnknownTables()
	if archive.Len() == 0 {
		return nil, errors.New("the backup is empty")
	}

	inMemory := archive.Open()
	if err := takeover.CheckRecord(ctx, inMemory, t.opts.Takeover); err != nil {
		return nil, err
	}
	loaded, err := inMemory.Load(ctx)
	if err != nil {
		return nil, err
	}

	for _, row := range inMemory.Quarantined() {
		if row.Instance == "" { // A restore would remove a definition that it cannot read.
			return nil, fmt.Errorf("the backup is damaged: cannot read %s: %w", row.Key, row.Err)
		}
	}

	backup := &restoration.VerifiedBackup{Created: core.NewTimestamp(archive.Created), State: &loaded.View}
	if len(skipped) > 0 {
		const maxNames = 10
		backup.Warnings = append(backup.Warnings, "A newer version has stored tables that this version does not know, so the "+
			"restore skips them: "+format.List(skipped, maxNames)+".")
	}
	return backup, nil
}
