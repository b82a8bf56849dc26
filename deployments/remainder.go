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

	rest := Restrict(d, func(id core.PathID) bool { return !isChanged[id] })
	if len(rest.Steps) == 0 {
		return nil
	}

	rest.Move = &core.Move{}
	return rest
}

// Remaining returns the part of a deployment that continues when a newer change takes over some of its specs. It may have no steps.
// A plain upgrade is dropped from the result if it depends on an unfinished spec that was taken over. Only a release can wait for a
// spec in another deployment, so the upgrade would start too early. The caller must set the ID.
func Remaining(d *core.Deployment, current Cluster, isTaken, isUnfinished func(core.PathID) bool) *core.Deployment {
	waitsFor := nearestDependencies(current, func(id core.PathID) bool { return isTaken(id) && isUnfinished(id) })
	mayFail := make(map[core.PathID]bool) // by cohort
	for _, c := range d.Specs {
		if c.Cohort != "" && isUnfinished(c.ID) && !isTaken(c.ID) {
			mayFail[c.Cohort] = true
		}
	}

	return Restrict(d, func(id core.PathID) bool {
		// A deferred removal requires the success of the whole deployment.
		c, _ := d.ChangeOf(id)
		if isTaken(id) || c.IsDeferred {
			return false
		}

		// A finished spec stays in the deployment while another member of its cohort can still fail, so that both are rolled back.
		// The exception is an autoscaled spec, because repeating its action would reset the autoscaler's count.
		if !isUnfinished(id) {
			return mayFail[c.Cohort] && !slices.Contains(d.Autoscaled, id)
		}

		isPlainUpgrade := current.Release(id) == nil && !d.Kind.GoesBack()
		return !isPlainUpgrade || len(waitsFor(id)) == 0
	})
}

// Restrict returns a copy of a deployment that is restricted to the specs that continue. It may have no
// steps. The specs keep their order, and the current step is the first one that has not finished.
func Restrict(d *core.Deployment, continues func(core.PathID) bool) *core.Deployment {
	return partition(d, 1, func(id core.PathID) (int, bool) { return 0, continues(id) })[0]
}

// partition returns count copies of a deployment, each restricted as Restrict describes. The function partOf returns the index of a
// spec's copy, or false to omit the spec. It takes a single pass, because the scheduler divides large plans into hundreds of parts.
func partition(d *core.Deployment, count int, partOf func(core.PathID) (int, bool)) []*core.Deployment {
	parts := make([]*core.Deployment, count)
	for n := range parts {
		part := *d
		part.Specs = d.Specs[:0:0]
		part.Steps = nil
		part.CurrentStep = 1
		part.Groups = nil
		parts[n] = &part
	}

	for _, c := range d.Specs {
		if n, isKept := partOf(c.ID); isKept {
			parts[n].Specs = append(parts[n].Specs, c)
		}
	}

	for index, step := range d.Steps {
		actions := make([][]core.Action, count) // by part
		for _, a := range step.Actions {
			if n, isKept := partOf(a.Spec); isKept {
				actions[n] = append(actions[n], a)
			}
		}

		for n, part := range parts {
			if len(actions[n]) == 0 {
				continue
			}
			part.Steps = append(part.Steps, core.Step{Actions: actions[n]})
			if index+1 < d.CurrentStep {
				part.CurrentStep++
			}
		}
	}

	for _, part := range parts {
		part.CurrentStep = min(part.CurrentStep, len(part.Steps))
	}
	return parts
}
