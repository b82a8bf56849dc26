package queue

import (
	"maps"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	penaltyMs     = 300000 // failures of launches count together for this long (D-64)
	penaltyWaitMs = 10000  // a spec waits this long for other agents before it takes one that failed it
	otherAgents   = 200    // agents whose last offers are kept to know whether waiting for another one makes sense
)

// penaltyKey is a spec on an agent.
type penaltyKey struct {
	spec  core.PathID
	agent string
}

// agentPenalty counts the launches of a spec that failed on an agent in a row (D-64).
type agentPenalty struct {
	failed int
	last   core.Timestamp
	asked  core.Timestamp // for the attempt since then it was looked for other agents
	others bool           // and there were some
}

// RecordLaunch learns from how a launch ends: it failed before it ever ran, or it runs.
func (q *Queue) RecordLaunch(old, c *core.Instance) {
	if c.Condition == old.Condition || q.cfg.AvoidAfter == 0 || c.Agent == nil {
		return
	}
	k := penaltyKey{c.Spec, c.Agent.ID}
	switch {
	case c.Condition == core.Running:
		delete(q.penalties, k)
		q.st.DropPenalty(c.Spec)
	case c.Condition.IncreasesBackoff() && !old.Condition.Terminal() && c.ActiveSince == 0:
		a := q.penalties[k]
		if a == nil || q.planner.Now() >= a.last+penaltyMs {
			a = &agentPenalty{}
			q.penalties[k] = a
		}
		a.failed++
		a.last = q.planner.Now()
	}
}

// penalised tells whether an instance should rather wait a little for another agent. It is never a hard exclusion:
// after penaltyWaitMs any agent will do, so a timer asks for offers again. Where no other agent could take it, it does not
// wait.
func (q *Queue) penalised(i *core.Instance, need *offers.Need, agent *core.AgentInfo) bool {
	if len(q.penalties) == 0 || i.Reservation != nil || !q.failsOn(i.Spec, agent.ID) {
		return false
	}
	a := q.penalties[penaltyKey{i.Spec, agent.ID}]
	since := q.readySince(i, need)
	if q.planner.Now() >= since+penaltyWaitMs {
		return false
	}
	if a.asked != since {
		a.asked, a.others = since, q.fitsElsewhere(i, need)
	}
	if a.others {
		q.st.SetPenalty(i.Spec, state.Penalty{Host: agent.Host, Failed: a.failed, Until: since + penaltyWaitMs})
		q.planner.RequestOffersAt(i.Spec, since+penaltyWaitMs)
	}
	return a.others
}

// readySince returns the time from which a waiting instance could have been launched.
func (q *Queue) readySince(i *core.Instance, need *offers.Need) core.Timestamp {
	if d, ok := q.st.Delay(core.RefOf(need.Spec)); ok {
		return max(i.QueuedAt, d.Deadline())
	}
	return i.QueuedAt
}

// failsOn reports that so many launches of the spec failed on the agent lately that another one is preferred.
func (q *Queue) failsOn(spec core.PathID, agent string) bool {
	a := q.penalties[penaltyKey{spec, agent}]
	return a != nil && a.failed >= q.cfg.AvoidAfter && q.planner.Now() < a.last+penaltyMs
}

// recordAgent keeps what is left of an agent's last offer while launches fail somewhere.
func (q *Queue) recordAgent(o *offers.Offer, left []offers.Resource) {
	if len(q.penalties) == 0 {
		return
	}
	key := o.Role + "\x00" + o.Agent.ID
	if _, known := q.lastOffers.Get(key); !known && q.lastOffers.Len() >= otherAgents {
		return
	}
	c := *o
	c.Resources = left
	q.lastOffers.Set(key, &c)
}

// fitsElsewhere: an agent that does not fail the spec could take the instance, by what it last offered.
func (q *Queue) fitsElsewhere(i *core.Instance, need *offers.Need) (found bool) {
	need.Instance = i
	q.lastOffers.Ascend(i.Role+"\x00", func(key string, o *offers.Offer) bool {
		if !strings.HasPrefix(key, i.Role+"\x00") {
			return false
		}
		found = !q.failsOn(i.Spec, o.Agent.ID) &&
			len(offers.TryMatch(&q.cfg.Offers, q.planner.Now(), q.rnd, o, o.Resources, need).Operations) > 0
		return !found
	})
	return found
}

// ForgetFailures drops failures of launches that are too old to count.
func (q *Queue) ForgetFailures() {
	maps.DeleteFunc(q.penalties, func(k penaltyKey, a *agentPenalty) bool {
		old := q.planner.Now() >= a.last+penaltyMs
		if old {
			q.st.DropPenalty(k.spec)
		}
		return old
	})
	if len(q.penalties) == 0 {
		q.lastOffers.Clear()
	}
}
