package deployments

import (
	"maps"
	"slices"

	"stadion/core"
)

// engineAfter returns the stored engine that a spec or group has after the change. If the change does not set the
// engine, the result is the current argument.
func (p *preparer) engineAfter(id core.PathID, current string) string {
	if name, isSet := p.change.Engines[id]; isSet {
		return name
	}
	return current
}

// putEngineGroups adds the groups whose engine the change sets, unless the change already stores or removes them.
func (p *preparer) putEngineGroups() {
	for id := range p.change.Engines {
		if _, isChanged := p.target.groups[id]; isChanged {
			continue
		}
		if g, ok := p.current.Group(id); ok {
			p.putGroup(g)
		}
	}
}

// putEngineSpecs adds the specs whose engine the change sets, unless the change already stores or removes them.
func (p *preparer) putEngineSpecs() error {
	for _, id := range slices.Sorted(maps.Keys(p.change.Engines)) {
		if _, isChanged := p.target.specs[id]; isChanged {
			continue
		}
		if s, ok := p.current.Spec(id); ok {
			if err := p.putSpec(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// isOnEngineOf reports whether an instance has been placed on the engine that the target definition selects. It returns
// false if that engine is unknown.
func (p *preparer) isOnEngineOf(target core.RunSpec, i *core.Instance) bool {
	if i.Agent == nil {
		return false
	}

	if name := target.SpecVersionInfo().Engine; name != "" {
		return i.Agent.Engine == core.ParseEngine(name)
	}
	return p.change.EngineOf != nil && i.Agent.Engine == p.change.EngineOf(target)
}

// needsMove reports whether a change of the stored engine between the old and the target definition requires a rolling
// upgrade. No upgrade is needed if the engine is unchanged, or if all instances are up to date and already on the
// target's engine.
func (p *preparer) needsMove(old, target core.RunSpec) bool {
	info := old.SpecVersionInfo()
	if info.Engine == target.SpecVersionInfo().Engine {
		return false
	}

	// A release needs an action to finish. That holds even if the spec has no instance to move at the moment, because the old one
	// has stopped and the new one has not started.
	if p.current.Release(old.SpecID()) != nil {
		return true
	}

	for i := range p.current.InstancesOf(old.SpecID()) {
		if i.Goal == core.GoalRunning && (!info.IsUpToDate(i.Version) || !p.isOnEngineOf(target, i)) {
			return true
		}
	}
	return false
}

// PreviousEngines returns the earlier stored engine of each spec and group whose engine a deployment has changed or
// removed. It omits a spec if a later change has set its engine again, or if another deployment is releasing it during a move.
// The result has the form of core.Change.Engines, and is nil if it would be empty.
func PreviousEngines(d *core.Deployment, tree Cluster) (engines map[core.PathID]string) {
	restore := func(id core.PathID, from, to string) {
		if from == to {
			return
		}
		if engines == nil {
			engines = make(map[core.PathID]string)
		}
		engines[id] = from
	}
	engineAt := func(id core.PathID, version core.Timestamp) string {
		if s, ok := tree.SpecAt(id, version); ok {
			return s.SpecVersionInfo().Engine
		}
		return ""
	}

	for _, c := range d.Specs {
		to := engineAt(c.ID, c.To)
		current, exists := tree.Spec(c.ID)
		isSetAgain := exists && current.SpecVersionInfo().Engine != to

		// A move does not lock a spec that has no instance to replace. Restoring its engine would cancel a release that has not failed.
		holder, isLocked := tree.DeploymentOf(c.ID)
		hasOwnRelease := d.IsMove() && isLocked && holder.ID != d.ID && tree.Release(c.ID) != nil

		if c.From != 0 && !isSetAgain && !hasOwnRelease {
			restore(c.ID, engineAt(c.ID, c.From), to)
		}
	}

	for _, c := range d.Groups {
		if c.From == nil {
			continue
		}

		to := ""
		if c.To != nil {
			to = c.To.Engine
		}
		restore(c.ID, c.From.Engine, to)
	}
	return engines
}

// MoveOf returns the settings with which an action moves its spec to another engine, or nil if the action is not a
// move.
//
// A deployment that supersedes a move is not marked as a move, but it may return specs to their previous engines. For
// these specs, MoveOf returns the same empty settings that the rollback of a move uses. MoveLimits then applies, so the
// specs stay available.
func MoveOf(d *core.Deployment, tree core.Tree, a core.Action) *core.Move {
	if d.Move != nil || a.Kind != core.ActionRestart {
		return d.Move
	}

	change, _ := d.ChangeOf(a.Spec)
	from, hasFrom := tree.SpecAt(a.Spec, change.From)
	to, hasTo := tree.SpecAt(a.Spec, change.To)
	if !hasFrom || !hasTo || from.SpecVersionInfo().Engine == to.SpecVersionInfo().Engine {
		return nil
	}
	return &core.Move{}
}

// MoveLimits returns the minimum number of healthy instances and the maximum number of instances during a move.
// Normally, a move keeps the desired number of instances healthy and may start at least one extra instance. A resident
// spec uses the limits of its upgrade strategy instead. If a spec must stop before it moves, the minimum is 0.
func MoveLimits(spec core.RunSpec) (minHealthy, maxCap int) {
	minHealthy, maxCap = strategyLimits(spec)
	switch n := spec.InstanceCount(); {
	case spec.IsResident():
		return minHealthy, maxCap
	case core.StopsBeforeMoving(spec):
		return 0, maxCap
	default:
		return n, max(maxCap, n+1)
	}
}

// sameConfigVersions returns the versions that have the same configuration as s, among the versions that the spec's
// instances currently run. Instances of these versions do not need to be replaced. Versions from before the restart at
// restartedAt are excluded. If a version has a different stored engine, it is included only if all of its instances are
// already on the engine of s.
func (p *preparer) sameConfigVersions(s core.RunSpec, restartedAt core.Timestamp) (same []core.Timestamp) {
	id := s.SpecID()
	isOnEngine := make(map[core.Timestamp]bool) // whether all instances of a version are on the engine of s
	for i := range p.current.InstancesOf(id) {
		if i.Goal != core.GoalRunning {
			continue
		}
		if all, seen := isOnEngine[i.Version]; all || !seen {
			isOnEngine[i.Version] = p.isOnEngineOf(s, i)
		}
	}

	for version, all := range isOnEngine {
		old, ok := p.current.SpecAt(id, version)
		if !ok {
			continue
		}

		info := old.SpecVersionInfo()
		needsRestart := info.RestartedAt < restartedAt
		needsMove := !all && info.Engine != s.SpecVersionInfo().Engine
		if !needsRestart && !needsMove && core.SameTasks(withoutServerLabels(old), withoutServerLabels(s)) {
			same = append(same, version)
		}
	}

	slices.Sort(same)
	return same
}
