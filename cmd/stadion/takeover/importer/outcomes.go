package importer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/deployments"
)

// setGoals decides which instances of a spec should run. The goals must be inferred because Marathon's API does not
// report them.
func (b *builder) setGoals(spec core.RunSpec) {
	var launched, stopped []*core.Instance
	for i := range b.state.InstancesOf(spec.SpecID()) {
		if i.IsLaunched() {
			launched = append(launched, i)
		} else {
			stopped = append(stopped, i)
		}
	}

	missing := spec.InstanceCount() - len(launched)

	// During a deployment, the number of instances differs from the target, and the deployment decides which ones stop.
	_, isDeploying := b.state.HolderOf(spec.SpecID())
	if !isDeploying {
		b.stopSurplus(spec, launched, max(0, -missing))
	}
	b.chooseInstancesToRelaunch(spec, stopped, max(0, missing))

	if spec.IsResident() && !isDeploying && missing > len(stopped) {
		b.warn("%s has persistent volumes, but Marathon shows only %d of its %d instances; any other volumes "+
			"appear in GET /v2/volumes when their agents offer them",
			spec.SpecID(), len(launched)+len(stopped), spec.InstanceCount())
	}
}

// stopSurplus selects the n surplus instances that the scheduler would stop, and marks them for stopping. Selecting
// them during the import allows the report to list them.
func (b *builder) stopSurplus(spec core.RunSpec, launched []*core.Instance, n int) {
	isHealthy := func(i *core.Instance) bool {
		if spec.IsPod() {
			return i.Healthy != core.Unhealthy
		}
		alive, _ := b.state.LastAlive(i.ID)
		return alive || !spec.HasHealthChecks()
	}

	for _, i := range deployments.KillOrder(launched, spec.KillPolicy(), isHealthy)[:n] {
		i = i.Clone()
		switch {
		case i.Condition == core.Unreachable && !spec.UnreachablePolicy().Disabled:
			// Marathon has already launched a replacement, so mark the instance as inactive instead of killing it.
			i.Condition = core.UnreachableInactive
			for k := range i.Tasks {
				if i.Tasks[k].Condition == core.Unreachable {
					i.Tasks[k].Condition = core.UnreachableInactive
				}
			}
		case i.Reservation != nil:
			i.Goal = core.GoalStopped
			i.KillReason = deployments.KilledAsSurplus
		default:
			i.Goal = core.GoalDecommissioned
			i.KillReason = deployments.KilledAsSurplus
		}
		b.state.PutInstance(i)
	}
}

// chooseInstancesToRelaunch selects n of the stopped resident instances to be launched again, and sets the goal of the
// other instances to GoalStopped. It prefers instances whose task failed to instances whose task was killed. A killed
// instance was probably removed by scaling down, so its volumes probably hold stale data.
func (b *builder) chooseInstancesToRelaunch(spec core.RunSpec, stopped []*core.Instance, n int) {
	failure, hasFailure := b.state.Failure(spec.SpecID())
	rank := func(i *core.Instance) int {
		switch {
		case hasFailure && slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return t.ID == failure.TaskID }):
			return 0
		case i.Condition != core.Killed:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(stopped, func(x, y *core.Instance) int { return cmp.Compare(rank(x), rank(y)) })

	isGuess := 0 < n && n < len(stopped) && rank(stopped[n-1]) == rank(stopped[n])
	if isGuess {
		var volumes []string
		for _, i := range stopped[:n] {
			volumes = append(volumes, i.Reservation.Volumes[0].ID)
		}
		b.warn("%s must relaunch %d of its %d stopped instances, but Marathon does not show which ones; Stadion will use "+
			"the volumes %s. To avoid this guess, import again when all of its instances are running",
			spec.SpecID(), n, len(stopped), strings.Join(volumes, ", "))
	}

	for k, i := range stopped {
		i = i.Clone()
		if k < n {
			i.Version = spec.SpecVersion()
			i.QueuedAt = i.Since
		} else {
			i.Goal = core.GoalStopped
		}
		b.state.PutInstance(i)
	}
}

// reportInstances adds the running tasks and the volumes of a spec to the report.
func (b *builder) reportInstances(spec core.RunSpec) {
	warnedVersions := map[core.Timestamp]bool{}
	for i := range b.state.InstancesOf(spec.SpecID()) {
		if _, ok := b.state.SpecAt(i.Spec, i.Version); !ok && i.IsLaunched() && !warnedVersions[i.Version] {
			warnedVersions[i.Version] = true
			b.warn("tasks of %s run version %s, which Marathon no longer has", i.Spec, i.Version)
		}

		for _, t := range i.Tasks {
			runsOnMesos := b.src.Mesos != nil && b.src.Mesos.Running[t.ID]
			if !t.Condition.IsTerminal() || runsOnMesos {
				outcome, reason := outcomeOf(spec, i, t)
				b.addItem(Item{Kind: KindTask, ID: string(t.ID), Spec: i.Spec, Host: i.Agent.Host, Outcome: outcome,
					Reason: reason})
			}
		}

		if i.Reservation == nil {
			continue
		}
		reason := ""
		if i.Goal != core.GoalRunning {
			reason = "its instance is stopped"
		}
		for _, v := range i.Reservation.Volumes {
			b.addItem(Item{Kind: KindVolume, ID: v.ID, Spec: i.Spec, Host: i.Agent.Host, Outcome: Kept, Reason: reason})
		}
	}
}

// outcomeOf returns what the scheduler will do with a running task of an imported instance.
func outcomeOf(spec core.RunSpec, i *core.Instance, t core.Task) (outcome Outcome, reason string) {
	switch {
	case t.Condition == core.Killing:
		return Kept, "Marathon is already killing it"
	case t.Condition.IsTerminal():
		return Killed, "Marathon lists it as terminated, although Mesos still runs it"
	case i.Condition.IsTerminal():
		return Killed, "another container of its pod has failed"
	case i.Goal != core.GoalRunning:
		return Killed, fmt.Sprintf("%s has more tasks than its instance count of %d", i.Spec, spec.InstanceCount())
	case t.Condition != core.Running:
		return Kept, "it is in state " + string(t.Status.State)
	}
	return Kept, ""
}

// reportUnmanaged reports a running task for which the state has no instance, and stores it as an unknown task.
func (b *builder) reportUnmanaged(id core.TaskID, spec core.PathID, host string, reason error) {
	if id != "" {
		b.state.PutUnknownTask(core.UnknownTask{ID: id, Spec: spec, Host: host, Since: b.src.ReadAt})
	}
	b.addItem(Item{Kind: KindTask, ID: string(id), Spec: spec, Host: host, Outcome: Unmanaged, Reason: reason.Error()})
}

// reportOrphaned reports volumes for which the state has no instance.
func (b *builder) reportOrphaned(volumes []volumeJSON, spec core.PathID, host string, reason error) {
	for _, v := range volumes {
		b.addItem(Item{Kind: KindVolume, ID: v.PersistenceID, Spec: spec, Host: host, Outcome: Orphaned,
			Reason: reason.Error()})
	}
}

// reportUnlistedTasks reports the tasks of Marathon's framework that are running on Mesos but are missing from
// Marathon's task list.
func (b *builder) reportUnlistedTasks() {
	if b.src.Mesos == nil {
		b.report.MesosErr = b.src.MesosErr
		b.warn("the Mesos master could not be queried, so it is not certain that Marathon has listed all of its "+
			"tasks: %v", b.src.MesosErr)
		return
	}

	for _, id := range b.src.Mesos.Unreachable {
		if !b.reportedTasks[id] && !b.src.Mesos.Running[id] {
			b.report.Forgotten = append(b.report.Forgotten, fmt.Sprintf("task %s is unreachable, and Marathon has forgotten it; "+
				"if its agent returns, it keeps running as an unknown task until you kill it", id))
		}
	}

	for _, id := range slices.Sorted(maps.Keys(b.src.Mesos.Running)) {
		if !b.reportedTasks[id] {
			name, _ := core.ParseTaskID(id)
			b.reportUnmanaged(id, name.Spec, "",
				errors.New("it runs on Mesos, but Marathon does not list it; use an account that may view every app, "+
					"or try again if the task is just starting"))
		}
	}
}
