package machine

// This file gives the members of an app (see core.HasMembers) their instances. A number never has two reachable tasks, and always
// returns to its own data.

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/deployments"
)

// scheduleMembers schedules up to n of the members that are missing. A member takes its stopped instance, else its newest orphan, and
// else new volumes.
func (m *Machine) scheduleMembers(spec core.RunSpec, n int) {
	v := m.specView(core.Action{Kind: core.ActionRestart, Spec: spec.SpecID()}, nil)

	stopped := map[int][]*core.Instance{}
	for _, i := range v.Instances {
		if canRestartOnReservation(spec, i) && !i.IsLaunched() {
			stopped[i.ID.Member()] = append(stopped[i.ID.Member()], i)
		}
	}

	free := v.FreeMembers(nil)
	for _, member := range free[:min(n, len(free))] {
		if own := stopped[member]; len(own) > 0 {
			m.restartOnReservation(spec, slices.MinFunc(own, compareVolumesOfMember))
		} else {
			m.createInstance(spec, core.MemberUUID(m.newUUID(), member))
		}
	}
}

// compareVolumesOfMember sorts the stopped instances with one number, beginning with the one that has its latest data.
func compareVolumesOfMember(a, b *core.Instance) int {
	createdAt := func(i *core.Instance) core.Timestamp {
		if len(i.Reservation.Volumes) == 0 {
			return 0
		}
		return i.Reservation.Volumes[0].CreatedAt()
	}

	return cmp.Or(
		ordered.TrueFirst(a.HoldsData(), b.HoldsData()),
		ordered.TrueFirst(!a.IsOrphaned(), !b.IsOrphaned()),
		cmp.Compare(createdAt(b), createdAt(a)),
	)
}

// addExpectedMembers adds the members whose volumes are still expected to a view. See expectMemberVolumes.
func (m *Machine) addExpectedMembers(spec core.PathID, v *deployments.SpecView) {
	for id, until := range m.volumes.orphaned.expected {
		if _, isFound := m.state.Instance(id); !isFound && m.now < until && id.Spec() == spec {
			v.UnknownMembers = append(v.UnknownMembers, id.Member())
			m.timers.setIfEarlier(timerSpec, string(spec), until)
		}
	}
}

// expectMemberVolumes keeps the number of an unknown task that has terminated taken until its volumes have been offered. Another agent's
// offer might otherwise arrive first, and the member would start on empty volumes.
func (m *Machine) expectMemberVolumes(t *core.UnknownTask) {
	if t.ID.Member() == 0 {
		return
	}

	expected := m.volumes.orphaned.expected
	maps.DeleteFunc(expected, func(_ core.InstanceID, until core.Timestamp) bool { return until <= m.now })

	name, _ := core.ParseTaskID(t.ID)
	expected[name.Instance] = m.now + missingTimeoutMs
	m.volumes.searchVolumesFor(missingTimeoutMs)
	m.markDirty(t.Spec)
}

// yieldToUnknownMembers gives up the idle instances whose numbers the unknown task of another instance has. The state then predates the
// replacement of those members, so their volumes are outdated or gone.
func (m *Machine) yieldToUnknownMembers(spec core.PathID) {
	if m.state.UnknownTaskCount() == 0 {
		return
	}

	for _, t := range m.state.UnknownTasksOf(spec) {
		name, _ := core.ParseTaskID(t.ID)
		if name.Instance.Member() == 0 {
			continue
		}

		for _, i := range slices.Collect(m.state.InstancesOf(spec)) {
			isReplaced := i.ID.Member() == name.Instance.Member() && i.ID != name.Instance
			if isReplaced && !i.IsLaunched() && !i.IsOrphaned() {
				m.setGoal(i, core.GoalDecommissioned, "MemberReplaced")
				m.volumes.keepOrphans(t.Engine)
			}
		}
	}
}
