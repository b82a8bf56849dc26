package routing

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// This file keeps the requests that one label restricts from reaching the same tasks through a route without that label.

// traefikPriority returns the priority that Traefik 1 gives the segment. The default is the length of its rule.
func (s *segment) traefikPriority() int {
	if s.priority > 0 {
		return s.priority
	}
	return len(s.ruleText)
}

// denyClosedSegments denies the requests of each closed segment on all routes of the app, if Traefik would prefer that
// segment to an open one. Closing the segment's own routes is not enough, because Traefik ranks rules differently, matches
// the decoded path, and supports more matchers.
//
// For example, the segment admin has the rule "Host:shop.example;PathPrefix:/admin;Method:POST" and a password, and the segment
// site has "Host:shop.example". The gateway closes admin, because it does not support Method. Without a denial, site would pass
// POST /admin to the same tasks, and nothing would check the password.
func denyClosedSegments(segments []*segment) {
	var open *service
	lowest := math.MaxInt
	lowestByHost := make(map[string]int)
	for _, s := range segments {
		if s.backend.DenyAll {
			continue
		}
		for _, r := range s.rules {
			open = s.service
			lowest = min(lowest, s.traefikPriority())
			lowestByHost[r.Host] = min(cmp.Or(lowestByHost[r.Host], math.MaxInt), s.traefikPriority())
		}
	}
	if open == nil {
		return
	}

	for _, s := range segments {
		if !s.backend.DenyAll || s.traefikPriority() < lowest {
			continue
		}
		isOutranked := func(host string) bool { return cmp.Or(lowestByHost[host], math.MaxInt) <= s.traefikPriority() }
		for _, match := range widenTraefikRule(s.ruleText) {
			matchesManyHosts := match.Host == "" || match.Host[0] == '*'
			if matchesManyHosts || slices.ContainsFunc(enclosingHosts(match.Host), isOutranked) {
				open.denials = append(open.denials, rule{Match: match, label: s.restrictedBy})
			}
		}

		if len(open.denials) > maxRulesPerApp {
			open.denials = []rule{{label: s.restrictedBy}}
			return
		}
	}
}

// widenTraefikRule returns matches that include every request of a rule. A rule combines its matchers with AND, so the
// function can omit those that the gateway does not support. For example, "Host:shop.example;Method:POST" becomes all requests
// for shop.example. A denial may cover too much, but never too little.
func widenTraefikRule(text string) []Match {
	hosts := []string{""}
	paths := []rule{{}}
	for part := range strings.SplitSeq(text, ";") {
		partHosts, partPaths, err := parseTraefikRule(part)
		if err != nil {
			continue
		}
		if partHosts[0] != "" {
			hosts = partHosts
		} else {
			paths = partPaths
		}
	}

	if len(hosts)*len(paths) > maxRulesPerApp {
		return []Match{{}}
	}

	var matches []Match
	for _, host := range hosts {
		for _, r := range paths {
			r.Host = host
			matches = append(matches, r.Match)
			if r.ExactPath {
				// Traefik's exact paths also capture the spelling with or without a trailing slash.
				other, hasSlash := strings.CutSuffix(r.Path, "/")
				if !hasSlash {
					other += "/"
				}
				matches = append(matches, Match{Host: host, Path: other, ExactPath: true})
			}
		}
	}
	return matches
}

// closeBypassingSegments closes each Traefik segment that overlaps with a route of the same port that marathon-lb labels
// limit to certain clients. A password needs no such check, because it applies to all routes of its app.
//
// For example, marathon-lb's labels allow only 10.0.0.0/8 on shop.example, and an old Traefik label routes shop.example/api to
// the same port. Its longer path would win, and open /api to the internet.
func (p *parser) closeBypassingSegments(ports []*portConfig) {
	for _, port := range ports {
		allowsAllClients := !port.backend.DenyAll && len(port.backend.AllowedNetworks) == 0
		if port.isPassthrough || allowsAllClients {
			continue
		}

		for _, s := range p.services {
			mayBeSamePort := s.portIndex == port.portIndex || s.targetPort != 0
			if s.kind != traefikService || s.backend.DenyAll || !mayBeSamePort {
				continue
			}

			n := slices.IndexFunc(s.rules, port.hasOverlappingRule)
			if n >= 0 {
				s.sharingKey = ""
				p.closeService(s, s.rules[n].label, fmt.Sprintf("the route %s would bypass the restriction in %s",
					s.rules[n].Match, port.restrictedBy), "remove the app's Traefik labels, or give them another host")
			}
		}
	}
}

func (s *service) hasOverlappingRule(other rule) bool {
	return slices.ContainsFunc(s.rules, func(r rule) bool { return r.overlaps(other.Match) })
}

// checkNewerMember handles a restricted port of a deployment group's member whose labels do not apply, because those of the
// oldest member do. It acts only if the oldest member leaves that port open.
//
// For example, shop-green adds a password, but shop-blue is older and has none. The site stays open, as with marathon-lb, and the
// user is told why. If their order is unknown, shop-green may be the older one, so the port is closed instead.
func checkNewerMember(oldest, newer *entry, restricted *service) {
	n := slices.IndexFunc(oldest.services, func(s *service) bool {
		return s.kind == marathonLBService && s.portIndex == restricted.portIndex
	})
	if restricted.restrictedBy == "" || n < 0 || oldest.services[n].restrictedBy != "" {
		return
	}

	message := fmt.Sprintf("This restriction has no effect until %s is deleted, because the labels of the oldest app in a "+
		"deployment group apply. Add the label to that app too.", oldest.state.ID)
	if !hasKnownOrder(oldest.state, newer.state) {
		oldest.services[n].backend.DenyAll = true
		message = fmt.Sprintf("All clients are denied, because %s is in the same deployment group without this restriction, "+
			"and it is unknown which app is older. Add the label to that app too, or set %s.", oldest.state.ID, labelStartedAt)
	}
	newer.problems = append(newer.problems, Problem{App: newer.state.ID, Label: restricted.restrictedBy, Message: message})
}
