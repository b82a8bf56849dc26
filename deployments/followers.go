package deployments

import (
	"maps"
	"slices"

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

// FollowersToPause returns the Followers that wait in a paused deployment after a change has replaced d. Unless the change is a
// rollback, it omits those that neither canaries nor a rollback policy protect, because Marathon abandons them.
func FollowersToPause(d *core.Deployment, tree core.Tree, taken map[core.PathID]bool, isRollback bool) map[core.PathID]bool {
	followers := Followers(d, tree, taken)
	wasHeld := behindCanaries(d, tree, nil)
	maps.DeleteFunc(followers, func(id core.PathID, _ bool) bool {
		spec, _ := tree.Spec(id)
		return !isRollback && !wasHeld[id] && core.UnpromotedCanary(spec) == nil && !IsProtected(d, spec)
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

// checkReleaseOrder rejects a plan that would upgrade a spec ahead of a dependency whose new version may still be withdrawn.
// The two releases belong together if they share a deployment, or if the change repeats the dependency's definition.
func (p *preparer) checkReleaseOrder(steps []core.Step) error {
	if p.change.Rollback || len(p.change.Replaces) > 0 || p.change.Move != nil {
		return nil
	}
	pending := p.pendingReleases(steps)
	if len(pending) == 0 {
		return nil
	}
	sets := &dependentSets{tree: p.target, parent: pending, reached: make(map[core.PathID]core.PathID)}
	for _, id := range slices.Sorted(maps.Keys(SpecsIn(steps))) {
		s, exists := p.target.Spec(id)
		if !exists || s.InstanceCount() == 0 || CountOutdated(s, p.current.InstancesOf(id)) == 0 {
			continue
		}
		dependency := sets.visit(id)
		if dependency == "" {
			continue
		}
		remedy := "change " + string(id) + " in a request of its own"
		if _, isHeld := p.current.DeploymentOf(id); isHeld {
			remedy = "roll back " + string(id) + " first"
		}
		return core.Errorf(core.Conflict, "this change would release a new version of %s before that of its dependency %s; "+
			"finish the dependency's release, or %s", id, dependency, remedy)
	}
	return nil
}

// pendingReleases returns the related specs outside a plan that wait for a promotion or may be rolled back automatically. It
// maps each ID to itself, as dependentSets requires.
func (p *preparer) pendingReleases(steps []core.Step) map[core.PathID]core.PathID {
	planned := SpecsIn(steps)
	related := slices.Collect(maps.Keys(p.unchanged))
	isListed := make(map[string]bool) // by deployment ID
	for id := range planned {
		d, isHeld := p.current.DeploymentOf(id)
		if isHeld && !isListed[d.ID] && (p.change.Force || d.YieldsTo(p.change.By)) {
			isListed[d.ID] = true
			related = slices.AppendSeq(related, maps.Keys(SpecsIn(d.Steps)))
		}
	}
	pending := make(map[core.PathID]core.PathID)
	for _, id := range related {
		d, isHeld := p.current.DeploymentOf(id)
		s, exists := p.target.Spec(id)
		if !isHeld || !exists || planned[id] {
			continue
		}
		a, _ := d.CurrentActionOn(id)
		isUnfinished := a.Kind == core.ActionRestart || CountOutdated(s, p.current.InstancesOf(id)) > 0
		if core.UnpromotedCanary(s) != nil || isUnfinished && IsProtected(d, s) {
			pending[id] = id
		}
	}
	return pending
}
