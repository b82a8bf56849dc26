package render

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
)

// Serving returns the leader's decision about the traffic of an app or pod, given its current definition.
func Serving(snap *state.Snapshot, spec core.RunSpec) *types.Serving {
	versions := snap.Stable(spec.SpecID())
	out := &types.Serving{IsNew: versions.Stable == 0}
	if versions.BeforeTrial != nil && versions.BeforeTrial.Stable == 0 {
		out.MayBeNewUntil = versions.TrialEndsAt
	}

	if routed := observed.RouteDefinition(&snap.View, spec); routed.SpecVersion() != spec.SpecVersion() {
		out.RouteApp, _ = routed.(*core.App)
		out.RoutePod, _ = routed.(*core.Pod)
	}

	if release := snap.Release(spec.SpecID()); release.NeedsPromotion() {
		out.StableVersion = release.Fallback
		out.CanaryWeight = release.Canary.Weight
	}

	if release := snap.Release(spec.SpecID()); release != nil {
		out.Predecessor = release.Predecessor
	}

	for i, verdict := range observed.Verdicts(&snap.View, spec.SpecID()) {
		out.Instances = append(out.Instances, types.ServingInstance{
			ID:           i.ID,
			Availability: verdict.Availability,
			Canary:       verdict.IsCanary,
			Withheld:     verdict.IsWithheld,
		})
	}
	return out
}
