package machine

import (
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

// killQueue holds the instances whose tasks must be killed. An instance is queued because its goal is no longer
// Running, or because a client, a health check or a timeout requires a restart. Agents are served round-robin, so that
// an agent with many kills does not delay the others.
type killQueue struct {
	byAgent         ordered.Map[string, *ordered.Set[core.InstanceID]] // queued instances, by agent
	agents          map[core.InstanceID]string                         // agent of each queued instance
	lastServedAgent string                                             // agent that was served last
	delayed         map[core.InstanceID]bool                           // instances whose kill delay has not expired
	inFlight        ordered.Map[core.InstanceID, int]                  // number of attempts per instance
	// retrying holds the kills that have been sent more than once. They are still retried, but no longer count against
	// Config.MaxKillsInFlight.
	retrying ordered.Map[core.InstanceID, int]
	attempts int // total number of attempts in inFlight and retrying
}

func (q *killQueue) init() {
	q.agents = make(map[core.InstanceID]string)
	q.delayed = make(map[core.InstanceID]bool)
}

// add queues a kill unless one is already pending. It ignores an unreachable instance, which cannot be killed.
// Machine.indexInstance queues the kill again when the instance becomes reachable. If the instance has a kill delay,
// add ignores it too, but only as long as it is running.
func (q *killQueue) add(i *core.Instance) {
	if q.delayed[i.ID] && i.Condition == core.Running {
		return
	}
	delete(q.delayed, i.ID)

	if i.Condition.IsUnreachable() || q.isPending(i.ID) {
		return
	}

	agent := ""
	if i.Agent != nil {
		agent = i.Agent.ID
	}
	queued, ok := ordered.Get(&q.byAgent, agent)
	if !ok {
		queued = &ordered.Set[core.InstanceID]{}
		ordered.Put(&q.byAgent, agent, queued)
	}

	queued.Insert(i.ID)
	q.agents[i.ID] = agent
}

// next removes and returns the first instance of the next agent in round-robin order.
func (q *killQueue) next() (core.InstanceID, bool) {
	agent, found := "", false

	// The zero byte yields the smallest key after the agent that was served last.
	ordered.Ascend(&q.byAgent, q.lastServedAgent+"\x00", func(a string, _ *ordered.Set[core.InstanceID]) bool {
		agent, found = a, true
		return false
	})
	if !found { // The round is over, so start again with the first agent.
		agent, _, found = ordered.Min(&q.byAgent)
	}
	if !found {
		return "", false
	}

	queued, _ := ordered.Get(&q.byAgent, agent)
	id, _ := queued.Min()
	q.lastServedAgent = agent
	q.dequeue(id)

	return id, true
}

// dequeue removes an instance from its agent's queue.
func (q *killQueue) dequeue(id core.InstanceID) {
	agent, ok := q.agents[id]
	if !ok {
		return
	}

	delete(q.agents, id)

	queued, _ := ordered.Get(&q.byAgent, agent)
	queued.Delete(id)
	if queued.Len() == 0 {
		ordered.Delete(&q.byAgent, agent)
	}
}

// resendKills requeues the kills that were sent over an earlier connection.
func (m *Machine) resendKills(c *connection) {
	for _, q := range []*ordered.Map[core.InstanceID, int]{&c.kills.inFlight, &c.kills.retrying} {
		for _, id := range ordered.Keys(q) {
			c.kills.remove(id)
			m.state.DropPendingKill(id) // The agent may never have received the kill.
			m.timers.cancel(timerKillRetry, string(id))
			if i, ok := m.state.Instance(id); ok {
				c.kills.add(i)
			}
		}
	}
}

// remove removes an instance that no longer needs to be killed. It reports whether a kill had been sent.
func (q *killQueue) remove(id core.InstanceID) (wasSent bool) {
	q.dequeue(id)
	delete(q.delayed, id)

	attempts, wasInFlight := ordered.Delete(&q.inFlight, id)
	retries, wasRetrying := ordered.Delete(&q.retrying, id)
	q.attempts -= attempts + retries
	return wasInFlight || wasRetrying
}

// isPending reports whether a kill of the instance is delayed, is queued or has been sent.
func (q *killQueue) isPending(id core.InstanceID) bool {
	_, isQueued := q.agents[id]
	_, isInFlight := ordered.Get(&q.inFlight, id)
	_, isRetrying := ordered.Get(&q.retrying, id)

	return q.delayed[id] || isQueued || isInFlight || isRetrying
}

// killQueueOf returns the kill queue of the engine that an instance runs on.
func (m *Machine) killQueueOf(i *core.Instance) *killQueue { return &m.connectionOf(i).kills }

// clearKill removes an instance from the kill queues and reports whether a kill had been sent. It checks all engines,
// because the instance may no longer have an agent that identifies its engine.
func (m *Machine) clearKill(id core.InstanceID) (wasSent bool) {
	for _, c := range m.connections {
		wasSent = c.kills.remove(id) || wasSent
	}
	return wasSent
}

// canKill reports whether the engine is connected and its master is confirmed to belong to the right cluster.
func (c *connection) canKill() bool { return c.connected && !c.master.unconfirmed }

// settleKills sends queued kills until Config.MaxKillsInFlight kills are in flight.
func (m *Machine) settleKills(c *connection) {
	for c.canKill() && ordered.Len(&c.kills.inFlight) < m.cfg.MaxKillsInFlight {
		id, ok := c.kills.next()
		if !ok {
			return
		}

		i, ok := m.state.Instance(id)
		if !ok || !i.IsLaunched() {
			continue
		}

		ordered.Put(&c.kills.inFlight, id, 1)
		c.kills.attempts++
		m.sendKill(c, i)
	}
}

// sendKill sends a KILL call for each task that has not terminated, and sets the retry timer.
func (m *Machine) sendKill(c *connection, i *core.Instance) {
	for _, t := range i.Tasks {
		if t.Condition.IsTerminal() {
			continue
		}

		k := offers.Kill{TaskID: t.ID}
		if i.Agent != nil {
			k.AgentID = i.Agent.ID
		}
		m.call(c, k)
	}

	m.timers.set(timerKillRetry, string(i.ID), m.now.Add(ms(m.cfg.KillRetryMs)))
}

// retryKill repeats a kill that has had no effect. From then on, the kill no longer counts against
// Config.MaxKillsInFlight.
func (m *Machine) retryKill(id core.InstanceID) {
	i, known := m.state.Instance(id)
	if !known {
		return
	}

	c := m.connectionOf(i)
	n, ok := ordered.Delete(&c.kills.inFlight, id)
	if !ok {
		n, ok = ordered.Get(&c.kills.retrying, id)
	}
	if !ok {
		return
	}

	m.state.SetKillPending(id, m.now.Add(-ms(m.cfg.KillRetryMs)))
	ordered.Put(&c.kills.retrying, id, n+1)
	c.kills.attempts++
	if c.canKill() {
		m.sendKill(c, i)
		return
	}
	m.timers.set(timerKillRetry, string(id), m.now.Add(ms(m.cfg.KillRetryMs)))
}

// killToRestart kills the tasks of an instance without changing its goal, so that the instance is relaunched. An
// unreachable instance cannot be killed, so it is expunged instead unless it has a reservation. Its tasks are killed if
// they become reachable again.
func (m *Machine) killToRestart(i *core.Instance, reason string) {
	switch i.Condition {
	case core.Unknown, core.Unreachable, core.UnreachableInactive, core.Dropped, core.Gone:
		m.restartLostInstance(i, reason)
		return
	}
	if !i.IsLaunched() {
		return
	}

	// The goal stays Running, so only the stored reason lets the next leader resume the kill.
	if i.KillReason != reason {
		updated := i.Clone()
		updated.KillReason = reason
		m.putInstance(updated)
	}
	m.killQueueOf(i).add(i)
}

// restartLostInstance is killToRestart for an instance that is unreachable or that the engine has lost.
func (m *Machine) restartLostInstance(i *core.Instance, reason string) {
	hasRunningContainers := i.IsLaunched() && i.Condition.IsTerminal()
	if hasRunningContainers {
		m.killQueueOf(i).add(i)
		return
	}
	if i.Reservation != nil || i.Goal != core.GoalRunning {
		return
	}

	m.setGoal(i, core.GoalDecommissioned, reason)
	if updated, ok := m.state.Instance(i.ID); ok && updated.Condition.IsTerminalOrUnreachable() {
		m.expunge(updated)
	}
}

// Check returns a Conflict error if the command is a wipe that must not destroy the volumes of one of its instances.
func (cmd KillInstances) Check(v *state.View) error {
	for _, id := range cmd.IDs {
		i, exists := v.Instance(id)
		if !exists || !cmd.Wipe {
			continue
		}

		if err := CheckNoUnknownUser(v, i); err != nil {
			return err
		}
		if i.IsOrphaned() && (i.IsRetained() || !slices.Contains(cmd.Orphans, id)) {
			return core.Errorf(core.Conflict, "Nothing was wiped, because the volumes of %s are orphaned or retained. "+
				"To destroy them, use DELETE /v2/volumes/{id}.", id)
		}
	}

	return nil
}

// killInstances handles a KillInstances command.
func (m *Machine) killInstances(requestID uint64, cmd KillInstances) {
	if err := cmd.Check(&m.state.View); err != nil {
		m.reply(requestID, nil, err)
		return
	}

	wipe := pendingWipe{requestID: requestID, remaining: make(map[core.InstanceID]bool)}
	for _, id := range cmd.IDs {
		m.heldKills.hurryKill(id)

		i, ok := m.state.Instance(id)
		if !ok {
			continue
		}
		wipe.result.Instances = append(wipe.result.Instances, i)
		m.releases.recordRequestedKill(i)

		if !cmd.Wipe {
			m.killToRestart(i, core.KilledByUser)
		} else if isGone := m.wipeInstance(i); !isGone {
			wipe.remaining[id] = true
		}
	}

	if len(wipe.remaining) == 0 {
		m.reply(requestID, wipe.result, nil)
		return
	}
	m.pendingWipes = append(m.pendingWipes, wipe)
}

// wipeInstance stops an instance permanently and destroys its volumes. It reports whether the instance is gone already.
func (m *Machine) wipeInstance(i *core.Instance) (isGone bool) {
	m.volumes.chooseRivalOf(i)
	m.retire(i, core.InstanceWiped, "Wiped")
	current, exists := m.state.Instance(i.ID)
	if !exists {
		return true
	}

	// A task that is unreachable or on a disabled engine would never confirm the kill.
	isUnreachableWithoutVolumes := current.Reservation == nil && current.Condition.IsUnreachable()
	if isUnreachableWithoutVolumes || m.isOnDisabledEngine(current) {
		m.expunge(current)
		return true
	}

	return false
}

// pendingWipe is a delayed reply to a KillInstances command with Wipe. The reply is sent once every instance is
// expunged, terminated or unreachable.
type pendingWipe struct {
	requestID uint64
	remaining map[core.InstanceID]bool
	result    KillResult
}

// settleWipes replies to the wipe requests that are complete.
func (m *Machine) settleWipes() {
	stillPending := m.pendingWipes[:0]
	for _, w := range m.pendingWipes {
		for _, i := range w.result.Instances {
			current, exists := m.state.Instance(i.ID)
			if !exists || !current.IsLaunched() || current.Condition.IsUnreachable() {
				delete(w.remaining, i.ID)
			}
		}

		if len(w.remaining) == 0 {
			m.reply(w.requestID, w.result, nil)
			continue
		}
		stillPending = append(stillPending, w)
	}
	m.pendingWipes = stillPending
}
