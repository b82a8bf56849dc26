package deployments

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
)

// baselineOf returns the version and count that a spec returns to if a change of its current definition is withdrawn.
func (p *preparer) baselineOf(current core.RunSpec) core.Baseline {
	id := current.SpecID()
	if r := p.current.Release(id); r != nil {
		return r.Baseline
	}
	b := core.Baseline{Fallback: current.SpecVersion(), Count: current.InstanceCount()}
	versions := p.current.Stable(id)
	if stable, isStored := p.current.SpecAt(id, versions.Stable); isStored && !versions.Covers(current) &&
		core.IsDaemon(stable) == core.IsDaemon(current) {
		b.Fallback = versions.Stable
	}
	return b
}

// Withdraw adds the return of a spec from its release to its baseline to a change. A new spec is removed.
func Withdraw(current Cluster, id core.PathID, ch *core.Change) {
	r := current.Release(id)
	if stable, isStored := current.SpecAt(id, r.Fallback); isStored {
		ch.Put = append(ch.Put, stable.WithInstances(r.Count))
		ch.SetReleasedCount(stable, stable.SpecVersionInfo().ReleasedInstances)
	} else if r.Fallback == 0 {
		ch.Remove = append(ch.Remove, id)
	}
}

// WaitingFor returns the specs whose releases wait for one of the given specs, directly or through each other.
func WaitingFor(current Cluster, ids []core.PathID) []core.PathID {
	if len(ids) == 0 {
		return nil
	}
	waiting := make(map[core.PathID][]core.PathID) // by spec or group
	for id, r := range current.Releases() {
		for _, dependency := range r.WaitsFor {
			waiting[dependency] = append(waiting[dependency], id)
		}
	}
	all := slices.Clone(ids)
	for n := 0; n < len(all); n++ {
		for id := all[n]; id != core.Root; id = id.Parent() {
			all = append(all, waiting[id]...)
			delete(waiting, id)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(all[len(ids):])))
}

// addWithdrawals finds the unfinished versions that the change abandons, by a return to an earlier version, a deletion or a
// suspension. It withdraws the releases that wait for them, unless the change has a definition for them too. It returns
// the definitions in puts, which must have their service ports, together with the restored ones.
func (p *preparer) addWithdrawals(puts []core.RunSpec) []core.RunSpec {
	ch := &p.change
	abandoned := slices.Clone(ch.Remove)
	isNamed := make(map[core.PathID]bool)
	for _, id := range slices.Concat(ch.Remove, ch.Unchanged) {
		isNamed[id] = true
	}
	for _, s := range puts {
		id := s.SpecID()
		isNamed[id] = true
		old, exists := p.current.Spec(id)
		if !exists || p.current.Stable(id).Covers(old) && p.current.Release(id) == nil {
			continue
		}
		r := p.current.Release(id)
		isRecovery := ch.Rollback || ch.Restores
		stable, isStored := p.current.SpecAt(id, p.baselineOf(old).Fallback)
		p.returning[id] = isStored && (isRecovery && r != nil || !HasSameConfig(old, s)) &&
			core.SameTasks(withoutServerLabels(stable), withoutServerLabels(s))
		p.unlocked[id] = r.Is(core.ReleaseRolling) && s.InstanceCount() == 0 && HasSameConfig(old, s)
		if isRecovery || p.returning[id] || p.unlocked[id] || r != nil && !HasSameConfig(old, s) && p.predates(s, r.Fallback) {
			abandoned = append(abandoned, id)
		}
	}
	ch.Put = slices.Clip(puts)
	ch.Remove = slices.Clip(ch.Remove)
	ch.ReleasedCounts = maps.Clone(ch.ReleasedCounts)
	for _, id := range WaitingFor(p.current, abandoned) {
		if !isNamed[id] {
			Withdraw(p.current, id, ch)
			p.returning[id] = true
			p.unlocked[id] = true
			if slices.Contains(ch.Remove, id) {
				p.target.specs[id] = nil
			}
		}
	}
	return ch.Put
}

// predates reports whether a definition repeats a stored one that is older than the given version.
func (p *preparer) predates(s core.RunSpec, version core.Timestamp) bool {
	return slices.ContainsFunc(p.current.SpecVersions(s.SpecID()), func(stored core.RunSpec) bool {
		return stored.SpecVersion() < version && HasSameConfig(stored, s)
	})
}

// keepsRelease reports whether the new version s needs no action, because the spec's release carries it out. A release follows
// the instance count. Until it is Rolling, it also restarts the versions that it maintains.
func (p *preparer) keepsRelease(old, s core.RunSpec) bool {
	r := p.current.Release(s.SpecID())
	if r == nil || p.returning[s.SpecID()] || p.change.Move != nil || !HasSameConfig(old, s) {
		return false
	}
	return r.State != core.ReleaseRolling || s.InstanceCount() > 0 && actionFor(old, s) != core.ActionRestart
}

// policyFor returns the rollback policy for a new candidate. An invalid label, which only an import can store, disables it.
func (p *preparer) policyFor(s core.RunSpec) core.RollbackPolicy {
	policy := p.change.RollbackPolicy
	label, hasLabel := s.SpecLabels()[LabelRollback]
	if !policy.IsEnabled() || policy.IsDefault && (hasLabel || s.IsResident() || p.current.Stable(s.SpecID()).Stable == 0) {
		policy, _ = ParseRollbackPolicy(label)
	}
	policy.IsDefault = false
	return policy
}

// planReleases sets u.Releases, and the baselines in u.Changes. A new version gets a release if it has canaries or a rollback
// policy, or if it depends on a spec of the same request that has a release.
func (p *preparer) planReleases(u *Update) {
	u.Releases = make(map[core.PathID]*core.Release)
	actions := ActionsIn(u.Steps)
	candidates := make(map[core.PathID]*core.Release)
	isRecovery := p.change.Rollback || p.change.Restores || p.change.Move != nil
	for n, c := range u.Changes {
		old, existed := p.current.Spec(c.ID)
		s, exists := p.target.Spec(c.ID)
		current := p.current.Release(c.ID)
		switch {
		case current != nil && actions[c.ID] == "":
			u.Releases[c.ID] = p.adjustRelease(*current, old, s)
		case !existed && !isRecovery:
			candidates[c.ID] = &core.Release{State: core.ReleaseWaiting}
		case core.UnpromotedCanary(s) != nil, exists && actions[c.ID] == core.ActionRestart && !isRecovery && !p.returning[c.ID] &&
			!p.current.Stable(c.ID).Covers(s):
			r := p.newRelease(current, old, s)
			candidates[c.ID] = r
			if r.Policy.IsEnabled() || core.UnpromotedCanary(s) != nil || current != nil && HasSameConfig(old, s) {
				u.Releases[c.ID] = r
			}
		}
		if existed && (current != nil || actions[c.ID] == core.ActionRestart && c.From == c.To) {
			u.Changes[n].Undo = new(p.baselineOf(old))
		}
	}
	isRepeated := func(id core.PathID) bool { return p.unchanged[id] != nil && p.current.Release(id) != nil }
	protected := nearestDependencies(p.target, func(id core.PathID) bool { return u.Releases[id] != nil || isRepeated(id) })
	unfinished := nearestDependencies(p.target, func(id core.PathID) bool {
		return candidates[id] != nil || u.Releases[id] != nil || isRepeated(id)
	})
	for n, c := range u.Changes {
		if r := candidates[c.ID]; r != nil && (u.Releases[c.ID] != nil || len(protected(c.ID)) > 0) {
			r.WaitsFor = union(r.WaitsFor, unfinished(c.ID))
			u.Releases[c.ID] = r
			u.Changes[n].Undo = new(r.Baseline)
		}
	}
}

// newRelease returns the release of the candidate s, which replaces the definition old and its release, if it has one.
func (p *preparer) newRelease(current *core.Release, old, s core.RunSpec) *core.Release {
	r := &core.Release{State: core.ReleaseWaiting, Baseline: p.baselineOf(old), Policy: p.policyFor(s)}
	if s.InstanceCount() == 0 {
		r.Count = 0
	}
	if current != nil {
		r.WaitsFor = current.WaitsFor
		r.RestartedAt = current.RestartedAt
		if HasSameConfig(old, s) || core.UnpromotedCanary(old) != nil {
			r.Policy = cmp.Or(r.Policy, current.Policy)
		}
	}
	return r
}

// adjustRelease returns a release after a change for which keepsRelease is true.
func (p *preparer) adjustRelease(r core.Release, old, s core.RunSpec) *core.Release {
	if stable, _ := p.current.SpecAt(s.SpecID(), r.Fallback); s.InstanceCount() != old.InstanceCount() {
		r.Count = s.InstanceCount()
		if core.IsDaemon(stable) {
			r.Count = min(1, r.Count)
		}
	}
	if p.restart[s.SpecID()] {
		r.RestartedAt = p.version
	}
	return &r
}

// nearestDependencies returns a function that lists the matching apps that a spec depends on, directly or through apps that do
// not match. A group represents its matching apps, so that the lists stay short. The results must not be modified.
func nearestDependencies(tree core.Tree, matches func(core.PathID) bool) (list func(core.PathID) []core.PathID) {
	known := make(map[core.PathID][]core.PathID)
	return func(id core.PathID) []core.PathID {
		found, isKnown := known[id]
		if isKnown {
			return found
		}
		known[id] = nil
		_, isSpec := tree.Spec(id)
		for _, dependency := range dependenciesOf(tree, id) {
			switch {
			case !matches(dependency):
				found = append(found, list(dependency)...)
			case isSpec:
				found = append(found, dependency)
			default:
				found = append(found, id)
			}
		}
		slices.Sort(found)
		known[id] = slices.Compact(found)
		return known[id]
	}
}
