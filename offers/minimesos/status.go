package minimesos

import (
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// masterStatus builds a status update that originates from the master. It has no UUID, so frameworks do not acknowledge
// it.
func masterStatus(taskID, agentID string, state mesos.TaskState, reason mesos.TaskStatus_Reason,
	message string) *mesos.TaskStatus {
	now := nowSeconds()
	st := &mesos.TaskStatus{
		TaskID:    mesos.TaskID{Value: taskID},
		State:     state.Enum(),
		Source:    mesos.SOURCE_MASTER.Enum(),
		Reason:    reason.Enum(),
		Timestamp: &now,
		Message:   &message,
	}
	if agentID != "" {
		st.AgentID = &mesos.AgentID{Value: agentID}
	}
	return st
}

// stateOrLost returns the given state if the framework is PARTITION_AWARE, and TASK_LOST otherwise.
func (fw *framework) stateOrLost(state mesos.TaskState) mesos.TaskState {
	if fw.capabilities.partitionAware {
		return state
	}
	return mesos.TASK_LOST
}

// forwardUpdate sends the first unacknowledged status of a task to the framework, and updates the master's state of the
// task. The task's later statuses stay queued on the agent until this status is acknowledged.
func (m *master) forwardUpdate(n *node, key taskKey, nt *nodeTask) {
	status := nt.updates[0]
	m.counters.messages++
	fw := m.frameworks[key.framework]
	if fw == nil {
		return
	}

	if t := fw.tasks[key.task]; t != nil && t.agent.node == n {
		m.recordStatus(t, status)
	}

	if m.c.faults.dropNext() {
		return
	}
	if d := m.c.faults.delayNext(); d > 0 {
		m.c.timers.after(d, func() { fw.sendStatus(status) })
		return
	}
	fw.sendStatus(status)
	for range m.c.faults.duplicateNext() {
		fw.sendStatus(status)
	}
}

// recordStatus updates the master's state of a task. A retried status is neither counted nor published again.
func (m *master) recordStatus(t *task, status *mesos.TaskStatus) {
	isRetry := t.lastStatus == status
	t.state = status.GetState()
	t.lastStatus = status
	if isRetry {
		return
	}

	if len(t.statuses) == 0 || t.statuses[len(t.statuses)-1].GetState() != status.GetState() {
		t.statuses = append(t.statuses, status)
	} else {
		t.statuses[len(t.statuses)-1] = status
	}

	if isTerminal(t.state) {
		m.counters.tasks[t.state]++
	}
	m.notifyTaskUpdated(t)
}

// acknowledge forwards an acknowledgment to the agent. When a terminal status is acknowledged, the master removes the
// task and frees its resources.
func (m *master) acknowledge(fw *framework, call *scheduler.Call_Acknowledge) {
	m.c.callLog.updateAcknowledged(call.UUID)
	a := m.agents[call.AgentID.Value]
	if a == nil || !a.connected {
		return
	}

	t := fw.tasks[call.TaskID.Value]
	hasTerminated := t != nil && t.agent == a && isTerminal(t.state)
	if hasTerminated && t.lastStatus != nil && string(t.lastStatus.UUID) == string(call.UUID) {
		m.completeTask(t)
	}

	a.node.acknowledge(fw.id, call.TaskID.Value, call.UUID)
	m.checkDrained(a)
}

// completeTask removes a task and frees its resources.
func (m *master) completeTask(t *task) {
	delete(t.fw.tasks, t.id)
	m.releaseTask(t)
	t.fw.addCompleted(t)
}

// releaseTask frees a task's resources. It also frees the executor's resources if this was its last task.
func (m *master) releaseTask(t *task) {
	a := t.agent
	delete(a.tasks, taskKey{t.fw.id, t.id})
	m.release(a, t.fw, t.role, t.resources)
	if t.executor == "" {
		return
	}

	key := taskKey{t.fw.id, t.executor}
	if ex := a.executors[key]; ex != nil {
		ex.tasks--
		if ex.tasks <= 0 {
			delete(a.executors, key)
			m.release(a, t.fw, ex.role, ex.resources)
		}
	}
}

// reconcile handles RECONCILE.
func (m *master) reconcile(fw *framework, call *scheduler.Call_Reconcile) {
	if len(call.Tasks) == 0 {
		for _, t := range sortedTasks(fw.tasks) {
			if !isTerminal(t.state) {
				fw.sendStatus(m.latestStatus(t))
			}
		}
		return
	}

	for i := range call.Tasks {
		q := &call.Tasks[i]
		if t := fw.tasks[q.TaskID.Value]; t != nil {
			fw.sendStatus(m.latestStatus(t))
			continue
		}
		m.reportUnknownTask(fw, q.TaskID.Value, q.AgentID)
	}
}

// latestStatus returns the reconciliation status for a known task.
func (m *master) latestStatus(t *task) *mesos.TaskStatus {
	st := masterStatus(t.id, t.agent.id, t.state, mesos.REASON_RECONCILIATION, "Reconciliation: Latest task state")
	if t.executor != "" {
		st.ExecutorID = &mesos.ExecutorID{Value: t.executor}
	}
	if t.lastStatus != nil {
		st.Healthy = t.lastStatus.Healthy
		st.CheckStatus = t.lastStatus.CheckStatus
		st.ContainerStatus = t.lastStatus.ContainerStatus
		st.Labels = t.lastStatus.Labels
		st.Data = t.lastStatus.Data
	}
	return st
}

// reportUnknownTask responds to a KILL or RECONCILE call for a task that the master does not know. The reported
// state depends on the state of the agent.
func (m *master) reportUnknownTask(fw *framework, taskID string, agentID *mesos.AgentID) {
	id := agentID.GetValue()
	state, msg := mesos.TASK_UNKNOWN, "Reconciliation: Task is unknown"
	var since *mesos.TimeInfo
	if agentID == nil {
		if len(m.recoveredAgents) > 0 {
			return // the task may be on an agent that has not reregistered yet
		}
	} else {
		unreachable, isUnreachable := m.c.registry.unreachable[id]
		_, isGone := m.c.registry.gone[id]
		switch {
		case m.agents[id] != nil:
			if t := m.agents[id].node.tasks[taskKey{fw.id, taskID}]; t != nil && len(t.updates) > 0 {
				return // the task terminated before this cluster started; the agent will still deliver its updates
			}
			state, msg = mesos.TASK_GONE, "Reconciliation: Task is unknown to the agent"
		case m.recoveredAgents[id]:
			return
		case isUnreachable:
			state, msg = mesos.TASK_UNREACHABLE, "Reconciliation: Task is unreachable"
			since = &mesos.TimeInfo{Nanoseconds: unreachable.UnixNano()}
		case isGone:
			state, msg = mesos.TASK_GONE_BY_OPERATOR, "Reconciliation: Task is gone"
		}
	}

	st := masterStatus(taskID, id, fw.stateOrLost(state), mesos.REASON_RECONCILIATION, msg)
	st.UnreachableTime = since
	fw.sendStatus(st)
}

// kill handles KILL.
func (m *master) kill(fw *framework, call *scheduler.Call_Kill) {
	m.c.callLog.killReceived(call.TaskID.Value)
	t := fw.tasks[call.TaskID.Value]
	if t == nil {
		m.reportUnknownTask(fw, call.TaskID.Value, call.AgentID)
		return
	}
	if call.AgentID != nil && call.AgentID.Value != t.agent.id {
		return
	}
	if !t.agent.connected {
		return // Mesos drops the call
	}

	t.agent.node.runner.kill(fw.id, t.id, m.c.effectiveKillPolicy(call.KillPolicy, t.executor != ""))
}

// effectiveKillPolicy returns the given kill policy override if the task's executor supports overrides, and nil
// otherwise. Only the legacy command executor ignores overrides (recordings 13 and 27). Command tasks use that executor
// unless Config.HTTPCommandExecutor is set.
func (c *Cluster) effectiveKillPolicy(policy *mesos.KillPolicy, hasExecutor bool) *mesos.KillPolicy {
	if hasExecutor || c.cfg.HTTPCommandExecutor {
		return policy
	}
	return nil
}
