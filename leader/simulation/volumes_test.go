package simulation

import (
	"slices"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/offers"
)

const (
	retentionMs = 100_000 // --orphaned_volume_retention in worlds with Options.Retention

	seenDestroyed = "volumes destroyed on request"
	seenExpired   = "volumes destroyed by the retention"
)

// volumeLedger records which volumes hold data, and for which of them a person has requested the destruction (I15).
type volumeLedger struct {
	lastUser map[string]*Task // by volume ID; the latest task that has written to the volume
	// requests holds, by volume ID, the instance as it was when a person requested the destruction of its volumes. The
	// request ends when another task uses the volume, because it does not cover the data of that task.
	requests map[string]*core.Instance
	expired  map[string]bool // by volume ID; see watchOrphans
	// unreserved holds the instances that had no volumes yet when a person deleted their app.
	unreserved map[core.InstanceID]*core.Instance
}

func newVolumeLedger() volumeLedger {
	return volumeLedger{lastUser: map[string]*Task{}, requests: map[string]*core.Instance{}, expired: map[string]bool{},
		unreserved: map[core.InstanceID]*core.Instance{}}
}

// recordLaunch records that a task writes to its volumes. A deleted app is not defined, but its tasks may be relaunched
// until the deployment reaches it.
func (v *volumeLedger) recordLaunch(t *Task, isDefined bool) {
	for _, r := range t.used {
		if r.Disk == nil {
			continue
		}

		id := r.Disk.PersistenceID
		if i := v.unreserved[t.Name.Instance]; i != nil && v.lastUser[id] == nil && !isDefined {
			v.requests[id] = i
		}

		v.lastUser[id] = t
		delete(v.expired, id)
		if i := v.requests[id]; i != nil && isDefined && taskOf(i, t.ID) == nil {
			delete(v.requests, id)
		}
	}
}

// recordRequest records the volumes that a person's command asks to destroy. It returns a function that withdraws the
// request, which must be called if the server rejects the command.
func (v *volumeLedger) recordRequest(l *server, cmd machine.Command) (withdraw func()) {
	st := l.m.State()
	var isNamed func(*core.Instance) bool
	switch c := cmd.(type) {
	case machine.UpdateTree:
		removed := effectiveChange(l, c).Remove
		isNamed = func(i *core.Instance) bool { return slices.Contains(removed, i.Spec) && !i.IsOrphaned() }
	case machine.KillInstances:
		isNamed = func(i *core.Instance) bool { return c.Wipe && slices.Contains(c.IDs, i.ID) }
	case machine.DeleteVolume:
		isNamed = func(i *core.Instance) bool { return i.ID == c.Instance }
	default:
		return func() {}
	}

	var added []string
	var unreserved []core.InstanceID
	for i := range st.Instances() {
		if !isNamed(i) {
			continue
		}
		if i.Reservation == nil {
			unreserved = append(unreserved, i.ID)
			v.unreserved[i.ID] = i
			continue
		}

		for _, volume := range i.Reservation.Volumes {
			if v.requests[volume.ID] == nil {
				added = append(added, volume.ID)
			}
			v.requests[volume.ID] = i
		}
	}

	return func() {
		for _, id := range added {
			delete(v.requests, id)
		}
		for _, id := range unreserved {
			delete(v.unreserved, id)
		}
	}
}

// effectiveChange returns the change that a command causes on the server's current state.
func effectiveChange(l *server, c machine.UpdateTree) core.Change {
	if c.Rebase == nil || c.Base == l.m.State().TreeVersion() {
		return c.Change
	}
	ch, _ := c.Rebase(&l.m.State().View) // After an error, the change is empty.
	return ch
}

// watchOrphans records the volumes that one leader has listed as orphans for the whole retention period. It measures
// true time, which no clock of a server affects.
func (j *checker) watchOrphans(l *server) {
	if !j.w.opt.Retention {
		return
	}

	since := map[string]core.Timestamp{}
	for i := range l.history.prev.Instances() {
		if !i.IsOrphaned() {
			continue
		}

		for _, v := range i.Reservation.Volumes {
			at, isKnown := l.history.orphanSince[v.ID]
			if !isKnown {
				at = l.history.prevAt
			}
			since[v.ID] = at
			if hasElapsed(int64(j.w.clock.now-at), retentionMs) {
				j.volumes.expired[v.ID] = true
			}
		}
	}
	l.history.orphanSince = since
}

// checkDestroy checks that a volume with data is destroyed only at a person's request, or after the retention period
// that the operator has configured (I15, I6).
func (j *checker) checkDestroy(r offers.Resource) {
	w := j.w
	id := r.Disk.PersistenceID
	switch user := j.volumes.lastUser[id]; {
	case j.isCorrupted(core.InstanceID(reservationID(r))):
		w.fail("F14: the volume %s is destroyed because its row cannot be read", id)
	case user == nil:
		// No task has written to the volume, so no data is lost.
	case j.volumes.requests[id] != nil:
		w.Seen[seenDestroyed]++
	case j.volumes.expired[id]:
		w.Seen[seenExpired]++
	default:
		w.fail("I15 volume: %s holds the data of %s and was destroyed without a request", id, user.ID)
	}
}
