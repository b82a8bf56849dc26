package routing

import (
	"slices"

	"stadion/core"
)

// AreRoutesServed reports whether the given gateways serve everything that the routing labels of a spec request. If they do
// not, another load balancer may send requests to its tasks.
func AreRoutesServed(spec core.RunSpec, gateways []core.RouteSelection) bool {
	if FindTraefik2Label(spec.SpecLabels()) != "" {
		return false
	}

	state := StateWithoutTasks(spec)
	var served []Entrance
	var combined Options
	for _, g := range gateways {
		served = append(served, FindEntrances(state, Options{Groups: g.Groups, StrictMode: g.StrictMode, Traefik: g.Traefik})...)
		combined.Groups = append(combined.Groups, g.Groups...)
	}

	// An app in the groups "external" and "internal" may have a gateway for only one of them.
	for _, group := range Groups(state.Labels) {
		if !combined.servesGroup(group) {
			return false
		}
	}

	isTraefik := func(e Entrance) bool { return e.IsTraefik }
	requested := FindEntrances(state, Options{Groups: []string{AllGroups}, Traefik: true})
	if slices.ContainsFunc(requested, isTraefik) {
		return slices.ContainsFunc(served, isTraefik)
	}
	return len(served) > 0
}
