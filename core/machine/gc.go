package machine

import "stadion/core"

// startGC starts a collection of old versions when one is due.
func (m *Machine) startGC() {
	if m.writes < gcAfterWrites && m.now < m.collectedAt+gcEveryMs {
		return
	}
	m.writes, m.collectedAt = 0, m.now
	m.measure(GarbageCollected, 0)
	m.collectVersions()
}

// collectVersions drops versions that nothing needs any more: all but the newest MaxVersions roots, and spec versions
// that are older than the newest MaxVersions of their spec and that no present tree, deployment, instance or kept root
// names (behaviour.md 1.9, D-22). It looks only at specs that something happened to (state.State.Aged), at so many in
// one go, and drops as much as a batch holds: neither many specs nor many versions keep anybody waiting (P24).
func (m *Machine) collectVersions() {
	for m.st.RootCount() > m.cfg.MaxVersions && m.budget.HasRoom() {
		oldest, _ := m.st.OldestRoot()
		m.st.DropRoot(oldest.Version)
	}
	for range gcSpecs {
		if !m.budget.HasRoom() {
			break
		}
		id, ok := m.st.NextGarbage()
		if !ok {
			return
		}
		if !m.collectSpec(id) {
			m.st.RequeueGarbage(id)
		}
	}
	m.timers.ensure(timerGC, "", m.now+gcPauseMs)
}

// collectSpec drops the versions of one spec that may go, and the ended instances of a deleted one; false when the
// batch is full before all are gone.
func (m *Machine) collectSpec(id core.PathID) bool {
	now, present := m.st.Spec(id)
	all, keep := m.st.SpecVersions(id), m.cfg.MaxVersions
	if !present {
		keep = 0
		for range m.st.EndedInstances(id) {
			if !m.budget.HasRoom() {
				return false
			}
			m.st.DropEndedInstance(id)
		}
	}
	for _, s := range all[:max(len(all)-keep, 0)] {
		v := s.SpecVersion()
		if m.st.Used(id, v) || present && now.SpecVersion() == v {
			continue
		}
		if !m.budget.HasRoom() {
			return false
		}
		m.st.DropVersion(id, v)
	}
	return true
}
