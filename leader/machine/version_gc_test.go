package machine

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
)

// TestRetention checks that a timer deletes old versions without a deployment (D-22, I19). A version is kept while the
// tree, a deployment, an instance or a retained root refers to it.
func TestRetention(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxVersions = 3 })
	pinned := r.deployRunning(`{"id":"/pinned"}`)[0] // its instance keeps running the first version
	first := r.get(pinned).Version
	kept, _ := r.put(`{"id":"/still"}`)
	var versions []core.Timestamp
	for n := range 10 {
		r.now += 1000
		app := testApp(t, fmt.Sprintf(`{"id":"/pinned","instances":%d}`, n+2))
		res, _ := r.change(core.Change{Put: []core.RunSpec{app}, Force: true})
		versions = append(versions, res.Version)
	}
	r.put(`{"id":"/gone"}`)
	r.change(core.Change{Remove: []core.PathID{"/gone"}, Force: true})
	for range 4 {
		r.now += 1000
		r.change(core.Change{Restart: []core.PathID{"/still"}, Force: true})
	}
	r.wait(6 * time.Minute)
	roots := 0
	for range r.m.state.Roots() {
		roots++
	}
	if roots != 3 {
		t.Errorf("%d roots", roots)
	}
	has := func(id core.PathID, v core.Timestamp) bool { _, ok := r.m.state.SpecAt(id, v); return ok }
	if !has("/pinned", first) {
		t.Error("the version of an instance is dropped (c)")
	}
	for n, v := range versions {
		running := false
		for _, id := range r.ids("/pinned") {
			running = running || r.get(id).Version == v
		}
		if want := n >= len(versions)-3 || running; has("/pinned", v) != want {
			t.Errorf("version %d: %v, want %v", n, has("/pinned", v), want)
		}
	}
	if n := len(r.m.state.SpecVersions("/gone")); n != 1 { // kept so that the app can be restored (U-24)
		t.Errorf("%d versions of a removed spec", n)
	}
	if has("/still", kept.Version) {
		t.Error("an unreferenced old version was not deleted")
	}
	for root := range r.m.state.Roots() { // every retained root must be complete
		tree, ok := r.m.state.RootAt(root.Version)
		if !ok {
			t.Fatal("a kept root cannot be shown")
		}
		for s := range tree.SpecsBelow(core.Root) {
			if s == nil {
				t.Errorf("root %v lacks a spec", root.Version)
			}
		}
		if _, ok := tree.Spec("/still"); !ok {
			t.Errorf("root %v lacks /still", root.Version)
		}
	}
	r.crash() // the stored state must still load
	if s, ok := r.m.specFor(r.get(pinned)); !ok || s.SpecVersion() != first {
		t.Errorf("spec of the pinned instance = %v, want the first version", s)
	}
}

// TestRetentionAfterWrites checks that a busy server deletes old versions without waiting for the timer (D-22).
func TestRetentionAfterWrites(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxVersions = 3 })
	for n := range 120 {
		r.now += 10
		r.change(core.Change{Put: []core.RunSpec{testApp(t, fmt.Sprintf(`{"id":"/web","instances":%d}`, n%2))},
			Force: true})
	}
	if n := len(r.m.state.SpecVersions("/web")); n > 30 {
		t.Errorf("%d versions", n)
	}
}

// agedSpecs returns the specs that the next retention run would examine.
func (r *rig) agedSpecs() (all []core.PathID) {
	for id, ok := r.m.state.NextGarbage(); ok; id, ok = r.m.state.NextGarbage() {
		all = append(all, id)
	}
	for _, id := range all {
		r.m.state.RequeueGarbage(id)
	}
	return all
}

// TestRetentionExaminesOnlyChangedSpecs checks that a retention run examines only the specs that changed since the previous run,
// and yields to other work after a limited number of them.
func TestRetentionExaminesOnlyChangedSpecs(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxVersions, c.MaxRows = 3, 1<<20 })
	var many []core.RunSpec
	for n := range 2*gcSpecsPerBatch + 10 {
		many = append(many, testApp(t, fmt.Sprintf(`{"id":"/many/app-%d","instances":0}`, n)))
	}
	r.change(core.Change{Put: many})
	due := r.m.budget.gc.startedAt + gcIntervalMs
	for left := len(many); r.m.budget.gc.startedAt < due || left > 0; {
		at, _ := r.m.NextTimer()
		r.now = at
		r.do(Tick{})
		n := len(r.agedSpecs())
		if left-n > gcSpecsPerBatch {
			t.Fatalf("collected %d specs in one batch, want at most gcSpecsPerBatch", left-n)
		}
		left = n
	}
	r.put(`{"id":"/many/app-7","instances":0,"cmd":"other"}`)
	if aged := r.agedSpecs(); len(aged) != 1 || aged[0] != "/many/app-7" {
		t.Errorf("the next run would check %d specs: %.3v; want only /many/app-7", len(aged), aged)
	}
	r.crash() // a new leader must examine all specs
	if n := len(r.agedSpecs()); n != len(many) {
		t.Errorf("after loading: %d of %d specs", n, len(many))
	}
}

// BenchmarkRetention measures the cost of one change, including its share of the retention runs, with few and with many
// apps.
func BenchmarkRetention(b *testing.B) {
	for _, apps := range []int{100, 10_000} {
		b.Run(fmt.Sprint(apps), func(b *testing.B) {
			r := newRig(b, func(c *Config) { c.MaxVersions, c.MaxRows = 3, 1<<20 })
			var many []core.RunSpec
			for n := range apps {
				many = append(many, testApp(b, fmt.Sprintf(`{"id":"/many/app-%d","instances":0}`, n)))
			}
			r.change(core.Change{Put: many})
			r.wait(6 * time.Minute)
			b.ResetTimer()
			for n := range b.N {
				r.now += 10
				r.put(fmt.Sprintf(`{"id":"/many/app-7","instances":0,"cmd":"v%d"}`, n))
			}
		})
	}
}
