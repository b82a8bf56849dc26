package routing

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core/lazyregexp"
)

var (
	headerNamePattern = lazyregexp.New(`^[\w-]+$`)
	// headerValuePattern matches printable ASCII without the characters that HAProxy or marathon-lb expand: $ % \ { }.
	headerValuePattern = lazyregexp.New(`^[ -#&-\[\]-z|~]*$`)
)

// The options of server and bind lines that cannot restrict access, with their number of arguments.
var (
	// equivalentServerOptions configure HAProxy's own health checks and identifiers, which the gateway does not need.
	equivalentServerOptions = map[string]int{"check": 0, "check-ssl": 0, "inter": 1, "fastinter": 1, "downinter": 1, "fall": 1,
		"rise": 1, "id": 1, "{healthCheckOptions}": 0, "{healthCheckPortOptions}": 0, "{otherOptions}": 0}
	harmlessServerOptions = map[string]int{"port": 1, "weight": 1, "backup": 0, "slowstart": 1, "minconn": 1, "maxqueue": 1,
		"cookie": 1, "resolvers": 1, "resolve-prefer": 1, "init-addr": 1, "sni": 1, "ca-file": 1, "alpn": 1, "observe": 1,
		"error-limit": 1, "on-error": 1, "on-marked-down": 1, "on-marked-up": 1}
	// The gateway never accepts the TLS versions that these bind options turn off.
	harmlessBindOptions = map[string]int{"alpn": 1, "npn": 1, "name": 1, "backlog": 1, "maxconn": 1, "tfo": 0, "defer-accept": 0,
		"no-sslv3": 0, "no-tlsv10": 0, "no-tlsv11": 0, "no-tls-tickets": 0}
)

// applyServer applies "server NAME HOST:PORT OPTIONS".
func (c *portConfig) applyServer(l line) error {
	if l.template != serverTemplate {
		return ignoreLine("servers must be defined in " + c.label(serverTemplate))
	}

	name := l.words[1]
	options := l.words[3:]
	host, portText := splitHostPort(l.words[2])
	port, err := parsePort(portText)
	isTask := host == "{host_ipv4}" || host == "{host}"
	ip, ipErr := netip.ParseAddr(host)
	hostName, isName := parseHost(host)

	switch {
	case isTask && c.hasTaskServer:
		return ignoreLine("only one server line can use the app's tasks")
	case isTask && portText == "{port}":
	case err != nil:
		return err
	case isTask:
		c.targetPort = port
	case slices.Contains(options, "backup"):
		return ignoreLine("backup servers are not supported")
	case ipErr == nil && isMetadataAddress(ip):
		return errors.New("link-local addresses are not allowed, because clouds serve credentials there")
	case ipErr != nil && (!isName || hostName[0] == '*'):
		return errors.New("expected a host name or IP address")
	case strings.Contains(name, "{"):
		c.servers = append(c.servers, staticServer{host: host, port: port})
	default:
		c.servers = append(c.servers, staticServer{name: sanitizeName(name), host: host, port: port})
	}

	c.hasTaskServer = c.hasTaskServer || isTask
	if c.hasServerOptions && !slices.Equal(options, c.serverOptions) {
		return errors.New("all servers must have the same options")
	}
	c.hasServerOptions = true
	c.serverOptions = options
	return c.applyServerOptions(options)
}

func (c *portConfig) applyServerOptions(options []string) error {
	var ignored []string
	isHTTP2 := false
	for len(options) > 0 {
		option := options[0]
		value := ""
		if len(options) > 1 {
			value = options[1]
		}

		number, err := strconv.Atoi(value)
		arguments, isEquivalent := equivalentServerOptions[option]
		harmlessArguments, isHarmless := harmlessServerOptions[option]
		switch {
		case isEquivalent:
		case option == "{cookieOptions}":
			c.hasCookieOptions = true
		case option == "ssl":
			c.backend.Scheme = SchemeHTTPS
		case option == "proto" && value == "h2":
			isHTTP2 = true
			arguments = 1
		case option == "send-proxy":
			c.backend.SendProxy = true
		case option == "verify" && (value == "none" || value == "required"):
			c.backend.SkipVerify = value == "none"
			arguments = 1
		case option == "maxconn" && err == nil && number >= 0:
			c.backend.MaxConns = number
			arguments = 1
		case isHarmless && (option != "weight" || number > 0): // A server with the weight 0 receives no traffic.
			ignored = append(ignored, option)
			arguments = harmlessArguments
		default:
			return fmt.Errorf("the server option %s is not supported", quote(option))
		}

		options = options[min(1+arguments, len(options)):]
	}

	if isHTTP2 {
		// All clients share a connection with HTTP/2, so a PROXY header could name only one of them.
		if c.mode != HTTP || c.backend.Scheme == SchemeHTTPS || c.backend.SendProxy {
			return errors.New(`the server option "proto h2" needs the mode http, and excludes "ssl" and "send-proxy"`)
		}
		c.backend.Scheme = "h2c"
	}
	return ignoreOptions(ignored)
}

func ignoreOptions(options []string) error {
	if len(options) == 0 {
		return nil
	}
	return harmlessError("is applied without the unsupported options " + quote(strings.Join(options, " ")))
}

// applyBind applies "bind ADDRESS:{servicePort} OPTIONS".
func (c *portConfig) applyBind(l line) error {
	if c.isBound {
		return errors.New("a port can have only one bind line")
	}
	c.isBound = true

	address := strings.TrimSuffix(l.words[1], ":{servicePort}")
	if address == "{bindAddr}" {
		c.listener.Addr = c.bindAddress
	} else if address != "" {
		err := assign(&c.listener.Addr, parseBindAddress, address)
		if err != nil {
			return err
		}
	}

	var options []string
	for _, word := range l.words[2:] {
		switch word {
		case "{sslCert}":
			if c.backend.CertFile != "" {
				c.applyBindLabel("SSL_CERT", "ssl crt ")
			}
		case "{bindOptions}":
			c.applyBindLabel("BIND_OPTIONS", "")
		default:
			options = append(options, word)
		}
	}
	return c.applyBindOptions(c.label(l.template), options)
}

// applyBindLabel applies a label that marathon-lb copies into the bind line after a prefix.
func (c *portConfig) applyBindLabel(name, prefix string) {
	value := strings.TrimSpace(c.labels[name])
	err := c.applyBindOptions(c.label(name), splitWords(prefix+value))
	if _, isHarmless := errors.AsType[harmlessError](err); isHarmless {
		c.report(c.label(name), "The value %s %v.", quote(value), err)
	} else if err != nil {
		c.closeForValue(c.label(name), value, err)
	}
}

func (c *portConfig) applyBindOptions(label string, options []string) error {
	var ignored []string
	for len(options) > 0 {
		arguments, isHarmless := harmlessBindOptions[options[0]]
		switch {
		case options[0] == "accept-proxy":
			c.listener.AcceptProxy = true
		case startsWithCertificate(options) && c.listener.CertFile == "":
			c.listener.CertFile = c.resolveCertificate(label, options[2])
			arguments = 2
		case options[0] == "alpn" && len(options) > 1 && c.mode == TCP:
			c.listener.ALPN = options[1]
		case options[0] == "alpn" && len(options) > 1 && slices.Contains(strings.Split(options[1], ","), "h2"):
			// An HTTP port always offers HTTP/2.
		case isHarmless:
			ignored = append(ignored, options[0])
		default:
			return fmt.Errorf("the bind option %s is not supported", quote(options[0]))
		}

		options = options[min(1+arguments, len(options)):]
	}
	return ignoreOptions(ignored)
}

// startsWithCertificate reports whether the options of a bind line start with "ssl crt FILE".
func startsWithCertificate(options []string) bool {
	return len(options) > 2 && options[0] == "ssl" && options[1] == "crt"
}

func (c *portConfig) connectServicePort(line) error {
	c.isConnected = true
	return nil
}

func (c *portConfig) applyMode(l line) error {
	if l.words[1] != "{mode}" && l.words[1] != string(c.mode) {
		return fmt.Errorf("the port's mode is %s, and only %s can change it", c.mode, c.label("MODE"))
	}
	return nil
}

func (c *portConfig) applyBalance(l line) error {
	value := strings.Join(l.words[1:], " ")
	if value == "{balance}" {
		value = c.balance
	}

	m := balancePattern.FindStringSubmatch(value)
	if m == nil {
		return ignoreLine(errBalance.Error())
	}

	c.backend.Balance = m[1]
	c.backend.BalanceHeader = m[2]
	if m[2] != "" {
		c.backend.Balance = "hdr"
	}
	return nil
}

func (c *portConfig) applyTimeout(l line) error {
	timeouts := map[string]*time.Duration{
		"server": &c.backend.ServerTimeout,
		"client": &c.backend.ClientTimeout,
		"tunnel": &c.backend.TunnelTimeout,
	}
	err := assign(timeouts[l.words[1]], parseTimeout, l.words[2])
	if err != nil {
		return ignoreLine(err.Error())
	}
	return nil
}

// parseTimeout parses a time in HAProxy's format, in which a plain number means milliseconds and 0 means no limit.
func parseTimeout(value string) (time.Duration, error) {
	const maxTimeout = 365 * 24 * time.Hour
	units := map[string]time.Duration{
		"us": time.Microsecond,
		"":   time.Millisecond,
		"ms": time.Millisecond,
		"s":  time.Second,
		"m":  time.Minute,
		"h":  time.Hour,
		"d":  24 * time.Hour,
	}

	suffix := strings.TrimLeft(value, "0123456789")
	n, err := strconv.ParseInt(strings.TrimSuffix(value, suffix), 10, 64)
	unit := units[suffix]
	switch {
	case err != nil || unit == 0:
		return 0, errors.New("expected a time such as 500ms, 30s or 5m")
	case n == 0 || n > int64(maxTimeout/unit):
		return maxTimeout, nil
	}
	return time.Duration(n) * unit, nil
}

// applyAllowedNetworks applies "acl network_allowed src NETWORKS". marathon-lb denies the clients outside this ACL if the
// port has the label BACKEND_NETWORK_ALLOWED_ACL.
func (c *portConfig) applyAllowedNetworks(l line) error {
	if !c.hasAllowList() {
		return errors.New("the ACL needs the label " + c.label("BACKEND_NETWORK_ALLOWED_ACL"))
	}

	hasLabelNetworks := false
	for _, value := range l.words[3:] {
		if value == "{network_allowed}" {
			hasLabelNetworks = true
			continue
		}
		network, err := ParseNetwork(value)
		if err != nil {
			return err
		}
		c.backend.AllowedNetworks = append(c.backend.AllowedNetworks, network)
	}

	if hasLabelNetworks {
		c.backend.AllowedNetworks = append(c.backend.AllowedNetworks, c.allowedNetworks...)
		c.allowedNetworks = nil
	}
	return nil
}

// applyBackendRedirect applies "redirect scheme https code CODE if !{ ssl_fc }".
func (c *portConfig) applyBackendRedirect(l line) error {
	if c.mode != HTTP || c.backend.HTTPSRedirect != 0 {
		return errors.New("a backend can have only one redirect, and only in http mode")
	}
	c.backend.HTTPSRedirect = redirectStatus(l)
	if l.words[0] == "http-request" && c.hasAllowList() {
		return harmlessError("is applied only to the clients in the allow list")
	}
	return nil
}

func (c *portConfig) applyStripPrefix(line) error {
	if c.proxyPath == "" {
		return errors.New("the line needs the label " + c.label("HTTP_BACKEND_PROXYPASS_PATH"))
	}
	c.backend.StripPrefix = c.proxyPath
	return nil
}

func (c *portConfig) applyLocationPrefix(line) error {
	c.backend.LocationPrefix = strings.TrimRight(c.reverseProxyPath, "/")
	return nil
}

// restoreForwardedPort applies the default line for X-Forwarded-Port, which replaces the value of any earlier line.
func (c *portConfig) restoreForwardedPort(line) error {
	c.backend.RequestHeaders = slices.DeleteFunc(c.backend.RequestHeaders, func(r HeaderRule) bool {
		return strings.EqualFold(r.Name, "X-Forwarded-Port")
	})
	return nil
}

// applyHeaderLine applies a line that sets, adds or deletes a header. The gateway can apply only lines of the backend that
// have a fixed value and no condition.
func (c *portConfig) applyHeaderLine(l line) error {
	var r HeaderRule
	var rest []string
	if strings.HasPrefix(l.words[0], "http-") {
		r = HeaderRule{Action: strings.TrimSuffix(l.words[1], "-header"), Name: l.words[len(l.words)-1]}
		if len(l.words) > 3 {
			r.Name = l.words[2]
			rest = l.words[3:]
		}
	} else {
		name, value, _ := strings.Cut(l.words[1], ":")
		r = HeaderRule{Action: "add", Name: name}
		rest = append([]string{strings.TrimSpace(value)}, l.words[2:]...)
	}

	if !headerNamePattern.MatchString(r.Name) {
		return errors.New("expected a header name")
	}
	if !c.servesHTTP() {
		return ignoreLine("headers cannot be changed in tcp mode")
	}
	if strings.EqualFold(r.Name, "Content-Length") || strings.EqualFold(r.Name, "Transfer-Encoding") {
		return ignoreLine("the headers that delimit the body cannot be changed")
	}

	r.Value = strings.Join(rest, " ")
	isHost := strings.EqualFold(r.Name, "Host") && r.Action == "set" && r.Value == "{hostname}"
	if isHost && c.singleHost() == "" {
		c.note(c.label("VHOST"), "The app receives the request's own Host header. marathon-lb sends the value of this label instead.")
		return nil
	}
	if isHost {
		r.Value = c.singleHost()
	}

	// A rule takes one value, unless it deletes the header. Any further words are a condition.
	valueCount := 1
	if r.Action == "del" {
		valueCount = 0
	}
	var inexact string
	switch {
	case templates[l.template].section != inBackend:
		inexact = "headers can be changed only in a backend template"
	case len(rest) != valueCount:
		inexact = "a header can be changed only without a condition"
	case !headerValuePattern.MatchString(r.Value):
		inexact = "only fixed header values are supported"
	case l.words[0] == "http-request" && c.isAfterAllowList:
		inexact = "HAProxy skips the http-request lines after the allow list"
	}

	if l.words[0] == "http-request" || l.words[0] == "reqadd" {
		return c.addRequestHeaderRule(r, inexact)
	}

	isDefaultHSTS := r.Action != "del" && r.Name == "Strict-Transport-Security" && r.Value == "max-age=15768000"
	switch {
	case inexact != "":
		return ignoreLine(inexact)
	case isDefaultHSTS && len(c.backend.ResponseHeaders) == 0:
		c.backend.HSTS = true
	default:
		c.backend.ResponseHeaders = append(c.backend.ResponseHeaders, r)
	}
	return nil
}

// addRequestHeaderRule adds a rule for a request header. If inexact is set, it is the reason why the rule does not
// represent its line.
func (c *portConfig) addRequestHeaderRule(r HeaderRule, inexact string) error {
	name := strings.ToLower(r.Name)
	setsHTTPS := inexact == "" && r.Action != "del" && r.Value == SchemeHTTPS

	switch {
	case name == "x-forwarded-proto" && setsHTTPS:
		r.Action = "set" // The value replaces the protocol that the gateway has already put into the header.
	case name == "x-forwarded-port" && inexact == "" && r.Action == "set":
		// The rule applies as it is.
	case name == "x-forwarded-proto", name == "x-forwarded-port", name == "x-forwarded-for", name == "x-real-ip" && inexact != "":
		return ignoreLine("the gateway manages this header, and accepts its value only from --trusted_proxies")
	case name == "host" && (inexact != "" || r.Action != "set"):
		return errors.New("the Host header can only be set to a fixed value in a backend template")
	case inexact != "" && r.Action == "add":
		return ignoreLine(inexact)
	case inexact != "":
		// The app may trust the header because HAProxy overwrites it, so a client's value must not reach the app.
		c.backend.RequestHeaders = append(c.backend.RequestHeaders, HeaderRule{Action: "del", Name: r.Name})
		return harmlessError("removes the header from all requests instead: " + inexact)
	}
	c.backend.RequestHeaders = append(c.backend.RequestHeaders, r)
	return nil
}
