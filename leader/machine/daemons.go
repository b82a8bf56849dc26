package machine

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/fair"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/offers"
	"stadion/offers/queue"
)

const (
	// maxDaemons is the maximum number of daemons. The limit is needed because each daemon has an instance for every
	// agent and examines every offer.
	maxDaemons = 100
	// strayReportMs is how long the launches of daemons are delayed after a subscription, so that the engine can report
	// unknown tasks first.
	strayReportMs = 2000
	// agentReregisterMs is Mesos's default for how long an agent may take to register with a new master. The
	// reconciliation after a subscription misses the tasks of agents that register after the reconciliation, but within
	// this time.
	agentReregisterMs = 600000
	// instancesPerStrayCheckMs limits the rate of checks for unknown tasks. Each check makes the engine report all
	// tasks, so the interval between checks is at least one millisecond per instancesPerStrayCheckMs instances.
	instancesPerStrayCheckMs = 5
)

// registerDaemon records in the launch queue whether a spec is a daemon. A deleted daemon remains registered until its
// instances are gone, so that those instances are not relaunched on other agents in the meantime.
func (m *Machine) registerDaemon(spec core.RunSpec) {
	if core.IsDaemon(spec) {
		m.queue.AddDaemon(spec.SpecID())
	} else {
		m.queue.RemoveDaemon(spec.SpecID())
	}
}

// checkEarlierTasks handles a new daemon whose ID has been used before. Unknown tasks with that ID were not tracked
// until now and may still be running. The launch queue must therefore check for such tasks before it launches the
// daemon on a new agent.
func (m *Machine) checkEarlierTasks(id core.PathID) {
	if len(m.state.SpecVersions(id)) > 1 {
		m.queue.CheckNewAgents(id, m.now+agentReregisterMs)
	}
}

// restoreDaemons registers the daemons that a new leader has loaded, including deleted daemons that still have
// instances.
func (m *Machine) restoreDaemons() {
	for spec := range m.state.SpecsBelow(core.Root) {
		m.registerDaemon(spec)
	}

	for id := range m.state.AllCounts() {
		if _, exists := m.state.Spec(id); exists || id.IsRun() {
			continue
		}
		if versions := m.state.SpecVersions(id); len(versions) > 0 {
			m.registerDaemon(versions[len(versions)-1])
		}
	}
}

// checkDaemonLimit returns an error if an update adds a daemon and the number of daemons would then exceed maxDaemons,
// or the share of the given owner.
func (m *Machine) checkDaemonLimit(u *deployments.Update, owner core.Owner) error {
	added := 0
	for _, spec := range u.Specs {
		if old, _ := m.state.Spec(spec.SpecID()); core.IsDaemon(spec) && !core.IsDaemon(old) {
			added++
		}
	}
	if added == 0 {
		return nil
	}

	// Count the daemons that remain after the update, in the whole cluster and in the owner's scope.
	all := added
	own := added
	for _, id := range m.queue.Daemons() {
		old, _ := m.state.Spec(id)
		next, _ := u.Target.Spec(id)
		if core.IsDaemon(old) && core.IsDaemon(next) {
			all++
			if next.SpecVersionInfo().Owner.Scope == owner.Scope {
				own++
			}
		}
	}

	switch {
	case all > maxDaemons:
		return core.NewValidationError("/labels/"+core.LabelDaemon,
			fmt.Sprintf("the cluster would have %d daemons, more than the limit of %d; delete or combine daemons", all, maxDaemons))
	case owner.Scope != core.WholeTree && !fair.CanAcquire(maxDaemons, all-1, func() int { return own - 1 }):
		return core.NewValidationError("/labels/"+core.LabelDaemon, fmt.Sprintf("you would have %d daemons, and the rest of "+
			"the limit of %d is reserved for other users; delete or combine daemons", own, maxDaemons))
	}

	return nil
}

// updateDaemonTarget tells the launch queue which version of a daemon to launch on new agents, and charges the daemon's
// instances to the state budget. It does nothing if the spec is not a daemon.
func (m *Machine) updateDaemonTarget(id core.PathID) {
	if !m.queue.IsDaemon(id) {
		return
	}

	spec, exists := m.state.Spec(id)
	if exists {
		m.state.AccountDaemon(spec)
	}

	if d, isHeld := m.state.HolderOf(id); isHeld && core.IsEnabledDaemon(spec) && m.isDaemonVersionWithheld(d, spec) {
		spec = observed.Fallback(&m.state.View, id)
	}
	if !core.IsEnabledDaemon(spec) {
		spec = nil
	}

	m.queue.SetDaemonTarget(id, spec)
}

// isDaemonVersionWithheld reports whether a deployment must not bring its version of a daemon to new agents now.
func (m *Machine) isDaemonVersionWithheld(d *core.Deployment, spec core.RunSpec) bool {
	id := spec.SpecID()
	release := m.state.Release(id)
	isHeldByRelease := release != nil && release.State != core.ReleaseRolling
	if isHeldByRelease || hasLaterAction(d, id) {
		return true
	}

	if m.deploys.completedActions[d.ID][id] { // Nothing would replace a further instance of the previous version.
		return false
	}
	if action, _ := d.CurrentActionOn(id); action.Kind != core.ActionRestart || d.Kind.GoesBack() {
		return false
	}

	// If the new version has taken down an agent, it must not reach further agents while the upgrade is running.
	for i := range m.state.InstancesOf(id) {
		if i.Goal == core.GoalRunning && deployments.IsLostByUpgrade(spec, i) {
			return m.hasOldInstances(spec)
		}
	}

	return false
}

// hasOldInstances reports whether an upgrade to spec still has to replace an instance that is not lost.
func (m *Machine) hasOldInstances(spec core.RunSpec) bool {
	for i := range m.state.InstancesOf(spec.SpecID()) {
		if i.Goal == core.GoalRunning && !spec.SpecVersionInfo().IsUpToDate(i.Version) && !deployments.IsLost(i) {
			return true
		}
	}
	return false
}

// isKeptForUpgrade reports whether a lost instance of a daemon must not be deleted automatically. The instance is the
// only record that its agent uses the allowance of an upgrade, so it is kept while the upgrade can still affect other
// agents. The loss of a drained agent is expected and does not count.
func (m *Machine) isKeptForUpgrade(i *core.Instance) bool {
	if !m.queue.IsDaemon(i.Spec) || i.Goal != core.GoalRunning {
		return false
	}
	if !deployments.HasUsedAgent(i) || m.state.Drain(i.Agent.ID) != nil {
		return false
	}

	spec, exists := m.state.Spec(i.Spec)
	_, isHeld := m.state.HolderOf(i.Spec)
	if !exists || !isHeld {
		return false
	}

	if m.state.Release(i.Spec).NeedsPromotion() { // Canaries may wait for days while other agents come and go.
		return i.Version >= spec.SpecVersionInfo().LastConfigChangeAt
	}
	return m.hasOldInstances(spec)
}

// hasLaterAction reports whether a step after the current one acts on a spec.
func hasLaterAction(d *core.Deployment, id core.PathID) bool {
	return slices.ContainsFunc(d.Steps[d.CurrentStep:], func(s core.Step) bool {
		return slices.ContainsFunc(s.Actions, func(a core.Action) bool { return a.Spec == id })
	})
}

// completeDaemonView sets the fields of a daemon's SpecView that depend on the server's flags and connections.
func (m *Machine) completeDaemonView(v *deployments.SpecView) {
	c := m.connection(m.cfg.Offers.EngineOf(v.Target))
	if m.expectsOffers(c, v.Target.SpecRole()) {
		v.Daemon.DiscoverySince = max(v.Daemon.DiscoverySince, c.registeredAt)
	} else {
		v.Daemon.DiscoverySince = m.now
	}

	v.Daemon.AllowsAgent = m.agentFilterOf(v.Target)
}

// agentFilterOf returns a function that reports whether the constraints and the engine of a daemon allow an agent.
func (m *Machine) agentFilterOf(daemon core.RunSpec) func(*core.AgentInfo) bool {
	need := offers.Need{Spec: daemon, Instance: &core.Instance{Spec: daemon.SpecID()}}
	return func(agent *core.AgentInfo) bool {
		if need.Compiled == nil { // Compile on first use, because only upgrades call this function.
			need.Compiled = offers.Compile(&m.cfg.Offers, daemon)
			need.Counts = offers.NewCounts(need.Compiled, nil)
		}
		return need.AllowsAgent(agent, need.Instance)
	}
}

// expectsOffers reports whether the offers of an engine for a role can reach the launch queue.
func (m *Machine) expectsOffers(c *connection, role string) bool {
	return c.connected && !c.master.unconfirmed && !c.role(role).rejected
}

// checkDaemon is the scale check of a daemon. It stops the instances that violate the rule of one instance per agent.
func (m *Machine) checkDaemon(spec core.RunSpec) {
	id := spec.SpecID()
	v := m.specView(core.Action{Kind: core.ActionScale, Spec: id, Version: spec.SpecVersion()}, nil)
	m.stopInstances(id, deployments.CheckDaemon(v), "OverCapacity", false)
}

// replaceDaemonInstances adds a waiting instance of the target version on the agent of each old instance. The launch
// queue launches each replacement after the old instance on its agent has terminated.
func (m *Machine) replaceDaemonInstances(target core.RunSpec, old []*core.Instance) {
	for _, i := range old {
		replacement := planner{m}.NewDaemonInstance(target, i.Agent)
		replacement.KillReason = deployments.ReplacementReason(i)
		planner{m}.AddWaiting(replacement)
	}
}

// trackStrayTask records whether the task of a status update is a stray task. A stray task is a live task of a daemon
// that does not belong to the current launch of any instance. It typically appears when an agent returns after the
// task's instance was expunged.
func (m *Machine) trackStrayTask(c *connection, u offers.StatusUpdate) {
	id, ok := instanceOfTask(u.TaskID)
	if !ok {
		return
	}

	var spec core.PathID
	isCurrentTask := false
	if i, isKnown := m.state.Instance(id); isKnown {
		spec = i.Spec
		isCurrentTask = slices.ContainsFunc(i.Tasks, func(t core.Task) bool {
			return t.ID == u.TaskID && !t.Condition.IsTerminal()
		})
	} else {
		spec = id.Spec()
	}

	condition := conditionOf(u)
	isLive := isAlive(condition) || condition == core.Killing
	task := queue.StrayTask{TaskRef: offers.TaskRef{TaskID: u.TaskID, AgentID: u.AgentID}, Engine: c.engine}
	m.queue.SetStrayTask(spec, task, isLive && !isCurrentTask)
}

// instanceOfTask returns the instance that a task ID names, or false if the ID has no known form.
func instanceOfTask(task core.TaskID) (core.InstanceID, bool) {
	if id, ok := task.Instance(); ok {
		return id, true
	}

	// The ID may have the form of an old compatibility version.
	name, err := core.ParseTaskID(task)
	return name.Instance, err == nil
}

// sweepDaemons removes from the launch queue the agents that are gone and the deleted daemons that have no instances
// left. It also reconciles the stray tasks, because a kill or a terminal status update may have been lost.
func (m *Machine) sweepDaemons() {
	for _, task := range m.queue.StrayTasks() {
		if c := m.connection(task.Engine); c.connected {
			c.reconciling.pending.Set(task.TaskID, task.AgentID)
			c.reconciling.restartRequests()
		}
	}

	m.queue.ExpireDaemonAgents(func(i *core.Instance) bool { return m.expectsOffers(m.connectionOf(i), i.Role) })
	for _, id := range m.queue.Daemons() {
		if _, exists := m.state.Spec(id); !exists && m.state.Counts(id).Instances == 0 {
			m.queue.RemoveDaemon(id)
		}
	}
}

func (m planner) NewDaemonInstance(spec core.RunSpec, agent *core.AgentInfo) *core.Instance {
	return &core.Instance{
		ID:        core.NewInstanceIDFor(spec.SpecID(), false, m.newUUID(), m.state.CompatVersion()),
		Spec:      spec.SpecID(),
		Version:   spec.SpecVersion(),
		Role:      spec.SpecRole(),
		Goal:      core.GoalRunning,
		Condition: core.Scheduled,
		Since:     m.now,
		QueuedAt:  m.now,
		Agent:     agent,
	}
}

func (m planner) AddWaiting(i *core.Instance) {
	m.putInstance(i)
	m.publishInstanceChanged(i)
}

func (m planner) SharesAgent(i *core.Instance) bool {
	spec, isKnown := m.specFor(i)
	return isKnown && deployments.SharesAgentWithDaemon(spec)
}

func (m planner) DropWaiting(i *core.Instance) {
	if m.isKeptForUpgrade(i) {
		if marked := deployments.MarkAsLost(i); marked != i {
			m.putInstance(marked)
			m.batchLimit.RequestNextBatch()
		}
		return
	}

	m.stopInstance(i, "AgentExcluded", false)
	m.batchLimit.RequestNextBatch()
}

func (m planner) RequestUnknownTasks(i *core.Instance) core.Timestamp {
	c := m.connectionOf(i)
	if c.strayCheckAt < m.now {
		interval := max(strayReportMs, core.Timestamp(m.state.InstanceCount()/instancesPerStrayCheckMs))
		c.strayCheckAt = max(m.now, c.strayCheckAt+interval)
		m.timers.set(timerStrayCheck, string(c.engine), c.strayCheckAt)
	}

	return c.strayCheckAt + strayReportMs
}

func (m planner) Reconsider(spec core.PathID) {
	m.markDirty(spec)
	m.batchLimit.RequestNextBatch()
}
