package deployments

import "stadion/core"

// withScalingInfo returns the new version s with the fields of its VersionInfo that concern autoscaling. Until a
// promotion, the policy of the stable version applies, so a candidate without a policy does not set the instance count.
func (p *preparer) withScalingInfo(s core.RunSpec) core.RunSpec {
	info := s.SpecVersionInfo()
	info.ReleasedInstances = 0
	info.ManuallyScaledAt = 0
	isAutoscaled := func(spec core.RunSpec) bool {
		return core.IsAutoscaled(spec) || core.IsAutoscaled(core.StableOf(p.current, spec))
	}
	if !isAutoscaled(s) {
		return s.WithVersion(p.version, info)
	}
	if old, ok := p.current.Spec(s.SpecID()); ok && isAutoscaled(old) {
		info.ReleasedInstances = old.SpecVersionInfo().ReleasedInstances
		info.ManuallyScaledAt = old.SpecVersionInfo().ManuallyScaledAt
		if kept := s.WithInstances(old.InstanceCount()); !core.IsAutoscaled(s) && !kept.SameDefinition(old) {
			info.ReleasedInstances = s.InstanceCount()
			s = kept
		}
		if by := p.change.By; old.InstanceCount() != s.InstanceCount() && !by.IsAutoscaler() && by.Client != core.ClientServer {
			info.ManuallyScaledAt = p.version
		}
	}
	if n, ok := p.change.ReleasedCounts[s.SpecID()]; ok {
		info.ReleasedInstances = n
	}
	return s.WithVersion(p.version, info)
}

// KeepCountsInRevert adjusts the change that reverts a deployment, so that it does not undo the scaling of later
// changes. A spec returns to its earlier count only if its current count is still the count that the deployment set.
func KeepCountsInRevert(d *core.Deployment, current core.Tree, ch *core.Change) {
	changes := make(map[core.PathID]core.SpecChange, len(d.Specs))
	for _, c := range d.Specs {
		changes[c.ID] = c
	}
	for n, restored := range ch.Put {
		id := restored.SpecID()
		ch.SetReleasedCount(restored, restored.SpecVersionInfo().ReleasedInstances)
		app, exists := current.Spec(id)
		if !exists {
			continue
		}
		count := app.InstanceCount()
		from, hasFrom := current.SpecAt(id, changes[id].From)
		to, hasTo := current.SpecAt(id, changes[id].To)
		// A forced scaling continues a protected release in a new deployment. The release has failed, and not the scaling.
		continuesRelease := hasFrom && hasTo && IsProtected(d, to) && HasSameConfig(from, to) && !HasSameConfig(restored, to)
		isScaled := hasTo && (to.InstanceCount() != count || continuesRelease && from.InstanceCount() < count)
		restoresStable := core.UnpromotedCanary(from) != nil || core.UnpromotedCanary(to) != nil
		if !isScaled && !core.IsAutoscaled(app) && !restoresStable {
			continue
		}
		if hasFrom && hasTo && !isScaled {
			count = from.InstanceCount()
		}
		ch.Put[n] = restored.WithInstances(count)
	}
}
