package deployments

import (
	"slices"

	"stadion/core"
)

// RemainingMove returns the part of a move that continues when the given changes supersede the move. It returns nil if
// the changes affect every spec that the move acts on. The caller must set the ID of the result.
//
// The result stores no engine for groups and jobs, because they move only together with all apps and pods.
func RemainingMove(d *core.Deployment, changes []core.SpecChange) *core.Deployment {
	isChanged := make(map[core.PathID]bool, len(changes))
	for _, c := range changes {
		isChanged[c.ID] = true
	}
	rest := remainder(d, func(id core.PathID) bool { return !isChanged[id] })
	if rest != nil {
		rest.Move = &core.Move{WatchMs: d.Move.WatchMs, TimeoutMs: d.Move.TimeoutMs}
	}
	return rest
}

// RemainingReleases returns the part of a canceled deployment that must continue, or nil if there is none. Waiting
// canaries always continue, and so do the steps behind them. If a change of other specs replaced the deployment, the
// releases for which those steps wait continue too, as do the releases with a rollback policy, because nothing else would
// roll them back. Specs that another deployment holds never continue. The caller must set the ID of the result.
func RemainingReleases(d *core.Deployment, current Cluster, isReplaced bool) *core.Deployment {
	taken := make(map[core.PathID]bool, len(d.Specs))
	for _, c := range d.Specs {
		_, taken[c.ID] = current.DeploymentOf(c.ID)
	}
	waiting := behindCanaries(d, current, taken)
	continues := make(map[core.PathID]bool, len(d.Specs))
	for _, c := range d.Specs {
		spec, exists := current.Spec(c.ID)
		if !exists || taken[c.ID] {
			continue
		}
		isUnchanged := spec.SpecVersionInfo().IsUpToDate(c.To) && !slices.Contains(d.Autoscaled, c.ID)
		continues[c.ID] = core.UnpromotedCanary(spec) != nil || waiting[c.ID] ||
			isReplaced && isUnchanged && (len(waiting) > 0 || isPausedRemainder(d) || IsProtected(d, spec))
	}
	rest := remainder(d, func(id core.PathID) bool { return continues[id] })
	if rest != nil {
		rest.KillRequested = nil
		rest.IsCanceled = true
	}
	return rest
}

// remainder returns a copy of a deployment that is restricted to the specs that continue, or nil if it would have no
// action. The specs keep their order, and the current step is the first one that has not finished.
func remainder(d *core.Deployment, continues func(core.PathID) bool) *core.Deployment {
	rest := *d
	rest.Steps = nil
	rest.CurrentStep = 1
	rest.Groups = nil
	rest.Specs = slices.DeleteFunc(slices.Clone(d.Specs), func(c core.SpecChange) bool { return !continues(c.ID) })
	for n, step := range d.Steps {
		actions := slices.DeleteFunc(slices.Clone(step.Actions), func(a core.Action) bool { return !continues(a.Spec) })
		if len(actions) == 0 {
			continue
		}
		rest.Steps = append(rest.Steps, core.Step{Actions: actions})
		if n+1 < d.CurrentStep {
			rest.CurrentStep++
		}
	}
	if len(rest.Steps) == 0 {
		return nil
	}
	rest.CurrentStep = min(rest.CurrentStep, len(rest.Steps))
	return &rest
}
