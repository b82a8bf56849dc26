package importer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// deploymentJSON is a deployment in the response of /v2/deployments. Marathon 1.4 to 1.11 use the same form.
type deploymentJSON struct {
	ID      string
	Version core.Timestamp
	Steps   []struct{ Actions []core.WireAction }
	// CurrentStep counts from 1. It is 0 if Marathon has not started the deployment yet.
	CurrentStep    int
	CurrentActions []struct{ ReadinessCheckResults []types.ReadinessResult }
}

// readDeployments stores Marathon's running deployments. They need no record of their progress within a step, because
// the scheduler derives the remaining work from the instances, as it does after a failover.
func (b *builder) readDeployments() error {
	var list []json.RawMessage
	if err := decode("/v2/deployments", b.src.Deployments, &list); err != nil {
		return err
	}

	for _, data := range list {
		var running deploymentJSON
		if err := json.Unmarshal(data, &running); err != nil {
			b.addItem(Item{Kind: KindDeployment, ID: running.ID, Outcome: Dropped, Reason: err.Error()})
			continue
		}
		b.addDeployment(running)
	}
	return nil
}

// addDeployment stores one deployment with Marathon's ID, steps and current step.
func (b *builder) addDeployment(running deploymentJSON) {
	d := &core.Deployment{
		ID:            running.ID,
		Version:       running.Version,
		CurrentStep:   1,
		StartedAt:     running.Version,
		StepStartedAt: b.src.ReadAt,
	}
	for n, step := range running.Steps {
		var actions []core.Action
		for _, wire := range step.Actions {
			if a, ok := b.actionOf(wire); ok {
				actions = append(actions, a)
			}
		}
		if len(actions) == 0 {
			continue
		}

		slices.SortFunc(actions, func(x, y core.Action) int { return cmp.Compare(x.Spec, y.Spec) })
		d.Steps = append(d.Steps, core.Step{Actions: actions})
		if n+1 < running.CurrentStep {
			d.CurrentStep++
		}
	}
	if d.CurrentStep > len(d.Steps) {
		return // No work remains.
	}

	var affected []string
	for _, a := range d.AffectedSpecs() {
		affected = append(affected, string(a.Spec))
		b.addSpecChange(d, a)
	}

	slices.SortFunc(d.Specs, func(x, y core.SpecChange) int { return cmp.Compare(x.ID, y.ID) })
	d.Groups = b.groupChangesOf(d)
	b.state.PutDeployment(d)
	b.resetReadiness(d, running)

	b.addItem(Item{Kind: KindDeployment, ID: d.ID, Outcome: Kept, Reason: fmt.Sprintf(
		"Stadion continues it at step %d of %d for %s", d.CurrentStep, len(d.Steps), format.List(affected, 3))})
}

// resetReadiness marks the instances that a deployment waits for as not ready, unless Marathon reports them as ready.
func (b *builder) resetReadiness(d *core.Deployment, running deploymentJSON) {
	isReady := make(map[core.TaskID]bool)
	for _, a := range running.CurrentActions {
		for _, result := range a.ReadinessCheckResults {
			isReady[result.TaskID] = result.Ready
		}
	}

	for _, a := range d.CurrentActions() {
		spec, exists := b.state.Spec(a.Spec)
		if !exists || !spec.HasReadinessChecks() {
			continue
		}
		for _, i := range slices.Collect(b.state.InstancesOf(a.Spec)) {
			if i.IsReady && i.Version == a.Version && !isReady[i.Tasks[0].ID] {
				unready := i.Clone()
				unready.IsReady = false
				unready.WasAvailable = false
				b.state.PutInstance(unready)
			}
		}
	}
}

// actionOf converts one of Marathon's actions. It returns false for an action that has nothing to do in Stadion, such
// as ResolveArtifacts of Marathon 1.4 or an action on a definition that is not imported.
//
// Marathon stores the target definitions when a deployment begins, and locks them until it has finished. The target of
// an action is therefore the current version.
func (b *builder) actionOf(wire core.WireAction) (core.Action, bool) {
	for _, kind := range []core.ActionKind{core.ActionStart, core.ActionStop, core.ActionScale, core.ActionRestart} {
		a := core.Action{Kind: kind, Spec: cmp.Or(wire.App, wire.Pod), Pod: wire.Pod != ""}
		if a.WireName() != wire.Action {
			continue
		}

		spec, exists := b.state.Spec(a.Spec)
		if kind == core.ActionStop || !exists {
			return a, kind == core.ActionStop && !exists
		}
		a.Version = spec.SpecVersion()
		return a, true
	}
	return core.Action{}, false
}

// addSpecChange records the version that a rollback restores for the spec of an action. The action must be the
// deployment's first one on that spec.
func (b *builder) addSpecChange(d *core.Deployment, a core.Action) {
	change := core.SpecChange{ID: a.Spec, Pod: a.Pod, To: a.Version}
	if a.Kind == core.ActionStart {
		d.Specs = append(d.Specs, change)
		return
	}

	b.addVersions(specRef{a.Spec, a.Pod})
	previous := b.previousVersion(d, a)
	if previous == nil {
		b.warn("a rollback of deployment %s will leave %s as it is, because Marathon does not show its previous "+
			"version", d.ID, a.Spec)
		change.From = a.Version
	} else {
		change.From = previous.SpecVersion()
	}
	if change.From != 0 {
		d.Specs = append(d.Specs, change)
	}

	if a.Kind != core.ActionRestart {
		return
	}
	if previous != nil {
		b.state.PutStable(a.Spec, core.StableVersions{Stable: previous.SpecVersion()})
	}

	// Marathon shows neither the time of a pod's configuration change nor that a restart was requested. The scheduler
	// needs the first to find the old instances, and the second to cancel the restart in a rollback.
	target, _ := b.state.Spec(a.Spec)
	info := target.SpecVersionInfo()
	info.LastConfigChangeAt = a.Version
	if previous != nil && previous.SameConfig(target) {
		info.RestartedAt = a.Version
	}
	b.state.PutSpec(target.WithVersion(a.Version, info))
}

// previousVersion returns the version that the spec of an action had before the deployment, or nil if it is not known.
//
// Marathon does not show that version, and it is not always the one before the target in the history. Marathon stores
// a version before it checks for conflicts, so the history also contains the changes that it rejected with status 409.
// The configuration of the remaining old instances is the better evidence.
func (b *builder) previousVersion(d *core.Deployment, a core.Action) core.RunSpec {
	target, exists := b.state.Spec(a.Spec)
	var newestOld core.Timestamp
	for i := range b.state.InstancesOf(a.Spec) {
		if i.IsLaunched() && i.Version < a.Version {
			newestOld = max(newestOld, i.Version)
		}
	}

	old, hasOld := b.state.SpecAt(a.Spec, newestOld)
	for _, candidate := range slices.Backward(b.state.SpecVersions(a.Spec)) {
		if candidate.SpecVersion() >= cmp.Or(a.Version, d.Version) || candidate.IsPod() != a.Pod {
			continue
		}

		contradictsOldInstances := a.Kind == core.ActionRestart && hasOld && !candidate.SameConfig(old)
		equalsTarget := a.Kind == core.ActionScale && exists && candidate.SameDefinition(target)
		if !contradictsOldInstances && !equalsTarget {
			return candidate
		}
	}
	return nil
}

// groupChangesOf returns the changes that a deployment made to the groups around its specs. It returns nil if Marathon
// no longer has the versions of the root group from before and after the deployment.
func (b *builder) groupChangesOf(d *core.Deployment) (changes []core.GroupChange) {
	n := slices.IndexFunc(b.src.Trees, func(t TreeVersion) bool { return t.Version == d.Version })
	if n < 1 {
		return nil
	}

	parents := map[core.PathID]bool{}
	for _, a := range d.AffectedSpecs() {
		for id := a.Spec.Parent(); id != core.Root; id = id.Parent() {
			parents[id] = true
		}
	}

	for _, id := range slices.Sorted(maps.Keys(parents)) {
		change := core.GroupChange{ID: id, From: b.src.Trees[n-1].Groups[id], To: b.src.Trees[n].Groups[id]}
		if !isSameGroup(change.From, change.To) {
			changes = append(changes, change)
		}
	}
	return changes
}

// acceptDeletions changes the outcome of the tasks and volumes whose app or pod a running deployment is deleting. They
// have no instance, because their definition is gone, but their loss is what the operator has requested.
func (b *builder) acceptDeletions() {
	for n := range b.report.Items {
		item := &b.report.Items[n]
		d, isDeploying := b.state.DeploymentOf(item.Spec)
		_, exists := b.state.Spec(item.Spec)
		if !isDeploying || exists {
			continue
		}

		item.Outcome = Kept
		item.Reason = fmt.Sprintf("deployment %s is deleting %s", d.ID, item.Spec)
		if task, ok := b.state.UnknownTask(core.TaskID(item.ID)); ok {
			killed := *task
			killed.KillRequested = true
			b.state.PutUnknownTask(killed)
		}
	}
}
