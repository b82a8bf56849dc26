package queue

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

// DaemonPlanner is the part of Planner that maintains the instances of daemons.
type DaemonPlanner interface {
	// NewDaemonInstance returns a waiting instance of a daemon for an agent, without storing it.
	NewDaemonInstance(spec core.RunSpec, agent *core.AgentInfo) *core.Instance
	// AddWaiting stores a new waiting instance and passes it to UpdateInstance.
	AddWaiting(i *core.Instance)
	// SharesAgent reports whether a daemon may start on an agent while the instance runs there. This is possible only
	// for an instance from before the app became a daemon.
	SharesAgent(i *core.Instance) bool
	// DropWaiting deletes a waiting instance whose agent is gone or excluded, and passes it to RemoveInstance. It keeps
	// the instance if an upgrade still counts it.
	DropWaiting(i *core.Instance)
	// RequestUnknownTasks asks the engine of an instance's agent to report all of its tasks, including tasks that the
	// scheduler does not know. It returns the time by which the engine is expected to have reported them.
	RequestUnknownTasks(i *core.Instance) core.Timestamp
	// Reconsider asks the planner to reevaluate the deployment of a spec.
	Reconsider(spec core.PathID)
}

// daemon is the queue's index of one daemon app. Each instance of a daemon belongs to one agent, even while the
// instance waits for an offer, and it never takes part in the round robin. The stored instances therefore identify all
// known agents, and a new leader needs no separate list of agents.
type daemon struct {
	id     core.PathID
	target core.RunSpec // version to launch on agents that have no instance; nil to create no instances
	roles  []string     // roles of the waiting instances
	needs  map[core.Timestamp]*offers.Need

	byAgent   map[string][]core.InstanceID // omits launched instances that share their agent; see SharesAgent
	launching map[core.InstanceID]bool
	// waiting holds the waiting instances, each with the last time at which its agent was known to exist.
	waiting ordered.Map[core.InstanceID, core.Timestamp]
	// strays holds the daemon's live tasks that belong to no instance, by agent ID.
	strays ordered.Map[string, []StrayTask]

	// delayedUntil holds the earliest launch time of each instance that waits for Planner.RequestUnknownTasks.
	delayedUntil map[core.InstanceID]core.Timestamp

	notBefore   core.Timestamp // no launches until this time; see DelayDaemons
	checkUntil  core.Timestamp // new agents are checked for unknown tasks until this time; see DelayDaemons
	isThrottled bool           // a launch was skipped because of Config.DaemonLaunches
	warnedAt    core.Timestamp // when a matching problem was last logged
}

// StrayTask is a live task of a daemon that belongs to no instance.
type StrayTask struct {
	offers.TaskRef
	Engine core.Engine
}

// IsDaemon reports whether AddDaemon has been called for the spec, and RemoveDaemon has not.
func (q *Queue) IsDaemon(id core.PathID) bool {
	_, ok := q.daemons.Get(id)
	return ok
}

// DaemonCount returns the number of daemons.
func (q *Queue) DaemonCount() int { return q.daemons.Len() }

// Daemons returns the IDs of all daemons, in order.
func (q *Queue) Daemons() []core.PathID { return ordered.Keys(&q.daemons) }

// AddDaemon makes the queue treat a spec as a daemon. The queue creates no new instances for the daemon until
// SetDaemonTarget is called.
func (q *Queue) AddDaemon(id core.PathID) {
	if d, exists := q.daemons.Get(id); exists {
		d.target = nil
		return
	}

	if pending, ok := q.waiting.Get(id); ok {
		q.remove(pending)
	}
	q.DropStats(id)

	d := &daemon{
		id:           id,
		needs:        make(map[core.Timestamp]*offers.Need),
		byAgent:      make(map[string][]core.InstanceID),
		launching:    make(map[core.InstanceID]bool),
		delayedUntil: make(map[core.InstanceID]core.Timestamp),
	}
	q.daemons.Set(id, d)
	for i := range q.state.InstancesOf(id) {
		q.updateDaemonInstance(d, i)
	}
}

// RemoveDaemon returns the instances of a spec to the round robin. It has no effect if the spec is not a daemon.
func (q *Queue) RemoveDaemon(id core.PathID) {
	if _, existed := q.daemons.Delete(id); !existed {
		return
	}
	for i := range q.state.WaitingOf(id) {
		q.state.DropDaemonMisfit(i.ID)
		q.updateWaiting(nil, i)
	}
}

// SetDaemonTarget sets the version to launch on agents that have no instance of the daemon. If target is nil, the queue
// creates no new instances.
func (q *Queue) SetDaemonTarget(id core.PathID, target core.RunSpec) {
	if d, ok := q.daemons.Get(id); ok && d.target != target {
		d.target = target
		clear(d.needs)
		q.reviveDaemon(d)
	}
}

// DelayDaemons postpones the launches of all current daemons until notBefore. Until checkUntil, a daemon's first launch
// on a newly discovered agent also waits for Planner.RequestUnknownTasks, because the agent may still run an old task.
func (q *Queue) DelayDaemons(notBefore, checkUntil core.Timestamp) {
	for _, d := range ordered.Values(&q.daemons) {
		d.notBefore = notBefore
		d.checkUntil = checkUntil
	}
}

// CheckNewAgents makes one daemon wait for Planner.RequestUnknownTasks before its first launch on a newly discovered
// agent. This applies to the agents that are discovered before the given time.
func (q *Queue) CheckNewAgents(id core.PathID, until core.Timestamp) {
	if d, ok := q.daemons.Get(id); ok {
		d.checkUntil = max(d.checkUntil, until)
	}
}

// HasDaemonFor reports whether a daemon needs the offers of a role, to launch instances or to discover new agents.
func (q *Queue) HasDaemonFor(role string) (found bool) {
	q.daemons.Scan(func(_ core.PathID, d *daemon) bool {
		discoversAgents := d.target != nil && d.target.SpecRole() == role
		found = discoversAgents || slices.Contains(d.roles, role)
		return !found
	})
	return found
}

// reviveDaemon requests offers for the roles of a daemon.
func (q *Queue) reviveDaemon(d *daemon) {
	if d.target != nil {
		q.planner.Revive(d.target.SpecRole())
	}
	for _, role := range d.roles {
		q.planner.Revive(role)
	}
}

// reviveWaitingDaemons requests offers for the daemons that have waiting instances.
func (q *Queue) reviveWaitingDaemons() {
	for _, d := range ordered.Values(&q.daemons) {
		if d.waiting.Len() > 0 {
			q.reviveDaemon(d)
		}
	}
}

// updateDaemonInstance updates the index of a daemon after one of its instances was stored.
func (q *Queue) updateDaemonInstance(d *daemon, i *core.Instance) {
	if i.Agent == nil {
		return // The instance was created before the app became a daemon, and is about to be removed.
	}

	if i.IsLaunched() && q.planner.SharesAgent(i) {
		d.forgetAgentOf(i)
	} else if ids := d.byAgent[i.Agent.ID]; !slices.Contains(ids, i.ID) {
		d.byAgent[i.Agent.ID] = append(ids, i.ID)
	}

	q.setLaunching(d, i.ID, i.Condition.IsLaunching())
	if !i.IsScheduled() {
		q.stopWaiting(d, i.ID)
		return
	}

	if !slices.Contains(d.roles, i.Role) {
		d.roles = append(d.roles, i.Role)
	}
	_, wasWaiting := d.waiting.Set(i.ID, q.planner.Now())
	if !wasWaiting && len(i.Tasks) > 0 {
		q.reviveDaemon(d)
	}
}

// removeDaemonInstance updates the index of a daemon after one of its instances was deleted.
func (q *Queue) removeDaemonInstance(d *daemon, i *core.Instance) {
	if i.Agent == nil {
		return
	}

	d.forgetAgentOf(i)
	q.setLaunching(d, i.ID, false)
	q.stopWaiting(d, i.ID)
	q.reviveDaemon(d)
}

// forgetAgentOf removes an instance from d.byAgent.
func (d *daemon) forgetAgentOf(i *core.Instance) {
	d.byAgent[i.Agent.ID] = slices.DeleteFunc(d.byAgent[i.Agent.ID], func(id core.InstanceID) bool { return id == i.ID })
	if len(d.byAgent[i.Agent.ID]) == 0 {
		delete(d.byAgent, i.Agent.ID)
	}
}

// setLaunching records whether the launch of an instance is in progress. If a launch finishes and Config.DaemonLaunches
// has held back other launches, setLaunching requests offers again.
func (q *Queue) setLaunching(d *daemon, id core.InstanceID, isLaunching bool) {
	switch {
	case isLaunching:
		d.launching[id] = true
	case d.launching[id]:
		delete(d.launching, id)
		if d.isThrottled {
			d.isThrottled = false
			q.reviveDaemon(d)
		}
	}
}

func (q *Queue) stopWaiting(d *daemon, id core.InstanceID) {
	if _, wasWaiting := d.waiting.Delete(id); !wasWaiting {
		return
	}

	q.state.DropDaemonMisfit(id)
	delete(d.delayedUntil, id)
	if d.waiting.Len() == 0 {
		d.roles = nil
	}
}

// daemonInstanceOn returns the waiting instance of a daemon on an agent, or nil if there is none. It also reports
// whether a task of the daemon may be alive on that agent.
func (q *Queue) daemonInstanceOn(d *daemon, agentID string) (waiting *core.Instance, isOccupied bool) {
	_, isOccupied = d.strays.Get(agentID)
	for _, id := range d.byAgent[agentID] {
		i, ok := q.state.Instance(id)
		if !ok {
			continue
		}

		switch {
		case i.IsScheduled():
			waiting = i
		case i.IsLaunched():
			isOccupied = true
		}
	}
	return waiting, isOccupied
}

// IsAgentVacant reports whether a spec is a daemon that has neither an instance nor a task on an agent.
func (q *Queue) IsAgentVacant(id core.PathID, agentID string) bool {
	d, ok := q.daemons.Get(id)
	if !ok {
		return false
	}

	waiting, isOccupied := q.daemonInstanceOn(d, agentID)
	return waiting == nil && !isOccupied
}

// SetStrayTask records whether a task of a daemon is a stray task, which is alive but belongs to no instance. The
// daemon is not launched on the task's agent until the stray task has terminated.
func (q *Queue) SetStrayTask(id core.PathID, task StrayTask, isStray bool) {
	d, ok := q.daemons.Get(id)
	if !ok {
		return
	}

	tasks, _ := d.strays.Get(task.AgentID)
	n := slices.Index(tasks, task)
	wasStray := n >= 0
	if isStray == wasStray {
		return
	}

	switch {
	case isStray:
		d.strays.Set(task.AgentID, append(tasks, task))
	case len(tasks) > 1:
		d.strays.Set(task.AgentID, slices.Delete(tasks, n, n+1))
	default:
		d.strays.Delete(task.AgentID)
		q.reviveDaemon(d)
	}
}

// StrayTasks returns the stray tasks of all daemons.
func (q *Queue) StrayTasks() (all []StrayTask) {
	for _, d := range ordered.Values(&q.daemons) {
		all = append(all, slices.Concat(ordered.Values(&d.strays)...)...)
	}
	return all
}

// ExpireDaemonAgents deletes the waiting daemon instances whose agents seem to be gone. An agent seems to be gone if
// its next offer is overdue by agentSilenceMs. If the agent still exists, it gets a new instance when it sends its next
// offer. The timeout restarts whenever expectsOffers returns false for the instance.
func (q *Queue) ExpireDaemonAgents(expectsOffers func(*core.Instance) bool) {
	now := q.planner.Now()
	for d, i := range q.waitingDaemonInstances() {
		seenAt, _ := d.waiting.Get(i.ID)
		timeout := core.Timestamp(q.cfg.DeclineMs) + agentSilenceMs
		if i.Condition.IsLost() && seenAt <= i.QueuedAt { // The task probably disappeared together with its agent.
			timeout = agentSilenceMs
		}

		if _, isOccupied := q.daemonInstanceOn(d, i.Agent.ID); isOccupied || !expectsOffers(i) {
			d.waiting.Set(i.ID, now)
		} else if now >= seenAt+timeout && q.batchLimit.HasCapacity() {
			q.planner.DropWaiting(i)
		}
	}
}

// waitingDaemonInstances iterates over the waiting instances of all daemons. The caller may delete instances during the
// iteration.
func (q *Queue) waitingDaemonInstances() iter.Seq2[*daemon, *core.Instance] {
	return func(yield func(*daemon, *core.Instance) bool) {
		for _, d := range ordered.Values(&q.daemons) {
			for _, id := range ordered.Keys(&d.waiting) {
				if i, ok := q.state.Instance(id); ok && i.Agent != nil && !yield(d, i) {
					return
				}
			}
		}
	}
}

// recordMisfit publishes the resources that an offer lacks for the waiting instance of a daemon.
func (q *Queue) recordMisfit(need *offers.Need, held *heldOffer, reasons []offers.Reason) {
	i := need.Instance
	misfit := state.DaemonMisfit{Since: q.planner.Now(), LacksPorts: slices.Contains(reasons, offers.InsufficientPorts)}
	for _, s := range offers.Shortfalls(held.config, held.offer, held.free, need) {
		*misfit.Lacks.Field(scalarNames[s.Reason]) = s.Amount
	}

	if previous, isKnown := q.state.DaemonMisfit(i.ID); isKnown {
		misfit.Since = previous.Since
	} else {
		q.planner.Reconsider(i.Spec)
	}
	q.state.SetDaemonMisfit(i.ID, misfit)
}

// scalarNames maps the reason of an offers.Shortfall to the name of its resource.
var scalarNames = map[offers.Reason]string{
	offers.InsufficientCpus:   "cpus",
	offers.InsufficientMemory: "mem",
	offers.InsufficientDisk:   "disk",
	offers.InsufficientGpus:   "gpus",
}
