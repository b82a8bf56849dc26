package queue

import (
	"maps"
	"strings"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

const (
	penaltyMs         = 300000 // a launch failure counts against an agent for this long
	penaltyWaitMs     = 10000  // how long an instance waits before it accepts a penalized agent
	maxRecordedOffers = 200    // maximum number of offers kept for fitsElsewhere
)

// penaltyKey identifies a spec on an agent.
type penaltyKey struct {
	spec  core.PathID
	agent string
}

// agentPenalty counts the consecutive failed launches of a spec on an agent.
type agentPenalty struct {
	failures      int
	lastFailure   core.Timestamp
	checkedFor    core.Timestamp // result of readySince when fitsElsewhere was last computed
	fitsElsewhere bool           // another agent could take the instance
}

// RecordLaunch updates the penalties after an instance has changed. If the instance failed without ever running, the
// failure counts against its agent. If it reached the Running condition, the count is cleared.
func (q *Queue) RecordLaunch(old, cur *core.Instance) {
	if cur.Condition == old.Condition || q.cfg.AvoidAfter == 0 || cur.Agent == nil {
		return
	}
	key := penaltyKey{cur.Spec, cur.Agent.ID}
	switch {
	case cur.Condition == core.Running:
		delete(q.penalties, key)
		q.st.DropPenalty(cur.Spec)
	case cur.Condition.IncreasesBackoff() && !old.Condition.IsTerminal() && cur.ActiveSince == 0 &&
		cur.KillReason != core.KilledWithTarget:
		penalty := q.penalties[key]
		if penalty == nil || q.planner.Now() >= penalty.lastFailure+penaltyMs {
			penalty = &agentPenalty{}
			q.penalties[key] = penalty
		}
		penalty.failures++
		penalty.lastFailure = q.planner.Now()
	}
}

// shouldAvoidAgent reports whether an instance should skip this agent and wait briefly for another one. An agent is
// never excluded permanently: after penaltyWaitMs, a timer requests offers again and any agent is accepted. The
// instance also does not wait if it fits on no other agent.
func (q *Queue) shouldAvoidAgent(i *core.Instance, need *offers.Need, agent *core.AgentInfo) bool {
	if len(q.penalties) == 0 || i.Reservation != nil || !q.isPenalized(i.Spec, agent.ID) {
		return false
	}
	penalty := q.penalties[penaltyKey{i.Spec, agent.ID}]
	since := q.readySince(i, need)
	if q.planner.Now() >= since+penaltyWaitMs {
		return false
	}
	if penalty.checkedFor != since {
		penalty.checkedFor, penalty.fitsElsewhere = since, q.fitsElsewhere(i, need)
	}
	if penalty.fitsElsewhere {
		q.st.SetPenalty(i.Spec, state.Penalty{Host: agent.Host, Failed: penalty.failures, Until: since + penaltyWaitMs})
		q.planner.RequestOffersAt(i.Spec, since+penaltyWaitMs)
	}
	return penalty.fitsElsewhere
}

// readySince returns the time at which a waiting instance became launchable: when it was queued, or when its launch
// delay expired.
func (q *Queue) readySince(i *core.Instance, need *offers.Need) core.Timestamp {
	if d, ok := q.st.Delay(core.ConfigRefOf(need.Spec)); ok {
		return max(i.QueuedAt, d.Deadline())
	}
	return i.QueuedAt
}

// isPenalized reports whether the spec has recently failed to launch on the agent often enough to prefer other agents.
func (q *Queue) isPenalized(spec core.PathID, agent string) bool {
	penalty := q.penalties[penaltyKey{spec, agent}]
	return penalty != nil && penalty.failures >= q.cfg.AvoidAfter && q.planner.Now() < penalty.lastFailure+penaltyMs
}

// recordLastOffer stores the unused resources of an agent's last offer for fitsElsewhere. It does nothing if there are
// no penalties.
func (q *Queue) recordLastOffer(o *offers.Offer, remaining []offers.Resource) {
	if len(q.penalties) == 0 {
		return
	}
	key := o.Role + "\x00" + o.Agent.ID
	if _, known := q.lastOffers.Get(key); !known && q.lastOffers.Len() >= maxRecordedOffers {
		return
	}
	c := *o
	c.Resources = remaining
	q.lastOffers.Set(key, &c)
}

// fitsElsewhere reports whether the instance would fit the last offer of an agent that is not penalized for the spec.
func (q *Queue) fitsElsewhere(i *core.Instance, need *offers.Need) (found bool) {
	need.Instance = i
	q.lastOffers.Ascend(i.Role+"\x00", func(key string, o *offers.Offer) bool {
		if !strings.HasPrefix(key, i.Role+"\x00") {
			return false
		}
		found = !q.isPenalized(i.Spec, o.Agent.ID) &&
			len(offers.TryMatch(&q.cfg.Offers, q.planner.Now(), q.rnd, o, o.Resources, need).Operations) > 0
		return !found
	})
	return found
}

// ExpirePenalties drops the launch failures that have expired.
func (q *Queue) ExpirePenalties() {
	maps.DeleteFunc(q.penalties, func(k penaltyKey, p *agentPenalty) bool {
		expired := q.planner.Now() >= p.lastFailure+penaltyMs
		if expired {
			q.st.DropPenalty(k.spec)
		}
		return expired
	})
	if len(q.penalties) == 0 {
		q.lastOffers = ordered.Map[string, *offers.Offer]{}
	}
}
