package routing

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/lazyregexp"
)

// LabelGroup is the label that selects the load balancers of an app.
const LabelGroup = labelPrefix + "GROUP"

const (
	labelPrefix = "HAPROXY_"
	httpPort    = 80
	httpsPort   = 443
)

var (
	portLabelPattern = lazyregexp.New(`^HAPROXY_(0|[1-9][0-9]{0,4})_(.+)$`)
	balancePattern   = lazyregexp.New(`^(roundrobin|leastconn|source|uri|first|random)$|^hdr\(([\w-]+)\)$`)
	// credentialsPattern matches realm:user:hash with a DES, MD5, SHA-256, SHA-512 or bcrypt hash.
	credentialsPattern = lazyregexp.New(`^([^:"\\\pC]+):([^:\s\pC]+):([./0-9A-Za-z]{13}|` +
		`\$[156]\$(?:rounds=\d+\$)?[^$:\s]{0,16}\$[./0-9A-Za-z]{22,86}|\$2[abxy]?\$\d\d\$[./0-9A-Za-z]{53})$`)
	locationPattern = lazyregexp.New(`^[!-~]+$`)
)

// portConfig collects the marathon-lb labels and templates of one port.
type portConfig struct {
	*parser
	*service
	labels map[string]string // keyed by label name without the "HAPROXY_<index>_" prefix

	// The values of the plain labels. Most of them take effect only through a template line.
	hosts            []string
	aliasHost        string  // one of the default hosts, or ""; see aliasHostWeight
	paths            []Match // their Host field is not set
	weight           int
	mode             Protocol // "" until a label or finish sets it
	checkIndex       int
	balance          string
	bindAddress      netip.Addr
	proxyPath        string
	reverseProxyPath string
	redirectToHTTPS  bool
	useHSTS          bool
	password         *Password
	allowedNetworks  []netip.Prefix

	// The effect of the template lines.
	http, https      frontend
	redirected       matchSet
	redirectLabel    string
	listener         ServicePort
	isBound          bool // the service port has a bind line
	isConnected      bool // the service port leads to the backend
	hasTaskServer    bool
	hasServerOptions bool
	serverOptions    []string
	hasCookieOptions bool
	isAfterAllowList bool
	appliedLines     []string
	reuseLines       []line // see applyReuseLines
}

// portLabels maps the name of each plain label to the function that parses its trimmed value. If the function returns an
// error, the port is closed, unless the label is in tuningLabels.
var portLabels = map[string]func(c *portConfig, value string) error{
	"GROUP":        func(*portConfig, string) error { return nil }, // GROUP and ENABLED are handled by isServed.
	"ENABLED":      func(*portConfig, string) error { return nil },
	"BIND_OPTIONS": func(*portConfig, string) error { return nil }, // The bind line reads this label.

	"VHOST":    (*portConfig).setHosts,
	"PATH":     (*portConfig).setPaths,
	"MODE":     (*portConfig).setMode,
	"BALANCE":  (*portConfig).setBalance,
	"AUTH":     (*portConfig).setPassword,
	"SSL_CERT": (*portConfig).setCertificate,

	"BACKEND_NETWORK_ALLOWED_ACL": (*portConfig).setAllowedNetworks,
	"HTTP_BACKEND_REDIR":          (*portConfig).setRootRedirect,

	"PORT":              func(c *portConfig, v string) error { return assign(&c.port, parsePort, v) },
	"BIND_ADDR":         func(c *portConfig, v string) error { return assign(&c.bindAddress, parseBindAddress, v) },
	"BACKEND_WEIGHT":    func(c *portConfig, v string) error { return assign(&c.weight, parseInt, v) },
	"STICKY":            func(c *portConfig, v string) error { return assign(&c.backend.Sticky, parseBool, v) },
	"USE_HSTS":          func(c *portConfig, v string) error { return assign(&c.useHSTS, parseBool, v) },
	"REDIRECT_TO_HTTPS": func(c *portConfig, v string) error { return assign(&c.redirectToHTTPS, parseBool, v) },
	"BACKEND_HEALTHCHECK_PORT_INDEX": func(c *portConfig, v string) error {
		return assign(&c.checkIndex, c.parsePortIndex, v)
	},
	"HTTP_BACKEND_PROXYPASS_PATH": func(c *portConfig, v string) error {
		return assign(&c.proxyPath, parsePrefix, v)
	},
	"HTTP_BACKEND_REVPROXY_PATH": func(c *portConfig, v string) error {
		return assign(&c.reverseProxyPath, parsePrefix, v)
	},
}

// tuningLabels lists the labels whose value cannot restrict access, as long as it is a single line.
var tuningLabels = []string{"BALANCE", "BACKEND_WEIGHT", "STICKY", "USE_HSTS", "REDIRECT_TO_HTTPS", "MODE", "PORT",
	"BACKEND_HEALTHCHECK_PORT_INDEX", "HTTP_BACKEND_PROXYPASS_PATH", "HTTP_BACKEND_REVPROXY_PATH"}

// HasMarathonLBGroup reports whether the labels assign an app, or one of its ports, to a group of marathon-lb.
func HasMarathonLBGroup(labels map[string]string) bool {
	labels = maps.Clone(labels)
	delete(labels, labelTraefikTags)
	return len(discovery.RoutingGroups(labels)) > 0
}

// parseMarathonLB parses the labels of the ports that the gateway serves.
func (p *parser) parseMarathonLB() []*portConfig {
	var configs []*portConfig
	for n, labels := range p.groupLabelsByPort() {
		c := &portConfig{
			parser:     p,
			service:    p.newService(marathonLBService, n),
			labels:     labels,
			checkIndex: n,
			balance:    "roundrobin",
		}
		if c.isServed() {
			c.parse()
			configs = append(configs, c)
		}
	}
	return configs
}

// groupLabelsByPort returns the labels of each port, and reports the labels that belong to no port.
func (p *parser) groupLabelsByPort() []map[string]string {
	byPort := make([]map[string]string, len(p.state.Definition.Ports))
	groups, hasGroup := p.state.Labels[LabelGroup]
	isForOtherGateway := hasGroup && !p.options.servesGroup(groups)

	for _, key := range slices.Sorted(maps.Keys(p.state.Labels)) {
		if !strings.HasPrefix(key, labelPrefix) || key == LabelGroup || strings.HasPrefix(key, deploymentPrefix) {
			continue
		}

		m := portLabelPattern.FindStringSubmatch(key)
		if m == nil {
			if !isForOtherGateway {
				p.report(key, "This label has no effect. The labels of a port have the form HAPROXY_0_NAME.")
			}
			continue
		}

		n, _ := strconv.Atoi(m[1])
		switch {
		case n < len(byPort) && byPort[n] == nil:
			byPort[n] = map[string]string{m[2]: p.state.Labels[key]}
		case n < len(byPort):
			byPort[n][m[2]] = p.state.Labels[key]
		case !isForOtherGateway:
			p.report(key, "This label has no effect, because the app has no port with the index %d. Ports are counted "+
				"from 0.", n)
		}
	}
	return byPort
}

// isServed reports whether the port is enabled and in one of the gateway's groups.
func (c *portConfig) isServed() bool {
	groups, hasOwnGroups := c.labels["GROUP"]
	if !hasOwnGroups {
		groups = c.state.Labels[LabelGroup]
	}
	if !c.options.servesGroup(groups) {
		if strings.TrimSpace(groups) == "" && c.labels["VHOST"] != "" {
			c.addProblem(Problem{Label: c.label("VHOST"), isAboutGroup: true,
				Message: "The port has no group, so only a gateway with --group '*' serves it. Set " + LabelGroup + "."})
		}
		return false
	}

	value, isSet := c.labels["ENABLED"]
	if !isSet {
		return !c.options.StrictMode
	}

	isEnabled, err := parseBool(strings.TrimSpace(value))
	if err != nil {
		c.reportMistake(c.label("ENABLED"), "The value %s disables the port: %v.", quote(value), err)
	}
	return isEnabled
}

// parse reads the port's plain labels.
func (c *portConfig) parse() {
	c.port = c.state.Definition.Ports[c.portIndex].ServicePort
	for _, name := range slices.Sorted(maps.Keys(c.labels)) {
		apply := portLabels[name]
		_, isTemplate := templates[name]
		if apply == nil && !isTemplate {
			c.report(c.label(name), "This label is unknown and has no effect.%s", c.suggestLabel(name))
		}

		value := strings.TrimSpace(c.labels[name])
		// An empty AUTH is usually a secret that a pipeline has failed to fill in, and marathon-lb rejects it.
		isBlank := value == "" && name != "AUTH"
		if apply == nil || isBlank {
			continue
		}
		if strings.Contains(value, "\n") && name != "BACKEND_NETWORK_ALLOWED_ACL" {
			// marathon-lb copies the value into the configuration, where the further lines are directives.
			c.closef(c.label(name), "the value has several lines, which may restrict access")
			value, _, _ = strings.Cut(value, "\n")
		}

		err := apply(c, value)
		if err == nil {
			continue
		}

		first := len(c.problems)
		if slices.Contains(tuningLabels, name) {
			c.reportInvalid(c.label(name), value, err)
		} else {
			c.closeForValue(c.label(name), value, err)
		}
		if !mayWorkInHAProxy(name, value) {
			c.markMistakes(first)
		}
	}
}

// closef denies all clients of the port. The formatted text continues the sentence "All clients are denied, because".
func (c *portConfig) closef(label, format string, args ...any) {
	c.closeService(c.service, label, fmt.Sprintf(format, args...), templateRemedy)
}

func (c *portConfig) closeForValue(label, value string, err error) {
	c.closef(label, "the value %s may restrict access and cannot be applied: %v", quote(value), err)
}

func (c *portConfig) suggestLabel(unknown string) string {
	for _, name := range slices.Sorted(maps.Keys(portLabels)) {
		if len(unknown) <= maxQuotedBytes && core.EditDistance(strings.ToUpper(unknown), name) <= 1+len(name)/8 {
			return fmt.Sprintf(" Did you mean %s?", c.label(name))
		}
	}
	return ""
}

// parseBool parses a boolean in a marathon-lb label. Unlike marathon-lb, which treats every unrecognized value as
// false, it returns an error for values that the user may have meant as true, such as "1".
func parseBool(value string) (bool, error) {
	switch strings.ToLower(value) {
	case "true", "t", "yes", "y":
		return true, nil
	case "false", "f", "no", "n", "0", "off", "":
		return false, nil
	}
	return false, errors.New("expected true or false")
}

// parsePrefix parses a path prefix. marathon-lb copies it into a regular expression, so it must be free of operators.
func parsePrefix(value string) (string, error) {
	if !pathPattern.MatchString(value) || strings.ContainsAny(value, "$()*+[]|") {
		return "", errors.New("expected a path that starts with / and is not a regular expression")
	}
	return value, nil
}

func parsePaths(words []string) ([]Match, error) {
	ignoreCase := len(words) > 0 && words[0] == "-i"
	if ignoreCase {
		words = words[1:]
	}
	if len(words) == 0 || len(words) > maxPathsPerPort {
		return nil, fmt.Errorf("expected between 1 and %d paths", maxPathsPerPort)
	}

	var paths []Match
	for _, word := range words {
		if !pathPattern.MatchString(word) {
			return nil, errors.New("expected space-separated paths that start with /")
		}
		paths = append(paths, Match{Path: word, IgnoreCase: ignoreCase})
	}
	return paths, nil
}

func (c *portConfig) setHosts(value string) error {
	for _, word := range splitList(value) {
		host, isValid := parseHost(word)
		if isValid {
			c.hosts = append(c.hosts, host)
		} else if !strings.HasPrefix(word, ".") || !c.matchesHostSuffix() {
			c.reportMistake(c.label("VHOST"), "The value %s is ignored: expected a host name or a wildcard such as *.example.", quote(word))
		}
		if isValid && (host != strings.ToLower(word) || host[0] == '*') {
			c.note(c.label("VHOST"), "The gateway accepts wildcards and ignores a scheme or port. marathon-lb compares the "+
				"Host header with the value literally.")
		}
	}

	c.hosts = slices.Compact(slices.Sorted(slices.Values(c.hosts)))
	return nil
}

// matchesHostSuffix reports whether a frontend template uses hdr_end(host). If so, VHOST values may start with a dot.
func (c *portConfig) matchesHostSuffix() bool {
	for name, value := range c.labels {
		if strings.Contains(name, "FRONTEND") && strings.Contains(value, "hdr_end(host)") {
			return true
		}
	}
	return false
}

// setPaths applies the PATH label. It reports and skips invalid paths. If no path is valid, the port gets no routes at
// all. A route without a path is not a safe fallback, because it would capture the whole host, which another app may be
// serving.
func (c *portConfig) setPaths(value string) error {
	var valid []string
	var err error
	for n, word := range strings.Fields(value) {
		isLeadingFlag := n == 0 && word == "-i"
		switch {
		case isLeadingFlag || pathPattern.MatchString(word):
			valid = append(valid, word)
		case word[0] == '-':
			err = errors.New("the only supported flag is -i before the paths")
		default:
			c.reportMistake(c.label("PATH"), "No request can match the path %s. A path must start with / and use only the "+
				"characters of a URL.", quote(word))
		}
	}

	hasOnlyFlag := len(valid) == 1 && valid[0] == "-i"
	if len(valid) == 0 || hasOnlyFlag {
		return err
	}

	paths, pathsErr := parsePaths(valid)
	c.paths = paths
	if err != nil {
		return err
	}
	return pathsErr
}

// parseBindAddress returns the zero value for an address that means all local addresses.
func parseBindAddress(value string) (netip.Addr, error) {
	ip, err := netip.ParseAddr(strings.Trim(value, "[]"))
	if value == "*" || ip.IsUnspecified() {
		return netip.Addr{}, nil
	}
	if err != nil {
		return netip.Addr{}, errors.New("expected an IP address")
	}
	return ip.Unmap(), nil
}

func (c *portConfig) setMode(value string) error {
	mode := Protocol(strings.ToLower(value))
	if mode != HTTP && mode != TCP {
		return errors.New("expected http or tcp")
	}
	c.mode = mode
	return nil
}

var errBalance = errors.New("expected roundrobin, leastconn, source, uri, first, random or hdr(NAME)")

func (c *portConfig) setBalance(value string) error {
	if !balancePattern.MatchString(value) {
		return errBalance
	}
	c.balance = value
	return nil
}

// setPassword applies the AUTH label. It reports an invalid value directly and returns nil. If it returned an error,
// the caller would quote the credentials in its message.
func (c *portConfig) setPassword(value string) error {
	c.restrictedBy = c.label("AUTH")
	c.password = &Password{App: c.state.ID, Invalid: true}

	m := credentialsPattern.FindStringSubmatch(value)
	switch {
	case m == nil:
		problem := c.closedRoute(c.label("AUTH"), "The value is invalid, so the route returns 403",
			"use the form realm:user:hash with a bcrypt, SHA-512, SHA-256 or MD5 hash")
		problem.isMistake = true
		c.addProblem(problem)
	case !strings.HasPrefix(m[3], "$"): // Only a DES hash has no prefix.
		c.addProblem(c.closedRoute(c.label("AUTH"), "DES password hashes are not supported, so the route returns 403",
			`hash the password again with "htpasswd -nB USER"`))
	default:
		c.password = &Password{App: c.state.ID, Realm: m[1], User: m[2], Hash: m[3]}
	}
	return nil
}

func (c *portConfig) setAllowedNetworks(value string) error {
	c.restrictedBy = c.label("BACKEND_NETWORK_ALLOWED_ACL")

	for _, word := range strings.Fields(value) {
		network, err := ParseNetwork(word)
		if err != nil {
			return err
		}
		c.allowedNetworks = append(c.allowedNetworks, network)
	}
	return nil
}

// setCertificate applies the SSL_CERT label to the port's hosts. The bind line reads the options after the file name.
func (c *portConfig) setCertificate(value string) error {
	c.backend.CertFile = c.resolveCertificate(c.label("SSL_CERT"), strings.Fields(value)[0])
	return nil
}

// resolveCertificate returns the absolute path of a certificate. A file outside --cert_dir is reported but still
// returned. The proxy then terminates TLS with the default certificate and does not read the file.
func (c *portConfig) resolveCertificate(label, value string) string {
	file := path.Clean(value)
	if !path.IsAbs(file) {
		file = path.Join(c.options.CertDir, file)
	}
	if !strings.HasPrefix(file, strings.TrimSuffix(path.Clean(c.options.CertDir), "/")+"/") {
		c.report(label, "The default certificate is used, because %s is not in --cert_dir (%s).", quote(value), c.options.CertDir)
	}
	return file
}

func (c *portConfig) setRootRedirect(value string) error {
	if !locationPattern.MatchString(value) {
		return errors.New("expected a path or URL")
	}
	c.backend.RootRedirect = value
	return nil
}

// hasVHost reports whether the port has the VHOST label, even if none of its hosts is valid.
func (c *portConfig) hasVHost() bool { return strings.TrimSpace(c.labels["VHOST"]) != "" }

// hasHosts reports whether the port has the VHOST label or a default host.
func (c *portConfig) hasHosts() bool { return c.hasVHost() || len(c.hosts) > 0 }

// singleHost returns the value of the VHOST label if it is one host without a wildcard, and "" otherwise.
func (c *portConfig) singleHost() string {
	if len(c.hosts) == 1 && c.hosts[0][0] != '*' && strings.EqualFold(c.hosts[0], strings.TrimSpace(c.labels["VHOST"])) {
		return c.hosts[0]
	}
	return ""
}

func (c *portConfig) hasPaths() bool { return c.hasVHost() && c.labels["PATH"] != "" }

func (c *portConfig) hasAllowList() bool { return c.labels["BACKEND_NETWORK_ALLOWED_ACL"] != "" }

// servesHTTP reports whether the backend receives HTTP requests. Even a port in tcp mode does so through a default host,
// or as the default route of the shared ports.
func (c *portConfig) servesHTTP() bool {
	if c.mode == HTTP {
		return true
	}
	isOnSharedFrontend := c.hasHosts() || c.isOnSharedPort()
	return isOnSharedFrontend && !c.isPassthrough
}

func (c *portConfig) canServeHTTP() bool {
	return c.mode != TCP && c.state.Definition.Ports[c.portIndex].TCP
}

// hasHTTPCheck reports whether a health check shows that the port speaks HTTP. It follows marathon-lb's rules. If the
// port has its own check, only that check counts. Otherwise, it uses the check of the port that
// BACKEND_HEALTHCHECK_PORT_INDEX names, and accepts every check protocol whose name contains HTTP.
func (c *portConfig) hasHTTPCheck() bool {
	own, other := c.state.Definition.Ports[c.portIndex], c.state.Definition.Ports[c.checkIndex]
	if own.HasHTTPCheck || own.CheckProtocol != "" {
		return own.HasHTTPCheck
	}
	return other.HasHTTPCheck || strings.Contains(other.CheckProtocol, "HTTP")
}

// finish applies the templates, and turns the result into routes and listeners.
func (c *portConfig) finish() *service {
	if c.mode == "" {
		c.mode = TCP
		if c.hasVHost() || c.hasHTTPCheck() {
			c.mode = HTTP
		}
	}
	c.isPassthrough = c.mode == TCP && c.hasVHost()

	names := []string{string(c.state.ID)}
	if group := deploymentGroup(c.state); group != "" {
		names = append(names, "/"+group)
	}
	c.backend.Name = fmt.Sprintf("%s_%d", backendName(names[len(names)-1]), cmp.Or(int(c.port), c.portIndex))
	if _, isSet := c.labels["PORT"]; isSet {
		c.portLabel = c.label("PORT")
	}

	c.applyTemplates()
	if c.listener.Addr.IsValid() && !c.hasVHost() {
		c.hosts = nil // A default host would publish the port on all addresses of the shared ports.
	}
	if c.hasLine(appIDACLLine) && c.hasLine(appIDRouteLine) {
		c.appIDs = names
	}
	if c.backend.RootRedirect != "" {
		c.backend.RootRedirectHosts = c.hosts
	}

	switch {
	case c.isPassthrough:
		c.addPassthroughRules()
	case c.hasHosts():
		c.addSharedRules()
	}

	c.addListeners()
	c.reportIneffectiveLabels()
	return c.service
}

// limitAppIDs leaves the header X-Marathon-App-Id to the HTTP port with the lowest service port, as marathon-lb does.
func limitAppIDs(ports []*portConfig) {
	var first *portConfig
	for _, c := range ports {
		if c.mode == HTTP && (first == nil || c.port < first.port) {
			first = c
		}
	}

	for _, c := range ports {
		if c != first {
			c.appIDs = nil
		}
	}
}

// backendName converts an app ID or the name of a deployment group to the form that marathon-lb uses in its statistics.
func backendName(id string) string {
	parts := strings.Split(strings.TrimPrefix(id, "/"), ".")
	for n := range parts {
		parts[n] = sanitizeName(parts[n])
	}
	return strings.Join(parts, ".")
}

func (c *portConfig) isOnSharedPort() bool { return c.port == httpPort || c.port == httpsPort }

func (c *portConfig) addPassthroughRules() {
	for _, name := range []string{"AUTH", "PATH"} {
		hasPassword := name == "AUTH" && c.password != nil
		if c.labels[name] != "" || hasPassword {
			c.closeService(c.service, c.label(name), "this label restricts access and cannot be applied in tcp mode",
				"remove it or "+c.label("MODE"))
		}
	}

	for _, host := range c.hosts {
		if !c.addRule(c.service, rule{Match: Match{Host: host}, weight: c.weight, label: c.label("VHOST")}) {
			break
		}
	}
}

// addDefaultRoute makes a port without hosts the default route of the shared ports.
func (c *portConfig) addDefaultRoute() {
	if c.listener.Addr.IsValid() || c.listener.AcceptProxy {
		c.closeService(c.service, c.portLabel,
			fmt.Sprintf("port %d is shared by all apps, so it cannot have its own address or options", c.port), "choose another port")
	}

	r := rule{stripPrefix: c.backend.StripPrefix, weight: c.weight, label: c.portLabel}
	if c.listener.CertFile != "" {
		r.scheme = SchemeHTTPS
	}
	c.addRule(c.service, r)
}

func (c *portConfig) addListeners() {
	if c.isConnected && !c.isBound && !c.backend.DenyAll {
		c.note(c.label("FRONTEND_HEAD"), "The service port is off. marathon-lb would add the line of FRONTEND_BACKEND_GLUE to "+
			"another frontend, so make that label empty too.")
	}

	if c.port == 0 || !c.isBound || !c.isConnected {
		return
	}
	if c.isOnSharedPort() && !c.hasVHost() {
		c.addDefaultRoute()
	}

	definition := c.state.Definition.Ports[c.portIndex]
	c.listener.Port = c.port
	c.listener.Protocol = c.mode
	if definition.TCP && !c.isOnSharedPort() {
		c.listeners = append(c.listeners, c.listener)
	}
	if definition.UDP {
		c.listeners = append(c.listeners, ServicePort{Addr: c.listener.Addr, Port: c.port, Protocol: UDP})
	}
}

// reportIneffectiveLabels reports valid labels that have no effect because of the port's other labels. It also adds a
// note for each label that behaves differently than in marathon-lb.
func (c *portConfig) reportIneffectiveLabels() {
	reportIfSet := func(reason string, labels map[string]bool) {
		for _, name := range slices.Sorted(maps.Keys(labels)) {
			if labels[name] && c.labels[name] != "" {
				c.reportMistake(c.label(name), "This label has no effect %s.", reason)
			}
		}
	}

	switch {
	case !c.servesHTTP():
		reportIfSet("in tcp mode", map[string]bool{
			"PATH":                        !c.isPassthrough,
			"AUTH":                        !c.isPassthrough,
			"REDIRECT_TO_HTTPS":           c.redirectToHTTPS,
			"STICKY":                      c.backend.Sticky,
			"USE_HSTS":                    c.useHSTS,
			"HTTP_BACKEND_PROXYPASS_PATH": true,
			"HTTP_BACKEND_REDIR":          true,
			"HTTP_BACKEND_REVPROXY_PATH":  true,
		})
	case !c.hasVHost():
		reportIfSet("without "+c.label("VHOST"), map[string]bool{
			"PATH":               true,
			"AUTH":               len(c.passwords) == 0,
			"REDIRECT_TO_HTTPS":  c.redirectToHTTPS && len(c.redirects) == 0,
			"HTTP_BACKEND_REDIR": len(c.rules) == 0,
		})
	case c.backend.RootRedirect != "" && (strings.Contains(c.labels["VHOST"], ",") || c.setsHostHeader()):
		c.note(c.label("HTTP_BACKEND_REDIR"), "The redirect applies to all hosts of this port. marathon-lb does not apply it to a "+
			"comma-separated list of hosts, and compares the Host header only after the templates have changed it.")
	}

	if c.isPassthrough {
		c.note(c.label("MODE"), "TLS for the port's hosts is passed through. marathon-lb does not serve a host in tcp mode.")
	} else if c.backend.LocationPrefix != "" {
		c.note(c.label("HTTP_BACKEND_REVPROXY_PATH"),
			"The prefix is added to the path of a Location header. marathon-lb replaces the path.")
	}
}

func (c *portConfig) setsHostHeader() bool {
	return slices.ContainsFunc(c.backend.RequestHeaders, func(r HeaderRule) bool { return strings.EqualFold(r.Name, "Host") })
}
