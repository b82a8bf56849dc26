package observed

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// Endpoints returns the running and unreachable instances of an app or pod on one engine. An instance is eligible for
// traffic if it is available, reachable and not withheld.
//
// If the app has no such instance on any engine, the fault may lie with the health checks or the master instead of with
// the app. In that case, the lapsed and unreachable instances are eligible too.
func Endpoints(st *state.View, id core.PathID, engine core.Engine) (endpoints []offers.Endpoint) {
	specOf := cachedSpecOf(st)
	var fallbacks []int // indexes of the endpoints that are eligible if no instance is available
	hasAvailable := false
	for i, verdict := range Verdicts(st, id) {
		spec, ok := specOf(i)
		isUp := i.Condition == core.Running || i.Condition == core.Killing || i.Condition.IsUnreachable()
		if !ok || !isUp {
			continue
		}
		isAdmitted := verdict.Availability != core.Unproven && !verdict.IsWithheld
		isEligible := isAdmitted && verdict.Availability == core.Available && i.Condition == core.Running
		isStopping := i.IsTerminating() || i.Goal != core.GoalRunning
		hasAvailable = hasAvailable || isEligible && !isStopping
		if i.Agent.Engine != engine {
			continue
		}
		if isAdmitted {
			fallbacks = append(fallbacks, len(endpoints))
		}
		endpoints = append(endpoints, offers.Endpoint{Host: i.Agent.Host, IPs: i.Tasks[0].IPs,
			Ports: offers.InstancePorts(spec, i), IsEligible: isEligible, IsStopping: isStopping})
	}
	if !hasAvailable {
		for _, n := range fallbacks {
			endpoints[n].IsEligible = true
		}
	}
	return endpoints
}
