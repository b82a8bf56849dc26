package queue

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// Config holds the flags of the queue; durations are milliseconds.
type Config struct {
	Offers         offers.Config
	LaunchTokens   int   // launches until RefillTokens; 0: unlimited
	AvoidAfter     int   // failed launches in a row from which an agent is penalised; 0: never
	DeclineMs      int64 // filter for offers that nobody wants
	OfferTimeoutMs int64 // longest time an offer is held
}

// Planner carries out what the queue decides. It owns the rows of instances, the timers and the connections to engines.
type Planner interface {
	// Now is the time of the event in work.
	Now() core.Timestamp
	// Spec is the definition that an instance is to run.
	Spec(i *core.Instance) (core.RunSpec, bool)
	// LaunchSpec returns the definition of a run's instance including its environment, which Spec omits.
	LaunchSpec(i *core.Instance) core.RunSpec
	// Reservations lists the ids of our reservations in an offer, and the operations that free unwanted ones. It is
	// called once for each offer.
	Reservations(o *offers.Offer) (ids []string, cleanup []offers.Operation)
	// Holder is the instance that an offered reservation belongs to.
	Holder(o *offers.Offer, reservation string) (*core.Instance, bool)
	// Place stores a launch or a reservation, and tells Follow of the new row.
	Place(i *core.Instance, o *offers.Offer, match offers.Match)
	// Call sends an answer to offers once the batch is durable.
	Call(engine core.Engine, call offers.Call)
	// Revive asks all engines for the offers of a role, also for those that were declined.
	Revive(role string)
	// RequestOffersAt has RequestOffers called at that time, or at an earlier one that was asked for.
	RequestOffersAt(spec core.PathID, at core.Timestamp)
	// DropStatsAt has DropStats called at that time instead of any other; 0: never.
	DropStatsAt(spec core.PathID, at core.Timestamp)
	// Warn writes to the log.
	Warn(spec core.PathID, format string, args ...any)
}

// Queue holds the specs that wait and the offers that are still to be matched. It is derived from
// the instances and can be thrown away at any time.
type Queue struct {
	cfg     Config
	st      *state.State
	budget  *state.Budget
	rnd     *rand.Rand
	planner Planner

	waiting      btree.Map[core.PathID, *pendingSpec] // every spec with an instance that waits
	ready        int                                  // how many of them are not held up by a delay as a whole
	lastServed   core.PathID                          // spec that was served last (D-40)
	classes      btree.Map[string, *schedulingClass]  // the ready specs by what they ask for
	unclassed    btree.Map[core.PathID, *pendingSpec] // and those that are looked at one by one
	unclassified []*pendingSpec                       // specs that may belong elsewhere now
	turns        turns                                // reused by roundRobin
	held         []*heldOffer                         // offers to be looked at, first in, first out (D-13)
	lastOffer    uint64                               // number of the last held offer
	lastScored   core.PathID                          // spec with a placement strategy that was served last
	tokens       int
	dirty        bool           // some statistics are to be published
	publishAt    core.Timestamp // when that may happen again

	templates  map[templateKey]*runTemplate
	penalties  map[penaltyKey]*agentPenalty
	lastOffers btree.Map[string, *offers.Offer] // by role and agent; see recordAgent
	agents     map[string]knownAgent            // by agent ID; see rememberAgent
}

// New makes an empty queue; Follow fills it. Of the state it writes only statistics and penalties.
func New(cfg Config, st *state.State, budget *state.Budget, rnd *rand.Rand, p Planner) *Queue {
	return &Queue{cfg: cfg, st: st, budget: budget, rnd: rnd, planner: p, tokens: cfg.LaunchTokens,
		penalties: make(map[penaltyKey]*agentPenalty), agents: make(map[string]knownAgent),
		templates: make(map[templateKey]*runTemplate)}
}

// Size counts what a queue holds.
type Size struct {
	Ready     int // specs that no delay holds up
	Classes   int // of ready specs
	Unclassed int // ready specs that are matched one by one
	Held      int // offers
	Tokens    int // launches left in this period
	Penalties int // pairs of a spec and an agent with failed launches
}

// Size counts what the queue holds now.
func (q *Queue) Size() Size {
	return Size{Ready: q.ready, Classes: q.classes.Len(), Unclassed: q.unclassed.Len(), Held: len(q.held),
		Tokens: q.tokens, Penalties: len(q.penalties)}
}

// pendingSpec is a spec with instances that wait for an offer.
type pendingSpec struct {
	spec       core.PathID
	rank       core.PathID      // see Queue.rank
	roles      []string         // of its waiting instances, in order of their appearance
	ready      bool             // no delay holds all of it up
	removed    bool             // it waits no more
	mixed      bool             // it waits in several versions
	version    core.Timestamp   // of a waiting instance
	classified bool             // class tells the requirements of its next instance
	class      *schedulingClass // nil: unclassed, or not known yet
	first      *core.Instance   // while classified and with a class: the one that is launched next
	firstNeed  *offers.Need
	template   *runTemplate                      // of a run; nil for apps and pods
	strategy   string                            // offers.Strategy of its present definition
	scoredUpTo uint64                            // with a strategy: no offer up to this one fits
	needs      map[core.Timestamp]*offers.Need   // by spec version; Instance is set per attempt
	counts     map[core.Timestamp]*offers.Counts // placed instances per version, for specs with constraints
	awaited    awaitedAgents                     // see awaitsUnusedValue
	stats      state.QueueStats                  // Funnel and LastOffers of this attempt
	dirty      bool
	published  core.Timestamp
	warned     core.Timestamp // when a defect of matching was last logged
}

func newPendingSpec(spec core.PathID, strategy string) *pendingSpec {
	return &pendingSpec{spec: spec, strategy: strategy, classified: true, needs: make(map[core.Timestamp]*offers.Need),
		counts: make(map[core.Timestamp]*offers.Counts), dirty: true,
		stats: state.QueueStats{LastOffers: make(map[string]state.LastOffer)}}
}

// Follow keeps the set of waiting specs in line with an instance that changed; old is what it was, nil if that is not
// known.
func (q *Queue) Follow(old, i *core.Instance) {
	wants := i.Scheduled() || q.st.Waits(i.Spec)
	d, in := q.waiting.Get(i.Spec)
	switch {
	case wants && !in:
		d = newPendingSpec(i.Spec, q.strategy(i.Spec))
		d.rank = q.rank(i.Spec)
		q.waiting.Set(i.Spec, d)
		q.DropStats(i.Spec) // D-12: a new attempt
		q.planner.DropStatsAt(i.Spec, 0)
	case !wants && in:
		q.remove(d)
		return
	case !in:
		return
	}
	if old == nil || old.Scheduled() || i.Scheduled() { // others are not in line
		q.reclassify(d)
	}
	if i.Scheduled() {
		if d.version == 0 {
			d.version = i.Version
		}
		d.mixed = d.mixed || d.version != i.Version
		if !slices.Contains(d.roles, i.Role) {
			d.roles = append(d.roles, i.Role)
		}
		if q.isDelayed(i) {
			q.lookAgain(d) // offers are of no use before the end of the delay, when its timer asks for them
		} else {
			q.RequestOffers(i.Spec)
		}
	}
	d.recount(i, q.st.Placed(i))
}

// remove ends a launch attempt. What is known of it stays to be seen for a while (D-12).
func (q *Queue) remove(d *pendingSpec) {
	q.waiting.Delete(d.spec)
	d.removed = true
	q.releaseTemplate(d)
	q.delay(d)
	if d.spec.IsRun() { // nobody can ask for them any more
		q.DropStats(d.spec)
		return
	}
	if d.dirty {
		q.st.SetStats(d.spec, d.publish(q.planner.Now()))
	}
	q.planner.DropStatsAt(d.spec, q.planner.Now()+statsKeptMs)
}

// recount brings the tallies for constraints in line with an instance that changed.
func (d *pendingSpec) recount(i *core.Instance, placed bool) {
	for _, c := range d.counts {
		c.Remove(i.ID)
		if placed {
			c.Add(offers.Placed{Instance: i.ID, Version: i.Version, Agent: i.Agent})
		} else {
			d.scoredUpTo = 0 // a place that was taken may be free now
		}
	}
}

// Recount follows an instance whose row is the same, but which counts differently for constraints now.
func (q *Queue) Recount(i *core.Instance) {
	if d, ok := q.waiting.Get(i.Spec); ok {
		d.recount(i, q.st.Placed(i))
	}
}

// Forget follows an instance that was removed from the state.
func (q *Queue) Forget(i *core.Instance) {
	q.Follow(nil, i)
	if d, ok := q.waiting.Get(i.Spec); ok {
		d.scoredUpTo = 0
		d.recount(i, false)
	}
}

// RebuildNeeds makes the needs of a spec be built anew.
func (q *Queue) RebuildNeeds(id core.PathID) {
	if d, ok := q.waiting.Get(id); ok {
		clear(d.needs)
		clear(d.counts)
		q.reclassify(d)
	}
}

// delay takes a spec out of those that are ready.
func (q *Queue) delay(d *pendingSpec) {
	q.setReady(d, false)
	q.leaveClass(d)
}

// RequestOffers notes that a spec needs offers now, of whichever engine.
func (q *Queue) RequestOffers(id core.PathID) {
	d, ok := q.waiting.Get(id)
	if !ok {
		return
	}
	q.lookAgain(d)
	for _, r := range d.roles {
		q.planner.Revive(r)
	}
}

// RequestAllOffers does so for every waiting spec.
func (q *Queue) RequestAllOffers() {
	for _, id := range q.waiting.Keys() {
		q.RequestOffers(id)
	}
}

// lookAgain matches a spec with the next offers, whatever was known of it.
func (q *Queue) lookAgain(d *pendingSpec) {
	q.setReady(d, true)
	q.reclassify(d)
}

func (q *Queue) setReady(d *pendingSpec, ready bool) {
	if d.ready {
		q.ready--
	}
	if d.ready = ready; ready {
		q.ready++
	}
}

// Wants reports whether an instance of a role could be launched now, if there were an offer.
func (q *Queue) Wants(role string) bool {
	q.Classify()
	found := false
	q.classes.Ascend(role+"\x00", func(key string, _ *schedulingClass) bool {
		found = strings.HasPrefix(key, role+"\x00")
		return false
	})
	for d := q.unclassedAfter(""); d != nil && !found; d = q.unclassedAfter(d.spec) {
		if slices.Contains(d.roles, role) {
			i, _, _ := q.candidate(d, role, nil, nil)
			found = i != nil
		}
	}
	return found && q.hasToken()
}
