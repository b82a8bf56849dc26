package deployments

import (
	"fmt"
	"testing"

	"stadion/core"
)

// The parts stay in memory while they run, so each must not keep an array with the size of the whole plan.
func TestSeparateAllocatesOnlyForTheSpecsOfEachPart(t *testing.T) {
	const apps = 4 * MaxParts
	var ch core.Change
	for n := range apps {
		ch.Put = append(ch.Put, &core.App{ID: core.PathID(fmt.Sprint("/app", n)), Instances: 1})
	}
	tree, u := change(t, newTree(), ch, 1)

	parts := Separate(&core.Deployment{Steps: u.Steps, Specs: u.Changes}, tree)
	if len(parts) != MaxParts {
		t.Fatalf("got %d parts, want %d", len(parts), MaxParts)
	}

	const size = apps / MaxParts
	for n, part := range parts {
		if len(part.Specs) != size || cap(part.Specs) > 2*size {
			t.Fatalf("part %d has %d specs and room for %d, want %d specs", n, len(part.Specs), cap(part.Specs), size)
		}
		for _, step := range part.Steps {
			if len(step.Actions) != size || cap(step.Actions) > 2*size {
				t.Fatalf("a step of part %d has %d actions and room for %d, want %d", n, len(step.Actions), cap(step.Actions), size)
			}
		}
	}
}
