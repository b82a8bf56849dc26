package queue

import (
	"container/heap"
	"math"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

// The default strategy deals launches among the held offers, so that the loss of one agent stops as few apps as possible. The
// offer of the agent with the fewest instances has the next visit, in which it takes one launch. A spec
// still skips the agents that have their share of its own instances (spread.go). The other strategies and job runs are not
// dealt, so they use as much of an offer as they can.
//
// An offer is accepted at the end of the batch in which it is first used, and the engine offers the remaining resources only in
// its next allocation cycle. Dealing single launches would therefore make a large launch slow. In such a bulk wave, an offer
// takes its whole share in its first visit.

const (
	// maxSingleLaunches is the number of waiting instances above which a wave is a bulk wave, even if they would fit one batch.
	// Every visit builds a round robin of all candidates.
	maxSingleLaunches = 250
	// outweighsCounts is a part of a score that exceeds the number of instances on any agent.
	outweighsCounts = 1e9
)

// wave is the plan for the offers that were held when the last offer arrived. It can span several batches.
type wave struct {
	lastOffer uint64               // number of that offer, which identifies the wave
	offers    []*heldOffer         // includes the accepted offers, but not the declined ones
	roles     map[string]*roleWave // has an entry for each role with a dealt spec
	launches  int                  // number of dealt launches so far
	isSplit   bool                 // some of these launches were in an earlier batch
	fairShare int                  // see awaitsAbsentAgents; 0 until it is needed

	// The spec of the last dealt launch keeps its turn for one launch per offer. If the specs took turns after every launch, the
	// emptiest agents might already have their share of the specs that are left at the end.
	current *pendingSpec
	streak  int // number of consecutive launches of that spec
}

// roleWave is the part of a wave that belongs to one role.
type roleWave struct {
	counts   []int          // number of instances on the agent of each offer, at the start of the wave
	largest  core.Resources // the most CPUs and the most memory in any offer
	specs    []*pendingSpec
	hasLarge bool // see markLargeSpecs

	// The remaining fields are set only in a bulk wave.
	level int            // an offer's first visit fills its agent up to this number of instances
	wide  []*pendingSpec // the specs for which isWide is true
}

// waveMarks holds the properties of a spec or a class that concern dealing.
type waveMarks struct {
	wideIn, largeIn uint64 // the last waves in which it was wide or large
	activeAt        uint64 // value of Queue.idleMatches when it last launched or became ready
}

// isWide reports whether a spec has an instance for every offer of a bulk wave. Its own limit per agent spreads such a spec
// evenly, so it is not dealt.
func (q *Queue) isWide(p *pendingSpec) bool { return p.marks.wideIn == q.wave.lastOffer }

// isDealt reports whether the launches of a spec count toward the allowance of a visit.
func (q *Queue) isDealt(p *pendingSpec) bool {
	return p.strategy == offers.PlaceDefault && !q.isWide(p)
}

// isStuck reports whether offers have been declined in vain since a spec or its class last made progress.
func (q *Queue) isStuck(p *pendingSpec) bool {
	return p.marks.activeAt < q.idleMatches && (p.class == nil || p.class.marks.activeAt < q.idleMatches)
}

// updateWave plans a new wave if offers have arrived since the last batch.
func (q *Queue) updateWave() {
	if q.wave.lastOffer == q.lastOfferNumber {
		q.wave.isSplit = q.wave.launches > 0
		return
	}

	q.wave = wave{lastOffer: q.lastOfferNumber, offers: slices.Clone(q.held)}
	q.handicapSuspects()
	if len(q.held) == 1 {
		return
	}

	roles := map[string]*roleWave{}
	for _, p := range ordered.All(&q.services) {
		if !p.ready || p.strategy != offers.PlaceDefault || len(p.roles) == 0 {
			continue
		}

		role := p.roles[len(p.roles)-1]
		if roles[role] == nil {
			roles[role] = &roleWave{}
		}
		roles[role].specs = append(roles[role].specs, p)
	}

	for _, held := range q.held {
		if r := roles[held.offer.Role]; r != nil {
			size := cpusAndMemoryOf(held.free)
			r.counts = append(r.counts, q.fullness(held))
			r.largest = core.Resources{CPUs: max(r.largest.CPUs, size.CPUs), Mem: max(r.largest.Mem, size.Mem)}
		}
	}

	// The plans of the roles are independent of each other, so their order does not matter.
	for _, r := range roles {
		if len(r.counts) > 1 {
			q.markLargeSpecs(r)
			q.planBulkWave(r)
		}
	}
	q.wave.roles = roles
}

func cpusAndMemoryOf(resources []offers.Resource) (sum core.Resources) {
	for n := range resources {
		switch r := &resources[n]; r.Name {
		case "cpus":
			sum.CPUs += r.Value
		case "mem":
			sum.Mem += r.Value
		}
	}
	return sum
}

// markLargeSpecs marks the specs that need more than half of the largest offer. They get the first turn, because dealing the
// small instances first would leave no agent with enough room.
func (q *Queue) markLargeSpecs(r *roleWave) {
	for _, p := range r.specs {
		if p.nextNeed == nil {
			continue
		}

		size := core.RequestedResources(p.nextNeed.Spec)
		if 2*size.CPUs <= r.largest.CPUs && 2*size.Mem <= r.largest.Mem {
			continue
		}

		r.hasLarge = true
		p.marks.largeIn = q.wave.lastOffer
		if p.class != nil {
			p.class.marks.largeIn = q.wave.lastOffer
		}
	}
}

// planBulkWave sets the level and the wide specs of a role if too many instances wait to be dealt one at a time.
func (q *Queue) planBulkWave(r *roleWave) {
	limit := min(maxSingleLaunches, q.batchLimit.MaxRows-q.state.PendingRows())

	var wide []*pendingSpec
	total, dealt := 0, 0
	for _, p := range r.specs {
		isStuck := q.isStuck(p)
		waiting := q.state.Counts(p.spec).Waiting
		if !isStuck {
			waiting = q.countToLaunch(p.spec)
		}

		// Instances that fit nowhere would raise the level, and the first offers would then take all other instances.
		switch {
		case isStuck && waiting <= limit:
			continue
		case waiting >= min(len(r.counts), bulkAgents):
			wide = append(wide, p)
		case !isStuck:
			dealt += waiting
		}
		total += waiting
	}
	if total <= limit {
		return
	}

	r.level = evenLevel(r.counts, max(0, dealt-1)) + 1 // rounded up, so that no instance is left over
	r.wide = wide
	for _, p := range wide {
		p.marks.wideIn = q.wave.lastOffer
	}
}

// runPass visits the offers in the list until no candidate can use them, and reports whether the batch has allowed that.
func (q *Queue) runPass(list []*heldOffer, includeScored bool) (isComplete bool) {
	order := q.rankForPass(list)
	examined, lastVisitRows := 0, 0
	for visits := 1; len(order.list) > 0; visits++ {
		// An offer that the end of the batch cuts short would not get its share, so it is left for the next batch.
		hasRoom := q.batchLimit.HasCapacity() && q.state.PendingRows()+lastVisitRows <= q.batchLimit.MaxRows
		if !hasRoom || examined >= offersPerBatch {
			q.batchLimit.RequestNextBatch()
			return false
		}

		held := order.list[0].heldOffer
		isNew := len(held.skippedBy) == 0 && len(held.deferred) == 0
		rows, rejections := q.state.PendingRows(), q.pass.rejections
		q.visit(held, includeScored)
		if used := q.state.PendingRows() - rows; used > 0 && len(order.list) > 1 && q.isBulkWave(held) {
			lastVisitRows = used
		}

		// Offers that were skipped stay held. If they counted again, a pass over many of them would never be complete.
		if isNew {
			examined += 1 + (q.pass.rejections-rejections)/rejectionsPerOffer
		}

		// If the batch has filled up, some specs may not have had their turn, so the offer must not be declined.
		held.isTried = q.batchLimit.HasCapacity()

		if len(held.deferred) == 0 || q.hasHadShare(held) {
			order.dropFirst()
			continue
		}
		order.list[0].score = -float64(q.fullness(held))
		order.list[0].lastVisit = visits
		heap.Fix(&order, 0)
	}
	return true
}

func (q *Queue) isBulkWave(held *heldOffer) bool {
	r := q.wave.roles[held.offer.Role]
	return r != nil && r.level > 0
}

// hasHadShare reports whether an offer must get no further visit. That is so once the offers of an earlier batch have been
// accepted, because the remaining offers would otherwise get all instances that are left over. These instances wait for the
// next allocation cycle, which offers all agents again.
func (q *Queue) hasHadShare(held *heldOffer) bool { return q.wave.isSplit && len(held.ops) > 0 }

// rankForPass returns a heap of the offers, in which the agent with the fewest instances comes first. The offers of a role
// without dealt specs keep their order of arrival.
func (q *Queue) rankForPass(list []*heldOffer) scoredOffers {
	order := scoredOffers{list: make([]scoredOffer, len(list))}
	for n, held := range list {
		order.list[n].heldOffer = held
		if q.wave.roles[held.offer.Role] != nil {
			order.list[n].score = -float64(q.fullness(held))
		}

		// An offer that was skipped in an earlier batch comes last, so that a large launch does not examine it in every batch.
		if len(held.skippedBy) > 0 && !q.pass.isRetry {
			order.list[n].score -= outweighsCounts
		}
	}

	heap.Init(&order)
	return order
}

// visit matches an offer against the candidates that have not finished with it, until they have used the visit's allowance.
func (q *Queue) visit(held *heldOffer, includeScored bool) {
	held.matched = true
	q.matchReservations(held)

	isFirst := len(held.deferred) == 0
	r := q.wave.roles[held.offer.Role]
	isDealing := r != nil && len(r.counts) > 1

	var wide []*pendingSpec
	switch {
	case !isDealing:
		held.allowance = math.MaxInt
	case isFirst && r.level > 0:
		held.allowance = max(1, r.level-q.fullness(held))
		wide = r.wide
	default:
		held.allowance = 1
		largeGoFirst := isFirst && r.hasLarge && q.wave.current != nil && q.wave.current.marks.largeIn != q.wave.lastOffer
		if !largeGoFirst && q.continueStreak(held, len(r.counts)) && !isFirst {
			return
		}
	}

	q.Classify()
	var candidates turnHeap
	switch {
	case !isFirst:
		candidates = q.resumeTurns(held, held.deferred)
	case q.pass.isRetry:
		candidates = q.resumeTurns(held, held.skippedBy)
	case !held.cleanupOnly && q.ready > 0:
		candidates = q.roundRobin(held, includeScored)
	}
	if isDealing {
		q.batchLimit.Spend(len(candidates) / agentsPerMicrosecond)
	}

	held.deferred = held.deferred[:0]
	if isFirst {
		held.skippedBy = held.skippedBy[:0]
	}
	q.offerInTurns(held, candidates, wide)
	held.departedSeen = len(q.pass.departed)
}

// continueStreak launches another instance of the spec that has the turn, and reports whether it has done so.
func (q *Queue) continueStreak(held *heldOffer, offerCount int) bool {
	p := q.wave.current
	if p == nil || p.removed || q.wave.streak >= offerCount || held.cleanupOnly || !q.canAddOperation(held) {
		return false
	}

	q.Classify()
	return q.tryLaunch(p, held, false)
}

// resumeTurns returns the next turns of the candidates of earlier turns. It adds the specs that have left their classes since
// the offer's last visit, because the turns of those classes no longer reach them.
func (q *Queue) resumeTurns(held *heldOffer, earlier []turn) turnHeap {
	turns := q.turns[:0]
	for _, t := range earlier {
		turns = q.appendTurn(turns, t)
	}
	for _, p := range q.pass.departed[held.departedSeen:] {
		if slices.Contains(p.roles, held.offer.Role) {
			turns = q.appendTurn(turns, turn{single: p})
		}
	}

	q.turns = turns
	return turns
}

// deferDealt moves the dealt candidates to held.deferred, and returns the others. The wide members of a deferred class go on
// with turns of their own.
func (q *Queue) deferDealt(held *heldOffer, candidates turnHeap, wide []*pendingSpec) turnHeap {
	others := candidates[:0]
	for _, t := range candidates {
		switch {
		case t.class != nil && t.class.isDealt, t.class == nil && q.isDealt(t.single):
			held.deferred = append(held.deferred, t)
		default:
			others = append(others, t)
		}
	}

	for _, p := range wide {
		if p.class != nil && held.rejectionFor(p.class) == nil {
			others = q.appendTurn(others, turn{single: p})
		}
	}

	heap.Init(&others)
	return others
}

// recordDealing updates the wave and the allowance of an offer after a spec has used the offer.
func (q *Queue) recordDealing(p *pendingSpec, held *heldOffer) {
	p.marks.activeAt = q.idleMatches
	if p.class != nil {
		p.class.marks.activeAt = q.idleMatches
	}

	if p.strategy == offers.PlaceDefault {
		q.wave.launches++
	}
	if !q.isDealt(p) {
		return
	}

	held.allowance--
	if q.wave.current != p {
		q.wave.current = p
		q.wave.streak = 0
	}
	q.wave.streak++
}
