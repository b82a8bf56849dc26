package observed

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// CanaryWeights returns the percentage of the traffic for the canaries of each spec that a deployment holds. Specs
// without waiting canaries or without a weight are omitted.
func CanaryWeights(cluster *state.View, d *core.Deployment) (weights map[core.PathID]int) {
	for _, step := range d.Steps {
		for _, a := range step.Actions {
			if a.Kind != core.ActionRestart {
				continue
			}

			spec, _ := cluster.Spec(a.Spec)
			c := core.UnpromotedCanary(spec)
			if c == nil || c.Weight == nil {
				continue
			}

			if weights == nil {
				weights = make(map[core.PathID]int)
			}
			weights[a.Spec] = *c.Weight
		}
	}
	return weights
}

// StableVersion returns the released version that runs beside the canaries of spec. It returns spec itself if that is
// released, and false if the stable version is no longer stored.
func StableVersion(cluster *state.View, spec core.RunSpec) (core.RunSpec, bool) {
	if c := core.UnpromotedCanary(spec); c != nil {
		return cluster.SpecAt(spec.SpecID(), c.Stable)
	}
	return spec, true
}

// lastWithdrawnCanary returns the canary state of the newest unpromoted version whose configuration differs from that of
// spec, or nil if there is none.
func lastWithdrawnCanary(cluster *state.View, spec core.RunSpec) (last *core.Canary) {
	info := spec.SpecVersionInfo()
	for _, version := range cluster.SpecVersions(spec.SpecID()) {
		if c := core.UnpromotedCanary(version); c != nil && !info.IsUpToDate(version.SpecVersion()) {
			last = c
		}
	}
	return last
}

// addWithdrawnWeight sets v.WithdrawnWeight if the last release before the target of v had a weight and was not promoted.
func addWithdrawnWeight(cluster *state.View, v *deployments.SpecView) {
	info := v.Target.SpecVersionInfo()
	last := lastWithdrawnCanary(cluster, v.Target)
	if last == nil || last.Weight == nil {
		return
	}

	specOf := cachedSpecOf(cluster)
	v.WithdrawnWeight = func(i *core.Instance) *int {
		spec, _ := specOf(i)
		if core.UnpromotedCanary(spec) == nil || info.IsUpToDate(i.Version) {
			return nil
		}
		return last.Weight
	}
}
