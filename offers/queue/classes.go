package queue

import (
	"container/heap"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

// schedulingClass groups ready specs that have the same requirements and role. Each offer is checked once per class, so
// the cost of rejecting an offer does not depend on the number of waiting specs.
//
// Some specs have no class and are matched one by one. A spec is unclassed if its match depends on other instances or
// on reservations (offers.Need.Class is empty), or if its waiting instances have different roles or versions. See
// parking.go for the cost of such specs.
type schedulingClass struct {
	key, name string
	role      string
	scored    bool // the members have a placement strategy
	isDealt   bool // the members have the default strategy
	marks     waveMarks
	// the members are job runs; together, they get one turn per round
	jobRuns       bool
	members       ordered.Map[core.PathID, *pendingSpec] // keyed by pendingSpec.rank
	rejection     *rejection                             // why the last rejected offer did not fit
	rejectedOffer uint64                                 // sequence number of that offer
	stats         state.ClassStats
	rejections    int // total number of rejected offers
	dirty         bool
	publishedAt   core.Timestamp
}

// classKey returns the key of a class. The role comes first, so that the classes of one role are adjacent.
func classKey(role, class, strategy string) string {
	switch {
	case offers.IsScored(strategy):
		return role + "\x00c" + class
	case strategy == offers.PlaceDefault:
		return role + "\x00d" + class
	}
	return role + "\x00f" + class
}

// markForClassification marks a spec for classification, because the requirements of its next instance may have changed.
func (q *Queue) markForClassification(pending *pendingSpec) {
	if pending.classified {
		pending.classified = false
		q.toClassify = append(q.toClassify, pending)
	}
}

// Classify assigns each marked spec to its class and reports whether it finished. If the batch runs out of time, the
// remaining specs are classified in the next batch.
func (q *Queue) Classify() (done bool) {
	n := 0
	for ; n < len(q.toClassify); n++ {
		if !q.batchLimit.HasEffortLeft() {
			break
		}
		pending := q.toClassify[n]
		pending.classified = true
		if pending.ready {
			q.assignClass(pending)
		}
	}

	q.toClassify = slices.Delete(q.toClassify, 0, n)
	return len(q.toClassify) == 0
}

func (q *Queue) assignClass(pending *pendingSpec) {
	pending.nextInstance = nil
	pending.nextNeed = nil

	// The counts show which instances of the spec are being replaced.
	if !pending.spec.IsRun() {
		q.countsOf(pending.spec)
	}

	name := ""
	if len(pending.roles) == 1 && !pending.mixedVersions {
		inst, need, _ := q.nextCandidate(pending, pending.roles[0], nil, nil)
		if !pending.ready { // the spec is held back by a launch delay
			return
		}
		if need != nil {
			name = need.Class()
			pending.nextInstance = inst
			pending.nextNeed = need
		}
	}

	if name == "" {
		if _, isUnclassed := ordered.Get(&q.unclassed, pending.spec); !isUnclassed {
			q.leaveClass(pending)
			ordered.Put(&q.unclassed, pending.spec, pending)
			ordered.Put(&q.singles, pending.spec, pending)
		}
		return
	}

	role := pending.roles[0]
	if class := pending.class; class != nil && class.is(role, name, pending.strategy) {
		return
	}

	q.leaveClass(pending)
	key := classKey(role, name, pending.strategy)

	// Runs share one turn per round, so they cannot be in a class with apps, which get one turn each.
	if pending.spec.IsRun() {
		key += "\x00runs"
	}
	class, ok := ordered.Get(&q.classes, key)
	if !ok {
		class = &schedulingClass{key: key, name: name, role: role, jobRuns: pending.spec.IsRun(),
			scored: offers.IsScored(pending.strategy), isDealt: pending.strategy == offers.PlaceDefault}
		ordered.Put(&q.classes, key, class)
	}

	ordered.Put(&class.members, pending.rank, pending)
	pending.class = class
	q.shareStats(pending, class)
}

// is reports whether the class has the given role, requirements and kind of strategy.
func (c *schedulingClass) is(role, name, strategy string) bool {
	isSameKind := c.scored == offers.IsScored(strategy) && c.isDealt == (strategy == offers.PlaceDefault)
	return c.name == name && c.role == role && isSameKind
}

// leaveClass removes a spec from its class. The rejections that the class has counted since the spec joined it are
// added to the spec's own statistics.
func (q *Queue) leaveClass(p *pendingSpec) {
	q.unpark(p)
	ordered.Delete(&q.singles, p.spec)
	ordered.Delete(&q.unclassed, p.spec)

	class := p.class
	if class == nil {
		return
	}

	ordered.Delete(&class.members, p.rank)

	isFinishedRun := class.jobRuns && p.removed // The statistics of such a run can no longer be queried.
	if !isFinishedRun {
		copySharedStats(p, class)
	}
	p.class = nil
	q.unshareStats(p)

	if ordered.Len(&class.members) == 0 {
		ordered.Delete(&q.classes, class.key)
		q.state.SetClassStats(class.key, nil)
	}
}

// classOf returns the spec's class if the given Need and role still match that class, and nil otherwise.
func (d *pendingSpec) classOf(need *offers.Need, role string) *schedulingClass {
	if class := d.class; class != nil && class.role == role && class.name == need.Class() {
		return class
	}
	return nil
}

// rejectForClass records an offer that fits no member of the class.
func (q *Queue) rejectForClass(class *schedulingClass, held *heldOffer, rej *rejection) {
	class.rejections++
	tallyOffer(&class.stats.OfferTally, q.planner.Now(), rej)

	if class.stats.LastOffers == nil {
		class.stats.LastOffers = make(map[string]state.LastOffer)
	}
	last := state.LastOffer{
		Offer:     held.remainder(),
		Reasons:   rej.reasons,
		At:        q.planner.Now(),
		Number:    class.rejections,
		ClaimedBy: held.claims.spec,
	}
	storeLastOffer(class.stats.LastOffers, last, held.offer.Agent.ID)

	class.dirty = true
	q.dirty = true
}

// unclassedAfter returns the next unclassed spec after the given ID, or nil.
func (q *Queue) unclassedAfter(after core.PathID) *pendingSpec {
	_, next := nextEntry(&q.unclassed, after)
	return next
}

// nextEntry returns the first entry whose key is greater than the given ID, or zero values if there is none.
func nextEntry(specs *ordered.Map[core.PathID, *pendingSpec], afterID core.PathID) (id core.PathID, pending *pendingSpec) {
	ordered.Ascend(specs, afterID, func(next core.PathID, x *pendingSpec) bool {
		if next == afterID {
			return true
		}
		id, pending = next, x
		return false
	})
	return id, pending
}

// turn is the position of a class or an unclassed spec in the round robin that distributes the resources of an offer.
type turn struct {
	round      int // number of completed rounds
	spec       core.PathID
	class      *schedulingClass
	single     *pendingSpec // set instead of class for an unclassed spec
	rejected   int          // number of consecutive class members that launched nothing
	isLarge    bool         // the candidate goes before the others; see markLargeSpecs
	hasSkipped bool         // a spec has passed over the offer in favor of other agents; see prefersOtherAgent
}

// turnHeap is a heap of the candidates for an offer. The candidate that has waited longest for its turn comes first.
type turnHeap []turn

func (t turnHeap) Len() int { return len(t) }
func (t turnHeap) Less(i, j int) bool {
	if t[i].isLarge != t[j].isLarge {
		return t[i].isLarge
	}
	if t[i].round != t[j].round {
		return t[i].round < t[j].round
	}
	return t[i].spec < t[j].spec
}
func (t turnHeap) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t *turnHeap) Push(x any)   { *t = append(*t, x.(turn)) }
func (t *turnHeap) Pop() any     { return t.popLast() }

// popFirst removes the first element.
func (t *turnHeap) popFirst() {
	last := t.popLast()
	if len(*t) > 0 {
		(*t)[0] = last
		heap.Fix(t, 0)
	}
}

func (t *turnHeap) popLast() turn {
	last := (*t)[len(*t)-1]
	*t = (*t)[:len(*t)-1]
	return last
}

// advance moves to the next member of the class. It returns false if the class is empty.
func (t *turn) advance() bool {
	// Every turn of the runs goes to the first run in rank order, so that priority and age decide instead of the rotation.
	if t.class.jobRuns {
		if t.spec >= firstRunRank {
			t.round++
		}
		t.spec = ""
	}

	id, d := nextEntry(&t.class.members, t.spec)
	if d == nil {
		t.round++
		id, d, _ = ordered.Min(&t.class.members)
	}
	t.spec = id
	return d != nil
}

// roundRobin returns the classes and specs that may use an offer. Classes and specs with a placement
// strategy are included only if includeScored is true.
func (q *Queue) roundRobin(held *heldOffer, includeScored bool) turnHeap {
	role := held.offer.Role
	t := q.appendParkedTurns(q.turns[:0], held, includeScored)
	ordered.Ascend(&q.classes, role+"\x00", func(_ string, class *schedulingClass) bool {
		if class.role != role {
			return false
		}
		if includeScored || !class.scored {
			t = q.appendTurn(t, turn{class: class})
		}
		return true
	})

	for _, pending := range ordered.All(&q.singles) {
		if slices.Contains(pending.roles, role) && (includeScored || !offers.IsScored(pending.strategy)) {
			t = q.appendTurn(t, turn{single: pending})
		}
	}
	q.turns = t
	return t
}

// appendTurn appends the next turn of the class or spec of a turn. It appends nothing for an empty class.
func (q *Queue) appendTurn(turns turnHeap, of turn) turnHeap {
	if of.class != nil {
		next := turn{spec: q.lastServed, class: of.class, isLarge: of.class.marks.largeIn == q.wave.lastOffer}
		if next.advance() {
			return append(turns, next)
		}
		return turns
	}

	next := turn{spec: of.single.spec, single: of.single, isLarge: of.single.marks.largeIn == q.wave.lastOffer}
	if next.spec <= q.lastServed {
		next.round = 1
	}
	return append(turns, next)
}

// offerInTurns matches one offer against the candidates in turn. It adds the candidates that could still use the offer
// but prefer other agents to held.skippedBy. Once the offer's allowance is used, it continues with the candidates that are
// not dealt and with the wide specs.
func (q *Queue) offerInTurns(held *heldOffer, candidates turnHeap, wide []*pendingSpec) {
	heap.Init(&candidates)

	// A launch may change the class of its spec, so the specs are classified again after every turn.
	for ; len(candidates) > 0 && q.canAddOperation(held); q.Classify() {
		if held.allowance == 0 {
			held.allowance = -1 // The candidates are deferred only once.
			candidates = q.deferDealt(held, candidates, wide)
			continue
		}

		t := &candidates[0]
		skips := q.pass.skips

		var keep bool
		var departed *turn
		if t.class != nil {
			keep, departed = q.offerToClass(t, held)
		} else {
			keep = q.offerToSingle(t, held)
		}

		t.hasSkipped = t.hasSkipped || q.pass.skips > skips
		if keep {
			heap.Fix(&candidates, 0)
		} else {
			// A later pass would be wasted on an offer that no longer fits the class.
			if t.hasSkipped && held.rejectionFor(t.class) == nil {
				held.skippedBy = append(held.skippedBy, *t)
			}
			candidates.popFirst()
		}

		if departed != nil {
			heap.Push(&candidates, *departed)
			if !departed.single.removed && q.isDealt(departed.single) {
				q.pass.departed = append(q.pass.departed, departed.single)
			}
		}
	}
}

// offerToSingle matches the offer against an unclassed spec, and reports whether it launched an instance.
func (q *Queue) offerToSingle(t *turn, held *heldOffer) bool {
	rejections := q.pass.rejections
	if t.single.removed || !q.tryLaunch(t.single, held, true) {
		if q.pass.rejections > rejections {
			q.considerParking(t.single)
		}
		return false
	}

	q.lastServed = t.spec
	t.round++
	return true
}

// offerToClass matches the offer against the next member of a class. It returns false if no member can use the offer's
// remaining resources. A member whose constraints count instances leaves the class with its first launch, so the second result is
// the turn in which it can use the same offer again.
func (q *Queue) offerToClass(t *turn, held *heldOffer) (keep bool, departed *turn) {
	class := t.class
	if rej := held.rejectionFor(class); rej != nil {
		q.rejectForClass(class, held, rej)
		return false, nil
	}

	pending, isMember := ordered.Get(&class.members, t.spec)
	if !isMember {
		return t.advance(), nil
	}

	need := pending.nextNeed
	if q.tryLaunch(pending, held, false) {
		if need.Compiled.DependsOnPlacement() {
			departed = &turn{round: t.round + 1, spec: pending.spec, single: pending}
		}
		q.lastServed = t.spec
		t.rejected = 0
		return t.advance(), departed
	}

	if rej := held.rejectionFor(class); rej != nil {
		q.rejectForClass(class, held, rej)
		return false, nil
	}

	// The member passed over the offer for a reason of its own, so the other members still get their turns.
	t.rejected++
	return t.rejected < ordered.Len(&class.members) && t.advance(), nil
}

// firstRunRank sorts after all spec IDs.
const firstRunRank core.PathID = "~"

// rank returns the sort key that determines the order in which specs receive offers. Job runs come after apps and pods,
// ordered by priority and then by age.
func (q *Queue) rank(id core.PathID) core.PathID {
	if !id.IsRun() {
		return id
	}

	priority := 1
	since := q.planner.Now()
	if r, ok := q.state.LiveRun(id); ok {
		if j, _ := q.state.TaskOf(r); j != nil && j.HighPriority {
			priority = 0
		}
		since = max(r.CreatedAt, r.RetryAt)
	}

	return core.PathID(fmt.Sprintf("%s%d%016d%s", firstRunRank, priority, since, id))
}
