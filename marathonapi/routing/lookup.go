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

// IsOnPort reports whether a route exists on the shared port with or without TLS.
func (r *Route) IsOnPort(isTLS bool) bool {
	if isTLS {
		return r.Scheme != SchemeHTTP
	}
	return r.Scheme != SchemeHTTPS
}

// OverridesPassthrough reports whether an HTTP route keeps the TLS connections for a host from a pass-through route that matches the
// host. An app's route for the exact host takes precedence over a wildcard.
func (r *Route) OverridesPassthrough(passthrough *Route, host string) bool {
	return passthrough.Host != host && r.Host == host && r.Backend.App != ""
}

// RoutesFor returns the routes of the shared ports that receive the requests for an address. It ignores the address's port.
//
// It scans the table. The proxy needs an index instead, but selects among the routes with the same predicates.
func (t *Table) RoutesFor(a Address) []*Route {
	var routes []*Route
	if a.Scheme != SchemeHTTPS {
		routes = t.httpRoutesFor(a, false)
	}
	if a.Scheme == SchemeHTTP {
		return routes
	}

	if passthrough := t.passthroughFor(a.Host); passthrough != nil {
		return append(routes, passthrough)
	}
	for _, route := range t.httpRoutesFor(a, true) {
		if !slices.Contains(routes, route) {
			routes = append(routes, route)
		}
	}
	return routes
}

// httpRoutesFor returns the routes that receive the requests for an address on the shared port with or without TLS.
func (t *Table) httpRoutesFor(a Address, isTLS bool) (routes []*Route) {
	for _, route := range t.Routes {
		if !route.IsOnPort(isTLS) || !a.IsMatchedBy(route.Match) {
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

	if slices.ContainsFunc(t.Routes, func(r *Route) bool { return r.OverridesPassthrough(t.Passthroughs[n], host) }) {
		return nil
	}
	return t.Passthroughs[n]
}

// FindByAppID returns the backend for a value of the X-Marathon-App-Id header, or nil.
func (t *Table) FindByAppID(id string) *Backend {
	if position, exists := t.ByAppID[id]; exists {
		return t.Backends[position]
	}
	return nil
}
