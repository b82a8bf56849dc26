package deployments

import "stadion/core"

// setScalingInfo sets the fields of a new version's VersionInfo that concern autoscaling.
func (p *preparer) setScalingInfo(s core.RunSpec, info *core.VersionInfo) {
	info.ReleasedInstances, info.ManuallyScaledAt = 0, 0
	if !core.IsAutoscaled(s) {
		return
	}
	if old, ok := p.current.Spec(s.SpecID()); ok && core.IsAutoscaled(old) {
		previous := old.SpecVersionInfo()
		info.ReleasedInstances, info.ManuallyScaledAt = previous.ReleasedInstances, previous.ManuallyScaledAt
		if by := p.change.By; old.InstanceCount() != s.InstanceCount() && !by.IsAutoscaler() && by.Client != core.ClientServer {
			info.ManuallyScaledAt = p.version
		}
	}
	if n, ok := p.change.ReleasedCounts[s.SpecID()]; ok {
		info.ReleasedInstances = n
	}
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
		isScaled := hasTo && to.InstanceCount() != count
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
