package routing

import (
	"cmp"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/types"
)

// applyVerdicts applies the server's decision about the app's traffic. It does nothing if serving is nil.
func (s *AppState) applyVerdicts(serving *types.Serving) {
	if serving == nil {
		return
	}

	s.HasVerdicts = true
	s.IsNew = serving.IsNew
	s.MayBeNewUntil = serving.MayBeNewUntil
	s.Predecessor = serving.Predecessor
	s.Canary = nil
	if serving.CanaryWeight != nil {
		s.Canary = &Canary{Percent: *serving.CanaryWeight}
	}

	switch {
	case serving.RouteApp != nil:
		s.routeBy(serving.RouteApp, NewAppDefinition(serving.RouteApp))
	case serving.RoutePod != nil:
		s.routeBy(serving.RoutePod, NewPodDefinition(serving.RoutePod))
	}

	verdicts := make(map[core.InstanceID]types.ServingInstance, len(serving.Instances))
	for _, verdict := range serving.Instances {
		verdicts[verdict.ID] = verdict
	}
	for n := range s.Tasks {
		t := &s.Tasks[n]
		verdict := verdicts[t.InstanceID]
		t.Availability = cmp.Or(verdict.Availability, core.Unproven)
		t.IsCanary = verdict.Canary
		t.IsWithheld = verdict.Withheld
		t.IsReady = true
	}
}

// routeBy makes an earlier version govern the app's routes.
func (s *AppState) routeBy(spec core.RunSpec, definition *Definition) {
	s.HasPendingRoutes = true
	s.OldDefinitions = map[core.Timestamp]*Definition{s.Version: s.Definition}
	s.Version = spec.SpecVersion()
	s.ConfigChangedAt = spec.SpecVersionInfo().LastConfigChangeAt
	s.Labels = compactLabels(spec.SpecLabels())
	s.Definition = definition
}

// IsRouteVersion reports whether a version is known to have the configuration that governs the routes.
func (s *AppState) IsRouteVersion(version core.Timestamp) bool {
	return s.ConfigChangedAt <= version && version <= s.Version
}

// AvailabilityOf returns the server's verdict on a task. Marathon has no verdicts, so the result is then derived from
// the check results. A task without results is never assumed to be healthy.
func (s *AppState) AvailabilityOf(t *TaskState) core.Availability {
	definition, _ := s.DefinitionAt(t.Version)
	switch {
	case !t.IsRunning() || !t.IsReady:
		return core.Unproven
	case t.Availability != "":
		return t.Availability
	case definition.HealthChecks == 0 || t.Health == Passing:
		return core.Available
	case t.WasHealthy:
		return core.Lapsed
	}
	return core.Unproven
}

// setRoutes sets the Route of each port from the labels of its app or pod.
func (d *Definition) setRoutes(labels map[string]string) {
	for n := range d.Ports {
		prefix := labelPrefix + strconv.Itoa(n)
		d.Ports[n].Route = labels[prefix+"_VHOST"] + labels[prefix+"_PATH"]
	}
}

// matchPorts returns the index of the port of d that serves each port of the definition that governs the routes, or -1
// if there is none. A release may insert or reorder ports, so they are matched by their route and their name first.
func (d *Definition) matchPorts(routed *Definition) []int {
	own := d.portNames()
	other := routed.portNames()
	indexes := make([]int, len(routed.Ports))
	for n, port := range routed.Ports {
		indexes[n] = discovery.MatchPort(own, other, n)
		hasSameRoute := indexes[n] >= 0 && d.Ports[indexes[n]].Route == port.Route
		if port.Route == "" || hasSameRoute {
			continue
		}
		if at := slices.IndexFunc(d.Ports, func(p PortDefinition) bool { return p.Route == port.Route }); at >= 0 {
			indexes[n] = at
		}
	}
	return indexes
}

func (d *Definition) portNames() (names []string) {
	for _, port := range d.Ports {
		names = append(names, port.Name)
	}
	return names
}

// portIndex returns the index in t.Ports of the port that serves port n of the app's routes, or -1 if there is none.
func (t *Task) portIndex(n int) int {
	switch {
	case t.routePorts == nil && n < len(t.Ports):
		return n
	case n < len(t.routePorts):
		return t.routePorts[n]
	}
	return -1
}
