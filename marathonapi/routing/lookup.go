package routing

import (
	"slices"
)

// Address is the part of a URL that selects a route.
type Address struct {
	Scheme string // SchemeHTTP, SchemeHTTPS, or "" for both
	Host   string // normalized with NormalizeHost
	Port   uint16 // 0 if the URL has none
	Path   string // as a client sends it, without the query; "" for all paths of the host
}

// IsMatchedBy reports whether m matches a request for the address, or for one of its paths if it has none.
func (a Address) IsMatchedBy(m Match) bool {
	if a.Path == "" {
		return matchesHost(m.Host, a.Host)
	}
	return m.Matches(a.Host, a.Path)
}

// RoutesFor returns the routes of the shared ports that receive the requests for an address. It ignores the address's port.
func (t *Table) RoutesFor(a Address) []*Route {
	var routes []*Route
	if a.Scheme != SchemeHTTPS {
		routes = t.httpRoutesFor(a, SchemeHTTP)
	}
	if a.Scheme == SchemeHTTP {
		return routes
	}

	if passthrough := t.passthroughFor(a.Host); passthrough != nil {
		return append(routes, passthrough)
	}
	for _, route := range t.httpRoutesFor(a, SchemeHTTPS) {
		if !slices.Contains(routes, route) {
			routes = append(routes, route)
		}
	}
	return routes
}

// httpRoutesFor returns the routes that receive the requests for an address on the shared port of a scheme.
func (t *Table) httpRoutesFor(a Address, scheme string) (routes []*Route) {
	for _, route := range t.Routes {
		isOnPort := route.Scheme == "" || route.Scheme == scheme
		if !isOnPort || !a.IsMatchedBy(route.Match) {
			continue
		}
		if a.Path != "" {
			return []*Route{route}
		}

		// The table keeps a route with a wildcard, although the routes of this host may leave it no path.
		onHost := route.Match
		onHost.Host = a.Host
		if !slices.ContainsFunc(routes, func(earlier *Route) bool { return earlier.Covers(onHost) }) {
			routes = append(routes, route)
		}
	}
	return routes
}

// passthroughFor returns the route that receives the TLS connections for a host, or nil if the proxy terminates them.
func (t *Table) passthroughFor(host string) *Route {
	n := slices.IndexFunc(t.Passthroughs, func(r *Route) bool { return matchesHost(r.Host, host) })
	if n < 0 {
		return nil
	}

	// An app's HTTP route for the exact host takes precedence over a wildcard.
	isOwnRoute := func(r *Route) bool { return r.Host == host && r.Backend.App != "" }
	if t.Passthroughs[n].Host != host && slices.ContainsFunc(t.Routes, isOwnRoute) {
		return nil
	}
	return t.Passthroughs[n]
}
