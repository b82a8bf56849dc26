package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// GivesWay reports whether a running deployment succeeds early instead of blocking a change. It does so if it waits only for
// instances whose kills Stadion has postponed by default, because Marathon may have finished by now, and scripts rely on its
// timing.
//
// For example, a script scales an app down, sleeps for two seconds and scales it up. The first deployment is still in its kill
// delay of five seconds, so the second request would otherwise get a 409.
func GivesWay(cluster *state.View, now core.Timestamp, d *core.Deployment, ch core.Change) bool {
	// Controllers retry after a conflict, and a deployment that is being undone has not succeeded.
	isUndone := ch.Kind == core.ChangeRevert || slices.Contains(ch.Replaces, d.ID)
	if ch.By.IsAutomatic() || isUndone {
		return false
	}

	// A deployment that deletes a spec with data finishes early only if that data would be destroyed in any case. The data can
	// survive in two ways. A forced change or a rollback cancels the unfinished deletion, which saves the volumes. Or the deletion
	// keeps the volumes as orphans, and a new app cannot reuse them while their tasks still run.
	mayKeepData := func(i *core.Instance) bool {
		isRescued := ch.Force || ch.Kind.GoesBack()
		return i.HoldsData() && (isRescued || !d.DestroyRequest.Destroys(i))
	}
	for _, a := range d.AffectedSpecs() {
		if a.Kind == core.ActionStop && hasInstance(cluster, a.Spec, mayKeepData) {
			return false
		}
	}

	// Unlike IsStepPostponed, this check also passes if no postponed kill remains. The last instance may have terminated in the same
	// batch of events as the request, before the deployment could finish.
	if d.IsMove() || !isStepDoneWithoutDelays(cluster, now, d) {
		return false
	}

	// The later steps must have nothing to do, as in the rollback of apps that had not been upgraded yet.
	hasWork := func(a core.Action) bool { return a.Kind == core.ActionStop || !isDoneWithoutDelays(cluster, now, d, a) }
	return !slices.ContainsFunc(d.Steps[d.CurrentStep:], func(s core.Step) bool { return slices.ContainsFunc(s.Actions, hasWork) })
}

// IsStepPostponed reports whether the current step of a deployment waits for postponed kills, and for nothing else.
func IsStepPostponed(cluster *state.View, now core.Timestamp, d *core.Deployment) bool {
	hasPostponedStop := func(a core.Action) bool {
		return cluster.Counts(a.Spec).Terminating > 0 && hasInstance(cluster, a.Spec, isStoppingLate)
	}
	return slices.ContainsFunc(d.CurrentActions(), hasPostponedStop) && isStepDoneWithoutDelays(cluster, now, d)
}

// isStepDoneWithoutDelays reports whether isDoneWithoutDelays holds for all unfinished actions of a deployment's current step.
func isStepDoneWithoutDelays(cluster *state.View, now core.Timestamp, d *core.Deployment) bool {
	for _, a := range d.CurrentActions() {
		if !cluster.HasFinished(d, a.Spec) && !isDoneWithoutDelays(cluster, now, d, a) {
			return false
		}
	}
	return true
}

// isDoneWithoutDelays reports whether an action would be complete if the instances with postponed kills had terminated.
func isDoneWithoutDelays(cluster *state.View, now core.Timestamp, d *core.Deployment, a core.Action) bool {
	// Success must not be reported while a release can still be rolled back, or while a stale gateway knows only the old instances.
	if cluster.Release(a.Spec) != nil || len(KeptForGateways(cluster, a.Spec)) > 0 {
		return false
	}

	// An inherited instance may run another configuration, so even an action that is not a restart may still have to replace it.
	if hasInstance(cluster, a.Spec, func(i *core.Instance) bool { return i.IsInherited && i.Goal == core.GoalRunning }) {
		return false
	}

	view := ActionView(cluster, now, a, d)
	view.Instances = slices.DeleteFunc(view.Instances, isStoppingLate)
	return deployments.Next(a, view).Done
}

// isStoppingLate reports whether an instance is stopping for good, and terminates later than it would under Marathon.
func isStoppingLate(i *core.Instance) bool {
	return i.IsKillPostponed && i.Goal != core.GoalRunning && i.IsTerminating()
}

// ReportedCounts returns the counters of a spec as Marathon's API shows them. A task that Marathon would already have killed counts
// neither as running nor as healthy, because scripts compare these numbers with the instance count.
func ReportedCounts(cluster *state.View, id core.PathID) state.Counts {
	counts := cluster.Counts(id)
	if counts.Terminating == 0 {
		return counts
	}

	// Users may reach only these instances, so the counts must not suggest that the upgrade is over.
	kept := KeptForGateways(cluster, id)

	for i := range cluster.InstancesOf(id) {
		_, isKept := slices.BinarySearch(kept, i.ID)
		isWithdrawn := i.IsKillAnnounced || (i.IsKillUrgent && !isKept)
		if i.IsKillPostponed && isWithdrawn {
			own := cluster.CountsOf(i)
			counts.Running -= own.Running
			counts.Healthy -= own.Healthy
		}
	}
	return counts
}

// hasInstance reports whether an instance of a spec satisfies a predicate.
func hasInstance(cluster *state.View, id core.PathID, matches func(*core.Instance) bool) bool {
	for i := range cluster.InstancesOf(id) {
		if matches(i) {
			return true
		}
	}
	return false
}
