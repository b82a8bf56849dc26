package incidents

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/leader/machine"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	startupTime  = 4 * time.Second  // from the launch of a task until it accepts connections
	agentTimeout = 75 * time.Second // the default time after which Mesos declares a silent agent unreachable
)

// mesos simulates a master with three large agents, and the processes on them.
type mesos struct {
	events chan offers.Event

	mu          sync.Mutex
	agents      []*agent
	tasks       map[core.TaskID]*process
	live        []*process // the tasks that have not terminated, oldest first
	script      Script
	wantsOffers bool
	serial      uint64
	fullUntil   time.Time // see withholdOffers
}

type agent struct {
	info          *core.AgentInfo
	offer         string    // the ID of the outstanding offer, if any
	refusedUntil  time.Time // see offers.Decline
	fault         Event
	faultAt       time.Time
	isUnreachable bool // the master has noticed the fault
}

type process struct {
	Task
	agent      *agent
	isShop     bool
	state      core.TaskState
	hasFailed  bool // it has failed a request
	hasCrashed bool
}

func newMesos() *mesos {
	m := &mesos{events: make(chan offers.Event, 1000), tasks: map[core.TaskID]*process{}}
	for n := 1; n <= 3; n++ {
		m.agents = append(m.agents, &agent{info: &core.AgentInfo{Host: fmt.Sprint("10.0.0.", n), ID: fmt.Sprint("agent", n)}})
	}
	return m
}

// run advances the cluster once per second.
func (m *mesos) run(ctx context.Context) {
	for ctxtime.Sleep(ctx, stagger("tick", time.Second)) {
		m.tick()
	}
}

// forwardEvents passes the events to the leader, each in an instant of its own.
func (m *mesos) forwardEvents(ctx context.Context, post func(machine.Input)) {
	for {
		select {
		case e := <-m.events:
			time.Sleep(stagger("event", 0))
			post(machine.EngineEvent{Engine: core.Mesos, Event: e})
		case <-ctx.Done():
			return
		}
	}
}

func (m *mesos) subscribe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events <- offers.Subscribed{FrameworkID: "framework", MasterURL: "http://master:5050"}
	m.wantsOffers = true
	for _, a := range m.agents {
		a.offer, a.refusedUntil = "", time.Time{}
	}
}

func (m *mesos) setScript(s Script) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.script = s
}

// withholdOffers makes the cluster look full for the given time.
func (m *mesos) withholdOffers(length time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fullUntil = time.Now().Add(length)
}

// countEvents returns the number of offers and status updates so far.
func (m *mesos) countEvents() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.serial
}

// hasFault reports whether a task has the fault of the script.
func (m *mesos) hasFault(id core.TaskID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.script.Fault != (Behavior{}) && m.script.affects(m.tasks[id].Task)
}

// breakAgent gives an agent a fault. For AgentIsCutOff, it returns once the master has noticed.
func (m *mesos) breakAgent(e Event, host string) {
	m.mu.Lock()
	for _, a := range m.agents {
		if a.info.Host == host {
			a.fault, a.faultAt = e, time.Now()
		}
	}
	m.mu.Unlock()

	if e == AgentIsCutOff {
		time.Sleep(agentTimeout + 5*time.Second)
	}
}

func (a *agent) isSilent() bool { return a.fault == AgentDies || a.fault == AgentIsCutOff }

func (m *mesos) tick() {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, a := range m.agents {
		a.isUnreachable = a.isSilent() && time.Since(a.faultAt) >= agentTimeout
		if m.wantsOffers && time.Now().After(m.fullUntil) && a.offer == "" && !a.isSilent() && !time.Now().Before(a.refusedUntil) {
			m.sendOffer(a)
		}
	}

	for _, p := range slices.Clone(m.live) {
		switch {
		case p.agent.isUnreachable && p.state != core.TaskUnreachable:
			m.update(p, core.TaskUnreachable, "SLAVE_REMOVED", "health check timed out")
		case p.agent.isSilent():
		case p.state == core.TaskStaging:
			m.update(p, core.TaskRunning, "", "")
		case p.isShop && m.script.IsCrashDue(p.Task) && m.script.Fault.IsOutOfMemory:
			m.update(p, core.TaskFailed, "CONTAINER_LIMITATION_MEMORY", "Memory limit exceeded: Requested: 160MB Maximum Used: 160MB")
		case p.isShop && m.script.IsCrashDue(p.Task):
			p.hasCrashed = true
			m.update(p, core.TaskFailed, "", "Command exited with status 2")
		}
	}
}

func (m *mesos) sendOffer(a *agent) {
	m.serial++
	a.offer = fmt.Sprint("offer", m.serial)

	// Each offer has new ports, so the simulation need not track the used ones.
	port := 20000 + m.serial*20%40000
	m.events <- offers.ResourceOffers{Offers: []offers.Offer{{
		ID: a.offer, FrameworkID: "framework", Agent: a.info, Role: "*",
		Resources: []offers.Resource{
			{Name: "cpus", Type: offers.Scalar, Value: 8, AllocationRole: "*"},
			{Name: "mem", Type: offers.Scalar, Value: 16000, AllocationRole: "*"},
			{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: port, End: port + 19}}, AllocationRole: "*"},
		},
	}}}
}

// update changes the state of a task and reports it.
func (m *mesos) update(p *process, state core.TaskState, reason, message string) {
	p.state = state
	if state == core.TaskFailed || state == core.TaskKilled {
		m.live = slices.DeleteFunc(m.live, func(other *process) bool { return other == p })
	}

	now := core.NewTimestamp(time.Now())
	u := offers.StatusUpdate{TaskID: core.TaskID(p.ID), AgentID: p.agent.info.ID, State: state, Source: "EXECUTOR", Reason: reason,
		Message: message, Timestamp: now}
	switch {
	case state == core.TaskUnreachable:
		u.Source, u.UnreachableSince = "MASTER", core.NewTimestamp(p.agent.faultAt.Add(agentTimeout))
	case reason == "RECONCILIATION":
		u.Source = "MASTER"
	default:
		m.serial++
		u.UUID = fmt.Appendf(nil, "%016d", m.serial)
	}
	m.events <- u
}

// Send implements loop.Caller.
func (m *mesos) Send(calls []offers.Call) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, call := range calls {
		switch c := call.(type) {
		case offers.Accept:
			m.closeOffers(c.OfferIDs, c.RefuseSeconds)
			m.launch(c)
		case offers.Decline:
			seconds := 5.0
			if c.RefuseSeconds != nil {
				seconds = *c.RefuseSeconds
			}
			m.closeOffers(c.OfferIDs, seconds)
		case offers.Kill:
			if p := m.tasks[c.TaskID]; slices.Contains(m.live, p) && p.agent.fault == "" {
				m.update(p, core.TaskKilled, "", "Command terminated with signal Terminated")
			}
		case offers.Reconcile:
			for _, p := range m.live {
				m.update(p, p.state, "RECONCILIATION", "")
			}
		case offers.Revive:
			m.wantsOffers = true
			for _, a := range m.agents {
				a.refusedUntil = time.Time{}
			}
		case offers.Suppress:
			m.wantsOffers = false
		case offers.UpdateFramework:
			m.wantsOffers = len(c.Suppressed) < len(c.Roles)
		}
	}
}

func (m *mesos) closeOffers(ids []string, refuseSeconds float64) {
	for _, a := range m.agents {
		if slices.Contains(ids, a.offer) {
			a.offer, a.refusedUntil = "", time.Now().Add(time.Duration(refuseSeconds*float64(time.Second)))
		}
	}
}

func (m *mesos) launch(c offers.Accept) {
	a := m.agents[slices.IndexFunc(m.agents, func(a *agent) bool { return a.info.ID == c.AgentID })]
	for _, op := range c.Operations {
		p := &process{Task: Task{ID: op.Launch.TaskID, Host: a.info.Host, StartedAt: time.Now()}, agent: a, state: core.TaskStaging}
		for _, v := range op.Launch.Command.Env {
			if v.Name == ReleaseVariable {
				p.Release, p.isShop = v.Value, true
			}
		}

		m.tasks[core.TaskID(p.ID)] = p
		m.live = append(m.live, p)
	}
}

// connect returns the result of an attempt to connect to a task.
func (m *mesos) connect(id core.TaskID) machine.ProbeOutcome {
	m.mu.Lock()
	defer m.mu.Unlock()

	p := m.tasks[id]
	switch {
	case p != nil && p.agent.fault == AgentDies:
		return machine.ProbeUnanswered
	case !slices.Contains(m.live, p) || time.Since(p.StartedAt) < startupTime:
		return machine.ProbeFailed
	}
	return machine.ProbeHealthy
}

func (m *mesos) respond(id core.TaskID, path string, chance float64) Response {
	m.mu.Lock()
	defer m.mu.Unlock()

	p := m.tasks[id]
	response := m.script.Respond(p.Task, path, chance, p.hasFailed)
	p.hasFailed = p.hasFailed || response.Status >= 500
	return response
}

// Agents implements inspect.Engine, as do the following methods.
func (m *mesos) Agents(context.Context) (all []inspect.Agent, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.agents {
		free := []offers.Resource{{Name: "cpus", Value: 8}, {Name: "mem", Value: 16000},
			{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 31000, End: 32000}}}}
		all = append(all, inspect.Agent{AgentInfo: a.info, Total: core.Resources{CPUs: 8, Mem: 16000}, Free: free,
			Unreachable: a.isUnreachable})
	}
	return all, nil
}

func (m *mesos) Log(_ context.Context, t inspect.Task, o inspect.LogOptions, w io.Writer) error {
	m.mu.Lock()
	text := "listening\n"
	if p := m.tasks[t.ID]; p != nil && p.hasCrashed && slices.Contains(o.Streams, "stderr") {
		text += CrashLine + "\n"
	}
	m.mu.Unlock()

	_, err := io.WriteString(w, text)
	return err
}

func (*mesos) Files(context.Context, inspect.Task, string) ([]core.File, error) {
	return nil, errors.ErrUnsupported
}

func (*mesos) Download(context.Context, inspect.Task, string, io.Writer) error {
	return errors.ErrUnsupported
}

func (*mesos) Exec(context.Context, inspect.Task, core.Process) (int, error) {
	return 0, errors.ErrUnsupported
}

func (*mesos) Usage(context.Context, []*core.Instance, func(inspect.UsageReport)) {}

// prober runs the health and readiness checks of one leader.
type prober struct {
	ctx     context.Context
	running *sync.WaitGroup
	mesos   *mesos
	leader  *leader
	stops   map[probeKey]func()
}

type probeKey struct {
	task        core.TaskID
	isReadiness bool
}

// Apply implements loop.Prober.
func (p *prober) Apply(probes []machine.Probe) {
	for _, probe := range probes {
		key := probeKey{probe.Task, probe.Readiness}
		if stop := p.stops[key]; stop != nil {
			stop()
		}
		if probe.Stop {
			continue
		}

		ctx, stop := context.WithCancel(p.ctx)
		p.stops[key] = stop
		p.running.Go(func() { p.repeat(ctx, probe) })
	}
}

func (p *prober) repeat(ctx context.Context, probe machine.Probe) {
	for delay := probe.InitialDelayMs; ; delay = probe.IntervalMs {
		select {
		case <-time.After(stagger(string(probe.Task), time.Duration(delay)*time.Millisecond)):
		case <-ctx.Done():
			return
		}

		outcome := p.mesos.connect(probe.Task)
		cause := map[machine.ProbeOutcome]string{machine.ProbeFailed: "connection refused", machine.ProbeUnanswered: "timed out"}[outcome]
		if probe.Readiness {
			p.leader.loop.Post(machine.ReadinessReport{Instance: probe.Instance, Task: probe.Task, Name: probe.Name,
				Reference: probe.Reference, Ready: outcome == machine.ProbeHealthy, Cause: cause})
		} else {
			p.leader.loop.Post(machine.HealthReport{Instance: probe.Instance, Task: probe.Task, Outcome: outcome, Cause: cause})
		}
	}
}
