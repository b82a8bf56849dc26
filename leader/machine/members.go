package machine

// This file gives the members of an app (see core.HasMembers) their instances. A number never has two reachable tasks, and always
// returns to its own data.

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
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

// holdsPlace reports whether an unknown task keeps an instance from starting, because it has its number or has continued with its data.
func (m *Machine) holdsPlace(task core.TaskID) bool {
	return task.Member() != 0 || m.hasOutdatedVolumes(task)
}

// hasOutdatedVolumes reports whether an instance has volumes that a move has replaced with those of an unknown task.
func (m *Machine) hasOutdatedVolumes(task core.TaskID) bool {
	name, err := core.ParseTaskID(task)
	return err == nil && !name.Spec.IsRun() && m.state.RivalOf(name.Instance) != nil
}

// forgetUnknownTask removes the record of an unknown task that has terminated. If the task holds a place, the record remains until its
// volumes have been offered, because another agent's offer might arrive first, and the instance would start on outdated or empty
// volumes. After a failover, the reconciliation of that record begins the wait again.
func (m *Machine) forgetUnknownTask(t *core.UnknownTask) {
	if !m.holdsPlace(t.ID) || m.hasInstanceOf(t.ID) {
		m.removeUnknownTask(t)
		return
	}

	if _, isWaiting := m.volumes.orphaned.awaitedSince[t.ID]; !isWaiting {
		m.volumes.orphaned.awaitedSince[t.ID] = m.now
	}
	m.volumes.searchVolumesFor(missingTimeoutMs)
	m.markDirty(t.Spec)
}

// releaseUnknownTasks frees the places of the terminated unknown tasks whose volumes have been found or are overdue.
func (m *Machine) releaseUnknownTasks(spec core.PathID) {
	if len(m.volumes.orphaned.awaitedSince) == 0 {
		return
	}

	for _, t := range m.state.UnknownTasksOf(spec) {
		since, isWaiting := m.volumes.orphaned.awaitedSince[t.ID]
		if !isWaiting {
			continue
		}

		// Only a connected engine can offer the volumes. The record is the only sign that the originals of a move are outdated, so
		// that wait has no limit.
		c := m.connection(t.Engine)
		until := max(since, c.registeredAt) + missingTimeoutMs
		if !c.connected || m.hasOutdatedVolumes(t.ID) {
			until = m.now + missingTimeoutMs
		}

		if m.now >= until || m.hasInstanceOf(t.ID) {
			m.removeUnknownTask(t)
		} else {
			m.timers.setIfEarlier(timerSpec, string(spec), until)
		}
	}
}

// removeUnknownTask removes the record of an unknown task. The instance whose place it has held can then start.
func (m *Machine) removeUnknownTask(t *core.UnknownTask) {
	m.state.RemoveUnknownTask(t.ID)
	delete(m.volumes.orphaned.awaitedSince, t.ID)
	if m.holdsPlace(t.ID) {
		m.markDirty(t.Spec)
	}
}

// hasInstanceOf reports whether the instance in a task's ID exists.
func (m *Machine) hasInstanceOf(task core.TaskID) bool {
	name, _ := core.ParseTaskID(task)
	_, exists := m.state.Instance(name.Instance)
	return exists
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
