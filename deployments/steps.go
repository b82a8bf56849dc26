package deployments

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
)

// planSteps computes the plan. It first stops the removed specs, in reverse order of their old dependencies. One step
// then starts all new specs. Finally, each dependency layer of the target tree gets one step, from the lowest layer up.
// The actions of a step are sorted by ID, and empty steps are omitted.
func (p *preparer) planSteps(deps *layerResolver) ([]core.Step, error) {
	oldDeps := newLayerResolver(p.current)
	stops, layers := make(map[int][]core.Action), make(map[int][]core.Action)
	var starts []core.Action
	add := func(kind core.ActionKind, s core.RunSpec) error {
		if core.UnpromotedCanary(s) != nil {
			if p.joinsRelease(kind, s) {
				return nil
			}
			kind = core.ActionRestart
		}
		if kind != core.ActionRestart && s.InstanceCount() > 0 && CountOutdated(s, p.current.InstancesOf(s.SpecID())) > 0 {
			kind = core.ActionRestart // finish an upgrade that was abandoned
		}
		if kind == "" {
			return nil
		}
		n, err := deps.specLayer(s)
		layers[n] = append(layers[n], core.Action{Kind: kind, Spec: s.SpecID(), Pod: s.IsPod(),
			Version: s.SpecVersion()})
		return err
	}
	for _, id := range p.target.specIDs {
		old, had := p.current.Spec(id)
		s := p.target.specs[id]
		if s == nil {
			n, err := oldDeps.specLayer(old)
			if err != nil {
				n = 1 // a stored dependency cycle must not prevent its own removal
			}
			stops[n] = append(stops[n], core.Action{Kind: core.ActionStop, Spec: id, Pod: old.IsPod()})
			continue
		}
		kind := core.ActionScale
		if had {
			kind = actionFor(old, s)
		} else {
			starts = append(starts, core.Action{Kind: core.ActionStart, Spec: id, Pod: s.IsPod(),
				Version: s.SpecVersion()})
		}
		if err := add(kind, s); err != nil {
			return nil, err
		}
	}
	// A rollback needs an action for every spec that it restores, even if the spec is unchanged, in order to take over
	// the spec's lock from the reverted deployment. A change that replaces a deployment needs such actions for the same
	// reason. A scale action to the current count is harmless, because it only starts missing instances and stops
	// surplus instances.
	takesOver := p.planTakeover(appendLayers(appendLayers(nil, stops, true), layers, false))
	for id, s := range p.unchanged {
		if _, changed := p.target.specs[id]; changed {
			continue
		}
		kind := core.ActionKind("")
		d, held := p.current.DeploymentOf(id)
		if p.change.Rollback || held && takesOver(d, s) {
			kind = core.ActionScale
		} else if held {
			continue // repeating a definition that is being deployed is not a conflict
		}
		if err := add(kind, s); err != nil {
			return nil, err
		}
	}
	out := appendLayers(nil, stops, true)
	if len(starts) > 0 {
		out = append(out, core.Step{Actions: starts})
	}
	return appendLayers(out, layers, false), nil
}

// planTakeover returns a function that reports whether a change with the given steps takes over a deployment's work on a
// spec that the change repeats. The fix for a failing spec can then replace a deployment in which other specs wait for it.
//
// A return to an earlier version leaves two kinds of work to RemainingReleases: protected releases, because it is never rolled
// back itself, and deployments whose later steps still wait for a promotion.
func (p *preparer) planTakeover(steps []core.Step) func(*core.Deployment, core.RunSpec) bool {
	taken := SpecsIn(steps)
	conflicts := Conflicts(steps, p.current.DeploymentOf)
	decisions := make(map[string]bool) // by deployment ID
	return func(d *core.Deployment, s core.RunSpec) bool {
		isReturn := slices.Contains(p.change.Replaces, d.ID)
		_, isDecided := decisions[d.ID]
		switch {
		case isDecided:
		case isReturn:
			decisions[d.ID] = len(behindCanaries(d, p.current, taken)) == 0
		case slices.Contains(conflicts, d.ID):
			decisions[d.ID] = p.change.Separately || len(FollowersToPause(d, p.current, taken, false)) > 0
		}
		return decisions[d.ID] && (!isReturn || !IsProtected(d, s))
	}
}

// actionFor returns the action for a spec that exists in both the current and the target tree, or "" if none is needed.
// If a change requires neither a restart nor scaling, it needs no action and affects only later launches.
func actionFor(old, s core.RunSpec) core.ActionKind {
	switch {
	case s.SpecVersionInfo().LastConfigChangeAt != old.SpecVersionInfo().LastConfigChangeAt:
		if s.InstanceCount() == 0 {
			return core.ActionScale
		}
		return core.ActionRestart
	case s.InstanceCount() != old.InstanceCount():
		return core.ActionScale
	}
	return ""
}

func appendLayers(out []core.Step, layers map[int][]core.Action, reverse bool) []core.Step {
	order := slices.Sorted(maps.Keys(layers))
	if reverse {
		slices.Reverse(order)
	}
	for _, n := range order {
		actions := layers[n]
		slices.SortFunc(actions, func(a, b core.Action) int { return cmp.Compare(a.Spec, b.Spec) })
		out = append(out, core.Step{Actions: actions})
	}
	return out
}

// Conflicts returns the sorted IDs of the running deployments that hold a lock on any spec in the steps. The holder
// function returns the deployment that has locked a spec. Changes to groups never conflict, and neither does a plan
// without steps.
func Conflicts(steps []core.Step, holder func(core.PathID) (*core.Deployment, bool)) []string {
	var out []string
	for _, s := range steps {
		for _, a := range s.Actions {
			if d, held := holder(a.Spec); held && !slices.Contains(out, d.ID) {
				out = append(out, d.ID)
			}
		}
	}
	slices.Sort(out)
	return out
}
