package routing

import "strings"

// section is a part of the HAProxy configuration that marathon-lb generates. The meaning of a template line depends on
// its section. Sections are bits, so a value can also be a set of sections.
type section uint8

const (
	inHTTPFrontend section = 1 << iota
	inHTTPSFrontend
	inAppIDFrontend
	inServiceFrontend
	inBackend
	inUserList

	inSharedFrontend = inHTTPFrontend | inHTTPSFrontend
)

// template is a marathon-lb template that a label can override.
type template struct {
	section  section
	defaults []line
}

const (
	serverTemplate = "BACKEND_SERVER_OPTIONS"

	forwardedForLine   = "option forwardfor"
	forwardedPortLine  = "http-request set-header X-Forwarded-Port %[dst_port]"
	forwardedProtoLine = "http-request add-header X-Forwarded-Proto https if { ssl_fc }"
	cookieLine         = "cookie mesosphere_server_id insert indirect nocache"
	userListLine       = "userlist user_{backend}"
	userLine           = "user {user} password {passwd}"
	appIDACLLine       = "acl app_{cleanedUpAppId} hdr(x-marathon-app-id) -i {appId}"
	appIDRouteLine     = "use_backend {backend} if app_{cleanedUpAppId}"
	stripPrefixLine    = `reqirep "^([^ :]*)\ {proxypath}/?(.*)" "\1\ /\2"`
	locationACLLine    = "acl hdr_location res.hdr(Location) -m found"
	locationLine       = `rspirep "^Location: (https?://{hostname}(:[0-9]+)?)?(/.*)" "Location:   {rootpath}" if hdr_location`
)

// templates maps the name of each template to its section and to marathon-lb's default lines. The gateway interprets the
// defaults in the same way as the lines of a label, so a line that an override omits has no effect.
var templates = listTemplates()

func listTemplates() map[string]template {
	const (
		host    = " host_{cleanedUpHostname}"
		path    = " path_{backend}"
		sni     = " { ssl_fc_sni {hostname} }"
		unknown = " !auth_{cleanedUpHostname}"

		hostACL = "acl" + host + " hdr(host) -i {hostname}"
		pathACL = "acl" + path + " path_beg {path}"
		authACL = "acl auth_{cleanedUpHostname} http_auth(user_{backend})"

		use      = "use_backend {backend} if"
		auth     = "http-request auth realm {realm} if"
		redirect = "redirect scheme https code 301 if !{ ssl_fc }"
		networks = "acl network_allowed src {network_allowed}"
		check    = "check inter {healthCheckIntervalSeconds}s fall {healthCheckFalls}{healthCheckPortOptions}"
	)

	all := make(map[string]template)
	add := func(in section, name string, defaults ...string) {
		all[name] = template{section: in, defaults: splitLines(name, strings.Join(defaults, "\n"))}
	}

	add(inHTTPFrontend, "HTTP_FRONTEND_ACL", hostACL, use+host)
	add(inHTTPFrontend, "HTTP_FRONTEND_ACL_WITH_PATH", hostACL, pathACL, use+host+path)
	add(inHTTPFrontend, "HTTP_FRONTEND_ACL_WITH_AUTH", hostACL, authACL, auth+host+unknown, use+host)
	add(inHTTPFrontend, "HTTP_FRONTEND_ACL_WITH_AUTH_AND_PATH", hostACL, authACL, pathACL, auth+host+path+unknown, use+host+path)
	add(inHTTPFrontend, "HTTP_FRONTEND_ACL_ONLY", hostACL)
	add(inHTTPFrontend, "HTTP_FRONTEND_ACL_ONLY_WITH_PATH", pathACL)
	add(inHTTPFrontend, "HTTP_FRONTEND_ACL_ONLY_WITH_PATH_AND_AUTH", pathACL, authACL)
	add(inHTTPFrontend, "HTTP_FRONTEND_ROUTING_ONLY", use+host)
	add(inHTTPFrontend, "HTTP_FRONTEND_ROUTING_ONLY_WITH_PATH", use+host+path)
	add(inHTTPFrontend, "HTTP_FRONTEND_ROUTING_ONLY_WITH_AUTH", authACL, auth+host+unknown, use+host)
	add(inHTTPFrontend, "HTTP_FRONTEND_ROUTING_ONLY_WITH_PATH_AND_AUTH", auth+host+path+unknown, use+host+path)
	add(inHTTPFrontend, "BACKEND_REDIRECT_HTTP_TO_HTTPS", redirect+host)
	add(inHTTPFrontend, "BACKEND_REDIRECT_HTTP_TO_HTTPS_WITH_PATH", redirect+host+path)

	add(inHTTPSFrontend, "HTTPS_FRONTEND_ACL", use+sni)
	add(inHTTPSFrontend, "HTTPS_FRONTEND_ACL_WITH_PATH", use+sni+path)
	add(inHTTPSFrontend, "HTTPS_FRONTEND_ACL_WITH_AUTH", authACL, auth+sni+unknown, use+sni)
	add(inHTTPSFrontend, "HTTPS_FRONTEND_ACL_WITH_AUTH_AND_PATH", authACL, auth+sni+path+unknown, use+sni+path)
	add(inHTTPSFrontend, "HTTPS_FRONTEND_ACL_ONLY_WITH_PATH", pathACL)

	add(inUserList, "USERLIST_HEAD", userListLine, userLine)
	add(inAppIDFrontend, "HTTP_FRONTEND_APPID_ACL", appIDACLLine, appIDRouteLine)
	add(inServiceFrontend, "FRONTEND_HEAD", "frontend {backend}", "bind {bindAddr}:{servicePort}{sslCert}{bindOptions}", "mode {mode}")
	add(inServiceFrontend, "FRONTEND_BACKEND_GLUE", "use_backend {backend}")

	add(inBackend, "BACKEND_HEAD", "backend {backend}", "balance {balance}", "mode {mode}")
	add(inBackend, "BACKEND_HSTS_OPTIONS", `rspadd Strict-Transport-Security:\ max-age=15768000`)
	add(inBackend, "BACKEND_HTTP_OPTIONS", forwardedForLine, forwardedPortLine, forwardedProtoLine)
	add(inBackend, "HTTP_BACKEND_PROXYPASS_GLUE", "http-request set-header Host {hostname}", stripPrefixLine)
	add(inBackend, "HTTP_BACKEND_REVPROXY_GLUE", locationACLLine, locationLine)
	add(inBackend, "HTTP_BACKEND_NETWORK_ALLOWED_ACL", networks)
	add(inBackend, "TCP_BACKEND_NETWORK_ALLOWED_ACL", networks)
	add(inBackend, "BACKEND_STICKY_OPTIONS", cookieLine)
	add(inBackend, "BACKEND_HTTP_HEALTHCHECK_OPTIONS", "option httpchk GET {healthCheckPath}", "timeout check {healthCheckTimeoutSeconds}s")
	add(inBackend, "BACKEND_TCP_HEALTHCHECK_OPTIONS")
	add(inBackend, serverTemplate, "server {serverName} {host_ipv4}:{port} id {serverId}{cookieOptions}{healthCheckOptions}{otherOptions}")
	add(inBackend, "BACKEND_SERVER_HTTP_HEALTHCHECK_OPTIONS", check)
	add(inBackend, "BACKEND_SERVER_TCP_HEALTHCHECK_OPTIONS", check)

	// marathon-lb documents these templates, but never reads them from a label.
	add(inBackend, "HTTP_BACKEND_ACL_ALLOW_DENY", "http-request allow if network_allowed", "http-request deny")
	add(inBackend, "TCP_BACKEND_ACL_ALLOW_DENY", "tcp-request content accept if network_allowed", "tcp-request content reject")
	add(inHTTPSFrontend, "HTTPS_FRONTEND_AUTH_ACL_ONLY", authACL)
	add(inHTTPSFrontend, "HTTPS_FRONTEND_AUTH_REQUEST_ONLY", auth+sni+unknown)
	add(inHTTPSFrontend, "HTTPS_FRONTEND_ROUTING_ONLY_WITH_PATH_AND_AUTH", auth+host+path+unknown, use+host+path)
	return all
}

// selectTemplates returns the names of the templates that marathon-lb uses for the port's labels. Within each section,
// the names are in the order of the generated configuration.
func (c *portConfig) selectTemplates() []string {
	var names []string
	addIf := func(isUsed bool, name string) {
		if isUsed {
			names = append(names, name)
		}
	}

	if c.hasHosts() && !c.isPassthrough {
		names = c.selectSharedTemplates()
	}

	isHTTP := c.servesHTTP()
	addIf(c.password != nil, "USERLIST_HEAD")
	addIf(c.mode == HTTP, "HTTP_FRONTEND_APPID_ACL")
	names = append(names, "FRONTEND_HEAD", "FRONTEND_BACKEND_GLUE", "BACKEND_HEAD")
	addIf(isHTTP && c.useHSTS, "BACKEND_HSTS_OPTIONS")
	addIf(isHTTP, "BACKEND_HTTP_OPTIONS")
	addIf(isHTTP && c.proxyPath != "", "HTTP_BACKEND_PROXYPASS_GLUE")
	addIf(isHTTP && c.reverseProxyPath != "", "HTTP_BACKEND_REVPROXY_GLUE")
	addIf(c.hasAllowList(), strings.ToUpper(string(c.mode))+"_BACKEND_NETWORK_ALLOWED_ACL")
	addIf(isHTTP && c.backend.Sticky, "BACKEND_STICKY_OPTIONS")

	check := c.healthCheckKind()
	addIf(check != "", "BACKEND_"+check+"_HEALTHCHECK_OPTIONS")
	names = append(names, serverTemplate)
	addIf(check != "", "BACKEND_SERVER_"+check+"_HEALTHCHECK_OPTIONS")
	return names
}

// selectSharedTemplates returns the templates of the HTTP and HTTPS frontends. marathon-lb has one family of HTTP
// templates for a single host, and another for a comma-separated list of hosts.
func (c *portConfig) selectSharedTemplates() []string {
	hasAuth := c.password != nil
	hasList := strings.Contains(c.labels["VHOST"], ",")

	var names []string
	var withPath, singleSuffix, listSuffix string
	switch {
	case c.hasPaths() && hasAuth:
		singleSuffix = "_WITH_AUTH_AND_PATH"
		listSuffix = "_WITH_PATH_AND_AUTH"
	case c.hasPaths():
		singleSuffix = "_WITH_PATH"
		listSuffix = singleSuffix
	case hasAuth:
		singleSuffix = "_WITH_AUTH"
		listSuffix = singleSuffix
	}

	if c.hasPaths() {
		withPath = "_WITH_PATH"
		names = append(names, "HTTPS_FRONTEND_ACL_ONLY_WITH_PATH")
	}
	names = append(names, "HTTPS_FRONTEND_ACL"+singleSuffix)

	switch {
	case hasList && c.hasPaths():
		names = append(names, "HTTP_FRONTEND_ACL_ONLY"+listSuffix, "HTTP_FRONTEND_ACL_ONLY")
	case hasList:
		names = append(names, "HTTP_FRONTEND_ACL_ONLY")
	case c.redirectToHTTPS && c.hasPaths():
		names = append(names, "HTTP_FRONTEND_ACL_ONLY", "HTTP_FRONTEND_ACL_ONLY_WITH_PATH")
	case c.redirectToHTTPS:
		names = append(names, "HTTP_FRONTEND_ACL")
	default:
		names = append(names, "HTTP_FRONTEND_ACL"+singleSuffix)
	}

	if c.redirectToHTTPS {
		names = append(names, "BACKEND_REDIRECT_HTTP_TO_HTTPS"+withPath)
	} else if hasList {
		names = append(names, "HTTP_FRONTEND_ROUTING_ONLY"+listSuffix)
	}
	return names
}

// healthCheckKind returns "HTTP" or "TCP" as in the names of the health check templates, or "" if the port has no check.
func (c *portConfig) healthCheckKind() string {
	protocol := c.state.Definition.Ports[c.portIndex].CheckProtocol
	if protocol == "" {
		protocol = c.state.Definition.Ports[c.checkIndex].CheckProtocol
	}

	switch {
	case protocol == "":
		return ""
	case c.mode == TCP || strings.HasSuffix(protocol, "TCP"):
		return "TCP"
	}
	return "HTTP"
}
