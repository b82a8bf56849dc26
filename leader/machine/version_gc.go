package machine

import "stadion/core"

const (
	gcIntervalMs    = 300000 // time after which a collection is due
	gcAfterWrites   = 100    // number of changes to the tree after which a collection is due
	gcSpecsPerBatch = 500    // specs that a collection visits per batch
	gcPauseMs       = 5      // pause between the batches of a collection
)

// versionCollector holds the counters that determine when old versions are collected next.
type versionCollector struct {
	treeChanges int            // number of changes to the tree since the last collection
	startedAt   core.Timestamp // start of the last collection
}

// countTreeChange counts a change of the tree. If a collection is then due, it moves the next sweep forward.
func (b *budgetKeeper) countTreeChange() {
	b.gc.treeChanges++
	if b.gc.treeChanges >= gcAfterWrites {
		b.timers.setIfEarlier(timerSweep, "", b.now)
	}
}

// startGC starts a collection of old versions when one is due.
func (b *budgetKeeper) startGC() {
	if b.gc.treeChanges < gcAfterWrites && b.now < b.gc.startedAt+gcIntervalMs {
		return
	}

	b.gc.treeChanges = 0
	b.gc.startedAt = b.now
	b.measure(GarbageCollected, 0)
	b.collectVersions()
}

// collectVersions deletes versions that are no longer needed. It keeps the newest MaxVersions versions of the root and
// of each spec. It also keeps every spec version that is referenced by the current tree, a deployment, an instance or a
// stored root version.
//
// Only the specs that state.State.NextGarbage returns are visited. Each call handles at most gcSpecsPerBatch specs and
// stops when the batch is full, so that a large backlog does not delay other work.
func (b *budgetKeeper) collectVersions() {
	for b.state.RootCount() > b.cfg.MaxVersions && b.batchLimit.HasCapacity() {
		oldest, _ := b.state.OldestRoot()
		b.state.DropRoot(oldest.Version)
	}

	for range gcSpecsPerBatch {
		if !b.batchLimit.HasCapacity() {
			break
		}
		id, ok := b.state.NextGarbage()
		if !ok {
			return
		}
		if !b.collectSpec(id) {
			b.state.RequeueGarbage(id)
		}
	}

	b.timers.setIfEarlier(timerGC, "", b.now+gcPauseMs)
}

// collectSpec deletes the unneeded versions of one spec. If the spec was deleted, its instance history is deleted too.
// The result is false if the batch became full before the work was done.
func (b *budgetKeeper) collectSpec(id core.PathID) bool {
	current, present := b.state.Spec(id)
	versions := b.state.SpecVersions(id)
	keep := b.cfg.MaxVersions
	if !present {
		keep = 0
		for range b.state.EndedInstances(id) {
			if !b.batchLimit.HasCapacity() {
				return false
			}
			b.state.DropEndedInstance(id)
		}
	}

	oldestKept := oldestKeptUserVersion(versions, keep)
	for n, s := range versions[:max(len(versions)-keep, 0)] {
		v := s.SpecVersion()
		isRecent := n >= oldestKept && !s.SpecVersionInfo().By.IsAutoscaler()
		isCurrent := present && current.SpecVersion() == v
		if isRecent || isCurrent || b.state.IsReferenced(id, v) {
			continue
		}

		if !b.batchLimit.HasCapacity() {
			return false
		}
		b.state.DropVersion(id, v)
	}
	return true
}

// oldestKeptUserVersion returns the index of the oldest version to keep, given that the newest keep versions are kept.
// Versions that the autoscaler created do not count toward that number. Otherwise, frequent scaling would push out the
// versions that a user may want to roll back to.
func oldestKeptUserVersion(versions []core.RunSpec, keep int) int {
	n := len(versions)
	for n > 0 && keep > 0 {
		n--
		if !versions[n].SpecVersionInfo().By.IsAutoscaler() {
			keep--
		}
	}
	return n
}
