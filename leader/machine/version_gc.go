package machine

import "stadion/core"

// versionCollector holds the counters that determine when old versions are collected next.
type versionCollector struct {
	treeChanges int            // number of changes to the tree since the last collection
	startedAt   core.Timestamp // start of the last collection
}

// startGC starts a collection of old versions when one is due.
func (m *Machine) startGC() {
	if m.gc.treeChanges < gcAfterWrites && m.now < m.gc.startedAt+gcIntervalMs {
		return
	}

	m.gc.treeChanges = 0
	m.gc.startedAt = m.now
	m.measure(GarbageCollected, 0)
	m.collectVersions()
}

// collectVersions deletes versions that are no longer needed. It keeps the newest MaxVersions versions of the root and
// of each spec. It also keeps every spec version that is referenced by the current tree, a deployment, an instance or a
// stored root version.
//
// Only the specs that state.State.NextGarbage returns are visited. Each call handles at most gcSpecsPerBatch specs and
// stops when the batch is full, so that a large backlog does not delay other work.
func (m *Machine) collectVersions() {
	for m.state.RootCount() > m.cfg.MaxVersions && m.batchLimit.HasCapacity() {
		oldest, _ := m.state.OldestRoot()
		m.state.DropRoot(oldest.Version)
	}

	for range gcSpecsPerBatch {
		if !m.batchLimit.HasCapacity() {
			break
		}
		id, ok := m.state.NextGarbage()
		if !ok {
			return
		}
		if !m.collectSpec(id) {
			m.state.RequeueGarbage(id)
		}
	}

	m.timers.setIfEarlier(timerGC, "", m.now+gcPauseMs)
}

// collectSpec deletes the unneeded versions of one spec. If the spec was deleted, its instance history is deleted too.
// The result is false if the batch became full before the work was done.
func (m *Machine) collectSpec(id core.PathID) bool {
	current, present := m.state.Spec(id)
	versions := m.state.SpecVersions(id)
	keep := m.cfg.MaxVersions
	if !present {
		keep = 0
		for range m.state.EndedInstances(id) {
			if !m.batchLimit.HasCapacity() {
				return false
			}
			m.state.DropEndedInstance(id)
		}
	}

	oldestKept := oldestKeptUserVersion(versions, keep)
	for n, s := range versions[:max(len(versions)-keep, 0)] {
		v := s.SpecVersion()
		isRecent := n >= oldestKept && !s.SpecVersionInfo().By.IsAutoscaler()
		isCurrent := present && current.SpecVersion() == v
		if isRecent || isCurrent || m.state.IsReferenced(id, v) {
			continue
		}

		if !m.batchLimit.HasCapacity() {
			return false
		}
		m.state.DropVersion(id, v)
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
