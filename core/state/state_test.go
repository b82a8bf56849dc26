package state

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"stadion/core"
)

var specs = []core.PathID{"/a", "/a/b", "/a.b", "/a-b", "/g/c", "/a.instance-00000003"}

func drawInstance(t *rapid.T, n int) *core.Instance {
	spec := rapid.SampledFrom(specs).Draw(t, "spec")
	i := &core.Instance{ID: core.NewInstanceID(spec, fmt.Sprintf("%08d", n)), Spec: spec, Role: "*", Version: 1,
		Goal:      core.Goal(rapid.IntRange(0, 2).Draw(t, "goal")),
		Condition: core.Condition(rapid.IntRange(0, 14).Draw(t, "condition"))}
	if rapid.Bool().Draw(t, "launched") {
		i.Agent, i.Incarnation = &core.AgentInfo{ID: "S", Host: "h"}, 1
		task := core.Task{ID: i.ID.TaskID(core.AppContainer, 1), Condition: i.Condition}
		if rapid.Bool().Draw(t, "reported") {
			task.Status = &core.TaskStatus{State: rapid.SampledFrom([]core.TaskState{"TASK_STAGING", "TASK_RUNNING",
				"TASK_KILLING"}).Draw(t, "state")}
		}
		i.Tasks = []core.Task{task}
	}
	return i
}

// TestCountersMatchRecount checks after random changes that the counters match a recount and that the waiting set holds exactly
// the scheduled instances. Specs whose names share a prefix must be kept apart.
func TestCountersMatchRecount(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		held := map[core.InstanceID]*core.Instance{}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			i := drawInstance(t, rapid.IntRange(0, 8).Draw(t, "n"))
			switch rapid.IntRange(0, 3).Draw(t, "deed") {
			case 0:
				s.RemoveInstance(i.ID)
				delete(held, i.ID)
			case 1:
				s.PutHealth(i.ID, &HealthResults{Results: []HealthResult{{Reported: true,
					Alive: rapid.Bool().Draw(t, "alive")}}})
			default:
				s.PutInstance(i)
				held[i.ID] = i
			}
		}
		fresh := New()
		for _, i := range held {
			fresh.PutInstance(i)
			fresh.PutHealth(i.ID, s.Health(i.ID))
		}
		for _, id := range specs {
			if got, want := s.Counts(id), fresh.Counts(id); got != want {
				t.Fatalf("%s: counts = %+v, want the recomputed %+v", id, got, want)
			}
			n, waiting := 0, 0
			for i := range s.InstancesOf(id) {
				n++
				if i.Spec != id {
					t.Fatalf("%s lists an instance of %s", id, i.Spec)
				}
				if i.IsScheduled() {
					waiting++
				}
			}
			if n != s.Counts(id).Instances || waiting != len(slices.Collect(s.WaitingOf(id))) {
				t.Fatalf("%s: %d instances and %d waiting differ from the indexes", id, n, waiting)
			}
		}
	})
}

// TestSnapshotsAreImmutable checks that later changes never affect a snapshot.
func TestSnapshotsAreImmutable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		var snaps []*Snapshot
		var texts []string
		show := func(v *View) (out string) {
			for i := range v.Instances() {
				out += fmt.Sprintf("%s %s %s;", i.ID, i.Goal, i.Condition)
			}
			return out + fmt.Sprint(v.Counts("/a"), v.WaitingCount())
		}
		for k := range rapid.IntRange(1, 20).Draw(t, "steps") {
			i := drawInstance(t, rapid.IntRange(0, 8).Draw(t, "n"))
			if rapid.Bool().Draw(t, "remove") {
				s.RemoveInstance(i.ID)
			} else {
				s.PutInstance(i)
			}
			snap := s.Snapshot(uint64(k), 1, 0)
			snaps, texts = append(snaps, snap), append(texts, show(&snap.View))
		}
		for k, snap := range snaps {
			if got := show(&snap.View); got != texts[k] {
				t.Fatalf("snapshot %d changed from %s to %s", k, texts[k], got)
			}
		}
	})
}

// TestJournal checks that each changed row is written once with its last value, that derived rows are not written, and
// that the writes rebuild the state (I13).
func TestJournal(t *testing.T) {
	s := New()
	waiting := &core.Instance{ID: core.NewInstanceID("/a", "1"), Spec: "/a"}
	s.PutInstance(waiting)
	if w := s.Flush(); len(w) != 0 {
		t.Fatalf("an instance without agent was written: %v", w)
	}
	placed := waiting.Clone()
	placed.Agent, placed.Incarnation, placed.Condition = &core.AgentInfo{ID: "S"}, 1, core.Provisioned
	s.PutInstance(placed)
	running := placed.Clone()
	running.Condition = core.Running
	s.PutInstance(running)
	cmd := "x"
	app := &core.App{ID: "/a", Version: 5, Cmd: &cmd, PortDefinitions: []core.PortDefinition{{Port: 10000}}}
	s.PutSpec(app)
	s.PutDeployment(&core.Deployment{ID: "d",
		Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionScale, Spec: "/a"}}}}})
	s.PutFailure(&core.TaskFailure{AppID: "/a"})
	s.SetFrameworkID(core.Mesos, "fw")
	s.SetLastAlive(running.ID, true)
	s.SetRoot(&core.RootVersion{Version: 5, Specs: []core.SpecChange{{ID: "/a", To: 5}}})
	writes := s.Flush()
	again := New()
	for _, w := range writes {
		if w.Table == TableInstance && w.Value.(*core.Instance).Condition != core.Running {
			t.Errorf("the last value of a row does not win: %+v", w)
		}
		if err := again.Load(w); err != nil {
			t.Fatal(err)
		}
	}
	if broken := again.FinishLoad(); len(broken) > 0 {
		t.Fatalf("broken: %v", broken)
	}
	if d, ok := again.DeploymentOf("/a"); !ok || d.ID != "d" || again.Connection(core.Mesos).FrameworkID != "fw" ||
		again.TreeVersion() != 5 || !again.ServicePortUsed(10000) || again.Counts("/a").Instances != 1 {
		t.Error("the loaded state differs")
	}
	if got, want := len(again.DurableRows()), len(s.DurableRows()); got != want {
		t.Errorf("%d durable rows after loading, %d before", got, want)
	}
	s.RemoveDeployment("d")
	s.RemoveInstance(running.ID)
	s.RemoveSpec("/a")
	if _, ok := s.DeploymentOf("/a"); ok || s.ServicePortUsed(10000) {
		t.Error("a removed deployment still holds its spec, or a removed app its port")
	}
	for _, w := range s.Flush() {
		if w.Value != nil {
			t.Errorf("expected only deletions, got %+v", w)
		}
	}
}

// TestJournalOmitsTransientRows checks that a deployment that starts and completes within one batch writes no row, while one
// that was already stored is deleted (I21).
func TestJournalOmitsTransientRows(t *testing.T) {
	names := func(s *State) (out []string) {
		if n, writes := s.PendingRows(), s.Flush(); n == len(writes) {
			for _, w := range writes {
				out = append(out, fmt.Sprintf("%s %s %t", w.Table, w.Key, w.Value != nil))
			}
			return out
		}
		return []string{"Pending is not what Flush yields"}
	}
	d := func(id string, step int) *core.Deployment { return &core.Deployment{ID: id, CurrentStep: step} }
	s := New()
	s.PutDeployment(d("short", 1))
	s.SetFrameworkID(core.Mesos, "fw")
	s.PutDeployment(d("long", 1))
	s.PutDeployment(d("short", 2))
	s.RemoveDeployment("short")
	s.PutDeployment(d("again", 1))
	s.RemoveDeployment("again")
	s.PutDeployment(d("again", 1))
	if got := names(s); !slices.Equal(got, []string{"framework mesos true", "deployments long true",
		"deployments again true"}) {
		t.Errorf("first batch: %q", got)
	}
	s.PutDeployment(d("long", 2))
	s.RemoveDeployment("long")
	s.RemoveDeployment("again")
	if got := names(s); !slices.Equal(got, []string{"deployments long false", "deployments again false"}) {
		t.Errorf("second batch: %q", got)
	}
	s.PutDeployment(d("short", 1))
	s.RemoveDeployment("short")
	if got := names(s); len(got) != 0 {
		t.Errorf("third batch: %q", got)
	}
}

// TestMissingVersion checks that a spec whose current version is missing falls back to its newest stored version. If
// there is none, the spec is left out of the tree and reported (F14).
func TestMissingVersion(t *testing.T) {
	s := New()
	for _, w := range []Write{{TableSpec, "/a", core.Timestamp(9)},
		{TableVersion, "", &core.App{ID: "/a", Version: 7}}, {TableSpec, "/b", core.Timestamp(9)}} {
		if err := s.Load(w); err != nil {
			t.Fatal(err)
		}
	}
	if broken := s.FinishLoad(); !slices.Equal(broken, []core.PathID{"/a", "/b"}) {
		t.Errorf("reported %v", broken)
	}
	if a, ok := s.Spec("/a"); !ok || a.SpecVersion() != 7 {
		t.Error("the newest stored version of /a is not used")
	}
	if _, ok := s.Spec("/b"); ok {
		t.Error("/b has no version and is in the tree")
	}
}

// TestRootAt checks that an earlier tree is reconstructed by undoing the later updates (D-22).
func TestRootAt(t *testing.T) {
	s := New()
	put := func(v core.Timestamp, id core.PathID, from core.Timestamp) {
		s.PutSpec(&core.App{ID: id, Version: v})
		s.SetRoot(&core.RootVersion{Version: v, Specs: []core.SpecChange{{ID: id, From: from, To: v}}})
	}
	put(1, "/a", 0)
	put(2, "/b", 0)
	put(3, "/a", 1)
	s.RemoveSpec("/b")
	s.SetRoot(&core.RootVersion{Version: 4, Specs: []core.SpecChange{{ID: "/b", From: 2}}})
	for version, want := range map[core.Timestamp]string{1: "/a@1 ", 2: "/a@1 /b@2 ", 3: "/a@3 /b@2 ", 4: "/a@3 "} {
		tree, ok := s.RootAt(version)
		if !ok {
			t.Fatalf("version %d is unknown", version)
		}
		got := ""
		for spec := range tree.SpecsBelow(core.Root) {
			got += fmt.Sprintf("%s@%d ", spec.SpecID(), spec.SpecVersion())
		}
		if got != want {
			t.Errorf("at %d: %s, wanted %s", version, got, want)
		}
	}
	if _, ok := s.RootAt(99); ok {
		t.Error("an unknown version has a tree")
	}
}

// TestFreeServicePort checks that the index of free ports agrees with a linear search after random changes.
func TestFreeServicePort(t *testing.T) {
	const from, to = 100, 120
	rnd := rand.New(rand.NewPCG(1, 2))
	s, used := New(), map[core.PathID]int{}
	s.WatchServicePorts(from)
	for n := range 2000 {
		id := core.PathID(fmt.Sprintf("/a%d", rnd.IntN(to-from)))
		if _, has := used[id]; has && rnd.IntN(2) == 0 {
			s.RemoveSpec(id)
			delete(used, id)
		} else {
			used[id] = from - 2 + rnd.IntN(to-from)
			s.PutSpec(&core.App{ID: id, Version: core.Timestamp(n + 1),
				PortDefinitions: []core.PortDefinition{{Port: used[id]}}})
		}
		taken := map[int]bool{}
		for _, p := range used {
			taken[p] = true
		}
		for _, at := range []int{from, from + rnd.IntN(to-from)} {
			want := at
			for taken[want] {
				want++
			}
			if got := s.Snapshot(1, 1, 1).FreeServicePort(at); got != want {
				t.Fatalf("step %d: free from %d is %d, want %d of %v", n, at, got, want, taken)
			}
		}
	}
}

// TestSnapshotCopiesEveryMap checks that Snapshot omits no map. An omitted map would appear empty to all readers.
func TestSnapshotCopiesEveryMap(t *testing.T) {
	seen := 0
	var walk func(path string, v reflect.Value)
	walk = func(path string, v reflect.Value) {
		if strings.HasSuffix(v.Type().PkgPath(), "/ordered") {
			if seen++; v.IsZero() { // Even the copy of an empty map is not the zero value.
				t.Errorf("%s is not copied", path)
			}
		} else if v.Kind() == reflect.Struct {
			for field, value := range v.Fields() {
				walk(path+"."+field.Name, value)
			}
		}
	}
	if walk("View", reflect.ValueOf(New().Snapshot(1, 1, 1).View)); seen == 0 {
		t.Error("no maps found")
	}
}

func TestForgetOldestRootKeepsTheShownVersion(t *testing.T) {
	s := New()
	s.SetRoot(&core.RootVersion{Version: 1})
	s.SetRoot(&core.RootVersion{Version: 2, Amends: 1, Specs: []core.SpecChange{{ID: "/a", To: 2}}})
	for s.ForgetOldestRoot() {
		if got := s.VisibleVersion(2); got != 1 {
			t.Fatalf("ShownVersion(2) = %d, want 1", got)
		}
	}
}
