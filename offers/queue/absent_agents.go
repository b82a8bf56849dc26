package queue

import (
	"math"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

// unconditionalLaunches is the number of launches that an offer may take however few offers are at hand. It equals Marathon's
// default limit per offer, so no launch is slower than with Marathon.
const unconditionalLaunches = 5

// awaitsAbsentAgents reports whether an instance should leave an offer alone, because the agent has its share of all instances
// and other known agents have not been offered yet. Their offers can be late because of a decline filter, another framework or
// a restart. The instance waits for at most offerWaitMs. It needs no timer, because the offer is accepted and therefore returns.
func (q *Queue) awaitsAbsentAgents(p *pendingSpec, i *core.Instance, need *offers.Need, held *heldOffer) bool {
	if len(held.ops) < unconditionalLaunches || p.strategy != offers.PlaceDefault || i.Reservation != nil {
		return false
	}

	since := q.readySince(i, need)
	if q.planner.Now() >= since+offerWaitMs {
		return false
	}

	// The first instance that gets here represents the whole wave, which limits the cost to one search.
	if q.wave.fairShare == 0 {
		q.wave.fairShare = q.shareAmongKnownAgents(p, i, need, since)
	}
	return q.fullness(held) >= q.wave.fairShare
}

// shareAmongKnownAgents returns the number of instances per agent that results if the waiting instances are spread over the agents
// of the wave and the absent agents. It returns math.MaxInt if no agent that the instance may use is absent.
func (q *Queue) shareAmongKnownAgents(p *pendingSpec, i *core.Instance, need *offers.Need, since core.Timestamp) int {
	isPresent := make(map[string]bool, len(q.wave.offers))
	for _, held := range q.wave.offers {
		isPresent[held.offer.Agent.ID] = true
	}

	var counts []int
	for id, a := range q.agents {
		// An agent whose offer has been declined since the instance became launchable has no room for it.
		mayHaveRoom := a.offeredAt < since || a.wasUsed
		if !isPresent[id] && mayHaveRoom && need.AllowsAgent(a.info, i) {
			counts = append(counts, q.stayingOn(id))
		}
	}
	q.batchLimit.Spend(len(q.agents) / agentsPerMicrosecond)
	if len(counts) == 0 {
		return math.MaxInt
	}

	for _, held := range q.wave.offers {
		counts = append(counts, q.fullness(held))
	}

	waiting := 0
	for _, other := range ordered.All(&q.services) {
		if other == p || (other.ready && !q.isStuck(other)) {
			waiting += q.countToLaunch(other.spec)
		}
	}
	return evenLevel(counts, max(0, waiting-1)) + 1
}

// markAgentUsed records that the last offer of an agent has been accepted, so the agent will probably be offered again.
func (q *Queue) markAgentUsed(id string) {
	if a, isKnown := q.agents[id]; isKnown {
		a.wasUsed = true
		q.agents[id] = a
	}
}
