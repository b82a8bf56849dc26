package queue

import (
	"math"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// The default strategy spreads a spec over the agents of the held offers. A spec gets a limit per agent at which its waiting
// instances would fill the offers evenly, and it uses each offer up to that limit. If instances are left over, another pass
// raises the limit and returns to the offers that were skipped. Within a pass, deal.go decides the order of the launches.

// maxExactOffers is the number of offers up to which a limit is computed again in every batch. With more offers, the
// limit is reused until their number has changed by a quarter.
const maxExactOffers = 64

// bulkAgents limits the number of agents over which a launch of at least that many instances is spread. Every offer
// that is used costs an ACCEPT call and another offer, and the loss of one of so many agents already has little effect.
const bulkAgents = 500

// offerPass is one iteration over the held offers.
type offerPass struct {
	number     uint64
	isRetry    bool         // the pass returns to the offers that the previous pass skipped
	offers     []*heldOffer // the offers over which the specs are spread
	skips      int          // number of times that prefersOtherAgent has returned true
	rejections int          // number of rejections by single specs and by groups of parked specs
	avoided    int          // number of times that shouldAvoidAgent has returned true

	departed []*pendingSpec // the specs that have left their classes in this batch and still wait

	buffer []*heldOffer // reused by tryHeldOffers
	counts []int        // reused by evenLimit
}

// agentLimit is the state of a spec's spreading.
type agentLimit struct {
	max           int    // the spec skips agents that have this many of its instances
	pass          uint64 // number of the last pass that used the limit
	offers        int    // number of offers for which max was computed
	fewestSkipped int    // lowest instance count of the agents that were skipped in that pass; 0 if there were none
	counts        *agentCounts
}

func (q *Queue) beginPass(isRetry bool, list []*heldOffer) {
	q.pass.number++
	q.pass.isRetry = isRetry
	q.pass.offers = list
}

// retrySkippedOffers matches offers against the candidates that have skipped them, until no offer is skipped or the
// batch is full. Each pass raises the limits, so the loop terminates. It overwrites the list.
func (q *Queue) retrySkippedOffers(list []*heldOffer) {
	for {
		list = slices.DeleteFunc(list, func(held *heldOffer) bool { return len(held.skippedBy) == 0 || q.hasHadShare(held) })
		if len(list) == 0 {
			return
		}

		q.beginPass(true, list)
		if !q.runPass(list, true) {
			return
		}
	}
}

// prefersOtherAgent reports whether an instance should skip an offer for now, because the agents of other held offers
// have fewer instances of its spec.
func (q *Queue) prefersOtherAgent(p *pendingSpec, i *core.Instance, need *offers.Need, held *heldOffer) bool {
	if p.strategy != offers.PlaceDefault || i.Reservation != nil || len(q.wave.offers) == 1 {
		return false
	}

	limit := &p.limit
	if limit.pass != q.pass.number {
		limit.counts = q.countsOf(p.spec)
	}
	count := limit.counts.on(held.offer.Agent.ID, i.Version)

	// No agent can have fewer instances, so the limit need not be computed.
	if count == 0 {
		return false
	}

	if limit.pass != q.pass.number {
		q.updateLimit(p, i, need)
	}
	if count < limit.max {
		return false
	}

	if limit.fewestSkipped == 0 || count < limit.fewestSkipped {
		limit.fewestSkipped = count
	}
	q.pass.skips++
	return true
}

// updateLimit sets the limit of a spec for the current pass.
func (q *Queue) updateLimit(p *pendingSpec, i *core.Instance, need *offers.Need) {
	limit := &p.limit
	offerCount := len(q.pass.offers)

	change := max(offerCount-limit.offers, limit.offers-offerCount)
	isSimilar := offerCount > maxExactOffers && 4*change < limit.offers
	if q.pass.isRetry || !isSimilar {
		floor := 0
		if q.pass.isRetry { // The agents with fewer instances than all skipped agents had no room.
			floor = limit.fewestSkipped
		}
		limit.max = q.evenLimit(i, need, q.pass.offers, floor)
		limit.offers = offerCount
	}

	limit.pass = q.pass.number
	limit.fewestSkipped = 0
}

// evenLimit returns the highest number of instances per agent that the spec of a waiting instance can reach on the
// agents of all offers in the list. The result always allows one more launch, and is higher for a bulk launch (see
// bulkAgents). Agents with fewer instances than floor are ignored.
func (q *Queue) evenLimit(i *core.Instance, need *offers.Need, list []*heldOffer, floor int) int {
	placed := q.countsOf(i.Spec)
	waiting := q.countToLaunch(i.Spec)
	minimum := 1
	if waiting >= bulkAgents {
		minimum = max(1, need.Spec.InstanceCount()/bulkAgents)
	}

	// The agents without instances can take all waiting ones, which saves counting and sorting the offers.
	if floor == 0 && waiting <= minimum*(len(list)-len(placed.byAgent)) {
		return minimum
	}

	counts := q.pass.counts[:0]
	for _, held := range list {
		if n := placed.on(held.offer.Agent.ID, i.Version); n >= floor && held.offer.Role == i.Role {
			counts = append(counts, n)
		}
	}
	q.pass.counts = counts
	if len(counts) == 0 {
		return floor + 1
	}

	level := evenLevel(counts, waiting)
	return max(level, counts[0]+1, minimum)
}

// evenLevel returns the highest level up to which a number of new instances can fill all agents that have fewer. It sorts
// the counts, which hold the instances of each agent and must not be empty.
func evenLevel(counts []int, instances int) int {
	slices.Sort(counts)

	// Raising the n emptiest agents to a common level takes n×level minus the sum of their counts.
	level := math.MaxInt
	sum := 0
	for n, count := range counts {
		sum += count
		level = min(level, (instances+sum)/(n+1))
	}
	return level
}

// countToLaunch returns the number of waiting instances of a spec. It includes those that do not exist yet, because the
// instances of a very large spec are created over several batches.
func (q *Queue) countToLaunch(id core.PathID) int {
	counts := q.state.Counts(id)
	spec, exists := q.state.Spec(id)
	if !exists {
		return counts.Waiting
	}
	return counts.Waiting + max(0, spec.InstanceCount()-counts.Instances)
}

// spreadScore returns the scoring function of offers.PlaceDefaultUnused. The agents below the limit come first,
// and among them the agent with the fewest instances of other specs is filled first.
func (q *Queue) spreadScore(p *pendingSpec) func(*heldOffer) float64 {
	for _, role := range p.roles {
		if i, need, _ := q.nextCandidate(p, role, nil, nil); i != nil {
			counts := q.countsOf(p.spec)
			limit := q.evenLimit(i, need, q.held, 0)
			return func(held *heldOffer) float64 {
				own := counts.on(held.offer.Agent.ID, i.Version)
				return float64(min(0, limit-1-own))*outweighsCounts - float64(q.fullness(held)-own)
			}
		}
	}
	return func(*heldOffer) float64 { return 0 }
}
