package deployments

// This file decides the steps of a rolling upgrade to a target definition. An instance is "new" if it has the target's
// configuration, and "old" otherwise. It is "available" if it is running, healthy and ready. The "stable version" is the
// last definition that worked. A "release" is an upgrade that is protected by canaries or an automatic rollback, and a
// "resident" spec has persistent volumes.
//
// The upgrade strategy sets a minimum of available instances (minHealthy) and a maximum of all instances (maxCap). Two
// budgets follow from these limits:
//
//	may start = maxCap - old - new - stopping
//	may stop  = old + available new - minHealthy
//
// An old instance is stopped in one of the following ways.
//
// If it is not running, stopping it costs no capacity, so it needs no budget (dropAbsent):
//
//  1. It is not expected to serve again, for example because it became unreachable before it had served. It is stopped
//     at once (countOld).
//  2. It is unreachable, but has served and may return. It is stopped once the other instances provide the minimum, or
//     once all new instances are ready (dropUnreachable).
//  3. It is waiting for a launch. It is stopped at once, so that it does not start with the old definition. It stays
//     only while the stable version must provide the minimum, or while the target cannot launch (keepsAbsent).
//
// If it occupies an agent, it is stopped to make room for a new instance (makeRoom):
//
//  4. The kill budget allows it, because the remaining instances provide the minimum or because all new instances are
//     available (killBudget). Unavailable instances go first (pickVictims). The budget is reduced for apps whose
//     replacements start first (startsFirst). It is raised if a growing app lacks room (killFloor).
//  5. Neither budget allows any progress, and there is nothing to wait for. One unhealthy instance is then stopped, or an
//     absent one that the minimum does not need. A resident spec cannot start an extra instance, so it may lose an
//     unreachable or healthy one (breakDeadlock).
//  6. It has never been available, nothing else is being stopped in this decision, and a new instance has found no room
//     for roomTimeoutMs (blockingInstances).
//
// While the target cannot launch, a running instance is stopped only if it has already been replaced (limitToReplaced).
//
// Members follow nextMemberRestart instead of these rules.
//
// Next bypasses this file in two cases. Versions that are unpromoted or waiting follow nextCanary. The canaries of a
// release that was rolled back stop first if they would exceed their traffic weight (withdrawnCanaries). The instances that a
// kill-and-scale request names need no budget, because the scheduler stops them when it accepts the request.

import (
	"math"
	"slices"

	"stadion/core"
)

// slowStartMs is the time after which a new instance that is still unavailable suggests a bad version.
const slowStartMs = 60000

// rolloutCounts classifies the instances of a rolling upgrade. It is computed again for every decision.
type rolloutCounts struct {
	// The goal and the limits, in instances.
	desired    int // instance count of the target
	minHealthy int // available instances, old or new, that the upgrade must keep
	maxCap     int // instances that may exist at once, including those that are stopping

	// The definition of "old". See isOld.
	versionInfo core.VersionInfo          // of the target
	isDraining  func(*core.Instance) bool // selects the instances to replace in a drain; nil in an upgrade
	spares      map[core.InstanceID]bool  // must stop, whatever their version is

	// Old instances with the goal Running. Each belongs to exactly one of these five sets.
	oldHealthy   int               // on an agent and available
	oldUnhealthy int               // on an agent, but not available
	absent       []*core.Instance  // waiting for a launch or a relaunch
	unreachable  []core.InstanceID // unreachable, but have served and may return
	inactive     []core.InstanceID // not expected to serve again

	// old is the number of old instances that count against maxCap. It starts as oldHealthy + oldUnhealthy. The absent
	// and unreachable instances that keep their places, and the stable instances about to start, are added later.
	old int

	// New instances with the goal Running. Each count is a subset of the previous one.
	updated   int // launched or not, except those that are UnreachableInactive
	ready     int // healthy and ready for the minimum healthy time
	available int // trusted to replace an old instance; see minReady

	// stopping is the number of old and new instances that are being stopped and still count against maxCap.
	stopping int

	// hasTried is set once stable instances may be launched in place of new ones that do not work. In a release, a new instance
	// must have been launched. In a plain upgrade, that instance must also have failed, or have started slowStartMs ago.
	hasTried bool
	// isBlocked is set by dropAbsent if there are absent instances and the target cannot launch to replace them.
	isBlocked bool
	// keptAbsent lists the absent instances that dropAbsent has kept.
	keptAbsent []core.InstanceID

	minReady minReady // delays the trust in new instances that have no checks
	progress progress // unfinished instances by stage, from which the wait reason follows
}

// stopQuota is the number of instances that makeRoom will stop, before it selects them.
type stopQuota struct {
	old     int // old instances that occupy an agent
	surplus int // new instances beyond the desired count
}

// nextRestart returns the next decision of a rolling upgrade.
func nextRestart(v *SpecView) Decision {
	if core.HasMembers(v.Target) {
		return nextMemberRestart(v)
	}

	r := countRollout(v)
	d := Decision{RecheckAt: r.minReady.recheckAt}

	// This step comes first, because the instances that it keeps count against both budgets.
	d.Stop = r.dropAbsent(v)

	areNewComplete := r.ready >= r.desired && r.updated == r.desired
	areOldGone := r.old == 0 && len(d.Stop) == 0
	d.IsDelivered = areNewComplete && areOldGone
	if d.IsDelivered && r.progress.stopping == 0 {
		return Decision{Done: true}
	}

	// The stable version gets the spare capacity before the target does.
	d.StartStable = r.stableGap(v)
	r.old += d.StartStable
	d.Start = r.startBudget()

	r.makeRoom(v, &d)

	// No event reports that an instance has found no room, so the decision must be repeated when the timeout expires.
	d.RecheckAt = earliest(d.RecheckAt, nextRoomTimeout(v))
	if d.Start+d.StartStable+len(d.Stop) == 0 {
		r.progress.setWaitReason(&d)
	}
	return d
}

// countRollout computes the limits of an upgrade and classifies its instances.
func countRollout(v *SpecView) *rolloutCounts {
	r := &rolloutCounts{
		desired:     v.Target.InstanceCount(),
		versionInfo: v.Target.SpecVersionInfo(),
		isDraining:  v.IsDraining,
		spares:      v.spares,
	}
	r.minHealthy, r.maxCap = rolloutLimits(v)
	r.minReady.init(v)

	for _, i := range v.Instances {
		r.count(v, i)
	}

	r.available = r.minReady.stableCount(r.ready)
	r.progress.unstable += r.ready - r.available

	return r
}

// rolloutLimits returns the limits for an upgrade, a drain or a move. They may leave no room for progress, which
// breakDeadlock resolves.
func rolloutLimits(v *SpecView) (minHealthy, maxCap int) {
	if v.Move != nil {
		return MoveLimits(v.Target)
	}

	desired := v.Target.InstanceCount()
	minHealthy, maxCap = strategyLimits(v.Target)

	// A drain keeps full capacity if the spec allows extra instances.
	if v.IsDraining != nil && v.Target.UpgradePolicy().MaximumOverCapacity > 0 {
		minHealthy = desired
	}

	// Like a move, a drain takes the instance to another machine, which cannot mount an external volume that is still in use.
	if v.IsDraining != nil && core.StopsBeforeMoving(v.Target) {
		minHealthy, maxCap = MoveLimits(v.Target)
	}
	return max(minHealthy, min(v.minHealthy, desired)), maxCap
}

// count adds an instance to the set that it belongs to.
func (r *rolloutCounts) count(v *SpecView, i *core.Instance) {
	switch {
	case i.Goal != core.GoalRunning:
		r.countStopping(v, i)
	case r.isOld(i):
		r.countOld(v, i)
	default:
		r.countNew(v, i)
	}
}

// isOld reports whether an instance must be replaced. In a drain, an instance is old if its agent is being drained. In
// an upgrade, it is old if its configuration differs from the target's, or is unknown because the instance is inherited.
// Scaling and other changes that require no restart do not change the configuration. A spare is old too, so that it
// stops within the same budgets.
func (r *rolloutCounts) isOld(i *core.Instance) bool {
	if r.isDraining != nil {
		return r.isDraining(i)
	}
	return i.IsInherited || r.spares[i.ID] || !r.versionInfo.IsUpToDate(i.Version)
}

// countStopping adds an instance that was stopped earlier, unless it has terminated or is unreachable.
func (r *rolloutCounts) countStopping(v *SpecView, i *core.Instance) {
	if !isStopping(i) {
		return
	}

	// The upgrade always waits for the termination before it finishes, even if a replacement may start earlier.
	r.progress.stopping++
	if !v.isReleased(i) {
		r.stopping++
	}
}

// countOld adds an old instance whose goal is Running.
func (r *rolloutCounts) countOld(v *SpecView, i *core.Instance) {
	switch {
	case i.IsScheduled():
		r.absent = append(r.absent, i)
	case mayServeAgain(i):
		r.unreachable = append(r.unreachable, i.ID)
	case !occupiesAgent(i):
		r.inactive = append(r.inactive, i.ID)
	case v.isAvailable(i):
		r.old++
		r.oldHealthy++
	default:
		r.old++
		r.oldUnhealthy++
	}
}

// mayServeAgain reports whether an instance is unreachable, but worth keeping because it has served before. That ends
// for an instance with a reservation when its unreachableStrategy marks it as inactive.
func mayServeAgain(i *core.Instance) bool {
	if !i.WasAvailable {
		return false
	}
	if i.Condition == core.UnreachableInactive {
		return i.Reservation == nil
	}
	return i.Condition == core.Unreachable
}

// countNew adds a new instance whose goal is Running.
func (r *rolloutCounts) countNew(v *SpecView, i *core.Instance) {
	// An unreachable instance counts as started until it is inactive. An earlier replacement would exceed the capacity if
	// the instance returned.
	if i.Condition == core.UnreachableInactive {
		return
	}

	r.updated++
	r.hasTried = r.hasTried || hasHadItsChance(v, i)

	isReady := r.progress.add(v, i)
	r.minReady.add(i, isReady)
	if isReady {
		r.ready++
	}
}

// hasHadItsChance reports whether a new instance has got far enough that the stable version may step in if the instance
// does not work. A release needs only a launch. A plain upgrade waits for a failure or a slow start, because Marathon
// relaunches no old instance, and an upgrade that works should behave as it does there.
func hasHadItsChance(v *SpecView, i *core.Instance) bool {
	if !i.HasEverLaunched() {
		return false
	}
	if v.Release != nil {
		return true
	}

	hasFailed := i.IsRelaunched || i.IsScheduled()
	isSlow := i.ActiveSince != 0 && v.Now >= i.ActiveSince+slowStartMs
	return hasFailed || isSlow
}

// dropAbsent returns the old instances that neither run nor are needed again. It adds the instances that keep their
// places to r.old, so that no new instance is started for them.
func (r *rolloutCounts) dropAbsent(v *SpecView) []core.InstanceID {
	needsStable := r.needsStable(v)

	stop := r.inactive
	stop = append(stop, r.dropUnreachable()...)

	// The remaining unreachable instances normally leave their places to new instances. They keep them while no new
	// instance works, and in a resident spec, whose new instances would need their volumes.
	if needsStable || v.Target.IsResident() {
		r.old += len(r.unreachable)
	}

	r.isBlocked = len(r.absent) > 0 && r.ready < r.desired && !v.canLaunchTarget()
	if r.isBlocked {
		r.progress.waitForLaunch()
	}

	for _, i := range r.absent {
		if r.keepsAbsent(v, i, needsStable) {
			r.old++
			r.keptAbsent = append(r.keptAbsent, i.ID)
		} else {
			stop = append(stop, i.ID)
		}
	}
	return stop
}

// needsStable reports whether the stable version must provide the minimum health capacity, because no new instance works.
// Without this rule, a broken version would drain the app as the old instances exit.
func (r *rolloutCounts) needsStable(v *SpecView) bool {
	// A drain does not change the version, and a resident spec needs the volumes of its old instances for the new ones.
	if r.isDraining != nil || v.Target.IsResident() {
		return false
	}

	isBelowMinimum := r.ready == 0 && r.oldHealthy < r.minHealthy

	// A release is protected from its start. For a plain upgrade, see hasHadItsChance.
	isTargetInDoubt := r.hasTried || v.Release != nil

	return isBelowMinimum && isTargetInDoubt
}

// dropUnreachable removes and returns the unreachable instances if the spec can do without them. Until then they stay,
// because they would serve again if their agents returned.
func (r *rolloutCounts) dropUnreachable() []core.InstanceID {
	othersProvideMinimum := r.oldHealthy+r.available >= r.minHealthy
	areReplaced := r.ready >= r.desired
	if !othersProvideMinimum && !areReplaced {
		return nil
	}

	dropped := r.unreachable
	r.unreachable = nil
	return dropped
}

// keepsAbsent reports whether an old instance that is waiting for a launch may start with its old definition.
func (r *rolloutCounts) keepsAbsent(v *SpecView, i *core.Instance, needsStable bool) bool {
	// While the target cannot launch, an instance that has run before is better than none.
	hasRun := i.ActiveSince != 0 || i.WasAvailable || i.HoldsData()
	if r.isBlocked && hasRun {
		return true
	}

	// Otherwise, an instance is kept only to provide the minimum with the stable version.
	if !needsStable || !v.isStable(i) {
		return false
	}

	// The user may have killed the instance to free something that the target needs, such as a host port or a lock.
	if i.KillReason == core.KilledByUser {
		return false
	}

	// A release also keeps instances that have not served yet, such as those that stableGap has added. It keeps only as many
	// as the minimum requires, because r.old includes the instances that were kept before this one.
	fillsGap := v.Release != nil && r.hasTried && r.old < r.minHealthy
	return i.WasAvailable || fillsGap
}

// stableGap returns the number of stable instances that a release must add, for example after scaling or the loss of an agent.
func (r *rolloutCounts) stableGap(v *SpecView) int {
	// An added instance would undo a user's kill. See keepsAbsent.
	if v.Release == nil || v.Release.HasKilledOld {
		return 0
	}
	if !r.hasTried || !r.needsStable(v) {
		return 0
	}

	// If the stable version has the target's configuration, the added instances would count as new ones and fill no gap.
	if v.Stable == nil || r.versionInfo.IsUpToDate(v.Stable.SpecVersion()) {
		return 0
	}

	// The stable version gets no more instances than it had, even if the candidate has raised the count.
	_, maxCap := UpgradeLimits(v.Target)
	room := maxCap - r.stopping - r.updated
	wanted := min(r.minHealthy, v.Release.Count, room)
	return max(0, wanted-r.old)
}

// startBudget returns the number of new instances to start now.
func (r *rolloutCounts) startBudget() int {
	missing := r.desired - r.updated
	room := r.maxCap - r.old - r.stopping - r.updated
	return max(0, min(missing, room))
}

// makeRoom adds the old instances that must make room, and any surplus new instances, to d.Stop. It first decides how many
// instances stop, and then selects them. Each step overrides the previous ones, so their order matters.
func (r *rolloutCounts) makeRoom(v *SpecView, d *Decision) {
	quota := stopQuota{
		old:     r.allowedKills(v),
		surplus: max(0, r.updated-r.desired),
	}

	// If the target cannot launch, exceeding a limit would not help.
	stopsSpare := slices.ContainsFunc(d.Stop, func(id core.InstanceID) bool { return r.spares[id] })
	canProgress := quota.old > 0 || quota.surplus > 0 || d.Start != 0 || stopsSpare
	if !canProgress && !r.isBlocked && r.isStuck() {
		r.breakDeadlock(v, &quota, d)
	}

	r.limitToReplaced(v, &quota)

	if quota.old > 0 || quota.surplus > 0 {
		d.Stop = r.pickVictims(v, quota.old, quota.surplus, d.Stop)
	}

	// The budgets count instances, not resources. An old instance that has never worked may be within both budgets and
	// still hold the resources that a new instance is waiting for.
	if len(d.Stop) == 0 && r.oldUnhealthy > 0 {
		d.Stop = blockingInstances(v)
	}
}

// allowedKills returns the kill budget, reduced if replacements must start first.
func (r *rolloutCounts) allowedKills(v *SpecView) int {
	kill := r.killBudget(v)
	if kill == 0 || !r.startsFirst(v) {
		return kill
	}

	// Unavailable instances provide no capacity, so they need not wait for their replacements.
	replacedHealthy := max(0, r.oldHealthy+r.available-r.desired)
	return min(kill, r.oldUnhealthy+replacedHealthy)
}

// killBudget returns the number of old instances that the upgrade strategy allows to stop now.
func (r *rolloutCounts) killBudget(v *SpecView) int {
	if r.available >= r.desired {
		return r.old
	}

	// Unavailable instances are included, but they come first in the kill order. An available instance is therefore
	// stopped only above the minimum.
	kill := r.oldHealthy + r.oldUnhealthy + r.available - r.killFloor(v)
	return max(0, min(kill, r.old))
}

// startsFirst reports whether available instances stop only after their replacements work, although the strategy allows more.
// Marathon 1.11 does that for an app that has checks, but no health that Mesos reports.
func (r *rolloutCounts) startsFirst(v *SpecView) bool {
	app, isApp := v.Target.(*core.App)
	if !isApp || v.Move != nil {
		return false
	}

	hasChecks := app.HasHealthChecks() || app.HasReadinessChecks()
	hasMesosHealth := slices.ContainsFunc(app.HealthChecks, func(c core.HealthCheck) bool { return !c.IsRunByServer() })
	if !hasChecks || hasMesosHealth {
		return false
	}

	// Marathon's upgrade hangs without spare capacity or room on the agents, so the strategy decides in those cases.
	hasSpareCapacity := r.maxCap > r.desired && !app.IsResident()
	return hasSpareCapacity && firstWithoutRoom(v) == nil
}

// isStuck reports whether the upgrade has nothing to wait for, so that the budgets will not grow by themselves.
func (r *rolloutCounts) isStuck() bool {
	// A termination either frees capacity, or finishes the upgrade if no old instance is left.
	awaitsCapacity := r.stopping > 0
	awaitsLastTermination := r.old == 0 && r.progress.stopping > 0

	awaitsNewInstance := r.available != r.updated

	return !awaitsCapacity && !awaitsLastTermination && !awaitsNewInstance
}

// breakDeadlock exceeds one of the budgets by one instance, in the way that costs the least capacity.
func (r *rolloutCounts) breakDeadlock(v *SpecView, quota *stopQuota, d *Decision) {
	switch {
	case r.oldUnhealthy > 0:
		// The kill order selects an unhealthy instance.
		quota.old = 1
	case len(r.keptAbsent) > 0 && r.old > r.minHealthy:
		// The instance is not running, and the others can provide the minimum.
		d.Stop = append(d.Stop, r.keptAbsent[0])
	case !v.Target.IsResident():
		// An extra instance exceeds maxCap, but keeps the minimum.
		d.Start = 1
	case len(r.unreachable) > 0:
		// A resident spec cannot start an extra instance, so it stops an instance that is not serving anyway.
		d.Stop = append(d.Stop, r.unreachable[0])
	default:
		// Only healthy instances are left, so the resident spec drops below the minimum.
		quota.old = 1
	}
}

// limitToReplaced lowers the quota to the old instances that have already been replaced if the target cannot launch. Stopping more
// instances would only lose capacity, because no new instance could take their place.
func (r *rolloutCounts) limitToReplaced(v *SpecView, quota *stopQuota) {
	// Unlike r.old, this count leaves out the instances that only keep their places, because they do not serve.
	onAgents := r.oldHealthy + r.oldUnhealthy
	replaced := max(0, onAgents+r.available-r.desired)
	if quota.old > replaced && !v.canLaunchTarget() {
		quota.old = replaced
		r.progress.waitForLaunch()
	}
}

// pickVictims appends the IDs of the instances to stop to the out slice. The kill argument is the number of old
// instances to stop, and surplus is the number of new instances to stop. Old instances are appended first, and each
// group is in kill order.
func (r *rolloutCounts) pickVictims(v *SpecView, kill, surplus int, out []core.InstanceID) []core.InstanceID {
	selection := v.Target.KillPolicy()
	oldVictims := victimSelector{n: kill, selection: selection}
	newVictims := victimSelector{n: surplus, selection: selection}

	for _, i := range v.Instances {
		if !isLive(i) {
			continue
		}

		isOld := r.isOld(i)
		switch {
		case isOld && kill > 0 && occupiesAgent(i):
			oldVictims.add(rankOldCandidate(v, i))
		case !isOld && surplus > 0:
			newVictims.add(rankInRollout(v, i))
		}
	}

	out = appendIDs(oldVictims.sorted(), out)
	return appendIDs(newVictims.sorted(), out)
}

// rankInRollout returns the position of an instance in the kill order of a rolling upgrade. The instances that a requested restart
// has launched have the same configuration as the stable version, so they are recognized by their later RestartedAt.
func rankInRollout(v *SpecView, i *core.Instance) candidate {
	victim := rankCandidate(v, i, nil, nil)
	if v.Stable == nil || v.SpecOf == nil {
		return victim
	}

	if spec, isStored := v.SpecOf(i); isStored && spec.SpecVersionInfo().RestartedAt > v.Stable.SpecVersionInfo().RestartedAt {
		victim.restartedAt = spec.SpecVersionInfo().RestartedAt
	}
	return victim
}

// rankOldCandidate returns the position of an old instance in the kill order. The instances of earlier candidates go before
// the healthy instances of the stable version.
func rankOldCandidate(v *SpecView, i *core.Instance) candidate {
	victim := rankInRollout(v, i)

	// The version of this instance has never completed a release, so it may be about to crash.
	hasStable := v.Release != nil || v.Stable != nil
	if hasStable && !v.isStable(i) {
		victim.rank = min(victim.rank, rankUnproven)
	}

	// A withdrawn canary would exceed its traffic weight if another instance stopped first.
	if v.WithdrawnWeight != nil && v.WithdrawnWeight(i) != nil {
		victim.rank = min(victim.rank, rankWithdrawn)
	}

	if v.spares[i.ID] {
		victim.rank = min(victim.rank, rankSpare)
	}
	return victim
}

// UpgradeLimits returns the minimum number of healthy instances and the maximum number of instances during a rolling
// upgrade. If the minimum is not below the maximum, the upgrade could make no progress. In that case, the minimum is
// lowered by one for a resident spec, and the maximum is raised by one for any other spec.
func UpgradeLimits(spec core.RunSpec) (minHealthy, maxCap int) {
	minHealthy, maxCap = strategyLimits(spec)
	switch {
	case minHealthy < maxCap:
		return minHealthy, maxCap
	case spec.IsResident():
		return max(0, minHealthy-1), maxCap
	}
	return minHealthy, maxCap + 1
}

// strategyLimits converts the fractions of a spec's upgrade strategy to instance counts. A spec that writes to an unshared external
// volume stops first regardless of its strategy, because a second writer could corrupt the data. Members stop one at a time.
func strategyLimits(spec core.RunSpec) (minHealthy, maxCap int) {
	if len(core.SingleWriterVolumes(spec)) > 0 {
		return 0, spec.InstanceCount()
	}
	if core.HasMembers(spec) {
		return max(0, spec.InstanceCount()-1), spec.InstanceCount()
	}

	n := float64(spec.InstanceCount())
	strategy := spec.UpgradePolicy()

	minHealthy = int(math.Ceil(n * float64(strategy.MinimumHealthCapacity)))
	maxCap = int(n * (1 + float64(strategy.MaximumOverCapacity)))
	return minHealthy, maxCap
}
