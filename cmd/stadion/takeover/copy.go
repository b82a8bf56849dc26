package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"go.uber.org/zap"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/format"
	"stadion/leader/store"
	"stadion/marathonapi/client"
)

// maxChangingSpecs is the number of apps and pods that a message about busy clients names.
const maxChangingSpecs = 5

// stateCopy is a server's copy of Marathon's state. The first attempt creates it with the history, which may take minutes
// and needs no consistency. Every attempt then brings it up to date, and only that step needs a Marathon that does not change.
type stateCopy struct {
	fetcher  *importer.Fetcher
	snapshot *marathonSnapshot // includes the history until it has been stored and updated
	isStored bool              // etcd holds the snapshot
	verdict  *verdict
}

// readCopy reads Marathon with its history, and verifies its launches.
func (t *takeover) readCopy(ctx context.Context, marathon *client.Client) error {
	fetcher, err := t.options.newFetcher(t.options.Mesos)
	if err != nil {
		return err
	}
	snapshot, err := readSnapshot(ctx, fetcher)
	if err != nil {
		return err
	}
	if err := snapshot.checkSize(); err != nil {
		return err
	}

	t.countChanges(snapshot.source)
	t.copy = &stateCopy{fetcher: fetcher, snapshot: snapshot, verdict: snapshot.verify(ctx, marathon, t.options.Mesos, t.options.Launch)}
	t.server.AfterStep(stepRead)

	for _, warning := range slices.Concat(snapshot.report.Warnings, snapshot.report.Forgotten) {
		t.warnOnce("takeover warning", "warning", warning)
	}
	for _, line := range t.copy.verdict.unverified.Describe(false) {
		t.warnOnce("not verified before the takeover", "subject", line)
	}
	return nil
}

// updateCopy reads Marathon's current state, checks it, and stores its differences from the copy together with the record.
// It returns errChanged if Marathon's definitions changed in the meantime.
func (t *takeover) updateCopy(ctx context.Context, marathon *client.Client, l *latch.Latch, info marathonInfo, r *record) error {
	tasksOnMesos := t.copy.fetcher.ListMesosTasks(ctx)

	// Marathon must not change from here until its leader has exited.
	before, err := readDefinitionsMark(ctx, marathon, l)
	if err != nil {
		return err
	}
	checkUnchanged := func() error {
		after, err := readDefinitionsMark(ctx, marathon, l)
		if err == nil && (after != before || before.isChanging()) {
			return errChanged
		}
		return err
	}

	src, err := t.copy.fetcher.FetchCurrent(ctx, tasksOnMesos)
	if err != nil {
		return fmt.Errorf("read Marathon: %w", err)
	}
	t.countChanges(src)

	st, report, err := importer.BuildUpdate(src, &t.copy.snapshot.state.View)
	if err != nil {
		return rejectf("read Marathon: %w", err)
	}
	current := newSnapshot(src, st, report)
	if err := t.check(ctx, info, current); err != nil {
		// A concurrent change can cause spurious problems.
		return cmp.Or(checkUnchanged(), err)
	}

	// The record comes first. If the next write is interrupted, the record shows the next attempt that the state belongs to
	// this takeover and may be overwritten.
	r.Identity = current.identity
	r.Fence.Revision = before.stored.Revision
	r.Changing = t.changingSpecs()
	if err := r.setPhase(ctx, t.server.Store, phasePending); err != nil {
		return err
	}
	t.server.AfterStep(stepRecorded)

	if !t.copy.isStored {
		if err := t.storeCopy(ctx, r); err != nil {
			return err
		}

		// The history leaves much garbage, whose collection would otherwise prolong the time in which Marathon must not change.
		runtime.GC()

		// Storing the history is slow, so the state that has passed the checks is out of date.
		return t.updateCopy(ctx, marathon, l, info, r)
	}

	if err := t.server.Store.UpdateImported(ctx, t.copy.snapshot.rows, current.rows); err != nil {
		t.copy = nil // The outcome of the write is unknown, so the next attempt replaces everything.
		return err
	}
	t.copy.snapshot = current
	t.server.AfterStep(stepStored)
	return checkUnchanged()
}

// storeCopy replaces the state in etcd with the copy and its history.
func (t *takeover) storeCopy(ctx context.Context, r *record) error {
	snapshot := t.copy.snapshot
	imported, err := store.NewImported(ctx, snapshot.rows, r.stored)
	if err != nil {
		return rejectf("encode the state: %w", err)
	}
	archive, err := imported.Archive(ctx)
	if err != nil {
		return rejectf("encode the state: %w", err)
	}

	archive.IsTakeover = true
	if _, err := t.server.Store.Restore(ctx, archive); err != nil {
		return err
	}
	if _, err := t.server.Store.Load(ctx); err != nil { // The store accepts updates only after a load.
		return err
	}

	t.copy.isStored = true
	t.server.Log.Info("stored Marathon's state", zap.Int("appsAndPods", snapshot.state.SpecCount()),
		zap.Int("instances", snapshot.state.InstanceCount()))
	return nil
}

// definitionsMark identifies the state of Marathon's definitions at one time.
type definitionsMark struct {
	stored latch.RootGroup
	served core.Timestamp // version of the root group in Marathon's API
}

// isChanging reports whether Marathon has stored a change that its API does not show yet. Marathon will acknowledge that
// change without another write to the root group.
func (m definitionsMark) isChanging() bool {
	return !m.stored.Version.IsZero() && core.NewTimestamp(m.stored.Version) > m.served
}

func readDefinitionsMark(ctx context.Context, marathon *client.Client, l *latch.Latch) (definitionsMark, error) {
	served, apiErr := getRootVersion(ctx, marathon)
	stored, err := l.RootGroup()
	return definitionsMark{stored: stored, served: served}, errors.Join(apiErr, err)
}

// countChanges remembers which apps and pods have changed since the previous read.
func (t *takeover) countChanges(src *importer.Source) {
	for _, id := range src.Changed {
		t.changes[id]++
	}
}

// changingSpecs names the apps and pods that have changed most often during the takeover. It returns "" if none has changed.
func (t *takeover) changingSpecs() string {
	return listChanging(slices.SortedFunc(maps.Keys(t.changes), func(a, b core.PathID) int {
		return cmp.Or(cmp.Compare(t.changes[b], t.changes[a]), cmp.Compare(a, b))
	}))
}

func listChanging(ids []core.PathID) string {
	var names []string
	for _, id := range ids {
		names = append(names, string(id))
	}

	// A stable order keeps equal messages from being logged again.
	slices.Sort(names[:min(len(names), maxChangingSpecs)])
	return format.List(names, maxChangingSpecs)
}

// ChangingSpecs names the apps and pods that clients have changed most often during a pending takeover. It returns "" if
// there are none or the record cannot be read.
func ChangingSpecs(ctx context.Context, s *store.Store) string {
	r, err := readRecord(ctx, s)
	if err != nil || r == nil || r.Phase != phasePending {
		return ""
	}
	return r.Changing
}
