package queue

import (
	"cmp"
	"container/heap"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

const (
	scoresPerBatch = 100000 // maximum number of offers scored or tried in one batch
	holdDivisor    = 2      // offers are held for scoring for at most OfferTimeoutMs/holdDivisor
)

// placement assigns the best held offers to the specs that have a scored strategy (offers.IsScored). The specs take
// turns, and placement continues in the next batch if the current one fills up. Offers that did not fit a spec are not
// scored again for it (see pendingSpec.scoredUpTo).
//
//	held ──► matchReservations ──► placeScored: the best offers for each spec, one share at a time
//	                     │
//	                     ├─ done: each offer goes to all specs in turn and is accepted or declined (runPass)
//	                     └─ not done: offers with launches are accepted, and the others stay held
type placement struct {
	q          *Queue
	maxRows    int                       // number of rows in the batch at which placement stops
	scoresLeft int                       // remaining number of offers to score or try
	exhausted  map[*schedulingClass]bool // classes for which no held offer fits

	// These fields are nil until isParkedWithoutOffer needs them.
	owners     map[*pendingSpec]bool // the specs whose reservations are in the held offers
	rejectedBy map[*parkedGroup]int  // number of leading held offers that do not fit the group
}

// specsWithStrategy returns the ready specs that have a placement strategy, starting with the one that has waited
// longest for its turn. hasUnscored reports whether any ready spec has no strategy.
func (q *Queue) specsWithStrategy() (scored []*pendingSpec, hasUnscored bool) {
	q.Classify()

	add := func(_ core.PathID, p *pendingSpec) bool {
		if offers.IsScored(p.strategy) {
			scored = append(scored, p)
		} else {
			hasUnscored = true
		}
		return true
	}
	for _, class := range ordered.All(&q.classes) {
		if !class.scored {
			hasUnscored = true
			continue
		}
		ordered.Ascend(&class.members, "", add)
	}
	ordered.Ascend(&q.unclassed, "", add)

	slices.SortFunc(scored, func(a, b *pendingSpec) int {
		if a.spec.IsRun() || b.spec.IsRun() {
			return cmp.Compare(a.rank, b.rank)
		}

		// The specs after the one that was served last come first.
		isNextA, isNextB := a.spec > q.lastScored, b.spec > q.lastScored
		if isNextA != isNextB {
			if isNextA {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.spec, b.spec)
	})
	return scored, hasUnscored
}

// placeScored places instances of the specs that have a strategy, until no more instances fit or the batch is full. It
// returns false if placement should continue in the next batch. It returns true if placement is finished. It also
// returns true if the oldest offer has been held for so long that it cannot wait for another batch.
func (q *Queue) placeScored(specs []*pendingSpec, hasUnscored bool) (done bool) {
	pl := placement{q: q, maxRows: q.batchLimit.MaxRows, scoresLeft: scoresPerBatch, exhausted: map[*schedulingClass]bool{}}
	if hasUnscored { // leave half of the batch for specs without a strategy
		pl.maxRows = max(1, pl.maxRows/2)
	}

	// Reservations come first, because an offer that releases one must not be used for launches.
	for _, held := range q.held {
		if !q.batchLimit.HasCapacity() {
			return false
		}
		q.matchReservations(held)
	}

	for len(specs) > 0 {
		share := max(1, (pl.maxRows-q.state.PendingRows())/len(specs))
		unfinished := specs[:0]
		for _, pending := range specs {
			placed, full := pl.place(pending, share)
			if full {
				q.batchLimit.RequestNextBatch()
				deadline := q.held[0].offer.ReceivedAt + core.Timestamp(q.cfg.OfferTimeoutMs/holdDivisor)
				return q.planner.Now() >= deadline
			}
			if placed == share {
				unfinished = append(unfinished, pending)
			}
		}
		specs = unfinished
	}
	return true
}

// place launches up to n instances of a spec, each on the best offer. It returns the number of instances placed, and
// whether it stopped because the batch is full or the scoring budget is exhausted.
func (a *placement) place(pending *pendingSpec, n int) (placed int, full bool) {
	q := a.q
	if a.exhausted[pending.class] || a.isParkedWithoutOffer(pending) {
		pending.scoredUpTo = q.lastOfferNumber
		return 0, false
	}

	ranked := a.scoreOffers(pending)
	avoided := q.pass.avoided
	var rejected []scoredOffer
	for placed < n && len(ranked.list) > 0 {
		if q.state.PendingRows() >= a.maxRows || !q.batchLimit.HasCapacity() || a.scoresLeft <= 0 {
			return placed, true
		}

		best := ranked.list[0]
		a.scoresLeft--

		// A launch may have used this agent's GROUP_BY value since the offer was ranked. If so, rank the offer again.
		if used := ranked.usedValues(best.heldOffer); used != best.usedValues {
			ranked.list[0].usedValues = used
			heap.Fix(&ranked, 0)
			continue
		}

		if pending.removed || !q.canAddOperation(best.heldOffer) || !q.tryLaunch(pending, best.heldOffer, false) {
			ranked.dropFirst()
			rejected = append(rejected, best)
			continue
		}

		placed++
		q.lastScored = pending.spec
		if ranked.accumulate {
			ranked.list[0].score += ranked.score(best.heldOffer)
		} else {
			ranked.list[0].score = ranked.score(best.heldOffer)
		}
		heap.Fix(&ranked, 0)

		if ranked.retryRejected { // offers that were rejected may fit after this placement
			for _, l := range rejected {
				heap.Push(&ranked, l)
			}
			a.scoresLeft -= len(rejected)
			rejected = rejected[:0]
		}
	}

	if len(ranked.list) == 0 {
		pending.scoredUpTo = q.lastOfferNumber

		// Penalties belong to one configuration, so an agent that this spec has avoided may still suit the rest of its class.
		// A launch outdates the class, because the spec may then fail by its own constraints.
		if placed == 0 && pending.class != nil && pending.classified && q.pass.avoided == avoided {
			a.exhausted[pending.class] = true
		}
	}
	return placed, false
}

// scoredOffer is an offer with its score for one spec.
type scoredOffer struct {
	*heldOffer
	score      float64
	usedValues int // last result of offers.Need.CountUsedValues; a lower value wins regardless of the score
	lastVisit  int // see runPass; among equal scores, the offer that has waited longest wins
}

// scoredOffers is a heap of the offers that a spec may still use. The best offer comes first, and the oldest offer wins
// a tie.
type scoredOffers struct {
	list          []scoredOffer
	score         func(*heldOffer) float64
	usedValues    func(*heldOffer) int
	retryRejected bool // an offer that does not fit may fit later
	accumulate    bool // see offers.AccumulatesScores
}

func (l *scoredOffers) Len() int { return len(l.list) }
func (l *scoredOffers) Less(i, j int) bool {
	a, b := &l.list[i], &l.list[j]
	if a.usedValues != b.usedValues {
		return a.usedValues < b.usedValues
	}
	if a.score != b.score {
		return a.score > b.score
	}
	if a.lastVisit != b.lastVisit {
		return a.lastVisit < b.lastVisit
	}
	return a.number < b.number
}
func (l *scoredOffers) Swap(i, j int) { l.list[i], l.list[j] = l.list[j], l.list[i] }
func (l *scoredOffers) Push(x any)    { l.list = append(l.list, x.(scoredOffer)) }
func (l *scoredOffers) Pop() any {
	last := l.list[len(l.list)-1]
	l.list = l.list[:len(l.list)-1]
	return last
}

// dropFirst removes the best offer. Unlike heap.Pop, it does not allocate.
func (l *scoredOffers) dropFirst() {
	last := len(l.list) - 1
	l.list[0] = l.list[last]
	l.list = l.list[:last]
	if last > 0 {
		heap.Fix(l, 0)
	}
}

// scoreOffers scores the held offers that have not been tried for the spec yet.
func (a *placement) scoreOffers(pending *pendingSpec) scoredOffers {
	q := a.q
	needs := map[string]*offers.Need{}
	for _, role := range pending.roles {
		if _, need, _ := q.nextCandidate(pending, role, nil, nil); need != nil {
			needs[role] = need
		}
	}

	ranked := scoredOffers{accumulate: offers.AccumulatesScores(pending.strategy)}
	ranked.score = func(held *heldOffer) float64 {
		if pending.strategy == offers.PlaceWithRuns {
			return float64(q.runs.onAgent[held.offer.Agent.ID].count())
		}

		free := held.free
		if pending.strategy == offers.PlaceSpread {
			free = q.withReplaced(held)
		}
		return offers.Score(pending.strategy, q.rnd, held.offer, free, needs[held.offer.Role])
	}
	if pending.strategy == offers.PlaceDefaultUnused {
		ranked.score = q.spreadScore(pending)
	}
	ranked.usedValues = func(held *heldOffer) int { return needs[held.offer.Role].CountUsedValues(held.offer.Agent) }
	for _, need := range needs {
		ranked.retryRejected = ranked.retryRejected || need.Compiled.DependsOnPlacement()
	}

	first, _ := slices.BinarySearchFunc(q.held, pending.scoredUpTo+1, func(held *heldOffer, n uint64) int {
		return cmp.Compare(held.number, n)
	})
	for _, held := range q.held[first:] {
		if needs[held.offer.Role] != nil && !held.cleanupOnly {
			ranked.list = append(ranked.list, scoredOffer{heldOffer: held, score: ranked.score(held), usedValues: ranked.usedValues(held)})
		}
	}

	a.scoresLeft -= len(ranked.list)
	heap.Init(&ranked)
	return ranked
}
