package queue

import (
	"math"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// The default strategy spreads a spec over the agents of the held offers. It cannot give each instance the best offer,
// because an offer is accepted at the end of the batch in which it is first used. A large launch would then place only
// one instance per offer. Instead, a spec gets a limit per agent at which its waiting instances would fill the offers
// evenly, and it uses each offer up to that limit. If instances are left over, another pass raises the limit and
// returns to the offers that were skipped.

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
	remaining  []*heldOffer // the current offer and those after it
	skips      int          // number of times that prefersOtherAgent has returned true
	rejections int          // number of calls of recordRejectedOffer
	avoided    int          // number of times that shouldAvoidAgent has returned true

	buffer []*heldOffer // reused by unskippedFirst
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

func (q *Queue) beginPass(isRetry bool) {
	q.pass.number++
	q.pass.isRetry = isRetry
}

// unskippedFirst returns the held offers in a reused slice. The offers that were skipped in an earlier batch come last,
// so that they are not examined again in every batch of a large launch.
func (q *Queue) unskippedFirst() []*heldOffer {
	list := q.pass.buffer[:0]
	for _, isSkipped := range []bool{false, true} {
		for _, held := range q.held {
			if (len(held.skippedBy) > 0) == isSkipped {
				list = append(list, held)
			}
		}
	}
	q.pass.buffer = list
	return list
}

// retrySkippedOffers matches offers against the candidates that have skipped them, until no offer is skipped or the
// batch is full. Each pass raises the limits, so the loop terminates. It overwrites the list.
func (q *Queue) retrySkippedOffers(list []*heldOffer) {
	for {
		list = slices.DeleteFunc(list, func(held *heldOffer) bool { return len(held.skippedBy) == 0 })
		if len(list) == 0 {
			return
		}

		q.beginPass(true)
		for n, held := range list {
			if !q.batchLimit.HasCapacity() {
				return
			}

			candidates := q.turns[:0]
			for _, t := range held.skippedBy {
				candidates = q.appendTurn(candidates, t)
			}
			held.skippedBy = held.skippedBy[:0]

			q.pass.remaining = list[n:]
			q.offerInTurns(held, candidates)
			held.isTried = held.isTried && q.batchLimit.HasCapacity()
		}
	}
}

// prefersOtherAgent reports whether an instance should skip an offer for now, because the agents of other held offers
// have fewer instances of its spec.
func (q *Queue) prefersOtherAgent(p *pendingSpec, i *core.Instance, need *offers.Need, held *heldOffer) bool {
	if p.strategy != offers.PlaceDefault || i.Reservation != nil || len(q.held) == 1 {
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
	offerCount := len(q.pass.remaining)

	change := max(offerCount-limit.offers, limit.offers-offerCount)
	isSimilar := offerCount > maxExactOffers && 4*change < limit.offers
	if q.pass.isRetry || !isSimilar {
		floor := 0
		if q.pass.isRetry { // The agents with fewer instances than all skipped agents had no room.
			floor = limit.fewestSkipped
		}
		limit.max = q.evenLimit(i, need, q.pass.remaining, floor)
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
	total := q.state.Counts(i.Spec)

	// The instances of a very large spec are created over several batches.
	waiting := total.Waiting + max(0, need.Spec.InstanceCount()-total.Instances)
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

	slices.Sort(counts)

	// Raising the n emptiest agents to a common level takes n×level minus the sum of their counts.
	level := math.MaxInt
	sum := 0
	for n, count := range counts {
		sum += count
		level = min(level, (waiting+sum)/(n+1))
	}
	return max(level, counts[0]+1, minimum)
}

// spreadScore returns the scoring function of offers.PlaceDefaultUnused. All agents below the limit have the best
// score, so their offers are filled in order.
func (q *Queue) spreadScore(p *pendingSpec) func(*heldOffer) float64 {
	for _, role := range p.roles {
		if i, need, _ := q.nextCandidate(p, role, nil, nil); i != nil {
			counts := q.countsOf(p.spec)
			limit := q.evenLimit(i, need, q.held, 0)
			return func(held *heldOffer) float64 {
				return float64(min(0, limit-1-counts.on(held.offer.Agent.ID, i.Version)))
			}
		}
	}
	return func(*heldOffer) float64 { return 0 }
}
