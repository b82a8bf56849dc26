package state

import (
	"stadion/core"
	"stadion/core/ordered"
)

// A deployment locks all of its specs until it ends, as in Marathon. It holds a spec only until that spec has finished
// its part. A spec that is locked but not held is maintained like any other spec, and the autoscaler may start a second
// deployment, which then holds it.

// DeploymentOf returns the deployment that locks a spec, so that a user's change of the spec conflicts with it. The spec
// may have finished its part of that deployment.
func (v *View) DeploymentOf(spec core.PathID) (*core.Deployment, bool) {
	if id, hasFinished := ordered.Get(&v.finished, spec); hasFinished {
		return ordered.Get(&v.deployments, id)
	}
	return v.HolderOf(spec)
}

// HolderOf returns the deployment that still has work to do on a spec, in its current step or in a later one.
func (v *View) HolderOf(spec core.PathID) (*core.Deployment, bool) {
	id, isHeld := ordered.Get(&v.locks, spec)
	if !isHeld {
		return nil, false
	}
	return ordered.Get(&v.deployments, id)
}

// DeploymentAgainstAutoscaler returns the deployment that an automatic scaling of a spec conflicts with. That is the holder of
// the spec, or a move that locks it, because the engine of the spec is not final until the move has ended.
func (v *View) DeploymentAgainstAutoscaler(spec core.PathID) (*core.Deployment, bool) {
	if d, isLocked := v.DeploymentOf(spec); isLocked && d.Move != nil {
		return d, true
	}
	return v.HolderOf(spec)
}

// AwaitsRemoval reports whether a running deployment will remove a spec from the tree once its other steps have succeeded.
func (v *View) AwaitsRemoval(spec core.PathID) bool {
	d, isHeld := v.HolderOf(spec)
	if !isHeld {
		return false
	}

	c, _ := d.ChangeOf(spec)
	return c.IsDeferred
}

// HasFinished reports whether a spec has finished its part of a running deployment.
func (v *View) HasFinished(d *core.Deployment, spec core.PathID) bool {
	id, _ := ordered.Get(&v.finished, spec)
	return id == d.ID
}

// FinishSpec records that the last action of a deployment on a spec is complete, so that the deployment no longer holds
// the spec. The record is volatile. A removal holds its specs to the end, because its result becomes final only then.
func (s *State) FinishSpec(d *core.Deployment, last core.Action) {
	if last.Kind == core.ActionStop || len(d.Specs) == 1 || s.HasFinished(d, last.Spec) {
		return
	}

	if holder, _ := ordered.Get(&s.locks, last.Spec); holder == d.ID {
		ordered.Delete(&s.locks, last.Spec)
	}
	ordered.Put(&s.finished, last.Spec, d.ID)
	s.markChanged(last.Spec)
}

// lockSpecs locks the specs of a deployment that was stored or loaded.
func (s *State) lockSpecs(d *core.Deployment) {
	for _, id := range d.Autoscaled {
		s.FinishSpec(d, core.Action{Kind: core.ActionScale, Spec: id})
	}

	// Later steps come first, so that a spec with remaining work is already held when its earlier actions are visited.
	for n := len(d.Steps); n >= 1; n-- {
		for _, a := range d.Steps[n-1].Actions {
			if n == d.CurrentStep || n == d.CurrentStep-1 {
				s.markChanged(a.Spec) // The API shows readiness results only during the spec's step.
			}

			if holder, _ := ordered.Get(&s.locks, a.Spec); holder == d.ID {
				continue
			}
			if n < d.CurrentStep {
				s.FinishSpec(d, a)
			}
			if !s.HasFinished(d, a.Spec) {
				ordered.Put(&s.locks, a.Spec, d.ID)
				s.markChanged(a.Spec)
			}
		}
	}
}

// unlockSpecs releases the locks that a removed deployment still has.
func (s *State) unlockSpecs(d *core.Deployment) {
	for _, a := range d.AffectedSpecs() {
		if holder, _ := ordered.Get(&s.locks, a.Spec); holder == d.ID {
			ordered.Delete(&s.locks, a.Spec)
			s.markChanged(a.Spec)
		}
		if s.HasFinished(d, a.Spec) {
			ordered.Delete(&s.finished, a.Spec)
			s.markChanged(a.Spec)
		}
	}
}
