package deployments

import (
	"maps"

	"stadion/core"
)

// SpecsIn returns the set of specs on which the steps act.
func SpecsIn(steps []core.Step) map[core.PathID]bool {
	ids := make(map[core.PathID]bool)
	for _, step := range steps {
		for _, a := range step.Actions {
			ids[a.Spec] = true
		}
	}
	return ids
}

// behindCanaries returns the specs whose steps follow an unpromoted version. It ignores the versions of the specs in taken.
func behindCanaries(d *core.Deployment, tree core.Tree, taken map[core.PathID]bool) map[core.PathID]bool {
	for n, step := range d.Steps {
		for _, a := range step.Actions {
			if spec, _ := tree.Spec(a.Spec); core.UnpromotedCanary(spec) != nil && !taken[a.Spec] {
				return SpecsIn(d.Steps[n+1:])
			}
		}
	}
	return nil
}

// Followers returns the specs in the later steps of a running release that would start too early if a change took the given
// specs out of it. A follower depends on an unfinished spec in taken, or waits only for promotions of specs in taken. The
// tree is the one before the change.
func Followers(d *core.Deployment, tree core.Tree, taken map[core.PathID]bool) map[core.PathID]bool {
	if d.Move != nil || d.IsRecovery() || d.CurrentActions() == nil {
		return nil
	}
	sets := &dependentSets{tree: tree, parent: make(map[core.PathID]core.PathID), reached: make(map[core.PathID]core.PathID)}
	for id := range SpecsIn(d.Steps[d.CurrentStep-1:]) {
		if taken[id] {
			sets.parent[id] = id
		}
	}
	wasHeld := behindCanaries(d, tree, nil)
	staysHeld := behindCanaries(d, tree, taken)
	followers := make(map[core.PathID]bool)
	for id := range SpecsIn(d.Steps[d.CurrentStep:]) {
		spec, exists := tree.Spec(id)
		skipsPromotion := wasHeld[id] && !staysHeld[id] && core.UnpromotedCanary(spec) == nil
		if exists && !taken[id] && (skipsPromotion || sets.visit(id) != "") {
			followers[id] = true
		}
	}
	return followers
}

// FollowersToPause returns the Followers that wait in a paused deployment after a change has replaced d. It omits those that
// need a promotion of their own. Unless the change is a rollback, it also omits those that neither canaries nor a rollback
// policy protect, because Marathon abandons them.
func FollowersToPause(d *core.Deployment, tree core.Tree, taken map[core.PathID]bool, isRollback bool) map[core.PathID]bool {
	followers := Followers(d, tree, taken)
	wasHeld := behindCanaries(d, tree, nil)
	maps.DeleteFunc(followers, func(id core.PathID, _ bool) bool {
		spec, _ := tree.Spec(id)
		return core.UnpromotedCanary(spec) != nil || !isRollback && !wasHeld[id] && !IsProtected(d, spec)
	})
	return followers
}

// PausedRemainder returns a paused copy of a deployment that is restricted to the given specs, or nil if there are none. The
// caller must set the ID of the result.
func PausedRemainder(d *core.Deployment, specs map[core.PathID]bool, by core.Author, now core.Timestamp) *core.Deployment {
	rest := remainder(d, func(id core.PathID) bool { return specs[id] })
	if rest == nil {
		return nil
	}
	rest.IsCanceled = true
	rest.Rollout = &core.Rollout{Paused: true, PausedBy: by, PausedAt: now}
	if d.Rollout != nil {
		rest.Rollout.Policy = d.Rollout.Policy
	}
	return rest
}

// isPausedRemainder reports whether a deployment holds releases of a canceled deployment until a user resumes it.
func isPausedRemainder(d *core.Deployment) bool { return d.IsCanceled && d.Paused() }
