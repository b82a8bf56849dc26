package routing

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stadion/core/lazyregexp"
)

// Entrance describes the ways through a gateway to one port of an app, or to one segment of its Traefik labels.
type Entrance struct {
	Name      string // identifies the entrance within its app, whatever the gateway's flags are
	PortIndex int
	IsTraefik bool
	Groups    []string // empty if the labels name no group

	Routes     []Match
	NeedsHTTPS bool   // the routes redirect to HTTPS or are served only there
	ClosedBy   string // the label because of which all clients are denied, or ""

	ServicePorts []ServicePort // without Backend
	HasPortLabel bool          // a label sets the number of the service port
	HasOwnLabels bool          // the port has any marathon-lb label of its own
}

// IsSame reports whether other is the same entrance of an app, possibly at another gateway.
func (e Entrance) IsSame(other Entrance) bool {
	return e.Name == other.Name && e.IsTraefik == other.IsTraefik
}

// FindEntrances returns the entrances that a gateway with the given options has for an app, without its VIPs.
func FindEntrances(state *AppState, options Options) []Entrance {
	a := &portableApp{state: state}
	a.services, _ = parseLabels(state, &options)
	labels := slices.Collect(maps.Keys(state.Labels))

	var entrances []Entrance
	for _, s := range a.services {
		if s.kind == vipService {
			continue
		}

		prefix := s.label("")
		e := Entrance{
			Name:         s.backend.Name,
			PortIndex:    s.portIndex,
			IsTraefik:    s.kind == traefikService,
			Groups:       a.groupsOf(s),
			ServicePorts: s.listeners,
			HasPortLabel: s.portLabel != "",
			HasOwnLabels: slices.ContainsFunc(labels, func(key string) bool { return strings.HasPrefix(key, prefix) }),
		}
		if s.backend.DenyAll {
			e.ClosedBy = s.restrictedBy
		}

		isOnlyHTTPS := true
		for _, r := range s.rules {
			e.Routes = append(e.Routes, r.Match)
			isOnlyHTTPS = isOnlyHTTPS && r.scheme == SchemeHTTPS
		}
		requestsTLS := s.isPassthrough || len(s.redirects) > 0 || s.backend.hasTLSSettings()
		e.NeedsHTTPS = len(s.rules) > 0 && (isOnlyHTTPS || requestsTLS)
		entrances = append(entrances, e)
	}
	return entrances
}

// AllEntrances returns the entrances of an app at a gateway that serves all groups and reads Traefik's labels.
func AllEntrances(state *AppState) []Entrance {
	return FindEntrances(state, Options{Groups: []string{AllGroups}, Traefik: true})
}

var traefik2LabelPattern = lazyregexp.New(`(?i)^traefik\.(http|tcp|udp)\.(routers|services|middlewares)\.`)

// FindTraefik2Label returns the first label that has the syntax of Traefik 2 and 3, or "" if there is none.
func FindTraefik2Label(labels map[string]string) (first string) {
	for key := range labels {
		if traefik2LabelPattern.MatchString(key) {
			first = min(cmp.Or(first, key), key)
		}
	}
	return first
}
