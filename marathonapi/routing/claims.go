package routing

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
)

// anyDomain represents --domain in a Name, because the server does not know that flag.
const anyDomain = "*"

// placeholderDomainLength is the length of the result of placeholderDomain.
const placeholderDomainLength = 32

// The server does not know --vip_network either, so it compares the addresses of VIPs for these prefix lengths of IPv4.
// Names collide too often in smaller networks to reject them on suspicion.
const (
	minVIPNetworkBits = 8
	maxVIPNetworkBits = 16
)

type nameKind string

const (
	routeName           nameKind = "route"
	portName            nameKind = "service port"
	vipName             nameKind = "VIP name"
	addressName         nameKind = "address"
	dnsName             nameKind = "DNS name"
	deploymentGroupName nameKind = "deployment group"
	traefikBackendName  nameKind = "Traefik backend"
	unreadRoutesName    nameKind = "routes beyond the limit"
)

// Name is something through which an app receives traffic and that another app could ask for too, such as a host and
// path, a service port or a VIP. Names can be compared with ==.
type Name struct {
	kind nameKind
	// value is a host pattern for a route, an IP address or VIP name for an address, and the name itself otherwise.
	value string
	port  uint16 // the number of a service port, or the port of an address

	path          Match // the path of a route; the Host field is not set
	pathLength    int   // the length of the path as the label spells it, which determines the precedence
	isForAllHosts bool
	isImplicit    bool // see rule.isImplicit
	weight        int
	scheme        string // see Route.Scheme
	// guard names a setting, such as "password", that affects all requests for the host and path, whichever route
	// receives them. It is empty for the route itself.
	guard string

	// hostParts holds the host part of an address in the VIP network, for each prefix length.
	hostParts [maxVIPNetworkBits - minVIPNetworkBits + 1]uint32
	isHashed  bool // the address is derived from a VIP name
}

// Claim is a Name that a definition asks for.
type Claim struct {
	Name
	ID    core.PathID // the app or pod
	Field string      // the path of the responsible field, such as /labels/HAPROXY_0_VHOST
}

// Claims returns the names that any gateway could serve for a normalized definition, whatever its flags are. A service
// port of 0 claims nothing. The result has no duplicate names.
func Claims(spec core.RunSpec) []Claim {
	state := StateWithoutTasks(spec)
	services := parseForAnyGateway(state)
	c := claimList{spec: spec, state: state, domain: placeholderDomain(state), isAdded: map[Name]bool{}}
	c.add(Name{kind: dnsName, value: DNSLabel(state.ID)}, "/id")

	// A service port is claimed even if no gateway listens on it, because the app keeps it through later changes.
	for n, port := range state.Definition.Ports {
		if port.ServicePort != 0 && port.ServicePort != httpPort && port.ServicePort != httpsPort {
			c.add(Name{kind: portName, port: port.ServicePort}, c.servicePortField(n))
		}
	}

	if group := deploymentGroup(state); group != "" {
		c.add(Name{kind: deploymentGroupName, value: group}, labelField(labelDeploymentGroup))
	}
	for _, s := range services {
		c.addService(s)
	}
	c.addUnreadRoutes(services)
	return c.claims
}

// ForeignTargetFields returns the paths of the labels that make a gateway connect to something other than the app's own
// tasks. These labels name a static server, or a fixed port on the agents.
func ForeignTargetFields(spec core.RunSpec) []string {
	state := StateWithoutTasks(spec)
	maySetTarget := func(label string) bool {
		return strings.Contains(label, serverTemplate) || strings.HasPrefix(label, traefikPrefix)
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(state.Labels)), maySetTarget) {
		return nil
	}

	var fields []string
	for _, s := range parseForAnyGateway(state) {
		usesAgentPort := s.targetPort != 0 && !state.Definition.HasContainerNetwork
		if len(s.servers) == 0 && !usesAgentPort {
			continue
		}
		if s.kind == traefikService {
			fields = append(fields, traefikFields(state, ".port")...)
		} else {
			fields = append(fields, labelField(s.label(serverTemplate)))
		}
	}

	slices.Sort(fields)
	return slices.Compact(fields)
}

// parseForAnyGateway returns every service that a gateway could derive from an app's state.
//
// A port's templates depend on whether the port has a host, and a gateway's flags decide which port gets the default host,
// if any. The function therefore parses each port with and without it. It also parses the marathon-lb and Traefik labels
// separately, because a gateway may read only one kind, and a route of one kind suppresses the default host of the other.
func parseForAnyGateway(state *AppState) []*service {
	options := Options{Groups: []string{AllGroups}, CertDir: "/"}
	services, _ := parseLabels(state, &options)

	options.Domain = placeholderDomain(state)
	options.hasDefaultHostOnEveryPort = true
	if !hasVHostLabel(state) {
		more, _ := parseLabels(state, &options)
		services = append(services, more...)
	}

	traefikOnly := *state
	traefikOnly.Labels = maps.Clone(state.Labels)
	maps.DeleteFunc(traefikOnly.Labels, func(key, _ string) bool { return !strings.HasPrefix(key, traefikPrefix) })
	if len(traefikOnly.Labels) == 0 {
		return services
	}

	options.Traefik = true
	more, _ := parseLabels(&traefikOnly, &options)
	return append(services, slices.DeleteFunc(more, func(s *service) bool { return s.kind != traefikService })...)
}

// hasVHostLabel reports whether one of an app's ports names a host, so that no gateway gives the app a default host.
func hasVHostLabel(state *AppState) bool {
	for n := range state.Definition.Ports {
		if strings.TrimSpace(state.Labels[fmt.Sprintf("HAPROXY_%d_VHOST", n)]) != "" {
			return true
		}
	}
	return false
}

// placeholderDomain returns a valid value of --domain that the app's labels cannot contain, because it is their hash.
func placeholderDomain(state *AppState) string {
	text := strconv.AppendQuote(nil, string(state.ID))
	for _, key := range slices.Sorted(maps.Keys(state.Labels)) {
		text = strconv.AppendQuote(strconv.AppendQuote(text, key), state.Labels[key])
	}

	digest := sha256.Sum256(text)
	return hex.EncodeToString(digest[:placeholderDomainLength/2])
}

func labelField(label string) string { return "/labels/" + label }

// traefikFields returns the sorted paths of the Traefik labels whose names end with suffix.
func traefikFields(state *AppState, suffix string) []string {
	var fields []string
	for key := range state.Labels {
		if strings.HasPrefix(key, traefikPrefix) && strings.HasSuffix(key, suffix) {
			fields = append(fields, labelField(key))
		}
	}
	slices.Sort(fields)
	return fields
}

// claimList collects the claims of one definition.
type claimList struct {
	spec    core.RunSpec
	state   *AppState
	domain  string // see placeholderDomain
	claims  []Claim
	isAdded map[Name]bool
}

func (c *claimList) add(name Name, field string) {
	if !c.isAdded[name] {
		c.isAdded[name] = true
		c.claims = append(c.claims, Claim{Name: name, ID: c.state.ID, Field: field})
	}
}

// portField returns the path of the port definition, port mapping or endpoint with the given index.
func (c *claimList) portField(index int) string {
	if pod, isPod := c.spec.(*core.Pod); isPod {
		for n, container := range pod.Containers {
			if index < len(container.Endpoints) {
				return fmt.Sprintf("/containers(%d)/endpoints(%d)", n, index)
			}
			index -= len(container.Endpoints)
		}
	}
	if app, isApp := c.spec.(*core.App); isApp && !app.HostNetworking() {
		return fmt.Sprintf("/container/portMappings(%d)", index)
	}
	return fmt.Sprintf("/portDefinitions(%d)", index)
}

func (c *claimList) servicePortField(index int) string {
	if app, isApp := c.spec.(*core.App); isApp && app.HostNetworking() {
		return c.portField(index) + "/port"
	}
	return c.portField(index) + "/servicePort"
}

func (c *claimList) addService(s *service) {
	for _, r := range s.rules {
		c.addRule(s, r, "")
		if s.isPassthrough {
			c.addRule(s, rule{Match: r.Match, label: r.label}, "TLS passthrough")
		}
		if s.backend.CertFile != "" && r.Host != "" {
			c.addRule(s, rule{Match: Match{Host: r.Host}, label: s.label("SSL_CERT")}, "certificate")
		}
	}

	for _, password := range s.passwords {
		c.addRule(s, rule{Match: password.Match, isForAllHosts: password.Host == "", label: s.label("AUTH")}, "password")
	}
	for _, match := range s.redirects {
		c.addRule(s, rule{Match: match, label: s.label("REDIRECT_TO_HTTPS")}, "redirect")
	}

	for _, listener := range s.listeners {
		c.add(Name{kind: portName, port: listener.Port}, labelField(s.label("PORT")))
		if listener.Addr.IsValid() {
			c.add(newAddress(listener.Addr, listener.Port), labelField(s.label("BIND_ADDR")))
		}
	}

	switch {
	case s.kind == vipService && s.vip.Name != "":
		// A name is owned with all of its ports, because it resolves to all of its apps inside Kubernetes.
		c.add(Name{kind: vipName, value: s.vip.Name}, c.portField(s.portIndex)+"/labels")
		c.add(newHashedAddress(s.vip.Name, s.vip.Port), c.portField(s.portIndex)+"/labels")
	case s.kind == vipService:
		c.add(newAddress(s.vipLabelAddr, s.vip.Port), c.portField(s.portIndex)+"/labels")
	case s.sharingKey != "":
		fields := append(traefikFields(c.state, ".backend"), "/labels")
		c.add(Name{kind: traefikBackendName, value: strings.TrimPrefix(s.sharingKey, "traefik_")}, fields[0])
	}
}

func (c *claimList) addRule(s *service, r rule, guard string) {
	name := Name{
		kind:          routeName,
		value:         r.Host,
		path:          r.Match,
		isForAllHosts: r.isForAllHosts,
		weight:        r.weight,
		scheme:        r.scheme,
		guard:         guard,
		pathLength:    len(r.Path),
		isImplicit:    r.isImplicit,
	}
	name.path.Host = ""
	if prefix, isDefault := strings.CutSuffix(r.Host, c.domain); isDefault {
		name.value = prefix + anyDomain
	}

	field := labelField(r.label)
	switch {
	case name.isDefaultHost() && c.state.ID.Parent() == core.Root && len(discovery.RoutingGroups(c.state.Labels)) == 0:
		return // An app such as /api that asks for no gateway must not block "api" in every domain.
	case name.isDefaultHost():
		field = "/id"
	case r.label == "":
		field = c.servicePortField(s.portIndex)
	}
	c.add(name, field)

	if !strings.Contains(r.Path, "%") {
		return
	}
	// Traefik matches the decoded path, and folds letters such as the Kelvin sign to ASCII.
	name.path = name.path.Unescaped()
	if name.path.IgnoreCase {
		name.path.Path = strings.ToLower(strings.ToUpper(name.path.Path))
	}
	c.add(name, field)
}

// addUnreadRoutes adds a claim if the app has reached a limit on its routes. A gateway that serves only some of the app's
// ports reaches the limit later, so it may serve routes that the parser has skipped here. The name depends on all labels,
// so that every change of them is a new claim.
func (c *claimList) addUnreadRoutes(services []*service) {
	var count, allHostCount int
	for _, s := range services {
		count += len(s.rules)
		for _, r := range s.rules {
			if r.isForAllHosts {
				allHostCount++
			}
		}
	}

	if count >= maxRulesPerApp || allHostCount >= maxAllHostRulesPerApp {
		c.add(Name{kind: unreadRoutesName, value: c.domain, isForAllHosts: true}, "/labels")
	}
}

func newAddress(addr netip.Addr, port uint16) Name {
	name := Name{kind: addressName, value: addr.String(), port: port}
	if addr.Is4() {
		name.setHostParts(func(netip.Prefix) netip.Addr { return addr })
	}
	return name
}

func newHashedAddress(vip string, port uint16) Name {
	name := Name{kind: addressName, value: vip, port: port, isHashed: true}
	name.setHostParts(func(network netip.Prefix) netip.Addr { return vipAddress(network, vip) })
	return name
}

func (n *Name) setHostParts(addressIn func(network netip.Prefix) netip.Addr) {
	for i := range n.hostParts {
		bits := minVIPNetworkBits + i
		ip := addressIn(netip.PrefixFrom(netip.IPv4Unspecified(), bits)).As4()
		n.hostParts[i] = binary.BigEndian.Uint32(ip[:]) << bits >> bits
	}
}

func (n Name) isDefaultHost() bool {
	return n.kind == routeName && strings.HasSuffix(n.value, "."+anyDomain)
}

// IsForAllHosts reports whether the name takes precedence on every host, including the hosts that apps will use later.
func (n Name) IsForAllHosts() bool { return n.isForAllHosts }

// ServicePort returns the number of a service port, or 0 for any other name.
func (n Name) ServicePort() int {
	if n.kind != portName {
		return 0
	}
	return int(n.port)
}

// Key returns the key under which the name can be indexed. Two names compete only if they have the same key, or if the
// key of one name is among the EnclosingKeys of the other.
func (n Name) Key() string {
	if n.kind == portName || n.kind == addressName {
		return string(n.kind) + " " + strconv.Itoa(int(n.port))
	}
	return string(n.kind) + " " + n.value
}

// EnclosingKeys returns the keys of the wildcards and default hosts that may include the name.
func (n Name) EnclosingKeys() []string {
	if n.kind != routeName || n.value == "" || n.isDefaultHost() {
		return nil
	}

	hosts := enclosingHosts(n.value)[1:]
	for i := range len(n.value) {
		if n.value[i] == '.' && n.value[0] != '*' {
			hosts = append(hosts, n.value[:i+1]+anyDomain)
		}
	}

	keys := make([]string, len(hosts))
	for i, host := range hosts {
		keys[i] = Name{kind: routeName, value: host}.Key()
	}
	return keys
}

// TakesFrom reports whether c would receive or restrict traffic that now reaches held. The keys of the two claims must be
// related as Key describes. The argument own lists the claims that the team of c already has with related keys.
func (c *Claim) TakesFrom(held *Claim, own []*Claim) bool {
	return c.competesWith(held) && !slices.ContainsFunc(own, func(o *Claim) bool { return c.addsNothingTo(o, held) })
}

func (c *Claim) competesWith(held *Claim) bool {
	switch c.kind {
	case routeName:
		return c.competesWithRoute(held)
	case addressName:
		if c.value == held.value {
			return true
		}
		dependsOnNetwork := c.isHashed || held.isHashed
		return dependsOnNetwork && c.hasCommonHostPart(held.Name)
	}
	return true
}

func (c *Claim) competesWithRoute(held *Claim) bool {
	// A route without a host is a fallback, so it does not keep other apps from naming a host.
	isHeldAsFallback := held.value == "" && c.value != ""
	if held.guard != "" || isHeldAsFallback || !hasCommonPath(c.path, held.path) {
		return false
	}

	// A route that held hides completely can only ever receive the requests of held, for example while that app is
	// suspended. A default host is exempt, because the app has not asked for it, and the domain is probably another.
	isExempt := c.isImplicit && !held.isDefaultHost()
	isHidden := hostRank(held.value) <= hostRank(c.value) && held.path.Covers(c.path) && !isExempt

	return c.guard != "" || c.precedes(held) || isHidden
}

// addsNothingTo reports whether own already takes all the traffic from held that c would take.
func (c *Claim) addsNothingTo(own, held *Claim) bool {
	switch c.kind {
	case routeName:
		coversHost := matchesHost(own.value, c.value) || matchesHost(own.value, held.value)
		coversPath := own.path.Covers(c.path) || own.path.Covers(held.path)
		coversScheme := own.scheme == "" || own.scheme == c.scheme
		if !coversHost || !coversPath || !coversScheme {
			return false
		}

		if own.guard != "" {
			return own.guard == c.guard
		}
		if own.precedes(held) {
			return true
		}
		return c.guard == "" && !c.precedes(held)
	case portName:
		return own.precedes(held) || !c.precedes(held)
	}
	return own.Name == c.Name
}

func (c *Claim) rank() rank {
	return rank{hostRank(c.value), c.weight, c.pathLength, c.isImplicit, false, c.ID}
}

func (c *Claim) precedes(other *Claim) bool { return c.rank().compare(other.rank()) < 0 }

func (n Name) hasCommonHostPart(other Name) bool {
	for i, part := range n.hostParts {
		if part == other.hostParts[i] {
			return true
		}
	}
	return false
}

// String describes the name for a message, such as "the route shop.example/api".
func (n Name) String() string {
	switch {
	case n.guard != "":
		return "the " + n.guard + " for " + Name{kind: routeName, value: n.value, path: n.path}.String()
	case n.kind == unreadRoutesName:
		return "the number of routes, which reaches the limit for one app,"
	case n.isDefaultHost():
		return "the default host " + strings.TrimSuffix(n.value, anyDomain) + "DOMAIN"
	case n.kind == routeName && n.value == "":
		return "the route " + cmp.Or(n.path.Path, "/") + " on all hosts"
	case n.kind == routeName && n.path.Path == "":
		return "the host " + n.value
	case n.kind == routeName:
		return "the route " + n.value + n.path.Path
	case n.kind == portName:
		return fmt.Sprintf("the service port %d", n.port)
	case n.isHashed:
		return fmt.Sprintf("the address that the VIP %s:%d may get", n.value, n.port)
	case n.kind == addressName:
		return fmt.Sprintf("the address %s with the port %d", n.value, n.port)
	}
	return "the " + string(n.kind) + " " + quote(n.value)
}
