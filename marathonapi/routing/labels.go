package routing

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"unicode"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
)

// Limits that keep the labels of one app from slowing down the whole gateway.
const (
	maxRulesPerApp  = 2000
	maxPathsPerPort = 100
	// maxAllHostRulesPerApp limits the rules that apply to all hosts. The limit is low, because each such rule is
	// copied to the hosts of all other apps.
	maxAllHostRulesPerApp = 10
	maxProblemsPerApp     = 100
	maxQuotedBytes        = 80
)

type serviceKind int8

const (
	marathonLBService serviceKind = iota
	traefikService
	vipService
)

// service is a backend together with the routes, ports and VIP that lead to it.
type service struct {
	kind    serviceKind
	backend *Backend
	// sharingKey is optional. Services with the same non-empty key are combined into one backend.
	sharingKey string

	portIndex    int    // selects the port of each task, unless targetPort is set
	targetPort   uint16 // a fixed port for all tasks
	targetWeight int
	servers      []staticServer // if set, used as the targets instead of the app's tasks

	rules         []rule
	isPassthrough bool // the rules select TLS connections instead of HTTP requests
	redirects     []Match
	passwords     []Password
	denials       []rule   // requests that no route of the app may serve; only Match and label are set
	appIDs        []string // values of X-Marathon-App-Id
	port          uint16   // the service port; 0 if there is none
	portLabel     string   // the name of the label that sets the service port, if any
	listeners     []ServicePort
	vip           VIP
	vipLabelAddr  netip.Addr // the address in the VIP's label, which vip lacks without --vip_network
	isSuspended   bool
	isNew         bool        // no version of the app has worked yet
	isStarting    bool        // the app is new and has no targets
	predecessor   core.PathID // see types.Serving
	restrictedBy  string      // the name of a label that restricts access to the service, or that may do so
}

// rule is a route that an app requests.
type rule struct {
	Match
	scheme        string // see Route.Scheme
	stripPrefix   string
	weight        int
	isForAllHosts bool // the rule is ranked together with host-specific rules instead of after them
	isImplicit    bool // the host is a default host, which loses a tie against a host that a label names
	label         string

	forwardedPrefix string // see Route.ForwardedPrefix
	traefikPriority int    // the priority that Traefik 1 gives the rule; 0 if Traefik has no such rule
}

// staticServer is a server outside the cluster.
type staticServer struct {
	name, host string
	port       uint16
}

// label returns the full name of one of the service's marathon-lb labels.
func (s *service) label(name string) string { return PortLabel(s.portIndex, name) }

// PortLabel returns the full name of a port's marathon-lb label, such as HAPROXY_0_VHOST.
func PortLabel(portIndex int, name string) string {
	return fmt.Sprintf("HAPROXY_%d_%s", portIndex, name)
}

// parser reads the labels of one app.
type parser struct {
	state            *AppState
	options          *Options
	services         []*service
	problems         []Problem
	ruleCount        int
	allHostRuleCount int
}

// parseLabels returns the services described by an app's labels, and any problems found in the labels. The services
// have no targets yet.
func parseLabels(state *AppState, options *Options) ([]*service, []Problem) {
	p := &parser{state: state, options: options}
	ports := p.parseMarathonLB()
	var segments []*segment
	if options.Traefik {
		segments = p.parseTraefik()
	}

	// Traefik labels may restrict the app, so they alone decide on its default host, even if the gateway does not read them.
	if options.Domain != "" && !hasVHostLabel(state) && !HasTraefikLabels(state.Labels) {
		p.assignDefaultHosts(ports)
	}

	for _, port := range ports {
		p.services = append(p.services, port.finish())
	}

	if options.OnlyNeededPorts {
		p.removeUnneededPorts(ports)
	}

	limitAppIDs(ports)
	p.closeBypassingSegments(ports)
	recordRoutes(ports, segments)
	p.applyClientLimits()
	p.parseVIPs()
	return p.services, p.problems
}

// assignDefaultHosts gives the hosts below --domain to the first port that can serve HTTP.
func (p *parser) assignDefaultHosts(ports []*portConfig) {
	alias := traefikHost(p.state.ID, "", p.options.Domain)
	for _, port := range ports {
		if !port.canServeHTTP() {
			continue
		}

		port.hosts = []string{p.defaultHost()}
		if p.options.Traefik && alias != p.defaultHost() {
			port.hosts = append(port.hosts, alias)
			port.aliasHost = alias
		}
		if !p.options.hasDefaultHostOnEveryPort {
			return
		}
	}
}

// StateWithoutTasks returns a state that holds only the ID, the labels, the definition and the number of members of an app or pod.
func StateWithoutTasks(spec core.RunSpec) *AppState {
	state := &AppState{ID: spec.SpecID(), Labels: spec.SpecLabels(), Instances: discovery.MemberCount(spec)}
	switch s := spec.(type) {
	case *core.App:
		state.Definition = NewAppDefinition(s)
	case *core.Pod:
		state.Definition = NewPodDefinition(s)
	}
	return state
}

// defaultHost returns the app's DNS label below --domain, such as web-shop.DOMAIN for /shop/web.
func (p *parser) defaultHost() string { return DNSLabel(p.state.ID) + "." + p.options.Domain }

// aliasHostWeight is the weight of an app's secondary default host. That is Traefik's default host for an app without
// Traefik labels, and the result of defaultHost otherwise. The two names list the parts of an ID in opposite orders, so
// one app's secondary host can be the primary host of another app, which then wins.
const aliasHostWeight = -1

// newService returns a service with the default settings for one of the app's ports.
func (p *parser) newService(kind serviceKind, portIndex int) *service {
	return &service{
		kind:      kind,
		portIndex: portIndex,
		backend:   &Backend{App: p.state.ID, Balance: "roundrobin", Scheme: "http"},
	}
}

// addRule adds a rule to a service, unless the rule's host is reserved for other apps. It returns false if the app has
// too many rules.
func (p *parser) addRule(s *service, r rule) bool {
	if r.isForAllHosts {
		p.allHostRuleCount++
	}
	p.ruleCount++

	switch {
	case r.isForAllHosts && p.allHostRuleCount > maxAllHostRulesPerApp:
		p.report(r.label, "An app can have at most %d paths for all hosts, and the others are ignored. Use a shorter "+
			"prefix or name the hosts.", maxAllHostRulesPerApp)
	case p.ruleCount > maxRulesPerApp:
		p.report(r.label, "An app can have at most %d routes, and the others are ignored. Use a wildcard host.",
			maxRulesPerApp)
		return false
	case r.Host != "" && !p.options.mayClaim(p.state.ID, r.Host):
		p.report(r.label, "The host %s is ignored, because --hosts reserves it for other apps.", r.Host)
	default:
		s.rules = append(s.rules, r)
	}
	return true
}

func (p *parser) report(label, format string, args ...any) {
	p.addProblem(Problem{Label: label, Message: fmt.Sprintf(format, args...)})
}

// reportMistake is like report for a label that does not work in marathon-lb or Traefik either.
func (p *parser) reportMistake(label, format string, args ...any) {
	p.addProblem(Problem{Label: label, Message: fmt.Sprintf(format, args...), isMistake: true})
}

// markMistakes marks the problems from the given index on as if reportMistake had added them.
func (p *parser) markMistakes(first int) {
	for n := first; n < len(p.problems); n++ {
		p.problems[n].isMistake = true
	}
}

func (p *parser) reportInvalid(label, value string, err error) {
	p.report(label, "The value %s is ignored: %v.", quote(value), err)
}

// note records that a label works, but differently than in marathon-lb.
func (p *parser) note(label, message string) {
	p.addProblem(Problem{Label: label, Message: message, IsNote: true})
}

// closeService denies all clients of a service, because the gateway cannot apply a label that may restrict access. The
// service keeps its routes, so that its requests do not reach another app. The reason continues the sentence "All clients
// are denied, because".
func (p *parser) closeService(s *service, label, reason, remedy string) {
	problem := p.closedRoute(label, "All clients are denied, because "+reason, remedy)
	if s.backend.DenyAll {
		p.addProblem(problem)
		return
	}

	s.backend.DenyAll = true
	s.restrictedBy = label
	p.problems = append(p.problems, problem) // The first reason is reported even if the app has too many problems.
}

// closedRoute returns the problem of a label that keeps all clients from a route. Cause and remedy have no final period.
func (p *parser) closedRoute(label, cause, remedy string) Problem {
	return Problem{App: p.state.ID, Label: label, Message: strings.TrimSpace(cause + ". " + format.Sentence(remedy)),
		closesRoute: true, cause: cause, remedy: remedy}
}

func (p *parser) addProblem(problem Problem) {
	if len(p.problems) < maxProblemsPerApp {
		problem.App = p.state.ID
		p.problems = append(p.problems, problem)
	}
}

// applyClientLimits sets the rate and body limits on all services of the app.
func (p *parser) applyClientLimits() {
	var rate float64
	var size int64
	var err error
	if value, isSet := p.state.Labels[core.LabelRateLimit]; isSet {
		if rate, err = core.ParseRateLimit(value); err != nil {
			p.reportInvalid(core.LabelRateLimit, value, err)
		}
	}
	if value, isSet := p.state.Labels[core.LabelMaxBody]; isSet {
		if size, err = core.ParseMaxBody(value); err != nil {
			p.reportInvalid(core.LabelMaxBody, value, err)
		}
	}

	for _, s := range p.services {
		s.backend.RateLimit, s.backend.MaxBodyBytes = rate, size
	}
}

func parsePort(value string) (uint16, error) {
	port, err := strconv.ParseUint(value, 10, 16)
	if err != nil || port == 0 {
		return 0, errors.New("expected a port between 1 and 65535")
	}
	return uint16(port), nil
}

func parseInt(value string) (int, error) {
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		return 0, errors.New("expected an integer")
	}
	return int(n), nil
}

func (p *parser) parsePortIndex(value string) (int, error) {
	count := len(p.state.Definition.Ports)
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 || n >= count {
		return 0, fmt.Errorf("expected a port index below %d", count)
	}
	return n, nil
}

// ParseNetwork parses a network in CIDR notation or a single IP address.
func ParseNetwork(value string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(value); err == nil {
		return ip.Unmap().Prefix(ip.Unmap().BitLen())
	}
	network, err := netip.ParsePrefix(value)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("%s is not a valid network, such as 10.0.0.0/8", quote(value))
	}
	return network.Masked(), nil
}

// splitList splits a value at commas and white space.
func splitList(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// quote quotes a value for a message, and shortens it if it is long.
func quote(value string) string {
	if len(value) > maxQuotedBytes {
		value = value[:maxQuotedBytes] + "..."
	}
	return strconv.Quote(value)
}

// assign stores a parsed value unless parsing failed, and returns the error.
func assign[T any](field *T, parse func(string) (T, error), value string) error {
	parsed, err := parse(value)
	if err != nil {
		return err
	}
	*field = parsed
	return nil
}
