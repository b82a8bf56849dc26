package capacity

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// rig connects a controller to the real scheduler, with simulated agents and a simulated clock.
type rig struct {
	t          *testing.T
	cfg        machine.Config
	machine    *machine.Machine
	controller *Controller
	now        time.Time
	serial     uint64

	rules      *Rules
	webhookURL string
	agents     []*simulatedAgent
	listErr    error  // result of listing the agents
	onDrain    func() // called before the controller's drain begins; may be nil
	events     []core.Event
	logs       *observer.ObservedLogs
}

// simulatedAgent is an agent whose tasks start at once and run until the test finishes them.
type simulatedAgent struct {
	inspect.Agent
	tasks  map[core.TaskID][]offers.Resource
	window *offers.Unavailability
}

func newRig(t *testing.T, rules string, settings ...func(*machine.Config)) *rig {
	t.Helper()
	r := &rig{t: t, cfg: machine.DefaultConfig(), now: time.UnixMilli(1_700_000_000_000)}
	r.cfg.Offers.Principal = "p"
	for _, apply := range settings {
		apply(&r.cfg)
	}
	r.setRules(rules)
	r.machine = machine.New(r.cfg, state.New())
	r.apply(machine.Begin{Seed: 1})
	r.apply(machine.EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}})
	r.replaceController()
	return r
}

// setRules sets the rules for the attribute "type".
func (r *rig) setRules(rules string) {
	r.t.Helper()
	var err error
	if r.rules, err = parseRules([]byte("{attribute: type, rules: {" + rules + "}}")); err != nil {
		r.t.Fatalf("parseRules(%s) = %v, want no error", rules, err)
	}
}

// replaceController starts a controller without any memory, as a new leader does.
func (r *rig) replaceController() {
	logCore, logs := observer.New(zap.DebugLevel)
	r.logs = logs
	r.controller = New(Config{Rules: func() *Rules { return r.rules }, WebhookURL: func() string { return r.webhookURL },
		Offers: r.cfg.Offers, Snapshot: r.snapshot, Agents: r.listAgents, API: r, Now: func() time.Time { return r.now },
		Publish: func(e core.Event) { r.events = append(r.events, e) }, Log: zap.New(logCore)})
}

func (r *rig) snapshot() *state.Snapshot {
	return r.machine.State().Snapshot(0, 1, core.NewTimestamp(r.now))
}

// apply passes an input to the scheduler, starts the tasks that it launches, and returns its replies.
func (r *rig) apply(input machine.Input) []machine.Reply {
	b, now := &machine.Batch{}, core.NewTimestamp(r.now)
	r.machine.Step(now, input, b)
	for r.machine.Settle(now, b); r.machine.HasPendingWork(); {
		r.machine.Settle(now, b)
	}
	for call := range b.AllCalls() {
		accept, isAccept := call.(offers.Accept)
		if !isAccept {
			continue
		}
		r.controller.RecordCalls([]offers.Call{call})
		for _, op := range accept.Operations {
			for _, task := range op.Tasks() {
				r.agent(accept.AgentID).tasks[core.TaskID(task.TaskID)] = task.Resources
				r.sendStatus(accept.AgentID, core.TaskID(task.TaskID), core.TaskRunning)
			}
		}
	}
	return b.Replies
}

func (r *rig) sendStatus(agent string, task core.TaskID, taskState core.TaskState) {
	r.apply(machine.EngineEvent{Event: offers.StatusUpdate{TaskID: task, AgentID: agent, State: taskState,
		Timestamp: core.NewTimestamp(r.now)}})
}

// terminateTasks terminates all tasks of an agent.
func (r *rig) terminateTasks(a *simulatedAgent, taskState core.TaskState) {
	for task := range a.tasks {
		delete(a.tasks, task)
		r.sendStatus(a.ID, task, taskState)
	}
}

func (r *rig) submit(c machine.Command) error {
	r.serial++
	id := r.serial
	for _, reply := range r.apply(machine.Request{ID: id, Command: c}) {
		if reply.ID == id {
			return reply.Err
		}
	}
	return nil
}

func (r *rig) mustSubmit(c machine.Command) {
	r.t.Helper()
	if err := r.submit(c); err != nil {
		r.t.Fatalf("submit(%+v) = %v, want no error", c, err)
	}
}

// Drain implements API.
func (r *rig) Drain(_ context.Context, id string, _ bool) (types.DrainResult, error) {
	if r.onDrain != nil {
		r.onDrain()
	}
	return types.DrainResult{}, r.submit(machine.BeginDrain{Drain: core.Drain{AgentID: id,
		By: core.Author{User: core.CapacityUser}}})
}

// EndDrain implements API.
func (r *rig) EndDrain(_ context.Context, id string, _ bool) (types.DrainResult, error) {
	return types.DrainResult{}, r.submit(machine.EndDrain{AgentID: id, OnlyAutomatic: true})
}

// deploy creates apps from JSON. An instance needs 1 CPU, 128 MiB and no ports unless its definition says otherwise.
func (r *rig) deploy(definitions ...string) {
	r.t.Helper()
	for _, definition := range definitions {
		app := &core.App{Cmd: new("work"), CPUs: 1, Mem: 128, Instances: 1, Role: "*", BackoffSeconds: 1, BackoffFactor: 1,
			MaxLaunchDelaySeconds: 3600, Networks: []core.Network{{Mode: core.NetworkHost}}, KillSelection: core.YoungestFirst}
		if err := json.Unmarshal([]byte(definition), app); err != nil {
			r.t.Fatalf("Unmarshal(%s) = %v, want no error", definition, err)
		}
		r.mustSubmit(machine.UpdateTree{Base: r.snapshot().TreeVersion(),
			Change: core.Change{Put: []core.RunSpec{app}, Force: true}})
	}
}

// startRuns starts n runs that need 1 CPU each.
func (r *rig) startRuns(n int) {
	job := &core.Job{Key: "metronome/report", Definition: []byte("{}"),
		Task: &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 128, Retry: core.Retry{MaxAttempts: 1}}}
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
		return jobrunner.JobChange{Put: []*core.Job{job}}, nil
	})
	r.mustSubmit(machine.JobCommand{Command: edit})
	for range n {
		r.mustSubmit(machine.JobCommand{Command: jobrunner.StartRun{Job: job.Key}})
	}
}

// addAgent adds an agent with 8 GiB of memory and 10 ports. The variadic arguments are names and values of attributes.
func (r *rig) addAgent(value string, cpus float64, attributes ...string) *simulatedAgent {
	r.serial++
	info := &core.AgentInfo{ID: fmt.Sprintf("S%04d", r.serial), Host: fmt.Sprintf("host%04d", r.serial),
		Attributes: []core.Attribute{{Name: "type", Value: value}}}
	for pair := range slices.Chunk(attributes, 2) {
		info.Attributes = append(info.Attributes, core.Attribute{Name: pair[0], Value: pair[1]})
	}
	a := &simulatedAgent{tasks: map[core.TaskID][]offers.Resource{}, Agent: inspect.Agent{AgentInfo: info,
		Total: core.Resources{CPUs: cpus, Mem: 8192, Disk: 1000},
		Resources: []offers.Resource{{Name: "cpus", Value: cpus}, {Name: "mem", Value: 8192}, {Name: "disk", Value: 1000},
			{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 31000, End: 31009}}}}}}
	r.agents = append(r.agents, a)
	return a
}

// addBusyAgent adds an agent that another framework uses completely.
func (r *rig) addBusyAgent(value string, cpus float64, attributes ...string) {
	a := r.addAgent(value, cpus, attributes...)
	a.Used = a.Total
}

func (r *rig) agent(id string) *simulatedAgent {
	return r.agents[slices.IndexFunc(r.agents, func(a *simulatedAgent) bool { return a.ID == id })]
}

func (r *rig) listAgents(context.Context) (list []inspect.Agent, err error) {
	for _, a := range r.agents {
		listed := a.Agent
		for _, resources := range a.tasks {
			for _, resource := range resources {
				if amount := listed.Used.Field(resource.Name); amount != nil {
					*amount += resource.Value
				}
			}
		}
		list = append(list, listed)
	}
	return list, r.listErr
}

// sendOffers offers the free resources of all agents that no other framework uses.
func (r *rig) sendOffers() {
	var list []offers.Offer
	for _, a := range r.agents {
		free := a.Resources
		for _, resources := range a.tasks {
			free = offers.Subtract(free, resources)
		}
		if r.serial++; a.Used == (core.Resources{}) && !a.Unreachable {
			list = append(list, offers.Offer{ID: fmt.Sprint(r.serial), FrameworkID: "fw", Agent: a.AgentInfo, Role: "*",
				Resources: free, Unavailability: a.window})
		}
	}
	r.apply(machine.EngineEvent{Event: offers.ResourceOffers{Offers: list}})
}

// runFor advances the clock in steps of minInterval. In each step, the agents send offers and the controller runs.
func (r *rig) runFor(d time.Duration) {
	for end := r.now.Add(d); r.now.Before(end); {
		r.now = r.now.Add(minInterval)
		r.apply(machine.Tick{})
		r.sendOffers()
		r.controller.runRound(r.t.Context())
	}
}

// countWaiting returns the number of instances and runs that wait for an offer.
func (r *rig) countWaiting() (n int) {
	for _, counts := range r.snapshot().AllCounts() {
		n += counts.Waiting
	}
	return n
}

// checkSignals compares the action and count of each signal, such as "up 3".
func (r *rig) checkSignals(want ...string) []types.CapacitySignal {
	r.t.Helper()
	var got []string
	report := r.controller.Report()
	for _, s := range report.Signals {
		got = append(got, fmt.Sprint(s.Action, " ", s.Count))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("signals = %q, want %q; the report is %+v", got, want, report)
	}
	return report.Signals
}

// checkDrained compares the drained agents.
func (r *rig) checkDrained(agents ...*simulatedAgent) {
	r.t.Helper()
	var got, want []string
	for d := range r.snapshot().Drains() {
		got = append(got, d.AgentID)
	}
	for _, a := range agents {
		want = append(want, a.ID)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("drained agents = %v, want %v", got, want)
	}
}
