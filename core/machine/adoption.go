package machine

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// runningLaunch holds the running tasks of one launch of an instance.
type runningLaunch struct {
	idParts core.TaskIDParts              // parsed ID of any one of the tasks
	tasks   map[string]offers.RunningTask // by container
}

// beginAdoption starts the adoption period at the first subscription after an import. It adopts the tasks that Marathon
// has launched since the import read Marathon's state, and records all other tasks as unknown tasks.
func (m *Machine) beginAdoption(c *connection, running []offers.RunningTask) {
	if c.engine != core.Mesos || !m.st.IsAdoptionPending() {
		return
	}
	m.st.SetAdoption(core.Adoption{Until: m.now + adoptionPeriodMs})
	alive := map[core.InstanceID]bool{} // instances whose imported tasks still run
	launches := map[core.InstanceID]*runningLaunch{}
	for _, t := range running {
		name, err := core.ParseTaskID(t.ID)
		// If the import listed this task as unknown, it told the operator that the task would keep running.
		_, reported := m.st.UnknownTask(t.ID)
		switch l := launches[name.Instance]; {
		case err != nil || reported:
		case m.hasTask(name.Instance, t.ID):
			alive[name.Instance] = true
		case l == nil || l.idParts.Incarnation < name.Incarnation:
			launches[name.Instance] = &runningLaunch{name, map[string]offers.RunningTask{name.Container: t}}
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
		alive[l.idParts.Instance] = m.adoptReplacement(l, alive)
	}
	for _, t := range running {
		if name, _ := core.ParseTaskID(t.ID); !m.hasTask(name.Instance, t.ID) {
			m.recordUnknownTask(t.ID, t.Agent.ID, t.Agent.Host)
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
// stops any surplus.
func (m *Machine) adoptReplacement(l *runningLaunch, alive map[core.InstanceID]bool) bool {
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
	replaced := m.findReplaceableInstance(spec.SpecID(), alive)
	_, isDeploying := m.st.DeploymentOf(spec.SpecID())
	if replaced == nil && !isDeploying || !m.adoptLaunch(i, l) {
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
func (m *Machine) findReplaceableInstance(spec core.PathID, alive map[core.InstanceID]bool) (waiting *core.Instance) {
	for i := range m.st.InstancesOf(spec) {
		switch {
		case alive[i.ID] || i.Goal != core.GoalRunning || i.Condition == core.UnreachableInactive:
		case i.IsScheduled():
			waiting = i
		case i.Condition != core.Unreachable:
			return i
		}
	}
	return waiting
}

// adoptLaunch replaces an instance's tasks with those of a newer launch. It returns false if the launch does not match
// the definition or if its host ports cannot be determined. The adopted tasks count as staging until Mesos reports
// their state.
func (m *Machine) adoptLaunch(i *core.Instance, l *runningLaunch) bool {
	spec, ok := m.specFor(i)
	containers := containerNames(spec)
	if !ok || len(containers) != len(l.tasks) || l.idParts.Incarnation <= lastIncarnation(i) {
		return false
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
		adopted.Agent = t.Agent
		adopted.Tasks = append(adopted.Tasks, core.Task{ID: t.ID, Container: container, Condition: core.Staging, StagedAt: m.now,
			HostPorts: ports[container]})
	}
	adopted.Condition, adopted.Since, adopted.Incarnation = core.Staging, m.now, max(l.idParts.Incarnation, i.Incarnation, 1)
	adopted.Healthy, adopted.ActiveSince, adopted.KillReason = core.HealthUnknown, 0, ""
	m.stopProbes(i)
	m.st.PutHealth(i.ID, nil)
	m.st.DropLastAlive(i.ID)
	for _, t := range i.Tasks {
		m.st.SetUnconfirmed(t.ID, false)
	}
	m.putInstance(adopted)
	m.markDirty(adopted.Spec)
	m.publishInstanceChanged(adopted)
	m.log(false, adopted.Spec, "adopted task %s, which Marathon launched after the import", adopted.Tasks[0].ID)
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
	if !m.isAdopting(c, u.TaskID) || i.Goal != core.GoalRunning || i.Agent == nil || i.Agent.ID != u.AgentID {
		return false
	}
	task := offers.RunningTask{ID: u.TaskID, Agent: i.Agent}
	if i.Reservation != nil && len(i.Tasks) == 1 {
		task.Allocated = nonZeroPorts(i.Tasks[0].HostPorts)
	}
	if !m.adoptLaunch(i, &runningLaunch{name, map[string]offers.RunningTask{name.Container: task}}) {
		return false
	}
	adopted, _ := m.st.Instance(i.ID)
	m.updateTask(c, adopted, 0, u, conditionOf(u))
	return true
}
