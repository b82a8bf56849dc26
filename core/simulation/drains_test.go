package simulation

import (
	"stadion/core"
	"stadion/core/machine"
)

// drain begins or ends the drain of some agent (U-25).
func (c *client) drain() {
	l, all := c.leader(), c.w.agents()
	if l == nil {
		return
	}
	if id := all[c.w.rnd.IntN(len(all))].info.ID; l.snap.Drain(id) == nil {
		c.submit(l, machine.BeginDrain{Drain: core.Drain{AgentID: id}}, nil, nil)
	} else {
		c.submit(l, machine.EndDrain{AgentID: id}, nil, nil)
	}
}

// endDrains lets all agents take instances again: some apps need every one of them.
func (c *client) endDrains() {
	if l := c.w.lead; !l.dead && l.m != nil {
		for d := range l.snap.Drains() {
			c.submit(l, machine.EndDrain{AgentID: d.AgentID}, nil, nil)
		}
	}
	c.w.clock.after(10000, c.endDrains)
}

// moving: a drain replaces instances of the spec, in this batch or the one before.
func (l *server) moving(id core.PathID) bool {
	now := l.m.State()
	for i := range now.InstancesOf(id) {
		if i.Agent != nil && (now.Drain(i.Agent.ID) != nil || l.history.prev.Drain(i.Agent.ID) != nil) {
			return true
		}
	}
	return false
}

// drained: only residents are launched on a drained agent, none of them is moved, and where a spec allows more
// instances than it wants, a healthy one goes only when as many as wanted are left.
func (j *checker) drained(l *server, old, i *core.Instance) {
	now := l.m.State()
	if i.Agent == nil || now.Drain(i.Agent.ID) == nil {
		return
	}
	launched := i.Condition == core.Provisioned && (old == nil || i.Incarnation > old.Incarnation)
	if launched && i.Reservation == nil && l.history.prev.Drain(i.Agent.ID) != nil { // else the launch may have been first
		j.w.fail("U-25: %s is launched on a drained agent", i.ID)
	}
	if old == nil || old.Goal == i.Goal || i.KillReason != "Draining" {
		return
	}
	j.w.Seen["instances moved"]++
	s, _ := now.Spec(i.Spec)
	left := 0
	for other := range now.InstancesOf(i.Spec) {
		if other.Goal == core.GoalRunning && l.history.well(now, other) {
			left++
		}
	}
	if s.Resident() || l.history.well(now, i) && s.Upgrade().MaximumOverCapacity > 0 && left < s.InstanceCount() {
		j.w.fail("U-25: %s is moved, and %d of %d serve", i.ID, left, s.InstanceCount())
	}
}
