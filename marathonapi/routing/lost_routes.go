package routing

import (
	"cmp"
	"strings"

	"stadion/core/lazyregexp"
)

// routeLabelPattern matches the labels of marathon-lb and Traefik 1 that decide which routes exist.
var routeLabelPattern = lazyregexp.New(`^HAPROXY_(\d+_)?(VHOST|PATH|PORT|GROUP|ENABLED)$|^traefik\.(.+\.)?(rule|domain|enable)$`)

// MayDefineRoute reports whether a label, which may be misspelled, can decide which routes an app has.
func MayDefineRoute(label string) bool {
	intended := cmp.Or(suggestLabel(label), label)
	isUnrecognizable := strings.HasPrefix(label, labelPrefix) && suggestPortLabel(label) == ""
	return isUnrecognizable || routeLabelPattern.MatchString(intended) || traefik2LabelPattern.MatchString(intended)
}

// LosesRoute reports whether one version of an app requests a route or service port that the next one does not.
func LosesRoute(from, to *AppState) bool {
	remaining := findRequestedRoutes(to)
	for route := range findRequestedRoutes(from) {
		if !remaining[route] {
			return true
		}
	}
	return false
}

// requestedRoute is one way to an app. Only one field is set.
type requestedRoute struct {
	match        Match
	port         uint16
	group        string
	traefik2Rule string
}

func findRequestedRoutes(state *AppState) map[requestedRoute]bool {
	routes := map[requestedRoute]bool{}
	for _, e := range AllEntrances(state) {
		for _, match := range e.Routes {
			routes[requestedRoute{match: match}] = true
		}
		for _, group := range e.Groups {
			routes[requestedRoute{group: group}] = true
		}
		if e.HasPortLabel && len(e.ServicePorts) > 0 {
			routes[requestedRoute{port: e.ServicePorts[0].Port}] = true
		}
	}

	for _, text := range findTraefik2Rules(state.Labels) {
		routes[requestedRoute{traefik2Rule: text}] = true
	}
	return routes
}

func findTraefik2Rules(labels map[string]string) (rules []string) {
	for label, value := range labels {
		if suggestTraefik2Label(label) != "" {
			return nil // Traefik skips an app that has an unknown option.
		}
		if traefik2LabelPattern.MatchString(label) && strings.HasSuffix(strings.ToLower(label), ".rule") {
			rules = append(rules, value)
		}
	}
	return rules
}
