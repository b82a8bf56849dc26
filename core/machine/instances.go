package machine

import (
	"stadion/core"
)

// schedule makes n more instances of a spec wait for offers: first those that rest on a reservation, then new ones
// (behaviour.md 4.1). Very many go on in the next batch, which begins with a look at all that there are: so the chunks
// grow with that number, or a launch would cost its square.
func (m *Machine) schedule(spec core.RunSpec, n int) {
	if chunk := max(createChunk, m.st.Counts(spec.SpecID()).Instances/createShare); n > chunk {
		n = chunk
		m.markDirty(spec.SpecID())
		delete(m.lastReconciled, spec.SpecID())
		m.budget.Continue()
	}
	m.created += n
	if spec.Resident() {
		n -= m.wake(spec, n)
		n -= m.stillEnding(spec.SpecID())
	}
	for uuid := m.uuidsFor(spec.InstanceCount()); n > 0; n-- {
		id := core.NewInstanceIDFor(spec.SpecID(), spec.IsPod(), uuid(), m.st.CompatVersion())
		i := &core.Instance{ID: id, Spec: spec.SpecID(), Pod: spec.IsPod(), Version: spec.SpecVersion(),
			Role: spec.SpecRole(), Goal: core.GoalRunning, Condition: core.Scheduled, Since: m.now, QueuedAt: m.now}
		m.put(i)
		m.announce(i)
	}
}

// uuidsFor makes the ids of one batch for a spec of so many instances. If it needs several batches they ascend from a
// random start, by steps that spread all instances over the whole range: scattered ids would make each batch copy all
// of the table.
func (m *Machine) uuidsFor(instances int) func() string {
	if instances <= createChunk {
		return m.uuid
	}
	high := m.rnd.Uint64()
	return func() string {
		high += m.rnd.Uint64() / uint64(instances/2)
		return formatUUID(high, m.rnd.Uint64())
	}
}

// stillEnding counts the instances of a spec that were stopped and are to go on with their volumes once their tasks
// have ended.
func (m *Machine) stillEnding(id core.PathID) (n int) {
	for i := range m.st.InstancesOf(id) {
		if i.Goal == core.GoalStopped && i.Launched() && i.HoldsData() && !i.Orphaned() {
			n++
		}
	}
	return n
}

// wake re-schedules up to n stopped instances that hold a reservation; they keep id, reservation, agent and role.
func (m *Machine) wake(spec core.RunSpec, n int) int {
	var resting []*core.Instance
	for i := range m.st.InstancesOf(spec.SpecID()) {
		if len(resting) < n && i.Reservation != nil && !i.Launched() && i.Goal == core.GoalStopped &&
			(!i.Orphaned() || wakes(spec, i)) {
			resting = append(resting, i)
		}
	}
	for _, i := range resting {
		c := i.Clone()
		c.Goal, c.Condition, c.Version, c.Since, c.QueuedAt, c.KillReason = core.GoalRunning, core.Scheduled,
			spec.SpecVersion(), m.now, m.now, ""
		if i.Orphaned() {
			r := *i.Reservation
			r.Orphaned, r.Holds = 0, core.Amount{}
			c.Reservation, c.Pod = &r, spec.IsPod()
			m.log(false, i.Spec, "%s takes up its volumes on agent %s again, which were kept", i.ID, i.Agent.Host)
		}
		m.put(c)
		m.announce(c)
	}
	return len(resting)
}

// stop sets the goal of an instance so that it ends and is not launched again: Stopped when it holds a reservation
// that is to be kept, or data, which only the end of a deployment gives up (giveUpRemoved); Decommissioned otherwise
// (behaviour.md 2.6, 2.7, 3.3.10).
func (m *Machine) stop(i *core.Instance, reason string, forGood bool) {
	goal := core.GoalDecommissioned
	if i.Reservation != nil && !forGood || i.HoldsData() {
		goal = core.GoalStopped
	}
	m.setGoal(i, goal, reason)
}

// setGoal changes the goal of an instance, and expunges a decommissioned instance that has no task or reservation.
func (m *Machine) setGoal(i *core.Instance, goal core.Goal, reason string) {
	if i.Goal == goal || !i.Goal.MayBecome(goal) {
		return
	}
	c := i.Clone()
	c.Goal, c.KillReason = goal, reason
	m.forgetLoss(m.connectionOf(i), lossKey(i))
	if goal == core.GoalDecommissioned && c.Reservation == nil && !c.Launched() {
		m.put(c) // an end that clients can see, before the record goes
		m.announce(c)
		m.expunge(c)
		return
	}
	m.put(c)
	// Deleting a resident app stops its instances first and decommissions them later. Clients see that as one change.
	if i.Goal != core.GoalStopped || i.KillReason != reason {
		m.announce(c)
	}
}

// orphans ends the instances of a spec that is not in the tree and that no deployment removes. They are only
// ended once their engine has answered, so that a load error never kills (D-42, behaviour.md 7.12.1).
func (m *Machine) orphans(id core.PathID) {
	if m.st.Counts(id).Instances == 0 || m.specUnreadable(id) {
		return
	}
	var all []*core.Instance
	for i := range m.st.InstancesOf(id) {
		// Those of a removed app that wait for their volumes to be destroyed are ending; what is kept for nobody stays.
		if i.Goal != core.GoalDecommissioned && !i.Orphaned() && m.connectionOf(i).reconciling.answered {
			all = append(all, i)
		}
	}
	if len(all) == 0 {
		return
	}
	m.log(true, id, "%d instances belong to no app or pod: ending them", len(all))
	for _, i := range all {
		if !m.budget.HasRoom() {
			m.markDirty(id)
			return
		}
		m.orphan(i)
	}
}
