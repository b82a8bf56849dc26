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

// machineForVolumes lists the methods of Machine that the volumeManager uses.
type machineForVolumes interface {
	// putInstance stores an instance and passes the change to volumeManager.indexInstance.
	putInstance(i *core.Instance)
	// expunge deletes an instance and passes it to volumeManager.forgetInstance.
	expunge(i *core.Instance)
	// setGoal changes the goal of an instance. It never destroys data.
	setGoal(i *core.Instance, goal core.Goal, reason string)
	// retire stops an instance permanently. Its volumes are destroyed if the request permits that, and orphaned otherwise.
	retire(i *core.Instance, request core.DestroyRequest, reason string)

	// engineOf returns the engine that an instance runs on.
	engineOf(i *core.Instance) core.Engine
	// isConnected reports whether the scheduler is subscribed to an engine.
	isConnected(e core.Engine) bool
	// reviveOffers asks an engine to send offers for a role, including resources that were declined earlier.
	reviveOffers(e core.Engine, role string)
	// canReserve reports whether the scheduler may reserve resources on any engine.
	canReserve() bool
	// isOwnReservation reports whether a reservation that the given framework created belongs to this scheduler.
	isOwnReservation(framework, reservation string) bool
}

// volumeManager tracks the reservations and persistent volumes of instances. It releases the reservations that are no longer
// needed, keeps the volumes that belong to no instance (volumes.go), follows volumes to an agent's new ID (gone_agents.go), and
// switches a spec to its volumes on another engine (volume_switch.go).
type volumeManager struct {
	*shared
	machine machineForVolumes

	reservations reservationIndex
	orphaned     orphanTracker
	resizes      ordered.Map[core.InstanceID, *pendingResize] // see resize.go
}

func newVolumeManager(s *shared, machine machineForVolumes) *volumeManager {
	return &volumeManager{
		shared:       s,
		machine:      machine,
		reservations: newReservationIndex(),
		orphaned: orphanTracker{
			volumeCounts: make(map[core.InstanceID]int),
			discarded:    make(map[core.InstanceID]bool),
			awaitedSince: make(map[core.TaskID]core.Timestamp),
		},
	}
}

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

// indexInstance updates the indexes after an instance has changed, and starts to release a reservation that is no longer
// needed. The old argument is the previous row, or nil if there was none.
func (vm *volumeManager) indexInstance(old, i *core.Instance) {
	hadReservation := old != nil && old.Reservation != nil
	if i.Reservation == nil && !hadReservation {
		return
	}

	vm.indexReservation(old, i)
	vm.indexOrphan(i.ID, i)
	vm.indexDiscarded(i.ID, i)
	if !vm.isResizable(i) {
		vm.forgetResize(i.ID)
	}

	if i.Goal == core.GoalDecommissioned && i.Reservation != nil && !i.IsLaunched() {
		vm.startUnreserve(i)
	}
}

// forgetInstance removes an expunged instance from the indexes and cancels its timers.
func (vm *volumeManager) forgetInstance(i *core.Instance) {
	vm.indexReservation(i, nil)
	vm.indexOrphan(i.ID, nil)
	vm.indexDiscarded(i.ID, nil)
	vm.forgetResize(i.ID)

	key := unreserveKey(i)
	ordered.Delete(&vm.reservations.pendingUnreserve, key)
	vm.timers.cancel(timerUnreserve, key)
	vm.cancelCountdown(timerReservation, string(i.ID))
	vm.cancelCountdown(timerGoneAgent, string(i.ID))
}

// needsOffers reports whether offers for a role are needed to discover orphaned volumes, or to resize or release a reservation.
func (vm *volumeManager) needsOffers(role string) bool {
	if vm.isSearchingVolumes(role) || vm.hasPendingResize(role) {
		return true
	}
	return ordered.Len(&vm.reservations.pendingUnreserve) > 0 && vm.hasPendingRelease(role)
}

// startUnreserve starts tracking the release of an instance's reservation.
func (vm *volumeManager) startUnreserve(i *core.Instance) {
	key := unreserveKey(i)
	if _, known := ordered.Get(&vm.reservations.pendingUnreserve, key); known {
		return
	}

	ordered.Put(&vm.reservations.pendingUnreserve, key, &pendingRelease{id: i.ID, role: i.Role, since: vm.now})
	// Revive offers, because a filter from an earlier decline may otherwise suppress the agent's offers for minutes.
	vm.machine.reviveOffers(vm.machine.engineOf(i), i.Role)
	if i.Reservation.IsUnused || i.Reservation.OrphanedAt != 0 {
		vm.timers.set(timerUnreserve, key, vm.now+unofferedTimeoutMs)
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
func (vm *volumeManager) hasPendingRelease(role string) bool {
	for _, release := range ordered.All(&vm.reservations.pendingUnreserve) {
		if release.role == role {
			return true
		}
	}
	return false
}

// inspectOffer returns the IDs of this scheduler's reservations in an offer, and the operations that release the unneeded
// ones. It also notes which reservations are missing from the offer.
func (vm *volumeManager) inspectOffer(o *offers.Offer) (ids []string, cleanup []offers.Operation) {
	ids = offers.ReservationIDs(vm.machine.isOwnReservation, o)
	vm.checkMissingReservations(o, ids)
	if len(ids) == 0 {
		return nil, nil
	}
	return ids, vm.releaseReservations(o)
}

// releaseReservations returns the operations that release the unneeded reservations in an offer. If there are any, the
// offer is not used for launches. Orphaned volumes are not released, because discoverOrphans has already created rows
// for them.
func (vm *volumeManager) releaseReservations(o *offers.Offer) []offers.Operation {
	cleanup := offers.ReconcileReservations(vm.machine.isOwnReservation, o, func(id string) *core.Instance {
		i, ok := vm.ownerOfOffered(o, id)
		// Keep a reservation whose owner is unreadable, or that may still have volumes.
		keep := &core.Instance{Condition: core.Running}
		if vm.isOwnerUnreadable(id) {
			return keep
		}
		if !ok && !vm.isEmptyReservation(o, id) {
			return keep
		}
		return i
	})

	for _, r := range cleanup.Released {
		vm.recordRelease(r)
	}
	return cleanup.Operations
}

// recordRelease records that all or part of an instance's reservation is being released.
func (vm *volumeManager) recordRelease(r offers.Released) {
	i := r.Instance
	release, ok := ordered.Get(&vm.reservations.pendingUnreserve, unreserveKey(i))
	if !ok || i.Agent == nil {
		vm.machine.expunge(i)
		return
	}

	release.missingSince = 0
	if r.AllVolumes {
		release.releasedAt = vm.now
		vm.timers.set(timerUnreserve, unreserveKey(i), vm.now+releaseDelayMs)
	}
}

// checkMissingReservations looks for reservations that are pending release on the offer's agent but are absent from the
// offer. Once such a reservation counts as gone, its instance is expunged. The offered argument lists the IDs of the
// reservations in the offer.
func (vm *volumeManager) checkMissingReservations(o *offers.Offer, offered []string) {
	var gone []*core.Instance
	ordered.Ascend(&vm.reservations.pendingUnreserve, o.Agent.ID+"/", func(key string, release *pendingRelease) bool {
		if !strings.HasPrefix(key, o.Agent.ID+"/") {
			return false
		}

		i, ok := vm.state.Instance(release.id)

		// An offer for another role never contains the reservation, so its absence proves nothing.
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
			vm.timers.set(timerUnreserve, key, vm.now+missingTimeoutMs)
		case o.ReceivedAt >= release.missingSince+missingTimeoutMs:
			gone = append(gone, i)
		}
		return true
	})

	for _, i := range gone {
		vm.machine.expunge(i)
	}
}

// onUnreserveTimer revives offers in order to learn whether a reservation is gone. If a released or unused reservation
// has not been offered for unofferedTimeoutMs, its instance is expunged.
func (vm *volumeManager) onUnreserveTimer(key string) {
	release, ok := ordered.Get(&vm.reservations.pendingUnreserve, key)
	if !ok {
		return
	}
	i, ok := vm.state.Instance(release.id)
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

	// A disconnected engine sends no offers, so their absence says nothing about the agent.
	if canForget && vm.now >= deadline && vm.machine.isConnected(vm.machine.engineOf(i)) {
		vm.machine.expunge(i)
		return
	}

	vm.machine.reviveOffers(vm.machine.engineOf(i), release.role)
	if canForget {
		vm.timers.set(timerUnreserve, key, max(deadline, vm.now+missingTimeoutMs))
	}
}

// armReservation starts the countdown within which a task must use an instance's new reservation.
func (vm *volumeManager) armReservation(i *core.Instance) {
	vm.cancelCountdown(timerReservation, string(i.ID)) // the instance may have abandoned an earlier reservation
	vm.startCountdown(timerReservation, string(i.ID), vm.cfg.Offers.ReservationTimeoutMs, vm.machine.engineOf(i))
}

// onReservationTimer decommissions an instance whose new reservation was not used in time. The resources are released
// when they are offered again, and the next reconciliation of the spec creates a replacement.
func (vm *volumeManager) onReservationTimer(id core.InstanceID) {
	i, ok := vm.state.Instance(id)
	if !ok || i.IsLaunched() {
		return
	}
	if i.Reservation != nil && i.Reservation.IsUnused {
		vm.machine.setGoal(i, core.GoalDecommissioned, "ReservationTimeout")
	}
}

// instanceOfReservation returns the instance that owns the reservation with the given ID and volumes. A reservation
// usually has the ID of its instance. The IDs differ if an old Marathon release created the reservation, or if the
// reservation is orphaned and its original instance now runs elsewhere.
func (vm *volumeManager) instanceOfReservation(id string, volumes []core.Volume) (*core.Instance, bool) {
	hasVolumes := func(i *core.Instance) bool { return len(volumes) == 0 || i.Reservation.HasVolumeOf(volumes) }

	own, known := vm.state.Instance(core.InstanceID(id))
	if known && hasVolumes(own) {
		return own, true
	}

	for _, other := range vm.reservations.instancesByID[id] {
		if i, ok := vm.state.Instance(other); ok && hasVolumes(i) {
			return i, true
		}
	}
	return own, known
}

// ownerOfOffered returns the instance that owns a reservation in an offer.
func (vm *volumeManager) ownerOfOffered(o *offers.Offer, id string) (*core.Instance, bool) {
	r, _ := offers.ReconstructReservation(vm.machine.isOwnReservation, o, id)
	return vm.instanceOfReservation(id, r.Volumes)
}

// indexReservation updates instancesByID after an instance has changed. The old argument is nil for a new instance, and
// i is nil for a deleted one.
func (vm *volumeManager) indexReservation(old, i *core.Instance) {
	customID := func(i *core.Instance) string {
		if i == nil || i.Reservation == nil || i.Reservation.ID == string(i.ID) {
			return ""
		}
		return i.Reservation.ID
	}
	oldID, newID := customID(old), customID(i)

	if oldID != "" && oldID != newID {
		vm.reservations.instancesByID[oldID] = slices.DeleteFunc(vm.reservations.instancesByID[oldID],
			func(id core.InstanceID) bool { return id == old.ID })
		if len(vm.reservations.instancesByID[oldID]) == 0 {
			delete(vm.reservations.instancesByID, oldID)
		}
	}

	if newID != "" && !slices.Contains(vm.reservations.instancesByID[newID], i.ID) {
		vm.reservations.instancesByID[newID] = append(vm.reservations.instancesByID[newID], i.ID)
	}
}
