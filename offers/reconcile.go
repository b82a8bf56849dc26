package offers

import (
	"maps"
	"slices"

	"stadion/core"
)

// Owner describes the instance that a reservation belongs to.
type Owner struct {
	Instance   *core.Instance // nil if the instance is unknown
	SpecExists bool
}

// Cleanup holds the operations that release the unwanted reservations in an offer. If there are any, the rest of the
// offer must not be used for launches.
type Cleanup struct {
	Operations []Operation // DESTROY and UNRESERVE
	Consumed   []Resource  // the released resources, in their offered form
	Released   []Released  // the instances whose reservations are released
}

// Released is an instance whose reservation is being freed.
type Released struct {
	Instance *core.Instance
	Whole    bool // all volumes of the reservation are destroyed
}

// ReconcileReservations finds this framework's unwanted reservations in an offer and builds the operations that release
// them. owner looks up a reservation by the value of its marathon_task_id label.
//
// A reservation is released if its instance is unknown. It is kept if the instance is launched or orphaned. Otherwise,
// it is released if the spec is gone, the instance is decommissioned, or the instance has abandoned its reservation
// after TASK_GONE_BY_OPERATOR.
func ReconcileReservations(ours IsOwn, offer *Offer, owner func(reservationID string) Owner) Cleanup {
	var c Cleanup
	for _, id := range ReservationIDs(ours, offer) {
		o := owner(id)
		free, owned := leaked(o)
		if !free {
			continue
		}
		volumes := c.release(ours, offer, id)
		if owned {
			c.Released = append(c.Released, Released{o.Instance, all(o.Instance.Reservation, volumes)})
		}
	}
	return c
}

// IsOwn reports whether the reservation with these labels belongs to this framework, either under its current ID or
// under an ID that it had before it registered again.
type IsOwn func(framework, reservation string) bool

// ReservationIDs returns the IDs of this framework's reservations in the offer, in order of appearance.
func ReservationIDs(ours IsOwn, offer *Offer) (ids []string) {
	for i := range offer.Resources {
		fw, id := ReservationLabels(&offer.Resources[i])
		if id != "" && ours(fw, id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// ReservationOf reconstructs one of this framework's reservations from the offered resources, and returns its role.
func ReservationOf(ours IsOwn, offer *Offer, id string) (r *core.Reservation, role string) {
	r = &core.Reservation{ID: id}
	for i := range offer.Resources {
		x := &offer.Resources[i]
		fw, rid := ReservationLabels(x)
		if rid != id || !ours(fw, rid) {
			continue
		}
		by := x.Reservations[len(x.Reservations)-1]
		r.Framework, r.Principal, role = fw, by.Principal, by.Role
		switch {
		case x.Disk != nil && x.Disk.PersistenceID != "":
			r.Volumes = append(r.Volumes, core.Volume{ID: x.Disk.PersistenceID, ContainerPath: x.Disk.ContainerPath,
				Size: x.Value})
		case x.Name == "cpus":
			r.Holds.CPUs += x.Value
		case x.Name == "mem":
			r.Holds.Mem += x.Value
		case x.Name == "disk":
			r.Holds.Disk += x.Value
		case x.Name == "gpus":
			r.Holds.GPUs += x.Value
		}
	}
	return r, role
}

// Suits reports whether the spec could run on the reservation of an orphaned instance. The reservation must have the
// spec's volumes at a sufficient size, and enough of all other resources as far as they are known. The constraints must
// also allow a first instance on its agent.
func Suits(spec core.RunSpec, orphan *core.Instance) bool {
	c, r := Compile(&Config{}, spec), orphan.Reservation
	if len(c.volumes) != len(r.Volumes) || len(orphan.Tasks) > 0 && !portsSuffice(spec, orphan.Tasks) {
		return false
	}
	if orphan.Agent != nil && c.unmet(orphan.Agent, NewCounts(c, nil), max(1, spec.InstanceCount())) {
		return false
	}
	for n := range c.volumes {
		want := &c.volumes[n]
		if !slices.ContainsFunc(r.Volumes, func(v core.Volume) bool {
			return v.ContainerPath == want.name && (v.Size == 0 || milli(v.Size) >= want.size)
		}) {
			return false
		}
	}
	h := r.Holds
	return h == (core.Amount{}) || milli(h.CPUs) >= c.total.cpus && milli(h.Mem) >= c.total.mem &&
		milli(h.Disk) >= c.total.disk && milli(h.GPUs) >= c.total.gpus
}

// portsSuffice reports whether the host ports of the tasks, and therefore of their reservation, are enough for the
// spec.
func portsSuffice(spec core.RunSpec, tasks []core.Task) bool {
	held := map[int]bool{}
	for _, t := range tasks {
		for _, port := range t.HostPorts {
			held[port] = true
		}
	}
	delete(held, 0) // a slot without a host port
	random, left := 0, maps.Clone(held)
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

// all reports whether volumes includes every volume of the reservation.
func all(r *core.Reservation, volumes []Resource) bool {
	return r != nil && !slices.ContainsFunc(r.Volumes, func(v core.Volume) bool {
		return !slices.ContainsFunc(volumes, func(d Resource) bool { return d.Disk.PersistenceID == v.ID })
	})
}

// leaked reports whether a reservation should be released, and whether it belongs to an instance that is removed with
// it.
func leaked(o Owner) (free, owned bool) {
	switch i := o.Instance; {
	case i == nil:
		return true, false
	case i.Launched(), i.Orphaned():
		return false, false
	case !o.SpecExists, i.Goal == core.GoalDecommissioned:
		return true, true
	default:
		return i.Reservation == nil, false
	}
}

// release adds the operations that destroy the volumes of a reservation and unreserve its resources, grouped by
// provider. A disk is unreserved with its source but without its volume. It returns the destroyed volumes.
func (c *Cleanup) release(ours IsOwn, offer *Offer, id string) []Resource {
	var all, volumes, plain []Resource
	for i := range offer.Resources {
		r := offer.Resources[i]
		fw, rid := ReservationLabels(&r)
		if rid != id || !ours(fw, rid) {
			continue
		}
		all = append(all, r)
		if r.Disk != nil && r.Disk.PersistenceID != "" {
			volumes = append(volumes, r)
			if r.Disk.Source != nil {
				r.Disk = &DiskInfo{Source: r.Disk.Source}
			} else {
				r.Disk = nil
			}
		}
		plain = append(plain, r)
	}
	c.Consumed = append(c.Consumed, all...)
	for _, g := range byProvider(volumes) {
		c.Operations = append(c.Operations, Operation{Destroy: g})
	}
	for _, g := range byProvider(merged(plain)) {
		c.Operations = append(c.Operations, Operation{Unreserve: g})
	}
	return volumes
}
