package machine

import (
	"cmp"
	"container/heap"
	"slices"

	"stadion/core"
	"stadion/offers"
)

const (
	scoresPerSettle = 100000 // offers that specs with a placement strategy rate or try in one batch
	holdFraction    = 2      // offers are kept for them for 1/patience of the offer timeout
)

// placement gives specs with a placement strategy (offers.Strategy) the best of the held offers, in turns. It goes on
// in the next batch where it stops; a spec does not score an offer that did not fit again (pendingSpec.scoredUpTo).
//
//	held ──► matchReservations ──► placeScored: best offer of each spec, one share after the other
//	                     │
//	                     ├─ over: every offer is offered to all specs in turns, then answered (offerToAll)
//	                     └─ not over: what has launches is answered, the rest is kept
type placement struct {
	m         *Machine
	limit     int                       // rows in the batch at which it stops
	budget    int                       // that it still may take
	exhausted map[*schedulingClass]bool // of whom one has tried everything in vain
}

// specsWithStrategy are the ready specs with a strategy, those first that have waited longest for their turn; others
// tells whether there are ready specs without one.
func (m *Machine) specsWithStrategy() (line []*pendingSpec, others bool) {
	m.classify()
	q := &m.queue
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

// placeScored runs until no spec with a strategy can place any more, or the oldest offer has waited long enough for
// that (over), or the batch has had enough.
func (m *Machine) placeScored(line []*pendingSpec, others bool) (over bool) {
	a := placement{m: m, limit: m.cfg.MaxRows, budget: scoresPerSettle, exhausted: map[*schedulingClass]bool{}}
	if others { // they get the other half
		a.limit = max(1, a.limit/2)
	}
	for _, s := range m.queue.held {
		if !m.batchHasRoom() {
			return false
		}
		m.matchReservations(s)
	}
	for len(line) > 0 {
		share := max(1, (a.limit-m.st.Pending())/len(line))
		again := line[:0]
		for _, d := range line {
			placed, enough := a.place(d, share)
			if enough {
				m.moreWork = true
				return m.now >= m.queue.held[0].offer.ReceivedAt+core.Timestamp(m.cfg.OfferTimeoutMs/holdFraction)
			}
			if placed == share {
				again = append(again, d)
			}
		}
		line = again
	}
	return true
}

// place launches up to n instances of a spec, each on the best offer. enough reports that the batch is full or the
// looks are used up.
func (a *placement) place(d *pendingSpec, n int) (placed int, enough bool) {
	m := a.m
	if a.exhausted[d.class] {
		d.scoredUpTo = m.queue.lastOffer
		return 0, false
	}
	lots := a.scoreOffers(d)
	var missed []scoredOffer
	for placed < n && len(lots.list) > 0 {
		if m.st.Pending() >= a.limit || !m.batchHasRoom() || a.budget <= 0 {
			return placed, true
		}
		best := lots.list[0]
		a.budget--
		if d.removed || !m.hasRoom(best.heldOffer) || !m.tryLaunch(d, best.heldOffer, false) {
			heap.Pop(&lots)
			missed = append(missed, best)
			continue
		}
		placed++
		m.queue.lastScored = d.spec
		if lots.sum {
			lots.list[0].score += lots.score(best.heldOffer)
		} else {
			lots.list[0].score = lots.score(best.heldOffer)
		}
		heap.Fix(&lots, 0)
		if lots.counting { // whether it fits depends on where others are
			for _, l := range missed {
				heap.Push(&lots, l)
			}
			a.budget -= len(missed)
			missed = missed[:0]
		}
	}
	if len(lots.list) == 0 {
		d.scoredUpTo = m.queue.lastOffer
		if placed == 0 && d.class != nil && len(m.penalties) == 0 {
			a.exhausted[d.class] = true
		}
	}
	return placed, false
}

// scoredOffer is an offer with its score for one spec.
type scoredOffer struct {
	*heldOffer
	score float64
}

// scoredOffers is a heap of the offers that a spec may still use: the best first, of equals the oldest.
type scoredOffers struct {
	list     []scoredOffer
	score    func(*heldOffer) float64
	counting bool // an offer that does not fit may fit later
	sum      bool // offers.Accumulates
}

func (l *scoredOffers) Len() int { return len(l.list) }
func (l *scoredOffers) Less(i, j int) bool {
	a, b := &l.list[i], &l.list[j]
	return a.score > b.score || a.score == b.score && a.number < b.number
}
func (l *scoredOffers) Swap(i, j int) { l.list[i], l.list[j] = l.list[j], l.list[i] }
func (l *scoredOffers) Push(x any)    { l.list = append(l.list, x.(scoredOffer)) }
func (l *scoredOffers) Pop() any {
	last := l.list[len(l.list)-1]
	l.list = l.list[:len(l.list)-1]
	return last
}

// scoreOffers lists the held offers that have not been tried for a spec yet.
func (a *placement) scoreOffers(d *pendingSpec) scoredOffers {
	m := a.m
	needs := map[string]*offers.Need{}
	for _, role := range d.roles {
		if _, need, _ := m.candidate(d, role, nil, nil); need != nil {
			needs[role] = need
		}
	}
	l := scoredOffers{sum: offers.Accumulates(d.strategy), score: func(s *heldOffer) float64 {
		return offers.Score(d.strategy, m.rnd, s.offer, s.free, needs[s.offer.Role])
	}}
	for _, need := range needs {
		l.counting = l.counting || need.Compiled.Counting()
	}
	first, _ := slices.BinarySearchFunc(m.queue.held, d.scoredUpTo+1, func(s *heldOffer, n uint64) int {
		return cmp.Compare(s.number, n)
	})
	for _, s := range m.queue.held[first:] {
		if needs[s.offer.Role] != nil && !s.cleanupOnly {
			l.list = append(l.list, scoredOffer{s, l.score(s)})
		}
	}
	a.budget -= len(l.list)
	heap.Init(&l)
	return l
}
