package traefik

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"stadion/marathonapi/routing"
)

const (
	stickyCookieName = "mesosphere_server_id"
	defaultStrategy  = "wrr"
	// dialTimeout is short, because the retry middleware tries another server afterwards.
	dialTimeout = "1s"
	// idleTimeout is shorter than the time after which common application servers close an idle connection.
	idleTimeout = "1s"

	certificateMessage = "SSL_CERT has no effect with Traefik, which uses its own certificates. Add the " +
		"certificate to Traefik's configuration."
)

// server is a target that receives traffic.
type server struct {
	addr   string
	weight int // greater than 0
}

// selectServers returns the targets that receive new traffic. Their weights are scaled so that the canary receives its
// percentage of the traffic.
func selectServers(b *routing.Backend, failed addrSet) []server {
	targets := slices.DeleteFunc(slices.Clone(b.Targets), func(t routing.Target) bool {
		hasFailedProbe := t.Unreachable && failed[t.Addr]
		return t.State != routing.Up || !t.Addr.IsValid() || hasFailedProbe
	})

	var oldTotal, newTotal int
	for _, t := range targets {
		if t.IsCanary {
			newTotal += t.Weight
		} else {
			oldTotal += t.Weight
		}
	}

	oldFactor, newFactor := 1, 1
	if b.Canary != nil && oldTotal > 0 && newTotal > 0 {
		oldFactor = (100 - b.Canary.Percent) * newTotal
		newFactor = b.Canary.Percent * oldTotal
	}
	if b.Canary != nil && b.Canary.Percent == 0 {
		newFactor = 0 // even if the old version has no targets
	}

	var servers []server
	divisor := 0
	for _, t := range targets {
		weight := t.Weight * oldFactor
		if t.IsCanary {
			weight = t.Weight * newFactor
		}
		if weight > 0 {
			// Remove the IPv6 zone, which would make the server's URL invalid.
			addr := netip.AddrPortFrom(t.Addr.Addr().WithZone(""), t.Addr.Port())
			servers = append(servers, server{addr.String(), weight})
			divisor = gcd(divisor, weight)
		}
	}

	for i := range servers {
		servers[i].weight /= divisor
	}
	return servers
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// addHTTPService adds the service of a backend and returns its name.
func (t *translator) addHTTPService(b *routing.Backend) string {
	transport := object{
		"insecureSkipVerify": b.SkipVerify,
		"forwardingTimeouts": object{
			"dialTimeout":           dialTimeout,
			"idleConnTimeout":       idleTimeout,
			"responseHeaderTimeout": cmp.Or(b.ServerTimeout, t.config.ResponseTimeout).String(),
		},
		"maxIdleConnsPerHost": 200, // Traefik's default, which custom transports do not inherit
	}
	balancer := object{"passHostHeader": true,
		"serversTransport": t.add(routing.HTTP, "serversTransports", newName("transport", transport), transport)}
	if strategy := t.selectStrategy(b); strategy != defaultStrategy { // Before 3.4, Traefik rejects a document with this field.
		balancer["strategy"] = strategy
	}

	scheme := "http"
	if b.Scheme == "https" || b.Scheme == "h2c" {
		scheme = b.Scheme
	}

	var servers []object
	for _, s := range selectServers(b, t.failed) {
		servers = append(servers, object{"url": scheme + "://" + s.addr, "weight": s.weight})
	}
	if len(servers) > 0 {
		balancer["servers"] = servers
	}

	if b.Sticky {
		balancer["sticky"] = object{"cookie": object{"name": stickyCookieName}}
	}
	return t.add(routing.HTTP, "services", newName(b.Name), object{"loadBalancer": balancer})
}

// selectStrategy returns the Traefik strategy that is closest to the backend's algorithm. It does not use "p2c" during
// a canary deployment, because p2c ignores weights. It does not use "hrw" with sticky sessions, because hrw ignores
// cookies.
func (t *translator) selectStrategy(b *routing.Backend) string {
	switch {
	case b.Balance == "leastconn" && b.Canary == nil:
		return "p2c"
	case b.Balance == "source" && !b.Sticky:
		return "hrw"
	case !slices.Contains([]string{"", "roundrobin", "leastconn", "source"}, b.Balance):
		t.note(b.App, "Traefik uses round robin instead of the algorithm "+b.Balance+".")
	}
	return defaultStrategy
}

// addStreamService adds the TCP or UDP service of a backend and returns its name. Traefik does not support weights on
// TCP and UDP servers. If the servers' weights differ, addStreamService therefore adds one service per weight and
// combines these services in a weighted service.
func (t *translator) addStreamService(protocol routing.Protocol, b *routing.Backend) string {
	t.reportUnsupportedLimits(b)
	if b.Balance != "" && b.Balance != "roundrobin" {
		t.note(b.App, "Traefik uses round robin instead of the algorithm "+b.Balance+" on TCP and UDP ports.")
	}

	addBalancer := func(name string, servers []object) string {
		balancer := object{}
		if len(servers) > 0 {
			balancer["servers"] = servers
		}
		if protocol == routing.TCP {
			balancer["serversTransport"] = t.addTCPTransport(b)
		}
		return t.add(protocol, "services", name, object{"loadBalancer": balancer})
	}

	byWeight := map[int][]object{}
	anyWeight := 0
	for _, s := range selectServers(b, t.failed) {
		byWeight[s.weight] = append(byWeight[s.weight], object{"address": s.addr})
		anyWeight = s.weight
	}
	if len(byWeight) <= 1 {
		return addBalancer(newName(b.Name), byWeight[anyWeight])
	}

	var services []object
	for _, weight := range slices.Sorted(maps.Keys(byWeight)) {
		services = append(services, object{"name": addBalancer(newName(b.Name, weight), byWeight[weight]),
			"weight": weight * len(byWeight[weight])})
	}
	return t.add(protocol, "services", newName(b.Name), object{"weighted": object{"services": services}})
}

func (t *translator) addTCPTransport(b *routing.Backend) string {
	// Traefik does not retry TCP connections, so the dial timeout must be long enough to survive a lost packet.
	transport := object{"dialTimeout": "5s", "dialKeepAlive": "5s"}
	if b.SendProxy {
		transport["proxyProtocol"] = object{"version": 1}
	}
	return t.add(routing.TCP, "serversTransports", newName("transport", transport), transport)
}

func (t *translator) reportUnsupportedHTTPSettings(b *routing.Backend) {
	t.reportUnsupportedLimits(b)
	if b.CertFile != "" {
		t.report(b.App, certificateMessage)
	}
	t.reportIgnored(b, b.LocationPrefix != "", "HTTP_BACKEND_REVPROXY_PATH")
	t.reportIgnored(b, b.SendProxy, "The option send-proxy on an HTTP port")
	t.reportIgnored(b, b.Reuse == routing.ReuseForbidden, "A line that forbids reusing connections")
	// STADION_MAX_BODY is not translated. Traefik can limit bodies only by buffering them, which breaks streaming.
	t.reportIgnored(b, b.MaxBodyBytes > 0, "STADION_MAX_BODY")
}

func (t *translator) reportUnsupportedLimits(b *routing.Backend) {
	t.reportIgnored(b, b.MaxConns > 0, "The option maxconn")
	t.reportIgnored(b, b.ClientTimeout > 0, "The line \"timeout client\"")
	t.reportIgnored(b, b.TunnelTimeout > 0, "The line \"timeout tunnel\"")
}

func (t *translator) reportIgnored(b *routing.Backend, isSet bool, setting string) {
	if isSet {
		t.report(b.App, "%s has no effect with Traefik. Use the built-in proxy if the app depends on it.", setting)
	}
}
