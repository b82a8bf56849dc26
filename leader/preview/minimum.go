package preview

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/leader/preview/outcome"
)

// lowPoint tracks the lowest number of available instances of a spec during a simulation.
type lowPoint struct {
	minimum int
	counts  state.Counts // at the last check
}

func newLowPoints(v *state.View, ids []core.PathID) map[core.PathID]*lowPoint {
	lows := make(map[core.PathID]*lowPoint, len(ids))
	for _, id := range ids {
		lows[id] = &lowPoint{minimum: countAvailable(v, id, nil), counts: v.Counts(id)}
	}
	return lows
}

// recordLowPoints lowers the minimums to the present numbers. It must run after each batch, before the engines respond.
func (w *world) recordLowPoints() {
	for id, low := range w.lows {
		// No simulated task fails, so an instance can only cease to be available by being stopped or expunged.
		counts := w.view().Counts(id)
		mayHaveDropped := counts.Terminating > 0 || counts != low.counts
		if low.minimum > 0 && mayHaveDropped {
			low.minimum = min(low.minimum, countAvailable(w.view(), id, nil))
		}
		low.counts = counts
	}
}

// minimumOf returns the minimum of a spec once the simulation has ended. The stopped instances of the effect must be known.
func (w *world) minimumOf(id core.PathID, e *outcome.Effect) int {
	simulated := w.lows[id].minimum
	spec, exists := w.view().Spec(id)
	if _, wasDeploying := w.before.HolderOf(id); !exists || !wasDeploying || !e.IsUpgraded {
		return simulated
	}

	// A rollout that begins at rest reaches its lowest point at once. In one that is under way, that point depends on how soon the new
	// instances start, so only the strategy is a promise. A strategy without a minimum waits for no start.
	guaranteed, _ := deployments.UpgradeLimits(spec)
	if guaranteed == 0 {
		return simulated
	}
	return min(simulated, max(guaranteed, countAvailable(w.before, id, e.Stopped)))
}

// requireMajority returns 0 instead of a minimum that leaves an app with members without a majority, because the health checks of the
// remaining members then usually fail. It uses the count before the change, since scaling does not update a program's list of peers.
func requireMajority(before *state.View, id core.PathID, minimum int) int {
	spec, _ := before.Spec(id)
	app, isApp := spec.(*core.App)
	if !isApp || !core.HasMembers(app) || len(app.HealthChecks) == 0 {
		return minimum
	}

	// A member that waits for a dependency's release has no instance yet.
	count := 0
	for i := range before.InstancesOf(id) {
		count = max(count, min(i.ID.Member(), app.Instances))
	}
	if 2*minimum <= count {
		return 0
	}
	return minimum
}

// countAvailable returns the number of instances of a spec that get requests, except for those in the sorted list.
func countAvailable(v *state.View, id core.PathID, except []core.InstanceID) (n int) {
	for i := range v.InstancesOf(id) {
		_, isExcepted := slices.BinarySearch(except, i.ID)
		isStaying := !isExcepted && i.Condition == core.Running && !i.IsTerminating()
		if isStaying && observed.AvailabilityOf(v, i) == core.Available {
			n++
		}
	}
	return n
}

// estimateMinimum returns the number of instances that do not stop, or the minimum of the upgrade strategy if that applies and
// is higher. The list of stopped instances must be sorted.
func (e *estimator) estimateMinimum(id core.PathID, effect *outcome.Effect) int {
	untouched := countAvailable(e.view, id, effect.Stopped)
	if !e.isGradual[id] {
		return untouched
	}

	spec, _ := e.target(id)
	guaranteed, _ := deployments.UpgradeLimits(spec)
	if old, existed := e.view.Spec(id); existed && old.SpecVersionInfo().Engine != spec.SpecVersionInfo().Engine {
		guaranteed, _ = deployments.MoveLimits(spec)
	}

	// The instances that a user kills do not wait for their replacements.
	killed := slices.DeleteFunc(slices.Clone(effect.Stopped), func(id core.InstanceID) bool { return !e.isKilled[id] })
	return max(untouched, min(guaranteed, countAvailable(e.view, id, killed)))
}
