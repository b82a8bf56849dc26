package traefik

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/privatenet"
	"stadion/marathonapi/routing"
)

// guards is an ordered list of redirects or passwords, each of which is called a guard. Only the first guard that
// matches a request is applied.
type guards struct {
	matchIndex
	middlewares []string // parallel to the matches
}

func (g *guards) add(m routing.Match, middleware string) {
	if isValidMatch(m) {
		g.matchIndex.add(m.Unescaped())
		g.middlewares = append(g.middlewares, middleware)
	}
}

// region is a set of requests and the middlewares that apply to them. A request belongs to the region if it satisfies
// every Match in parts.
type region struct {
	parts       []routing.Match
	middlewares []string
}

// split divides r into smaller regions, so that at most one guard applies to each of them. The regions are returned in
// order of precedence. In each region, the guard's middleware comes before r.middlewares. If a guard's match is in
// isRouted, an earlier route already handles all requests for that guard, so the guard gets no region.
func (g *guards) split(r region, isRouted map[routing.Match]bool) []region {
	var regions []region
	for _, i := range g.findOverlapping(r.parts) {
		match := g.matches[i]
		middlewares := slices.Concat(g.middlewares[i:i+1], r.middlewares)
		if slices.ContainsFunc(r.parts, match.Covers) {
			return append(regions, region{r.parts, middlewares})
		}
		if !isRouted[match] {
			regions = append(regions, region{append(slices.Clip(r.parts), match), middlewares})
		}
	}
	return append(regions, r)
}

// addSharedPorts adds the routers of the HTTP and HTTPS entry points.
func (t *translator) addSharedPorts(table *routing.Table) {
	entryPoints := slices.DeleteFunc([]string{t.config.EntryPoints.http, t.config.EntryPoints.https},
		func(name string) bool { return name == "" })
	if len(entryPoints) == 0 {
		return // Add no routers, because Traefik attaches a router without entry points to all entry points.
	}

	var redirects guards
	for _, match := range table.Redirects {
		redirects.add(match,
			t.addMiddleware(routing.HTTP, "redirectScheme", object{"scheme": "https", "permanent": true}))
	}

	passwords := map[core.PathID]guards{}
	for _, password := range table.Passwords {
		ofApp := passwords[password.App]
		ofApp.add(password.Match, t.addPassword(password))
		passwords[password.App] = ofApp
	}

	var routers []object
	isRouted := map[routing.Match]bool{}
	addRouters := func(match routing.Match, scheme string, passwords guards, service string, middlewares []string) {
		entryPoints := entryPoints
		switch scheme {
		case routing.SchemeHTTP:
			entryPoints = []string{t.config.EntryPoints.http}
		case routing.SchemeHTTPS:
			entryPoints = []string{t.config.EntryPoints.https}
		}
		if entryPoints[0] == "" {
			return
		}

		for _, protected := range passwords.split(region{[]routing.Match{match}, middlewares}, isRouted) {
			for _, r := range redirects.split(protected, isRouted) {
				router := newRouter(entryPoints, service, r.middlewares)
				router["rule"] = buildRule(r.parts)
				routers = append(routers, router)
			}
		}
		isRouted[match] = isRouted[match] || scheme == ""
	}

	backends := map[*routing.Backend]httpBackend{}
	for _, route := range table.Routes {
		if !isValidMatch(route.Match) {
			continue
		}
		backend, ok := backends[route.Backend]
		if !ok {
			backend = t.addHTTPBackend(route.Backend)
			backends[route.Backend] = backend
		}

		middlewares := t.routeMiddlewares(backend, route)
		if route.IsLocal {
			loopback := t.allowOnly(routing.HTTP, netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128"))
			middlewares = append(loopback, middlewares...)
		}
		addRouters(route.Unescaped(), route.Scheme, passwords[route.App], backend.service, middlewares)
	}

	// Send unmatched requests to a service without servers, so that Traefik returns 503 instead of 404.
	unmatched := t.add(routing.HTTP, "services", "unmatched", object{"loadBalancer": object{"passHostHeader": true}})
	addRouters(routing.Match{}, "", guards{}, unmatched, nil)
	t.addRankedRouters(routing.HTTP, routers)
}

func newRouter(entryPoints []string, service string, middlewares []string) object {
	router := object{"entryPoints": entryPoints, "service": service}
	if len(middlewares) > 0 {
		router["middlewares"] = middlewares
	}
	return router
}

// addRankedRouters adds routers with descending priorities. If two routers have the same rule and entry points, only
// the first is added.
func (t *translator) addRankedRouters(protocol routing.Protocol, routers []object) {
	isAdded := map[string]bool{}
	for i, router := range routers {
		key := router["rule"].(string) + " " + strings.Join(router["entryPoints"].([]string), " ")
		if !isAdded[key] {
			isAdded[key] = true
			router["priority"] = len(routers) - i
			t.add(protocol, "routers", newName(trimHash(router["service"].(string)), key), router)
		}
	}
}

// addPassthroughs adds the routers that forward TLS connections by their server name.
func (t *translator) addPassthroughs(routes []*routing.Route) {
	var routers []object
	for _, route := range routes {
		if !isValidMatch(route.Match) {
			continue
		}
		if t.config.EntryPoints.https == "" {
			t.report(route.Backend.App, "TLS connections are not passed through, because --traefik_entrypoints "+
				"has no https entry point.")
			continue
		}

		router := t.newTCPRouter(t.config.EntryPoints.https, route.Backend)
		router["rule"] = cmp.Or(hostCondition("HostSNI", route.Host), "HostSNI(`*`)")
		router["tls"] = object{"passthrough": true}
		routers = append(routers, router)
	}
	t.addRankedRouters(routing.TCP, routers)
}

func (t *translator) newTCPRouter(entryPoint string, backend *routing.Backend) object {
	return newRouter([]string{entryPoint}, t.addStreamService(routing.TCP, backend),
		t.addAllowList(routing.TCP, backend))
}

// addServicePorts adds a router for each service port that has an entry point.
func (t *translator) addServicePorts(table *routing.Table) {
	owners := map[string]*routing.Backend{}
	for _, port := range table.ServicePorts {
		entryPoint := t.config.EntryPoints.nameOf(port)
		if entryPoint == "" {
			continue
		}

		if owner := owners[entryPoint]; owner != nil {
			t.report(port.Backend.App, "Port %d is unavailable, because Traefik's entry point %s serves %s. Choose "+
				"another port.", port.Port, entryPoint, owner.App)
			continue
		}
		if port.Addr.IsValid() {
			t.report(port.Backend.App, "Port %d is not served, because Traefik cannot limit it to the address %s. Set that address "+
				"on the entry point %s and remove BIND_ADDR, or remove the port from --traefik_entrypoints.",
				port.Port, port.Addr, entryPoint)
			continue
		}

		owners[entryPoint] = port.Backend
		if port.AcceptProxy {
			t.report(port.Backend.App, "The option accept-proxy has no effect with Traefik. Enable proxyProtocol on "+
				"the entry point %s.", entryPoint)
		}

		router := t.newPortRouter(entryPoint, port)
		if router == nil {
			continue
		}
		if port.Protocol != routing.UDP && table.NeedsPrivateClient(port.Backend) {
			middlewares, _ := router["middlewares"].([]string)
			router["middlewares"] = append(t.allowOnly(port.Protocol, privatenet.Networks()...), middlewares...)
		}
		t.add(port.Protocol, "routers", newName("port-"+entryPoint), router)
	}
}

// allowOnly returns the middleware that admits only the clients in some networks.
func (t *translator) allowOnly(protocol routing.Protocol, networks ...netip.Prefix) []string {
	return t.addAllowList(protocol, &routing.Backend{AllowedNetworks: networks})
}

// newPortRouter returns the router of a service port, or nil if the port must not forward anything.
func (t *translator) newPortRouter(entryPoint string, port routing.ServicePort) object {
	switch port.Protocol {
	case routing.HTTP:
		backend := t.addHTTPBackend(port.Backend)
		router := newRouter([]string{entryPoint}, backend.service,
			t.routeMiddlewares(backend, &routing.Route{StripPrefix: port.Backend.StripPrefix}))
		router["rule"] = buildRule(nil)
		return router
	case routing.TCP:
		router := t.newTCPRouter(entryPoint, port.Backend)
		router["rule"] = "HostSNI(`*`)"
		if port.CertFile != "" {
			// Enable TLS on the router itself, because the TLS settings of an entry point apply only to HTTP routers.
			router["tls"] = object{"passthrough": false}
			t.report(port.Backend.App, certificateMessage)
			t.reportIgnored(port.Backend, port.ALPN != "", "The option alpn")
		}
		return router
	}

	if port.Backend.DenyAll || len(port.Backend.AllowedNetworks) > 0 {
		t.report(port.Backend.App, "UDP port %d is not served, because Traefik cannot restrict UDP clients by "+
			"network. Remove the port from --traefik_entrypoints, so that the built-in proxy serves it.",
			port.Port)
		return nil
	}
	if len(selectServers(port.Backend, t.failed)) == 0 {
		return nil // A UDP service without servers would be an empty object, which Traefik rejects.
	}
	return newRouter([]string{entryPoint}, t.addStreamService(routing.UDP, port.Backend), nil)
}
