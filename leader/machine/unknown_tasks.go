package machine

import (
	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

// One rule covers every task that belongs to no instance:
//
//  1. A task with a stored cause for its kill is killed.
//  2. A task of a defined app or pod becomes one of its instances (inheritance.go).
//  3. Any other task is listed as unknown and keeps running.
//
// A missing record is never a cause, because the state may have been rolled back.

const (
	// maxKillRecords limits the number of kill records. A task that is abandoned beyond the limit may return as a surplus.
	maxKillRecords = 100000
	// killRecordMs is how long a kill record is kept for a task that the engine has forgotten.
	killRecordMs = 30 * 24 * 60 * minuteMs
	// maxUnknownTasks limits the number of stored unknown tasks. Tasks over the limit also keep running, but are not
	// listed until other records have been removed.
	maxUnknownTasks = 10000
)

// KillUnknownTask kills a task from the list of unknown tasks. It has no result.
type KillUnknownTask struct{ ID core.TaskID }

func (KillUnknownTask) command() {}

// recordKill stores that a task must be killed if it turns out to be alive. See core.UnknownTask.IsAbsent for the last argument.
func (m *Machine) recordKill(i *core.Instance, task core.TaskID, isAbsent bool) {
	if i.Agent == nil || m.state.KillRecordCount() >= maxKillRecords {
		return
	}

	m.state.PutKillRecord(core.UnknownTask{
		ID:            task,
		Spec:          i.Spec,
		Engine:        i.Agent.Engine,
		AgentID:       i.Agent.ID,
		Since:         m.now,
		KillRequested: true,
		IsAbsent:      isAbsent,
	})
}

// hasKillCause reports whether the state shows that a task without an instance has been abandoned, has terminated, or has
// been replaced by a later launch.
func (m *Machine) hasKillCause(task core.TaskID, name core.TaskIDParts) bool {
	if listed, isListed := m.state.UnknownTask(task); isListed {
		return listed.KillRequested
	}

	_, isAbandoned := m.state.KillRecord(task)
	_, hasTerminated := m.state.EndedTask(task)
	i, isKnown := m.state.Instance(name.Instance)
	isReplaced := isKnown && name.Incarnation < lastIncarnation(i)

	return isAbandoned || hasTerminated || isReplaced
}

// handleTaskWithoutInstance handles a status update for a task that is not part of the current launch of any instance.
func (m *Machine) handleTaskWithoutInstance(c *connection, name core.TaskIDParts, u offers.StatusUpdate, cond core.Condition) {
	m.continueAfterTask(name)
	record, isAbandoned := m.state.KillRecord(u.TaskID)

	// Each reconciliation requests the abandoned tasks again, and must not publish their termination every time.
	_, hasInstance := m.state.Instance(name.Instance)
	isGone := cond.IsTerminal() || cond == core.Unreachable
	isRepeated := isAbandoned && u.Reason == "RECONCILIATION"
	if isGone && !hasInstance && !isRepeated {
		m.publish("unknown_instance_terminated_event", name.Spec,
			core.UnknownInstanceTerminated{InstanceID: name.Instance, RunSpecID: name.Spec, Condition: cond.String()})
	}

	// A task that the engine has merely forgotten may return, so its kill record is kept for a long time.
	if isAbandoned && cond.IsTerminal() {
		mayReturn := cond == core.Unknown && m.now <= record.Since+killRecordMs
		if !mayReturn {
			m.state.RemoveKillRecord(u.TaskID)
		}
	}
	if !isAlive(cond) {
		return
	}

	switch {
	case m.cfg.UnreadableInstances[name.Instance]:
		m.log(true, name.Spec, "leaving task %s (%s) running because its stored record is unreadable", u.TaskID, u.State)
	case m.hasKillCause(u.TaskID, name):
		m.log(true, name.Spec, "killing task %s (%s) because it has been abandoned or replaced", u.TaskID, u.State)
		m.measure(UnknownTaskKilled, 0)
		m.call(c, offers.Kill{TaskID: u.TaskID, AgentID: u.AgentID})
	default:
		m.recordUnknownTask(c, u.TaskID, u.AgentID, "")
		m.requestInheritance(c, name.Spec)
	}
}

// requestInheritance lets a spec inherit its unknown tasks on an engine, provided that it is defined.
func (m *Machine) requestInheritance(c *connection, id core.PathID) {
	if _, isDefined := m.state.Spec(id); isDefined {
		m.requestTaskList(c, id)
	}
}

// applyChangeToUnknownTasks lets a new spec inherit its unknown tasks. A release or a deletion also applies to the tasks
// that the spec could not inherit, for example because they were unreachable.
func (m *Machine) applyChangeToUnknownTasks(change core.SpecChange, by core.Author) {
	spec, isDefined := m.state.Spec(change.ID)
	hasNewConfiguration := isDefined && change.From != change.To && spec.SpecVersionInfo().LastConfigChangeAt == change.To
	isRelease := hasNewConfiguration && !spec.IsResident()

	for _, t := range m.state.UnknownTasksOf(change.ID) {
		if change.From == 0 {
			m.requestTaskList(m.connection(t.Engine), change.ID)
		} else if (isRelease || !isDefined) && !by.IsAutomatic() {
			_ = m.killUnknownTask(t.ID) // The task is listed.
		}
	}
}

// continueAfterTask ensures that the next launch of an instance has a higher number than a task that the engine has
// reported. The stored number is too low after an etcd snapshot has been restored, for example.
func (m *Machine) continueAfterTask(name core.TaskIDParts) {
	if i, ok := m.state.Instance(name.Instance); ok && i.Incarnation < name.Incarnation {
		i = i.Clone()
		i.Incarnation = name.Incarnation
		m.putInstance(i)
	}
}

// recordUnknownTask stores and logs a task that keeps running without an instance.
func (m *Machine) recordUnknownTask(c *connection, id core.TaskID, agentID, host string) {
	name, _ := core.ParseTaskID(id)
	m.continueAfterTask(name)

	old, isRecorded := m.state.UnknownTask(id)
	isUnchanged := isRecorded && old.Host == host && old.AgentID == agentID
	exceedsLimit := !isRecorded && m.state.UnknownTaskCount() >= maxUnknownTasks
	if isUnchanged || exceedsLimit {
		return
	}

	m.state.PutUnknownTask(core.UnknownTask{ID: id, Spec: name.Spec, Engine: c.engine, AgentID: agentID, Host: host, Since: m.now})
	m.queueRunsOfSameJob(name.Spec)
	if m.holdsPlace(id) {
		m.markDirty(name.Spec) // See yieldToUnknownMembers and followUnknownSuccessors.
	}
	m.log(true, name.Spec, "task %s belongs to no instance and is left running; "+
		`run "stadion task unknown" to review it`, id)
}

// queueRunsOfSameJob queues the runs that an unknown task with the given spec can block. See state.View.BlockingTask.
func (m *Machine) queueRunsOfSameJob(spec core.PathID) {
	// The path of a workflow's element is two levels below the path of its run.
	for path := spec; path.IsRun(); path = path.Parent().Parent() {
		for r := range m.state.LiveRunsBelow(path.Parent()) {
			m.jobs.MarkRunDirty(r.Path())
		}
	}
}

// updateUnknownTask applies a status update to a recorded unknown task. It returns false for any other task.
func (m *Machine) updateUnknownTask(c *connection, u offers.StatusUpdate) bool {
	t, recorded := m.state.UnknownTask(u.TaskID)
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
		ordered.Put(&c.reconciling.pending, t.ID, t.AgentID)
		m.timers.setIfEarlier(timerReconcileRetry, string(c.engine), m.now+reconcileRetryMs)
	case cond.IsTerminal():
		m.forgetUnknownTask(t)
		m.log(false, t.Spec, "unknown task %s has terminated with %s", t.ID, u.State)
	case isAlive(cond) && t.KillRequested:
		m.call(c, offers.Kill{TaskID: t.ID, AgentID: u.AgentID})
	case isAlive(cond) && t.AgentID != "":
		m.requestInheritance(c, t.Spec)
	case t.AgentID == "" && u.AgentID != "":
		located := *t
		located.AgentID = u.AgentID
		m.state.PutUnknownTask(located)
	}

	return true
}

// reconcileUnknownTasks adds the unknown and abandoned tasks to a reconciliation. When the responses arrive, the records of
// terminated tasks are removed. If an operator has requested the kill of a task that is still alive, the kill is sent
// again.
func (m *Machine) reconcileUnknownTasks(c *connection) {
	for t := range m.state.KillRecords() {
		if t.Engine == c.engine {
			ordered.Put(&c.reconciling.pending, t.ID, t.AgentID)
		}
	}

	count := 0
	for t := range m.state.UnknownTasks() {
		if t.Engine == c.engine {
			ordered.Put(&c.reconciling.pending, t.ID, t.AgentID)
			count++
		}
	}
	if count > 0 {
		m.log(true, "", `%d unknown tasks are still running; run "stadion task unknown" to list them`, count)
	}
}

// killUnknownTask stores an operator's decision to kill an unknown task, and sends the kill.
func (m *Machine) killUnknownTask(id core.TaskID) error {
	t, recorded := m.state.UnknownTask(id)
	if !recorded {
		return UnknownTaskNotFound(id)
	}

	requested := *t
	requested.KillRequested = true
	m.state.PutUnknownTask(requested)

	// If the engine is disconnected, the reconciliation after the next subscription leads to the kill.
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
