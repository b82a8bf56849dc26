package store

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store/etcdtest"
)

// historyReadCounter counts the rows of definitions that a store reads.
type historyReadCounter struct {
	backend
	rows int
}

func (c *historyReadCounter) scan(ctx context.Context, from, end string, rev int64, limit int) (page, error) {
	p, err := c.backend.scan(ctx, from, end, rev, limit)
	for _, pair := range p.pairs {
		if strings.Contains(pair.key, "/v1/"+dirApps) {
			c.rows++
		}
	}
	return p, err
}

// changeHistory adds, replaces and deletes random rows in all history tables.
func changeHistory(st *state.State, rnd *rand.Rand) {
	job := core.Workflows.Key("job")
	st.PutJob(&core.Job{Key: job, Workflow: &core.Workflow{}})
	version := func() core.Timestamp { return stamp + core.Timestamp(rnd.IntN(20)) }
	for range 60 {
		id := core.PathID(fmt.Sprint("/app", rnd.IntN(3)))
		st.DropVersion(id, version())
		st.PutSpec(app(id, version()))
		st.PutVersion(pod("/pod", version()))
		st.DropRoot(version())
		st.SetRoot(&core.RootVersion{Version: version(), Specs: []core.SpecChange{{ID: id, To: version()}}})
		st.AddEndedInstance(&core.EndedInstance{Spec: id, Tasks: []core.TaskID{"task"}})
		if rnd.IntN(2) == 0 {
			st.DropEndedInstance(id)
		}
		for range 5 {
			st.AddEndedDeployment(&core.EndedDeployment{Specs: []core.SpecChange{{ID: "/pod", From: version()}}})
		}
		run := &core.Run{ID: fmt.Sprint("run", rnd.IntN(20)), Job: job, CreatedAt: stamp, EndedAt: version() * core.Timestamp(rnd.IntN(2))}
		st.PutRun(run)
		st.PutStep(&core.StepRun{Run: run.Key(), ID: "step", State: core.StateSucceeded})
		st.PutRun(&core.Run{ID: "item", Job: job, EndedAt: run.EndedAt, Element: &core.Element{Run: run.ID, Step: "step"}})
		if rnd.IntN(3) == 0 {
			st.RemoveRun(run)
		}
		for st.HasRemovedRuns() {
			st.SweepRun()
		}
	}
}

// describeLoad returns the rows of a loaded state and the values that are derived from them.
func describeLoad(s *Store, st *state.State) map[string]any {
	out := map[string]any{"usage": st.UsageByPath(core.WholeTree), "jobs": st.JobTotals(), "roots": st.RootsSize(),
		"waiting": st.WaitingElements(core.Workflows.Key("job")), "quarantined": fmt.Sprint(s.Quarantined()), "seq": s.Seq(),
		"unknown fields": s.unknown, "parts": s.parts}
	for _, w := range st.DurableRows() {
		out[string(w.Table)+" "+w.Key] = w.Value
		if spec, ok := w.Value.(core.RunSpec); ok {
			out["referenced "+w.Key] = st.IsReferenced(spec.SpecID(), spec.SpecVersion())
		}
	}
	return out
}

func TestPreloadedStateEqualsLoadedState(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	ctx := etcdtest.Context(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	leader := New(c, createLeaderKey(t, c), Options{})
	st := load(t, leader)
	changeHistory(st, rnd)
	commit(t, leader, 1, st)

	start := func(ctx context.Context) *Preloader {
		p := NewPreloader(c, Options{})
		go p.Run(ctx, func(error) {})
		<-p.Ready()
		return p
	}
	following := start(ctx)
	interruptedCtx, interrupt := context.WithCancel(ctx)
	interrupted := start(interruptedCtx)
	interrupt()
	for seq := range uint64(4) {
		changeHistory(st, rnd)
		commit(t, leader, seq+2, st)
	}
	large := app("/large", stamp)
	for n := range MaxValueBytes / 4 {
		large.Labels[fmt.Sprint(n)] = fmt.Sprint(rnd.Uint64())
	}
	st.PutSpec(large)
	commit(t, leader, 6, st)
	for key, value := range map[string]string{
		dirApps + "broken/1":      "{",
		dirRoots + stamp.String(): fmt.Sprintf(`{"version":%q,"future":1}`, stamp),
	} {
		if _, err := c.Put(ctx, leader.root+key, value); err != nil {
			t.Fatal(err)
		}
	}
	want := describeLoad(leader, load(t, leader))

	for _, test := range []struct {
		name         string
		preloader    *Preloader
		readsHistory bool
	}{{"following", following, false}, {"already used", following, true}, {"interrupted", interrupted, true}} {
		next := New(c, createLeaderKey(t, c), Options{})
		counter := &historyReadCounter{backend: next.db}
		next.db = counter
		loaded, err := next.LoadWith(ctx, test.preloader)
		if err != nil {
			t.Fatal(err)
		}
		if (counter.rows > 0) != test.readsHistory {
			t.Errorf("%s: the new leader read %d versions", test.name, counter.rows)
		}
		got := describeLoad(next, loaded)
		if len(got) != len(want) {
			t.Errorf("%s: the state has %d entries, want %d", test.name, len(got), len(want))
		}
		for key := range want {
			if !reflect.DeepEqual(got[key], want[key]) {
				t.Errorf("%s: %s = %+v, want %+v", test.name, key, got[key], want[key])
			}
		}
	}
}

func TestIncompleteCopyIsRejected(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	ctx := etcdtest.Context(t)
	p := NewPreloader(c, Options{})
	history, err := p.read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	missed, err := c.Put(ctx, p.store.root+dirApps+"missed/1", "{}")
	if err != nil {
		t.Fatal(err)
	}
	history.rev = missed.Header.Revision
	go func() { p.requests <- missed.Header.Revision }()
	_, err = p.follow(ctx, history)
	if err == nil {
		t.Error("follow() accepted a copy that lacks a row")
	}
}
