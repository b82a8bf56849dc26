package offers

import (
	"maps"
	"slices"

	"stadion/core"
)

// Cleanup holds the operations that release the unwanted reservations in an offer. If there are any such operations,
// the rest of the offer must not be used for launches.
type Cleanup struct {
	Operations []Operation // DESTROY and UNRESERVE
	Consumed   []Resource  // the released resources, in their offered form
	Released   []Released  // the instances whose reservations are released
}

// Released is an instance whose reservation is being freed.
type Released struct {
	Instance   *core.Instance
	AllVolumes bool // all volumes of the reservation are destroyed
}

// ReconcileReservations finds this framework's unwanted reservations in an offer and builds the operations that release
// them. The owner function looks up a reservation by the value of its marathon_task_id label. It returns nil if the
// reservation belongs to no instance.
//
// No other function creates DESTROY operations. The first of these rules that applies to a reservation decides:
//
//   - The reservation is kept if its instance is launched.
//   - It is released if the destruction of its instance's volumes is due (see core.DestroyRequest).
//   - It is kept if it has volumes.
//   - It is released if its instance is unknown, has abandoned it, or has turned out to use another reservation ID.
//   - Otherwise, it is kept.
func ReconcileReservations(isOwn OwnershipFunc, offer *Offer, owner func(reservationID string) *core.Instance) Cleanup {
	var c Cleanup
	for _, id := range ReservationIDs(isOwn, offer) {
		i := owner(id)
		offered, _ := ReconstructReservation(isOwn, offer, id)
		isEmpty := len(offered.Volumes) == 0
		if i != nil && i.IsLaunched() {
			continue
		}

		isDestructionDue := i != nil && i.IsDestructionDue()
		isUnclaimed := i == nil || i.Reservation == nil || i.Reservation.ID != id
		switch {
		case isDestructionDue && (isEmpty || i.Reservation.HasVolumeOf(offered.Volumes)):
			// The ID alone is not enough, because the request does not cover a reservation that holds only other volumes.
			volumes := c.release(isOwn, offer, id)
			c.Released = append(c.Released, Released{i, hasAllVolumes(i.Reservation, volumes)})
		case isEmpty && isUnclaimed:
			c.release(isOwn, offer, id)
		}
	}
	return c
}

// OwnershipFunc reports whether the reservation with these labels belongs to this framework. The framework label may
// hold the current framework ID, or an earlier ID from before the framework registered again.
type OwnershipFunc func(framework, reservation string) bool

// ReservationIDs returns the IDs of this framework's reservations in the offer, in order of appearance.
func ReservationIDs(isOwn OwnershipFunc, offer *Offer) (ids []string) {
	for i := range offer.Resources {
		fw, id := ReservationLabels(&offer.Resources[i])
		if id != "" && isOwn(fw, id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// ReconstructReservation reconstructs one of this framework's reservations from the offered resources, and returns its
// role.
func ReconstructReservation(isOwn OwnershipFunc, offer *Offer, id string) (r *core.Reservation, role string) {
	r = &core.Reservation{ID: id}
	for i := range offer.Resources {
		res := &offer.Resources[i]
		fw, rid := ReservationLabels(res)
		if rid != id || !isOwn(fw, rid) {
			continue
		}

		info := res.Reservations[len(res.Reservations)-1]
		r.Framework = fw
		r.Principal = info.Principal
		role = info.Role

		switch {
		case res.isVolume():
			r.Volumes = append(r.Volumes, core.Volume{ID: res.Disk.PersistenceID, ContainerPath: res.Disk.ContainerPath, Size: res.Value})
		case res.Name == "cpus":
			r.Resources.CPUs += res.Value
		case res.Name == "mem":
			r.Resources.Mem += res.Value
		case res.Name == "disk":
			r.Resources.Disk += res.Value
		case res.Name == "gpus":
			r.Resources.GPUs += res.Value
		}
	}
	return r, role
}

// FitsOrphan reports whether the spec could run on the reservation of an orphaned instance. The reservation must
// contain each of the spec's volumes, at a sufficient size, and enough disk, GPUs and ports. Amounts that are unknown
// are assumed to be sufficient. The spec's constraints must also allow the orphan's agent, assuming that the spec has
// no other instances.
func FitsOrphan(spec core.RunSpec, orphan *core.Instance) bool {
	c := Compile(&Config{}, spec)
	r := orphan.Reservation
	if len(c.volumes) != len(r.Volumes) {
		return false
	}

	// No member can claim the volumes that an earlier app without members has left under the same ID.
	if core.HasMembers(spec) && orphan.Spec == spec.SpecID() && orphan.ID.Member() == 0 {
		return false
	}

	// The tasks on an agent with private ports record the ports that they listened on, and not the reserved ones.
	arePortsKnown := len(orphan.Tasks) > 0 && (orphan.Agent == nil || !orphan.Agent.HasPrivatePorts)
	if arePortsKnown && !hasEnoughPorts(spec, orphan.Tasks) {
		return false
	}

	if orphan.Agent != nil && c.violatesConstraints(orphan.Agent, NewCounts(c, nil), max(1, spec.InstanceCount())) {
		return false
	}

	for n := range c.volumes {
		want := &c.volumes[n]
		isSuitable := func(v core.Volume) bool {
			return v.ContainerPath == want.name && (v.Size == 0 || toMilli(v.Size) >= want.size)
		}
		if !slices.ContainsFunc(r.Volumes, isSuitable) {
			return false
		}
	}

	// CPUs and memory can be added later. An app that needs more of them must not start on an empty volume instead.
	areAmountsKnown := r.Resources != core.Resources{}
	return !areAmountsKnown || scalarsOf(r.Resources).covers(scalars{disk: c.total.disk, gpus: c.total.gpus})
}

// hasEnoughPorts reports whether a reservation has the host ports that the spec needs. The reserved ports are inferred
// from the tasks that ran on the reservation.
func hasEnoughPorts(spec core.RunSpec, tasks []core.Task) bool {
	held := map[int]bool{}
	for _, t := range tasks {
		for _, port := range t.HostPorts {
			held[port] = true
		}
	}
	delete(held, 0) // 0 means that a port has no host port

	random := 0
	left := maps.Clone(held)
	for _, port := range core.HostPorts(spec) {
		if port == core.AnyHostPort {
			random++
		} else if port != core.NoHostPort && !held[port] {
			return false
		}
		delete(left, port)
	}
	return random <= len(left)
}

// hasAllVolumes reports whether volumes includes every volume of the reservation.
func hasAllVolumes(r *core.Reservation, volumes []Resource) bool {
	return r != nil && !slices.ContainsFunc(r.Volumes, func(v core.Volume) bool {
		return !slices.ContainsFunc(volumes, func(d Resource) bool { return d.Disk.PersistenceID == v.ID })
	})
}

// release adds the operations that destroy the volumes of a reservation and unreserve its resources, grouped by
// provider. In the UNRESERVE operation, a disk keeps its source but not its volume information. The result lists the
// destroyed volumes.
func (c *Cleanup) release(isOwn OwnershipFunc, offer *Offer, id string) []Resource {
	var reserved, volumes, unreserve []Resource
	for i := range offer.Resources {
		r := offer.Resources[i]
		fw, rid := ReservationLabels(&r)
		if rid != id || !isOwn(fw, rid) {
			continue
		}

		reserved = append(reserved, r)
		if r.isVolume() {
			volumes = append(volumes, r)
			if r.Disk.Source != nil {
				r.Disk = &DiskInfo{Source: r.Disk.Source}
			} else {
				r.Disk = nil
			}
		}
		unreserve = append(unreserve, r)
	}

	c.Consumed = append(c.Consumed, reserved...)

	// Mesos applies the operations in order, and does not unreserve a disk that still holds a volume.
	for _, g := range groupByProvider(volumes) {
		c.Operations = append(c.Operations, Operation{Destroy: g})
	}
	for _, g := range groupByProvider(mergeScalars(unreserve)) {
		c.Operations = append(c.Operations, Operation{Unreserve: g})
	}
	return volumes
}
