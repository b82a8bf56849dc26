package explorer

import (
	"slices"

	"stadion/core"
	"stadion/leader/machine"
)

// defaultKillDelayMs is the default of --kill_delay. No scenario sets a delay of its own.
const defaultKillDelayMs = 5000

// readAnnouncements records the kills that the events of a batch announce.
func (r *run) readAnnouncements(published []core.Event) {
	for _, e := range published {
		switch body := e.Body.(type) {
		case core.InstanceStopping:
			if t := r.findTask(body.TaskIDs[0]); t != nil {
				t.beginToStop(r)
			}
		case *core.StatusUpdated:
			if t := r.findTask(body.TaskID); t != nil && body.TaskStatus == core.TaskKilling {
				t.isShownAsKilling = true
			}
		}
	}
}

// isDelayed reports whether the kill of a task waits for the kill delay.
func (t *task) isDelayed() bool { return t.isShownAsKilling && !t.isKilled }

// orderKills records that the user has deleted or suspended an app.
func (r *run) orderKills(a *app) {
	for _, t := range r.tasks {
		if t.app == a.id {
			r.requestedKills = append(r.requestedKills, t)
		}
	}
}

// killDelayedTask kills a task by name whose kill delay has already begun.
func (r *run) killDelayedTask() bool {
	n := slices.IndexFunc(r.tasks, (*task).isDelayed)
	if n < 0 {
		return false
	}

	id, _ := r.tasks[n].ids[0].Instance()
	r.requestedKills = append(r.requestedKills, r.tasks[n])
	r.mustSend(machine.KillInstances{IDs: []core.InstanceID{id}})
	return true
}

// deleteApp deletes the only app. Only a failover can follow it in a sequence.
func (r *run) deleteApp() bool {
	r.submit(core.Change{Remove: []core.PathID{r.db.id}, DestroyRequest: core.SpecDeleted})
	r.orderKills(r.db)
	r.apps = nil
	return true
}

// checkRecreation checks that a script can create a deleted app again after a short pause, without force.
func (r *run) checkRecreation() {
	if r.hasGateway() {
		r.runTicks(1) // The gateway took the first tick to acknowledge the kills.
	}

	ch := core.Change{Put: []core.RunSpec{r.definition(r.db.id, firstVersion, initialCount)}}
	if reply := r.send(machine.UpdateTree{Change: ch}); reply.Err != nil {
		r.fail("recreation-rejected", "%v", reply.Err)
	}
}

// checkRequestedKills checks that a deletion, a suspension and a kill by name wait for nothing but a gateway.
func (r *run) checkRequestedKills() {
	for _, t := range r.requestedKills {
		if !t.isKilled && !r.isStale && slices.Contains(r.tasks, t) {
			r.fail("delay-holds-request", "a task of %q still runs a tick after the user has stopped it", t.version)
		}
	}
}

// checkRejection checks that the kill delay was not the only reason for rejecting a change. It repeats the preceding events in
// another run, lets the delayed tasks terminate at once, and expects the same rejection there.
func (r *run) checkRejection(preceding []string, ch core.Change) {
	control := newRun(r.scenario)
	for n := range preceding {
		control.playEvent(preceding, n)
	}

	for _, t := range control.tasks {
		if t.isDelayed() {
			control.terminate(t, "TASK_KILLED")
		}
	}
	control.deliverEvents()

	// A deployment with another wave to run keeps its lock, even if that wave only stops tasks.
	if slices.ContainsFunc(control.tasks, (*task).isDelayed) {
		return
	}

	if reply := control.send(machine.UpdateTree{Change: ch}); reply.Err == nil {
		r.fail("delay-rejects-request", "the last request needed force only because of the kill delay")
	}
}
