package machine

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// massLossWindowMs is the time window for detecting a mass loss. Instances count toward the same mass loss if they were
// lost within this window.
const massLossWindowMs = 60000

// lossTracker holds the instances of one engine that were lost recently and may still be running. An instance is
// removed in three cases: it becomes reachable again, the engine confirms that it is gone, or its goal is no longer
// Running.
type lossTracker struct {
	lost     map[core.TaskID]loss // by the task that lossKey returns
	agents   map[string]agentLoss // the agents of those instances, by ID
	baseline int                  // during a mass loss, the number of instances that were running before it
	accepted bool                 // set if an operator or the timeout has ended a mass loss since the last registration
}

// loss describes one lost instance.
type loss struct {
	instance core.InstanceID
	at       core.Timestamp
	running  int // number of instances that were running on the engine just before this loss
}

// agentLoss describes the first recent loss of an instance on one agent.
type agentLoss struct {
	at    core.Timestamp
	inUse int // number of the engine's agents that ran instances just before this loss
}

func (t *lossTracker) reset() {
	t.lost = make(map[core.TaskID]loss)
	t.agents = make(map[string]agentLoss)
}

// hasLostMostAgents reports whether instances were lost on more than half of the agents within massLossWindowMs. The
// number of instances alone is not enough, because one team can run most instances on one agent and then bring it down.
// The loss of a single agent is an ordinary failure, even if that agent ran every instance.
func (t *lossTracker) hasLostMostAgents(now core.Timestamp) bool {
	first := agentLoss{at: now}
	for id, l := range t.agents {
		if now >= l.at+massLossWindowMs {
			delete(t.agents, id)
			continue
		}

		// Among simultaneous losses, the first one has seen the most agents in use.
		isFirstOfMoment := l.at == first.at && l.inUse > first.inUse
		if l.at < first.at || isFirstOfMoment {
			first = l
		}
	}

	return len(t.agents) >= minFailedAgents && 2*len(t.agents) > first.inUse
}

// lossKey returns the task ID under which lossTracker records an instance. This is the ID of the instance's first task
// that has not terminated.
func lossKey(i *core.Instance) core.TaskID {
	for _, t := range i.Tasks {
		if !t.Condition.IsTerminal() {
			return t.ID
		}
	}
	return ""
}

func (m *Machine) inMassLoss(c *connection) bool { return m.state.MassLoss(c.engine) != nil }

// countsAsLoss reports whether losing the instance counts toward a mass loss.
func (m *Machine) countsAsLoss(i *core.Instance) bool {
	isDetectionEnabled := m.cfg.MassLossMin > 0 && m.cfg.SafeModeTimeoutMs > 0
	wasServing := i.ActiveSince != 0 && i.Goal == core.GoalRunning && !i.Spec.IsRun()

	return isDetectionEnabled && wasServing
}

// recordLoss records the loss of a running instance. An instance is lost if it becomes unreachable or if the master
// unexpectedly does not know its task. The engine enters safe mode if more than half of its instances, on more than
// half of its agents, were lost within massLossWindowMs.
func (m *Machine) recordLoss(c *connection, i *core.Instance) {
	tracker := &c.losses
	if _, known := tracker.lost[lossKey(i)]; known || !m.countsAsLoss(i) {
		return
	}

	// The count must be the one before this loss, but an unreachable instance has been subtracted already.
	running := m.state.RunningOn(c.engine)
	if i.Condition != core.Running {
		running++
	}
	tracker.lost[lossKey(i)] = loss{instance: i.ID, at: m.now, running: running}
	if l, known := tracker.agents[i.Agent.ID]; !known || m.now >= l.at+massLossWindowMs {
		tracker.agents[i.Agent.ID] = agentLoss{at: m.now, inUse: m.state.AgentsInUse(c.engine, i.Agent.ID)}
	}

	// This first comparison includes expired losses, and saves a pass over all losses in most cases.
	if m.inMassLoss(c) || !m.hasLostMostInstances(tracker, running) || !tracker.hasLostMostAgents(m.now) {
		return
	}

	tracker.expireLosses(m.now)
	if m.hasLostMostInstances(tracker, tracker.baseline) {
		m.state.PutMassLoss(&state.MassLoss{Engine: c.engine, At: m.now, Instances: len(tracker.lost)})
		m.publishSafeModes()
		m.reinstateLost(c)
	}
}

// hasLostMostInstances reports whether the lost instances reach Config.MassLossMin and exceed half of a total.
func (m *Machine) hasLostMostInstances(t *lossTracker, total int) bool {
	return len(t.lost) >= m.cfg.MassLossMin && 2*len(t.lost) > total
}

// expireLosses forgets the losses before the current window, and computes the baseline from the others.
func (t *lossTracker) expireLosses(now core.Timestamp) {
	t.baseline = 0
	for task, l := range t.lost {
		if now >= l.at+massLossWindowMs {
			delete(t.lost, task)
		} else {
			t.baseline = max(t.baseline, l.running)
		}
	}
}

// resolveLoss stops counting a task as lost once a status update shows that it is running or gone.
func (m *Machine) resolveLoss(c *connection, u offers.StatusUpdate) {
	if len(c.losses.lost) > 0 && conditionOf(u) != core.Unreachable && !m.state.IsUnconfirmed(u.TaskID) {
		m.forgetLoss(c, u.TaskID)
	}
}

// forgetLoss stops counting a task as lost. It ends the mass loss once at most half of the baseline's instances are
// still lost.
func (m *Machine) forgetLoss(c *connection, task core.TaskID) {
	tracker := &c.losses
	if _, known := tracker.lost[task]; !known {
		return
	}

	delete(tracker.lost, task)
	if len(tracker.lost) == 0 {
		clear(tracker.agents)
	}

	if m.inMassLoss(c) && 2*len(tracker.lost) <= tracker.baseline {
		m.state.RemoveMassLoss(c.engine)
		tracker.reset()
		m.publishSafeModes()
	}
}

// acceptLosses ends a mass loss although the instances have not returned. They are then replaced as usual.
func (m *Machine) acceptLosses(c *connection) {
	m.state.RemoveMassLoss(c.engine)
	c.losses.reset()
	c.losses.accepted = true
}

// restoreLossTrackers rebuilds the lossTrackers from the instances that a new leader has loaded.
func (m *Machine) restoreLossTrackers(loaded []*core.Instance) {
	for _, i := range loaded {
		if !i.Condition.IsUnreachable() || !m.countsAsLoss(i) {
			continue
		}

		// During a mass loss, the window is the one in which it was detected.
		c := m.connectionOf(i)
		windowEnd := m.now
		if massLoss := m.state.MassLoss(c.engine); massLoss != nil {
			windowEnd = min(windowEnd, massLoss.At)
		}

		if i.Since+massLossWindowMs > windowEnd {
			c.losses.lost[lossKey(i)] = loss{instance: i.ID, at: i.Since}
			c.losses.agents[i.Agent.ID] = agentLoss{at: max(i.Since, c.losses.agents[i.Agent.ID].at)}
		}
	}

	for _, c := range m.connections {
		m.restoreLossCounts(c)
		m.resumeMassLoss(c)
	}
	m.publishSafeModes()
}

// restoreLossCounts derives the numbers of instances and agents before the losses, which are not stored.
func (m *Machine) restoreLossCounts(c *connection) {
	tracker := &c.losses
	tracker.baseline = len(tracker.lost) // the mass loss ends when half of the lost instances have returned
	for task, l := range tracker.lost {
		l.running = m.state.RunningOn(c.engine) + len(tracker.lost)
		tracker.lost[task] = l
	}

	inUse := m.state.AgentsInUse(c.engine, slices.Collect(maps.Keys(tracker.agents))...)
	for id, l := range tracker.agents {
		tracker.agents[id] = agentLoss{at: l.at, inUse: inUse}
	}
}

// resumeMassLoss continues the stored mass loss of an engine in a new term, or ends it if no instance is lost anymore.
func (m *Machine) resumeMassLoss(c *connection) {
	massLoss := m.state.MassLoss(c.engine)
	if massLoss == nil {
		return
	}

	switch {
	case len(c.losses.lost) == 0:
		m.state.RemoveMassLoss(c.engine)
	case massLoss.At > m.now:
		// The previous leader's clock was ahead. Reset the start time, so that the timeout is not postponed.
		m.state.PutMassLoss(&state.MassLoss{Engine: c.engine, At: m.now, Instances: massLoss.Instances})
	}
}

// reinstateLost restores the instances that became UnreachableInactive before the mass loss was detected. It withdraws
// those of their replacements that have not been launched yet.
func (m *Machine) reinstateLost(c *connection) {
	bySpec := map[core.PathID][]*core.Instance{}
	for _, l := range c.losses.lost {
		i, stored := m.state.Instance(l.instance)
		if !stored { // The default unreachable strategy expunges an instance at once.
			i = m.limiter.expunged[l.instance].instance
		}
		if i != nil && i.Condition == core.UnreachableInactive {
			bySpec[i.Spec] = append(bySpec[i.Spec], i)
		}
	}

	// The losses come from a map, so both levels are sorted to keep the machine deterministic.
	for _, id := range slices.Sorted(maps.Keys(bySpec)) {
		if spec, ok := m.state.Spec(id); ok {
			slices.SortFunc(bySpec[id], func(a, b *core.Instance) int { return cmp.Compare(a.ID, b.ID) })
			m.reinstateInstances(spec, bySpec[id])
		}
	}
}

// reinstateInstances changes inactive instances of a spec back to Unreachable, up to the spec's instance count.
func (m *Machine) reinstateInstances(spec core.RunSpec, lost []*core.Instance) {
	missing := spec.InstanceCount()

	var replacements []*core.Instance
	for i := range m.state.InstancesOf(spec.SpecID()) {
		if i.Goal != core.GoalRunning || i.Condition == core.UnreachableInactive {
			continue
		}

		if i.IsDurable() {
			missing--
		} else {
			replacements = append(replacements, i)
		}
	}

	for _, i := range lost {
		if missing <= 0 || !spec.SpecVersionInfo().IsUpToDate(i.Version) {
			continue
		}

		missing--
		if len(replacements) > missing {
			m.setGoal(replacements[0], core.GoalDecommissioned, "Returned")
			replacements = replacements[1:]
		}
		m.reinstateInstance(i)
	}
}

// reinstateInstance stores an inactive or expunged instance as Unreachable, with the health that it last had.
func (m *Machine) reinstateInstance(i *core.Instance) {
	updated := i.Clone()
	updated.Condition = core.Unreachable
	for k := range updated.Tasks {
		if updated.Tasks[k].Condition == core.UnreachableInactive {
			updated.Tasks[k].Condition = core.Unreachable
		}
	}

	m.putInstance(updated)
	m.publishInstanceChanged(updated)
	m.armUnreachable(updated)

	if expunged := m.limiter.expunged[updated.ID]; expunged.healthKnown {
		m.state.SetLastAlive(updated.ID, expunged.alive)
	}
	delete(m.limiter.expunged, updated.ID)
}
