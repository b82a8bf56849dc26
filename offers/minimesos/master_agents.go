package minimesos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// register registers the agent with the leading master.
func (n *node) register() {
	m := n.c.master
	if m == nil || n.disconnected {
		return
	}
	if _, gone := n.c.registry.gone[n.id]; gone && n.id != "" {
		return // Mesos shuts down an agent that was marked gone
	}
	if n.isMachineDown() {
		return
	}

	n.c.timers.stop(n.pingTimeout)
	n.pingTimeout = nil
	if n.id == "" {
		n.id = fmt.Sprintf("%s-S%d", m.id, n.c.registry.nextAgent)
		n.c.registry.nextAgent++
		if r, ok := n.runner.(interface{ setAgentID(string) }); ok {
			r.setAgentID(n.id)
		}
	}
	m.admit(n)
}

// admit adds a new or reconnecting agent and its tasks to the master.
func (m *master) admit(n *node) {
	a := m.agents[n.id]
	known := a != nil
	if !known {
		a = &agent{
			id:               n.id,
			node:             n,
			offers:           map[string]*offer{},
			tasks:            map[taskKey]*task{},
			executors:        map[taskKey]*executor{},
			registeredAt:     time.Now(),
			inverseResponses: map[string]inverseResponse{},
		}
		a.total = n.total
		a.free = n.total
		m.agents[n.id] = a
		m.agentOrder = append(m.agentOrder, a)
	} else {
		a.reregisteredAt = time.Now()
	}
	a.connected = true

	_, wasUnreachable := m.c.registry.unreachable[n.id]
	delete(m.c.registry.unreachable, n.id)
	delete(m.recoveredAgents, n.id)
	if len(m.recoveredAgents) == 0 {
		m.c.timers.stop(m.reregisterTimer)
	}

	// Write the registry only if it changed. This avoids one write per agent when all agents reregister with a new
	// master.
	if m.c.registry.admitted[n.id] != n || wasUnreachable {
		m.c.registry.admitted[n.id] = n
		m.c.markRegistryDirty()
	}

	m.syncTasks(a, wasUnreachable)
	if !known {
		m.notifyAgentAdded(a)
	}
	n.resendAll("")
	n.resendOperations()
	m.allocateSoon()
}

// syncTasks updates the master's state to match the tasks that the agent reports. It adds the tasks that the master
// does not know and drops the tasks that the agent does not have.
func (m *master) syncTasks(a *agent, wasUnreachable bool) {
	for _, key := range a.node.tasksOf("") {
		nt := a.node.tasks[key]
		if m.completedIDs[key.framework] {
			a.node.shutdownFramework(key.framework)
			continue
		}
		if t := a.tasks[key]; t != nil {
			continue
		}

		fw := m.frameworks[key.framework]
		if fw == nil && a.node.frameworks[key.framework] == nil {
			// The task has terminated, and the agent keeps only its terminal update until the framework resubscribes.
			continue
		}
		if fw == nil {
			fw = m.recoverFramework(a.node.frameworks[key.framework].info)
		}

		t := fw.unreachable[key.task]
		delete(fw.unreachable, key.task)
		if t == nil {
			t = &task{id: key.task, fw: fw, info: nt.info, resources: nt.resources, role: nt.role}
		}
		t.agent = a
		t.state, t.lastStatus = nt.state, nt.lastStatus
		if len(nt.updates) > 0 {
			t.state, t.lastStatus = nt.updates[0].GetState(), nt.updates[0]
		}
		// A new master learns a task's container only from the statuses that its agent reports.
		if len(t.statuses) == 0 && t.lastStatus != nil {
			t.statuses = append(t.statuses, t.lastStatus)
		}

		fw.tasks[t.id] = t
		a.tasks[key] = t
		m.allocateTo(a, fw, t.role, t.resources)
		m.syncExecutor(a, t, nt)
		if wasUnreachable && !isTerminal(t.state) {
			fw.sendStatus(masterStatusOf(t, t.state, mesos.REASON_AGENT_REREGISTERED,
				"Unreachable agent re-reregistered"))
		}
	}

	for key, t := range a.tasks { // drop the tasks whose launch never reached the agent
		if a.node.tasks[key] == nil && !isTerminal(t.state) {
			t.state = t.fw.stateOrLost(mesos.TASK_DROPPED)
			t.fw.sendStatus(masterStatusOf(t, t.state, mesos.REASON_AGENT_RESTARTED,
				"Agent re-registered without the task"))
			m.completeTask(t)
		}
	}
}

func (m *master) syncExecutor(a *agent, t *task, nt *nodeTask) {
	if nt.executor == nil {
		return
	}

	t.executor = nt.executor.ExecutorID.Value
	key := taskKey{t.fw.id, t.executor}
	ex := a.executors[key]
	if ex == nil {
		ex = &executor{info: nt.executor, resources: m.c.kinds.fromProto(nt.executor.Resources), role: t.role}
		a.executors[key] = ex
		m.allocateTo(a, t.fw, ex.role, ex.resources)
	}
	ex.tasks++
}

// masterStatusOf builds a master-generated status for a known task.
func masterStatusOf(t *task, state mesos.TaskState, reason mesos.TaskStatus_Reason, msg string) *mesos.TaskStatus {
	return masterStatus(t.id, t.agent.id, state, reason, msg)
}

// recoverFramework adds a framework that agents have reported but that has not subscribed to this master.
func (m *master) recoverFramework(info *mesos.FrameworkInfo) *framework {
	fw := m.addFramework(cloneFramework(info))
	fw.recovered = true
	fw.suppressed = map[string]bool{}
	m.startRecoveredFailover(fw)
	return fw
}

// startRecoveredFailover starts the timer that removes a recovered framework if it does not resubscribe. The timer uses
// the framework's failover timeout or the agent reregistration timeout, whichever is longer.
func (m *master) startRecoveredFailover(fw *framework) {
	d := max(secondsToDuration(max(0, fw.info.GetFailoverTimeout())), m.c.cfg.AgentReregisterTimeout)
	fw.failoverTimer = m.c.timers.after(d, func() {
		if fw.stream == nil {
			m.removeFramework(fw)
		}
	})
}

// onAgentDisconnect handles a lost connection to an agent and rescinds the agent's offers. If a framework uses
// checkpointing, its tasks on the agent are kept until the ping timeout. All other tasks are reported as lost.
func (m *master) onAgentDisconnect(a *agent) {
	if !a.connected {
		return
	}

	a.connected = false
	m.rescindOffersOf(a)
	m.rescindInverseOffersOf(a)

	for _, t := range sortedAgentTasks(a) {
		if t.fw.info.GetCheckpoint() {
			continue
		}
		msg := "Agent " + a.node.cfg.Hostname + " disconnected"
		t.fw.sendStatus(masterStatusOf(t, mesos.TASK_LOST, mesos.REASON_AGENT_DISCONNECTED, msg))
		t.state = mesos.TASK_LOST
		m.completeTask(t)
		a.node.removeTask(taskKey{t.fw.id, t.id})
		a.node.runner.kill(t.fw.id, t.id, nil)
	}

	a.node.pingTimeout = m.c.timers.after(m.c.cfg.AgentPingTimeout, func() {
		if m.c.master == m && m.agents[a.id] == a && !a.connected {
			m.markUnreachable(a)
		}
	})
}

func sortedAgentTasks(a *agent) []*task {
	return slices.SortedFunc(maps.Values(a.tasks), func(x, y *task) int {
		return cmp.Or(strings.Compare(x.fw.id, y.fw.id), strings.Compare(x.id, y.id))
	})
}

// markUnreachable marks an agent and its tasks unreachable after the ping timeout.
func (m *master) markUnreachable(a *agent) {
	now := time.Now()
	m.c.registry.unreachable[a.id] = now
	for _, t := range sortedAgentTasks(a) {
		if isTerminal(t.state) {
			m.completeTask(t)
			continue
		}

		delete(t.fw.tasks, t.id)
		m.releaseTask(t)
		t.state = t.fw.stateOrLost(mesos.TASK_UNREACHABLE)
		t.fw.unreachable[t.id] = t

		st := masterStatusOf(t, t.state, mesos.REASON_AGENT_REMOVED, "health check timed out")
		st.UnreachableTime = &mesos.TimeInfo{Nanoseconds: now.UnixNano()}
		t.lastStatus = st
		t.fw.sendStatus(st)
		m.notifyTaskUpdated(t)
	}
	m.removeAgent(a)
}

// removeAgent removes an agent and sends FAILURE to every framework.
func (m *master) removeAgent(a *agent) {
	m.rescindOffersOf(a)
	m.rescindInverseOffersOf(a)

	delete(m.agents, a.id)
	m.agentOrder = slices.DeleteFunc(m.agentOrder, func(x *agent) bool { return x == a })
	delete(m.c.registry.admitted, a.id)
	m.c.markRegistryDirty()

	for _, fw := range m.sortedFrameworks() {
		maps.DeleteFunc(fw.filters, func(key filterKey, _ []filter) bool { return key.agent == a })
		fw.send(&scheduler.Event{Type: scheduler.Event_FAILURE,
			Failure: &scheduler.Event_Failure{AgentID: &mesos.AgentID{Value: a.id}}})
	}
	m.notifyAgentRemoved(a)
}

// terminateTasks removes all tasks of an agent. It sends a status update for each task that is not yet terminal. The
// state function returns the state and the reason for that update.
func (m *master) terminateTasks(a *agent, state func(*framework) (mesos.TaskState, mesos.TaskStatus_Reason), msg string) {
	for _, t := range sortedAgentTasks(a) {
		if !isTerminal(t.state) {
			s, reason := state(t.fw)
			t.state = s
			st := masterStatusOf(t, s, reason, msg)
			t.lastStatus = st
			t.fw.sendStatus(st)
			m.counters.tasks[s]++
			m.notifyTaskUpdated(t)
		}
		m.completeTask(t)
	}
}

// markGone handles MARK_AGENT_GONE. It reports whether the agent is known.
func (m *master) markGone(id string) bool {
	if _, already := m.c.registry.gone[id]; already {
		return true
	}

	a := m.agents[id]
	_, unreachable := m.c.registry.unreachable[id]
	if a == nil && !unreachable && !m.recoveredAgents[id] {
		return false
	}

	m.c.registry.gone[id] = time.Now()
	delete(m.c.registry.unreachable, id)
	delete(m.recoveredAgents, id)
	delete(m.c.registry.admitted, id)

	if a != nil {
		m.rescindOffersOf(a)
		m.terminateTasks(a, func(fw *framework) (mesos.TaskState, mesos.TaskStatus_Reason) {
			if fw.capabilities.partitionAware {
				return mesos.TASK_GONE_BY_OPERATOR, mesos.REASON_AGENT_REMOVED_BY_OPERATOR
			}
			return mesos.TASK_LOST, mesos.REASON_AGENT_REMOVED
		}, "Agent has been marked gone")
		m.removeAgent(a)
	}

	for _, fw := range m.sortedFrameworks() {
		for _, t := range sortedTasks(fw.unreachable) {
			if t.agent.id == id {
				t.state = fw.stateOrLost(mesos.TASK_GONE_BY_OPERATOR)
				delete(fw.unreachable, t.id)
				fw.addCompleted(t)
			}
		}
	}

	for _, n := range m.c.nodes {
		if n.id == id {
			n.removeAllTasks()
		}
	}
	m.c.markRegistryDirty()
	return true
}

// removeAllTasks kills all of the agent's tasks without status updates and discards their unacknowledged updates.
func (n *node) removeAllTasks() {
	for _, key := range n.tasksOf("") {
		if n.frameworks[key.framework] != nil {
			n.shutdownFramework(key.framework)
		}
		n.removeTask(key)
	}
}

// markRecoveredUnreachable runs when a new master's reregistration timeout expires. It marks every agent that has not
// reregistered as unreachable.
func (m *master) markRecoveredUnreachable() {
	for id := range m.recoveredAgents {
		m.c.registry.unreachable[id] = time.Now()
		delete(m.c.registry.admitted, id)
	}
	clear(m.recoveredAgents)
	m.c.markRegistryDirty()
}

// onExecutorExit sends a FAILURE event for the exit of a default or custom executor.
func (n *node) onExecutorExit(frameworkID, executorID string, status int32) {
	m := n.master()
	if m == nil {
		return
	}
	if fw := m.frameworks[frameworkID]; fw != nil {
		fw.send(&scheduler.Event{Type: scheduler.Event_FAILURE, Failure: &scheduler.Event_Failure{
			AgentID:    &mesos.AgentID{Value: n.id},
			ExecutorID: &mesos.ExecutorID{Value: executorID},
			Status:     &status,
		}})
	}
}

// drain is the state of a DRAIN_AGENT request.
type drain struct {
	grace    *mesos.DurationInfo
	markGone bool
	drained  bool
	since    time.Time
}

// drainAgent kills all tasks on an agent and stops offering its resources.
func (m *master) drainAgent(a *agent, grace *mesos.DurationInfo, gone bool) {
	a.drain = &drain{grace: grace, markGone: gone, since: time.Now()}
	a.deactivated = true
	m.rescindOffersOf(a)
	m.rescindInverseOffersOf(a)

	for _, key := range a.node.tasksOf("") {
		nt := a.node.tasks[key]
		nt.draining = true
		policy := m.c.effectiveKillPolicy(drainPolicy(grace, nt.info.KillPolicy), nt.executor != nil)
		a.node.runner.kill(key.framework, key.task, policy)
	}
	m.checkDrained(a)
}

// drainPolicy returns the kill policy override for a task on a draining agent. The override sets the grace period to
// maxGrace. The result is nil if maxGrace is nil, or if the task's own grace period is set and does not exceed
// maxGrace.
func drainPolicy(maxGrace *mesos.DurationInfo, taskPolicy *mesos.KillPolicy) *mesos.KillPolicy {
	if maxGrace == nil {
		return nil
	}
	if own := taskPolicy.GetGracePeriod(); own != nil && own.Nanoseconds <= maxGrace.Nanoseconds {
		return nil
	}
	return &mesos.KillPolicy{GracePeriod: maxGrace}
}

// checkDrained marks a draining agent as drained once all its tasks have terminated and their updates have been
// acknowledged.
func (m *master) checkDrained(a *agent) {
	isDraining := a.drain != nil && !a.drain.drained
	hasTasks := len(a.tasks) > 0 || len(a.node.tasks) > 0
	if !isDraining || hasTasks {
		return
	}

	a.drain.drained = true
	if a.drain.markGone {
		m.markGone(a.id)
	}
}

// unregister removes an agent that is shutting down deliberately, and kills its tasks.
func (m *master) unregister(a *agent, reason string) {
	m.terminateTasks(a, func(*framework) (mesos.TaskState, mesos.TaskStatus_Reason) {
		return mesos.TASK_LOST, mesos.REASON_AGENT_REMOVED
	}, "Agent "+a.node.cfg.Hostname+" removed: "+reason)
	m.removeAgent(a)
	a.node.removeAllTasks()
}
