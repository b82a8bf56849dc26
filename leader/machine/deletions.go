package machine

import (
	"stadion/core"
	"stadion/deployments"
)

// replaceDeletedInstance replaces an instance as soon as the engine begins to delete its tasks, instead of relaunching
// the instance after it has terminated. It does nothing if the old and the new launch must not overlap.
func (m *Machine) replaceDeletedInstance(i *core.Instance, spec core.RunSpec) {
	target, isDefined := m.state.Spec(i.Spec)
	if i.Goal != core.GoalRunning || !isDefined || !deployments.MayOverlap(spec, target) {
		return
	}

	m.setGoal(i, core.GoalDecommissioned, i.KillReason)
	m.scheduleReplacement(i)
}

// needsKillReason reports whether Stadion has to kill an instance that has no kill reason yet. A deletion by another client stores
// none. If a restore of Kubernetes revives that instance, the next kill is Stadion's own.
func needsKillReason(i *core.Instance) bool {
	needsKill := i.Goal == core.GoalDecommissioned && !i.Condition.IsTerminalOrUnreachable() && !i.IsBeingDeleted()
	return needsKill && i.KillReason == ""
}

// scheduleReplacement queues an instance with a new ID, because an instance has only one launch at a time. The replacement
// keeps the version, the role and the launch count. It is therefore equivalent to a relaunch, and is allowed even while a
// deployment locks the spec.
func (m *Machine) scheduleReplacement(i *core.Instance) {
	replacement := &core.Instance{
		ID:           core.NewInstanceIDFor(i.Spec, i.Pod, m.newUUID(), m.state.CompatVersion()),
		Spec:         i.Spec,
		Pod:          i.Pod,
		Version:      i.Version,
		Role:         i.Role,
		Incarnation:  i.Incarnation,
		IsRelaunched: true,
		WasAvailable: i.WasAvailable,
		Goal:         core.GoalRunning,
		Condition:    core.Scheduled,
		Since:        m.now,
		QueuedAt:     m.now,
	}

	m.putInstance(replacement)
	m.publishInstanceChanged(replacement)
}
