package queue

import (
	"cmp"
	"container/heap"
	"slices"

	"stadion/core"
	"stadion/offers"
)

const (
	scoresPerBatch = 100000 // maximum number of offers scored or tried in one batch
	holdFraction   = 2      // offers are held for scoring for the offer timeout divided by this
)

// placement assigns the best held offers to the specs with a placement strategy (offers.Strategy), in turn. If the
// batch fills up, it continues in the next batch. A spec does not rescore an offer that did not fit
// (pendingSpec.scoredUpTo).
//
//	held ──► matchReservations ──► placeScored: the best offers for each spec, one share at a time
//	                     │
//	                     ├─ over: each offer goes to all specs in turn and is accepted or declined (offerToAll)
//	                     └─ not over: offers with launches are accepted, and the others stay held
type placement struct {
	q         *Queue
	limit     int                       // number of rows in the batch at which placement stops
	budget    int                       // remaining number of offers to score or try
	exhausted map[*schedulingClass]bool // classes for which no held offer fits
}

// specsWithStrategy returns the ready specs that have a placement strategy, starting with the one that has waited
// longest for its turn. others reports whether any ready spec has no strategy.
func (q *Queue) specsWithStrategy() (line []*pendingSpec, others bool) {
	q.Classify()
	add := func(d *pendingSpec) {
		if d.strategy == offers.PlaceFirst {
			others = true
		} else {
			line = append(line, d)
		}
	}
	q.classes.Scan(func(_ string, k *schedulingClass) bool {
		if !k.scored {
			others = true
			return true
		}
		k.members.Scan(func(_ core.PathID, d *pendingSpec) bool { add(d); return true })
		return true
	})
	q.unclassed.Scan(func(_ core.PathID, d *pendingSpec) bool { add(d); return true })
	slices.SortFunc(line, func(a, b *pendingSpec) int {
		if a.spec.IsRun() || b.spec.IsRun() {
			return cmp.Compare(a.rank, b.rank)
		}
		if after := a.spec > q.lastScored; after != (b.spec > q.lastScored) {
			if after {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.spec, b.spec)
	})
	return line, others
}

// placeScored places the specs with a strategy until none can place another instance or the batch is full. over is true
// if placement is finished, or if the oldest offer has been held for too long to continue in the next batch.
func (q *Queue) placeScored(line []*pendingSpec, others bool) (over bool) {
	a := placement{q: q, limit: q.budget.MaxRows, budget: scoresPerBatch, exhausted: map[*schedulingClass]bool{}}
	if others { // leave half of the batch for specs without a strategy
		a.limit = max(1, a.limit/2)
	}
	for _, s := range q.held {
		if !q.budget.HasRoom() {
			return false
		}
		q.matchReservations(s)
	}
	for len(line) > 0 {
		share := max(1, (a.limit-q.st.Pending())/len(line))
		again := line[:0]
		for _, d := range line {
			placed, enough := a.place(d, share)
			if enough {
				q.budget.Continue()
				return q.planner.Now() >= q.held[0].offer.ReceivedAt+core.Timestamp(q.cfg.OfferTimeoutMs/holdFraction)
			}
			if placed == share {
				again = append(again, d)
			}
		}
		line = again
	}
	return true
}

// place launches up to n instances of a spec, each on the best offer. enough reports that the batch is full or that the
// scoring budget is exhausted.
func (a *placement) place(d *pendingSpec, n int) (placed int, enough bool) {
	q := a.q
	if a.exhausted[d.class] {
		d.scoredUpTo = q.lastOffer
		return 0, false
	}
	ranked := a.scoreOffers(d)
	var missed []scoredOffer
	for placed < n && len(ranked.list) > 0 {
		if q.st.Pending() >= a.limit || !q.budget.HasRoom() || a.budget <= 0 {
			return placed, true
		}
		best := ranked.list[0]
		a.budget--
		if used := ranked.used(best.heldOffer); used != best.used { // an earlier launch has taken the agent's value
			ranked.list[0].used = used
			heap.Fix(&ranked, 0)
			continue
		}
		if d.removed || !q.hasRoom(best.heldOffer) || !q.tryLaunch(d, best.heldOffer, false) {
			heap.Pop(&ranked)
			missed = append(missed, best)
			continue
		}
		placed++
		q.lastScored = d.spec
		if ranked.sum {
			ranked.list[0].score += ranked.score(best.heldOffer)
		} else {
			ranked.list[0].score = ranked.score(best.heldOffer)
		}
		heap.Fix(&ranked, 0)
		if ranked.counting { // offers that were rejected may fit after this placement
			for _, l := range missed {
				heap.Push(&ranked, l)
			}
			a.budget -= len(missed)
			missed = missed[:0]
		}
	}
	if len(ranked.list) == 0 {
		d.scoredUpTo = q.lastOffer
		if placed == 0 && d.class != nil && len(q.penalties) == 0 {
			a.exhausted[d.class] = true
		}
	}
	return placed, false
}

// scoredOffer is an offer with its score for one spec.
type scoredOffer struct {
	*heldOffer
	score float64
	used  int // offers.Need.UsedValues when it was last computed; a lower count outranks any score
}

// scoredOffers is a heap of the offers that a spec may still use. The best offer comes first, and ties go to the
// oldest.
type scoredOffers struct {
	list     []scoredOffer
	score    func(*heldOffer) float64
	used     func(*heldOffer) int
	counting bool // an offer that does not fit may fit later
	sum      bool // see offers.Accumulates
}

func (l *scoredOffers) Len() int { return len(l.list) }
func (l *scoredOffers) Less(i, j int) bool {
	a, b := &l.list[i], &l.list[j]
	if a.used != b.used {
		return a.used < b.used
	}
	return a.score > b.score || a.score == b.score && a.number < b.number
}
func (l *scoredOffers) Swap(i, j int) { l.list[i], l.list[j] = l.list[j], l.list[i] }
func (l *scoredOffers) Push(x any)    { l.list = append(l.list, x.(scoredOffer)) }
func (l *scoredOffers) Pop() any {
	last := l.list[len(l.list)-1]
	l.list = l.list[:len(l.list)-1]
	return last
}

// scoreOffers scores the held offers that have not been tried for the spec yet.
func (a *placement) scoreOffers(d *pendingSpec) scoredOffers {
	q := a.q
	needs := map[string]*offers.Need{}
	for _, role := range d.roles {
		if _, need, _ := q.candidate(d, role, nil, nil); need != nil {
			needs[role] = need
		}
	}
	l := scoredOffers{sum: offers.Accumulates(d.strategy), score: func(s *heldOffer) float64 {
		return offers.Score(d.strategy, q.rnd, s.offer, s.free, needs[s.offer.Role])
	}}
	l.used = func(s *heldOffer) int { return needs[s.offer.Role].UsedValues(s.offer.Agent) }
	for _, need := range needs {
		l.counting = l.counting || need.Compiled.Counting()
	}
	first, _ := slices.BinarySearchFunc(q.held, d.scoredUpTo+1, func(s *heldOffer, n uint64) int {
		return cmp.Compare(s.number, n)
	})
	for _, s := range q.held[first:] {
		if needs[s.offer.Role] != nil && !s.cleanupOnly {
			l.list = append(l.list, scoredOffer{s, l.score(s), l.used(s)})
		}
	}
	a.budget -= len(l.list)
	heap.Init(&l)
	return l
}
