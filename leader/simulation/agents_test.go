package simulation

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// agent is a simulated host that runs tasks.
type agent struct {
	info          *core.AgentInfo
	total         []offers.Resource
	tasks         []*Task // tasks that hold resources, in launch order
	offer         *sentOffer
	gateway       agentGateway
	filteredUntil map[string]core.Timestamp // expiry of the decline filters, by role
	partitioned   bool                      // partitioned off from the network
	lost          bool                      // the master reports it as unreachable
	recovering    bool                      // a new master waits for it to reregister
	gone          bool                      // permanently removed
	wasDrained    bool                      // a person has drained it at some time
	isCordoned    bool                      // Kubernetes places no pods on it
	abandoned     bool                      // it never returns, and the master is never told so
}

// addFilter records that a role has declined the agent's resources for a number of seconds.
func (a *agent) addFilter(role string, now core.Timestamp, seconds float64) {
	if a.filteredUntil == nil {
		a.filteredUntil = map[string]core.Timestamp{}
	}
	a.filteredUntil[role] = now + core.Timestamp(seconds*1000)
}

func (a *agent) reachable() bool { return !a.partitioned && !a.recovering && !a.gone }

// isConnected reports whether the agent is reachable, and the master also considers it so.
func (a *agent) isConnected() bool { return a.reachable() && !a.lost }

// Task is the actual state of a task on its agent. The server's view is checked against it.
type Task struct {
	ID             core.TaskID
	Name           core.TaskIDParts
	Version        string // MARATHON_APP_VERSION of its environment
	State          string // latest state
	command        string
	spec           core.RunSpec // definition that it was launched with; nil for runs and foreign tasks
	Launch         core.Timestamp
	End            core.Timestamp
	agent          *agent
	used           []offers.Resource
	pending        []update // not yet acknowledged; the first is in flight
	sent           []update // all updates so far
	masterState    string   // latest state that the master received
	wasUnreachable bool     // was unreachable at some time, so it may have been expunged
	foreign        bool     // the framework never launched it
	undelivered    bool     // its launch never reached the agent
	checked        bool     // the agent runs a health check
	unhealthy      bool     // its health check fails
	isSick         bool     // it stays unhealthy until the fault period ends
	unready        core.Timestamp
	dying          bool
	timedOut       bool    // the server found that it exceeded its time limit
	group          []*Task // all tasks of its pod, including this one
}

// update is one status of a task.
type update struct {
	state   string
	uuid    string
	reason  string
	healthy core.Health
	at      core.Timestamp
}

// Alive reports whether the task's process is running.
func (t *Task) Alive() bool { return t.End == 0 }

// isStaying reports whether the task is alive and its agent has not begun to kill it.
func (t *Task) isStaying() bool { return t.Alive() && !t.dying }

func (t *Task) hasFixedPort() bool {
	return slices.ContainsFunc(t.used, func(r offers.Resource) bool {
		return slices.ContainsFunc(r.Ranges, func(p offers.Range) bool {
			return p.Begin <= lastFixedPort && p.End >= firstFixedPort
		})
	})
}

// reportedHealth returns the health that the agent reports.
func (t *Task) reportedHealth() core.Health {
	switch {
	case !t.checked || t.masterState != "TASK_RUNNING":
		return core.HealthUnknown
	case t.unhealthy:
		return core.Unhealthy
	}
	return core.Healthy
}

const (
	repeatMs   = 10000 // retry interval for unacknowledged updates
	agentTotal = 32
)

func (m *master) addAgent() {
	id := fmt.Sprintf("%sS%d", m.engine, m.hosts)
	m.hosts++
	m.agents = append(m.agents, &agent{info: &core.AgentInfo{Engine: m.engine, ID: id, Host: "host-" + id,
		Attributes: m.attributesOfNewAgent()},
		total: []offers.Resource{
			{Name: "cpus", Value: agentTotal}, {Name: "mem", Value: 16384}, {Name: "disk", Value: 10000},
			{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 31000, End: 31999}}}}})
}

func (m *master) agent(id string) *agent {
	for _, a := range m.agents {
		if a.info.ID == id {
			return a
		}
	}
	return nil
}

// free returns the agent's unused resources. A terminated task holds its resources until its terminal update is
// acknowledged.
func (a *agent) free() []offers.Resource {
	left := a.total
	for _, t := range a.tasks {
		left = offers.Subtract(left, t.used)
	}
	return left
}

func (m *master) launch(a *agent, ti *offers.TaskInfo) *Task {
	id, w := core.TaskID(ti.TaskID), m.w
	if m.launchedIDs[id] {
		w.fail("I4: task id %s is launched twice", id)
	}
	m.launchedIDs[id] = true
	if len(ti.Resources) == 0 {
		w.fail("I7: task %s without resources", id)
	}
	if _, err := subtractResources(a.free(), ti.Resources); err != nil {
		w.fail("I7: agent %s cannot run %s: %v", a.info.ID, id, err)
	}

	name, err := core.ParseTaskID(id)
	if err != nil {
		w.fail("%v", err)
		return &Task{}
	}

	t := &Task{ID: id, Name: name, agent: a, State: "TASK_STAGING", masterState: "TASK_STAGING", Launch: w.clock.now,
		used: ti.Resources, checked: ti.HealthCheck != nil}
	for _, e := range ti.Command.Env {
		if e.Name == "MARATHON_APP_VERSION" {
			t.Version = e.Value
		}
	}
	if ti.Command.Value != nil {
		t.command = *ti.Command.Value
	}
	if i := w.durable.instance(name.Instance); i != nil {
		t.spec = w.durable.spec(i.Spec, i.Version)
	}

	w.checker.checkLaunch(t)
	w.checker.checkSeparation(t)
	m.add(t)
	w.checker.checkCanaryLaunch(t)

	// The launch is lost on its way. The master finds out when the agent reregisters.
	if a.partitioned {
		t.undelivered, t.wasUnreachable, t.End = true, true, w.clock.now
		return t
	}

	if name.Spec.IsRun() {
		w.jobs.checkLaunch(t, ti)
		w.clock.after(w.rnd.Int64N(200<<w.rnd.IntN(9)), func() { m.update(t, "TASK_FINISHED", "", core.HealthUnknown) })
	}
	if m.api != nil {
		m.api.write(func() { m.api.create(t) })
	} else {
		m.scheduleLifecycle(t)
	}
	return t
}

func (m *master) add(t *Task) {
	m.tasks[t.ID] = t
	t.agent.tasks = append(t.agent.tasks, t)
	m.w.changed = true
}

// scheduleLifecycle schedules the lifecycle of a task.
func (m *master) scheduleLifecycle(t *Task) {
	w := m.w
	t.unready = w.clock.now + core.Timestamp(w.rnd.Int64N(10000))
	w.clock.after(w.rnd.Int64N(400), func() { m.update(t, "TASK_STARTING", "", core.HealthUnknown) })
	w.clock.after(400+w.rnd.Int64N(2000), func() {
		switch {
		case w.chance(w.opt.Failing, 12), w.faults && strings.HasPrefix(t.command, crashCommand):
			m.update(t, "TASK_FAILED", "COMMAND_EXECUTOR_FAILED", core.HealthUnknown)
			return
		case w.chance(w.opt.Failing, 60):
			return // hangs: the launch becomes overdue
		}

		t.isSick = w.faults && strings.HasPrefix(t.command, sickCommand)
		t.unhealthy = t.unhealthy || t.isSick
		m.update(t, "TASK_RUNNING", "", core.HealthUnknown)
		if t.checked {
			w.clock.after(w.rnd.Int64N(3000), func() { m.reportHealth(t) })
		}

		if w.chance(w.opt.Failing, 8) {
			w.clock.after(w.rnd.Int64N(60000), func() {
				end := []string{"TASK_FAILED", "TASK_FINISHED", "TASK_FAILED"}[w.rnd.IntN(3)]
				// a pod with a finished checked task would never be healthy again
				if t.checked && len(t.group) > 0 {
					end = "TASK_FAILED"
				}
				m.update(t, end, "", core.HealthUnknown)
			})
		}
		if w.chance(w.opt.Failing, 4) {
			w.clock.after(w.rnd.Int64N(60000), func() { m.flap(t) })
		}
	})
}

// flap makes a task unhealthy for a while.
func (m *master) flap(t *Task) {
	if !t.Alive() || !m.w.faults {
		return
	}

	t.unhealthy = true
	m.reportHealth(t)
	m.w.clock.after(1000+m.w.rnd.Int64N(30000), func() { m.makeHealthy(t) })
}

func (m *master) makeHealthy(t *Task) {
	if t.unhealthy && (!t.isSick || !m.w.faults) {
		t.unhealthy = false
		m.reportHealth(t)
	}
}

// reportHealth reports the result of the executor's health check.
func (m *master) reportHealth(t *Task) {
	if !t.checked || t.State != "TASK_RUNNING" {
		return
	}

	h := core.Healthy
	if t.unhealthy {
		h = core.Unhealthy
	}
	m.update(t, "TASK_RUNNING", "TASK_HEALTH_CHECK_STATUS_UPDATED", h)
}

var ends = map[string]bool{"TASK_FAILED": true, "TASK_KILLED": true, "TASK_FINISHED": true, "TASK_DROPPED": true}

// update changes the state of a task and resends the status update until it is acknowledged.
func (m *master) update(t *Task, state, reason string, h core.Health) {
	// An undelivered task was never alive, but its loss has yet to be reported.
	hasTerminated := !t.Alive() && !t.undelivered
	if hasTerminated || t.agent.gone {
		return
	}

	// A kill overrides the lifecycle that was scheduled at the launch.
	if t.dying && !ends[state] && state != "TASK_KILLING" {
		return
	}

	t.State = state
	m.w.changed = true
	if ends[state] {
		t.End = m.w.clock.now
		if state != "TASK_FINISHED" {
			for _, other := range t.group { // a pod's executor exits when any of its tasks fails
				if other.isStaying() {
					m.killSoon(other)
				}
			}
		}
	}

	u := update{state: state, uuid: fmt.Sprintf("%s/%d", t.ID, len(t.sent)), reason: reason, healthy: h,
		at: m.w.clock.now}
	t.sent = append(t.sent, u)
	t.pending = append(t.pending, u)
	// As in Mesos, an update waits until its predecessor has been acknowledged.
	if len(t.pending) == 1 {
		m.transmit(t)
	}
}

// transmit sends the oldest pending update and retries until it is acknowledged.
func (m *master) transmit(t *Task) {
	if len(t.pending) == 0 {
		return
	}

	u := t.pending[0]
	m.flush(t)
	m.w.clock.after(repeatMs, func() {
		if len(t.pending) > 0 && t.pending[0].uuid == u.uuid {
			m.transmit(t)
		}
	})
}

// flush sends the oldest pending update if the agent is connected.
func (m *master) flush(t *Task) {
	if len(t.pending) == 0 || !t.agent.isConnected() {
		return
	}
	if m.api != nil {
		m.api.observe(t)
		return
	}

	u := t.pending[0]
	t.masterState = u.state
	if m.current == nil {
		return
	}

	s := offers.StatusUpdate{TaskID: t.ID, AgentID: t.agent.info.ID, State: core.TaskState(u.state), Source: "EXECUTOR",
		Reason: u.reason, Healthy: u.healthy,
		UUID: []byte(u.uuid), Timestamp: u.at}
	m.sendEvent(s)
	if m.w.chance(m.w.opt.Updates, 8) {
		for range 1 + m.w.rnd.IntN(3) {
			m.sendEvent(s) // F20
		}
	}
}

func (m *master) acknowledge(c offers.Acknowledge) {
	if m.w.chance(m.w.opt.Network, 30) {
		return // lost between master and agent
	}

	t := m.tasks[c.TaskID]
	if t == nil || !t.agent.reachable() {
		return
	}

	// The acknowledgement of a duplicate must not release the next update.
	if len(t.pending) == 0 || t.pending[0].uuid != string(c.UUID) {
		return
	}

	t.pending = t.pending[1:]
	if len(t.pending) == 0 && !t.Alive() {
		m.forget(t)
		return
	}
	m.transmit(t)
}

func (m *master) forget(t *Task) {
	delete(m.tasks, t.ID)
	if k := slices.Index(t.agent.tasks, t); k >= 0 {
		t.agent.tasks = slices.Delete(t.agent.tasks, k, k+1)
	}
}

func (m *master) kill(c offers.Kill) {
	w, t := m.w, m.tasks[c.TaskID]
	if t == nil || t.agent.gone {
		// The master cannot declare a task unknown while its agent may still return with it.
		a := m.agent(c.AgentID)
		mayReturn := a != nil && (a.recovering || a.lost)
		if !mayReturn {
			m.sendEvent(offers.StatusUpdate{TaskID: c.TaskID, AgentID: c.AgentID, State: core.TaskState(m.unknownState()),
				Source: "MASTER", Reason: "RECONCILIATION", Timestamp: w.clock.now})
		}
		return
	}

	// The master does not repeat a kill that fails to reach the agent, so the scheduler must.
	if !t.isStaying() || !t.agent.isConnected() || w.chance(w.opt.Network, 20) {
		return
	}

	m.killSoon(t)
	for _, other := range t.group {
		if other.isStaying() {
			m.killSoon(other)
		}
	}
}

// killSoon makes the agent kill a task after a short delay.
func (m *master) killSoon(t *Task) {
	w := m.w
	t.dying = true
	if w.rnd.IntN(2) == 0 {
		m.killing(t)
	}
	w.clock.after(w.rnd.Int64N(3000), func() { m.update(t, "TASK_KILLED", "", core.HealthUnknown) })
}

func (m *master) killing(t *Task) { m.update(t, "TASK_KILLING", "", core.HealthUnknown) }

// disconnectRandomAgent disconnects a random agent, either too briefly for the master to notice, for longer, or permanently.
func (m *master) disconnectRandomAgent() {
	a := m.agents[m.w.rnd.IntN(len(m.agents))]
	if a.partitioned || a.gone || a.recovering {
		return
	}

	silent, away := 1000+m.w.rnd.Int64N(20000), m.w.rnd.Int64N(90000)
	forGood := m.w.rnd.IntN(4) == 0
	m.w.tracef("agent %s is cut off for %d ms, for good %v", a.info.ID, away, forGood)

	a.partitioned = true
	m.w.changed = true
	m.rescindAgentOffer(a)
	if forGood {
		for _, t := range a.tasks {
			t.wasUnreachable = true
			if t.Alive() {
				t.End = m.w.clock.now
			}
		}
	}

	m.w.clock.after(silent, func() { m.markLost(a) })
	if forGood {
		m.w.clock.after(away+silent, func() { m.remove(a) })
	} else {
		m.w.clock.after(away, func() { m.reconnect(a) })
	}
}

// markLost makes the master mark an agent that has been silent for too long as unreachable.
func (m *master) markLost(a *agent) {
	isRegistered := !a.lost && !a.recovering && !a.gone
	if !a.partitioned || !isRegistered {
		return
	}

	m.w.tracef("agent %s is unreachable", a.info.ID)
	a.lost = true
	m.rescindAgentOffer(a)
	for _, t := range a.tasks {
		t.wasUnreachable = true
		m.sendEvent(offers.StatusUpdate{TaskID: t.ID, AgentID: a.info.ID, State: "TASK_UNREACHABLE", Source: "MASTER",
			Reason:    "AGENT_REMOVED",
			Timestamp: m.w.clock.now, UnreachableSince: m.w.clock.now})
	}
}

// remove simulates an operator who marks an agent as gone. A new agent replaces it.
func (m *master) remove(a *agent) {
	if a.gone || a.abandoned {
		return
	}

	m.w.tracef("agent %s is gone", a.info.ID)
	a.gone, a.lost, a.recovering = true, false, false
	m.rescindAgentOffer(a)
	for _, t := range a.tasks {
		t.wasUnreachable = true
		m.sendEvent(offers.StatusUpdate{TaskID: t.ID, AgentID: a.info.ID, State: "TASK_GONE_BY_OPERATOR", Source: "MASTER",
			Reason: "AGENT_REMOVED_BY_OPERATOR", Timestamp: m.w.clock.now})
		delete(m.tasks, t.ID)
		if t.Alive() {
			t.End = m.w.clock.now
		}
	}

	a.tasks = nil
	m.addAgent()
}

// reconnect reconnects an agent that was cut off.
func (m *master) reconnect(a *agent) {
	if a.partitioned && !a.gone && !a.abandoned {
		a.partitioned = false
		m.reregister(a)
	}
}

// reregister registers an agent with a master that lost it or has never seen it.
func (m *master) reregister(a *agent) {
	if a.partitioned || a.gone {
		return // it reregisters when it reconnects
	}

	a.recovering = false
	wasLost := a.lost
	a.lost = false
	m.w.tracef("agent %s is back", a.info.ID)
	m.w.changed = true

	for _, t := range slices.Clone(a.tasks) {
		if t.undelivered {
			if wasLost {
				m.forget(t)
			} else {
				m.update(t, "TASK_DROPPED", "RECONCILIATION", core.HealthUnknown)
			}
			continue
		}

		t.masterState = t.State
		if len(t.pending) > 0 {
			t.masterState = t.pending[0].state
		}
		if wasLost && t.Alive() {
			m.sendEvent(offers.StatusUpdate{TaskID: t.ID, AgentID: a.info.ID, State: core.TaskState(t.masterState),
				Source: "MASTER",
				Reason: "AGENT_REREGISTERED", Healthy: t.reportedHealth(), Timestamp: m.w.clock.now})
		}
		m.flush(t)
	}
}

// sendUnexpectedUpdate sends an unexpected update: one for a task without an instance, one with an unrecognized task ID, or a stale one
// (F20).
func (m *master) sendUnexpectedUpdate() {
	w := m.w
	var up []*agent
	for _, a := range m.agents {
		if a.isConnected() {
			up = append(up, a)
		}
	}
	if len(up) == 0 {
		return
	}

	a := up[w.rnd.IntN(len(up))]
	switch w.rnd.IntN(3) {
	case 0:
		id := core.NewInstanceID("/g0/app0", fmt.Sprintf("00000000-0000-4000-8000-%012d", m.serial)).TaskID(
			core.AppContainer, 1)
		m.serial++
		name, err := core.ParseTaskID(id)
		if err != nil {
			w.fail("%v", err)
			return
		}

		t := &Task{ID: id, Name: name, agent: a, State: "TASK_STAGING", masterState: "TASK_STAGING", Launch: w.clock.now,
			foreign: true}
		w.tracef("task %s appears", id)
		m.add(t)
		m.update(t, "TASK_RUNNING", "", core.HealthUnknown)

	case 1:
		m.sendEvent(offers.StatusUpdate{TaskID: "no-form", AgentID: a.info.ID, State: "TASK_RUNNING", Source: "EXECUTOR",
			UUID: []byte("odd"), Timestamp: w.clock.now})

	default:
		if len(a.tasks) > 0 {
			t := a.tasks[w.rnd.IntN(len(a.tasks))]
			if len(t.sent) > 1 { // resend an old update
				u := t.sent[w.rnd.IntN(len(t.sent)-1)]
				m.sendEvent(offers.StatusUpdate{TaskID: t.ID, AgentID: a.info.ID, State: core.TaskState(u.state),
					Source: "EXECUTOR",
					Reason: u.reason, Healthy: u.healthy,
					UUID: []byte(u.uuid), Timestamp: u.at})
			}
		}
	}
}

// heal reconnects all agents that are not gone and makes all tasks healthy. Acting as the operator, it also kills tasks
// that hold a fixed port and have an unreadable row (F14). The server leaves such tasks alone, so they could block an
// app that needs the port.
func (m *master) heal() {
	for _, a := range slices.Clone(m.agents) {
		m.setCordon(a, false)
		for _, t := range a.tasks {
			m.makeHealthy(t)
			if t.isStaying() && m.w.checker.isCorrupted(t.Name.Instance) && t.hasFixedPort() {
				m.killSoon(t)
			}
		}

		diedWithAgent := func(t *Task) bool { return !t.Alive() && len(t.pending) == 0 && !t.undelivered }
		switch {
		case a.gone:
		case a.partitioned && slices.ContainsFunc(a.tasks, diedWithAgent):
			m.remove(a)
		default:
			m.w.clock.after(m.w.rnd.Int64N(20000), func() { m.reconnect(a) })
		}
	}
}
