package observed

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// AvailabilityOf decides whether an instance may serve. All its evidence is stored, so the decision depends neither on
// a deployment nor on the leader's term. An unreachable instance keeps its last availability.
func AvailabilityOf(st *state.View, i *core.Instance) core.Availability {
	return availabilityOf(st, st.SpecOf, i)
}

func availabilityOf(st *state.View, specOf func(*core.Instance) (core.RunSpec, bool), i *core.Instance) core.Availability {
	isUp := i.Condition == core.Running || i.Condition.IsUnreachable() && i.ActiveSince != 0
	switch {
	case isUp && isReady(specOf, i) && passesHealthChecks(st, specOf, i):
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
func Verdicts(st *state.View, id core.PathID) iter.Seq2[*core.Instance, Verdict] {
	return func(yield func(*core.Instance, Verdict) bool) {
		specOf := cachedSpecOf(st)
		byVersion := make(map[core.Timestamp]Verdict)
		for i := range st.InstancesOf(id) {
			if !i.IsLaunched() || i.Agent == nil || len(i.Tasks) == 0 {
				continue
			}
			verdict, isKnown := byVersion[i.Version]
			if !isKnown {
				verdict = releaseVerdict(st, i)
				byVersion[i.Version] = verdict
			}
			verdict.Availability = availabilityOf(st, specOf, i)
			if !yield(i, verdict) {
				return
			}
		}
	}
}

// releaseVerdict returns the part of a verdict that depends only on the instance's version.
func releaseVerdict(st *state.View, i *core.Instance) (v Verdict) {
	current, exists := st.Spec(i.Spec)
	if !exists {
		return v
	}
	canary := core.UnpromotedCanary(current)
	if current.SpecVersionInfo().IsUpToDate(i.Version) {
		v.IsCanary = canary != nil
		v.IsUnpromoted = v.IsCanary
	} else if own, _ := st.SpecAt(i.Spec, i.Version); core.UnpromotedCanary(own) != nil {
		v.IsUnpromoted = true
		if canary == nil {
			canary = lastWithdrawnCanary(st, current)
		}
	}
	v.IsWithheld = v.IsUnpromoted && canary.Weight != nil && *canary.Weight == 0
	return v
}

// RouteDefinition returns the definition that governs the hosts, ports and access restrictions of all instances of a
// spec, given its current definition. That is the newest released version whose configuration runs on an instance that
// has passed its checks. Neither a candidate nor a release that never works can therefore change a route. If there is no
// such instance, the result is the stable version.
//
// A version that crashes can pass its checks first. The oldest working version therefore keeps the routes against
// instances that have been relaunched, and against a release that may still be rolled back automatically.
func RouteDefinition(st *state.View, current core.RunSpec) core.RunSpec {
	info := current.SpecVersionInfo()
	isReleased := core.UnpromotedCanary(current) == nil
	d, isHeld := st.HolderOf(current.SpecID())
	mayRollBack := isHeld && info.Canary == nil && deployments.IsProtected(d, current)
	specOf := cachedSpecOf(st)
	var proven []core.Timestamp
	var oldest *core.Instance
	for i := range st.InstancesOf(current.SpecID()) {
		if i.Goal != core.GoalRunning || !i.IsLaunched() || slices.Contains(proven, i.Version) ||
			availabilityOf(st, specOf, i) == core.Unproven {
			continue
		}
		if oldest == nil || i.Version < oldest.Version {
			oldest = i
		}
		isRelaunched := deployments.IsRelaunched(i) && i.Reservation == nil // An upgrade reuses an instance that has a reservation.
		if mayRollBack || isRelaunched {
			continue
		}
		if isReleased && info.IsUpToDate(i.Version) {
			return current
		}
		proven = append(proven, i.Version)
	}
	if oldest == nil {
		return core.StableOf(st, current)
	}
	if isReleased && info.IsUpToDate(oldest.Version) {
		return current
	}
	proven = append(proven, oldest.Version)
	for _, spec := range slices.Backward(st.SpecVersions(current.SpecID())) {
		runsSpec := func(v core.Timestamp) bool { return v <= spec.SpecVersion() && spec.SpecVersionInfo().IsUpToDate(v) }
		if core.UnpromotedCanary(spec) == nil && spec.IsPod() == current.IsPod() && slices.ContainsFunc(proven, runsSpec) {
			return spec
		}
	}
	return core.StableOf(st, current)
}

// ReadinessResults returns the readiness results that Marathon's API shows for an app. These cover only the instances
// that the current step of a deployment waits for, although every launch is checked.
func ReadinessResults(st *state.View, id core.PathID) (results []state.Readiness) {
	d, isDeploying := st.HolderOf(id)
	if !isDeploying {
		d, isDeploying = st.DeploymentOf(id) // The app has finished its part, but the step may continue.
	}
	current, exists := st.Spec(id)
	if !isDeploying || !exists || !current.HasReadinessChecks() && !core.StableOf(st, current).HasReadinessChecks() {
		return nil
	}
	a, isCurrent := d.CurrentActionOn(id)
	if !isCurrent {
		return nil
	}
	target := ActionTarget(st, id, a.Version)
	specOf := cachedSpecOf(st)
	for i := range st.InstancesOf(id) {
		if len(i.Tasks) == 0 {
			continue
		}
		isStableReplacement := core.UnpromotedCanary(current) != nil && i.Tasks[0].StagedAt >= d.StartedAt
		if !a.CountsTowardTarget(target, i) && i.Version != current.SpecVersion() && !isStableReplacement {
			continue
		}
		spec, _ := specOf(i)
		app, isApp := spec.(*core.App)
		if r, hasResult := st.Readiness(i.Tasks[0].ID); hasResult {
			results = append(results, r)
		} else if i.IsReady && isApp && app.HasReadinessChecks() { // The check passed in an earlier term.
			results = append(results, state.Readiness{Name: app.ReadinessChecks[0].Name, Task: i.Tasks[0].ID, Instance: i.ID, Ready: true})
		}
	}
	return results
}
