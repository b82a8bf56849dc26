package deployments

import (
	"cmp"
	"slices"

	"stadion/core"
)

// CanaryView is the part of a SpecView that only a spec with an unpromoted version needs. See core.Canary.
type CanaryView struct {
	core.Canary
	// IsReleased reports whether an instance counts toward the stable version.
	IsReleased func(*core.Instance) bool
	// IsDrained reports whether an instance must leave its agent.
	IsDrained func(*core.Instance) bool
}

// PlannedCanaries returns the desired number of instances of a version until it is promoted, or 0 if the version is
// released. The result is lower than the requested number if the canaries would leave no instance of the stable version.
func PlannedCanaries(spec core.RunSpec) int {
	c := core.UnpromotedCanary(spec)
	if c == nil {
		return 0
	}
	return fittingCanaries(spec, c.Count)
}

func fittingCanaries(spec core.RunSpec, requested int) int {
	if core.IsEnabledDaemon(spec) {
		return requested // The number of agents is not known in advance.
	}
	_, maxCap := strategyLimits(spec)
	return max(0, min(requested, spec.InstanceCount(), maxCap-1))
}

// OldInstancesKept returns the desired number of instances of the stable version beside the given number of canaries.
// Canaries are started as extra instances up to maximumOverCapacity. Any further canaries replace old instances.
func OldInstancesKept(spec core.RunSpec, canaries int) int {
	_, maxCap := strategyLimits(spec)
	return max(0, min(spec.InstanceCount(), maxCap-canaries))
}

// nextCanary returns the next decision for a spec whose current version has not been promoted. The decision is never
// done. It maintains two versions, each with its own count, and divides the instances into three sets:
//
//	stable      instances of released versions
//	canaries    instances of the current version
//	obsolete    canaries of an earlier candidate, and canaries on drained agents
//
// Stable instances make room for canaries only as far as the upgrade strategy's minimum health capacity allows. The
// same applies to obsolete instances, unless they would get more traffic than the weight allows. The gateway cannot
// tell the canaries of an earlier candidate from stable ones.
//
// The spec waits for promotion as soon as its canaries are available. The state of the stable instances does not
// matter, because the candidate may be the fix for them.
func nextCanary(v *SpecView) Decision {
	stable, canaries, obsolete := v.splitByRelease()
	// A candidate with fewer instances may need fewer because they are larger, so the stable version keeps its count.
	desired := max(v.Target.InstanceCount(), v.Release.Count)
	sized := v.Target.WithInstances(desired)
	isWaiting := v.Release.Is(core.ReleaseWaiting)
	if isWaiting { // The candidate has not begun, so the stable version's strategy applies.
		sized = v.Stable.WithInstances(desired)
	}
	wantCanaries := fittingCanaries(v.Target, v.Canary.Count)
	wantStable := OldInstancesKept(sized, wantCanaries)
	minHealthy, maxCap := UpgradeLimits(sized)
	r := countRollout(canaries)
	areAvailable := r.available == wantCanaries && r.updated == wantCanaries

	oldNeeded := max(0, minHealthy-min(r.available, wantCanaries)) // healthy instances that the canaries cannot replace yet
	stableCount := max(wantStable, min(countInstances(stable, isLive), oldNeeded))
	if kept := min(countInstances(stable, isLive), desired-r.available); kept > stableCount && !v.canLaunchTarget() {
		stableCount = kept
		r.progress.waiting = max(1, r.progress.waiting)
	}

	isServing := func(i *core.Instance) bool { return isLive(i) && v.isAvailable(i) }
	stableServing := countInstances(stable, isServing)
	weight := v.Canary.Weight
	mayServe := func(i *core.Instance) bool {
		return weight == nil || *weight > 0 && stableServing == 0 || v.Target.SpecVersionInfo().IsUpToDate(i.Version)
	}
	var obsoleteStops []core.InstanceID
	obsolete.Instances = slices.DeleteFunc(obsolete.Instances, func(i *core.Instance) bool {
		mustStop := i.Goal == core.GoalRunning && (!isLive(i) || !mayServe(i))
		if mustStop {
			obsoleteStops = append(obsoleteStops, i.ID)
		}
		return mustStop
	})
	obsoleteCount := max(0, min(oldNeeded-stableServing, countInstances(obsolete, isServing)))
	obsoleteStops = append(obsoleteStops, ScaleCheck(obsoleteCount, obsolete).Stop...)

	if isWaiting {
		stableCount = min(stableCount, max(countInstances(stable, isLive), maxCap-obsoleteCount))
	} else {
		stable.minHealthy = oldNeeded - obsoleteCount
	}
	stableDecision := maintainStable(stable, stableCount)

	isTerminating := func(i *core.Instance) bool { return isStopping(i) && !v.isReleased(i) }
	r.progress.stopping = countInstances(v, isTerminating)
	room := maxCap - countInstances(v, isLive) - r.progress.stopping - stableDecision.Start
	canaryDecision := ScaleCheck(min(wantCanaries, r.updated+max(0, room)), canaries)

	d := Decision{
		Start:       canaryDecision.Start,
		StartStable: stableDecision.Start,
		Stop:        slices.Concat(obsoleteStops, canaryDecision.Stop, stableDecision.Stop),
		RecheckAt:   cmp.Or(r.minReady.recheckAt, stableDecision.RecheckAt),
	}
	switch {
	case d.Start > 0 || d.StartStable > 0 || len(d.Stop) > 0:
	case areAvailable:
		d.Waiting = ForPromotion
		d.Missing = desired - r.updated
	case r.progress == (progress{}) && obsoleteCount > 0 && r.updated < wantCanaries:
		d.Start = 1 // Unhealthy stable instances occupy the room and may never recover, so exceed the capacity by one.
	case r.progress == (progress{}) && stableDecision.Waiting != ForNothing: // their replacements occupy the room
		d.Waiting = stableDecision.Waiting
		d.Missing = stableDecision.Missing
	default:
		r.progress.setWaitReason(&d)
	}
	return d
}

// nextWaiting returns the next decision of a Waiting release, which maintains the stable version and starts no candidate.
func nextWaiting(v *SpecView) (d Decision) {
	switch {
	case v.Target.InstanceCount() == 0:
		d.Stop = ScaleCheck(0, v).Stop
	case v.Stable != nil && !core.IsDaemon(v.Target) && !core.IsDaemon(v.Stable):
		held := *v
		held.Target = v.Target.WithInstances(v.Release.Count)
		d = nextCanary(&held)
	}
	d.Waiting = ForDependency
	return d
}

// withdrawnCanaries returns the canaries of a release that was rolled back, if they must stop before their replacements
// are ready. The gateway now treats them like any other instance, so that is the case if they would get more traffic
// than their weight allowed. As before the rollback, canaries with a positive weight serve if no other instance can.
func withdrawnCanaries(v *SpecView) (withdrawn []core.InstanceID) {
	if v.WithdrawnWeight == nil {
		return nil
	}
	weight := 0
	others := 0
	for _, i := range v.Instances {
		if i.Goal != core.GoalRunning {
			continue
		}
		if w := v.WithdrawnWeight(i); w != nil {
			weight = *w
			withdrawn = append(withdrawn, i.ID)
		} else if v.isAvailable(i) {
			others++
		}
	}
	if weight > 0 && (others == 0 || 100*len(withdrawn) <= weight*(len(withdrawn)+others)) {
		return nil
	}
	return withdrawn
}

// splitByRelease returns views of the stable instances, the canaries and the obsolete instances. See nextCanary.
func (v *SpecView) splitByRelease() (stable, canaries, obsolete *SpecView) {
	emptyView := func(target core.RunSpec) *SpecView {
		part := *v
		part.Target = target
		part.Instances = nil
		part.KillRequested = nil
		return &part
	}
	stable = emptyView(v.Stable)
	stable.HealthyTimeMs = 0
	canaries = emptyView(v.Target)
	obsolete = emptyView(v.Target)
	info := v.Target.SpecVersionInfo()
	for _, i := range v.Instances {
		part := obsolete
		switch isCurrent := info.IsUpToDate(i.Version) && !v.Release.Is(core.ReleaseWaiting); {
		case isCurrent && !v.Canary.IsDrained(i):
			part = canaries
		case !isCurrent && v.Canary.IsReleased(i):
			part = stable
		}
		part.Instances = append(part.Instances, i)
	}
	return stable, canaries, obsolete
}

// maintainStable returns the decision that brings the stable instances in v to the given count. Instances on drained
// agents are replaced as in a rolling upgrade. So are those that predate a requested restart.
func maintainStable(v *SpecView, count int) Decision {
	restartedAt := v.Release.RestartedAt
	// The version of a restart is ahead of the time if the clock has gone back. Every replacement would then predate it.
	isRestartDue := restartedAt <= v.Now
	mustLeave := func(i *core.Instance) bool {
		return v.Canary.IsDrained(i) || isRestartDue && i.IsLaunched() && i.Tasks[0].StagedAt < restartedAt
	}
	isOutdated := func(i *core.Instance) bool { return i.Goal == core.GoalRunning && mustLeave(i) }
	if v.Target == nil || !slices.ContainsFunc(v.Instances, isOutdated) {
		return ScaleCheck(count, v)
	}
	rolling := *v
	rolling.Target = v.Target.WithInstances(count)
	rolling.Release = nil
	rolling.IsDraining = mustLeave
	return nextRestart(&rolling)
}

func countInstances(v *SpecView, matches func(*core.Instance) bool) (n int) {
	for _, i := range v.Instances {
		if matches(i) {
			n++
		}
	}
	return n
}
