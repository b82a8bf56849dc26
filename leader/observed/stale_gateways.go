package observed

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

// KeptForGateways returns the replaced instances of a spec that must keep running, because gateways may not know their
// replacements. That is the case if AreGatewaysLateFor holds, or if the gateway is outdated on an agent whose tasks call the
// spec. The result is sorted by ID.
func KeptForGateways(cluster *state.View, id core.PathID) []core.InstanceID {
	if len(cluster.OutdatedCallers(id)) > 0 {
		return NeededByOutdatedRoutes(cluster, id)
	}
	if !cluster.HasLateGateway() {
		return nil
	}

	servesAll := hasGatewayForAllApps(cluster)
	specOf := cachedSpecOf(cluster)
	return slices.DeleteFunc(NeededByOutdatedRoutes(cluster, id), func(id core.InstanceID) bool {
		i, _ := cluster.Instance(id)
		spec, isStored := specOf(i)
		return !isStored || !mayBeRouted(spec, servesAll) || !AreGatewaysLateFor(cluster, spec)
	})
}

// AreGatewaysLateFor reports whether all gateways are late, or all of those that serve one of a definition's groups. The visitors of
// one group cannot use the gateways of another.
func AreGatewaysLateFor(cluster *state.View, spec core.RunSpec) bool {
	return cluster.AreAllGatewaysLate() || slices.ContainsFunc(discovery.RoutingGroups(spec.SpecLabels()), cluster.IsGatewayGroupLate)
}

// NeededByOutdatedRoutes returns the replaced instances of a spec on which a gateway depends if it does not know their
// replacements. The result is sorted by ID.
func NeededByOutdatedRoutes(cluster *state.View, id core.PathID) (needed []core.InstanceID) {
	if !isMeantToServe(cluster, id) {
		return nil
	}

	survivorSince := oldestSurvivorSince(cluster, id)
	specOf := cachedSpecOf(cluster)
	for i := range cluster.InstancesOf(id) {
		if !isBeingReplaced(i) || availabilityOf(cluster, specOf, i) != core.Available {
			continue
		}

		// The instance is not needed if an older available instance keeps running, because a gateway that knows the younger instance
		// also knows the older one. For example, a rollback can stop the candidate, because the stable instances were in the routes
		// before it.
		if survivorSince != 0 && survivorSince < i.ActiveSince {
			continue
		}
		needed = append(needed, i.ID)
	}
	return needed
}

// isMeantToServe returns false if a user has suspended or deleted a spec. A deployment that deletes one spec and creates another
// may be a rename, whose routes must keep working.
func isMeantToServe(cluster *state.View, id core.PathID) bool {
	if spec, exists := cluster.Spec(id); exists {
		return spec.InstanceCount() > 0
	}

	d, isHeld := cluster.HolderOf(id)
	return isHeld && slices.ContainsFunc(d.Specs, func(c core.SpecChange) bool { return c.From == 0 })
}

// isBeingReplaced reports whether a running instance is to stop in favor of another, provided that its spec is meant to serve.
func isBeingReplaced(i *core.Instance) bool {
	switch i.KillReason {
	case deployments.KilledForUpgrade, deployments.KilledForDrain, deployments.KilledForDeletion:
		return i.Condition == core.Running
	}
	return false
}

// oldestSurvivorSince returns the start of the oldest available instance that has the current configuration and is not stopping.
// It returns 0 if there is none.
func oldestSurvivorSince(cluster *state.View, id core.PathID) (since core.Timestamp) {
	spec, exists := cluster.Spec(id)
	if !exists {
		return 0
	}

	specOf := cachedSpecOf(cluster)
	for i := range cluster.InstancesOf(id) {
		isStaying := i.Condition == core.Running && !i.IsTerminating() && spec.SpecVersionInfo().IsUpToDate(i.Version)
		if isStaying && availabilityOf(cluster, specOf, i) == core.Available {
			since = min(cmp.Or(since, i.ActiveSince), i.ActiveSince)
		}
	}
	return since
}

// mayBeRouted reports whether a definition has ports that a gateway may serve. A gateway that is cut off cannot report its routes,
// so the labels decide.
func mayBeRouted(spec core.RunSpec, servesAll bool) bool {
	if len(core.HostPorts(spec)) == 0 {
		return false
	}
	if servesAll || discovery.HasRoutingLabel(spec.SpecLabels()) {
		return true
	}

	for _, port := range offers.DeclaredPorts(spec) {
		if discovery.HasRoutingLabel(port.Labels) || len(discovery.ParseVIPs(port.Labels)) > 0 {
			return true
		}
	}
	return false
}
