package simulation

import (
	"math"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
)

const (
	seenDaemonTask  = "daemon tasks"
	seenDaemonLabel = "instances replaced by a daemon"
	seenLostAgent   = "agents lost to a daemon"
)

// asRandomDaemon turns some apps into daemons. The choice is made for every new definition, so apps also gain and lose
// the label while they run.
func (c *client) asRandomDaemon(a *core.App) {
	if c.w.opt.Daemons && c.w.rnd.IntN(3) == 0 {
		makeDaemon(a)
	}
}

func makeDaemon(a *core.App) {
	a.Labels[core.LabelDaemon] = "true"
	delete(a.Labels, core.LabelAutoscale)
	a.Instances = min(a.Instances, 1)
	a.RequirePorts = false // Another task could take a fixed port as its random port.
	a.PortDefinitions = []core.PortDefinition{{Protocol: "tcp", Name: a.PortDefinitions[0].Name}}
}

// takeDownAgent cuts off the agent of a fatal task until somebody reboots the agent.
func (m *master) takeDownAgent(t *Task) {
	w := m.w
	a := t.agent
	if !w.faults || !t.Alive() || !a.reachable() {
		return
	}
	w.tracef("task %s takes down agent %s", t.ID, a.info.ID)
	a.partitioned = true
	w.changed = true
	m.rescindAgentOffer(a)
	w.checker.checkLostAgent(t)
	w.clock.after(1000+w.rnd.Int64N(15_000), func() { m.markLost(a) })
	w.clock.after(60_000+w.rnd.Int64N(90_000), func() {
		m.update(t, "TASK_FAILED", "COMMAND_EXECUTOR_FAILED", core.HealthUnknown)
		m.reconnect(a)
	})
}

// checkLostAgent checks that the upgrade of a daemon takes down no more agents than it may upgrade at once (I17). It
// counts only the agents on which the upgrade has stopped a running instance. Other agents had no daemon to keep.
func (j *checker) checkLostAgent(t *Task) {
	w := j.w
	release := core.ConfigRefOf(t.spec)
	if !core.IsDaemon(t.spec) || t.agent.upgradedTo[t.Name.Spec] != release || slices.Contains(j.lostAgents[release], t.agent) {
		return
	}
	w.Seen[seenLostAgent]++
	j.lostAgents[release] = append(j.lostAgents[release], t.agent)
	agents := 0
	for _, a := range w.agents() {
		if a.info.Engine == t.agent.info.Engine {
			agents++
		}
	}
	allowance := 1 // a tenth of the agents, rounded up
	if minimum := float64(t.spec.UpgradePolicy().MinimumHealthCapacity); minimum < 1 {
		allowance = max(1, agents-int(math.Ceil(float64(agents)*minimum)))
	}
	unforgiven := slices.DeleteFunc(slices.Clone(j.lostAgents[release]), func(a *agent) bool { return a.isForgiven || a.wasDrained })
	if n := len(unforgiven); n > allowance {
		w.fail("I17 daemon: the release %q of %s has taken down %d agents, but may upgrade only %d at once", t.command,
			t.Name.Spec, n, allowance)
	}
}

// recordForgivenAgents records the agents whose loss no longer holds up an upgrade because of a person's command.
func (j *checker) recordForgivenAgents(l *server, cmd machine.Command) {
	switch c := cmd.(type) {
	case machine.BeginDrain:
		j.w.agent(c.Drain.AgentID).wasDrained = true
	case machine.KillInstances:
		for _, id := range c.IDs {
			if i, ok := l.m.State().Instance(id); ok && i.Agent != nil && j.w.agent(i.Agent.ID).partitioned {
				j.w.agent(i.Agent.ID).isForgiven = true
			}
		}
	}
}

// wipeLostDaemons wipes the instances that halt the upgrade of a daemon and whose agents will never return. Only a person
// can decide that the new version did not cause the loss.
func (c *client) wipeLostDaemons() {
	c.w.clock.after(20_000, c.wipeLostDaemons)
	l := c.w.leader
	if !l.isServing() {
		return
	}
	for i := range l.snap.Instances() {
		if i.Goal == core.GoalRunning && i.Agent != nil && c.w.agent(i.Agent.ID).gone &&
			core.IsDaemon(restartTarget(&l.snap.View, i.Spec)) {
			c.wipe(l, i)
		}
	}
}

// checkDaemonLabel checks that an app that becomes a daemon loses no healthy instance before an instance of the daemon is
// healthy (I17). An instance that cannot share its agent with the daemon is replaced like an older daemon.
func (j *checker) checkDaemonLabel(l *server, stopped *core.Instance) {
	now := l.m.State()
	target := restartTarget(&now.View, stopped.Spec)
	old, _ := now.SpecOf(stopped)
	if !core.IsEnabledDaemon(target) || core.IsDaemon(old) || isLimitedToTwo(old) {
		return
	}
	j.w.Seen[seenDaemonLabel]++
	for i := range now.InstancesOf(stopped.Spec) {
		if spec, _ := now.SpecOf(i); core.IsDaemon(spec) && l.history.isHealthy(now, i) {
			return
		}
	}
	j.w.fail("I17 label: %s is stopped before any instance of the daemon is healthy", stopped.ID)
}

// recordDaemonUpgrade records that an upgrade has stopped a running instance to make room for a version of a daemon.
func (j *checker) recordDaemonUpgrade(l *server, stopped *core.Instance) {
	target, _ := l.m.State().Spec(stopped.Spec)
	if !core.IsDaemon(target) {
		return
	}
	a := j.w.agent(stopped.Agent.ID)
	a.upgradedTo[stopped.Spec] = core.ConfigRefOf(target)
}

// checkDaemonLaunch checks that no agent runs two instances of one daemon. It is called for every launch.
func (j *checker) checkDaemonLaunch(t *Task) {
	if !j.w.opt.Daemons || !core.IsDaemon(t.spec) {
		return
	}
	// A daemon version may be relaunched anywhere once the label has been removed from the app.
	if l := j.w.leader; l.m != nil {
		if current, exists := l.m.State().Spec(t.Name.Spec); exists && !core.IsDaemon(current) {
			return
		}
	}
	j.w.Seen[seenDaemonTask]++
	for _, other := range t.agent.tasks {
		if other != t && other.Alive() && !other.foreign && other.Name.Spec == t.Name.Spec && core.IsDaemon(other.spec) {
			j.w.fail("agent %s runs both %s and %s", t.agent.info.ID, other.ID, t.ID)
		}
	}
}

// wantedTasks returns the number of tasks that a spec must have at the end. It counts the agents of a daemon itself,
// without relying on the scheduler's knowledge of them.
func (w *World) wantedTasks(spec core.RunSpec) (n int) {
	if !core.IsDaemon(spec) || spec.InstanceCount() == 0 {
		return spec.InstanceCount()
	}
	for _, a := range w.agents() {
		if !a.gone && !a.abandoned && a.info.Engine == engineOf(spec) {
			n++
		}
	}
	return n
}

// involvesDaemon reports whether a spec is a daemon in one of the views, is being upgraded from one, or has an instance
// that was one. The limits of an ordinary upgrade do not apply to such a spec.
func involvesDaemon(id core.PathID, views ...*state.View) bool {
	return slices.ContainsFunc(views, func(v *state.View) bool {
		spec, _ := v.Spec(id)
		found := core.IsDaemon(spec)
		if d, isLocked := v.DeploymentOf(id); isLocked {
			change, _ := d.ChangeOf(id)
			spec, _ = v.SpecAt(id, change.From)
			found = found || core.IsDaemon(spec)
		}
		for i := range v.InstancesOf(id) {
			spec, _ = v.SpecOf(i)
			found = found || core.IsDaemon(spec)
		}
		return found
	})
}

// addFilter records that a role has declined the agent's resources for a number of seconds.
func (a *agent) addFilter(role string, now core.Timestamp, seconds float64) {
	if a.filteredUntil == nil {
		a.filteredUntil = map[string]core.Timestamp{}
	}
	a.filteredUntil[role] = now + core.Timestamp(seconds*1000)
}
