package machine

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// runningLaunch holds the running tasks of one launch of an instance.
type runningLaunch struct {
	idParts core.TaskIDParts              // parsed ID of any one of the tasks
	tasks   map[string]offers.RunningTask // by container
	// isImported is set if Marathon started the launch just after an import, so the definition is known to be current.
	isImported bool
}

// beginAdoption starts the adoption period if the state may lack tasks of an engine. It adopts the tasks that were
// launched after the state was imported or saved, and records all other tasks as unknown tasks.
func (m *Machine) beginAdoption(c *connection, e offers.Subscribed) {
	isImport := c.engine == core.Mesos && m.st.IsAdoptionPending()
	isRolledBack := e.IsColdStart && slices.ContainsFunc(e.Running, m.isSignOfRollback)
	if !isImport && !e.IsUnfamiliar && !isRolledBack {
		return
	}
	if isImport || !m.st.IsAdoptionPending() {
		period := *cmp.Or(m.st.Adoption(), &core.Adoption{Until: m.now})
		isEmptyNamespace := c.engine != core.Mesos && e.Running != nil && len(e.Running) == 0
		if !isEmptyNamespace {
			period.Until = m.now + adoptionPeriodMs
		}
		period.MayLackApps = period.MayLackApps || c.engine == core.Mesos && !isImport
		m.st.SetAdoption(period)
	}
	m.keepOrphans(c)
	running := e.Running
	alive := map[core.InstanceID]bool{} // instances whose stored tasks still run
	launches := map[core.InstanceID]*runningLaunch{}
	for _, t := range running {
		name, err := core.ParseTaskID(t.ID)
		// If the import or restore listed this task as unknown, it told the operator that the task would keep running.
		_, reported := m.st.UnknownTask(t.ID)
		switch l := launches[name.Instance]; {
		case err != nil || reported || t.IsUnreachable:
		case m.hasTask(name.Instance, t.ID):
			alive[name.Instance] = true
		case name.Spec.IsRun(): // The run does not know this attempt.
		case l == nil || l.idParts.Incarnation < name.Incarnation:
			launches[name.Instance] = &runningLaunch{name, map[string]offers.RunningTask{name.Container: t}, isImport}
		case l.idParts.Incarnation == name.Incarnation:
			l.tasks[name.Container] = t
		}
	}
	// Adopt the new launches of known instances first. Otherwise, adoptReplacement could replace an instance that has a
	// running task.
	var replacements []*runningLaunch
	for _, id := range slices.Sorted(maps.Keys(launches)) {
		switch i, known := m.st.Instance(id); {
		case alive[id]:
		case known && i.Goal == core.GoalRunning:
			alive[id] = m.adoptLaunch(i, launches[id])
		default:
			replacements = append(replacements, launches[id])
		}
	}
	for _, l := range replacements {
		alive[l.idParts.Instance] = m.adoptReplacement(c, l, alive)
	}
	for _, t := range running {
		name, _ := core.ParseTaskID(t.ID)
		_, isExpunged := m.st.EndedTask(t.ID)
		if !m.hasTask(name.Instance, t.ID) && !isExpunged && (!isImport || !t.IsUnreachable) {
			m.recordUnknownTask(c, t.ID, t.Agent.ID, t.Agent.Host)
		}
	}
	if !isImport {
		m.skipUsedTaskNumbers(c, alive)
	}
}

// isSignOfRollback reports whether a task runs although the state has no record of its launch.
func (m *Machine) isSignOfRollback(t offers.RunningTask) bool {
	name, err := core.ParseTaskID(t.ID)
	if err != nil || t.IsUnreachable || m.cfg.UnreadableInstances[name.Instance] || !m.isNewerThanState(name) {
		return false
	}
	_, isExpunged := m.st.EndedTask(t.ID)
	_, isListed := m.st.UnknownTask(t.ID)
	return !isExpunged && !isListed
}

// isNewerThanState reports whether a task belongs to an unknown instance, or to a later launch than the stored one.
func (m *Machine) isNewerThanState(name core.TaskIDParts) bool {
	i, isKnown := m.st.Instance(name.Instance)
	return !isKnown || name.Incarnation > lastIncarnation(i)
}

// isJustAdopted reports whether a task has had no status update since adoptLaunch.
func isJustAdopted(t *core.Task) bool { return t.Condition == core.Staging && t.Status == nil }

// skipUsedTaskNumbers ensures that an instance without a running task does not repeat the ID of a launch that the state lacks.
func (m *Machine) skipUsedTaskNumbers(c *connection, alive map[core.InstanceID]bool) {
	for _, i := range slices.Collect(m.st.Instances()) {
		if !alive[i.ID] && len(i.Tasks) > 0 && !i.Spec.IsRun() && m.connectionOf(i) == c {
			m.continueAfterTask(core.TaskIDParts{Instance: i.ID, Incarnation: core.IncarnationAt(m.now)})
		}
	}
}

// hasTask reports whether a task belongs to the current launch of an instance.
func (m *Machine) hasTask(id core.InstanceID, task core.TaskID) bool {
	i, ok := m.st.Instance(id)
	return ok && slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return t.ID == task })
}

// adoptReplacement adopts a launch whose instance is unknown or stopped, and reports whether it succeeded. The adopted
// instance replaces another instance of the same spec that should be running but is not. This case arises because
// Marathon 1.7 and older replace a failed task with a new instance.
//
// A running deployment also launches instances that replace none, so its spec needs no such vacancy. The deployment
// stops any surplus. A deployment from a backup adopts no such launch, because it might kill it as a surplus.
func (m *Machine) adoptReplacement(c *connection, l *runningLaunch, alive map[core.InstanceID]bool) bool {
	spec, ok := m.st.Spec(l.idParts.Spec)
	if !ok {
		return false
	}
	i, known := m.st.Instance(l.idParts.Instance)
	switch {
	case known && i.Goal == core.GoalStopped && !i.IsOrphaned():
		i = i.Clone()
		i.Goal, i.Version = core.GoalRunning, spec.SpecVersion()
	case !known && !spec.IsResident(): // a new resident instance cannot be adopted, because its volumes are unknown
		i = &core.Instance{ID: l.idParts.Instance, Spec: spec.SpecID(), Pod: spec.IsPod(), Version: spec.SpecVersion(),
			Role: spec.SpecRole()}
	default:
		return false
	}
	replaced := m.findReplaceableInstance(c, spec.SpecID(), alive)
	_, isDeploying := m.st.DeploymentOf(spec.SpecID())
	if replaced == nil && !isDeploying || isDeploying && !l.isImported || !m.adoptLaunch(i, l) {
		return false
	}
	if replaced == nil {
		return true
	}
	if replaced.Reservation != nil {
		m.stopInstance(replaced, "Replaced", false)
	} else {
		m.discardInstance(replaced)
	}
	return true
}

// findReplaceableInstance returns an instance of a spec that should be running but is not, or nil if there is none. It
// prefers an instance whose task has disappeared to an instance that is waiting for an offer.
func (m *Machine) findReplaceableInstance(c *connection, spec core.PathID, alive map[core.InstanceID]bool) (waiting *core.Instance) {
	for i := range m.st.InstancesOf(spec) {
		switch {
		case alive[i.ID] || i.Goal != core.GoalRunning || i.Condition == core.UnreachableInactive:
		case i.IsScheduled():
			waiting = i
		case i.Condition != core.Unreachable && m.connectionOf(i) == c:
			return i
		}
	}
	return waiting
}

// adoptLaunch replaces an instance's tasks with those of a newer launch. It returns false if the launch does not match
// the definition or if its host ports cannot be determined. The adopted tasks count as staging until the engine reports
// their state.
func (m *Machine) adoptLaunch(i *core.Instance, l *runningLaunch) bool {
	spec, ok := m.specFor(i)
	containers := containerNames(spec)
	if !ok || len(containers) != len(l.tasks) || l.idParts.Incarnation <= lastIncarnation(i) {
		return false
	}
	if _, isBound := core.TargetOf(spec); isBound {
		return false // The target task is unknown, so the instance would be killed.
	}
	ports, ok := offers.RecoverHostPorts(spec, l.tasks)
	if !ok {
		return false
	}
	adopted := i.Clone()
	adopted.Tasks = nil
	for _, container := range containers {
		t, isRunning := l.tasks[container]
		if !isRunning || i.Reservation != nil && t.Agent.ID != i.Agent.ID {
			return false
		}
		if !l.isImported && t.DiffersFrom != nil && t.DiffersFrom(spec) {
			return false
		}
		adopted.Agent = t.Agent
		adopted.Tasks = append(adopted.Tasks, core.Task{ID: t.ID, Container: container, Condition: core.Staging, StagedAt: m.now,
			HostPorts: ports[container]})
	}
	adopted.Condition, adopted.Since, adopted.Incarnation = core.Staging, m.now, max(l.idParts.Incarnation, i.Incarnation, 1)
	adopted.ResetLaunch()
	m.stopProbes(i)
	m.st.PutHealth(i.ID, nil)
	m.st.DropLastAlive(i.ID)
	for _, t := range i.Tasks {
		m.st.SetUnconfirmed(t.ID, false)
	}
	m.putInstance(adopted)
	m.markDirty(adopted.Spec)
	m.publishInstanceChanged(adopted)
	m.log(false, adopted.Spec, "adopted task %s, which was launched after the state was imported or saved", adopted.Tasks[0].ID)
	return true
}

// lastIncarnation returns the incarnation in the IDs of an instance's tasks, or -1 if it has no tasks. It also returns
// -1 for a stopped pod, whose task IDs Marathon does not show. Any launch of such a pod therefore counts as newer.
func lastIncarnation(i *core.Instance) int {
	if len(i.Tasks) == 0 || i.Pod && !i.IsLaunched() {
		return -1
	}
	name, _ := core.ParseTaskID(i.Tasks[0].ID)
	return name.Incarnation
}

func containerNames(spec core.RunSpec) (names []string) {
	pod, isPod := spec.(*core.Pod)
	if !isPod {
		return []string{core.AppContainer}
	}
	for _, c := range pod.Containers {
		names = append(names, c.Name)
	}
	return names
}

// adoptFromStatus adopts a newer launch that was missing from the list of running tasks and is known only from a status
// update. A status update contains no ports, so the ports must be derived from the definition or the reservation.
// Adoption therefore succeeds only if the task has fixed ports or exactly one reserved port. The task must also be on
// the instance's previous agent.
func (m *Machine) adoptFromStatus(c *connection, i *core.Instance, name core.TaskIDParts, u offers.StatusUpdate) bool {
	if !m.isAdopting(c, u.TaskID) || i.Spec.IsRun() || i.Goal != core.GoalRunning || i.Agent == nil || i.Agent.ID != u.AgentID {
		return false
	}
	task := offers.RunningTask{ID: u.TaskID, Agent: i.Agent}
	if i.Reservation != nil && len(i.Tasks) == 1 {
		task.Allocated = nonZeroPorts(i.Tasks[0].HostPorts)
	}
	if !m.adoptLaunch(i, &runningLaunch{name, map[string]offers.RunningTask{name.Container: task}, false}) {
		return false
	}
	adopted, _ := m.st.Instance(i.ID)
	m.updateTask(c, adopted, 0, u, conditionOf(u))
	return true
}
