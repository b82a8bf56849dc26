package deployments

import "stadion/core"

// withScalingInfo returns the new version s with the fields of its VersionInfo that concern autoscaling. Until a candidate is
// promoted, the autoscaling policy of the stable version applies. A candidate that removes the policy therefore does not change the
// instance count yet.
func (p *preparer) withScalingInfo(s core.RunSpec) core.RunSpec {
	info := s.SpecVersionInfo()
	info.ReleasedInstances = 0
	info.ManuallyScaledAt = 0

	if !core.IsAutoscaled(s) && !core.IsAutoscaled(p.promotedAfter(s)) {
		return s.WithVersion(p.version, info)
	}

	old, existed := p.current.Spec(s.SpecID())
	if existed && (core.IsAutoscaled(old) || core.IsAutoscaled(core.PromotedVersion(p.current, old))) {
		info.ReleasedInstances = old.SpecVersionInfo().ReleasedInstances
		info.ManuallyScaledAt = old.SpecVersionInfo().ManuallyScaledAt

		// The candidate turns autoscaling off, but the autoscaler stays in charge until the promotion. The spec therefore keeps its
		// current count, and ReleasedInstances stores the requested count for later.
		kept := s.WithInstances(old.InstanceCount())
		if !core.IsAutoscaled(s) && !kept.SameDefinition(old) {
			info.ReleasedInstances = s.InstanceCount()
			s = kept
		}

		// The autoscaler respects a user's count for a while, so automatic changes must not look like manual ones.
		isByUser := !p.change.By.IsAutoscaler() && p.change.By.Client != core.ClientServer
		if isByUser && old.InstanceCount() != s.InstanceCount() {
			info.ManuallyScaledAt = p.version
		}
	}

	if n, ok := p.change.ReleasedCounts[s.SpecID()]; ok {
		info.ReleasedInstances = n
	}
	return s.WithVersion(p.version, info)
}
