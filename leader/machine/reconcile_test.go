package machine

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// A large reconciliation is spread over several batches, so that other events are handled in between (D-23). Each
// task is requested once, the implicit reconciliation comes last, and a new connection restarts the process.
func TestReconciliationInSteps(t *testing.T) {
	const tasks = 2*reconcileBatchSize + 500
	m, refs := deployOnSimulatedOffers(t, tasks)
	now := core.Timestamp(1_700_001_000_000)
	asked, all := map[core.TaskID]int{}, false
	settle := func(evs ...Input) *Batch {
		b := &Batch{}
		for _, ev := range evs {
			m.Step(now, ev, b)
		}
		m.Settle(now, b)
		n := 0
		for c := range b.AllCalls() {
			if r, ok := c.(offers.Reconcile); ok {
				if all = len(r.Tasks) == 0; len(r.Tasks) > tasksPerReconcileCall {
					t.Errorf("%d tasks in one call", len(r.Tasks))
				}
				for _, ref := range r.Tasks {
					asked[ref.TaskID]++
					n++
				}
			}
		}
		if n > reconcileBatchSize {
			t.Errorf("%d tasks in one batch", n)
		}
		return b
	}
	settle(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}})
	for len(asked) == 0 && m.HasPendingWork() {
		settle()
	}
	if len(asked) == 0 || len(asked) == tasks {
		t.Fatalf("%d tasks were reconciled in the first step, want some but not all", len(asked))
	}
	settle(EngineEvent{Event: offers.Disconnected{}})
	if m.HasPendingWork() {
		t.Error("HasPendingWork() = true without a connection, want false")
	}
	clear(asked)
	b := settle(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}},
		Request{ID: 9, Command: ResetDelay{Spec: "/web"}})
	if len(b.Replies) != 1 || len(asked) > 0 || !m.HasPendingWork() {
		t.Errorf("concurrent command: %d replies, %d tasks reconciled, pending work = %v; want 1, 0, true",
			len(b.Replies), len(asked),
			m.HasPendingWork())
	}
	steps := 1
	for ; m.HasPendingWork(); steps++ {
		settle()
	}
	if !all || len(asked) != tasks || steps < 5 {
		t.Errorf("reconciled %d of %d tasks in %d steps, then implicitly = %v; want all, 5+ steps, true",
			len(asked), tasks, steps, all)
	}
	for id, n := range asked {
		if n != 1 {
			t.Fatalf("%s was reconciled %d times, want 1", id, n)
		}
	}
	for _, r := range refs[:tasks-1] {
		settle(EngineEvent{Event: offers.StatusUpdate{TaskID: r.TaskID, AgentID: r.AgentID, State: "TASK_RUNNING",
			Reason: "RECONCILIATION", Timestamp: now}})
	}
	clear(asked)
	now += reconcileRetryMs
	for settle(Tick{}); m.HasPendingWork(); {
		settle()
	}
	if len(asked) != 1 || asked[refs[tasks-1].TaskID] != 1 {
		t.Errorf("%d tasks were reconciled again, want only the pending task", len(asked))
	}
}

// An unreachable task is reconciled twice a minute, in addition to the full reconciliation (D-18, D-23). When an agent
// is taken down for maintenance, the master sends TASK_LOST once and sends nothing when the agent returns.
func TestUnreachableTaskIsReconciled(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/a","unreachableStrategy":"disabled"}`)[0]
	task := r.get(id).Tasks[0].ID
	asks := func(b *Batch) (n int) {
		for _, c := range calls[offers.Reconcile](b) {
			if slices.Contains(c.Tasks, offers.TaskRef{TaskID: task, AgentID: "S-a"}) {
				n++
			}
		}
		return n
	}
	r.status(id, "TASK_RUNNING", reason("RECONCILIATION"))
	if n := asks(r.wait(5 * time.Minute)); n != 0 {
		t.Fatalf("a running task was reconciled %d times, want 0", n)
	}
	lost := func() {
		r.status(id, "TASK_LOST", reason("AGENT_REMOVED"),
			message("Agent a removed: Operator initiated 'Machine DOWN'"))
	}
	lost()
	for n := range 3 { // a response that the task is still unreachable changes nothing
		if asks(r.wait(2*time.Minute)) == 0 {
			t.Fatalf("the task was not reconciled after %d minutes", 2*n+2)
		}
		r.status(id, "TASK_UNREACHABLE", reason("RECONCILIATION"))
	}
	r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
	if c := r.get(id).Condition; c != core.Unknown {
		t.Errorf("a task unknown to the master leaves the instance %s", c)
	}
	if n := asks(r.wait(5 * time.Minute)); n != 0 {
		t.Errorf("a terminated task was reconciled %d times, want 0", n)
	}
}

// A new master without a registry reports a task as unknown until its agent reregisters (F15). Running tasks are
// reconciled again until the agents have had time to return, and only tasks that are still unknown then are replaced.
func TestUnknownToANewMaster(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/a","instances":2}`)
	r.subscribe()
	for _, id := range ids {
		b := r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
		if c := r.get(id).Condition; c != core.Running || len(eventTypes(b)) > 0 {
			t.Errorf("at once: %s, events %v", c, eventTypes(b))
		}
	}
	b := r.wait(reconcileRetryMs * time.Millisecond)
	asked := calls[offers.Reconcile](b)
	if len(asked) != 1 || len(asked[0].Tasks) != 2 {
		t.Fatalf("repeated reconciliation = %v, want one call with 2 tasks", asked)
	}
	r.status(ids[0], "TASK_RUNNING", reason("RECONCILIATION"))
	r.status(ids[1], "TASK_UNKNOWN", reason("RECONCILIATION"))
	r.wait(10 * time.Second)
	r.status(ids[1], "TASK_UNKNOWN", reason("RECONCILIATION"))
	if a, b := r.get(ids[0]).Condition, r.get(ids[1]).Condition; a != core.Running || b != core.Unknown {
		t.Errorf("after 15 seconds: %s, %s", a, b)
	}
}

// A terminated task that reappears after the engine is restored is killed, even while its instance waits for a
// relaunch. A duplicate of an old update kills nothing (K-06).
func TestReappearingTerminatedTaskIsKilled(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	r.status(id, "TASK_FAILED")
	repeated := r.status(id, "TASK_RUNNING")
	back := r.status(id, "TASK_RUNNING", func(u *offers.StatusUpdate) { u.UUID = nil })
	if len(kills(repeated)) != 0 || len(kills(back)) != 1 {
		t.Errorf("kills for a repetition: %v; for its return: %v", kills(repeated), kills(back))
	}
}
