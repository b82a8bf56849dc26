package simulation

import (
	"bytes"
	"context"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/offers"
)

const (
	seenRestore   = "restores"
	seenLostStore = "restores into an empty store"
)

// backUp writes a backup with the product's code and restores it some time later.
func (w *World) backUp() {
	var file bytes.Buffer
	_, _, _, err := w.disk.Join(store.Options{}).Backup(context.Background(), &file)
	if err != nil {
		w.fail("backup: %v", err)
		return
	}

	w.tracef("a backup is written")
	w.clock.after(w.rnd.Int64N(w.opt.Span/2), func() { w.restore(&file) })
}

// restore stops all servers, restores a backup as "stadion recover" does, and starts a new leader. Sometimes the
// store has lost all of its data by then.
func (w *World) restore(file *bytes.Buffer) {
	if !w.faults {
		return
	}

	archive, err := store.ReadBackup(file)
	if err != nil {
		w.fail("read the backup: %v", err)
		return
	}

	for _, l := range w.servers {
		l.terminate("stopped for a restore")
	}
	w.leader = &server{w: w, dead: true} // cancels the pending elections
	stopped := w.leader

	w.clock.after(100, func() { // The calls that are still in flight arrive first.
		if w.leader != stopped {
			return
		}

		if w.rnd.IntN(3) == 0 {
			w.tracef("the store is lost")
			empty := store.NewMemory()
			empty.Faults = w.disk.Faults
			empty.Watch = w.disk.Watch
			w.disk = empty
			w.Seen[seenLostStore]++
		}

		s := w.disk.Open(store.Options{Now: func() time.Time { return time.UnixMilli(int64(w.clock.now)) }})
		_, err := s.Restore(context.Background(), archive)
		if err != nil {
			w.fail("restore: %v", err)
			return
		}

		st, err := s.Load(context.Background())
		if err != nil {
			w.fail("load the restored state: %v", err)
			return
		}

		w.tracef("the backup is restored")
		w.Seen[seenRestore]++
		w.checker.acceptRestoredState(st)
		w.takeOver()
	})
}

// acceptRestoredState replaces the model of the store, and forgets the history that a restore undoes. The records of
// data and of people's requests stay, because a restore undoes neither.
func (j *checker) acceptRestoredState(st *state.State) {
	w := j.w
	w.durable = newStoreModel()
	w.durable.put(st.DurableRows())
	w.unresolved = nil

	clear(w.client.known)
	clear(w.client.last)
	clear(j.completed)
	clear(j.versions)
	clear(j.vouched)

	for _, row := range w.durable.rows {
		if row.Table == state.TableVersion {
			j.checkVersion(row)
		}
	}

	// A restored row may be out of date, so its instance gets the same exemptions as an unreachable one.
	for i := range st.Instances() {
		j.everUnreachable[i.ID] = true
		if len(i.Tasks) > 0 {
			j.vouched[i.ID] = i.Tasks[0].ID
		}
	}

	// To the restored scheduler, the tasks that were launched after the backup are foreign.
	for _, m := range w.masters {
		for _, t := range m.allTasks() {
			i, isKnown := st.Instance(t.Name.Instance)
			t.foreign = t.foreign || !isKnown || taskOf(i, t.ID) == nil
		}
	}
}

// wipeMissingVolumes wipes the instances whose volumes were destroyed between a backup and its restore. Only a person
// may decide that their data is lost.
func (c *client) wipeMissingVolumes() {
	c.w.clock.after(20_000, c.wipeMissingVolumes)
	l := c.w.leader
	if !l.isServing() {
		return
	}

	for i := range l.snap.Instances() {
		if i.Reservation == nil || i.Goal == core.GoalDecommissioned || !i.HoldsData() {
			continue
		}

		a := c.w.agent(i.Agent.ID)
		if !a.gone && slices.ContainsFunc(a.total, func(r offers.Resource) bool { return reservationID(r) == i.Reservation.ID }) {
			continue
		}

		if i.IsOrphaned() {
			c.deleteVolumes(l, i)
		} else {
			c.wipe(l, i)
		}
	}
}

// reuseForgottenRole defines a database if a restore has made the servers forget the role of a reservation. Mesos offers a
// reservation only to its role, so it is found only when an app uses that role again.
func (c *client) reuseForgottenRole() {
	c.w.clock.after(20_000, c.reuseForgottenRole)
	l := c.w.leader
	if !l.isServing() || c.w.Seen[seenRestore] == 0 {
		return
	}

	hasReservation := func(a *agent) bool {
		return !a.gone && slices.ContainsFunc(a.total, func(r offers.Resource) bool { return reservationID(r) != "" })
	}
	for _, m := range c.w.masters {
		if _, isSubscribed := m.roles["db"]; isSubscribed || !slices.ContainsFunc(m.agents, hasReservation) {
			continue
		}

		db := c.database("/db-after-restore")
		db.Labels = map[string]string{offers.LabelEngine: m.engine.String()}
		c.change(l, core.Change{Put: []core.RunSpec{db}, Force: true}, nil)
		return
	}
}

// killForeignTasks kills the unknown tasks that no surviving record can account for. Any other task must have a kill record.
func (c *client) killForeignTasks() {
	c.w.clock.after(20_000, c.killForeignTasks)
	l := c.w.leader
	if !l.isServing() {
		return
	}

	for t := range l.snap.UnknownTasks() {
		task := c.w.task(t.ID)
		if task != nil && task.foreign {
			c.submit(l, machine.KillUnknownTask{ID: t.ID}, nil, nil)
		}
	}
}
