package routing

import (
	"slices"

	"stadion/core"
	"stadion/core/discovery"
)

// AreRoutesServed reports whether the given gateways serve everything that the routing labels of a spec request. If they do
// not, another load balancer may send requests to its tasks.
func AreRoutesServed(spec core.RunSpec, gateways []core.RouteSelection) bool {
	if labels := spec.SpecLabels(); FindTraefik2Label(labels) != "" && !discovery.IsTraefikDisabled(labels) {
		return false
	}

	state := StateWithoutTasks(spec)
	var served []Entrance
	var combined Options
	for _, g := range gateways {
		for _, e := range FindEntrances(state, Options{Groups: g.Groups, StrictMode: g.StrictMode, Traefik: g.Traefik}) {
			if len(e.Routes) > 0 || !g.NeedsRoute {
				served = append(served, e)
			}
		}
		combined.Groups = append(combined.Groups, g.Groups...)
	}

	// An app in the groups "external" and "internal" may have a gateway for only one of them.
	for _, group := range Groups(state.Labels) {
		if !combined.servesGroup(group) {
			return false
		}
	}

	for _, e := range FindEntrances(state, Options{Groups: []string{AllGroups}, Traefik: true}) {
		// In strict mode, a port without a route or a number of its own is usually left out on purpose.
		hasOwnRoute := e.HasOwnLabels && len(e.Routes) > 0
		isRequested := e.IsTraefik || hasOwnRoute || e.HasPortLabel
		if isRequested && !slices.ContainsFunc(served, e.IsSame) {
			return false
		}
	}
	return len(served) > 0
}
