package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

// deployOnSimulatedOffers deploys one app with the given number of instances on simulated offers, and returns their provisioned tasks.
func deployOnSimulatedOffers(b testing.TB, instances int) (*Machine, []offers.TaskRef) {
	cfg := DefaultConfig()
	cfg.MaxRows = 1 << 30
	cfg.Offers.MaxInstancesPerOffer = 1000
	m := New(cfg, state.New())
	now := core.Timestamp(1_700_000_000_000)
	step := func(ev Input) *Batch {
		out := &Batch{}
		m.Step(now, ev, out)
		m.Settle(now, out)
		for m.HasPendingWork() {
			m.Settle(now, out)
		}
		return out
	}
	step(Begin{Seed: 1})
	step(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}})
	app := testApp(b, `{"id":"/web","cpus":0.01,"mem":1}`)
	step(Request{ID: 1, Command: UpdateTree{Change: core.Change{Put: []core.RunSpec{app.WithInstances(instances)}}}})
	var refs []offers.TaskRef
	for n := 0; len(refs) < instances; n++ {
		if n > 10*instances {
			b.Fatal("the instances find no place")
		}
		now += minReconcileIntervalMs
		var list []offers.Offer
		for k := range 10 {
			id := fmt.Sprintf("S%d-%d", n, k)
			list = append(list, offers.Offer{ID: "o" + id, Agent: &core.AgentInfo{ID: id, Host: id}, Role: "*",
				Resources: []offers.Resource{
					{Name: "cpus", Value: 64}, {Name: "mem", Value: 65536},
					{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 10000, End: 20000}}}}})
		}
		for c := range step(EngineEvent{Event: offers.ResourceOffers{Offers: list}}).AllCalls() {
			if a, ok := c.(offers.Accept); ok {
				for _, op := range a.Operations {
					refs = append(refs, offers.TaskRef{TaskID: core.TaskID(op.Launch.TaskID), AgentID: a.AgentID})
				}
			}
		}
	}
	return m, refs
}

// BenchmarkStatusUpdate measures Step for one status update among 100,000 instances.
func BenchmarkStatusUpdate(b *testing.B) {
	m, refs := deployOnSimulatedOffers(b, 100_000)
	now := core.Timestamp(1_700_001_000_000)
	var events []Input // built in advance, so that only Step is measured
	for _, state := range []string{"TASK_STARTING", "TASK_RUNNING"} {
		for _, r := range refs {
			events = append(events, EngineEvent{Event: offers.StatusUpdate{TaskID: r.TaskID, AgentID: r.AgentID,
				State: core.TaskState(state), UUID: []byte("0123456789abcdef"), Timestamp: now}})
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	batch := &Batch{}
	for n := range b.N {
		m.Step(now, events[n%len(events)], batch)
		if n%100 == 99 {
			batch = &Batch{}
			m.state.Flush()
		}
	}
}

// BenchmarkLaunch measures the cost of scheduling, matching and placing one instance.
func BenchmarkLaunch(b *testing.B) {
	b.ReportAllocs()
	for range b.N {
		deployOnSimulatedOffers(b, 10_000)
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/10_000, "µs/instance")
}

// BenchmarkMassKill measures the time and the written rows per instance when 10,000 instances terminate in batches of
// 500.
func BenchmarkMassKill(b *testing.B) {
	const instances = 10_000
	rows := 0
	for range b.N {
		b.StopTimer()
		m, refs := deployOnSimulatedOffers(b, instances)
		b.StartTimer()
		for part := range slices.Chunk(refs, 500) {
			batch := &Batch{}
			for _, r := range part {
				m.Step(m.now, EngineEvent{Event: offers.StatusUpdate{TaskID: r.TaskID, AgentID: r.AgentID,
					State: "TASK_KILLED", Timestamp: m.now}}, batch)
			}
			rows += len(m.state.Flush())
		}
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/instances, "µs/instance")
	b.ReportMetric(float64(rows)/float64(b.N)/instances, "rows/instance")
}

// BenchmarkTakeOver measures a new leader with 100,000 running tasks as it begins its term, requests reconciliation and
// processes the responses. The longest loop iteration matters because all other work waits for it.
func BenchmarkTakeOver(b *testing.B) {
	const tasks, batch = 100_000, 4096
	m, refs := deployOnSimulatedOffers(b, tasks)
	now := core.Timestamp(1_700_001_000_000)
	turn := func(m *Machine, evs ...Input) (*Batch, time.Duration) {
		out, began := &Batch{}, time.Now()
		for _, ev := range evs {
			m.Step(now, ev, out)
		}
		m.Settle(now, out)
		return out, time.Since(began)
	}
	answer := func(r offers.TaskRef) Input {
		return EngineEvent{Event: offers.StatusUpdate{TaskID: r.TaskID, AgentID: r.AgentID, State: "TASK_RUNNING",
			Reason: "RECONCILIATION", Timestamp: now}}
	}
	for _, r := range refs {
		m.Step(now, answer(r), &Batch{})
	}
	rows := m.state.View.DurableRows()
	longest := map[string]time.Duration{}
	for b.Loop() {
		st := state.New()
		for _, w := range rows {
			if err := st.Load(w); err != nil {
				b.Fatal(err)
			}
		}
		st.FinishLoad()
		now += 60_000
		m := New(m.cfg, st)
		_, longest["begin-ms"] = turn(m, Begin{Seed: 1})
		asked := 0
		for evs := []Input{EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}}}; len(evs) > 0 ||
			m.HasPendingWork(); evs = nil {
			out, took := turn(m, evs...)
			longest["ask-ms"] = max(longest["ask-ms"], took)
			for c := range out.AllCalls() {
				if r, ok := c.(offers.Reconcile); ok {
					asked += len(r.Tasks)
				}
			}
		}
		if asked != tasks {
			b.Fatalf("reconciled %d tasks, want all of them", asked)
		}
		for part := range slices.Chunk(refs, batch) {
			evs := make([]Input, len(part))
			for i, r := range part {
				evs[i] = answer(r)
			}
			_, took := turn(m, evs...)
			longest["answers-ms"] = max(longest["answers-ms"], took)
		}
		if ordered.Len(&m.connections[0].reconciling.pending) > 0 {
			b.Fatalf("%d tasks are still pending reconciliation, want 0", ordered.Len(&m.connections[0].reconciling.pending))
		}
	}
	for name, d := range longest {
		b.ReportMetric(float64(d.Microseconds())/1000, name)
	}
}
