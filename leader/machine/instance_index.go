package machine

import (
	"time"

	"stadion/core"
)

// eventPool holds preallocated bodies for the most frequent events.
type eventPool struct {
	statusUpdated   []core.StatusUpdated
	instanceChanged []core.InstanceChanged
}

// ms converts milliseconds to a time.Duration.
func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// specFor returns the definition that an instance runs or will run. If the instance's version is no longer stored, it
// returns the newest known version.
func (m *Machine) specFor(i *core.Instance) (core.RunSpec, bool) {
	if i.Spec.IsRun() {
		return m.runSpec(i), true
	}
	return m.st.SpecOf(i)
}

// putInstance stores an instance and updates the machine's indexes. It marks the spec as dirty if the change can affect
// a scheduling decision.
func (m *Machine) putInstance(i *core.Instance) {
	old := m.st.PutInstance(i)
	if old != nil {
		m.announceStop(old, i)
	} else {
		for _, t := range i.Tasks { // An expunged instance has been restored.
			m.st.RemoveKillRecord(t.ID)
		}
	}
	m.indexInstance(old, i)
	if old == nil || !m.isLaunchProgress(old, i) && !m.areOthersLaunching(old, i) {
		m.markDirty(i.Spec)
	}
}

// isLaunchProgress reports whether a change only moves an instance between the stages before Running. Such a change
// needs no reconciliation, because every decision treats these stages alike: the instance is alive but not healthy. If
// the instance were surplus, it would already have been stopped. In a mass launch, two out of three changes are of this
// kind.
//
// The result is false while any deployment is stalled, because a stall report distinguishes waiting for offers from
// waiting for a task to start.
func (m *Machine) isLaunchProgress(old, i *core.Instance) bool {
	if old.Goal != core.GoalRunning || i.Goal != core.GoalRunning || old.Version != i.Version || m.st.HasStalls() {
		return false
	}
	// A change from Scheduled counts as launch progress only if it is the instance's first launch and uses the current
	// version. After any other launch, an upgrade may have to stop other instances.
	if old.Condition == core.Scheduled {
		spec, known := m.st.Spec(i.Spec)
		return i.Condition == core.Provisioned && i.Incarnation == 1 && known && spec.SpecVersion() == i.Version
	}
	return old.Condition.IsLaunching() && i.Condition.IsLaunching()
}

// areOthersLaunching reports whether an instance of a newly created app has started running while other instances are
// still launching. Such a change needs no reconciliation, because the deployment waits for the last instance anyway.
// The progress is still recorded by the next periodic reconciliation, which resets the stall timer at most
// actionRecheckMs later.
func (m *Machine) areOthersLaunching(old, i *core.Instance) bool {
	if !old.Condition.IsLaunching() || i.Condition != core.Running || i.Goal != core.GoalRunning ||
		old.Goal != core.GoalRunning || old.Version != i.Version || m.st.HasStalls() {
		return false
	}
	spec, known := m.st.Spec(i.Spec)
	counts := m.st.Counts(i.Spec)
	if !known || spec.IsPod() || spec.HasReadinessChecks() || counts.Instances != spec.InstanceCount() ||
		counts.Running >= counts.Instances {
		return false
	}
	d, locked := m.st.DeploymentOf(i.Spec)
	if !locked || len(d.Specs) != 1 || d.Specs[0].From != 0 || d.Specs[0].ID != i.Spec || d.Specs[0].To != i.Version {
		return false // there may be instances that the deployment does not wait for
	}
	actions := d.CurrentActions()
	return len(actions) == 1 && actions[0].Kind == core.ActionScale
}

// indexInstance updates the launch queue, the kill queue, the timers and the other in-memory indexes after an instance
// has changed. old is the previous row, or nil if there was none.
func (m *Machine) indexInstance(old, i *core.Instance) {
	if i.IsInherited {
		m.heirs[i.Spec] = true
	}
	m.addRole(i.Role)
	m.queue.UpdateInstance(old, i)
	m.indexBindings(old, i)
	if i.Reservation != nil || old != nil && old.Reservation != nil {
		m.indexReservation(old, i)
		m.indexOrphan(i.ID, i)
	}
	launched := i.IsLaunched()
	switch {
	case i.Condition.IsLaunching():
		if len(i.Tasks) > 0 {
			m.launches.stagedAt.Set(i.ID, i.Tasks[0].StagedAt)
		}
	case i.Condition == core.Unreachable, i.Condition == core.UnreachableInactive:
		m.launches.stagedAt.Delete(i.ID)
		m.timers.setIfEarlier(timerReconcileUnreachable, string(i.ID), m.nextUnreachableReconcileTime())
	default:
		m.launches.stagedAt.Delete(i.ID)
	}
	if i.Goal == core.GoalDecommissioned && i.Reservation != nil && !launched {
		m.startUnreserve(i)
	}
	switch {
	case !launched || i.Condition.IsUnreachable() || i.IsBeingDeleted():
		if m.clearKill(i.ID) {
			m.timers.cancel(timerKillRetry, string(i.ID))
		}
	case i.Goal != core.GoalRunning: // includes instances that have become reachable again
		m.connectionOf(i).kills.add(i)
	case i.KillReason != "" && old != nil && old.Condition.IsUnreachable():
		// The instance became unreachable while it was being killed for a restart, so repeat the kill.
		m.connectionOf(i).kills.add(i)
	}
}

// expunge permanently deletes an instance and its in-memory state.
func (m *Machine) expunge(i *core.Instance) {
	if i.IsLaunched() && !i.Condition.IsTerminal() { // no terminal status will be recorded for it
		m.recordEndedInstance(i)
	}
	m.stopProbes(i)
	m.st.RemoveInstance(i.ID)
	delete(m.stranded.ids, i.ID)
	m.queue.RemoveInstance(i)
	m.indexBindings(i, nil)
	m.launches.stagedAt.Delete(i.ID)
	m.clearKill(i.ID)
	m.indexReservation(i, nil)
	m.indexOrphan(i.ID, nil)
	m.reservations.pendingUnreserve.Delete(unreserveKey(i))
	m.timers.cancel(timerUnreserve, unreserveKey(i))
	delete(m.gateways.drainUntil, i.ID)
	for _, k := range []timerKind{timerKillRetry, timerKillDelay, timerUnreachable, timerReconcileUnreachable} {
		m.timers.cancel(k, string(i.ID))
	}
	m.cancelCountdown(timerReservation, string(i.ID))
	for _, t := range i.Tasks {
		m.st.DropReadiness(t.ID)
		if i.IsLaunched() && !t.Condition.IsTerminal() {
			m.recordKill(i, t.ID)
		}
	}
	m.markDirty(i.Spec)
	if i.Spec.IsRun() {
		m.finishLaunch(i)
	}
}

// publishInstanceChanged publishes instance_changed_event.
func (m *Machine) publishInstanceChanged(i *core.Instance) {
	body := allocate(&m.eventPool.instanceChanged)
	*body = core.InstanceChanged{InstanceID: i.ID, Condition: i.Condition.String(), RunSpecID: i.Spec,
		RunSpecVersion: i.Version}
	if i.Agent != nil {
		body.AgentID, body.Host = &i.Agent.ID, &i.Agent.Host
	}
	m.publish("instance_changed_event", i.Spec, body)
}

// eventBodyBlockSize is the number of event bodies that are allocated together. Each status update needs two bodies.
const eventBodyBlockSize = 64

// allocate returns a pointer to a zero value in a preallocated block, and allocates a new block when the current one is
// full.
func allocate[T any](block *[]T) *T {
	if len(*block) == cap(*block) {
		*block = make([]T, 0, eventBodyBlockSize)
	}
	*block = (*block)[:len(*block)+1]
	return &(*block)[len(*block)-1]
}

// discardInstance removes an instance that has been replaced by another one. The instance must have no reservation.
func (m *Machine) discardInstance(i *core.Instance) {
	c := i.Clone()
	c.Goal = core.GoalDecommissioned
	m.putInstance(c) // removes it from the launch queue
	m.expunge(c)
}
