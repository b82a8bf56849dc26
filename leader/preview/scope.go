package preview

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/observed"
)

// A competitor is an unrelated app or pod whose instances wait for an agent. A command can free the room that a competitor needs, or
// take that room first, so the simulation includes a few competitors.
const (
	maxCompetitors         = 10
	maxCompetitorInstances = 100 // larger apps and pods are omitted
)

// scope selects the apps and pods (specs) that the simulation copies. Copying the whole cluster would be too slow.
//
// It starts with the specs that the command acts on. It then follows their deployments, dependencies and bindings.
type scope struct {
	view      *state.View
	request   *Request
	named     []core.PathID // sorted IDs of the specs that the command itself acts on
	ids       []core.PathID // sorted IDs of all selected specs; incomplete if isTooLarge
	instances int           // number of instances of the selected specs, before or after the command, whichever is higher

	isIncluded    map[core.PathID]bool
	hasDeployment map[string]bool               // the deployments whose specs have been selected, by ID
	followers     map[core.PathID][]core.PathID // maps an app to the apps that are bound to it with STADION_BOUND_TO
	waiters       map[core.PathID][]core.PathID // maps a spec or group to the specs whose releases wait for it
}

// newScope selects the specs for a request.
func newScope(r *Request) *scope {
	s := &scope{view: &r.Snapshot.View, request: r, isIncluded: map[core.PathID]bool{}, hasDeployment: map[string]bool{}}
	s.named = slices.Compact(slices.Sorted(slices.Values(s.findNamed())))
	if len(s.named) == 0 {
		return s
	}

	s.findFollowers()
	s.findWaiters()
	for _, id := range s.named {
		s.include(id)
	}
	s.includeCompetitors()
	s.ids = slices.Sorted(maps.Keys(s.isIncluded))
	return s
}

// isTooLarge reports whether the selected specs exceed the limits of a simulation.
func (s *scope) isTooLarge() bool { return len(s.isIncluded) > maxSpecs || s.instances > maxInstances }

// findNamed returns the specs that the command acts on, in any order and with duplicates.
func (s *scope) findNamed() (ids []core.PathID) {
	if u := s.request.Update; u != nil {
		ids = specsOf(u.Changes)
	}

	switch c := s.request.Command.(type) {
	case machine.UpdateTree:
		// A request can repeat unchanged definitions. Such a spec can delay the changed ones while it is being deployed or waits
		// for an agent.
		repeated := slices.Clone(c.Change.Unchanged)
		for _, spec := range c.Change.Put {
			repeated = append(repeated, spec.SpecID())
		}
		for _, id := range repeated {
			if _, isLocked := s.view.DeploymentOf(id); isLocked || s.view.HasWaiting(id) {
				ids = append(ids, id)
			}
		}
	case machine.CancelDeployment:
		if d, exists := s.view.Deployment(c.ID); exists {
			ids = append(ids, specsOf(d.Specs)...)
		}
	case machine.KillInstances:
		for _, id := range c.IDs {
			if i, exists := s.view.Instance(id); exists {
				ids = append(ids, i.Spec)
			}
		}
	case machine.BeginDrain:
		ids = s.findMovableOn(c.Drain.AgentID)
	case machine.EndDrain:
		if s.view.Drain(c.AgentID) == nil {
			break
		}

		// The instances on the agent no longer have to move, and waiting instances may start there.
		ids = append(s.findMovableOn(c.AgentID), s.findStartable()...)
	}
	return slices.DeleteFunc(ids, core.PathID.IsRun)
}

// findMovableOn returns the spec of each instance that a drain would move away from an agent.
func (s *scope) findMovableOn(agentID string) (ids []core.PathID) {
	for i := range s.view.Instances() {
		if i.Agent != nil && i.Agent.ID == agentID && s.view.IsMovable(i) {
			ids = append(ids, i.Spec)
		}
	}
	return ids
}

// findStartable returns the specs with waiting instances, except those that no amount of free room can start.
func (s *scope) findStartable() (ids []core.PathID) {
	largest := s.findLargestResources()
	for id, counts := range s.view.AllCounts() {
		if counts.Waiting > 0 && s.mayFit(id, largest) {
			ids = append(ids, id)
		}
	}
	return ids
}

// findLargestResources returns the largest amount of each resource that any agent has, by engine.
func (s *scope) findLargestResources() map[core.Engine]core.Resources {
	largest := map[core.Engine]core.Resources{}
	for n := range s.request.Agents {
		a := &s.request.Agents[n]
		largest[a.Engine] = largest[a.Engine].Max(a.Total)
	}
	return largest
}

// mayFit reports whether an instance of a spec may ever start, given the result of findLargestResources.
func (s *scope) mayFit(id core.PathID, largest map[core.Engine]core.Resources) bool {
	isSmallEnough := func(spec core.RunSpec) bool {
		// The engines round amounts to thousandths.
		rounding := core.Resources{CPUs: 0.001, Mem: 0.001, Disk: 0.001, GPUs: 0.001}
		total, hasAgents := largest[observed.LaunchEngine(s.view, &s.request.Config.Offers, spec)]
		return !hasAgents || total.Plus(rounding).Covers(core.RequestedResources(spec))
	}
	for i := range s.view.InstancesOf(id) {
		if spec, isKnown := s.view.SpecOf(i); !isKnown || i.Reservation != nil || isSmallEnough(spec) {
			return true
		}
	}

	// A rollback may restore a smaller version.
	_, isLocked := s.view.DeploymentOf(id)
	if mayRollBack := isLocked || s.view.Release(id) != nil; mayRollBack && slices.ContainsFunc(s.view.SpecVersions(id), isSmallEnough) {
		return true
	}

	spec, exists := s.view.Spec(id)
	return !exists || isSmallEnough(spec)
}

func specsOf(changes []core.SpecChange) (ids []core.PathID) {
	for _, c := range changes {
		ids = append(ids, c.ID)
	}
	return ids
}

// findFollowers fills s.followers.
func (s *scope) findFollowers() {
	s.followers = map[core.PathID][]core.PathID{}
	earlier := map[core.PathID][]state.Binding{} // by app
	for b := range s.view.Bindings() {
		if spec, exists := s.view.Spec(b.App); exists && spec.SpecVersion() == b.Version {
			s.followers[b.Target] = append(s.followers[b.Target], b.App)
		} else {
			earlier[b.App] = append(earlier[b.App], b)
		}
	}

	// During a deployment, the old instances are still bound to the app that their own version names.
	for d := range s.view.Deployments() {
		for _, c := range d.Specs {
			for _, b := range earlier[c.ID] {
				if b.Version == c.From {
					s.followers[b.Target] = append(s.followers[b.Target], b.App)
				}
			}
		}
	}
}

// findWaiters fills s.waiters.
func (s *scope) findWaiters() {
	s.waiters = map[core.PathID][]core.PathID{}
	for id, release := range s.view.Releases() {
		for _, dependency := range release.WaitsFor {
			s.waiters[dependency] = append(s.waiters[dependency], id)
		}
	}
}

// include selects a spec and, transitively, all related specs. It stops as soon as the scope is too large.
func (s *scope) include(first core.PathID) {
	for todo := []core.PathID{first}; len(todo) > 0 && !s.isTooLarge(); todo = todo[1:] {
		id := todo[0]
		if s.isIncluded[id] || id.IsRun() {
			continue
		}

		s.isIncluded[id] = true
		wanted := 0
		if target, exists := s.target(id); exists {
			wanted = target.InstanceCount()
		}
		s.instances += max(wanted, s.view.Counts(id).Instances)
		todo = append(todo, s.findRelated(id)...)
	}
}

// target returns the definition that a spec has after the command.
func (s *scope) target(id core.PathID) (core.RunSpec, bool) {
	if u := s.request.Update; u != nil {
		return u.Target.Spec(id)
	}
	return s.view.Spec(id)
}

// findRelated returns the specs that a spec affects or is affected by.
func (s *scope) findRelated(id core.PathID) []core.PathID {
	ids := slices.Clone(s.followers[id])

	// Add the releases that wait for this spec or one of its groups, and the releases that this spec waits for.
	for awaited := id; awaited != core.Root; awaited = awaited.Parent() {
		ids = append(ids, s.waiters[awaited]...)
	}
	if release := s.view.Release(id); release != nil && len(release.WaitsFor) > 0 {
		for other := range s.view.Releases() {
			if slices.ContainsFunc(release.WaitsFor, other.IsWithin) {
				ids = append(ids, other)
			}
		}
	}

	// Add the apps to which this spec is bound, before and after the command.
	for i := range s.view.InstancesOf(id) {
		if name, isBound := targetTask(i); isBound {
			ids = append(ids, name.Spec)
		}
	}
	for _, find := range []func(core.PathID) (core.RunSpec, bool){s.view.Spec, s.target} {
		spec, exists := find(id)
		if !exists {
			continue
		}
		if target, isBound := core.TargetOf(spec); isBound {
			ids = append(ids, target)
		}
		if len(s.named) > 1 { // One changed app may depend on another through an unchanged one.
			ids = append(ids, spec.DependsOn()...)
		}
	}

	// Add the other specs of its deployment, which the machine can only run as a whole.
	for _, find := range []func(core.PathID) (*core.Deployment, bool){s.view.DeploymentOf, s.view.HolderOf} {
		if d, exists := find(id); exists && !s.hasDeployment[d.ID] {
			s.hasDeployment[d.ID] = true
			ids = append(ids, specsOf(d.Specs)...)
		}
	}
	return ids
}

// targetTask returns the name of the task to which an instance is bound, or false if it is not bound.
func targetTask(i *core.Instance) (core.TaskIDParts, bool) {
	if i.BoundTo == "" {
		return core.TaskIDParts{}, false
	}
	name, err := core.ParseTaskID(i.BoundTo)
	return name, err == nil
}

// includeCompetitors selects up to maxCompetitors small specs whose waiting instances have declined offers.
func (s *scope) includeCompetitors() {
	// Competitors could make a half-full scope too large to simulate, and the preview would then be only an estimate.
	if s.view.WaitingCount() == 0 || len(s.isIncluded) > maxSpecs/2 || s.instances > maxInstances/2 {
		return
	}

	added, largest := 0, s.findLargestResources()
	for id, counts := range s.view.AllCounts() {
		if counts.Waiting == 0 || counts.Instances > maxCompetitorInstances || s.isIncluded[id] || id.IsRun() {
			continue
		}

		d, isLocked := s.view.DeploymentOf(id)
		isInLargeDeployment := isLocked && len(d.Specs) > maxCompetitors
		stats := s.view.Stats(id)
		hasDeclinedOffers := stats != nil && stats.Unused > 0
		if isInLargeDeployment || !hasDeclinedOffers {
			continue
		}

		// A spec that can never start takes no resources from other specs, and offering it every agent is slow.
		if !s.mayFit(id, largest) {
			continue
		}

		s.include(id)
		if added++; added == maxCompetitors {
			return
		}
	}
}

// restrict removes the definitions of unselected specs from a command. They are unchanged, but the copy lacks those specs and would
// create them.
func (s *scope) restrict(command machine.Command) machine.Command {
	update, isUpdate := command.(machine.UpdateTree)
	if !isUpdate {
		return command
	}

	ch := update.Change
	ch.Put = slices.DeleteFunc(slices.Clone(ch.Put), func(spec core.RunSpec) bool { return !s.isIncluded[spec.SpecID()] })
	return machine.UpdateTree{Change: ch}
}
