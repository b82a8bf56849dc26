package simulation

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// The keys of World.Seen for bound apps.
const (
	seenBoundLaunch = "bound launch"
	seenBoundKill   = "bound kill"
)

// targetIDs lists the apps to which other apps may be bound. Each of them may itself be bound to an earlier one. The last
// one is resident.
var targetIDs = []core.PathID{appID(0, 0), appID(0, 1), "/db"}

// bindRandomly binds two thirds of the apps to a random target.
func (c *client) bindRandomly(a *core.App) {
	targets := targetIDs
	if n := slices.Index(targetIDs, a.ID); n >= 0 {
		targets = targetIDs[:n]
	}

	delete(a.Labels, core.LabelBoundTo)
	if c.w.opt.Bindings && len(targets) > 0 && c.w.rnd.IntN(3) > 0 {
		a.Labels[core.LabelBoundTo] = string(targets[c.w.rnd.IntN(len(targets))])
	}
}

// restoreTargets creates or resumes every target that is missing or suspended, because the bound apps could not converge
// otherwise. It then calls resubmitAll.
func (c *client) restoreTargets() {
	l := c.w.leader
	if !l.isServing() {
		c.w.clock.after(5000, c.restoreTargets)
		return
	}

	areRestored := true
	for _, id := range targetIDs {
		if spec, exists := l.snap.Spec(id); exists && spec.InstanceCount() > 0 {
			continue
		}

		areRestored = false
		if id == "/db" {
			c.resident(l, true)
		} else {
			c.put(l, c.app(id, 1), true)
		}
	}

	if areRestored {
		c.resubmitAll()
	} else {
		c.w.clock.after(2000, c.restoreTargets)
	}
}

// findTarget returns the instance whose current task has the given ID, or nil if there is none.
func findTarget(v *state.View, task core.TaskID) *core.Instance {
	for i := range v.Instances() {
		if taskOf(i, task) != nil {
			return i
		}
	}
	return nil
}

// isTargetGone reports whether a task has terminated, is being killed or has been replaced as unreachable.
func isTargetGone(v *state.View, task core.TaskID) bool {
	i := findTarget(v, task)
	if i == nil || i.Goal != core.GoalRunning || i.KillReason != "" {
		return true
	}
	c := taskOf(i, task).Condition
	return c.IsTerminal() || c == core.UnreachableInactive || c == core.Killing
}

// checkBindings checks that each new launch of a bound app has an available target, and that every instance whose
// target task is gone is being killed once the machine has no work left.
func (j *checker) checkBindings(l *server) {
	if !j.w.opt.Bindings {
		return
	}

	now := l.m.State()
	for i := range now.Instances() {
		if !i.IsLaunched() {
			continue
		}

		old, _ := l.history.prev.Instance(i.ID)
		if i.Condition == core.Provisioned && (old == nil || taskOf(old, i.Tasks[0].ID) == nil) {
			j.checkBoundLaunch(l, i)
		}

		// A machine with pending work may not have reached this instance yet.
		isBeingKilled := i.KillReason != "" || i.Goal != core.GoalRunning
		needsTarget := i.BoundTo != "" && !isBeingKilled
		if needsTarget && !l.m.HasPendingWork() && isTargetGone(&now.View, i.BoundTo) {
			j.w.fail("instance %s is not being killed, although its target task %s is gone", i.ID, i.BoundTo)
		}
	}
}

func (j *checker) checkBoundLaunch(l *server, i *core.Instance) {
	now := l.m.State()
	spec, _ := now.SpecOf(i)
	want := core.PathID(spec.SpecLabels()[core.LabelBoundTo])
	if want == "" && i.BoundTo == "" {
		return
	}

	j.w.Seen[seenBoundLaunch]++
	target := findTarget(&now.View, i.BoundTo)
	if isTargetGone(&now.View, i.BoundTo) || target.Spec != want || !l.history.isHealthy(now, target) {
		j.w.fail("instance %s is bound to %q, want an available task of %q", i.ID, i.BoundTo, want)
	}
}

// isBoundKillJustified reports whether an instance's target task is gone.
func (j *checker) isBoundKillJustified(l *server, i *core.Instance) bool {
	j.w.Seen[seenBoundKill]++
	return i.BoundTo != "" && isTargetGone(&l.m.State().View, i.BoundTo)
}

// checkFinalBindings checks on the agents that no bound task has outlived its target task.
func (j *checker) checkFinalBindings(st *state.State) {
	isAlive := func(id core.TaskID) bool {
		t := j.w.task(id)
		return t != nil && t.Alive()
	}

	for i := range st.Instances() {
		hasBoundTask := i.BoundTo != "" && len(i.Tasks) > 0
		if hasBoundTask && isAlive(i.Tasks[0].ID) && !isAlive(i.BoundTo) {
			j.w.fail("task %s is alive, although its target task %s has terminated", i.Tasks[0].ID, i.BoundTo)
		}
	}
}
