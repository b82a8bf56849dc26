package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/leader/election"
	"stadion/leader/store"
)

const (
	// compactionInterval is the usual interval between compactions. It is short so that etcd is compacted even if
	// leaders change frequently.
	compactionInterval = time.Minute
	// minCompactionInterval is the minimum time between compactions. It gives reads of old revisions time to finish
	// before those revisions are removed.
	minCompactionInterval = 5 * time.Second
)

// compactIfDue removes old revisions from etcd if a compaction is due.
func (t *term) compactIfDue(ctx context.Context) {
	start := time.Now()
	hasGrown := t.store.CompactionDue()
	due := t.opts.Store.isCompactionDue(start.Sub(t.compactedAt), t.failpoint.compactionInterval(), hasGrown || t.compactAgain)
	if !due || t.loop.StoreError() != nil {
		return
	}

	err := t.compact(ctx)
	t.compactedAt = time.Now()
	t.compactAgain = hasGrown
	if err == nil {
		t.compactionError.Store(nil)
		t.front.metrics.Time("persistence.gc.compaction.duration.timer.seconds", t.compactedAt.Sub(start))
		return
	}

	failure := &compactionError{error: err, isUrgent: t.needsOperator(ctx, err)}
	t.compactAgain = hasGrown || failure.isUrgent // The problem then ends soon after its cause.

	// A shared etcd is a lasting state, so only its beginning is logged.
	previous := t.compactionError.Swap(failure)
	if previous == nil || previous.Error() != err.Error() {
		t.log.Warn("cannot compact etcd", zap.Error(err))
	}
}

// compactionError is the reason why a compaction was omitted or has failed.
type compactionError struct {
	error
	isUrgent bool // see needsOperator
}

// needsOperator reports whether the error of a compaction is a problem even while etcd has much free space.
func (t *term) needsOperator(ctx context.Context, err error) bool {
	if errors.Is(err, errSharedEtcd) {
		return false
	}

	// If a revision is gone that this leader has kept, something else compacts etcd.
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	_, readErr := t.client.Get(ctx, election.ReportsDir(t.opts.Store.Prefix), clientv3.WithRev(max(t.store.CompactedRevision(), 1)))
	if errors.Is(readErr, rpctypes.ErrCompacted) {
		// With the permission, it was probably the previous leader.
		return !errors.Is(err, rpctypes.ErrPermissionDenied)
	}
	return readErr == nil // An outage of etcd is a problem of its own.
}

// errSharedEtcd does not name the key, because users of the API can read this error.
var errSharedEtcd = errors.New("it holds keys of another program; let etcd compact itself, or set --etcd_compaction to discard the " +
	"history of all programs")

// compact discards old revisions. That affects all keys of etcd, so it needs either the operator's consent or the evidence
// that no other program would lose its history.
func (t *term) compact(ctx context.Context) error {
	var err error
	if !t.opts.Store.CompactsForeignKeys {
		err = t.checkForeignKeys(ctx)
	}
	if err == nil {
		err = t.store.Compact(ctx)
	}

	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return fmt.Errorf("%w; give Stadion's etcd user the role root, or start etcd with --auto-compaction-retention",
			rpctypes.ErrPermissionDenied)
	}
	return err
}

// checkForeignKeys returns errSharedEtcd if etcd holds a key of another program.
func (t *term) checkForeignKeys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, store.DefaultTimeout)
	defer cancel()

	isShared, err := store.HasForeignKeys(ctx, t.client, installation.KeyPrefix)
	if isShared {
		return errSharedEtcd
	}
	return err
}

// isCompactionDue reports whether etcd should be compacted, given the time since the last compaction. Compaction
// normally happens once per interval. It happens sooner if hasGrown is true, which means that much data has been
// written. This keeps a burst of changes from filling etcd.
func (o Store) isCompactionDue(age, interval time.Duration, hasGrown bool) bool {
	isDueEarly := hasGrown && age >= minCompactionInterval
	return o.Compaction && (age >= interval || isDueEarly)
}
