package queue

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

const maxDelayedLook = 256 // maximum number of a spec's waiting instances that candidate examines

// candidate returns the instance of a spec to try on an offer, and its need. It considers only instances of the given
// role that have no launch delay and whose version is not in skip. It prefers an instance whose reservation is in the
// offer, and otherwise takes the first without a reservation. If s is nil, it returns any launchable instance. parked
// reports that some instances are waiting for the agents that hold their reservations.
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
	if delayed && !others { // all instances are delayed; a timer fires when the delay ends
		q.delay(d)
	}
	return inst, need, parked
}

// need returns the need of an instance of the spec. Needs are cached per version.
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
	// GROUP_BY quotas use the current instance count. Placed instances keep the version from before the spec was
	// scaled, and with the count of that version, scaling up could never finish.
	if n.Counts != nil {
		if s, ok := q.st.Spec(d.spec); ok {
			n.InstancesOfFirst = s.InstanceCount()
		}
	}
	return n, true
}

// tally counts the placed instances for the constraints of a need. Follow keeps the counts current afterwards.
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

// strategy returns the placement strategy of a spec.
func (q *Queue) strategy(id core.PathID) string {
	if s, ok := q.st.Spec(id); ok {
		return offers.Strategy(&q.cfg.Offers, s)
	}
	return offers.PlaceFirst
}

// enforces reports whether the top-level group of a spec enforces its role.
func (q *Queue) enforces(id core.PathID) bool {
	g, ok := q.st.Group(id.Top())
	return ok && g.EnforceRole != nil && *g.EnforceRole
}

// delayed reports whether the configuration of spec has an active launch delay.
func (q *Queue) delayed(spec core.RunSpec) bool {
	if !q.st.Delayed() {
		return false
	}
	d, ok := q.st.Delay(core.RefOf(spec))
	return ok && q.planner.Now() < d.Deadline()
}

// isDelayed reports whether the instance has an active launch delay.
func (q *Queue) isDelayed(i *core.Instance) bool {
	if !q.st.Delayed() { // the common case
		return false
	}
	spec, ok := q.planner.Spec(i)
	return ok && q.delayed(spec)
}
