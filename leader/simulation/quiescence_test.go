package simulation

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// checkFinalState checks the final state of the world after the faults have stopped and the quiet period has passed.
func (j *checker) checkFinalState() {
	w := j.w
	l := w.leader
	if w.Failure != "" {
		return
	}

	isConnected := l.isServing() && len(l.streams) >= len(w.masters)
	isRetryingCommit := l.inFlight != nil && l.tries > 0
	if !isConnected || isRetryingCommit {
		w.fail("R9: the server did not recover")
		return
	}

	st := l.m.State()
	for _, mode := range st.SafeModes() {
		w.fail("F16: safe mode waits for an operator: %+v", mode)
	}
	for d := range st.Deployments() {
		j.failUnfinishedDeployment(st, d)
		return
	}

	j.checkFinalCounts(st, j.checkFinalTasks(st))
	j.checkAcknowledgedSpecs(st)
	j.checkReservations()
	j.checkFinalSizes(st)
	j.checkFinalBindings(st)
	if w.jobs != nil {
		w.jobs.checkFinalState(st)
	}

	// While a batch is in flight, the state is ahead of the store.
	if l.inFlight == nil {
		j.checkStoredState(&st.View)
		if diff := w.durable.diff(st.DurableRows()); diff != "" {
			w.fail("I13: stored and held rows differ: %s", diff)
		}
	}
}

// failUnfinishedDeployment reports a deployment that is still running, with the instances of its current step.
func (j *checker) failUnfinishedDeployment(st *state.State, d *core.Deployment) {
	stall, _ := st.Stall(d.ID)
	j.w.fail("R9, I11: deployment %s does not end: %+v, step %d of %v", d.ID, stall, d.CurrentStep, d.Steps)
	for _, a := range d.CurrentActions() {
		j.addInstancesToFailure(st, a.Spec)
	}
}

func (j *checker) addInstancesToFailure(st *state.State, id core.PathID) {
	for i := range st.InstancesOf(id) {
		j.w.Failure += "\n    " + describeInstance(i)
	}
}

// checkFinalTasks checks the agents and their tasks. It returns the instances that have a live task, by spec.
func (j *checker) checkFinalTasks(st *state.State) map[core.PathID]map[core.InstanceID]bool {
	w := j.w
	living := map[core.PathID]map[core.InstanceID]bool{}
	for _, a := range w.agents() {
		if a.abandoned {
			continue
		}

		isDisconnected := a.partitioned || a.lost || a.recovering
		if isDisconnected && !a.gone {
			w.fail("agent %s did not recover", a.info.ID)
		}

		for _, t := range a.tasks {
			if len(t.pending) > 0 && w.clock.now > t.pending[0].at+3*repeatMs {
				w.fail("I9: %s of %s is never acknowledged", t.pending[0].state, t.ID)
			}

			// The scheduler neither counts nor kills the task of an unreadable row (F14).
			if !t.Alive() || j.isCorrupted(t.Name.Instance) {
				continue
			}

			if living[t.Name.Spec] == nil {
				living[t.Name.Spec] = map[core.InstanceID]bool{}
			}
			living[t.Name.Spec][t.Name.Instance] = true
			j.checkLiveTask(st, a, t)
		}
	}
	return living
}

// checkLiveTask checks that a task belongs to an instance, and runs the current definition on the right engine.
func (j *checker) checkLiveTask(st *state.State, a *agent, t *Task) {
	i, isKnown := st.Instance(t.Name.Instance)
	if !isKnown || taskOf(i, t.ID) == nil {
		j.w.fail("R4: task %s is an orphan", t.ID)
		return
	}

	// No deployment upgrades the run of a job.
	s, isDefined := st.Spec(t.Name.Spec)
	if !i.Spec.IsRun() && (!isDefined || !runsConfig(&st.View, i, s)) {
		j.w.fail("D-58: task %s runs an old configuration %s", t.ID, t.Version)
		return
	}

	hasStoredEngine := isDefined && s.SpecVersionInfo().Engine != ""
	if hasStoredEngine && s.SpecVersionInfo().Engine != a.info.Engine.String() {
		j.w.fail("K-38: task %s runs on %s instead of its stored engine", t.ID, a.info.Engine)
	}
}

// checkFinalCounts checks that every spec has exactly the desired number of live instances (R5).
func (j *checker) checkFinalCounts(st *state.State, living map[core.PathID]map[core.InstanceID]bool) {
	for s := range st.SpecsBelow(core.Root) {
		if n := len(living[s.SpecID()]); n != s.InstanceCount() {
			j.w.fail("R5: %d tasks of %s live, wanted %d (%+v)", n, s.SpecID(), s.InstanceCount(), st.Counts(s.SpecID()))
			j.addInstancesToFailure(st, s.SpecID())
		}
	}
}

// checkAcknowledgedSpecs checks that no acknowledged change was lost (R1).
func (j *checker) checkAcknowledgedSpecs(st *state.State) {
	c := j.w.client
	for _, id := range slices.Sorted(maps.Keys(c.known)) {
		// A request for a dependency may have withdrawn a waiting release of this spec.
		baselines := slices.Collect(maps.Values(c.withdrawn[id]))
		if read, want := readSpec(st.Spec(id)), c.known[id]; read != want && !slices.Contains(baselines, read) {
			j.w.fail("R1: %s is %+v, want the acknowledged %+v", id, read, want)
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

// checkReservations checks that the reservations on the agents match those of the instances (I6).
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

		// Only the update of a task can report that an agent is gone, so the record of an instance without tasks remains.
		hasNoTask := i.Reservation.IsUnused || len(i.Tasks) == 0
		if w.agent(i.Agent.ID).gone && hasNoTask && i.Goal == core.GoalDecommissioned {
			continue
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
