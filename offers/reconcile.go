package offers

import (
	"maps"
	"slices"

	"stadion/core"
)

// Owner is what the caller knows of the instance a reservation belongs to.
type Owner struct {
	Instance   *core.Instance // nil: unknown
	SpecExists bool
}

// Cleanup is what the reservation reconciler wants done with an offer. With operations the rest of the offer is not
// to be used for launches (behaviour.md 5.7).
type Cleanup struct {
	Operations []Operation // DESTROY and UNRESERVE
	Consumed   []Resource  // what they free, as it was offered
	Released   []Released  // instances whose reservations they free
}

// Released is an instance whose reservation is being freed.
type Released struct {
	Instance *core.Instance
	Whole    bool // all volumes of the reservation are destroyed
}

// ReconcileReservations finds reservations of this framework in the offer that nobody owns any more and builds the
// operations that free them (behaviour.md 5.7, E.1 13). owner looks up the value of the label marathon_task_id. A
// reservation is freed when its instance is unknown, or its spec is gone, or it is decommissioned and its tasks have
// ended, or it holds no reservation at all (given up after TASK_GONE_BY_OPERATOR, behaviour.md 5.6). One whose instance
// is orphaned is kept.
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

// IsOwn tells whether the reservation with these labels was made by this framework, or by what it was before it had to
// register anew (F22).
type IsOwn func(framework, reservation string) bool

// ReservationIDs lists our reservations that the offer holds, in order of their appearance.
func ReservationIDs(ours IsOwn, offer *Offer) (ids []string) {
	for i := range offer.Resources {
		fw, id := ReservationLabels(&offer.Resources[i])
		if id != "" && ours(fw, id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// ReservationOf is what the offer holds of one of our reservations, and the role it was made for.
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

// Suits tells whether the spec could run on the reservation of an orphaned instance: it has the volumes of the
// definition, each large enough, and all else that it needs, as far as that is known; and no constraint forbids its
// agent even to the first instance.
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

// portsSuffice tells whether the host ports that tasks had, and so their reservation, are enough for a spec.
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

// all tells whether volumes are all that a reservation has.
func all(r *core.Reservation, volumes []Resource) bool {
	return r != nil && !slices.ContainsFunc(r.Volumes, func(v core.Volume) bool {
		return !slices.ContainsFunc(volumes, func(d Resource) bool { return d.Disk.PersistenceID == v.ID })
	})
}

// leaked decides whether a reservation is to be freed and whether it is that of an instance which then is to end.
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

// release destroys the volumes of a reservation and gives its resources back, per provider; disks are unreserved
// without their volume, keeping the source. The result is the destroyed volumes.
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
