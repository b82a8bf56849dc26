package queue

import (
	"container/heap"
	"fmt"
	"slices"

	"github.com/tidwall/btree"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// schedulingClass groups ready specs that have the same requirements and role. Each offer is checked once per class, so
// the cost of an offer that does not fit is independent of the number of waiting specs.
//
// Unclassed specs are matched one by one. These are specs whose match depends on other instances or on reservations
// (offers.Compiled.Class is empty), and specs that wait in several roles or versions.
type schedulingClass struct {
	key, name     string
	role          string
	scored        bool                                 // the members have a placement strategy
	runs          bool                                 // the members are job runs, which share one turn
	members       btree.Map[core.PathID, *pendingSpec] // by rank
	rejection     *rejection                           // why the last rejected offer did not fit
	rejectedOffer uint64                               // number of that offer
	stats         state.ClassStats
	rejections    int // total number of rejected offers
	dirty         bool
	published     core.Timestamp
}

// classKey returns the key of a class. The role comes first, so that the classes of one role are adjacent.
func classKey(role, class string, chooses bool) string {
	if chooses {
		return role + "\x00c" + class
	}
	return role + "\x00f" + class
}

// reclassify marks a spec for classification, because the requirements of its next instance may have changed.
func (q *Queue) reclassify(d *pendingSpec) {
	if d.classified {
		d.classified = false
		q.unclassified = append(q.unclassified, d)
	}
}

// Classify assigns each marked spec to its class and reports whether it finished. If the batch runs out of time, the
// remaining specs are classified in the next batch.
func (q *Queue) Classify() (all bool) {
	n := 0
	for ; n < len(q.unclassified); n++ {
		if !q.budget.HasTime() {
			break
		}
		d := q.unclassified[n]
		d.classified = true
		if d.ready {
			q.assignClass(d)
		}
	}
	q.unclassified = slices.Delete(q.unclassified, 0, n)
	return len(q.unclassified) == 0
}

func (q *Queue) assignClass(d *pendingSpec) {
	class := ""
	d.first, d.firstNeed = nil, nil
	if len(d.roles) == 1 && !d.mixed {
		i, need, _ := q.candidate(d, d.roles[0], nil, nil)
		if !d.ready { // the spec is held back by a launch delay
			return
		}
		if need != nil {
			class = need.Compiled.Class()
			d.first, d.firstNeed = i, need
		}
	}
	chooses := d.strategy != offers.PlaceFirst
	if class == "" {
		q.leaveClass(d)
		q.unclassed.Set(d.spec, d)
		return
	}
	if k := d.class; k != nil && k.name == class && k.role == d.roles[0] && k.scored == chooses {
		return
	}
	q.leaveClass(d)
	key := classKey(d.roles[0], class, chooses)
	if d.spec.IsRun() {
		key += "\x00runs"
	}
	k, ok := q.classes.Get(key)
	if !ok {
		k = &schedulingClass{key: key, name: class, role: d.roles[0], scored: chooses, runs: d.spec.IsRun()}
		q.classes.Set(key, k)
	}
	k.members.Set(d.rank, d)
	d.class, d.stats.Class, d.stats.Base, d.stats.Since = k, key, k.stats.OfferTally, k.rejections
	q.markStatsDirty(d)
}

// leaveClass removes a spec from its class. The spec keeps the rejections that were counted for the class while it was
// a member.
func (q *Queue) leaveClass(d *pendingSpec) {
	q.unclassed.Delete(d.spec)
	k := d.class
	if k == nil {
		return
	}
	k.members.Delete(d.rank)
	if k.rejections > d.stats.Since && !(k.runs && d.removed) {
		d.stats.OfferTally = d.stats.Plus(k.stats.OfferTally, d.stats.Base)
		for agent, o := range k.stats.LastOffers {
			if _, known := d.stats.LastOffers[agent]; o.Number > d.stats.Since &&
				(known || len(d.stats.LastOffers) < state.MaxLastOffers) {
				d.stats.LastOffers[agent] = o
			}
		}
	}
	d.class, d.stats.Class, d.stats.Base, d.stats.Since = nil, "", state.OfferTally{}, 0
	q.markStatsDirty(d)
	if k.members.Len() == 0 {
		q.classes.Delete(k.key)
		q.st.SetClassStats(k.key, nil)
	}
}

// classOf returns the class of a need of the spec, or nil if the need's requirements no longer match that class.
func (d *pendingSpec) classOf(need *offers.Need, role string) *schedulingClass {
	if k := d.class; k != nil && k.role == role && k.name == need.Compiled.Class() {
		return k
	}
	return nil
}

// rejectForClass records an offer that fits no member of the class.
func (q *Queue) rejectForClass(k *schedulingClass, s *heldOffer, no *rejection) {
	k.rejections++
	tallyOffer(&k.stats.OfferTally, q.planner.Now(), no)
	if k.stats.LastOffers == nil {
		k.stats.LastOffers = make(map[string]state.LastOffer)
	}
	keepLastOffer(k.stats.LastOffers, state.LastOffer{Offer: s.remainder(), Reasons: no.raw, At: q.planner.Now(),
		Number: k.rejections}, s.offer.Agent.ID)
	k.dirty, q.dirty = true, true
}

// unclassedAfter returns the next unclassed spec after the given ID, or nil.
func (q *Queue) unclassedAfter(after core.PathID) *pendingSpec {
	_, next := follower(&q.unclassed, after)
	return next
}

// follower returns the first entry whose key is greater than after, or zero values if there is none.
func follower(of *btree.Map[core.PathID, *pendingSpec], after core.PathID) (id core.PathID, d *pendingSpec) {
	of.Ascend(after, func(next core.PathID, x *pendingSpec) bool {
		if next == after {
			return true
		}
		id, d = next, x
		return false
	})
	return id, d
}

// turn is the position of a class or an unclassed spec in the round robin over an offer.
type turn struct {
	round    int // number of completed rounds
	spec     core.PathID
	class    *schedulingClass
	single   *pendingSpec // set instead of class for an unclassed spec
	rejected int          // consecutive members that launched nothing
}

// turns is a heap of the candidates for an offer. The candidate that has waited longest for its turn comes first.
type turns []turn

func (t turns) Len() int { return len(t) }
func (t turns) Less(i, j int) bool {
	return t[i].round < t[j].round || t[i].round == t[j].round && t[i].spec < t[j].spec
}
func (t turns) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t *turns) Push(x any)   { *t = append(*t, x.(turn)) }
func (t *turns) Pop() any     { return t.last() }

// drop removes the first element.
func (t *turns) drop() {
	if n := t.last(); len(*t) > 0 {
		(*t)[0] = n
		heap.Fix(t, 0)
	}
}

func (t *turns) last() turn {
	last := (*t)[len(*t)-1]
	*t = (*t)[:len(*t)-1]
	return last
}

// next advances to the next member of the class. It returns false if the class is empty.
func (t *turn) next() bool {
	if t.class.runs {
		if t.spec >= firstRunRank {
			t.round++
		}
		t.spec = ""
	}
	id, d := follower(&t.class.members, t.spec)
	if d == nil {
		t.round++
		id, d, _ = t.class.members.Min()
	}
	t.spec = id
	return d != nil
}

// roundRobin returns the classes and specs that may use an offer for the role. Unless all is true, it omits those with
// a placement strategy.
func (q *Queue) roundRobin(role string, all bool) turns {
	t := q.turns[:0]
	q.classes.Ascend(role+"\x00", func(_ string, k *schedulingClass) bool {
		if k.role != role {
			return false
		}
		if x := (turn{spec: q.lastServed, class: k}); (all || !k.scored) && x.next() {
			t = append(t, x)
		}
		return true
	})
	q.unclassed.Scan(func(id core.PathID, d *pendingSpec) bool {
		if slices.Contains(d.roles, role) && (all || d.strategy == offers.PlaceFirst) {
			x := turn{spec: id, single: d}
			if id <= q.lastServed {
				x.round = 1
			}
			t = append(t, x)
		}
		return true
	})
	heap.Init(&t)
	q.turns = t
	return t
}

// offerToAll matches one offer against the waiting specs in turn, until none of them can use any more of it.
func (q *Queue) offerToAll(s *heldOffer, all bool) {
	if s.cleanupOnly || q.ready == 0 {
		return
	}
	q.Classify()
	for line := q.roundRobin(s.offer.Role, all); len(line) > 0 && q.hasRoom(s); q.Classify() {
		t := &line[0]
		stays := false
		if t.class != nil {
			stays = q.offerToClass(t, s)
		} else if stays = !t.single.removed && q.tryLaunch(t.single, s, true); stays {
			q.lastServed = t.spec
			t.round++
		}
		if stays {
			heap.Fix(&line, 0)
		} else {
			line.drop()
		}
	}
}

// offerToClass matches the offer against the next member of a class. It returns false if no member can use any more of
// it.
func (q *Queue) offerToClass(t *turn, s *heldOffer) bool {
	k := t.class
	if no := s.rejectionFor(k); no != nil {
		q.rejectForClass(k, s, no)
		return false
	}
	d, ok := k.members.Get(t.spec)
	switch {
	case ok && q.tryLaunch(d, s, false):
		q.lastServed = t.spec
		t.rejected = 0
	case !ok:
	default:
		if no := s.rejectionFor(k); no != nil {
			q.rejectForClass(k, s, no)
			return false
		}
		if t.rejected++; t.rejected >= k.members.Len() {
			return false
		}
	}
	return t.next()
}

// firstRunRank sorts after all spec IDs.
const firstRunRank core.PathID = "~"

// rank returns the sort key that determines the order in which specs receive offers. Job runs come after apps and pods,
// ordered by priority and then by age.
func (q *Queue) rank(id core.PathID) core.PathID {
	if !id.IsRun() {
		return id
	}
	priority, since := 1, q.planner.Now()
	if r, ok := q.st.LiveRun(id); ok {
		if j, _ := q.st.TaskOf(r); j != nil && j.HighPriority {
			priority = 0
		}
		since = max(r.Created, r.RetryAt)
	}
	return core.PathID(fmt.Sprintf("%s%d%016d%s", firstRunRank, priority, since, id))
}
