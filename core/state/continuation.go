package state

import (
	"slices"

	"stadion/core"
)

// ContinueAfterRestore prepares a state that was read from a backup or imported from Marathon to replace the current
// state, which is empty if it has been lost. It adopts the running tasks whose definition is unchanged, and it ensures
// that no task ID is launched a second time. The changes are recorded for Flush.
func (s *State) ContinueAfterRestore(current *View, now core.Timestamp) {
	for _, spec := range slices.Collect(s.SpecsBelow(core.Root)) {
		s.adoptInstances(spec, current)
	}
	s.listUnknownTasks(current, now)
	s.keepScheduleProgress(current, now)
	// The current state cannot say which numbers were used, because it may be lost or outdated too. It only protects
	// against a clock that is behind the clock of an earlier restore.
	last := max(core.IncarnationAt(now), s.highestIncarnation(), current.highestIncarnation())
	for _, i := range slices.Collect(s.Instances()) {
		skipped := i.Clone()
		skipped.Incarnation = last
		s.PutInstance(skipped)
	}
	for _, r := range slices.Collect(s.LiveRunsBelow(core.Root)) {
		if r.Instance != "" {
			skipped := *r
			skipped.Launches = last
			s.PutRun(&skipped)
		}
	}
}

// keepScheduleProgress prevents restored jobs from repeating the scheduled times that the current state has handled.
func (s *State) keepScheduleProgress(current *View, now core.Timestamp) {
	for _, restored := range slices.Collect(s.Jobs("")) {
		e, exists := current.Job(restored.Key)
		if !exists || restored.Schedule == nil || e.Schedule == nil || e.State.HandledUntil <= restored.State.HandledUntil {
			continue
		}
		st := restored.State
		st.HandledUntil = max(st.HandledUntil, min(e.State.HandledUntil, now))
		if e.Schedule.Timing == restored.Schedule.Timing {
			st.ScheduledRuns = max(st.ScheduledRuns, e.State.ScheduledRuns)
		}
		s.PutJobState(restored.Key, st)
	}
}

// listUnknownTasks records the current tasks that were not adopted, so that they keep running until an operator kills them.
// A backup's requests to kill unknown tasks remain valid, because task IDs are never reused.
func (s *State) listUnknownTasks(current *View, now core.Timestamp) {
	isSameFramework := func(e core.Engine) bool { return current.Connection(e).FrameworkID == s.Connection(e).FrameworkID }
	for t := range current.UnknownTasks() {
		if isSameFramework(t.Engine) && !s.hasLiveTask(t.ID) {
			s.PutUnknownTask(*t)
		}
	}
	for i := range current.Instances() {
		for _, t := range i.Tasks {
			if i.IsLaunched() && !t.Condition.IsTerminal() && isSameFramework(i.Agent.Engine) && !s.hasLiveTask(t.ID) {
				s.PutUnknownTask(core.UnknownTask{ID: t.ID, Spec: i.Spec, Engine: i.Agent.Engine, AgentID: i.Agent.ID,
					Host: i.Agent.Host, Since: now, KillRequested: i.Goal != core.GoalRunning})
			}
		}
	}
}

// hasLiveTask reports whether a task belongs to an instance and has not terminated.
func (v *View) hasLiveTask(task core.TaskID) bool {
	name, _ := core.ParseTaskID(task)
	i, ok := v.Instance(name.Instance)
	return ok && slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return t.ID == task && !t.Condition.IsTerminal() })
}

func (v *View) highestIncarnation() (highest int) {
	for i := range v.Instances() {
		highest = max(highest, i.Incarnation)
	}
	return highest
}

// adoptInstances takes over those launches of a spec that began after the backup and run a restored configuration.
// It never raises the number of instances above that of the backup or the spec.
func (s *State) adoptInstances(spec core.RunSpec, current *View) {
	var added []*core.Instance
	isAlive := map[core.InstanceID]bool{}
	for i := range current.InstancesOf(spec.SpecID()) {
		if !i.IsLaunched() || i.Condition.IsTerminal() || i.Goal != core.GoalRunning ||
			current.Connection(i.Agent.Engine).FrameworkID != s.Connection(i.Agent.Engine).FrameworkID {
			continue
		}
		restored, isRestored := s.Instance(i.ID)
		switch {
		case !isRestored:
			// A new instance with volumes is left to the rules for orphaned volumes.
			if i.Reservation == nil && current.runsConfigOf(i, spec) {
				added = append(added, i)
			}
		case restored.Goal != core.GoalRunning:
		case len(restored.Tasks) > 0 && restored.Tasks[0].ID == i.Tasks[0].ID:
			s.keepPassedChecks(restored, i, current)
			isAlive[i.ID] = true
		default:
			restoredSpec, _ := s.SpecOf(restored)
			if current.runsConfigOf(i, restoredSpec) {
				s.adoptInstance(i, restored.Version, current)
				isAlive[i.ID] = true
			}
		}
	}
	if len(added) == 0 {
		return
	}
	// An added instance takes the place of a dead one with the same version, so that a restored deployment or canary
	// continues with the same numbers of old and new instances.
	var dead []*core.Instance
	vacancies := spec.InstanceCount()
	for i := range s.InstancesOf(spec.SpecID()) {
		if i.Goal != core.GoalRunning {
			continue
		}
		vacancies--
		if !isAlive[i.ID] && i.Reservation == nil && spec.SpecVersionInfo().IsUpToDate(i.Version) {
			dead = append(dead, i)
		}
	}
	if _, isDeploying := s.DeploymentOf(spec.SpecID()); isDeploying || core.IsDaemon(spec) {
		vacancies = 0
	}
	for _, i := range added {
		n := slices.IndexFunc(dead, func(d *core.Instance) bool {
			return !core.IsDaemon(spec) || d.Agent != nil && d.Agent.ID == i.Agent.ID
		})
		switch {
		case n >= 0:
			s.RemoveInstance(dead[n].ID)
			dead = slices.Delete(dead, n, n+1)
		case vacancies > 0:
			vacancies--
		default:
			continue
		}
		s.adoptInstance(i, spec.SpecVersion(), current)
	}
}

// runsConfigOf reports whether an instance is known to run the configuration of a spec from another state.
func (v *View) runsConfigOf(i *core.Instance, spec core.RunSpec) bool {
	own, known := v.SpecOf(i)
	// SpecOf substitutes the current definition for a version that is no longer stored.
	return known && (own.SpecVersion() == i.Version || own.SpecVersionInfo().IsUpToDate(i.Version)) && own.SameConfig(spec) &&
		own.SpecVersionInfo().Engine == spec.SpecVersionInfo().Engine
}

// adoptInstance stores an instance of the current state under a version of the restored state.
func (s *State) adoptInstance(i *core.Instance, version core.Timestamp, current *View) {
	adopted := i.Clone()
	adopted.Version = version
	s.PutInstance(adopted)
	s.DropLastAlive(i.ID)
	if alive, known := current.LastAlive(i.ID); known {
		s.SetLastAlive(i.ID, alive)
	}
}

// keepPassedChecks records the checks that a launch has passed since the backup, so that it keeps serving. The arguments
// restored and i are the rows of the same launch in the two states.
func (s *State) keepPassedChecks(restored, i *core.Instance, current *View) {
	kept := restored.Clone()
	kept.IsReady = restored.IsReady || i.IsReady
	kept.WasAvailable = restored.WasAvailable || i.WasAvailable
	if i.Condition == core.Running && i.Since > restored.Since {
		kept.Tasks = i.Tasks
		kept.Condition = i.Condition
		kept.Healthy = i.Healthy
		kept.Since = i.Since
		kept.ActiveSince = i.ActiveSince
	}
	s.PutInstance(kept)
	if alive, _ := current.LastAlive(i.ID); alive {
		s.SetLastAlive(i.ID, true)
	}
}
