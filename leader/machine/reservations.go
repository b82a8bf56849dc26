package machine

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

// Instance rows are the authoritative record of reservations. A DESTROY or UNRESERVE operation may be lost or rejected,
// and it is never sent if the leader crashes first. A row is therefore deleted only when its reservation is known to be
// gone. Until then, the scheduler keeps requesting offers for the role and releases any part of the reservation that is
// offered.
const (
	// releaseDelayMs is the time that a release takes to have an effect. An offer that arrives at least this long after
	// a release shows whether the release succeeded.
	releaseDelayMs = 1000
	// missingTimeoutMs is how long a reservation must be absent from its agent's offers before it counts as gone. The
	// delay is needed because a terminating executor may hold the resources for a while.
	missingTimeoutMs = 30000
	// unofferedTimeoutMs is how long to wait for an offer from the agent of a released or unused reservation. After
	// that time, the reservation's instance is expunged.
	unofferedTimeoutMs = 600000
	// unofferedOrphanTimeoutMs is the corresponding time for orphaned volumes that are waiting for their destruction.
	unofferedOrphanTimeoutMs = 7 * 24 * 3600 * 1000
)

// pendingRelease tracks the release of a reservation whose instance is decommissioned and has terminated.
type pendingRelease struct {
	id           core.InstanceID
	role         string
	since        core.Timestamp // when tracking began in this term
	releasedAt   core.Timestamp // when the operations that release the whole reservation were last sent in this term
	missingSince core.Timestamp // when the reservation was first absent from its agent's offers
}

// reservationIndex maps reservations to instances and tracks the reservations that are due for release.
type reservationIndex struct {
	// pendingUnreserve holds the decommissioned, terminated instances that still have a reservation, by unreserveKey.
	pendingUnreserve ordered.Map[string, *pendingRelease]
	// instancesByID maps a reservation ID to the instances that hold it. It omits the usual case, in which the
	// reservation ID equals the instance ID.
	instancesByID map[string][]core.InstanceID
	// emptySince holds the time at which each unowned reservation was first offered without volumes. The key is the
	// agent ID and the reservation ID, separated by a slash.
	emptySince map[string]core.Timestamp
}

func newReservationIndex() reservationIndex {
	return reservationIndex{
		instancesByID: make(map[string][]core.InstanceID),
		emptySince:    make(map[string]core.Timestamp),
	}
}

// startUnreserve starts tracking the release of an instance's reservation.
func (m *Machine) startUnreserve(i *core.Instance) {
	key := unreserveKey(i)
	if _, known := m.reservations.pendingUnreserve.Get(key); known {
		return
	}

	m.reservations.pendingUnreserve.Set(key, &pendingRelease{id: i.ID, role: i.Role, since: m.now})
	// Revive offers, because a filter from an earlier decline may otherwise suppress the agent's offers for minutes.
	m.connectionOf(i).role(i.Role).needsRevive = true
	if i.Reservation.IsUnused || i.Reservation.OrphanedAt != 0 {
		m.timers.set(timerUnreserve, key, m.now+unofferedTimeoutMs)
	}
}

// unreserveKey returns an instance's key in pendingUnreserve. The keys sort by agent and then by instance.
func unreserveKey(i *core.Instance) string {
	if i.Agent == nil {
		return "/" + string(i.ID)
	}
	return i.Agent.ID + "/" + string(i.ID)
}

// hasPendingRelease reports whether a reservation of the role is waiting for an offer in order to be released.
func (m *Machine) hasPendingRelease(role string) (found bool) {
	m.reservations.pendingUnreserve.Scan(func(_ string, release *pendingRelease) bool {
		found = release.role == role
		return !found
	})
	return found
}

// releaseReservations returns the operations that release the unneeded reservations in an offer. If there are any, the
// offer is not used for launches. Orphaned volumes are not released, because discoverOrphans has already created rows
// for them.
func (m *Machine) releaseReservations(o *offers.Offer) []offers.Operation {
	cleanup := offers.ReconcileReservations(m.isOwnReservation, o, func(id string) *core.Instance {
		i, ok := m.ownerOfOffered(o, id)
		// Keep a reservation whose owner is unreadable, or that may still have volumes.
		keep := &core.Instance{Condition: core.Running}
		if m.isOwnerUnreadable(id) {
			return keep
		}
		if !ok && !m.isEmptyReservation(o, id) {
			return keep
		}
		return i
	})

	for _, r := range cleanup.Released {
		m.recordRelease(r)
	}
	return cleanup.Operations
}

// isSpecUnreadable reports whether a spec is missing from the tree because its row could not be decoded, rather than
// because it was deleted.
func (m *Machine) isSpecUnreadable(id core.PathID) bool {
	if !m.cfg.UnreadableSpecs[id] {
		return false
	}
	_, exists := m.state.Spec(id)
	return !exists
}

// recordRelease records that all or part of an instance's reservation is being released.
func (m *Machine) recordRelease(r offers.Released) {
	i := r.Instance
	release, ok := m.reservations.pendingUnreserve.Get(unreserveKey(i))
	if !ok || i.Agent == nil {
		m.expunge(i)
		return
	}

	release.missingSince = 0
	if r.AllVolumes {
		release.releasedAt = m.now
		m.timers.set(timerUnreserve, unreserveKey(i), m.now+releaseDelayMs)
	}
}

// checkMissingReservations looks for reservations that are pending release on the offer's agent but are absent from the
// offer. Once such a reservation counts as gone, its instance is expunged. The offered argument lists the IDs of the
// reservations in the offer.
func (m *Machine) checkMissingReservations(o *offers.Offer, offered []string) {
	var gone []*core.Instance
	m.reservations.pendingUnreserve.Ascend(o.Agent.ID+"/", func(key string, release *pendingRelease) bool {
		if !strings.HasPrefix(key, o.Agent.ID+"/") {
			return false
		}

		i, ok := m.state.Instance(release.id)
		isOtherRole := o.Role != "" && release.role != o.Role
		if !ok || isOtherRole || slices.Contains(offered, i.Reservation.ID) {
			return true
		}

		switch {
		case release.releasedAt != 0:
			if o.ReceivedAt >= release.releasedAt+releaseDelayMs {
				gone = append(gone, i)
			}
		case release.missingSince == 0:
			release.missingSince = o.ReceivedAt
			m.timers.set(timerUnreserve, key, m.now+missingTimeoutMs)
		case o.ReceivedAt >= release.missingSince+missingTimeoutMs:
			gone = append(gone, i)
		}
		return true
	})

	for _, i := range gone {
		m.expunge(i)
	}
}

// onUnreserveTimer revives offers in order to learn whether a reservation is gone. If a released or unused reservation
// has not been offered for unofferedTimeoutMs, its instance is expunged.
func (m *Machine) onUnreserveTimer(key string) {
	release, ok := m.reservations.pendingUnreserve.Get(key)
	if !ok {
		return
	}
	i, ok := m.state.Instance(release.id)
	if !ok {
		return
	}

	deadline := max(release.since, release.releasedAt) + unofferedTimeoutMs
	// A released or unused reservation can be forgotten, because it holds no data as far as the scheduler knows.
	canForget := release.releasedAt != 0 || i.Reservation.IsUnused
	// An orphaned reservation can be forgotten too, because it is rediscovered if its agent returns.
	if i.Reservation.OrphanedAt != 0 && !canForget {
		canForget = true
		deadline = release.since + unofferedOrphanTimeoutMs
	}

	if canForget && m.now >= deadline && m.connectionOf(i).connected {
		m.expunge(i)
		return
	}

	m.connectionOf(i).role(release.role).needsRevive = true
	if canForget {
		m.timers.set(timerUnreserve, key, max(deadline, m.now+missingTimeoutMs))
	}
}

// armReservation starts the countdown within which a task must use an instance's new reservation.
func (m *Machine) armReservation(i *core.Instance) {
	m.cancelCountdown(timerReservation, string(i.ID)) // the instance may have abandoned an earlier reservation
	m.startCountdown(timerReservation, string(i.ID), m.cfg.Offers.ReservationTimeoutMs, m.engineOf(i))
}

// onReservationTimer decommissions an instance whose new reservation was not used in time. The resources are released
// when they are offered again, and the next reconciliation of the spec creates a replacement.
func (m *Machine) onReservationTimer(id core.InstanceID) {
	i, ok := m.state.Instance(id)
	if !ok || i.IsLaunched() {
		return
	}
	if i.Reservation != nil && i.Reservation.IsUnused {
		m.setGoal(i, core.GoalDecommissioned, "ReservationTimeout")
	}
}

// instanceOfReservation returns the instance that owns the reservation with the given ID and volumes. A reservation
// usually has the ID of its instance. The IDs differ if an old Marathon release created the reservation, or if the
// reservation is orphaned and its original instance now runs elsewhere.
func (m *Machine) instanceOfReservation(id string, volumes []core.Volume) (*core.Instance, bool) {
	hasVolumes := func(i *core.Instance) bool { return len(volumes) == 0 || i.Reservation.HasVolumeOf(volumes) }

	own, known := m.state.Instance(core.InstanceID(id))
	if known && hasVolumes(own) {
		return own, true
	}

	for _, other := range m.reservations.instancesByID[id] {
		if i, ok := m.state.Instance(other); ok && hasVolumes(i) {
			return i, true
		}
	}
	return own, known
}

// ownerOfOffered returns the instance that owns a reservation in an offer.
func (m *Machine) ownerOfOffered(o *offers.Offer, id string) (*core.Instance, bool) {
	r, _ := offers.ReconstructReservation(m.isOwnReservation, o, id)
	return m.instanceOfReservation(id, r.Volumes)
}

// indexReservation updates instancesByID after an instance has changed. The old argument is nil for a new instance, and
// i is nil for a deleted one.
func (m *Machine) indexReservation(old, i *core.Instance) {
	customID := func(i *core.Instance) string {
		if i == nil || i.Reservation == nil || i.Reservation.ID == string(i.ID) {
			return ""
		}
		return i.Reservation.ID
	}
	oldID, newID := customID(old), customID(i)

	if oldID != "" && oldID != newID {
		m.reservations.instancesByID[oldID] = slices.DeleteFunc(m.reservations.instancesByID[oldID],
			func(id core.InstanceID) bool { return id == old.ID })
		if len(m.reservations.instancesByID[oldID]) == 0 {
			delete(m.reservations.instancesByID, oldID)
		}
	}

	if newID != "" && !slices.Contains(m.reservations.instancesByID[newID], i.ID) {
		m.reservations.instancesByID[newID] = append(m.reservations.instancesByID[newID], i.ID)
	}
}
