package ownership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

// changeRandomly applies one write that may affect the held versions of a few apps.
func changeRandomly(random *rand.Rand, st *state.State) {
	id := core.PathID(fmt.Sprintf("/%c/web%d", 'a'+random.IntN(2), random.IntN(2)))
	version := func() core.Timestamp { return core.Timestamp(random.IntN(5)) }
	deployment := fmt.Sprint("d", random.IntN(2))
	instance := core.NewInstanceID(id, fmt.Sprint("0ab6b7c1-9a3b-11ea-8d8e-00000000000", random.IntN(2)))

	app := newApp(id, fmt.Sprintf("0_VHOST=h%d.example|port=1000%d|1_PORT=2000%d", random.IntN(4), random.IntN(4), random.IntN(4)))
	app.Version = 1 + version()
	app.VersionInfo = &core.VersionInfo{LastConfigChangeAt: app.Version}
	current, exists := st.Spec(id)

	writes := []func(){
		func() { st.PutSpec(app) },
		func() { st.RemoveSpec(id) },
		func() {
			if !exists || current.SpecVersion() != app.Version {
				st.PutVersion(app)
			}
		},
		func() { st.DropVersion(id, app.Version) },
		func() { st.PutStable(id, core.StableVersions{Stable: version()}) },
		func() {
			st.PutRelease(id, &core.Release{Baseline: core.Baseline{Fallback: version()}, Canary: &core.Canary{Count: 1}})
		},
		func() { st.PutRelease(id, nil) },
		func() {
			change := core.SpecChange{ID: id, From: version(), To: version(), Undo: &core.Baseline{Fallback: version()}}
			st.PutDeployment(&core.Deployment{ID: deployment, Specs: []core.SpecChange{change}})
		},
		func() { st.RemoveDeployment(deployment) },
		func() {
			goal := []core.Goal{core.GoalRunning, core.GoalStopped}[random.IntN(2)]
			st.PutInstance(&core.Instance{ID: instance, Spec: id, Version: 1 + version()/2, Goal: goal, Condition: core.Scheduled})
		},
		func() { st.RemoveInstance(instance) },
		func() { st.SetOutdated(id, random.IntN(2)) },
	}
	writes[random.IntN(len(writes))]()
}

// contentsFor updates an index, and describes all of its tables.
func contentsFor(x *Index, view *state.View) string {
	lines := []string{fmt.Sprint(x.ReservedPorts(view, nil))}
	for id, holders := range x.holders {
		for _, h := range holders {
			lines = append(lines, fmt.Sprintf("%s %p %t", id, h.spec, h.isCurrent))
		}
	}
	for name, table := range map[string]buckets{"key": x.byKey, "enclosed": x.enclosed} {
		for key, bucket := range table {
			for h, claims := range bucket {
				lines = append(lines, fmt.Sprintf("%s %s %p %d", name, key, h.spec, len(claims)))
			}
		}
	}

	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// Requests read older and newer snapshots in any order, and the scheduler reads its writable state.
func TestUpdatedIndexEqualsNewIndex(t *testing.T) {
	var x Index
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 0))
		st := state.New()
		views := []*state.View{&st.View}

		for step := range 300 {
			for range 1 + random.IntN(2) {
				changeRandomly(random, st)
			}
			views = append(views, &st.Snapshot(1, 1, 1).View)

			view := views[[]int{0, len(views) - 1, len(views) - 1, random.IntN(len(views))}[random.IntN(4)]]
			if got, want := contentsFor(&x, view), contentsFor(&Index{}, view); got != want {
				t.Fatalf("seed %d, step %d: the index has\n%s\nwant\n%s", seed, step, got, want)
			}
		}
	}
}
