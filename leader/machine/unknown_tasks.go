package machine

import (
	"stadion/core"
	"stadion/offers"
)

const (
	// adoptionPeriodMs is the length of the adoption period (see core.Adoption). It is longer than the 10 minutes that
	// Mesos gives an agent to register again. An unknown task that appears later has already been replaced by this
	// scheduler, so it is killed as usual.
	adoptionPeriodMs = 15 * minuteMs
	// coldStartMs is the time after a cold start in which a task that the state has never had counts as a sign of a
	// rolled-back etcd. The fence misses a rollback to a point after the last claim.
	coldStartMs = minuteMs
	// maxUnknownTasks limits the number of stored unknown tasks. Tasks over the limit also keep running, but are not
	// listed until other records have been removed.
	maxUnknownTasks = 10000
)

// KillUnknownTask kills a task from the list of unknown tasks. It has no result.
type KillUnknownTask struct{ ID core.TaskID }

func (KillUnknownTask) command() {}

// isAdopting reports whether an unknown task may have been launched by a scheduler whose changes the state lacks.
func (m *Machine) isAdopting(c *connection, task core.TaskID) bool {
	if _, expunged := m.st.EndedTask(task); expunged {
		return false
	}
	name, _ := core.ParseTaskID(task)
	_, isDefined := m.st.Spec(name.Spec)
	period := m.st.Adoption()
	if period != nil && (period.Until == 0 || m.now < period.Until || period.MayLackApps && !isDefined && !name.Spec.IsRun()) {
		return true
	}
	return c.isColdStart && m.now < c.registeredAt+coldStartMs && m.isNewerThanState(name)
}

// leaveRunning records the task of a status update as an unknown task that may keep running, and returns true. Outside
// the adoption period, it records nothing and returns false. The caller then kills the task.
func (m *Machine) leaveRunning(c *connection, u offers.StatusUpdate) bool {
	if !m.isAdopting(c, u.TaskID) {
		return false
	}
	if m.st.Adoption() == nil {
		m.st.SetAdoption(core.Adoption{Until: m.now + adoptionPeriodMs})
	}
	m.recordUnknownTask(c, u.TaskID, u.AgentID, "")
	return true
}

// continueAfterTask ensures that the next launch of an instance has a higher number than a task that the engine has
// reported. The stored number is too low after an etcd snapshot has been restored, for example.
func (m *Machine) continueAfterTask(name core.TaskIDParts) {
	if i, ok := m.st.Instance(name.Instance); ok && i.Incarnation < name.Incarnation {
		i = i.Clone()
		i.Incarnation = name.Incarnation
		m.putInstance(i)
	}
}

// recordUnknownTask stores and logs a task that keeps running without an instance.
func (m *Machine) recordUnknownTask(c *connection, id core.TaskID, agentID, host string) {
	name, _ := core.ParseTaskID(id)
	m.continueAfterTask(name)
	old, recorded := m.st.UnknownTask(id)
	if !recorded && m.st.UnknownTaskCount() >= maxUnknownTasks {
		// There is no room for a record. Extend the adoption period, so that the task is not killed when the next
		// reconciliation reports it again.
		if until := m.now.Add(ms(m.cfg.ReconcileIntervalMs)) + adoptionPeriodMs; until > m.st.Adoption().Until {
			m.st.SetAdoption(core.Adoption{Until: until, MayLackApps: m.st.Adoption().MayLackApps})
		}
		return
	}
	m.st.PutUnknownTask(core.UnknownTask{ID: id, Spec: name.Spec, Engine: c.engine, AgentID: agentID, Host: host, Since: m.now,
		KillRequested: recorded && old.KillRequested})
	m.queueRunsOfSameJob(name.Spec)
	m.log(true, name.Spec, "task %s belongs to no instance and is left running; "+
		`run "stadion task unknown" to review it`, id)
}

// queueRunsOfSameJob queues the runs that an unknown task with the given spec can block. See state.View.BlockingTask.
func (m *Machine) queueRunsOfSameJob(spec core.PathID) {
	// The path of a workflow's element is two levels below the path of its run.
	for path := spec; path.IsRun(); path = path.Parent().Parent() {
		for r := range m.st.LiveRunsBelow(path.Parent()) {
			m.jobs.runs.add(r.Path())
		}
	}
}

// updateUnknownTask applies a status update to a recorded unknown task. It returns false for any other task.
func (m *Machine) updateUnknownTask(c *connection, u offers.StatusUpdate) bool {
	t, recorded := m.st.UnknownTask(u.TaskID)
	if !recorded {
		return false
	}
	cond := conditionOf(u)
	if !isAlive(cond) && cond != core.Killing {
		m.queueRunsOfSameJob(t.Spec)
	}
	switch {
	case cond == core.Unknown && (c.master.unconfirmed || m.now < c.registeredAt.Add(ms(m.cfg.UnknownGraceMs))):
		// The task's agent may not have registered with this master yet.
		c.reconciling.pending.Set(t.ID, t.AgentID)
		m.timers.setIfEarlier(timerReconcileRetry, string(c.engine), m.now+reconcileRetryMs)
	case cond.IsTerminal():
		m.st.RemoveUnknownTask(t.ID)
		m.log(false, t.Spec, "unknown task %s has terminated with %s", t.ID, u.State)
	case isAlive(cond) && t.KillRequested:
		m.call(c, offers.Kill{TaskID: t.ID, AgentID: u.AgentID})
	case t.AgentID == "" && u.AgentID != "":
		located := *t
		located.AgentID = u.AgentID
		m.st.PutUnknownTask(located)
	}
	return true
}

// reconcileUnknownTasks adds the unknown tasks to a reconciliation. When the responses arrive, the records of
// terminated tasks are removed. If an operator has requested the kill of a task that is still alive, the kill is sent
// again.
func (m *Machine) reconcileUnknownTasks(c *connection) {
	count := 0
	for t := range m.st.UnknownTasks() {
		if t.Engine == c.engine {
			c.reconciling.pending.Set(t.ID, t.AgentID)
			count++
		}
	}
	if count > 0 {
		m.log(true, "", `%d unknown tasks are still running; run "stadion task unknown" to list them`, count)
	}
}

// killUnknownTask stores an operator's decision to kill an unknown task, and sends the kill.
func (m *Machine) killUnknownTask(id core.TaskID) error {
	t, recorded := m.st.UnknownTask(id)
	if !recorded {
		return UnknownTaskNotFound(id)
	}
	requested := *t
	requested.KillRequested = true
	m.st.PutUnknownTask(requested)
	if c := m.connection(t.Engine); c.connected {
		m.call(c, offers.Kill{TaskID: t.ID, AgentID: t.AgentID})
	}
	m.measure(UnknownTaskKilled, 0)
	return nil
}

// UnknownTaskNotFound returns the error for a task ID that is not in the list of unknown tasks.
func UnknownTaskNotFound(id core.TaskID) error {
	return core.Errorf(core.NotFound, "Task '%s' is not in the list of unknown tasks; see GET /v2/unknowntasks", id)
}
