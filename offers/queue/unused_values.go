package queue

import (
	"maps"
	"math"

	"stadion/core"
	"stadion/offers"
)

const (
	// offerWaitMs is how long an instance waits for the offer of a better agent. The wait must be longer
	// than the minimum revive interval plus the allocation interval of Mesos. Both intervals are one second by default.
	offerWaitMs          = 3000
	agentRetentionMs     = 600000 // an agent is remembered for this long after its last offer
	maxKnownAgents       = 20000
	agentsPerMicrosecond = 10 // estimated search speed, for the batch's time budget
)

// knownAgent is an agent that sent an offer recently.
type knownAgent struct {
	info      *core.AgentInfo
	offeredAt core.Timestamp
	wasUsed   bool // that offer was accepted
}

// agentSearch caches the result of searching the known agents for an unused GROUP_BY value. It is valid until another
// offer arrives.
type agentSearch struct {
	since     core.Timestamp // the search covered the agents that have sent no offer since this time
	lastOffer uint64
	leastUsed int // lowest offers.Need.CountUsedValues among these agents
}

// rememberAgent records the agent of an offer. It removes a drained agent instead, because instances should not wait
// for an agent that they cannot use.
func (q *Queue) rememberAgent(o *offers.Offer) {
	if o.Drained {
		delete(q.agents, o.Agent.ID)
	} else if _, known := q.agents[o.Agent.ID]; known || len(q.agents) < maxKnownAgents {
		q.agents[o.Agent.ID] = knownAgent{info: o.Agent, offeredAt: q.planner.Now()}
	}
}

// ExpireKnownAgents drops the agents that have not sent an offer for agentRetentionMs.
func (q *Queue) ExpireKnownAgents() {
	maps.DeleteFunc(q.agents, func(_ string, a knownAgent) bool { return q.planner.Now() >= a.offeredAt+agentRetentionMs })
}

// awaitsUnusedValue reports whether an instance should skip an agent and wait for a better one. The instance waits for
// at most offerWaitMs, and only if both of these conditions hold:
//
//   - Another instance of the spec already uses this agent's GROUP_BY value, or another member uses the agent.
//   - A known agent with an unused value has not sent an offer since the instance became launchable.
//
// Waiting is necessary because offers do not always arrive together, and the agent that was just used is usually
// offered again first.
func (q *Queue) awaitsUnusedValue(p *pendingSpec, i *core.Instance, need *offers.Need, agent *core.AgentInfo) bool {
	used := need.CountUsedValues(agent)
	if used == 0 || i.Reservation != nil {
		return false
	}

	since := q.readySince(i, need)
	if q.planner.Now() >= since+offerWaitMs {
		return false
	}

	if w := &p.agentSearch; w.since != since || w.lastOffer != q.lastOfferNumber {
		*w = agentSearch{since, q.lastOfferNumber, math.MaxInt}
		for _, a := range q.agents {
			if a.offeredAt < since && need.AllowsAgent(a.info, i) {
				w.leastUsed = min(w.leastUsed, need.CountUsedValues(a.info))
			}
		}
		q.batchLimit.Spend(len(q.agents) / agentsPerMicrosecond)
	}

	if p.agentSearch.leastUsed >= used {
		return false
	}
	q.planner.RequestOffersAt(i.Spec, since+offerWaitMs)
	return true
}
