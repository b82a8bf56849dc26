package render

import (
	"slices"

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

// MarkStopping marks the instances of a pod that are about to be killed.
func MarkStopping(snap *state.Snapshot, status *types.PodStatus) {
	for n := range status.Instances {
		i, exists := snap.Instance(status.Instances[n].ID)
		status.Instances[n].Stopping = exists && i.IsTerminating()
	}
}

// TaskAddresses returns the tasks of an app that may be running, with those fields of Encoder.Task that routes depend on.
func TaskAddresses(snap *state.Snapshot, app core.PathID) (tasks []types.Task) {
	for i := range snap.InstancesOf(app) {
		if !IsListed(i) || !mayBeRunning(&i.Tasks[0]) {
			continue
		}

		t := &i.Tasks[0]
		tasks = append(tasks, types.Task{
			ID:          t.ID,
			SlaveID:     i.Agent.ID,
			Host:        i.Address(),
			IPAddresses: t.Addresses(),
			Ports:       slices.DeleteFunc(slices.Clone(t.HostPorts), func(port int) bool { return port == 0 }),
			State:       string(TaskState(i, t)),
			Stopping:    i.IsTerminating(),
			StartedAt:   t.StartedAt,
			Version:     i.Version,
		})
	}
	return tasks
}
