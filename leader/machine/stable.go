package machine

import (
	"slices"

	"stadion/core"
	"stadion/deployments"
)

// stableAfterMs is how long one instance of a plain version must work for the version to be stable.
const stableAfterMs = 10000

// advanceStable makes the current definition of a spec stable if it has worked. No other function does that. The isDelivered
// argument is set if a deployment has just brought up all instances. That ends a release, and proves its candidate if it
// had a healthy time. Any other version is on trial at first.
func (m *Machine) advanceStable(id core.PathID, isDelivered bool) {
	release := m.st.Release(id)
	if release != nil && !isDelivered {
		return
	}
	m.setRelease(id, nil)
	spec, exists := m.st.Spec(id)
	before := m.st.Stable(id)
	if !exists || before.Covers(spec) || m.st.Counts(id).Running == 0 {
		return
	}
	info := spec.SpecVersionInfo()
	var provenAt core.Timestamp
	for i := range m.st.InstancesOf(id) {
		switch at := min(i.Since, m.now) + stableAfterMs; {
		case i.Goal != core.GoalRunning:
		case i.IsInherited, !info.IsUpToDate(i.Version):
			return
		case i.Condition == core.Running && (provenAt == 0 || at < provenAt) && m.availabilityOf(i) == core.Available:
			provenAt = at
		}
	}
	after := core.StableVersions{Stable: spec.SpecVersion(), Previous: before.Stable}
	if stable, isStored := m.st.StableSpec(id); info.RestoredFrom != 0 || isStored && deployments.HasSameConfig(stable, spec) {
		after.Previous = before.Previous // Neither a version that was rolled back nor one that was restarted is a way back.
	}
	hasFailed := func(e *core.EndedInstance) bool { return e.Failed() && e.ConfigVersion == info.LastConfigChangeAt }
	switch {
	case provenAt == 0:
	case provenAt <= m.now, release != nil && release.Policy.HealthySeconds > 0:
		m.st.PutStable(id, after)
	case isDelivered && !slices.ContainsFunc(m.st.EndedInstances(id), hasFailed):
		after.TrialEndsAt = provenAt
		after.BeforeTrial = &before
		m.st.PutStable(id, after)
	default:
		m.timers.setIfEarlier(timerSpec, string(id), provenAt)
	}
}

// carryStable updates the stable versions of a spec whose definition changes from old to s. A new configuration ends the trial
// of its predecessor. A copy of the stable version is stable at once, and so is a rollback to the previous version.
func (m *Machine) carryStable(old, s core.RunSpec, isRollback bool) {
	if core.ConfigRefOf(old) == core.ConfigRefOf(s) {
		return
	}
	id := s.SpecID()
	versions := m.st.Stable(id)
	if versions.Covers(old) {
		versions = core.StableVersions{Stable: old.SpecVersion(), Previous: versions.Previous}
	}
	isCopyOf := func(version core.Timestamp) bool {
		original, isStored := m.st.SpecAt(id, version)
		return isStored && m.st.Release(id) == nil && deployments.HasSameConfig(original, s)
	}
	if isCopyOf(versions.Stable) {
		versions.Stable = s.SpecVersion()
	} else if isRollback && isCopyOf(versions.Previous) {
		versions = core.StableVersions{Stable: s.SpecVersion()}
	}
	m.st.PutStable(id, versions)
}
