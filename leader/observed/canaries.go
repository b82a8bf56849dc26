package observed

import (
	"slices"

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

			weight := cluster.Release(a.Spec).CanaryWeight()
			if weight == nil {
				continue
			}

			if weights == nil {
				weights = make(map[core.PathID]int)
			}
			weights[a.Spec] = *weight
		}
	}
	return weights
}

// lastAbandonedWeight returns the canary weight of the newest abandoned candidate whose configuration differs from that of
// spec. It returns nil if there is no such candidate, or if it had no weight.
func lastAbandonedWeight(cluster *state.View, spec core.RunSpec) *int {
	for _, c := range slices.Backward(cluster.EndedCanaries(spec.SpecID())) {
		if c.PromotedAt == 0 && !spec.SpecVersionInfo().IsUpToDate(c.ConfigVersion) {
			return c.Weight
		}
	}
	return nil
}

// addWithdrawnWeight sets v.WithdrawnWeight if the last release before the target of v had a weight and was not promoted.
func addWithdrawnWeight(cluster *state.View, v *deployments.SpecView) {
	info := v.Target.SpecVersionInfo()
	weight := lastAbandonedWeight(cluster, v.Target)
	if weight == nil {
		return
	}

	specOf := cachedSpecOf(cluster)
	v.WithdrawnWeight = func(i *core.Instance) *int {
		spec, _ := specOf(i)
		if !cluster.IsUnpromoted(spec) || info.IsUpToDate(i.Version) {
			return nil
		}
		return weight
	}
}
