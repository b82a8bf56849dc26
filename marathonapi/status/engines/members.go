package engines

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// SelectSpecs returns the app or pod with an ID, or all apps and pods in the group with that ID.
func SelectSpecs(tree core.Tree, id core.PathID) []core.RunSpec {
	if spec, ok := tree.Spec(id); ok {
		return []core.RunSpec{spec}
	}
	return slices.Collect(tree.SpecsBelow(id))
}

// SelectJobs returns the jobs that an ID selects and that the client may view. The path of a job selects only that job. Any
// other ID selects every job whose path is below it. The ID of a group also selects the jobs in the group.
func SelectJobs(r access.Request, id core.PathID) (jobs []*state.JobEntry) {
	if _, isSpec := r.Snap.Spec(id); isSpec {
		return nil
	}

	for e := range r.Snap.Jobs("") {
		path := e.Key.Path()
		if (path.IsWithin(id) || e.Key.ID().IsBelow(id)) && r.MayView(path) {
			jobs = append(jobs, e)
		}
	}

	// The path of the job a.b is below that of the job a.
	isOther := func(e *state.JobEntry) bool { return e.Key.Path() != id }
	if named := slices.DeleteFunc(slices.Clone(jobs), isOther); len(named) > 0 {
		return named
	}
	return jobs
}

// Members describes the engine and the instances of each app and pod that an ID selects, followed by those of
// each given job. It omits apps and pods that the client may not view.
func (s *Service) Members(r access.Request, id core.PathID, jobs []*state.JobEntry) []types.EngineMember {
	members := []types.EngineMember{}
	for _, spec := range SelectSpecs(r.Snap, id) {
		if r.MayView(spec.SpecID()) {
			members = append(members, s.SpecMember(&r.Snap.View, spec))
		}
	}

	for _, e := range jobs {
		members = append(members, s.jobMember(&r.Snap.View, e))
	}
	return members
}

// SpecMember describes the engine and the instances of an app or pod.
func (s *Service) SpecMember(v *state.View, spec core.RunSpec) types.EngineMember {
	selected, source := s.Offers.SelectEngine(spec)
	m := types.EngineMember{
		ID:         spec.SpecID(),
		Engine:     selected.String(),
		Source:     string(source),
		Kind:       types.MemberApp,
		Instances:  map[string]int{},
		StopsFirst: core.StopsBeforeMoving(spec),
	}
	if spec.IsPod() {
		m.Kind = types.MemberPod
	}
	if d, ok := v.DeploymentOf(m.ID); ok && d.IsMove() {
		m.Move = d.ID
	}

	for engine := range enginesInUse(v, m.ID, selected) {
		m.Instances[engine.String()]++
	}
	return m
}

// jobMember describes the engine and the running tasks of a job.
func (s *Service) jobMember(v *state.View, e *state.JobEntry) types.EngineMember {
	selected, source := s.Offers.SelectEngine(core.WithEngine(e.Apps()[0], e.State.Engine))
	m := types.EngineMember{
		ID:        e.Key.Path(),
		Engine:    selected.String(),
		Source:    string(source),
		Kind:      types.MemberJob,
		Instances: map[string]int{},
	}

	for _, run := range e.Live {
		CountLaunched(v, run.Path(), m.Instances)
		for element := range v.LiveRunsBelow(run.Path()) {
			CountLaunched(v, element.Path(), m.Instances)
		}
	}
	return m
}

// CountLaunched adds the launched instances of a run to counts, which is keyed by engine name. It omits
// instances that are being stopped, because a deployment can finish before all of them have terminated.
func CountLaunched(v *state.View, id core.PathID, counts map[string]int) {
	for i := range v.InstancesOf(id) {
		if isLaunchedToStay(i) {
			counts[i.Agent.Engine.String()]++
		}
	}
}

// isLaunchedToStay reports whether an instance is launched on an agent, and is not being stopped.
func isLaunchedToStay(i *core.Instance) bool {
	return i.Goal == core.GoalRunning && i.IsLaunched() && i.Agent != nil
}

// enginesInUse yields the engine of each launched instance of a spec, and of each other instance whose persistent volumes are not
// on the selected engine. Such an instance will start on the engine that has its volumes, so the spec has not moved completely.
func enginesInUse(v *state.View, id core.PathID, selected core.Engine) iter.Seq[core.Engine] {
	return func(yield func(core.Engine) bool) {
		for i := range v.InstancesOf(id) {
			isCounted := isLaunchedToStay(i) || HasDataElsewhere(i, selected)
			if isCounted && !yield(i.Agent.Engine) {
				return
			}
		}
	}
}

// HasDataElsewhere reports whether an instance has persistent volumes on an engine other than the given one. Volumes
// that the instance's spec no longer uses are ignored.
func HasDataElsewhere(i *core.Instance, engine core.Engine) bool {
	return HoldsDataInUse(i) && i.Agent != nil && i.Agent.Engine != engine
}

// HoldsDataInUse reports whether an instance has persistent volumes that are neither orphaned nor being destroyed.
func HoldsDataInUse(i *core.Instance) bool {
	return i.HoldsData() && i.Goal != core.GoalDecommissioned && !i.IsOrphaned()
}

// Service describes the placement of apps, pods and jobs on the engines, and their Services. It holds no state of its own.
type Service struct {
	Offers     *offers.Config
	Inspectors func() map[core.Engine]inspect.Engine
	Kubectl    string // starts the suggested kubectl commands; "kubectl" if it is empty
}

// ToStore returns a value for core.Change.Engines that assigns the named engine to every app, pod and group that
// the IDs select. It also clears the stored engine of each subgroup of a selected group, so that new apps in the
// subgroup inherit the engine of the selected group.
func ToStore(tree core.Tree, ids []core.PathID, name string) map[core.PathID]string {
	stored := make(map[core.PathID]string)
	for _, id := range ids {
		for _, spec := range SelectSpecs(tree, id) {
			stored[spec.SpecID()] = name
		}

		if _, isGroup := tree.Group(id); !isGroup {
			continue
		}
		stored[id] = name
		for g := range tree.GroupsBelow(id) {
			if g.Engine != "" {
				stored[g.ID] = ""
			}
		}
	}
	return stored
}
