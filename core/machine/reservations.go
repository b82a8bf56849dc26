package machine

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// The rows of instances are the ledger of reservations (behaviour.md E.1.13): a row goes only when its reservation is
// known to be gone, because a DESTROY or UNRESERVE may be lost, refused, or never sent by a leader that died. Until
// then its role is wanted, and whatever of the reservation is offered is freed again.
const (
	freedMs = 1000 // an offer that comes so long after the whole was freed tells the truth about it
	// what no offer of its agent holds for so long is not there; an executor that ends may hold it for a while
	missingMs = 30000
	unseenMs  = 600000 // freed or never used, and the agent has had nothing to offer since
)

// unreserving is a reservation of an instance that is decommissioned and dead.
type unreserving struct {
	id      core.InstanceID
	role    string
	since   core.Timestamp // when that was known in this term
	sent    core.Timestamp // when all of it was last freed in this term
	missing core.Timestamp // since when offers of its agent do not hold it
}

// startUnreserve notes that the reservation of an instance is to be freed.
func (m *Machine) startUnreserve(i *core.Instance) {
	key := unreserveKey(i)
	if _, known := m.pendingUnreserve.Get(key); known {
		return
	}
	m.pendingUnreserve.Set(key, &unreserving{id: i.ID, role: i.Role, since: m.now})
	m.connectionOf(i).role(i.Role).needsRevive = true // its agent may have been declined for minutes
	if i.Reservation.New || i.Reservation.Orphaned != 0 {
		m.timers.set(timerUnreserve, key, m.now+unseenMs)
	}
}

// unreserveKey orders by agent, then instance.
func unreserveKey(i *core.Instance) string {
	if i.Agent == nil {
		return "/" + string(i.ID)
	}
	return i.Agent.ID + "/" + string(i.ID)
}

// unreservesIn tells whether a reservation of a role is to be freed through offers.
func (m *Machine) unreservesIn(role string) (found bool) {
	m.pendingUnreserve.Scan(func(_ string, f *unreserving) bool {
		found = f.role == role
		return !found
	})
	return found
}

// unreserve frees reservations of ours that nobody owns any more; such an offer is used for nothing else (behaviour.md
// 5.7). Those with volumes that nothing explains have an owner by now (discover).
func (m *Machine) unreserve(o *offers.Offer) []offers.Operation {
	c := offers.ReconcileReservations(m.isOwnReservation, o, func(id string) offers.Owner {
		i, ok := m.instanceOfOffered(o, id)
		if m.unreadable(id) || !ok && !m.bare(o, id) { // not ours to judge, or not yet
			return offers.Owner{Instance: &core.Instance{Condition: core.Running}}
		}
		if !ok {
			return offers.Owner{}
		}
		_, exists := m.st.Spec(i.Spec)
		_, removing := m.st.DeploymentOf(i.Spec) // and may be taken back
		return offers.Owner{Instance: i, SpecExists: exists || removing}
	})
	for _, r := range c.Released {
		m.unreserved(r)
	}
	return c.Operations
}

// specUnreadable: the spec is missing in the tree because it cannot be read, not because somebody deleted it (F14).
func (m *Machine) specUnreadable(id core.PathID) bool {
	if !m.cfg.UnreadableSpecs[id] {
		return false
	}
	_, there := m.st.Spec(id)
	return !there
}

// unreserved notes what is being freed of an instance's reservation.
func (m *Machine) unreserved(r offers.Released) {
	m.setGoal(r.Instance, core.GoalDecommissioned, "Orphaned")
	i, ok := m.st.Instance(r.Instance.ID)
	if !ok {
		return
	}
	f, ok := m.pendingUnreserve.Get(unreserveKey(i))
	if !ok || i.Agent == nil {
		m.expunge(i)
		return
	}
	f.missing = 0
	if r.Whole {
		f.sent = m.now
		m.timers.set(timerUnreserve, unreserveKey(i), m.now+freedMs)
	}
}

// notOffered looks for reservations that an offer of their agent should hold and does not, and forgets those that are
// gone.
func (m *Machine) notOffered(o *offers.Offer, held []string) {
	var gone []*core.Instance
	m.pendingUnreserve.Ascend(o.Agent.ID+"/", func(key string, f *unreserving) bool {
		if !strings.HasPrefix(key, o.Agent.ID+"/") {
			return false
		}
		i, ok := m.st.Instance(f.id)
		if !ok || f.role != o.Role && o.Role != "" || slices.Contains(held, i.Reservation.ID) {
			return true
		}
		switch {
		case f.sent != 0 && o.ReceivedAt >= f.sent+freedMs:
			gone = append(gone, i)
		case f.sent != 0:
		case f.missing == 0:
			f.missing = o.ReceivedAt
			m.timers.set(timerUnreserve, key, m.now+missingMs)
		case o.ReceivedAt >= f.missing+missingMs:
			gone = append(gone, i)
		}
		return true
	})
	for _, i := range gone {
		m.expunge(i)
	}
}

// unreserveDue asks for the offer that shows whether a reservation is gone. What was freed and does not show up again
// although offers are wanted is given up at last.
func (m *Machine) unreserveDue(key string) {
	f, ok := m.pendingUnreserve.Get(key)
	if !ok {
		return
	}
	i, ok := m.st.Instance(f.id)
	if !ok {
		return
	}
	last := max(f.since, f.sent) + unseenMs
	empty := f.sent != 0 || i.Reservation.New  // no data are on its agent that we know of
	if i.Reservation.Orphaned != 0 && !empty { // were its agent to come back after all, it would be found again
		empty, last = true, max(last, f.since.Add(ms(m.cfg.OrphanRetentionMs)))
	}
	if empty && m.now >= last && m.connectionOf(i).connected {
		m.expunge(i)
		return
	}
	m.connectionOf(i).role(f.role).needsRevive = true
	if empty {
		m.timers.set(timerUnreserve, key, max(last, m.now+missingMs))
	}
}

// reservationDue gives up a reservation that no task used in time; its resources are freed when they are offered
// again, and a replacement is made by the count of the spec (behaviour.md 5.6).
func (m *Machine) reservationDue(id core.InstanceID) {
	i, ok := m.st.Instance(id)
	if !ok || i.Reservation == nil || !i.Reservation.New || m.now < i.Reservation.Deadline {
		return
	}
	if m.connectionOf(i).doubt.unconfirmed {
		m.timers.set(timerReservation, string(i.ID), m.now+safeAfterMs)
		return
	}
	if !i.Launched() {
		m.setGoal(i, core.GoalDecommissioned, "ReservationTimeout")
	}
}

// instanceOfReservation is the instance that a reservation with these volumes belongs to. Its id is that of the
// instance, but for reservations of old versions of Marathon (behaviour.md 5.6) and orphaned ones whose instance runs
// elsewhere by now.
func (m *Machine) instanceOfReservation(id string, volumes []core.Volume) (*core.Instance, bool) {
	own, known := m.st.Instance(core.InstanceID(id))
	if known && (len(volumes) == 0 || explains(own, volumes)) {
		return own, true
	}
	for _, other := range m.renamed[id] {
		if i, ok := m.st.Instance(other); ok && (len(volumes) == 0 || explains(i, volumes)) {
			return i, true
		}
	}
	return own, known
}

func (m *Machine) instanceOfOffered(o *offers.Offer, id string) (*core.Instance, bool) {
	r, _ := offers.ReservationOf(m.isOwnReservation, o, id)
	return m.instanceOfReservation(id, r.Volumes)
}

// followReservation keeps the index of instances whose reservation has another id than they; nil: there is no such row.
func (m *Machine) followReservation(old, i *core.Instance) {
	other := func(i *core.Instance) string {
		if i == nil || i.Reservation == nil || i.Reservation.ID == string(i.ID) {
			return ""
		}
		return i.Reservation.ID
	}
	was, is := other(old), other(i)
	if was != "" && was != is {
		m.renamed[was] = slices.DeleteFunc(m.renamed[was], func(id core.InstanceID) bool { return id == old.ID })
		if len(m.renamed[was]) == 0 {
			delete(m.renamed, was)
		}
	}
	if is != "" && !slices.Contains(m.renamed[is], i.ID) {
		m.renamed[is] = append(m.renamed[is], i.ID)
	}
}
