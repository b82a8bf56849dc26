package machine

import (
	"slices"

	"github.com/tidwall/btree"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const maxDelayedLook = 256 // waiting instances of one spec looked at for one whose delay is over

// launchQueue holds the specs that wait and the offers that are still to be matched. It is derived from
// the instances and can be thrown away at any time.
type launchQueue struct {
	waiting      btree.Map[core.PathID, *pendingSpec] // every spec with an instance that waits
	ready        btree.Map[core.PathID, *pendingSpec] // those of them that are not held up by a delay as a whole
	lastServed   core.PathID                          // spec that was served last (D-40)
	classes      btree.Map[string, *schedulingClass]  // the ready specs by what they ask for
	unclassed    btree.Map[core.PathID, *pendingSpec] // and those that are looked at one by one
	unclassified []*pendingSpec                       // specs that may belong elsewhere now
	turns        turns                                // reused by serve
	held         []*heldOffer                         // offers to be looked at, first in, first out (D-13)
	lastOffer    uint64                               // number of the last held offer
	lastScored   core.PathID                          // spec with a placement strategy that was served last
	tokens       int
	dirty        bool           // some statistics are to be published
	publishAt    core.Timestamp // when that may happen again
}

// pendingSpec is a spec with instances that wait for an offer.
type pendingSpec struct {
	spec         core.PathID
	rank         core.PathID      // see Machine.rank
	roles        []string         // of its waiting instances, in order of their appearance
	removed      bool             // it waits no more
	mixed        bool             // it waits in several versions
	version      core.Timestamp   // of a waiting instance
	classified   bool             // class tells the requirements of its next instance
	class        *schedulingClass // nil: unclassed, or not known yet
	first        *core.Instance   // while classified and with a class: the one that is launched next
	firstNeed    *offers.Need
	strategy     string // offers.Strategy of its present definition
	scoredUpTo   uint64 // with a strategy: no offer up to this one fits
	blockedUntil core.Timestamp
	needs        map[core.Timestamp]*offers.Need   // by spec version; Instance is set per attempt
	counts       map[core.Timestamp]*offers.Counts // placed instances per version, for specs with constraints
	stats        state.QueueStats                  // Funnel and LastOffers of this attempt
	dirty        bool
	published    core.Timestamp
	warned       core.Timestamp // when a defect of matching was last logged
}

func newPendingSpec(spec core.PathID, strategy string) *pendingSpec {
	return &pendingSpec{spec: spec, strategy: strategy, classified: true, needs: make(map[core.Timestamp]*offers.Need),
		counts: make(map[core.Timestamp]*offers.Counts), dirty: true,
		stats: state.QueueStats{LastOffers: make(map[string]state.LastOffer)}}
}

// follow keeps the set of waiting specs in line with an instance that changed; old is what it was, nil if that is not
// known.
func (q *launchQueue) follow(m *Machine, old, i *core.Instance) {
	wants := i.Scheduled() || m.st.Waits(i.Spec)
	d, in := q.waiting.Get(i.Spec)
	switch {
	case wants && !in:
		d = newPendingSpec(i.Spec, m.strategy(i.Spec))
		d.rank = m.rank(i.Spec)
		q.waiting.Set(i.Spec, d)
		m.dropStats(i.Spec) // D-12: a new attempt
		m.timers.drop(timerStats, string(i.Spec))
	case !wants && in:
		q.remove(m, d)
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
		if m.isDelayed(i) {
			m.lookAgain(d) // offers are of no use before the end of the delay, when its timer asks for them
		} else {
			m.requestOffers(i.Spec)
		}
	}
	d.recount(i, m.st.Placed(i))
}

// remove ends a launch attempt. What is known of it stays to be seen for a while (D-12).
func (q *launchQueue) remove(m *Machine, d *pendingSpec) {
	q.waiting.Delete(d.spec)
	d.removed = true
	q.delay(m, d)
	if d.spec.IsRun() { // nobody can ask for them any more
		m.dropStats(d.spec)
		return
	}
	if d.dirty {
		m.st.SetStats(d.spec, d.publish(m.now))
	}
	m.timers.set(timerStats, string(d.spec), m.now+statsKeptMs)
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

// uncount takes a forgotten instance out of the tallies.
func (q *launchQueue) uncount(i *core.Instance) {
	if d, ok := q.waiting.Get(i.Spec); ok {
		d.scoredUpTo = 0
		for _, c := range d.counts {
			c.Remove(i.ID)
		}
	}
}

// rebuildNeeds makes the needs of a spec be built anew.
func (q *launchQueue) rebuildNeeds(id core.PathID) {
	if d, ok := q.waiting.Get(id); ok {
		clear(d.needs)
		clear(d.counts)
		q.reclassify(d)
	}
}

// drop forgets offers that are void.
func (q *launchQueue) drop(void func(*heldOffer) bool) { q.held = slices.DeleteFunc(q.held, void) }

// delay takes a spec out of those that are ready.
func (q *launchQueue) delay(m *Machine, d *pendingSpec) {
	q.ready.Delete(d.spec)
	q.leaveClass(m, d)
}

// candidate is the instance of a spec to try on an offer, with its need: one whose reservation is offered, else the
// first without reservation, of the offer's role and without delay (behaviour.md 5.6). Without an offer any one that
// could be launched will do. Versions to skip are left out. parked tells that some wait for the agents that hold their
// reservations.
func (m *Machine) candidate(d *pendingSpec, role string, s *heldOffer, skip []core.Timestamp) (inst *core.Instance,
	need *offers.Need, parked bool) {
	looked, blocked := 0, core.Timestamp(0)
	for i := range m.st.WaitingOf(d.spec) {
		if looked++; looked > maxDelayedLook {
			return inst, need, parked
		}
		if i.Role != role || slices.Contains(skip, i.Version) {
			blocked = -1
			continue
		}
		n, ok := m.need(d, i)
		if !ok {
			continue
		}
		if until, wait := m.delayed(core.RefOf(n.Spec)); wait {
			if blocked == 0 || until < blocked {
				blocked = until
			}
			continue
		}
		if s == nil || i.Reservation == nil && !n.Spec.Resident() {
			return i, n, false
		}
		blocked = -1
		switch {
		case i.Reservation == nil:
			if inst == nil {
				inst, need = i, n
			}
		case slices.Contains(s.reserved, i.Reservation.ID):
			return i, n, false
		default:
			parked = true
		}
	}
	if blocked > 0 { // every one of them waits for a delay; a timer tells when it is over
		d.blockedUntil = blocked
		m.queue.delay(m, d)
	}
	return inst, need, parked
}

// need is what an instance of the spec asks of an offer; it is kept per version.
func (m *Machine) need(d *pendingSpec, i *core.Instance) (*offers.Need, bool) {
	n, ok := d.needs[i.Version]
	if !ok {
		spec, known := m.specFor(i)
		if !known {
			return nil, false
		}
		n = &offers.Need{Spec: spec, EnforceRole: m.enforces(i.Spec)}
		n.Compiled = offers.Compile(&m.cfg.Offers, spec)
		m.effort += n.Compiled.Spent()
		d.needs[i.Version] = n
		d.strategy, d.scoredUpTo = m.strategy(d.spec), 0
		if d.spec.IsRun() {
			d.strategy = offers.Strategy(&m.cfg.Offers, spec)
		}
		if len(spec.PlacementConstraints()) > 0 || d.strategy == offers.PlaceSpread {
			m.tally(d, i.Version, n)
		}
	}
	// Quotas of GROUP_BY are shares of the count that is wanted now. Placed instances keep the version they had before
	// the spec was scaled: with the count of that version (behaviour.md 5.5.2a) no scaling up could ever end.
	if n.Counts != nil {
		if s, ok := m.st.Spec(d.spec); ok {
			n.InstancesOfFirst = s.InstanceCount()
		}
	}
	return n, true
}

// tally counts the placed instances for the constraints of a need; from then on follow keeps the count.
func (m *Machine) tally(d *pendingSpec, version core.Timestamp, n *offers.Need) {
	n.Counts = offers.NewCounts(n.Compiled, nil)
	d.counts[version] = n.Counts
	for i := range m.st.InstancesOf(d.spec) {
		if !m.st.Placed(i) {
			continue
		}
		n.Counts.Add(offers.Placed{Instance: i.ID, Version: i.Version, Agent: i.Agent})
	}
}

// strategy is how the instances of a spec are placed.
func (m *Machine) strategy(id core.PathID) string {
	if s, ok := m.st.Spec(id); ok {
		return offers.Strategy(&m.cfg.Offers, s)
	}
	return offers.PlaceFirst
}

// enforces tells whether the top-level group of a spec enforces its role.
func (m *Machine) enforces(id core.PathID) bool {
	g, ok := m.st.Group(id.Top())
	return ok && g.EnforceRole != nil && *g.EnforceRole
}

// refillTokens begins a new period of launches.
func (m *Machine) refillTokens() {
	if m.queue.tokens == 0 {
		m.queue.waiting.Scan(func(id core.PathID, _ *pendingSpec) bool { m.requestOffers(id); return true })
	}
	m.queue.tokens = m.cfg.LaunchTokens
}

// returnToken lets one more launch go out, as one has arrived (behaviour.md 7.6).
func (m *Machine) returnToken() {
	if m.cfg.LaunchTokens > 0 && m.queue.tokens < m.cfg.LaunchTokens {
		if m.queue.tokens == 0 {
			m.refillTokens()
			m.queue.tokens = 0
		}
		m.queue.tokens++
	}
}
