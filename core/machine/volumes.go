package machine

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// A volume goes only when somebody asked for it. What an agent offers as ours and no instance explains (after a backup
// was restored, an agent that was given up came back, an import that could not see everything) becomes a row of its
// own: an instance that rests like one that was scaled down, marked as orphaned. So the ledger stays whole, the app
// that is scaled up or made again wakes it like any other, and it is freed like any other. A reservation without
// volumes holds no data: it is freed as ever, once it is sure that no executor holds the volumes still.
const (
	lookAfterMs = 2000 // a reconciliation of tasks is followed by one of reservations

	minuteMs = 60000

	lookMs = 5000  // offers are asked for so long to see what agents hold: every agent is offered once
	bareMs = 30000 // what is reserved for nobody and shows no volume for so long has none

	bareForgetMs = 3600000 // it was not offered again since
)

// keepsVolumes tells whether volumes that nothing explains are kept; Marathon destroys them.
func (m *Machine) keepsVolumes() bool { return m.cfg.OrphanRetentionMs > 0 }

// discover makes rows for the volumes of an offer that no instance explains.
func (m *Machine) discover(o *offers.Offer) {
	if !m.keepsVolumes() {
		return
	}
	for _, id := range offers.ReservationIDs(m.isOwnReservation, o) {
		r, role := offers.ReservationOf(m.isOwnReservation, o, id)
		if len(r.Volumes) == 0 || m.unreadable(id) {
			continue
		}
		i, known := m.instanceOfReservation(id, r.Volumes)
		if !known || !explains(i, r.Volumes) {
			if !m.relabel(r) {
				m.adopt(o, r, role)
			}
		} else if i.Orphaned() && !i.Reservation.Holds.Covers(r.Holds) { // a part of it was in use when it was found
			c := i.Clone()
			grown := *i.Reservation
			grown.Holds = r.Holds
			c.Reservation = &grown
			m.put(c)
		}
	}
}

// explains tells whether any of the volumes is one of the instance's.
func explains(i *core.Instance, volumes []core.Volume) bool {
	return i.Reservation != nil && slices.ContainsFunc(i.Reservation.Volumes, func(own core.Volume) bool {
		return slices.ContainsFunc(volumes, func(v core.Volume) bool { return v.ID == own.ID })
	})
}

// relabel corrects the instance that has these volumes by a reservation of another id: that of a state that was taken
// over is a guess where a version of Marathon before 1.4 made it.
func (m *Machine) relabel(r *core.Reservation) bool {
	spec, _ := r.Volumes[0].Owner()
	for i := range m.st.InstancesOf(spec) {
		if explains(i, r.Volumes) {
			c, own := i.Clone(), *i.Reservation
			own.ID = r.ID
			c.Reservation = &own
			m.put(c)
			return true
		}
	}
	return false
}

// unreadable: what it belongs to is stored and cannot be read (F14), so that it is nobody's to judge.
func (m *Machine) unreadable(reservation string) bool {
	id, _ := core.InstanceOfReservation(reservation)
	return m.cfg.UnreadableInstances[id] || m.specUnreadable(id.Spec())
}

// adopt makes the row of a reservation that nothing explains. An instance of the same app that waits for a new
// reservation gives way, so that the app finds its files again.
func (m *Machine) adopt(o *offers.Offer, r *core.Reservation, role string) {
	r.Orphaned = m.now
	i := &core.Instance{ID: m.orphanID(r), Role: role, Goal: core.GoalStopped, Condition: core.Killed, Since: m.now,
		Agent:       o.Agent,
		Reservation: r, KillReason: "Orphaned",
		Incarnation: int(m.now / minuteMs)} // more than it can have had: no task id comes twice
	i.Spec = i.ID.Spec()
	spec, exists := m.st.Spec(i.Spec)
	if exists {
		i.Pod, i.Version = spec.IsPod(), spec.SpecVersion()
	}
	m.put(i)
	for _, v := range r.Volumes {
		m.log(true, i.Spec, "agent %s holds volume %s, which no instance explains: it is kept for %v; see GET /v2/volumes",
			o.Agent.Host, v.ID, ms(m.cfg.OrphanRetentionMs))
	}
	if !exists || !offers.Suits(spec, i) {
		return
	}
	for w := range m.st.WaitingOf(i.Spec) {
		if w.Reservation == nil && !w.Durable() {
			m.setGoal(w, core.GoalDecommissioned, "VolumeFound")
			return
		}
	}
}

// orphanID is the id that the reservation names, or one made of a volume's where that id has another meaning by now.
func (m *Machine) orphanID(r *core.Reservation) core.InstanceID {
	if id, ok := core.InstanceOfReservation(r.ID); ok {
		if _, taken := m.st.Instance(id); !taken {
			return id
		}
	}
	spec, uuid := r.Volumes[0].Owner()
	id := core.NewInstanceID(spec, uuid)
	if _, taken := m.st.Instance(id); taken || id.Spec() != spec {
		id = core.NewInstanceID(spec, m.uuid())
	}
	return id
}

// wakes tells whether an instance of the spec can take up orphaned volumes that nobody wants gone.
func wakes(spec core.RunSpec, i *core.Instance) bool {
	unwanted := func(v core.Volume) bool { return v.Unwanted }
	return !slices.ContainsFunc(i.Reservation.Volumes, unwanted) && offers.Suits(spec, i)
}

// orphan ends an instance that belongs to no app or pod any more, and keeps its volumes if they hold data.
func (m *Machine) orphan(i *core.Instance) {
	if !m.keepsVolumes() || !i.HoldsData() {
		m.setGoal(i, core.GoalDecommissioned, "Orphaned")
		return
	}
	c := m.asOrphan(i)
	m.put(c)
	m.announce(c)
}

// asOrphan is the row of an instance whose reservation is kept for nobody.
func (m *Machine) asOrphan(i *core.Instance) *core.Instance {
	c, r := i.Clone(), *i.Reservation
	r.Orphaned = m.now
	if spec, ok := m.st.SpecAt(i.Spec, i.Version); ok {
		r.Holds = core.Needs(spec)
	}
	c.Reservation, c.Goal, c.KillReason = &r, core.GoalStopped, "Orphaned"
	return c
}

// inherit lets a new spec keep those reservations of a removed one with the same id that it can run on. No rule has
// compared the two definitions.
func (m *Machine) inherit(spec core.RunSpec) {
	for _, i := range slices.Collect(m.st.InstancesOf(spec.SpecID())) {
		if i.Reservation != nil && i.Goal != core.GoalDecommissioned && !i.Orphaned() &&
			!offers.Suits(spec, m.asOrphan(i)) {
			m.orphan(i)
		}
	}
}

// orphanDue ends the time for which an orphaned volume is kept.
func (m *Machine) orphanDue(id core.InstanceID) {
	i, ok := m.st.Instance(id)
	if !ok || !i.Orphaned() {
		return
	}
	if due := m.orphanedUntil(i); m.now < due {
		m.timers.set(timerOrphan, string(id), due)
		return
	}
	m.log(true, i.Spec, "the volumes of %s were kept for %v and nobody wanted them: freeing them", id,
		ms(m.cfg.OrphanRetentionMs))
	m.setGoal(i, core.GoalDecommissioned, "OrphanExpired")
}

func (m *Machine) orphanedUntil(i *core.Instance) core.Timestamp {
	return i.Reservation.Orphaned.Add(ms(m.cfg.OrphanRetentionMs))
}

// followOrphan keeps the timer and the count of orphaned volumes in line with a row; nil: it is gone.
func (m *Machine) followOrphan(id core.InstanceID, i *core.Instance) {
	was := m.orphaned[id]
	if i == nil || !i.Orphaned() {
		if was > 0 {
			m.orphanedVolumes -= was
			delete(m.orphaned, id)
			m.timers.drop(timerOrphan, string(id))
		}
		return
	}
	now := len(i.Reservation.Volumes)
	m.orphaned[id] = now
	m.orphanedVolumes += now - was
	m.timers.set(timerOrphan, string(id), m.orphanedUntil(i))
}

// freeVolume frees an orphaned volume. Those of one reservation go together, when the last of them was asked for: what
// is left of a reservation could not be launched on again.
func (m *Machine) freeVolume(id uint64, c FreeVolume) {
	i, ok := m.st.Instance(c.Instance)
	at := -1
	if ok && i.Reservation != nil {
		at = slices.IndexFunc(i.Reservation.Volumes, func(v core.Volume) bool { return v.ID == c.Volume })
	}
	switch {
	case at < 0:
		m.reply(id, nil, &core.Error{Kind: core.NotFound, Message: "Volume '" + c.Volume + "' does not exist"})
		return
	case i.Goal == core.GoalDecommissioned: // on its way
		m.reply(id, i, nil)
		return
	case !i.Orphaned():
		m.reply(id, nil, VolumeInUse(i, c.Volume))
		return
	}
	n := i.Clone()
	r := *i.Reservation
	r.Volumes = slices.Clone(r.Volumes)
	r.Volumes[at].Unwanted = true
	n.Reservation = &r
	m.put(n)
	if !slices.ContainsFunc(r.Volumes, func(v core.Volume) bool { return !v.Unwanted }) {
		m.setGoal(n, core.GoalDecommissioned, "VolumeDeleted")
	}
	n, _ = m.st.Instance(n.ID)
	m.reply(id, n, nil)
}

// VolumeInUse refuses to free a volume that an instance uses, and says what frees it.
func VolumeInUse(i *core.Instance, volume string) error {
	return &core.Error{Kind: core.Conflict, Message: "Volume '" + volume + "' belongs to instance " + string(i.ID) +
		" of " + string(i.Spec) +
		". To free it with its data: " + i.WipeRequest()}
}

// lookRound asks for offers of all roles that can hold reservations, to see what agents hold of ours.
func (m *Machine) lookRound() {
	maps.DeleteFunc(m.bares, func(_ string, since core.Timestamp) bool { return m.now >= since+bareForgetMs })
	if !m.keepsVolumes() || !slices.ContainsFunc(m.connections, func(c *connection) bool {
		return c.match.Principal != ""
	}) {
		return
	}
	m.lookUntil = m.now + lookMs
	m.timers.ensure(timerRevive, "", m.lookUntil)
}

// looksForReservations tells whether offers of a role are wanted to see what agents hold. Nothing can be reserved for
// *.
func (m *Machine) looksForReservations(role string) bool { return m.now < m.lookUntil && role != "*" }

// bare tells whether a reservation that belongs to nobody has shown no volume for long enough to be freed.
func (m *Machine) bare(o *offers.Offer, reservation string) bool {
	if !m.keepsVolumes() {
		return true
	}
	key := o.Agent.ID + "/" + reservation
	since, seen := m.bares[key]
	if !seen {
		m.bares[key] = o.ReceivedAt
		return false
	}
	if o.ReceivedAt < since+bareMs {
		return false
	}
	delete(m.bares, key)
	return true
}
