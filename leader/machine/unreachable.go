package machine

import (
	"stadion/core"
	"stadion/core/ordered"
	"stadion/deployments"
)

const (
	overdueInitialDelayMs  = 30000
	overdueIntervalMs      = 5000
	reconcileUnreachableMs = 30000 // granularity of the times at which unreachable tasks are reconciled
)

// launchTracker holds the launches whose tasks are not running yet, so that overdue launches can be killed.
type launchTracker struct {
	stagedAt ordered.Map[core.InstanceID, core.Timestamp] // launch time of each instance
	overdue  int                                          // number of overdue launches at the last check
}

// armUnreachable sets the timer for an unreachable instance's next transition: becoming inactive or being expunged. It
// cancels the timer of an instance that is reachable.
func (m *Machine) armUnreachable(i *core.Instance) {
	if !i.Condition.IsUnreachable() {
		m.timers.cancel(timerUnreachable, string(i.ID))
		return
	}

	spec, ok := m.specFor(i)
	if !ok || !core.ReplacesUnreachable(spec) {
		return
	}

	since := i.UnreachableSince()
	strategy := spec.UnreachablePolicy()
	due := since.Add(ms(int64(strategy.InactiveAfterSeconds) * 1000))
	if i.Condition == core.UnreachableInactive {
		if i.Reservation != nil { // resident instances are never expunged for being unreachable
			return
		}
		due = since.Add(ms(int64(strategy.ExpungeAfterSeconds) * 1000))
	}

	m.timers.set(timerUnreachable, string(i.ID), due)
}

// nextUnreachableReconcileTime returns the next time at which to reconcile an unreachable instance, which is 30 to 60 s
// from now. The time is a multiple of reconcileUnreachableMs, so that one RECONCILE call covers many instances.
func (m *Machine) nextUnreachableReconcileTime() core.Timestamp {
	return (m.now/reconcileUnreachableMs + 2) * reconcileUnreachableMs
}

// mayAwaitGoneAgent reports whether an instance is unreachable, or waits for the agent on which its earlier tasks have left data.
func mayAwaitGoneAgent(i *core.Instance) bool {
	awaitsVolumes := i.Reservation != nil && len(i.Tasks) > 0 && i.IsScheduled()
	return awaitsVolumes || i.Condition.IsUnreachable()
}

// reconcileUnreachable requests the state of an instance's tasks while mayAwaitGoneAgent is true, and schedules the next request.
// The master reports tasks as lost only once. It sends no further update if the agent is taken down by an operator, is
// replaced by another agent, or returns without the task. In those cases, only a reconciliation reveals that the tasks
// are gone. This matters for a resident instance, which cannot be relaunched until its tasks are known to be gone.
func (m *Machine) reconcileUnreachable(id core.InstanceID) {
	i, ok := m.state.Instance(id)
	if !ok || !mayAwaitGoneAgent(i) {
		return
	}
	m.timers.set(timerReconcileUnreachable, string(id), m.nextUnreachableReconcileTime())

	c := m.connectionOf(i)
	if i.Agent == nil || !c.connected {
		return
	}

	for _, t := range i.Tasks {
		if !t.Condition.IsTerminal() || !i.IsLaunched() {
			ordered.Put(&c.reconciling.pending, t.ID, i.Agent.ID)
		}
	}
	c.reconciling.restartRequests()
}

// applyUnreachableStrategy applies the spec's unreachable strategy to an instance. Depending on how long the instance
// has been unreachable, it becomes inactive or is expunged.
func (m *Machine) applyUnreachableStrategy(i *core.Instance, spec core.RunSpec) {
	if !core.ReplacesUnreachable(spec) {
		return
	}

	// Safe mode suspends replacements, so check again later.
	c := m.connectionOf(i)
	isPartOfMassLoss := m.inMassLoss(c) && i.Goal == core.GoalRunning
	if c.master.unconfirmed || isPartOfMassLoss {
		m.timers.set(timerUnreachable, string(i.ID), m.now+confirmTimeoutMs)
		return
	}

	strategy := spec.UnreachablePolicy()
	elapsed := m.now.Sub(i.UnreachableSince())
	if elapsed < ms(int64(strategy.InactiveAfterSeconds)*1000) {
		m.armUnreachable(i)
		return
	}

	if i.Condition == core.Unreachable {
		// An instance that is being stopped gets no replacement, so the limit does not apply to it.
		if i.Goal == core.GoalRunning && !m.allowReplacement() {
			m.timers.set(timerUnreachable, string(i.ID), m.limiter.resetAt)
			return
		}
		i = m.markInactive(i)
	}

	if elapsed < ms(int64(strategy.ExpungeAfterSeconds)*1000) || i.Reservation != nil {
		m.armUnreachable(i)
		return
	}
	m.expungeUnreachable(i)
}

// markInactive stores an unreachable instance as UnreachableInactive, which lets it be replaced, and returns the new row.
func (m *Machine) markInactive(i *core.Instance) *core.Instance {
	inactive := i.Clone()
	inactive.Condition = core.UnreachableInactive
	inactive.Since = m.now
	for k := range inactive.Tasks {
		if inactive.Tasks[k].Condition == core.Unreachable {
			inactive.Tasks[k].Condition = core.UnreachableInactive
		}
	}

	m.putInstance(inactive)
	m.publishInstanceChanged(inactive)
	return inactive
}

// expungeUnreachable expunges an instance that has been unreachable for too long.
func (m *Machine) expungeUnreachable(i *core.Instance) {
	m.rememberExpunged(i)
	m.expunge(i)
	if m.isLostDuringUpgrade(i) {
		m.scheduleReplacement(i)
	}
}

// isLostDuringUpgrade reports whether the loss of an instance must be treated like a crash, so that an unfinished or stopped plain
// upgrade does not take its place. A running upgrade then decides whether it still needs the old version. A new instance that
// has never served is included, so that its loss does not erase the record of its launch.
func (m *Machine) isLostDuringUpgrade(i *core.Instance) bool {
	target, exists := m.state.Spec(i.Spec)
	if !exists || i.Goal != core.GoalRunning {
		return false
	}
	if m.state.Release(i.Spec) != nil {
		return false
	}

	isUpgrading := false
	if d, isHeld := m.state.HolderOf(i.Spec); isHeld {
		action, _ := d.CurrentActionOn(i.Spec)
		isUpgrading = action.Kind == core.ActionRestart
	}

	isOld := !target.SpecVersionInfo().IsUpToDate(i.Version)
	isProvenOld := isOld && i.WasAvailable
	isUnprovenNew := !isOld && !i.WasAvailable && isUpgrading
	if !isProvenOld && !isUnprovenNew {
		return false
	}

	// The replacement must fit beside the other instances.
	capacity := target.InstanceCount()
	if isUpgrading {
		_, capacity = deployments.UpgradeLimits(target)
	}
	return m.countOthers(i) < capacity
}

// hasLostItsPlace reports whether an instance has been replaced as inactive, so that its relaunch would exceed the maximum capacity.
func (m *Machine) hasLostItsPlace(i *core.Instance) bool {
	if i.Condition != core.UnreachableInactive || i.Reservation != nil {
		return false
	}

	target, exists := m.state.Spec(i.Spec)
	if !exists {
		return false
	}

	_, capacity := deployments.UpgradeLimits(target)
	return m.countOthers(i) >= capacity
}

// countOthers returns the number of the other instances of a spec that count toward its capacity.
func (m *Machine) countOthers(i *core.Instance) (n int) {
	for other := range m.state.InstancesOf(i.Spec) {
		isCounted := other.Goal == core.GoalRunning && other.Condition != core.UnreachableInactive
		if isCounted && other.ID != i.ID {
			n++
		}
	}
	return n
}

func (m *Machine) onUnreachableTimer(id core.InstanceID) {
	i, ok := m.state.Instance(id)
	if !ok || !i.Condition.IsUnreachable() {
		return
	}

	if spec, ok := m.specFor(i); ok {
		m.applyUnreachableStrategy(i, spec)
	}
}

// killOverdue kills the instances that have not started running in time. They are then relaunched.
func (m *Machine) killOverdue() {
	var overdue []core.InstanceID
	for id, since := range ordered.All(&m.launches.stagedAt) {
		if m.now >= since+core.Timestamp(min(m.cfg.LaunchConfirmMs, m.cfg.LaunchTimeoutMs)) {
			overdue = append(overdue, id)
		}
	}

	m.launches.overdue = 0
	for _, id := range overdue {
		i, ok := m.state.Instance(id)
		if !ok {
			ordered.Delete(&m.launches.stagedAt, id)
			continue
		}

		limit := m.cfg.LaunchTimeoutMs
		if i.Condition == core.Provisioned {
			limit = m.cfg.LaunchConfirmMs
		}

		// An unconfirmed master may belong to another cluster, which cannot report the task. The timeout of a postponed
		// launch starts only when the engine admits it.
		isLate := m.now >= i.Tasks[0].StagedAt+core.Timestamp(limit)
		if isLate && !m.connectionOf(i).master.unconfirmed && !isPostponed(i.Tasks[0]) {
			m.launches.overdue++
			m.killToRestart(i, core.KilledOverdue)
		}
	}

	m.timers.set(timerOverdue, "", m.now+overdueIntervalMs)
}
