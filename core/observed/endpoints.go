package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// Endpoints returns the running and unreachable instances of an app or pod on one engine. An instance is eligible for
// traffic if it is healthy and ready.
//
// If the app has no such instance on any engine, the fault may lie with the health checks or the master instead of with
// the app. In that case, all instances that were healthy at some time are eligible, even if they are now unhealthy or
// unreachable.
func Endpoints(st *state.View, id core.PathID, engine core.Engine) (endpoints []offers.Endpoint) {
	specOf, checkedSince := cachedSpecOf(st), readinessCheckedSince(st, id)
	var fallbacks []int // indexes of the endpoints that are eligible if no instance is healthy
	hasHealthy := false
	for i := range st.InstancesOf(id) {
		spec, ok := specOf(i)
		isUp := i.Condition == core.Running || i.Condition == core.Killing || i.Condition.IsUnreachable()
		if !ok || !isUp || i.Agent == nil || len(i.Tasks) == 0 {
			continue
		}
		isReady := !isAwaitingReadiness(st, spec, i, checkedSince)
		isEligible, isStopping := isReady && passesHealthChecks(st, specOf, i), i.IsTerminating() || i.Goal != core.GoalRunning
		hasHealthy = hasHealthy || isEligible && !isStopping
		if i.Agent.Engine != engine {
			continue
		}
		if isReady && wasHealthy(st, spec, i) {
			fallbacks = append(fallbacks, len(endpoints))
		}
		endpoints = append(endpoints, offers.Endpoint{Host: i.Agent.Host, IPs: i.Tasks[0].IPs,
			Ports: offers.InstancePorts(spec, i), IsEligible: isEligible, IsStopping: isStopping})
	}
	if !hasHealthy {
		for _, n := range fallbacks {
			endpoints[n].IsEligible = true
		}
	}
	return endpoints
}

// PassesHealthChecks reports whether an instance is running and passes all its health checks. Until the checks have
// results in this term, it uses the stored health status.
func PassesHealthChecks(st *state.View, i *core.Instance) bool {
	return passesHealthChecks(st, st.SpecOf, i)
}

func passesHealthChecks(st *state.View, specOf func(*core.Instance) (core.RunSpec, bool), i *core.Instance) bool {
	if isHealthy(st, specOf, i) {
		return true
	}
	return i.Condition == core.Running && !i.Pod && st.Health(i.ID) == nil && isStoredAsHealthy(st, i)
}

func isStoredAsHealthy(st *state.View, i *core.Instance) bool {
	if alive, known := st.LastAlive(i.ID); known {
		return alive && i.Healthy != core.Unhealthy
	}
	return i.Healthy == core.Healthy
}

// wasHealthy reports whether an instance has started and has passed each of its health checks at some time.
func wasHealthy(st *state.View, spec core.RunSpec, i *core.Instance) bool {
	if !spec.HasHealthChecks() {
		return i.ActiveSince != 0
	}
	if health := st.Health(i.ID); health != nil {
		return !slices.ContainsFunc(health.Results, func(r state.HealthResult) bool { return !r.Alive && r.FirstSuccess == 0 })
	}
	return isStoredAsHealthy(st, i)
}

// readinessCheckedSince returns the start time of the deployment or drain that is running the readiness checks of a
// spec. It returns 0 if there is no such deployment or drain.
func readinessCheckedSince(st *state.View, id core.PathID) core.Timestamp {
	if d, ok := st.HolderOf(id); ok {
		if _, isCurrent := d.CurrentActionOn(id); isCurrent {
			return d.StartedAt
		}
	}
	if st.HasDrains() {
		for i := range st.InstancesOf(id) {
			if drain := st.DrainOf(i); drain != nil {
				return drain.Since
			}
		}
	}
	return 0
}

// isAwaitingReadiness reports whether an instance has failed its readiness check, or was launched after checkedSince
// and has no result yet.
func isAwaitingReadiness(st *state.View, spec core.RunSpec, i *core.Instance, checkedSince core.Timestamp) bool {
	if !spec.HasReadinessChecks() {
		return false
	}
	if result, ok := st.Readiness(i.Tasks[0].ID); ok {
		return !result.Ready
	}
	return checkedSince != 0 && i.Tasks[0].StagedAt >= checkedSince
}
