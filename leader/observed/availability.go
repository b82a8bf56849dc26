package observed

import (
	"cmp"
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// AvailabilityOf decides whether an instance may serve. The instance is Available if it runs and passes its checks, Lapsed if it
// did so earlier, and Unproven otherwise. The decision rests on stored results, so it survives a failover and the end of a
// deployment. An unreachable instance keeps its last availability.
func AvailabilityOf(cluster *state.View, i *core.Instance) core.Availability {
	return availabilityOf(cluster, cluster.SpecOf, i)
}

func availabilityOf(cluster *state.View, specOf func(*core.Instance) (core.RunSpec, bool), i *core.Instance) core.Availability {
	wasRunning := i.Condition.IsUnreachable() && i.ActiveSince != 0
	isUp := i.Condition == core.Running || wasRunning
	switch {
	case isUp && isReady(specOf, i) && passesHealthChecks(cluster, specOf, i):
		return core.Available
	case i.WasAvailable:
		return core.Lapsed
	}
	return core.Unproven
}

// Verdict is the leader's decision about the traffic of one instance.
type Verdict struct {
	Availability core.Availability
	IsCanary     bool // the instance runs the candidate that waits for promotion
	IsUnpromoted bool // the instance runs that candidate, or one that was replaced or rolled back
	IsWithheld   bool // the instance is unpromoted and has the weight 0, so it must not serve whatever its availability
}

// Verdicts yields the launched instances of an app or pod, sorted by ID, each with its verdict.
func Verdicts(cluster *state.View, id core.PathID) iter.Seq2[*core.Instance, Verdict] {
	return func(yield func(*core.Instance, Verdict) bool) {
		specOf := cachedSpecOf(cluster)
		byVersion := make(map[core.Timestamp]Verdict)

		for i := range cluster.InstancesOf(id) {
			if !i.IsLaunched() || i.Agent == nil || len(i.Tasks) == 0 {
				continue
			}

			verdict, isKnown := byVersion[i.Version]
			if !isKnown {
				verdict = releaseVerdict(cluster, i)
				byVersion[i.Version] = verdict
			}

			verdict.Availability = availabilityOf(cluster, specOf, i)
			if !yield(i, verdict) {
				return
			}
		}
	}
}

// IsWithheld returns Verdict.IsWithheld for an instance.
func IsWithheld(cluster *state.View, i *core.Instance) bool {
	return releaseVerdict(cluster, i).IsWithheld
}

// releaseVerdict returns the part of a verdict that depends only on the instance's version.
func releaseVerdict(cluster *state.View, i *core.Instance) (v Verdict) {
	current, exists := cluster.Spec(i.Spec)
	if !exists {
		return v
	}

	release := cluster.Release(i.Spec)
	weight := release.CanaryWeight()
	if current.SpecVersionInfo().IsUpToDate(i.Version) {
		v.IsCanary = release.NeedsPromotion()
		v.IsUnpromoted = v.IsCanary
	} else if own, _ := cluster.SpecAt(i.Spec, i.Version); cluster.IsUnpromoted(own) {
		v.IsUnpromoted = true
		if !release.NeedsPromotion() {
			weight = lastAbandonedWeight(cluster, current)
		}
	}

	v.IsWithheld = v.IsUnpromoted && weight != nil && *weight == 0
	return v
}

// RouteDefinition returns the definition that governs the hosts, ports and access restrictions of all instances of a spec, given
// its current definition. The stable version governs until a release has ended. A plain upgrade may never finish, so its definition
// governs as soon as a new instance works at its first launch, or no old instance is left. A halted one needs the latter.
func RouteDefinition(cluster *state.View, current core.RunSpec) core.RunSpec {
	id := current.SpecID()
	stable := cmp.Or(Fallback(cluster, id), current)
	if stable.SpecVersion() == current.SpecVersion() || cluster.Release(id) != nil {
		return stable
	}

	routed := current
	isHalted := cluster.HaltOf(id) != nil
	info := current.SpecVersionInfo()
	specOf := cachedSpecOf(cluster)
	for i := range cluster.InstancesOf(id) {
		if i.Goal != core.GoalRunning {
			continue
		}
		if !info.IsUpToDate(i.Version) {
			routed = stable
			continue
		}

		// Every upgrade relaunches a resident instance, so its relaunch does not indicate a failure.
		hasWorked := i.IsLaunched() && availabilityOf(cluster, specOf, i) != core.Unproven
		if hasWorked && !isHalted && (i.Reservation != nil || !i.IsRelaunched) {
			return current
		}
	}
	return routed
}

// ReadinessResults returns the readiness results that Marathon's API shows for an app. These cover only the instances
// that the current step of a deployment waits for, although every launch is checked.
func ReadinessResults(cluster *state.View, id core.PathID) (results []state.Readiness) {
	d, isDeploying := cluster.HolderOf(id)
	if !isDeploying {
		d, isDeploying = cluster.DeploymentOf(id) // The app has finished its part, but the step may continue.
	}
	current, exists := cluster.Spec(id)
	if !isDeploying || !exists {
		return nil
	}
	if !current.HasReadinessChecks() && !core.PromotedVersion(cluster, current).HasReadinessChecks() {
		return nil
	}

	a, isCurrent := d.CurrentActionOn(id)
	if !isCurrent {
		return nil
	}

	target := actionTarget(cluster, a)
	specOf := cachedSpecOf(cluster)
	for i := range cluster.InstancesOf(id) {
		if len(i.Tasks) == 0 {
			continue
		}

		isOfAction := a.CountsTowardTarget(target, i) || i.Version == current.SpecVersion() || i.Version == a.Version
		isStableReplacement := cluster.Release(id).NeedsPromotion() && i.Tasks[0].StagedAt >= d.StartedAt
		if !isOfAction && !isStableReplacement {
			continue
		}

		spec, _ := specOf(i)
		app, isApp := spec.(*core.App)
		if r, hasResult := cluster.Readiness(i.Tasks[0].ID); hasResult {
			results = append(results, r)
		} else if i.IsReady && isApp && app.HasReadinessChecks() { // The check passed in an earlier term.
			results = append(results, state.Readiness{Name: app.ReadinessChecks[0].Name, Task: i.Tasks[0].ID, Instance: i.ID, Ready: true})
		}
	}
	return results
}

// HasFailedCheck reports whether a health check of a launched instance is failing. A check without a result is not failing.
func HasFailedCheck(v *state.View, i *core.Instance, now core.Timestamp) bool {
	if !i.IsLaunched() {
		return false
	}

	if i.Healthy == core.Unhealthy {
		// Mesos applies the grace period itself. On Kubernetes, a container is not ready until its first probe has passed.
		spec, _ := v.SpecOf(i)
		graceEnd := i.ActiveSince + 1000*core.Timestamp(core.LongestGraceSeconds(spec))
		if i.Agent.Engine == core.Mesos || i.WasAvailable || now >= graceEnd {
			return true
		}
	}

	health := v.Health(i.ID)
	return health != nil && slices.ContainsFunc(health.Results, isUnhealthy)
}

// isUnhealthy reports whether a check result makes its instance Unhealthy. During the grace period, only an HTTP error
// status from the app counts, because a refused connection or a timeout is normal while an app is starting. So are the
// statuses 502 to 504, with which an app or its proxy reports that it is not available yet.
func isUnhealthy(r state.HealthResult) bool {
	status := r.GraceCause[:min(len(r.GraceCause), 3)]
	isError := "400" <= status && status <= "599" && !slices.Contains([]string{"502", "503", "504"}, status)
	return !r.Alive && (r.LastFailure != 0 || isError)
}
