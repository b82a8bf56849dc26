package preview

import (
	"strconv"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/offers/inspect"
)

// While an instance waits, each batch searches all agents, even if none of them can be offered.
func TestSearchOfAgentsCountsAsEffort(t *testing.T) {
	const now = core.Timestamp(1_700_000_000_000)
	effortAmong := func(agents int) (effort int) {
		r := &Request{Config: machine.DefaultConfig(), Snapshot: state.New().Snapshot(1, 1, now), Now: now}
		for n := range agents {
			r.Agents = append(r.Agents, inspect.Agent{AgentInfo: &core.AgentInfo{ID: strconv.Itoa(n)}, Closed: true})
		}

		app := &core.App{ID: "/a", Cmd: new("run"), Role: "*", CPUs: 1, Mem: 32, Instances: 1}
		w := newWorld(r, []core.PathID{app.ID}, &effort)
		if err := w.submit(machine.UpdateTree{Change: core.Change{Put: []core.RunSpec{app}}}); err != nil {
			t.Fatal(err)
		}
		if w.runUntilRest(); !w.view().HasWaiting(app.ID) {
			t.Fatal("no instance waits")
		}
		return effort
	}

	if few, many := effortAmong(10), effortAmong(10_000); many < few+1000 {
		t.Errorf("effort = %d among 10 agents and %d among 10,000, want at least 1,000 more", few, many)
	}
}

func TestCanceledPreviewStops(t *testing.T) {
	const now = core.Timestamp(1_700_000_000_000)
	app := &core.App{ID: "/a", Cmd: new("run"), Role: "*", CPUs: 1, Mem: 32, Instances: 1}
	r := &Request{Config: machine.DefaultConfig(), Snapshot: state.New().Snapshot(1, 1, now), Now: now}
	effort := 0
	w := newWorld(r, []core.PathID{app.ID}, &effort)
	if err := w.submit(machine.UpdateTree{Change: core.Change{Put: []core.RunSpec{app}}}); err != nil {
		t.Fatal(err)
	}

	r.IsCanceled = func() bool { return true }
	if isAtRest := w.runUntilRest(); isAtRest || effort > 0 {
		t.Errorf("runUntilRest() = %v with the effort %d, want no batch", isAtRest, effort)
	}
}
