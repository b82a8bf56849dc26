package machine

import (
	"stadion/core"
)

const (
	overdueFirstMs         = 30000
	overdueEveryMs         = 5000
	reconcileUnreachableMs = 30000 // how often the master is asked for tasks out of sight
)

// armUnreachable sets the timer for the next thing that happens to an unreachable instance (D-18).
func (m *Machine) armUnreachable(i *core.Instance) {
	if i.Condition != core.Unreachable && i.Condition != core.UnreachableInactive {
		m.timers.drop(timerUnreachable, string(i.ID))
		return
	}
	spec, ok := m.specFor(i)
	if !ok || spec.Unreachable().Disabled {
		return
	}
	since, u := i.UnreachableSince(), spec.Unreachable()
	due := since.Add(ms(int64(u.InactiveAfterSeconds) * 1000))
	if i.Condition == core.UnreachableInactive {
		if i.Reservation != nil { // never forgotten
			return
		}
		due = since.Add(ms(int64(u.ExpungeAfterSeconds) * 1000))
	}
	m.timers.set(timerUnreachable, string(i.ID), due)
}

// nextReconcileUnreachable is the same for all that come out of sight in one period, so that one call asks for many.
func (m *Machine) nextReconcileUnreachable() core.Timestamp {
	return (m.now/reconcileUnreachableMs + 2) * reconcileUnreachableMs
}

// reconcileUnreachable asks the master again for the tasks of an instance out of sight. Of an agent that an operator
// took down, in whose place another one registered, or that came back without the task, the master says once that its
// tasks are lost and never again what became of them; asked, it says that it does not know them (D-18, D-23). What is
// tied to the agent by its volumes could not go on before (7.6).
func (m *Machine) reconcileUnreachable(id core.InstanceID) {
	i, ok := m.st.Instance(id)
	if !ok || i.Condition != core.Unreachable && i.Condition != core.UnreachableInactive {
		return
	}
	m.timers.set(timerReconcileUnreachable, string(id), m.nextReconcileUnreachable())
	c := m.connectionOf(i)
	if i.Agent == nil || !c.connected {
		return
	}
	for _, t := range i.Tasks {
		if !t.Condition.Terminal() {
			c.reconciling.open.Set(t.ID, i.Agent.ID)
		}
	}
	c.reconciling.ask()
}

// unreachable applies the strategy to an instance that is out of sight (behaviour.md 7.5, 7.6, 7.9).
func (m *Machine) unreachable(i *core.Instance, spec core.RunSpec) {
	u := spec.Unreachable()
	if u.Disabled {
		return
	}
	if c := m.connectionOf(i); c.doubt.unconfirmed || m.inMassLoss(c) && i.Goal == core.GoalRunning {
		m.timers.set(timerUnreachable, string(i.ID), m.now+safeAfterMs)
		return
	}
	gone := m.now.Sub(i.UnreachableSince())
	if gone < ms(int64(u.InactiveAfterSeconds)*1000) {
		m.armUnreachable(i)
		return
	}
	if i.Condition == core.Unreachable {
		if i.Goal == core.GoalRunning && !m.allowReplacement() {
			m.timers.set(timerUnreachable, string(i.ID), m.limiter.resetAt)
			return
		}
		c := i.Clone()
		c.Condition, c.Since = core.UnreachableInactive, m.now
		for k := range c.Tasks {
			if c.Tasks[k].Condition == core.Unreachable {
				c.Tasks[k].Condition = core.UnreachableInactive
			}
		}
		m.put(c)
		m.announce(c)
		i = c
	}
	if gone >= ms(int64(u.ExpungeAfterSeconds)*1000) && i.Reservation == nil {
		m.keepExpunged(i)
		m.expunge(i)
		return
	}
	m.armUnreachable(i)
}

func (m *Machine) unreachableDue(id core.InstanceID) {
	i, ok := m.st.Instance(id)
	if !ok || i.Condition != core.Unreachable && i.Condition != core.UnreachableInactive {
		return
	}
	if spec, ok := m.specFor(i); ok {
		m.unreachable(i, spec)
	}
}

// killOverdue kills launches that take too long; they run again (behaviour.md 7.10).
func (m *Machine) killOverdue() {
	var late []core.InstanceID
	m.launching.Scan(func(id core.InstanceID, since core.Timestamp) bool {
		if m.now >= since+core.Timestamp(min(m.cfg.LaunchConfirmMs, m.cfg.LaunchMs)) {
			late = append(late, id)
		}
		return true
	})
	m.overdue = 0
	for _, id := range late {
		i, ok := m.st.Instance(id)
		if !ok {
			m.launching.Delete(id)
			continue
		}
		limit := m.cfg.LaunchMs
		if i.Condition == core.Provisioned {
			limit = m.cfg.LaunchConfirmMs
		}
		if m.now >= i.Tasks[0].StagedAt+core.Timestamp(limit) && !m.connectionOf(i).doubt.unconfirmed {
			m.overdue++
			m.killToRestart(i, core.KilledOverdue)
		}
	}
	m.timers.set(timerOverdue, "", m.now+overdueEveryMs)
}
