package dryrun

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestSpecIndexEqualsFullSearch(t *testing.T) {
	keysOf := func(spec core.RunSpec) []string { return spec.(*core.App).Args }
	x := NewSpecIndex(keysOf)

	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		randomKey := func() string { return fmt.Sprint(random.IntN(4)) }
		st := state.New()
		var views []*state.View

		for step := range 200 {
			if id := core.PathID("/app" + randomKey()); random.IntN(3) == 0 {
				st.RemoveSpec(id)
			} else {
				st.PutSpec(&core.App{ID: id, Version: core.Timestamp(step + 1), Args: []string{randomKey(), randomKey()}})
			}
			views = append(views, &st.Snapshot(1, 1, 1).View)

			view, key := views[max(0, step-random.IntN(4))], randomKey()
			var want []core.PathID
			for spec := range view.SpecsBelow(core.Root) {
				if slices.Contains(keysOf(spec), key) {
					want = append(want, spec.SpecID())
				}
			}
			if got := x.Find(view, key); !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d: find(%s) = %v, want %v", seed, step, key, got, want)
			}
		}
	}

	if x.Find(&state.New().View, ""); len(x.byID)+len(x.byKey) > 0 {
		t.Errorf("the index of an empty state has %v and %v", x.byID, x.byKey)
	}
}
