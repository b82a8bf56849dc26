package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// Candidates returns the versions that a promotion of a deployment releases, sorted by ID. These are the unpromoted
// versions in its current step. If app is set, the result is limited to that app or pod.
func Candidates(cluster *state.View, d *core.Deployment, app core.PathID) (candidates []core.RunSpec) {
	for _, a := range d.CurrentActions() {
		if app != "" && a.Spec != app {
			continue
		}
		if r := cluster.Release(a.Spec); r.Is(core.ReleaseCanary) && r.NeedsPromotion() {
			spec, _ := cluster.Spec(a.Spec)
			candidates = append(candidates, spec)
		}
	}
	return candidates
}

// HeldByCanaries returns the specs in the later steps of a deployment that need no promotion of their own, and that are
// deployed once all candidates of the current step have been promoted. They are in the order of the steps.
func HeldByCanaries(cluster *state.View, d *core.Deployment) (held []core.PathID) {
	isCandidate := func(a core.Action) bool { return cluster.Release(a.Spec).NeedsPromotion() }
	if !slices.ContainsFunc(d.CurrentActions(), isCandidate) {
		return nil
	}

	for _, step := range d.Steps[d.CurrentStep:] {
		for _, a := range step.Actions {
			if !isCandidate(a) {
				held = append(held, a.Spec)
			}
		}
		if slices.ContainsFunc(step.Actions, isCandidate) {
			break
		}
	}
	return held
}
