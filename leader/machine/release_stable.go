package machine

import (
	"slices"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/observed"
)

// stableAfterMs is how long one instance of a plain version must work for the version to be stable.
const stableAfterMs = observed.TrialMs

// advanceStable makes the current definition of a spec stable if it has worked. No other function does that. The isDelivered
// argument is set if a deployment has just brought up all instances. That ends a release, and proves its candidate if it
// had a healthy time. Any other version is on trial at first.
func (m *releaseManager) advanceStable(id core.PathID, isDelivered bool) {
	release := m.state.Release(id)
	if release != nil && !isDelivered {
		return
	}
	m.setRelease(id, nil)

	spec, exists := m.state.Spec(id)
	before := m.state.Stable(id)
	if !exists || before.Covers(spec) || m.state.Counts(id).Running == 0 {
		return
	}

	// A halted version may work between two crashes. Only another release can prove it.
	if m.state.HaltOf(id) != nil {
		return
	}

	provenAt := m.timeOfProof(spec)
	if provenAt == 0 {
		return
	}

	after := m.stableVersionsWith(spec, before)
	hasPassedHealthyTime := release != nil && release.Conditions().HealthySeconds > 0
	switch {
	case provenAt <= m.now || hasPassedHealthyTime:
		m.state.PutStable(id, after)
	case isDelivered && !m.hasConfigurationFailed(spec):
		// The deployment reports success now, so a release that follows at once must be able to return to this version.
		after.TrialEndsAt = provenAt
		after.BeforeTrial = &before
		m.state.PutStable(id, after)
	default:
		m.timers.setIfEarlier(timerSpec, string(id), provenAt)
	}
}

// timeOfProof returns the time at which the first instance of a spec has worked for stableAfterMs. It returns 0 if no instance
// works, or if an instance of another configuration remains.
func (m *releaseManager) timeOfProof(spec core.RunSpec) core.Timestamp {
	info := spec.SpecVersionInfo()

	var earliest core.Timestamp
	for i := range m.state.InstancesOf(spec.SpecID()) {
		if i.Goal != core.GoalRunning {
			continue
		}
		if i.IsInherited || !info.IsUpToDate(i.Version) {
			return 0
		}

		// Since lies in the future if the previous leader's clock was ahead.
		at := min(i.Since, m.now) + stableAfterMs
		isEarlier := earliest == 0 || at < earliest
		if isEarlier && i.Condition == core.Running && m.availabilityOf(i) == core.Available {
			earliest = at
		}
	}

	return earliest
}

// isOnTrial reports whether an instance belongs to a version that is on trial, given the current definition of its spec. A trial
// continues during a protected restart. The new instances count against their release instead, or it would lose its way back.
func (m *releaseManager) isOnTrial(i *core.Instance, current core.RunSpec) bool {
	versions := m.state.Stable(i.Spec)
	if m.now >= versions.TrialEndsAt {
		return false
	}
	if current.SpecVersionInfo().IsUpToDate(i.Version) {
		return versions.Covers(current)
	}

	own, isStored := m.state.SpecOf(i)
	return isStored && versions.Covers(own) && m.state.Release(i.Spec) != nil
}

// stableVersionsWith returns the stable versions that result if a definition becomes stable.
func (m *releaseManager) stableVersionsWith(spec core.RunSpec, before core.StableVersions) core.StableVersions {
	stable, isStored := m.state.StableSpec(spec.SpecID())
	isRestart := isStored && deployments.HasSameConfig(stable, spec)
	isRollback := spec.SpecVersionInfo().RestoredFrom != 0

	// Neither a version that was rolled back nor one that was restarted is a way back.
	if isRollback || isRestart {
		return core.StableVersions{Stable: spec.SpecVersion(), Previous: before.Previous}
	}
	return core.StableVersions{Stable: spec.SpecVersion(), Previous: before.Stable}
}

// hasConfigurationFailed reports whether the history has a failed instance of a spec's current configuration.
func (m *releaseManager) hasConfigurationFailed(spec core.RunSpec) bool {
	configuration := spec.SpecVersionInfo().LastConfigChangeAt
	return slices.ContainsFunc(m.state.EndedInstances(spec.SpecID()), func(e *core.EndedInstance) bool {
		return e.Failed() && e.ConfigVersion == configuration
	})
}

// carryStable updates the stable versions of a spec whose definition changes from old to s. A new configuration ends the trial
// of its predecessor. A copy of the stable version is stable at once, and so is a rollback to the previous version.
func (m *releaseManager) carryStable(old, s core.RunSpec, isRollback bool) {
	if core.ConfigRefOf(old) == core.ConfigRefOf(s) {
		return
	}

	id := s.SpecID()
	versions := m.state.Stable(id)
	versions.Halt = nil

	// A restart does not change the definition, so it must not end its trial. Jobs and deletions may be waiting for the result.
	if isOnTrial := m.now < versions.TrialEndsAt; versions.Covers(old) && (!isOnTrial || !deployments.HasSameConfig(old, s)) {
		versions = core.StableVersions{Stable: old.SpecVersion(), Previous: versions.Previous}
	}

	// A copy that has a release, such as a protected restart, is a candidate and must prove itself first.
	isCopyOf := func(version core.Timestamp) bool {
		original, isStored := m.state.SpecAt(id, version)
		return isStored && m.state.Release(id) == nil && deployments.HasSameConfig(original, s)
	}
	if isCopyOf(versions.Stable) {
		versions.Stable = s.SpecVersion()
	} else if isRollback && isCopyOf(versions.Previous) {
		versions = core.StableVersions{Stable: s.SpecVersion()}
	}

	m.state.PutStable(id, versions)
}
