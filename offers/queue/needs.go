package queue

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

const maxDelayedLook = 256 // waiting instances of one spec looked at for one whose delay is over

// candidate is the instance of a spec to try on an offer, with its need: one whose reservation is offered, else the
// first without reservation, of the offer's role and without delay (behaviour.md 5.6). Without an offer any one that
// could be launched will do. Versions to skip are left out. parked tells that some wait for the agents that hold their
// reservations.
func (q *Queue) candidate(d *pendingSpec, role string, s *heldOffer, skip []core.Timestamp) (inst *core.Instance,
	need *offers.Need, parked bool) {
	looked, delayed, others := 0, false, false
	for i := range q.st.WaitingOf(d.spec) {
		if looked++; looked > maxDelayedLook {
			return inst, need, parked
		}
		if i.Role != role || slices.Contains(skip, i.Version) {
			others = true
			continue
		}
		n, ok := q.need(d, i)
		if !ok {
			continue
		}
		if q.delayed(n.Spec) {
			delayed = true
			continue
		}
		if s == nil || i.Reservation == nil && !n.Spec.Resident() {
			return i, n, false
		}
		others = true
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
	if delayed && !others { // every one of them waits for a delay; a timer tells when it is over
		q.delay(d)
	}
	return inst, need, parked
}

// need is what an instance of the spec asks of an offer; it is kept per version.
func (q *Queue) need(d *pendingSpec, i *core.Instance) (*offers.Need, bool) {
	n, ok := d.needs[i.Version]
	if !ok {
		if n, ok = q.newNeed(d, i); !ok {
			return nil, false
		}
		spec := n.Spec
		q.budget.Spend(n.Compiled.Spent())
		d.needs[i.Version] = n
		d.strategy, d.scoredUpTo = q.strategy(d.spec), 0
		if d.spec.IsRun() {
			d.strategy = offers.Strategy(&q.cfg.Offers, spec)
		}
		if len(spec.PlacementConstraints()) > 0 || d.strategy == offers.PlaceSpread {
			q.tally(d, i.Version, n)
		}
	}
	// Quotas of GROUP_BY are shares of the count that is wanted now. Placed instances keep the version they had before
	// the spec was scaled: with the count of that version (behaviour.md 5.5.2a) no scaling up could ever end.
	if n.Counts != nil {
		if s, ok := q.st.Spec(d.spec); ok {
			n.InstancesOfFirst = s.InstanceCount()
		}
	}
	return n, true
}

// tally counts the placed instances for the constraints of a need; from then on Follow keeps the count.
func (q *Queue) tally(d *pendingSpec, version core.Timestamp, n *offers.Need) {
	n.Counts = offers.NewCounts(n.Compiled, nil)
	d.counts[version] = n.Counts
	for i := range q.st.InstancesOf(d.spec) {
		if !q.st.Placed(i) {
			continue
		}
		n.Counts.Add(offers.Placed{Instance: i.ID, Version: i.Version, Agent: i.Agent})
	}
}

// strategy is how the instances of a spec are placed.
func (q *Queue) strategy(id core.PathID) string {
	if s, ok := q.st.Spec(id); ok {
		return offers.Strategy(&q.cfg.Offers, s)
	}
	return offers.PlaceFirst
}

// enforces tells whether the top-level group of a spec enforces its role.
func (q *Queue) enforces(id core.PathID) bool {
	g, ok := q.st.Group(id.Top())
	return ok && g.EnforceRole != nil && *g.EnforceRole
}

// delayed tells whether launches of a configuration must wait (behaviour.md 4.3).
func (q *Queue) delayed(spec core.RunSpec) bool {
	if !q.st.Delayed() {
		return false
	}
	d, ok := q.st.Delay(core.RefOf(spec))
	return ok && q.planner.Now() < d.Deadline()
}

// isDelayed tells whether the launch of an instance must wait.
func (q *Queue) isDelayed(i *core.Instance) bool {
	if !q.st.Delayed() { // as mostly
		return false
	}
	spec, ok := q.planner.Spec(i)
	return ok && q.delayed(spec)
}
