package machine

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// rig drives one machine in table tests. It returns one merged batch for each input event.
type rig struct {
	batches uint64 // number of the last batch
	t       testing.TB
	m       *Machine
	cfg     Config
	now     core.Timestamp
	serial  int
	agents  map[string]*core.AgentInfo
}

const rigStart core.Timestamp = 1_700_000_000_000

// newRig returns a rig whose machine has begun a term and is connected to a master.
func newRig(t testing.TB, settings ...func(*Config)) *rig {
	t.Helper()
	r := &rig{t: t, now: rigStart, agents: map[string]*core.AgentInfo{}, cfg: DefaultConfig()}
	r.cfg.Offers.Principal = "p"
	for _, f := range settings {
		f(&r.cfg)
	}
	r.m = New(r.cfg, state.New())
	r.do(Begin{Seed: 1})
	r.subscribe()
	return r
}

// subscribe connects to a master and trusts it to know the stored agents. In contrast, register leaves the master
// unconfirmed.
func (r *rig) subscribe() *Batch {
	b := r.register()
	r.m.confirmMaster(r.m.connections[0])
	b.Calls = append(b.Calls, r.do(Tick{}).Calls...)
	return b
}

func (r *rig) register() *Batch {
	return r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw", MasterURL: "http://m:5050"}})
}

// do applies an event and settles until nothing is pending.
func (r *rig) do(ev Input) *Batch {
	r.batches++
	b := &Batch{Seq: r.batches}
	r.m.Step(r.now, ev, b)
	r.m.Settle(r.now, b)
	for n := 0; r.m.HasPendingWork(); n++ {
		if n > 10000 {
			r.t.Fatal("the machine did not become idle")
		}
		r.m.Settle(r.now, b)
	}
	if _, timed := r.t.(*testing.B); !timed { // too slow for benchmarks, because it examines every spec
		r.checkNoPendingWork()
	}
	return b
}

// checkNoPendingWork fails the test if any spec has deployment work left, which means that an event failed to mark the spec for
// reconciliation (I11). It runs after every event of every test.
func (r *rig) checkNoPendingWork() {
	r.t.Helper()
	st := &r.m.state.View
	for spec := range st.SpecsBelow(core.Root) {
		id := spec.SpecID()
		d, locked := st.HolderOf(id)
		if !locked || r.m.isAwaitingTaskList(id) || st.Counts(id).Instances >= largeSpecInstances {
			continue // the scale check covers specs without a deployment
		}
		for _, a := range d.CurrentActions() {
			if a.Spec != id || r.m.completedActions[d.ID][id] {
				continue
			}
			dec := r.m.nextDecision(r.m.actionWithInherited(d, a), r.m.specView(a, d))
			stopping := 0
			for i := range r.m.state.InstancesOf(id) {
				if i.IsLaunched() && i.HoldsData() && canRestartOnReservation(spec, i) {
					stopping++
				}
			}
			if dec.Done || dec.Start > stopping || len(dec.Stop) > 0 {
				r.t.Errorf("%s is not scheduled for a check, but its deployment needs %+v", id, dec)
			}
		}
	}
}

// wait advances the clock, fires each timer when it is due, and returns the merged batches.
func (r *rig) wait(d time.Duration) *Batch {
	all := &Batch{}
	for end := r.now.Add(d); ; {
		due, ok := r.m.NextTimer()
		if !ok || due > end {
			r.now = end
			return all
		}
		r.now = max(r.now, due)
		all.add(r.do(Tick{}))
	}
}

func (b *Batch) add(o *Batch) {
	b.Writes = append(b.Writes, o.Writes...)
	b.Calls = append(b.Calls, o.Calls...)
	b.Replies = append(b.Replies, o.Replies...)
	b.Events = append(b.Events, o.Events...)
	b.Probes = append(b.Probes, o.Probes...)
	b.Logs = append(b.Logs, o.Logs...)
	b.Measurements = append(b.Measurements, o.Measurements...)
}

// crash simulates a failover to a new leader that is connected to the master.
func (r *rig) crash() *Batch {
	r.reload()
	return r.subscribe()
}

// reload simulates a failover to a new leader that has not yet connected to the master.
func (r *rig) reload() *Batch {
	st := state.New()
	for _, w := range r.m.state.DurableRows() {
		if err := st.Load(w); err != nil {
			r.t.Fatal(err)
		}
	}
	st.FinishLoad()
	r.m = New(r.cfg, st)
	return r.do(Begin{Seed: 2})
}

func (r *rig) request(c Command) (any, *Batch, error) {
	r.serial++
	id := uint64(r.serial)
	b := r.do(Request{ID: id, Command: c})
	for _, x := range b.Replies {
		if x.ID == id {
			return x.Result, b, x.Err
		}
	}
	return nil, b, nil
}

// mustRequest submits a command and fails the test if the machine rejects it.
func (r *rig) mustRequest(c Command) {
	r.t.Helper()
	if _, _, err := r.request(c); err != nil {
		r.t.Fatalf("request(%+v) = %v, want no error", c, err)
	}
}

// change submits a change of the tree that must be accepted.
func (r *rig) change(ch core.Change) (UpdateResult, *Batch) {
	r.t.Helper()
	res, b, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(), Change: ch})
	if err != nil {
		r.t.Fatal(err)
	}
	return res.(UpdateResult), b
}

func (r *rig) put(text string) (UpdateResult, *Batch) {
	r.t.Helper()
	return r.change(core.Change{Put: []core.RunSpec{testApp(r.t, text)}})
}

func (r *rig) force(text string) (UpdateResult, *Batch) {
	r.t.Helper()
	return r.change(core.Change{Put: []core.RunSpec{testApp(r.t, text)}, Force: true})
}

// agent returns the agent with the given name, creating it if necessary.
func (r *rig) agent(name string) *core.AgentInfo {
	if r.agents[name] == nil {
		r.agents[name] = &core.AgentInfo{ID: "S-" + name, Host: name}
	}
	return r.agents[name]
}

func ampleResources() []offers.Resource {
	return []offers.Resource{{Name: "cpus", Value: 64}, {Name: "mem", Value: 65536}, {Name: "disk", Value: 100000},
		{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 31000, End: 31999}}}}
}

// offerOf returns an offer from an agent for role *. It has ample resources unless res is given.
func (r *rig) offerOf(agent string, res ...offers.Resource) offers.Offer {
	r.serial++
	if len(res) == 0 {
		res = ampleResources()
	}
	return offers.Offer{ID: fmt.Sprintf("o%d", r.serial), FrameworkID: "fw", Agent: r.agent(agent), Role: "*",
		Resources: res}
}

func (r *rig) offer(agent string, res ...offers.Resource) *Batch {
	return r.do(EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{r.offerOf(agent, res...)}}})
}

// offerUntilUnused offers an agent again after each launch of several instances, as Mesos does, and returns all launched tasks. One
// offer takes only a few instances while the offers of other agents are missing.
func (r *rig) offerUntilUnused(agent string) (tasks []core.TaskID) {
	for {
		launched := launches(r.offer(agent))
		tasks = append(tasks, launched...)
		if len(launched) < 5 || len(r.agents) == 1 {
			return tasks
		}
	}
}

// status reports the state of the latest task of an instance.
func (r *rig) status(id core.InstanceID, taskState string, more ...func(*offers.StatusUpdate)) *Batch {
	r.t.Helper()
	i := r.get(id)
	u := offers.StatusUpdate{TaskID: i.Tasks[0].ID, AgentID: i.Agent.ID, State: core.TaskState(taskState),
		UUID:      []byte{1},
		Timestamp: r.now}
	for _, f := range more {
		f(&u)
	}
	return r.do(EngineEvent{Engine: i.Agent.Engine, Event: u})
}

func reason(s string) func(*offers.StatusUpdate) {
	return func(u *offers.StatusUpdate) { u.Reason = s }
}
func message(s string) func(*offers.StatusUpdate) {
	return func(u *offers.StatusUpdate) { u.Message = s }
}
func health(h core.Health) func(*offers.StatusUpdate) {
	return func(u *offers.StatusUpdate) { u.Healthy = h }
}
func ofTask(id core.TaskID) func(*offers.StatusUpdate) {
	return func(u *offers.StatusUpdate) { u.TaskID = id }
}

func (r *rig) get(id core.InstanceID) *core.Instance {
	r.t.Helper()
	i, ok := r.m.state.Instance(id)
	if !ok {
		r.t.Fatalf("instance %s is gone", id)
	}
	return i
}

func (r *rig) isExpunged(id core.InstanceID) bool {
	_, ok := r.m.state.Instance(id)
	return !ok
}

func (r *rig) ids(spec core.PathID) (out []core.InstanceID) {
	for i := range r.m.state.InstancesOf(spec) {
		out = append(out, i.ID)
	}
	return out
}

// deployRunning deploys an app and brings all its instances up on agent a.
func (r *rig) deployRunning(text string) []core.InstanceID {
	r.t.Helper()
	r.put(text)
	return r.launchAndRun(testApp(r.t, text).ID, "a")
}

// deployOnTwoAgents deploys an app and brings its instances up on the agents a and a2, because safe mode ignores a single agent.
func (r *rig) deployOnTwoAgents(text string) []core.InstanceID {
	r.t.Helper()
	r.put(text)
	r.sendOffers(r.offerOf("a"), r.offerOf("a2"))
	return r.launchAndRun(testApp(r.t, text).ID, "a")
}

// launchAndRun launches the waiting instances of a spec on an agent and reports them as running.
func (r *rig) launchAndRun(spec core.PathID, agent string) []core.InstanceID {
	r.t.Helper()
	r.offerUntilUnused(agent)
	for _, id := range r.ids(spec) {
		if r.get(id).Condition == core.Provisioned {
			for _, t := range r.get(id).Tasks {
				r.status(id, "TASK_RUNNING", ofTask(t.ID))
			}
		}
	}
	return r.ids(spec)
}

func kills(b *Batch) (out []core.TaskID) {
	for c := range b.AllCalls() {
		if k, ok := c.(offers.Kill); ok {
			out = append(out, k.TaskID)
		}
	}
	return out
}

func acks(b *Batch) (n int) {
	for c := range b.AllCalls() {
		if _, ok := c.(offers.Acknowledge); ok {
			n++
		}
	}
	return n
}

// launches lists the tasks launched in a batch.
func launches(b *Batch) (out []core.TaskID) {
	for c := range b.AllCalls() {
		a, ok := c.(offers.Accept)
		if !ok {
			continue
		}
		for _, op := range a.Operations {
			if op.Launch != nil {
				out = append(out, core.TaskID(op.Launch.TaskID))
			}
			if op.LaunchGroup != nil {
				for _, t := range op.LaunchGroup.Tasks {
					out = append(out, core.TaskID(t.TaskID))
				}
			}
		}
	}
	return out
}

// eventTypes returns the types of a batch's events in order.
func eventTypes(b *Batch) (out []string) {
	for _, n := range b.Events {
		out = append(out, n.Type)
	}
	return out
}

func hasEvent(b *Batch, kind string) bool { return slices.Contains(eventTypes(b), kind) }

// calls lists the calls of one type.
func calls[C offers.Call](b *Batch) (out []C) {
	for c := range b.AllCalls() {
		if x, ok := c.(C); ok {
			out = append(out, x)
		}
	}
	return out
}

// testPod builds a pod from JSON with Marathon's defaults.
func testPod(t testing.TB, text string) *core.Pod {
	p := &core.Pod{Role: "*", Scaling: core.PodScaling{Kind: "fixed", Instances: 1},
		ExecutorResources: core.ExecutorResources{CPUs: 0.1, Mem: 32, Disk: 10},
		Networks:          []core.Network{{Mode: core.NetworkHost}},
		Scheduling: core.PodScheduling{Backoff: core.PodBackoff{Backoff: 1, BackoffFactor: 1.15, MaxLaunchDelay: 300},
			Upgrade:       core.PodUpgrade{MinimumHealthCapacity: 1, MaximumOverCapacity: 1},
			KillSelection: core.YoungestFirst}}
	if err := json.Unmarshal([]byte(text), p); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return p
}
