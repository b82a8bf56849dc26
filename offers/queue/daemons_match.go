package queue

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

const (
	// idleDeclineSeconds is the filter duration for declined offers from an agent that already runs all of its daemons.
	// A role with daemons is never suppressed, because the daemons must discover new agents. Without a long filter, an
	// idle server would therefore keep receiving offers.
	idleDeclineSeconds = 3600
	// agentSilenceMs is how long an offer may be overdue before a daemon forgets its agent.
	agentSilenceMs = 30000
)

// exclusionReasons lists the reject reasons that exclude an agent from a daemon. Any other reason means that the daemon
// belongs on the agent, but the agent is full.
var exclusionReasons = []offers.Reason{offers.UnfulfilledRole, offers.UnfulfilledConstraint, offers.AgentMaintenance,
	offers.DeclinedScarceResources, offers.NoCorrespondingReservationFound}

// matchDaemons matches an offer against the daemons that do not run on its agent yet. It is called before any other
// spec is matched against the offer.
func (q *Queue) matchDaemons(held *heldOffer) {
	// When a maintenance window ends, the agent's resources do not change, so the engine sends no new offer while a
	// filter is active. An offer with a maintenance window therefore never gets the long filter.
	held.hasAllDaemons = q.HasDaemonFor(held.offer.Role) && held.offer.Unavailability == nil
	q.daemons.Scan(func(_ core.PathID, d *daemon) bool {
		if !q.matchDaemon(d, held) {
			held.hasAllDaemons = false
		}
		return true
	})
}

// matchDaemon launches a daemon on the agent of an offer if possible, and otherwise stores a waiting instance for that
// agent. If the daemon fits but has to wait, the resources that it needs are set aside, so that other specs cannot use
// them. The result is true if the daemon needs no further offers of this role from the agent.
func (q *Queue) matchDaemon(d *daemon, held *heldOffer) (isSatisfied bool) {
	inst, isOccupied := q.daemonInstanceOn(d, held.offer.Agent.ID)
	isNew := inst == nil
	switch {
	case isOccupied, isNew && d.target == nil:
		return isNew
	case isNew:
		inst = q.planner.NewDaemonInstance(d.target, held.offer.Agent)
	default:
		d.waiting.Set(inst.ID, q.planner.Now())
	}

	need, ok := q.daemonNeed(d, inst)
	if !ok {
		return false
	}

	if held.offer.Role != "" && held.offer.Role != inst.Role {
		q.withholdForDaemon(d, need, held)
		return true
	}
	if !isNew && !q.mayLaunchDaemon(d, need, held) {
		q.withholdForDaemon(d, need, held)
		return false
	}
	return q.launchDaemon(d, need, held, isNew)
}

// launchDaemon matches need.Instance against an offer for the instance's role, and launches the instance if nothing
// prevents the launch. The isNew argument is true if the instance has not been stored yet. The result has the same
// meaning as that of matchDaemon.
func (q *Queue) launchDaemon(d *daemon, need *offers.Need, held *heldOffer, isNew bool) (isSatisfied bool) {
	inst := need.Instance
	res := q.tryDaemon(d, need, held, held.offer)

	isExclusion := func(r offers.Reason) bool { return slices.Contains(exclusionReasons, r) }
	if slices.ContainsFunc(res.Reasons, isExclusion) {
		if !isNew {
			q.state.DropDaemonMisfit(inst.ID)
			q.planner.DropWaiting(inst)
		}
		return isNew
	}

	if isNew {
		q.planner.AddWaiting(inst)
		q.planner.Reconsider(d.id) // Another agent can raise the allowance of an upgrade.
		if q.planner.Now() < d.checkUntil {
			d.delayedUntil[inst.ID] = q.planner.RequestUnknownTasks(inst)
		}
	}

	if len(res.Operations) == 0 {
		q.recordMisfit(need, held, res.Reasons)
		held.claims.daemons = append(held.claims.daemons, claimant{inst: inst, need: need})
		return false
	}

	q.state.DropDaemonMisfit(inst.ID)
	held.free = offers.Subtract(held.free, res.Consumed)
	if !q.mayLaunchDaemon(d, need, held) || !q.hasDaemonSecrets(need) {
		return false
	}

	held.ops = append(held.ops, res.Operations...)
	q.tokens = max(0, q.tokens-1)
	q.planner.Place(inst, held.offer, res)
	q.planner.Reconsider(d.id) // The instance may have counted as lost.
	return true
}

// daemonNeed returns the Need of an instance of a daemon. Needs are cached per version.
func (q *Queue) daemonNeed(d *daemon, inst *core.Instance) (*offers.Need, bool) {
	need, ok := d.needs[inst.Version]
	if !ok {
		spec, isKnown := q.planner.Spec(inst)
		if !isKnown {
			return nil, false
		}
		need = &offers.Need{Spec: spec, Compiled: offers.Compile(&q.cfg.Offers, spec)}
		need.Counts = offers.NewCounts(need.Compiled, nil) // The constraints of a daemon do not count instances.
		need.Target, _ = core.TargetOf(spec)
		d.needs[inst.Version] = need
	}

	if need.Target != "" {
		need.TargetTask = q.planner.ChooseTargetTask(d.id, need.Target)
	}
	need.Instance = inst
	need.EnforceRole = q.enforcesRole(d.id)
	return need, true
}

// mayLaunchDaemon reports whether the limits and delays allow the launch of need.Instance. The launch delay applies
// only to an instance that has run before, so that failures on one agent do not delay the daemon's first launch on
// other agents.
func (q *Queue) mayLaunchDaemon(d *daemon, need *offers.Need, held *heldOffer) bool {
	notBefore := max(d.notBefore, d.delayedUntil[need.Instance.ID])
	if q.planner.Now() < notBefore {
		q.planner.RequestOffersAt(d.id, notBefore)
		return false
	}

	isBackingOff := len(need.Instance.Tasks) > 0 && q.isSpecDelayed(need.Spec)
	lacksTarget := need.Target != "" && need.TargetTask == nil
	if isBackingOff || lacksTarget {
		return false
	}

	if q.cfg.DaemonLaunches > 0 && len(d.launching) >= q.cfg.DaemonLaunches {
		d.isThrottled = true
		return false
	}

	return len(held.ops) < q.cfg.Offers.MaxInstancesPerOffer && q.hasToken()
}

// hasDaemonSecrets reports whether the secrets of need.Instance are available, and requests the missing ones.
func (q *Queue) hasDaemonSecrets(need *offers.Need) bool {
	return len(offers.SecretsOf(need.Spec)) == 0 || q.planner.RequestSecrets(need.Instance, need)
}

// withholdForDaemon sets aside the resources that a daemon needs if the daemon cannot use the offer now. This prevents
// other specs from filling the agent first. The offer's role may differ from the daemon's role.
func (q *Queue) withholdForDaemon(d *daemon, need *offers.Need, held *heldOffer) {
	if q.ready == 0 {
		return
	}

	anyRole := *held.offer
	anyRole.Role = ""
	if res := q.tryDaemon(d, need, held, &anyRole); len(res.Operations) > 0 {
		held.free = offers.Subtract(held.free, res.Consumed)
	}
}

// tryDaemon matches an instance of a daemon against the remaining resources of an offer. Drains do not apply to daemons.
func (q *Queue) tryDaemon(d *daemon, need *offers.Need, held *heldOffer, offer *offers.Offer) offers.Match {
	undrained := *offer
	undrained.Drained = false

	now := q.planner.Now()
	res := offers.TryMatch(held.config, now, q.rnd, &undrained, held.free, need)
	q.batchLimit.Spend(need.Compiled.TakeCost())

	if res.Problem != "" && now >= d.warnedAt+warnIntervalMs {
		d.warnedAt = now
		q.planner.Warn(d.id, "failed to match an offer from agent %s: %s", offer.Agent.Host, res.Problem)
	}
	return res
}

// declineIdle declines unused offers with a long filter. It declines an offer only if the agent runs all of its daemons
// and no other spec is waiting for the offer's role. It returns the offers that it did not decline.
func (q *Queue) declineIdle(unused []*heldOffer) (others []*heldOffer) {
	var idle []*heldOffer
	isWanted := make(map[string]bool)
	for _, held := range unused {
		role := held.offer.Role
		if _, isKnown := isWanted[role]; !isKnown && held.hasAllDaemons {
			isWanted[role] = q.WantsOffers(role)
		}
		if held.hasAllDaemons && !isWanted[role] {
			idle = append(idle, held)
		} else {
			others = append(others, held)
		}
	}

	q.decline(idle, new(max(idleDeclineSeconds, float64(q.cfg.DeclineMs)/1000)))
	return others
}
