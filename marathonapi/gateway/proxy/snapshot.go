package proxy

import (
	"cmp"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// Kind is the purpose of a port.
type Kind string

// The kinds of ports. The first three are shared by all apps.
const (
	KindHTTP    Kind = "http"
	KindHTTPS   Kind = "https"
	KindAppID   Kind = "appid"
	KindService Kind = "service"
	KindVIP     Kind = "vip"
)

// endpoint is a local address.
type endpoint struct {
	udp  bool
	addr netip.Addr // the zero value means all local addresses
	port uint16
}

func newEndpoint(protocol routing.Protocol, addr netip.Addr, port uint16) endpoint {
	addr = addr.Unmap()
	if addr.IsUnspecified() {
		addr = netip.Addr{}
	}
	return endpoint{udp: protocol == routing.UDP, addr: addr, port: port}
}

func (e endpoint) String() string {
	if !e.addr.IsValid() {
		return fmt.Sprintf(":%d", e.port)
	}
	return netip.AddrPortFrom(e.addr, e.port).String()
}

func (e endpoint) wildcard() endpoint { return endpoint{udp: e.udp, port: e.port} }

// overlaps reports whether the two endpoints have the same protocol and port, and a local address in common.
func (e endpoint) overlaps(other endpoint) bool {
	return e == other || e.wildcard() == other || e == other.wildcard()
}

// frontend describes how the proxy handles the traffic that arrives at an endpoint.
type frontend struct {
	endpoint
	kind        Kind
	protocol    routing.Protocol
	acceptProxy bool
	certFile    string
	alpn        string      // see routing.ServicePort
	app         core.PathID // empty on a shared port
	backend     *backend    // nil on a shared port
}

// shouldListen reports whether the port should be open. A TCP or UDP port without targets stays closed, so that the health
// checks of upstream load balancers fail.
func (f *frontend) shouldListen() bool {
	return f.protocol == routing.HTTP || f.backend.pool.Load().hasTargets()
}

func sharedFrontends(config Config) ([]*frontend, error) {
	var frontends []*frontend
	for _, port := range []struct {
		kind    Kind
		address string
	}{{KindHTTP, config.HTTP}, {KindHTTPS, config.HTTPS}, {KindAppID, config.AppID}} {
		if port.address == "" {
			continue
		}

		addr, err := net.ResolveTCPAddr("tcp", port.address)
		if err != nil {
			return nil, fmt.Errorf("--%s must have the form host:port or :port: %w", port.kind, err)
		}
		f := &frontend{
			endpoint:    newEndpoint(routing.HTTP, addr.AddrPort().Addr(), addr.AddrPort().Port()),
			kind:        port.kind,
			protocol:    routing.HTTP,
			acceptProxy: config.AcceptProxy && port.kind != KindAppID,
		}

		for _, other := range frontends {
			if f.overlaps(other.endpoint) {
				return nil, fmt.Errorf("--%s and --%s both use %s; choose different ports", other.kind, f.kind, f)
			}
		}
		frontends = append(frontends, f)
	}
	return frontends, nil
}

// snapshot is a routing table prepared for lookups. It is immutable once it is published.
type snapshot struct {
	config    *Config
	table     *routing.Table
	frontends map[endpoint]*frontend
	backends  map[string]*backend // by name
	passwords map[core.PathID]*appPasswords
	verifiers map[string]*verifier
	// byApp returns the backends by routing.Backend.App. Few snapshots need it, so it is computed at the first call.
	byApp     func() map[core.PathID][]*backend
	certFiles map[string]core.PathID // maps each certificate file named in an app label to an app that uses it
	problems  []routing.Problem
	// dependsOnMachine is set if the addresses of this machine's interfaces have decided whether a VIP is served.
	dependsOnMachine bool

	routes, redirects, passthroughs matchIndex
	certHosts                       matchIndex
	certHostFiles                   []string // parallel to certHosts
}

// hasSameRoutes reports whether a snapshot of a table would differ from s only in its table and the pools of its backends.
func (s *snapshot) hasSameRoutes(table *routing.Table) bool {
	return s.table.HasSameRoutes(table) && !s.dependsOnMachine
}

// snapshotBuilder builds a snapshot, reusing the backends and password verifiers of the previous snapshot.
type snapshotBuilder struct {
	*snapshot
	proxy    *Proxy
	previous *snapshot
	newLoads map[core.PathID]*atomic.Int64 // see loadOf
	// machineAddrs returns the addresses of this machine's interfaces, which it reads at most once.
	machineAddrs func() ([]net.Addr, error)
}

func (p *Proxy) buildSnapshot(table *routing.Table, previous *snapshot) *snapshot {
	if previous == nil {
		previous = &snapshot{byApp: indexByApp(nil)}
	}

	b := snapshotBuilder{
		proxy:        p,
		previous:     previous,
		newLoads:     map[core.PathID]*atomic.Int64{},
		machineAddrs: sync.OnceValues(net.InterfaceAddrs),
		snapshot: &snapshot{
			config:    &p.config,
			table:     table,
			frontends: make(map[endpoint]*frontend, len(previous.frontends)),
			backends:  make(map[string]*backend, len(previous.backends)),
			routes:    newMatchIndex(len(table.Routes)),
			passwords: map[core.PathID]*appPasswords{},
			verifiers: map[string]*verifier{},
			certFiles: map[string]core.PathID{},
		},
	}

	b.addRoutes()
	b.addPasswords()
	b.addFrontends()
	b.byApp = indexByApp(b.backends)

	for name, old := range previous.backends {
		if b.backends[name] != old {
			old.retire()
		}
	}
	return b.snapshot
}

// indexByApp returns a function that groups backends by their app when it is first called.
func indexByApp(backends map[string]*backend) func() map[core.PathID][]*backend {
	return sync.OnceValue(func() map[core.PathID][]*backend {
		byApp := make(map[core.PathID][]*backend, len(backends))
		for _, b := range backends {
			app := b.pool.Load().App
			byApp[app] = append(byApp[app], b)
		}
		return byApp
	})
}

func (b snapshotBuilder) addRoutes() {
	for _, route := range b.table.Routes {
		b.routes.add(route.Match)
		b.addBackend(route.Backend, routing.HTTP)
		if file := route.Backend.CertFile; file != "" && route.Host != "" {
			b.certHosts.add(routing.Match{Host: route.Host})
			b.certHostFiles = append(b.certHostFiles, file)
			b.certFiles[file] = route.Backend.App
		}
	}

	for _, route := range b.table.Passthroughs {
		b.passthroughs.add(routing.Match{Host: route.Host})
		b.addBackend(route.Backend, routing.TCP)
	}

	for _, match := range b.table.Redirects {
		b.redirects.add(match)
	}
	for _, position := range b.table.ByAppID {
		b.addBackend(b.table.Backends[position], routing.HTTP)
	}
}

func (b snapshotBuilder) addPasswords() {
	for n := range b.table.Passwords {
		password := &b.table.Passwords[n]
		if b.passwords[password.App] == nil {
			b.passwords[password.App] = &appPasswords{}
		}
		if password.Invalid {
			b.passwords[password.App].add(password, nil)
			continue
		}

		v := cmp.Or(b.verifiers[password.Hash], b.previous.verifiers[password.Hash])
		if v == nil {
			v = newVerifier(password.Hash)
		}
		b.verifiers[password.Hash] = v
		b.passwords[password.App].add(password, v)

		if v.err != nil {
			b.problems = append(b.problems, routing.Problem{
				App:    password.App,
				Impact: routing.RejectsClients,
				Message: fmt.Sprintf(
					"All requests for %s%s are denied: %v.", password.Host, password.Path, v.err),
			})
		}
	}
}

func (b snapshotBuilder) addFrontends() {
	config := &b.proxy.config
	for _, f := range b.proxy.sharedPorts {
		b.frontends[f.endpoint] = f
	}

	for _, port := range b.table.ServicePorts {
		if config.ServesPort != nil && config.ServesPort(port) {
			b.addAppFrontend(port.Backend, &frontend{
				endpoint:    newEndpoint(port.Protocol, port.Addr, port.Port),
				kind:        KindService,
				protocol:    port.Protocol,
				acceptProxy: port.AcceptProxy,
				certFile:    port.CertFile,
				alpn:        port.ALPN,
			})
		}
	}

	for _, vip := range b.table.VIPs {
		// The firewall protects only the VIP network from other machines.
		if config.VIPPort != 0 && !config.VIPNetwork.Contains(vip.Addr) {
			b.problems = append(b.problems, routing.Problem{
				App:     vip.Backend.App,
				Message: fmt.Sprintf("The VIP %s is not served, because it is outside --vip_network. Use a VIP with a name.", vip.Addr),
			})
			continue
		}

		if config.VIPs && vip.Addr.IsValid() && !vip.Addr.IsUnspecified() {
			b.addAppFrontend(vip.Backend, &frontend{
				endpoint: newEndpoint(vip.Protocol, vip.Addr, vip.Port),
				kind:     KindVIP,
				protocol: vip.Protocol,
			})
		}
	}
}

// addAppFrontend adds a frontend for a service port or VIP. If the address conflicts with an existing frontend, it
// reports a problem instead. A VIP may have the same port number as a frontend that listens on all addresses, unless
// the VIP's address is assigned to an interface of this machine.
func (b snapshotBuilder) addAppFrontend(spec *routing.Backend, f *frontend) {
	if b.proxy.config.ReservedPorts[f.port] && !b.proxy.config.isRedirected(f.endpoint) {
		b.problems = append(b.problems, routing.Problem{
			App: spec.App,
			Message: fmt.Sprintf(
				"The port %d is not served, because --reserved_ports keeps it for another program. Choose another port.", f.port),
		})
		return
	}

	owner := b.frontends[f.endpoint]
	for _, shared := range b.proxy.sharedPorts {
		if f.kind == KindService && f.overlaps(shared.endpoint) {
			owner = shared
		}
	}
	if other := b.frontends[f.wildcard()]; f.kind == KindVIP && other != nil && b.isMachineAddr(f.addr) {
		owner = other
	}

	if owner != nil {
		user := string(owner.app)
		if owner.backend == nil {
			user = "the gateway's --" + string(owner.kind)
		}
		b.problems = append(b.problems, routing.Problem{
			App: spec.App,
			Message: fmt.Sprintf(
				"The address %s is already used by %s. Choose another port.", f, user),
		})
		return
	}

	f.app = spec.App
	f.backend = b.addBackend(spec, f.protocol)
	b.frontends[f.endpoint] = f
	if f.certFile != "" {
		b.certFiles[f.certFile] = spec.App
	}
}

// isMachineAddr reports whether addr is assigned to an interface. It returns false if the interfaces cannot be listed.
func (b snapshotBuilder) isMachineAddr(addr netip.Addr) bool {
	b.dependsOnMachine = true
	networks, _ := b.machineAddrs()
	return slices.ContainsFunc(networks, func(network net.Addr) bool {
		prefix, err := netip.ParsePrefix(network.String())
		return err == nil && prefix.Addr() == addr
	})
}

func (b snapshotBuilder) addBackend(spec *routing.Backend, protocol routing.Protocol) *backend {
	if existing := b.backends[spec.Name]; existing != nil {
		return existing
	}

	result := b.previous.backends[spec.Name]
	// Create a new backend if an unrelated app has taken over the name. Requests that were routed with the previous
	// snapshot still use the old backend, and they must not reach the other app.
	if result == nil || !result.pool.Load().serves(spec.App) {
		result = newBackend(b.proxy)
	}

	old := result.pool.Load()
	load := old.appLoad
	if load == nil || old.App != spec.App {
		load = b.loadOf(spec.App)
	}

	result.update(spec, load, protocol == routing.UDP)
	b.backends[spec.Name] = result
	return result
}

// loadOf returns the counter of running requests that all backends of an app share.
func (b snapshotBuilder) loadOf(app core.PathID) *atomic.Int64 {
	for _, other := range b.previous.byApp()[app] {
		if pool := other.pool.Load(); pool.App == app {
			return pool.appLoad
		}
	}

	if b.newLoads[app] == nil {
		b.newLoads[app] = new(atomic.Int64)
	}
	return b.newLoads[app]
}

// findPassthrough returns the backend that receives the TLS connections for a server name, or nil if the proxy
// terminates TLS itself.
func (s *snapshot) findPassthrough(name string) *backend {
	i := s.passthroughs.find(name)
	if i < 0 {
		return nil
	}

	passthrough := s.table.Passthroughs[i]
	overrides := func(position int) bool { return s.table.Routes[position].OverridesPassthrough(passthrough, name) }
	if slices.ContainsFunc(s.routes.byHost[name], overrides) {
		return nil
	}
	return s.backends[passthrough.Backend.Name]
}

// socketFor returns the endpoint of the socket that receives the traffic for e. The kernel does not allow binding both
// a specific address and the wildcard address on one port. If both are needed, the wildcard socket receives all
// traffic.
func (s *snapshot) socketFor(e endpoint) endpoint {
	if s.config.isRedirected(e) {
		return endpoint{addr: e.addr, port: s.config.VIPPort}
	}
	if f := s.frontends[e.wildcard()]; f != nil && f.shouldListen() {
		return e.wildcard()
	}
	return e
}

// frontendFor returns the frontend for traffic that the socket received at the local address, or nil.
func (s *snapshot) frontendFor(socket endpoint, local netip.Addr) *frontend {
	if f := s.frontends[endpoint{udp: socket.udp, addr: local, port: socket.port}]; f != nil {
		return f
	}
	return s.frontends[socket]
}

// matchIndex holds a list of routing.Match values in order of precedence. They are indexed by host, so a lookup skips the
// entries of other hosts.
type matchIndex struct {
	hosts  []string
	paths  []pathPattern    // parallel to hosts
	byHost map[string][]int // positions of the matches for one exact host
	others []int            // positions of the matches for a wildcard or for any host
}

// newMatchIndex returns an empty index with room for the given number of matches. The zero value is also ready to use.
func newMatchIndex(size int) matchIndex {
	return matchIndex{hosts: make([]string, 0, size), paths: make([]pathPattern, 0, size), byHost: make(map[string][]int, size)}
}

func (x *matchIndex) add(match routing.Match) {
	position := len(x.hosts)
	x.hosts = append(x.hosts, match.Host)
	x.paths = append(x.paths, newPathPattern(match))
	if match.Host == "" || strings.HasPrefix(match.Host, "*") {
		x.others = append(x.others, position)
		return
	}

	if x.byHost == nil {
		x.byHost = map[string][]int{}
	}
	x.byHost[match.Host] = append(x.byHost[match.Host], position)
}

// find returns the position of the first match for a normalized host, or -1.
func (x *matchIndex) find(host string) int {
	for position := range x.onHost(host) {
		return position
	}
	return -1
}

// onHost yields the positions of the matches for a normalized host in ascending order.
func (x *matchIndex) onHost(host string) iter.Seq[int] {
	return func(yield func(int) bool) {
		next, later := x.byHost[host], x.others
		for len(next)+len(later) > 0 {
			if len(next) == 0 || (len(later) > 0 && later[0] < next[0]) {
				next, later = later, next
			}

			position := next[0]
			next = next[1:]
			if (routing.Match{Host: x.hosts[position]}).Matches(host, "") && !yield(position) {
				return
			}
		}
	}
}
