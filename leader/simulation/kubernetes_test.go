package simulation

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

// silenceMs is how long the API server may be unavailable before the adapter reports a lost connection (K-06).
const silenceMs = 75000

// apiServer makes a master behave like the Kubernetes adapter, which reports states instead of events. Updates are
// neither repeated nor acknowledged, and intermediate states may be skipped.
type apiServer struct {
	*master
	gaps    int  // number of faults that currently interrupt the watch
	stalled bool // writes are blocked
	writes  []func()

	rejectsUntil core.Timestamp // until then, admission control rejects all pods
}

func (k *apiServer) planFaults() {
	w := k.w
	w.scheduleRandomly(true, 4, func() { k.interruptWatch(w.rnd.Int64N(40000)) })
	w.scheduleRandomly(true, 1, k.startOutage)
	w.scheduleRandomly(true, 6, k.deleteAny)
	w.scheduleRandomly(true, 2, k.backUp)
	w.scheduleRandomly(true, 1, k.startRejecting)
}

// observe reports the latest state of a task unless the watch is interrupted. A disconnected server must reconcile
// later.
func (k *apiServer) observe(t *Task) {
	if k.gaps > 0 {
		return
	}

	u := t.pending[len(t.pending)-1]
	if len(t.pending) > 1 {
		k.w.Seen["states skipped"]++
	}

	t.masterState, t.pending = u.state, nil
	k.sendEvent(offers.StatusUpdate{TaskID: t.ID, AgentID: t.agent.info.ID, State: core.TaskState(u.state), Reason: u.reason,
		Healthy: t.reportedHealth(), Timestamp: u.at, IsDeleting: u.state == "TASK_KILLING"})
	if u.state == "TASK_KILLING" {
		k.w.Seen["deletions reported"]++
	}

	if !t.Alive() {
		k.forget(t)
	}
}

// interruptWatch interrupts the watch for ms milliseconds, and then resumes it with a full list.
func (k *apiServer) interruptWatch(ms int64) {
	k.w.tracef("the watch is silent for %d ms", ms)
	k.gaps++
	k.w.clock.after(ms, func() {
		k.gaps--
		for _, t := range k.allTasks() {
			k.flush(t)
		}
	})
}

// write runs do immediately, or when the API server is available again. This models the adapter's retries.
func (k *apiServer) write(do func()) {
	if k.stalled {
		k.writes = append(k.writes, do)
	} else {
		do()
	}
}

// startOutage makes the API server unavailable for a while. Pods keep running.
func (k *apiServer) startOutage() {
	ms := k.w.rnd.Int64N(silenceMs + 30000)
	k.interruptWatch(ms)
	k.stalled, k.down = true, true
	if ms > silenceMs {
		k.w.Seen["connections lost"]++
		k.w.clock.after(silenceMs, k.breakStream)
	}

	k.w.clock.after(ms, func() {
		k.stalled, k.down = false, false
		for _, do := range k.writes {
			do()
		}
		k.writes = nil
	})
}

// create creates the pod of a task, unless a random fault prevents it (K-01, K-16, K-18).
func (k *apiServer) create(t *Task) {
	w := k.w
	never := func(what string, ms int64, state, reason string) {
		w.Seen[what]++
		w.clock.after(ms, func() { k.update(t, state, reason, core.HealthUnknown) })
	}

	switch {
	case w.chance(true, 20):
		never("conflicts over room", 10000, "TASK_DROPPED", "INVALID_OFFERS")
	case w.chance(true, 30):
		never("names in use", 0, "TASK_DROPPED", "TASK_INVALID")
	case k.isRejecting() || w.chance(true, 30):
		never("refusals", 50, "TASK_FAILED", offers.LaunchFailed)
	default:
		k.scheduleLifecycle(t)
	}
}

// deleteAny simulates the deletion or eviction of a pod by a third party (K-05).
func (k *apiServer) deleteAny() {
	if all := k.allTasks(); len(all) > 0 {
		k.w.Seen["deletions by others"]++
		k.write(func() {
			k.kill(offers.Kill{TaskID: all[k.w.rnd.IntN(len(all))].ID})
		})
	}
}

// backUp records the running pods and restores them later. Kubelets then stop the pods that the backup lacks and
// restart the pods that it contains (K-06).
func (k *apiServer) backUp() {
	w, then := k.w, slices.DeleteFunc(k.allTasks(), func(t *Task) bool { return t.State != "TASK_RUNNING" })
	w.clock.after(w.rnd.Int64N(90000), func() {
		if !w.faults {
			return
		}

		w.tracef("Kubernetes is restored")
		k.interruptWatch(w.rnd.Int64N(20000))
		for _, t := range k.allTasks() {
			if t.agent.reachable() && !slices.Contains(then, t) {
				k.update(t, "TASK_KILLED", "", core.HealthUnknown)
			}
		}

		for _, old := range then {
			if k.tasks[old.ID] == nil && old.agent.reachable() {
				w.Seen["pods brought back"]++
				t := &Task{ID: old.ID, Name: old.Name, Version: old.Version, agent: old.agent, Launch: w.clock.now,
					masterState: "TASK_RUNNING", checked: old.checked, foreign: true}
				k.add(t)
				k.update(t, "TASK_RUNNING", "", core.HealthUnknown)
			}
		}
	})
}
