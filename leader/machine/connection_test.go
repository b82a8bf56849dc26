package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// TestEnginesAreIsolated checks that losing one engine does not affect the offers, kills or tasks of another, and that
// each engine receives only its own calls.
func TestEnginesAreIsolated(t *testing.T) {
	const other = core.Engine("other")
	r := newRig(t, func(c *Config) {
		c.Offers.Engines, c.MinReviveMs = []offers.Engine{{Name: core.Mesos}, {Name: other}}, 0
	})
	callsTo := func(b *Batch, e core.Engine) (out []offers.Call) {
		for _, to := range b.Calls {
			if to.Engine == e {
				out = append(out, to.Calls...)
			}
		}
		return out
	}
	from := func(e core.Engine, ev offers.Event) *Batch { return r.do(EngineEvent{Engine: e, Event: ev}) }
	offer := func(e core.Engine, agent string) *Batch {
		o := r.offerOf(agent)
		o.Agent.Engine = e
		return from(e, offers.ResourceOffers{Offers: []offers.Offer{o}})
	}
	for _, e := range []core.Engine{core.Mesos, other} {
		b := from(e, offers.Subscribed{FrameworkID: "fw-" + e.String(), MasterURL: "http://" + e.String()})
		if len(callsTo(b, e)) == 0 {
			t.Fatalf("no calls were sent to %s", e)
		}
		if got := r.m.state.Connection(e).FrameworkID; got != "fw-"+e.String() {
			t.Errorf("framework %q of %s", got, e)
		}
	}
	r.put(`{"id":"/web","cpus":1,"mem":1,"instances":2,"constraints":[["@engine","UNIQUE"]]}`)
	for _, e := range []core.Engine{core.Mesos, other} {
		b := offer(e, "agent-"+e.String())
		if len(launches(b)) == 0 || len(callsTo(b, e)) == 0 {
			t.Fatalf("no task was launched on %s: %+v", e, b.Calls)
		}
		for i := range r.m.state.InstancesOf("/web") {
			if i.Agent != nil && i.Agent.Engine == e {
				from(e, offers.StatusUpdate{TaskID: i.Tasks[0].ID, AgentID: i.Agent.ID, State: "TASK_RUNNING",
					Timestamp: r.now})
			}
		}
	}
	held := r.offerOf("agent-other")
	held.Agent.Engine = other
	r.m.Step(r.now, EngineEvent{Engine: other, Event: offers.ResourceOffers{Offers: []offers.Offer{held}}}, &Batch{})
	if b := from(core.Mesos, offers.Disconnected{Reason: "gone"}); len(callsTo(b, other)) != 1 {
		t.Errorf("calls = %+v, want one response to the connected engine's offer", b.Calls)
	}
	_, b := r.put(`{"id":"/web","cpus":1,"mem":1,"instances":0}`)
	if kills := callsTo(b, other); len(kills) != 1 {
		t.Errorf("calls to the connected engine = %+v, want one kill", kills)
	}
	if calls := callsTo(b, core.Mesos); len(calls) > 0 {
		t.Errorf("calls to the disconnected engine = %+v, want none", calls)
	}
	r.put(`{"id":"/more","cpus":1,"mem":1,"labels":{"STADION_ENGINE":"other"}}`)
	if b := offer(other, "agent-other"); len(launches(b)) != 1 {
		t.Errorf("calls = %+v, want one launch on the connected engine", b.Calls)
	}
	b = from(core.Mesos, offers.Subscribed{FrameworkID: "fw-mesos"})
	for _, c := range callsTo(b, core.Mesos) {
		if rec, ok := c.(offers.Reconcile); ok {
			for _, ref := range rec.Tasks {
				if ref.AgentID != "S-agent-mesos" {
					t.Errorf("Mesos was sent a reconciliation for a task on %s, want only its own agent", ref.AgentID)
				}
			}
		}
	}
	b.add(offer(core.Mesos, "agent-mesos")) // the offer shows that the master knows our agents
	if kills := killsIn(callsTo(b, core.Mesos)); kills != 1 {
		t.Errorf("%d kills once the engine is back", kills)
	}
	if kills := killsIn(callsTo(b, other)); kills != 0 {
		t.Errorf("%d kills are repeated to the other engine", kills)
	}
}

func killsIn(calls []offers.Call) (n int) {
	for _, c := range calls {
		if _, ok := c.(offers.Kill); ok {
			n++
		}
	}
	return n
}

// TestMove checks that changing an app's engine label causes a rolling upgrade, which starts instances on the new
// engine before it stops the old ones (K-21). Changing the default engine restarts nothing, but later launches use the
// new default (K-20).
func TestMove(t *testing.T) {
	const other = core.Engine("other")
	r := newRig(t, func(c *Config) { c.Offers.Engines = []offers.Engine{{Name: core.Mesos}, {Name: other}} })
	there := r.agent("there")
	there.Engine = other
	subscribe := func() {
		r.do(EngineEvent{Engine: other, Event: offers.Subscribed{FrameworkID: "fw-other"}})
		r.m.confirmMaster(r.m.connection(other))
	}
	subscribe()
	offer := func() { // sends an offer from each engine
		r.offer("here")
		r.do(EngineEvent{Engine: other, Event: offers.ResourceOffers{Offers: []offers.Offer{r.offerOf("there")}}})
	}
	run := func() (mesos, others int) {
		offer()
		for i := range r.m.state.InstancesOf("/web") {
			if i.Condition == core.Provisioned {
				r.do(EngineEvent{Engine: i.Agent.Engine, Event: offers.StatusUpdate{TaskID: i.Tasks[0].ID,
					AgentID: i.Agent.ID, State: "TASK_RUNNING", Timestamp: r.now}})
			}
		}
		for i := range r.m.state.InstancesOf("/web") {
			switch {
			case i.Condition != core.Running || i.Goal != core.GoalRunning:
			case i.Agent.Engine == core.Mesos:
				mesos++
			default:
				others++
			}
		}
		return mesos, others
	}
	r.put(`{"id":"/web","instances":3,"backoffSeconds":0}`)
	if mesos, others := run(); mesos != 3 || others != 0 {
		t.Fatalf("%d on Mesos, %d on the other engine", mesos, others)
	}
	r.cfg.Offers.DefaultEngine = other
	r.crash()
	subscribe()
	r.wait(10 * time.Minute)
	if mesos, others := run(); mesos != 3 || others != 0 {
		t.Errorf("after another default: %d on Mesos, %d on the other engine", mesos, others)
	}
	r.status(r.ids("/web")[0], "TASK_FAILED")
	if mesos, others := run(); mesos != 2 || others != 1 {
		t.Errorf("after a failure: %d on Mesos, %d on the other engine", mesos, others)
	}
	if res, _ := r.put(`{"id":"/web","instances":3,"backoffSeconds":0,"labels":{"STADION_ENGINE":"other"}}`); res.Deployment == "" {
		t.Error("no deployment moves the app")
	}
	for range 20 {
		mesos, others := run()
		if mesos+others < 3 {
			t.Fatalf("only %d serve while the app moves", mesos+others)
		}
		for i := range r.m.state.InstancesOf("/web") {
			if i.Goal != core.GoalRunning {
				r.do(EngineEvent{Engine: i.Agent.Engine, Event: offers.StatusUpdate{TaskID: i.Tasks[0].ID,
					AgentID: i.Agent.ID, State: "TASK_KILLED", Timestamp: r.now}})
			}
		}
		r.wait(time.Second)
	}
	if mesos, others := run(); mesos != 0 || others != 3 {
		t.Errorf("in the end: %d on Mesos, %d on the other engine", mesos, others)
	}
}
