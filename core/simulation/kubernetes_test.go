package simulation

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

// silenceMs is how long the API server may be away until the adapter calls the connection lost (K-06).
const silenceMs = 75000

// apiServer makes a master Kubernetes as its adapter tells of it: by states and not by events, so that nothing is
// repeated or acknowledged, and what happened between two looks is never told.
type apiServer struct {
	*master
	gaps    int  // reasons for which the watch shows nothing at present
	stalled bool // it takes no writes
	writes  []func()
}

func (k *apiServer) planFaults() {
	w := k.w
	w.sometime(true, 4, func() { k.gap(w.rnd.Int64N(40000)) })
	w.sometime(true, 1, k.away)
	w.sometime(true, 6, k.deleteAny)
	w.sometime(true, 2, k.backUp)
}

// observe tells the last state of a task, if the watch shows it. A server that does not listen has to ask later.
func (k *apiServer) observe(t *Task) {
	if k.gaps > 0 {
		return
	}
	u := t.pending[len(t.pending)-1]
	if len(t.pending) > 1 {
		k.w.Seen["states skipped"]++
	}
	t.known, t.pending = u.state, nil
	k.tell(offers.StatusUpdate{TaskID: t.ID, AgentID: t.agent.info.ID, State: u.state, Reason: u.reason,
		Healthy: t.flag(), Timestamp: u.at})
	if !t.Alive() {
		k.forget(t)
	}
}

// gap is a watch that shows nothing for a while and begins again with a list.
func (k *apiServer) gap(ms int64) {
	k.w.note("the watch is silent for %d ms", ms)
	k.gaps++
	k.w.clock.after(ms, func() {
		k.gaps--
		for _, t := range k.allTasks() {
			k.flush(t)
		}
	})
}

// write does something now, or when the API server is back: the adapter tries again and again.
func (k *apiServer) write(do func()) {
	if k.stalled {
		k.writes = append(k.writes, do)
	} else {
		do()
	}
}

// away is an API server that neither shows nor takes anything, while pods run on.
func (k *apiServer) away() {
	ms := k.w.rnd.Int64N(silenceMs + 30000)
	k.gap(ms)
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

// create makes the pod of a task, unless something is in the way (K-01, K-16, K-18).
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
	case w.chance(true, 30):
		never("refusals", 50, "TASK_FAILED", offers.LaunchFailed)
	default:
		k.live(t)
	}
}

// deleteAny is somebody else deleting or evicting a pod (K-05).
func (k *apiServer) deleteAny() {
	if all := k.allTasks(); len(all) > 0 {
		k.w.Seen["deletions by others"]++
		k.write(func() { k.kill(offers.Kill{TaskID: all[k.w.rnd.IntN(len(all))].ID}) })
	}
}

// backUp notes which pods there are, and restores that later: kubelets end what the backup does not know, and start
// again what it brings back (K-06).
func (k *apiServer) backUp() {
	w, then := k.w, slices.DeleteFunc(k.allTasks(), func(t *Task) bool { return t.State != "TASK_RUNNING" })
	w.clock.after(w.rnd.Int64N(90000), func() {
		if !w.faults {
			return
		}
		w.note("Kubernetes is restored")
		k.gap(w.rnd.Int64N(20000))
		for _, t := range k.allTasks() {
			if t.agent.reachable() && !slices.Contains(then, t) {
				k.update(t, "TASK_KILLED", "", core.HealthUnknown)
			}
		}
		for _, old := range then {
			if k.tasks[old.ID] == nil && old.agent.reachable() {
				w.Seen["pods brought back"]++
				t := &Task{ID: old.ID, Name: old.Name, Version: old.Version, agent: old.agent, Launch: w.clock.now,
					known: "TASK_RUNNING", checked: old.checked, foreign: true}
				k.add(t)
				k.update(t, "TASK_RUNNING", "", core.HealthUnknown)
			}
		}
	})
}
