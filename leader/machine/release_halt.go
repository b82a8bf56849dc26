package machine

// This file keeps the version of a halted or stopped release from spreading. That version remains the current definition, and its
// instances are relaunched with it. Every other launch gets the stable version, or the version that its volumes last ran.

import (
	"slices"

	"stadion/core"
	"stadion/deployments"
)

// haltRelease ends the release of a spec and stores the record of its halt, whose spec, candidate and time it sets.
func (m *releaseManager) haltRelease(id core.PathID, halt core.Halt) {
	m.setRelease(id, nil)
	candidate, _ := m.state.Spec(id)
	info := candidate.SpecVersionInfo()

	halt.Spec = id
	halt.Candidate = info.LastConfigChangeAt
	halt.At = m.now
	versions := m.state.Stable(id)
	versions.Halt = &halt
	m.state.PutStable(id, versions)

	// The scale check replaces the instances that were about to get the candidate for the first time.
	for _, i := range slices.Collect(m.state.WaitingOf(id)) {
		if info.IsUpToDate(i.Version) && !info.IsUpToDate(i.LaunchedVersion()) {
			m.machine.stopInstance(i, deployments.KilledForUpgrade, false)
		}
	}
	m.machine.markDirty(id)
}

// stopRelease ends the release of a spec, if it has one, because a user has stopped its deployment d. That is a halt unless the
// spec has no other version that has worked.
func (m *releaseManager) stopRelease(d *core.Deployment, id core.PathID, by core.Author) {
	release := m.state.Release(id)
	if release == nil || m.state.Stable(id).Stable == 0 {
		m.setRelease(id, nil)
		return
	}

	// The surplus instances are about to stop, and then nothing else shows what was wrong with them.
	evidence := m.collectFailure(d, id, failureCause{}, m.stuckCandidates(id))
	if evidence.Check.Name == "" {
		candidate, _ := m.state.Spec(id)
		evidence.Launch = m.lastFailedLaunch(candidate)
	}
	m.haltRelease(id, core.Halt{ReleaseFailure: evidence, By: by, HadRollbackPolicy: release.Policy.IsEnabled()})
}

// endHalt lets the current definition of a spec spread again, because a user has deployed it.
func (m *releaseManager) endHalt(id core.PathID) {
	versions := m.state.Stable(id)
	versions.Halt = nil
	m.state.PutStable(id, versions)
}

// versionToStart returns the definition for the new instances of a spec, given the one that the planner has chosen.
func (m *releaseManager) versionToStart(spec core.RunSpec) core.RunSpec {
	stable, isStored := m.state.StableSpec(spec.SpecID())
	if !isStored || m.state.HaltOf(spec.SpecID()) == nil {
		return spec
	}
	return stable.WithInstances(spec.InstanceCount())
}

// versionForVolumes returns the definition with which a stopped instance returns to its volumes, given the result of versionToStart.
// That result is the stable version after a halt, and while a release waits for its turn. A later version may have migrated the data,
// so an instance that has run one keeps it.
func (m *releaseManager) versionForVolumes(i *core.Instance, spec core.RunSpec) core.RunSpec {
	release := m.state.Release(i.Spec)
	isWaiting := release.HaltsOnFailure() && release.Is(core.ReleaseWaiting)
	halt := m.state.HaltOf(i.Spec)
	if !i.HoldsData() || (!isWaiting && halt == nil) {
		return spec
	}

	// An adopted volume has no tasks, so its data may belong to any version up to that of its instance.
	version := i.LaunchedVersion()
	if version == 0 {
		version = i.Version
	}
	if version <= spec.SpecVersion() {
		return spec
	}

	// The policy states that the stable version can run on newer data, and nothing judges a superseded candidate after the stop.
	if halt != nil && halt.HadRollbackPolicy && version < halt.Candidate {
		return spec
	}

	for _, candidate := range []core.Timestamp{version, i.Version} {
		if later, isStored := m.state.SpecAt(i.Spec, candidate); isStored {
			return later
		}
	}
	return spec
}
