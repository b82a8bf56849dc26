package deployments

import (
	"cmp"
	"math"
	"slices"

	"stadion/core"
)

const (
	// offerRoundMs is the duration of one round of offers. Every agent with free resources is expected to send an offer
	// within this time. It must be longer than the minimum revive interval plus the allocation interval of Mesos. Both
	// intervals are one second by default.
	offerRoundMs = 3000
	// defaultUpgradeDivisor applies if minimumHealthCapacity is 1. The number of agents divided by this value is the
	// number of agents that are upgraded at once.
	defaultUpgradeDivisor = 10
	// maxReplacedAtOnce limits Decision.Replace, so that the scheduler can carry out the whole list in one batch.
	maxReplacedAtOnce = 1000
)

// DaemonView is the part of a SpecView that only daemons need.
type DaemonView struct {
	// DiscoverySince is the time at which the scheduler began to request offers for the target version, in order to
	// discover the agents that need an instance.
	DiscoverySince core.Timestamp
	// FullSince returns the time since which a waiting instance's agent has lacked the resources for it. It returns 0
	// if the agent is not known to be full. The function may be nil.
	FullSince func(*core.Instance) core.Timestamp
	// AllowsAgent reports whether the target's constraints and engine allow an agent. A nil function allows all agents.
	AllowsAgent func(*core.AgentInfo) bool
}

// CheckDaemon returns the instances of a daemon to stop outside of a deployment. It never requests new instances,
// because the launch queue creates the instance for an agent when that agent sends an offer.
func CheckDaemon(v *SpecView) []core.InstanceID {
	agents, surplus := groupByAgent(v)
	for _, a := range agents {
		if a.instance != nil && v.isAvailable(a.instance) {
			surplus = appendInstanceIDs(surplus, a.ordinary)
		}
	}
	return surplus
}

// daemonAgent holds the instances of a daemon on one agent whose goal is Running.
type daemonAgent struct {
	instance *core.Instance   // the only instance that needs the agent for itself, or nil
	ordinary []*core.Instance // instances from before the app became a daemon; see SharesAgentWithDaemon
}

// groupByAgent groups the instances whose goal is Running. It returns those that belong to no group as surplus. If the
// daemon is turned off (its instance count is 0), all of its instances are surplus.
func groupByAgent(v *SpecView) (agents []daemonAgent, surplus []core.InstanceID) {
	indexByAgent := make(map[string]int, len(v.Instances))
	for _, i := range v.Instances {
		if i.Goal != core.GoalRunning {
			continue
		}
		if i.Agent == nil || v.Target.InstanceCount() == 0 {
			surplus = append(surplus, i.ID)
			continue
		}

		n, isKnown := indexByAgent[i.Agent.ID]
		if !isKnown {
			n = len(agents)
			indexByAgent[i.Agent.ID] = n
			agents = append(agents, daemonAgent{})
		}

		a := &agents[n]
		switch {
		case SharesAgentWithDaemon(v.specOf(i)):
			a.ordinary = append(a.ordinary, i)
		case a.instance == nil:
			a.instance = i
		case v.daemonRank(i) > v.daemonRank(a.instance):
			surplus = append(surplus, a.instance.ID)
			a.instance = i
		default:
			surplus = append(surplus, i.ID)
		}
	}

	return agents, surplus
}

func appendInstanceIDs(ids []core.InstanceID, instances []*core.Instance) []core.InstanceID {
	for _, i := range instances {
		ids = append(ids, i.ID)
	}
	return ids
}

// daemonRank orders the instances on one agent. The instance with the highest rank is kept.
func (v *SpecView) daemonRank(i *core.Instance) int {
	switch {
	case !i.IsLaunched():
		return 0
	case !v.isAvailable(i):
		return 1
	case i.IsInherited, !v.Target.SpecVersionInfo().IsUpToDate(i.Version):
		return 2
	}
	return 3
}

// nextDaemon returns the next decision of a scale or restart action whose target is a daemon.
//
//   - The action waits for one round of offers. During that round, the launch queue creates an instance for each agent
//     that sends an offer.
//   - A restart replaces each old instance with a new instance on the same agent, on at most MaxUnavailable agents at
//     once. An agent keeps counting against that limit if the new instance does not fit or is lost. Otherwise, a version
//     that fits nowhere or that takes down its agent would reach every agent.
//   - Other lost instances also count against the limit, but they always leave room for one agent. The target version
//     did not cause their loss, and may be the rollback or the fix.
//   - Once no old instance is left, the action does not wait for full or lost agents.
//   - Old instances that are not in the way of a new instance are stopped last, and only if a new instance is available.
//     This applies on agents that the target excludes, and to instances from before the app became a daemon.
//   - An upgrade with canaries never finishes before it is promoted, because new agents would then get its version.
func nextDaemon(a core.Action, v *SpecView) Decision {
	r := countDaemonRollout(a, v)

	// An action is halted by lost instances, and settled when it waits for nothing.
	remaining := len(r.old) + len(r.crowded) + len(r.stopLast)
	isHalted := r.isHalted(remaining)
	isSettled := r.isSettled()

	d := Decision{Stop: slices.Concat(r.surplus, r.obsolete)}
	r.replace(&d)

	// Instances that do not block a new instance serve until the new version has proved to work.
	isTargetProven := !r.hasReplaceable() && r.available > 0
	if isSettled && !isHalted && isTargetProven {
		d.Stop = appendInstanceIDs(d.Stop, r.stopLast)
	}

	// The action does not wait for lost agents, so their outdated instances go last.
	if isSettled && remaining == 0 {
		d.Stop = append(d.Stop, r.lostOutdated...)
		if d.Start == 0 {
			d.Stop = appendInstanceIDs(d.Stop, r.lostWaiting)
		}
		if len(d.Stop) == 0 {
			return Decision{Done: true}
		}
	}

	d.RecheckAt = earliest(r.recheckAt, earliest(r.minReady.recheckAt, r.watch.recheckAt))
	if len(d.Stop)+d.Start == 0 {
		r.setWaitReason(&d, isHalted, remaining)
	}
	return d
}

// daemonRollout classifies the instances of a daemon during an action.
type daemonRollout struct {
	view          *SpecView   // all instances of the daemon
	action        core.Action // the scale or restart action
	isDiscovering bool        // the first round of offers has not passed yet

	surplus      []core.InstanceID // instances that no agent needs; see groupByAgent
	old          []*core.Instance  // outdated instances that must be replaced on their agents
	crowded      []daemonAgent     // agents on which the new instance does not fit beside the ordinary instances
	stopLast     []*core.Instance  // outdated instances that are not in the way of a new instance
	obsolete     []core.InstanceID // outdated instances that are stopped without a replacement
	lost         []*core.Instance  // instances that were lost after this upgrade had created them
	lostOutdated []core.InstanceID // outdated instances that are unreachable
	lostWaiting  []*core.Instance  // outdated instances that wait for a lost agent
	lostOthers   int               // number of lost instances that this upgrade is not responsible for
	updated      int               // number of target instances that the action tracks, including blocked and lost ones
	canaries     []*core.Instance  // instances created for the target configuration
	ready        int               // number of updated instances that are healthy and ready
	available    int               // number of ready instances that are also stable; see minReady
	blocked      int               // number of updated instances that do not fit on a previously used agent

	progress  progress       // unfinished instances by stage, from which the wait reason follows
	minReady  minReady       // delays the trust in new instances that have no checks
	watch     watchCounts    // does the same during a move to another engine
	recheckAt core.Timestamp // end of the next round of offers that the action waits for; 0 if there is none
}

// countDaemonRollout classifies all instances of a daemon.
func countDaemonRollout(a core.Action, v *SpecView) daemonRollout {
	r := daemonRollout{view: v, action: a}
	r.isDiscovering = v.Target.InstanceCount() > 0 && !r.hasOfferRoundPassed(v.Daemon.DiscoverySince)
	r.minReady.init(v)

	agents, surplus := groupByAgent(v)
	r.surplus = surplus
	for _, agent := range agents {
		r.count(agent)
	}

	r.progress.stopping = countInstances(v, isStopping)
	r.available = r.minReady.stableCount(r.ready)
	return r
}

// needsPromotion reports whether the target may run only on its canaries.
func (r *daemonRollout) needsPromotion() bool { return r.view.Canary != nil }

// hasReplaceable reports whether an outdated instance must stop before the target can run on its agent.
func (r *daemonRollout) hasReplaceable() bool { return len(r.old)+len(r.crowded) > 0 }

// isHalted reports whether the upgrade has lost too many instances to go on. One lost canary is too many. The remaining
// argument is the number of outdated instances that the upgrade has yet to stop.
func (r *daemonRollout) isHalted(remaining int) bool {
	if len(r.lost) == 0 {
		return false
	}
	if r.needsPromotion() {
		return true
	}
	return remaining > 0 && len(r.lost) >= r.allowance()
}

// isSettled reports whether the action waits for no offer, promotion or instance.
func (r *daemonRollout) isSettled() bool {
	awaitsInstances := !r.progress.isIdle() || r.watch.pending > 0
	return !r.isDiscovering && !r.needsPromotion() && !awaitsInstances
}

// setWaitReason explains a decision that starts and stops nothing.
func (r *daemonRollout) setWaitReason(d *Decision, isHalted bool, remaining int) {
	r.progress.unstable += max(r.ready-r.available, r.watch.pending)

	switch {
	case isHalted:
		d.Waiting = ForAgent
		d.Missing = len(r.lost)
		d.Lost = r.lost
	case !r.progress.isIdle():
		r.progress.setWaitReason(d)
	case r.needsPromotion() && !r.isDiscovering && r.blocked == 0:
		d.Waiting = ForPromotion
		d.Missing = remaining
	default:
		d.Waiting = ForOffers
		d.Missing = max(1, r.blocked)
	}
}

// count adds the instances of one agent.
func (r *daemonRollout) count(agent daemonAgent) {
	i := agent.instance
	isUpdated := i != nil && r.action.CountsTowardTarget(r.view.Target, i)

	// An unpromoted version must not displace the ordinary instances.
	mayDisplace := isUpdated && len(agent.ordinary) > 0 && !r.needsPromotion()
	if mayDisplace && r.isAgentFull(i) {
		r.crowded = append(r.crowded, agent)
		return
	}

	for _, old := range agent.ordinary {
		r.countOrdinary(old)
	}

	switch {
	case isUpdated:
		r.countUpdated(i)
	case i != nil && r.action.Kind == core.ActionRestart: // A scale action leaves outdated instances alone.
		r.countOutdated(i)
	}
}

// countOrdinary adds an instance from before the app became a daemon, which can run beside the daemon's instance.
func (r *daemonRollout) countOrdinary(i *core.Instance) {
	// A waiting instance is relaunched only as long as the target may still be withdrawn.
	isNeedlessLaunch := !i.IsLaunched() && !r.needsPromotion()
	if i.Condition.IsUnreachable() || isNeedlessLaunch {
		r.obsolete = append(r.obsolete, i.ID)
		return
	}
	r.stopLast = append(r.stopLast, i)
}

// countOutdated adds an instance that has another configuration than the target, and needs its agent for itself.
func (r *daemonRollout) countOutdated(i *core.Instance) {
	if i.Condition.IsUnreachable() {
		r.lostOthers++
		r.lostOutdated = append(r.lostOutdated, i.ID)
		return
	}

	isAllowed := r.allowsAgent(i.Agent)
	switch {
	case isAllowed && IsLost(i):
		r.lostOthers++
		r.lostWaiting = append(r.lostWaiting, i)
	case isAllowed:
		r.old = append(r.old, i)
	case i.IsLaunched(), r.needsPromotion() && r.view.Canary.IsReleased(i):
		// The target excludes this agent, but the stable version still needs it.
		r.stopLast = append(r.stopLast, i)
	default:
		r.obsolete = append(r.obsolete, i.ID)
	}
}

// allowsAgent reports whether the target may run on an agent.
func (r *daemonRollout) allowsAgent(agent *core.AgentInfo) bool {
	return r.view.Daemon.AllowsAgent == nil || r.view.Daemon.AllowsAgent(agent)
}

// countUpdated adds an instance that has the target's configuration.
func (r *daemonRollout) countUpdated(i *core.Instance) {
	v := r.view

	// A full agent on which the daemon has never run has lost nothing, so it does not hold up the action.
	isFull := r.isAgentFull(i)
	if isFull && !HasUsedAgent(i) {
		return
	}

	if IsLost(i) && !isFull {
		if !i.Condition.IsUnreachable() && !isMarkedAsLost(i) {
			r.progress.waiting++ // Its agent may still send an offer.
		}
		if !IsLostByUpgrade(v.Target, i) {
			r.lostOthers++
			return
		}
	}

	r.updated++
	if i.Version >= v.Target.SpecVersionInfo().LastConfigChangeAt {
		r.canaries = append(r.canaries, i)
	}

	switch {
	case isFull:
		r.blocked++
	case !IsLost(i):
		r.countProgress(i)
	case r.action.Kind == core.ActionRestart:
		r.lost = append(r.lost, i)
	}
}

// countProgress adds an updated instance whose agent is neither full nor lost.
func (r *daemonRollout) countProgress(i *core.Instance) {
	v := r.view
	isReady := r.progress.add(v, i)
	r.minReady.add(i, isReady)

	if isReady {
		r.ready++
		if v.isWatched() {
			r.watch.add(v, i)
		}
	}
}

// isAgentFull reports whether a waiting instance's agent has lacked the resources for it for a whole round of offers. A
// single offer is not enough evidence, because it may not yet include the resources that the previous instance has just
// released.
func (r *daemonRollout) isAgentFull(i *core.Instance) bool {
	if !i.IsScheduled() || r.view.Daemon.FullSince == nil {
		return false
	}

	since := r.view.Daemon.FullSince(i)
	return since != 0 && r.hasOfferRoundPassed(since)
}

// hasOfferRoundPassed reports whether offerRoundMs have passed since the given time, and requests a recheck if not.
func (r *daemonRollout) hasOfferRoundPassed(since core.Timestamp) bool {
	if r.view.Now >= since+offerRoundMs {
		return true
	}
	r.recheckAt = earliest(r.recheckAt, since+offerRoundMs)
	return false
}

// allowance returns the number of agents on which the target version may be unavailable at once. It is at least 1.
func (r *daemonRollout) allowance() int {
	agents := r.updated + len(r.old) + len(r.crowded) + r.lostOthers
	return max(1, MaxUnavailable(r.view.Target, agents)-r.lostOthers)
}

// replace adds the replacements that the allowance permits now to a decision. Each replacement stops an instance and
// schedules a new one on the same agent.
func (r *daemonRollout) replace(d *Decision) {
	v := r.view

	// Agents on which the target is not available yet use up the allowance.
	allowed := r.allowance() - (r.updated - r.available)
	if r.needsPromotion() {
		allowed = min(allowed, v.Canary.Count-len(r.canaries))
	}

	// No instance is stopped for a version that cannot launch.
	if allowed > 0 && r.hasReplaceable() && !v.canLaunchTarget() {
		r.blocked++
		return
	}

	allowed = r.replaceOld(d, allowed)
	if r.needsPromotion() && len(r.canaries) >= v.Canary.Count {
		r.stopExcessCanaries(d)
	}
	r.replaceCrowded(d, allowed)

	d.Start = len(d.Replace)
}

// replaceOld replaces outdated instances on their agents, and returns the rest of the allowance, which may be negative.
func (r *daemonRollout) replaceOld(d *Decision, allowed int) int {
	// A waiting instance serves no traffic, so it is replaced at once unless the target version must not spread.
	maySpread := !r.needsPromotion() && len(r.lost) < r.allowance()

	var candidates []*core.Instance
	for _, i := range r.old {
		switch {
		case !i.IsLaunched() && maySpread:
			d.Replace = append(d.Replace, i)
			allowed--
		case r.isReplaceableInTurn(i):
			candidates = append(candidates, i)
		}
	}
	if maySpread {
		d.Replace = append(d.Replace, r.lostWaiting...)
	}

	r.sortForReplacement(candidates)
	candidates = candidates[:min(max(0, allowed), len(candidates))]

	d.Replace = append(d.Replace, candidates...)
	d.Replace = d.Replace[:min(len(d.Replace), maxReplacedAtOnce)]
	d.Stop = appendInstanceIDs(d.Stop, d.Replace)
	return allowed - len(candidates)
}

// isReplaceableInTurn reports whether the allowance may be spent on an outdated instance.
func (r *daemonRollout) isReplaceableInTurn(i *core.Instance) bool {
	// A waiting instance qualifies only if an upgrade has stopped its predecessor on the same agent.
	if !i.IsLaunched() && i.KillReason != KilledForUpgrade {
		return false
	}

	// An app that becomes a daemon is tried on vacant agents first.
	return !r.isDiscovering || core.IsDaemon(r.view.specOf(i))
}

// sortForReplacement sorts outdated instances in the order in which they are replaced. The canaries of an earlier
// candidate come first. Unhealthy instances come next, followed by those of an earlier upgrade that did not finish.
func (r *daemonRollout) sortForReplacement(instances []*core.Instance) {
	rank := func(i *core.Instance) int {
		if r.isEarlierCanary(i) {
			return -1
		}
		return r.view.daemonRank(i)
	}
	slices.SortStableFunc(instances, func(a, b *core.Instance) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Version, a.Version))
	})
}

// isEarlierCanary reports whether an outdated instance belongs to a candidate that the unpromoted target has superseded.
func (r *daemonRollout) isEarlierCanary(i *core.Instance) bool {
	return r.needsPromotion() && !r.view.Canary.IsReleased(i)
}

// stopExcessCanaries stops the canaries that are not needed once the target has its requested number. The launch queue
// puts the stable version on their agents.
func (r *daemonRollout) stopExcessCanaries(d *Decision) {
	v := r.view

	// There are too many canaries if a lost canary has returned after it was replaced.
	slices.SortStableFunc(r.canaries, func(a, b *core.Instance) int { return cmp.Compare(v.daemonRank(a), v.daemonRank(b)) })
	excess := len(r.canaries) - v.Canary.Count
	d.Stop = appendInstanceIDs(d.Stop, r.canaries[:excess])

	for _, i := range r.old {
		if r.isEarlierCanary(i) {
			d.Stop = append(d.Stop, i.ID)
		}
	}
}

// replaceCrowded clears up to allowed agents on which the new instance does not fit beside the ordinary instances.
func (r *daemonRollout) replaceCrowded(d *Decision, allowed int) {
	// Ordinary instances make room only for a version that works elsewhere, unless the strategy needs no minimum.
	if r.available == 0 && r.view.Target.UpgradePolicy().MinimumHealthCapacity != 0 {
		return
	}

	allowed = max(0, min(allowed, maxReplacedAtOnce-len(d.Replace)))
	for _, agent := range r.crowded[:min(allowed, len(r.crowded))] {
		d.Replace = append(d.Replace, agent.ordinary[0])
		d.Stop = append(d.Stop, agent.instance.ID)
		d.Stop = appendInstanceIDs(d.Stop, agent.ordinary)
	}
}

// MaxUnavailable returns the number of agents on which a daemon may be upgraded at once. The result is at least 1. A
// minimumHealthCapacity of 1 cannot be met, because the old instance stops before the new instance starts. With that
// value, a tenth of the agents are upgraded at once.
func MaxUnavailable(daemon core.RunSpec, agents int) int {
	minimum := float64(daemon.UpgradePolicy().MinimumHealthCapacity)
	if minimum >= 1 {
		return max(1, agents/defaultUpgradeDivisor)
	}
	return max(1, agents-int(math.Ceil(float64(agents)*minimum)))
}
