package deployments

import (
	"cmp"
	"math"
	"slices"

	"stadion/core"
)

// nextRestart returns the next decision of a rolling upgrade. It divides the current instances into three sets:
//
//	old        instances of another configuration that may occupy an agent
//	new        instances of the target configuration with goal Running, launched or not
//	stopping   instances that are being stopped and may still occupy their agents
//
// Two budgets follow from these sets and from the upgrade strategy:
//
//	may start = maxCap - old - new - stopping
//	may kill  = old + healthy and ready new - minHealthy
//
// Unavailable instances come first in the kill order, so an available one is stopped only above the minimum.
func nextRestart(v *SpecView) Decision {
	r := countRollout(v)
	d := Decision{Stop: r.dropAbsent(v), RecheckAt: cmp.Or(r.watch.recheckAt, r.minReady.recheckAt)}
	d.IsDelivered = r.ready >= r.desired && r.updated == r.desired && r.old == 0 && r.watch.pending == 0 && len(d.Stop) == 0
	if d.IsDelivered && r.progress.stopping == 0 {
		return Decision{Done: true}
	}
	d.StartStable = r.stableGap(v)
	r.old += d.StartStable
	d.Start = r.startBudget()
	r.makeRoom(v, &d)
	if d.Start+d.StartStable+len(d.Stop) == 0 {
		r.progress.setWaitReason(&d)
	}
	return d
}

// needsStable reports whether the stable version must provide the minimum health capacity, because no new instance works. In
// a plain upgrade, a new instance must have had its chance first, because Marathon relaunches no old one. A resident spec
// needs the volumes of its old instances.
func (r *rolloutCounts) needsStable(v *SpecView) bool {
	return r.ready == 0 && r.oldHealthy < r.minHealthy && (r.hasTried || v.Release != nil) && r.isDraining == nil &&
		!v.Target.IsResident()
}

// dropAbsent returns the old instances that neither run nor are needed again, and counts the others as old. An unreachable
// instance may return, so it stays until the others provide the minimum. An instance that has exited is relaunched while the
// stable version is needed or the target cannot launch.
func (r *rolloutCounts) dropAbsent(v *SpecView) []core.InstanceID {
	stop := r.inactive
	if r.oldHealthy+r.available >= r.minHealthy || r.ready >= r.desired {
		stop = append(stop, r.unreachable...)
		r.unreachable = nil
	}
	needsStable := r.needsStable(v)
	if needsStable || v.Target.IsResident() { // New instances must not take their places, or would need their volumes.
		r.old += len(r.unreachable)
	}
	r.isBlocked = len(r.absent) > 0 && r.ready < r.desired && !v.canLaunchTarget()
	if r.isBlocked {
		r.progress.waiting = max(1, r.progress.waiting)
	}
	for _, i := range r.absent {
		isNeeded := needsStable && v.isStable(i) && (i.WasAvailable || v.Release != nil && r.hasTried && r.old < r.minHealthy)
		if isNeeded && i.KillReason != core.KilledByUser || r.isBlocked && (i.ActiveSince != 0 || i.WasAvailable) {
			r.old++
		} else {
			stop = append(stop, i.ID)
		}
	}
	return stop
}

// stableGap returns the number of stable instances that a release must add, for example after scaling or the loss of an agent.
func (r *rolloutCounts) stableGap(v *SpecView) int {
	if v.Release == nil || v.Release.HasKilledOld || v.Stable == nil || core.IsDaemon(v.Stable) || !r.hasTried || !r.needsStable(v) ||
		r.versionInfo.IsUpToDate(v.Stable.SpecVersion()) {
		return 0
	}
	_, maxCap := UpgradeLimits(v.Target)
	return max(0, min(r.minHealthy, v.Release.Count, maxCap-r.stopping-r.updated)-r.old)
}

// makeRoom spends the kill budget. If neither budget allows any progress, it exceeds one of them by one instance. While the
// target cannot launch, it stops only old instances that have already been replaced.
func (r *rolloutCounts) makeRoom(v *SpecView, d *Decision) {
	kill := r.killBudget()
	if kill > 0 && r.startsFirst(v) {
		kill = min(kill, r.oldUnhealthy+max(0, r.oldHealthy+r.available-r.desired))
	}
	surplus, killRequested := max(0, r.updated-r.desired), v.KillRequested
	if surplus > 0 && killRequested != nil {
		kill = 0 // the kill request may name a healthy new instance, so do not kill old instances yet
	}
	if r.oldUnhealthy > 0 && surplus == 0 && killRequested != nil {
		kill = min(kill, r.oldUnhealthy) // A named instance may be healthy, so it must not take the turn of an unhealthy one.
		killRequested = nil
	}
	if kill == 0 && d.Start == 0 && surplus == 0 && !r.isBlocked && r.isStuck() { // no progress is possible
		switch {
		case r.oldUnhealthy == 0 && v.Target.IsResident() && len(r.unreachable) > 0:
			d.Stop = append(d.Stop, r.unreachable[0])
		case r.oldUnhealthy > 0 || v.Target.IsResident():
			// Kill an unhealthy instance if there is one. A resident spec cannot start an extra instance, so if all of
			// its instances are healthy, one of them is killed and the spec drops below the minimum.
			kill, killRequested = 1, nil
		default:
			d.Start = 1 // exceed the capacity by one
		}
	}
	if replaced := max(0, r.old+r.available-r.desired); kill > replaced && !v.canLaunchTarget() {
		kill = replaced
		r.progress.waiting = max(1, r.progress.waiting)
	}
	if kill > 0 || surplus > 0 {
		d.Stop = r.pickVictims(v, kill, surplus, killRequested, d.Stop)
	}
	if len(d.Stop) == 0 && r.oldUnhealthy > 0 {
		d.Stop = blockingInstances(v)
	}
}

// startsFirst reports whether available instances stop only after their replacements work, although the strategy allows more.
// Marathon 1.11 does that for an app that has checks, but no health that Mesos reports. Its upgrade hangs without spare capacity
// or room, so the strategy decides in those cases. It also does if it asks for all old instances to stop first.
func (r *rolloutCounts) startsFirst(v *SpecView) bool {
	app, isApp := v.Target.(*core.App)
	if !isApp || r.minHealthy == 0 || r.maxCap <= r.desired || v.Move != nil || app.IsResident() {
		return false
	}
	hasMesosHealth := slices.ContainsFunc(app.HealthChecks, func(c core.HealthCheck) bool { return !c.IsRunByServer() })
	return !hasMesosHealth && (app.HasHealthChecks() || app.HasReadinessChecks()) && firstWithoutRoom(v) == nil
}

// slowStartMs is the time after which a new instance that is still unavailable suggests a bad version.
const slowStartMs = 60000

// rolloutCounts holds the instance counts of a rolling upgrade.
type rolloutCounts struct {
	desired, minHealthy, maxCap int

	isDraining func(*core.Instance) bool

	versionInfo  core.VersionInfo // of the target; determines which instances are old
	old          int              // old instances that have yet to be stopped
	oldHealthy   int
	oldUnhealthy int
	updated      int // new instances with goal Running
	ready        int // new instances that are healthy and ready
	available    int // ready instances that are also stable; see minReady
	minReady     minReady
	watch        watchCounts
	stopping     int // old and new instances that are being stopped
	inactive     []core.InstanceID
	hasTried     bool              // a new instance has been launched and, in a plain upgrade, has failed or is slow
	absent       []*core.Instance  // old instances that are waiting for a launch
	isBlocked    bool              // the absent instances keep their places, because the target cannot launch
	unreachable  []core.InstanceID // old instances that have served and may return
	progress     progress
}

// strategyLimits converts the fractions of a spec's upgrade strategy to instance counts.
func strategyLimits(spec core.RunSpec) (minHealthy, maxCap int) {
	n, up := float64(spec.InstanceCount()), spec.UpgradePolicy()
	return int(math.Ceil(n * float64(up.MinimumHealthCapacity))), int(n * (1 + float64(up.MaximumOverCapacity)))
}

// UpgradeLimits returns the minimum number of healthy instances and the maximum number of instances during a rolling
// upgrade. If the minimum is not below the maximum, the upgrade could make no progress. In that case, the minimum is
// lowered by one for a resident spec, and the maximum is raised by one for any other spec.
func UpgradeLimits(spec core.RunSpec) (minHealthy, maxCap int) {
	switch minHealthy, maxCap = strategyLimits(spec); {
	case minHealthy < maxCap:
		return minHealthy, maxCap
	case spec.IsResident():
		return max(0, minHealthy-1), maxCap
	}
	return minHealthy, maxCap + 1
}

func countRollout(v *SpecView) *rolloutCounts {
	n := v.Target.InstanceCount()
	r := &rolloutCounts{desired: n, versionInfo: v.Target.SpecVersionInfo()}
	r.minHealthy, r.maxCap = strategyLimits(v.Target)
	if r.isDraining = v.IsDraining; r.isDraining != nil && v.Target.UpgradePolicy().MaximumOverCapacity > 0 {
		r.minHealthy = n // a drain keeps full capacity if the spec allows extra instances
	}
	r.minHealthy = max(r.minHealthy, min(v.minHealthy, n))
	if v.Move != nil {
		r.minHealthy, r.maxCap = MoveLimits(v.Target)
	}
	r.minReady.init(v)
	for _, i := range v.Instances {
		r.count(v, i)
	}
	r.available = r.minReady.stableCount(r.ready)
	if r.watch.passed == 0 && r.watch.pending > 0 {
		r.available = 0
	}
	r.progress.unstable += max(r.ready-r.available, r.watch.pending)
	r.keepFormerDaemon(v)
	return r
}

// isOld reports whether an instance must be replaced. In a drain, an instance is old if its agent is being drained. In
// an upgrade, it is old if its configuration differs from the target's. Scaling and other changes that require no
// restart do not change the configuration.
func (r *rolloutCounts) isOld(i *core.Instance) bool {
	if r.isDraining != nil {
		return r.isDraining(i)
	}
	return i.IsInherited || !r.versionInfo.IsUpToDate(i.Version)
}

func (r *rolloutCounts) count(v *SpecView, i *core.Instance) {
	switch {
	case i.Goal != core.GoalRunning:
		if isStopping(i) {
			r.progress.stopping++
		}
		if isStopping(i) && !v.isReleased(i) {
			r.stopping++
		}
	case !r.isOld(i):
		if i.Condition == core.UnreachableInactive { // An earlier replacement would exceed the capacity if the instance returned.
			return
		}
		r.updated++
		isLate := IsRelaunched(i) || i.IsScheduled() || i.ActiveSince != 0 && v.Now >= i.ActiveSince+slowStartMs
		r.hasTried = r.hasTried || i.Incarnation > 0 && (v.Release != nil || isLate)
		ready := r.progress.add(v, i)
		if ready {
			r.ready++
		}
		r.minReady.add(i, ready)
		if ready && v.isWatched() {
			r.watch.add(v, i)
		}
	case i.IsScheduled():
		r.absent = append(r.absent, i)
	case i.WasAvailable && (i.Condition == core.Unreachable || i.Condition == core.UnreachableInactive && i.Reservation == nil):
		r.unreachable = append(r.unreachable, i.ID)
	case !i.Condition.IsActive() || i.Condition == core.Unreachable:
		r.inactive = append(r.inactive, i.ID)
	default:
		r.old++
		if v.isAvailable(i) {
			r.oldHealthy++
		} else {
			r.oldUnhealthy++
		}
	}
}

// killBudget returns the number of old instances that may be stopped now.
func (r *rolloutCounts) killBudget() int {
	kill := r.oldHealthy + r.oldUnhealthy + r.available - r.minHealthy
	if r.available >= r.desired {
		kill = r.old
	}
	return max(0, min(kill, r.old))
}

// startBudget returns the number of new instances to start now.
func (r *rolloutCounts) startBudget() int {
	return max(0, min(r.desired-r.updated, r.maxCap-r.old-r.stopping-r.updated))
}

// isStuck reports whether the upgrade has nothing to wait for. This means that no instance is stopping, and that all
// new instances are already available.
func (r *rolloutCounts) isStuck() bool {
	return r.stopping == 0 && (r.old > 0 || r.progress.stopping == 0) && r.available == r.updated && r.watch.pending == 0
}

// pickVictims appends the IDs of the instances to stop to the out slice. The kill argument is the number of old
// instances to stop, and surplus is the number of new instances to stop. Old instances are appended first, and each
// group is in kill order. Instances named in a kill request are preferred, but they do not increase the number of
// kills, so the minimum health capacity is still respected.
func (r *rolloutCounts) pickVictims(v *SpecView, kill, surplus int, killRequested func(core.InstanceID) bool,
	out []core.InstanceID) []core.InstanceID {
	sel := v.Target.KillPolicy()
	oldVictims := victimSelector{n: kill, sel: sel}
	newVictims := victimSelector{n: surplus, sel: sel}
	for _, i := range v.Instances {
		switch {
		case i.Goal != core.GoalRunning || i.Condition == core.UnreachableInactive:
		case !r.isOld(i):
			if surplus > 0 {
				newVictims.add(rankCandidate(v, i, killRequested, nil))
			}
		case i.Condition.IsActive() && i.Condition != core.Unreachable:
			if kill > 0 {
				victim := rankCandidate(v, i, killRequested, nil)
				if v.Release != nil && !v.isStable(i) {
					victim.rank = min(victim.rank, rankUnproven)
				}
				if v.WithdrawnWeight != nil && v.WithdrawnWeight(i) != nil {
					victim.rank = min(victim.rank, rankWithdrawn)
				}
				oldVictims.add(victim)
			}
		}
	}
	return appendIDs(newVictims.sorted(), appendIDs(oldVictims.sorted(), out))
}
