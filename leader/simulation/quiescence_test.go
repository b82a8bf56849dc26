package simulation

import (
	"maps"
	"slices"

	"stadion/core"
)

// checkFinalState checks the final state of the world after the faults have stopped and the quiet period has passed.
func (j *checker) checkFinalState() {
	w := j.w
	l := w.leader
	if w.Failure != "" {
		return
	}
	if l.dead || l.m == nil || len(l.streams) < len(w.masters) || l.inFlight != nil && l.tries > 0 {
		w.fail("R9: the server did not recover")
		return
	}
	st := l.m.State()
	for _, mode := range st.SafeModes() {
		w.fail("F16: safe mode waits for an operator: %+v", mode)
	}
	for d := range st.Deployments() {
		stall, _ := st.Stall(d.ID)
		var all []*core.Instance
		for _, a := range d.CurrentActions() {
			for i := range st.InstancesOf(a.Spec) {
				all = append(all, i)
			}
		}
		w.fail("R9, I11: deployment %s does not end: %+v, step %d of %v", d.ID, stall, d.CurrentStep, d.Steps)
		for _, i := range all {
			w.Failure += "\n    " + describeInstance(i)
		}
		return
	}
	living := map[core.PathID]map[core.InstanceID]bool{}
	for _, a := range w.agents() {
		if a.abandoned {
			continue
		}
		if !a.gone && (a.partitioned || a.lost || a.recovering) {
			w.fail("agent %s did not recover", a.info.ID)
		}
		for _, t := range a.tasks {
			if len(t.pending) > 0 && w.clock.now > t.pending[0].at+3*repeatMs {
				w.fail("I9: %s of %s is never acknowledged", t.pending[0].state, t.ID)
			}
			if !t.Alive() || j.isCorrupted(t.Name.Instance) {
				continue
			}
			if living[t.Name.Spec] == nil {
				living[t.Name.Spec] = map[core.InstanceID]bool{}
			}
			living[t.Name.Spec][t.Name.Instance] = true
			i, ok := st.Instance(t.Name.Instance)
			if !ok || taskOf(i, t.ID) == nil {
				w.fail("R4: task %s is an orphan", t.ID)
				continue
			}
			if s, ok := st.Spec(t.Name.Spec); !i.Spec.IsRun() && (!ok || !runsConfig(&st.View, i, s)) {
				w.fail("D-58: task %s runs an old configuration %s", t.ID, t.Version)
			} else if ok && s.SpecVersionInfo().Engine != "" && s.SpecVersionInfo().Engine != a.info.Engine.String() {
				w.fail("K-38: task %s runs on %s instead of its stored engine", t.ID, a.info.Engine)
			}
		}
	}
	for s := range st.SpecsBelow(core.Root) {
		if n := len(living[s.SpecID()]); n != s.InstanceCount() {
			w.fail("R5: %d tasks of %s live, wanted %d (%+v)", n, s.SpecID(), s.InstanceCount(), st.Counts(s.SpecID()))
			for i := range st.InstancesOf(s.SpecID()) {
				w.Failure += "\n    " + describeInstance(i)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(w.client.known)) {
		baselines := slices.Collect(maps.Values(w.client.withdrawn[id]))
		if read, want := readSpec(st.Spec(id)), w.client.known[id]; read != want && !slices.Contains(baselines, read) {
			w.fail("R1: %s is %+v, want the acknowledged %+v", id, read, want)
		}
	}
	j.checkReservations()
	j.checkFinalBindings(st)
	if w.jobs != nil {
		w.jobs.checkFinalState(st)
	}
	if l.inFlight == nil {
		j.checkStoredState(&st.View)
		if diff := w.durable.diff(st.DurableRows()); diff != "" {
			w.fail("I13: stored and held rows differ: %s", diff)
		}
	}
}

func describeInstance(i *core.Instance) string {
	out := string(i.ID) + " " + i.Goal.String() + " " + i.Condition.String() + " version " + i.Version.String() +
		" why " + i.KillReason
	if i.Agent != nil {
		out += " on " + i.Agent.ID
	}
	if i.Reservation != nil {
		out += " reserved"
	}
	return out
}

// checkReservations checks that the reservations on the agents match those of the instances (I6, E.1.13).
func (j *checker) checkReservations() {
	w, st := j.w, j.w.leader.m.State()
	held := map[string]bool{} // by agent ID and reservation ID; true while the reservation lacks an instance that it must have
	for _, m := range w.masters {
		for _, a := range m.agents {
			for _, r := range a.total {
				if id := reservationID(r); id != "" && !a.gone {
					held[a.info.ID+" "+id] = !j.isCorrupted(core.InstanceID(id))
				}
			}
		}
	}
	for i := range st.Instances() {
		if i.Reservation == nil {
			continue
		}
		if a := w.agent(i.Agent.ID); a.gone && (i.Reservation.IsUnused || len(i.Tasks) == 0) && i.Goal == core.GoalDecommissioned {
			continue // no task can report that the agent is gone, so the record remains
		}
		key := i.Agent.ID + " " + i.Reservation.ID
		if _, exists := held[key]; !exists {
			w.fail("I6: %s has a reservation on %s, but the agent does not", describeInstance(i), i.Agent.ID)
		}
		held[key] = false
	}
	for _, key := range slices.Sorted(maps.Keys(held)) {
		if held[key] {
			w.fail("I6: the reservation %s belongs to no instance", key)
		}
	}
}
