package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/takeover"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/marathonapi/handlers"
	"stadion/offers/fence"
)

// A restore through the API replaces the state while the leader process keeps running. The leader stops its scheduler
// but keeps its lease, so no other server can write. It then begins a new term, which stores the backup in one atomic
// batch and loads it as any new leader would. If the process dies at any point, the next leader finds either the old or
// the new state.

const (
	reconnectTimeout = 10 * time.Second      // how long a restore waits for the engines to reconnect
	reconnectPoll    = 20 * time.Millisecond // how often it checks whether the engines have reconnected
	// restoreCopies is the number of copies of the data that a restore may write to etcd. The store first writes a
	// large batch to its redo log and then to the final keys, so both copies use space.
	restoreCopies = 2
)

var errNotLeader = core.Errorf(core.Unavailable, "This server is not the leader.")

// restoreRequest asks the leader to replace its state.
type restoreRequest struct {
	archive *store.Archive
	err     error      // set if the archive could not be stored
	done    chan error // receives the result when the new term is serving or has failed to start
}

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

// VerifyBackup reads and validates a backup. It rejects a backup that is damaged or too large, or that would prevent
// this server from starting.
func (c *currentTerm) VerifyBackup(ctx context.Context, r io.Reader) (*handlers.VerifiedBackup, error) {
	t := c.term.Load()
	if t == nil {
		return nil, errNotLeader
	}
	limit := max(t.front.memoryLimit()/stateMemoryDivisor, t.opts.Budget.State)
	archive, err := store.ReadBackupWithin(r, limit)
	if errors.Is(err, store.ErrBackupTooLarge) {
		return nil, core.Errorf(core.TooLarge, "Cannot restore the file: %v. Raise --state_budget_bytes if the server "+
			"has enough memory.", err)
	} else if err != nil {
		return nil, invalidBackup(err)
	}
	if space := t.space.Load(); space != nil && space.Quota > 0 &&
		(space.Full || space.Used+restoreCopies*archive.Size() > space.Quota) {
		return nil, core.Errorf(core.NoStorage, "The restore needs up to %s in etcd, which uses %s of its %s. Free up "+
			"space in etcd or raise its quota.", format.Bytes(restoreCopies*archive.Size()), format.Bytes(space.Used),
			format.Bytes(space.Quota))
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
	backup.Restore = func(ctx context.Context, withTokens bool) ([]string, error) {
		archive.WithTokens = withTokens
		return c.restore(ctx, t, archive)
	}
	return backup, nil
}

func invalidBackup(err error) error {
	return core.Errorf(core.Invalid, "Cannot restore the file: %v. Nothing was changed.", err)
}

// loadBackup loads an archive into memory and applies the same checks as the start of a term.
func (t *term) loadBackup(ctx context.Context, archive *store.Archive) (*handlers.VerifiedBackup, error) {
	if archive.Len() == 0 {
		return nil, errors.New("the backup is empty")
	}
	inMemory := archive.Open()
	if err := takeover.CheckRecord(ctx, inMemory, t.opts.Takeover); err != nil {
		return nil, err
	}
	st, err := inMemory.Load(ctx)
	if err != nil {
		return nil, err
	}
	if engine, n := instancesWithoutFrameworkID(st); n > 0 {
		return nil, fmt.Errorf("the backup has %d instances on %s but no framework ID", n, engine)
	}
	// The plan of the restore must not count the tasks that will be adopted.
	st.ContinueAfterRestore(&t.loop.Snapshot().View, core.NewTimestamp(time.Now()))
	return &handlers.VerifiedBackup{Created: core.NewTimestamp(archive.Created), State: &st.View,
		UnreadableRows: len(inMemory.Quarantined()),
		CheckVacant:    func(ctx context.Context) error { return t.checkBackupVacant(ctx, &st.View) }}, nil
}

// checkBackupVacant implements handlers.VerifiedBackup.CheckVacant. Only on Mesos can a backup select another cluster's
// tasks. On Kubernetes, the server keeps the namespace that it already controls.
func (t *term) checkBackupVacant(ctx context.Context, backup *state.View) error {
	framework := backup.Connection(core.Mesos).FrameworkID
	for _, e := range t.opts.Engines {
		if e.Name != core.Mesos || framework == t.loop.Snapshot().Connection(core.Mesos).FrameworkID {
			continue
		}
		err := fence.CheckVacant(ctx, e.HolderReader(framework))
		if err != nil {
			return core.Errorf(core.Conflict, "The backup's cluster may still be running: %v. Nothing was changed. Stop its "+
				"servers, and check the connection to Mesos.", err)
		}
	}
	return nil
}

// restore passes an archive to term t, and waits until the next term serves the restored state.
func (c *currentTerm) restore(ctx context.Context, t *term, archive *store.Archive) (warnings []string, err error) {
	if t.fresh.expired.Load() || t.loop.StoreError() != nil {
		return nil, core.Errorf(core.Unavailable, "etcd is not accepting writes. Nothing was changed.")
	}
	request := &restoreRequest{archive: archive, done: make(chan error, 1)}
	select {
	case t.restores <- request:
	case <-t.finished:
		return nil, errNotLeader
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := <-request.done; err != nil {
		return nil, core.Errorf(core.Unavailable, "The restore did not finish: %v", err)
	}
	for deadline := time.Now().Add(reconnectTimeout); ; time.Sleep(reconnectPoll) {
		switch {
		case !c.Leading():
			return nil, core.Errorf(core.Unavailable, "The backup was stored, but the leader stopped. See its log.")
		case c.Snapshot().AllConnected():
			return nil, nil
		case time.Now().After(deadline):
			return []string{"The leader has not reconnected to all engines yet, so tasks may not match the restored " +
				"state."}, nil
		}
	}
}

// lead runs term t until the leadership ends. After each restore, it continues with a new term.
func (t *term) lead(ctx context.Context) error {
	for {
		request, err := t.run(ctx)
		if request == nil {
			return err
		}
		// Caches and event IDs are tied to the term ID, so the new term needs a new ID. The ID is normally the revision
		// of the leader key. That revision has not changed, so use a random ID instead.
		t = &term{opts: t.opts, failpoint: t.failpoint, client: t.client, lease: t.lease, front: t.front, log: t.log,
			listeners: t.listeners, address: t.address, access: t.access, id: rand.Int64(), restoring: request}
	}
}

// storeRestoredState writes the uploaded backup to etcd if this term was started by a restore. If the write fails, the
// term continues with whichever state etcd holds.
func (t *term) storeRestoredState(ctx context.Context) {
	request := t.restoring
	if request == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-t.lease.Expired():
			cancel()
		case <-ctx.Done():
		}
	}()
	if t.failpoint != nil {
		t.failpoint.restoring.Store(true)
		defer t.failpoint.restoring.Store(false)
	}
	log := t.log.With(zap.Time("created", request.archive.Created), zap.Int("keys", request.archive.Len()))
	log.Info("restoring an uploaded backup")
	kept, err := t.store.Restore(ctx, request.archive)
	if request.err = err; err != nil {
		log.Error("cannot restore the uploaded backup", zap.Error(err))
		return
	}
	log.Info("restored an uploaded backup", zap.Int("volumesKept", kept))
}

// reportRestore sends the result to the restore request that started this term, if there is one. startErr is the error
// that prevented the term from starting, or nil.
func (t *term) reportRestore(startErr error) {
	if request := t.restoring; request != nil {
		t.restoring = nil // Release the archive, which can be large.
		request.done <- errors.Join(request.err, startErr)
	}
}
