package machine

import (
	"github.com/tidwall/btree"

	"stadion/core"
	"stadion/offers"
)

const (
	reconcileChunk   = 1000   // tasks per RECONCILE call (behaviour.md 12.2, D-23)
	reconcileFirstMs = 5000   // first repetition for unanswered tasks
	reconcileMaxMs   = 300000 // longest time between repetitions
	// instances looked at, or tasks asked for, in one batch: nobody waits for a million of them (P28)
	reconcileStep = 4000
)

// reconciliation asks an engine for the state of each of its tasks until each is known (D-23, behaviour.md 7.12). It
// goes from batch to batch: all instances are looked at for open tasks, then all open tasks are asked for, then the
// unknown ones.
type reconciliation struct {
	open     btree.Map[core.TaskID, string] // unanswered: agent id
	waitMs   int64
	answered bool // the master answered in this term: what we do not know can be judged
	looking  bool // for open tasks, from instance on
	instance core.InstanceID
	asking   bool // for open tasks, from task on
	task     core.TaskID
	due      bool // ask for what we do not know, after that
}

// answered notes that a task's state is known.
func (m *Machine) answered(c *connection, t core.TaskID) {
	c.reconciling.open.Delete(t)
	m.st.SetDoubt(t, false)
	m.engineAnswered(c)
}

// engineAnswered notes the first answer of an engine in this term: what belongs to nobody can be judged now (D-42).
func (m *Machine) engineAnswered(c *connection) {
	if c.reconciling.answered {
		return
	}
	c.reconciling.answered = true
	for id := range m.st.Counted() {
		if _, ok := m.st.Spec(id); !ok {
			m.markDirty(id)
		}
	}
}

// unknownTooEarly reports whether to disregard a master's statement that it does not know a task, and if so reconciles
// the task again later. A master without a registry (--registry=in_memory) knows an agent only after the agent has
// registered with it, so the task may still be running. Such tasks count toward a mass loss, and are kept during it.
func (m *Machine) unknownTooEarly(c *connection, i *core.Instance, t *core.Task, u *offers.StatusUpdate) bool {
	if u.State != "TASK_UNKNOWN" || u.Reason != "RECONCILIATION" {
		return false
	}
	early := t.Status != nil && m.now < c.since.Add(ms(m.cfg.UnknownGraceMs))
	running := i.Condition == core.Running
	if !early && !c.doubt.unconfirmed && !(running && m.inMassLoss(c)) {
		return false
	}
	if running && !c.losses.accepted {
		m.noteLoss(c, i)
	}
	c.reconciling.open.Set(u.TaskID, u.AgentID)
	m.st.SetDoubt(u.TaskID, true)
	m.timers.ensure(timerRetry, string(c.engine), m.now+reconcileFirstMs)
	return true
}

// reconcileAll starts a full reconciliation: explicit for every task that may live, then implicit for those we do not
// know. Intents whose launch may never have left a former leader are asked for too, and what has ended but holds a
// reservation: the answer tells when its agent is gone for good (D-48).
func (m *Machine) reconcileAll(c *connection) {
	r := &c.reconciling
	r.open.Clear()
	m.reconcileUnknownTasks(c)
	r.looking, r.instance, r.asking, r.due, r.waitMs = true, "", false, true, reconcileFirstMs
	m.timers.set(timerReconcile, string(c.engine), m.now.Add(ms(m.cfg.ReconcileIntervalMs)))
	m.timers.set(timerLook, "", m.now+lookAfterMs)
}

// ask sends the open tasks from the first one on.
func (r *reconciliation) ask() {
	if !r.looking {
		r.asking, r.task = true, ""
	}
}

// settleReconciliation goes on with what is to be asked for.
func (m *Machine) settleReconciliation(c *connection) {
	r := &c.reconciling
	if !c.connected {
		return
	}
	if r.looking && m.lookForTasks(c) {
		r.looking = false
		m.trustIfNothingAtRisk(c)
		if r.ask(); r.open.Len() == 0 {
			m.engineAnswered(c)
		}
	}
	if !r.asking {
		if r.looking {
			m.budget.Continue()
		}
		return
	}
	if r.asking = !m.askForTasks(c); r.asking {
		m.budget.Continue()
		return
	}
	if r.due {
		m.call(c, offers.Reconcile{})
		r.due = false
	}
	if r.open.Len() > 0 {
		m.timers.set(timerRetry, string(c.engine), m.now.Add(ms(r.waitMs)))
		r.waitMs = min(2*r.waitMs, reconcileMaxMs)
	}
}

// lookForTasks finds the open tasks of an engine; true: all of them are found.
func (m *Machine) lookForTasks(c *connection) bool {
	r := &c.reconciling
	seen := 0
	for i := range m.st.InstancesFrom(r.instance) {
		if seen == reconcileStep {
			r.instance = i.ID
			return false
		}
		seen++
		if i.Agent == nil || i.Agent.Engine != c.engine || !i.Launched() && i.Reservation == nil {
			continue
		}
		c.doubt.noteInstance(i)
		for _, t := range i.Tasks {
			if !t.Condition.Terminal() || !i.Launched() && !i.Reservation.New {
				r.open.Set(t.ID, i.Agent.ID)
			}
		}
	}
	return true
}

// askForTasks asks an engine for its open tasks; true: for all of them.
func (m *Machine) askForTasks(c *connection) (all bool) {
	r := &c.reconciling
	var chunk []offers.TaskRef
	sent := 0
	all = true
	r.open.Ascend(r.task, func(t core.TaskID, agent string) bool {
		if sent == reconcileStep {
			r.task, all = t, false
			return false
		}
		sent++
		if chunk = append(chunk, offers.TaskRef{TaskID: t, AgentID: agent}); len(chunk) == reconcileChunk {
			m.call(c, offers.Reconcile{Tasks: chunk})
			chunk = nil
		}
		return true
	})
	if len(chunk) > 0 {
		m.call(c, offers.Reconcile{Tasks: chunk})
	}
	return all
}
