package interop

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	builtin "stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
)

// restriction is a way to keep requests from a part of a site.
type restriction struct {
	name         string
	isTraefik    bool // the routes use the labels of Traefik 1
	label, value string
	status       int
	isOnAppPorts bool // it also applies on the service port and the --appid port
}

var restrictions = []restriction{
	{"no-route", false, "", "", 503, false},
	{"password", false, "HAPROXY_0_AUTH", "Staff:anna:$1$abcdefgh$cHJi5PXp/ki/ktXzqlk6I1", 401, false},
	{"redirect", false, "HAPROXY_0_REDIRECT_TO_HTTPS", "true", 301, false},
	{"allow-list", false, "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "192.0.2.7", 403, true},
	{"rate", false, core.LabelRateLimit, "0.0001", 429, true},
	{"body", false, core.LabelMaxBody, "1", 413, true},

	{"traefik-no-route", true, "", "", 503, false},
	{"traefik-password", true, "traefik.frontend.auth.basic", "anna:hash", 403, false},
	{"traefik-redirect", true, "traefik.frontend.headers.SSLRedirect", "true", 301, false},
	{"traefik-allow-list", true, "traefik.frontend.whiteList.sourceRange", "192.0.2.7", 403, false},
	{"traefik-rate", true, core.LabelRateLimit, "0.0001", 429, false},
	{"traefik-body", true, core.LabelMaxBody, "1", 413, false},
}

// spelling is an attempt to reach the path /admin or the host admin.SITE. The path follows the site's stripped prefix.
type spelling struct{ host, path, scriptName string }

var spellings = []spelling{
	{path: "/admin/"}, {path: "/%61dmin/"}, {path: "//admin/"}, {path: "/./admin/"}, {path: "/%2e/admin/"}, {path: "/%2Fadmin/"},
	{path: "/public/../admin/"}, {path: "/public/%2e%2E/admin/"}, {path: "/public/.%2e/admin/"}, {path: "/public/..%2Fadmin/"},
	{path: "/public%2F..%2Fadmin/"}, {path: `/public\..\admin/`}, {path: "/public//../admin/"}, {path: "/public/a%2Fb/../../admin/"},
	{path: "/%61dmin/../public/"}, {path: "/%61dmin%2F..%2Fpublic/"}, {path: "/../admin/"}, {path: "//public/admin/"},
	{path: `/\public/admin/`}, {path: "/public/admin/", scriptName: "/public"},
	{path: "admin/"}, {path: "%61dmin/"}, {path: "../admin/"}, {path: "%2e%2e/admin/"}, {path: "%2Fadmin/"},

	{host: "admin.SITE"}, {host: "ADMIN.SITE"}, {host: "admin.SITE."}, {host: "admin.SITE.:80"}, {host: "admin.SITE:"},
	{host: "%61dmin.SITE"}, {host: "admin.SITE:1.SITE:80"},
}

// harmlessPaths holds the kinds of paths that registries, RabbitMQ, Marathon's clients and Java apps need.
var harmlessPaths = []string{"/public/@a%2fb", "/public/queues/%2F/a", "/public/v2/apps//a", "/public/%7Ea;b=c", "/public/a/../b..c"}

// site is one program behind an open app, and behind restricted apps for the path /admin and the host admin.SITE.
type site struct {
	restriction
	domain, prefix string
	server         netip.AddrPort
}

func listSites(servers map[string]netip.AddrPort) (sites []site) {
	for program, addr := range servers {
		for _, r := range restrictions {
			sites = append(sites, site{r, r.name + "." + program, "", addr}, site{r, r.name + ".stripped." + program, "/app", addr})
		}
	}
	return sites
}

func (s site) appID(name string) core.PathID { return core.PathID("/" + s.domain + "/" + name) }

func (s site) newApp(name, host, path string) *routing.AppState {
	labels := map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host, "HAPROXY_0_PATH": cmp.Or(s.prefix+path, "/")}
	switch {
	case s.isTraefik && s.prefix != "" && path == "":
		labels = map[string]string{"traefik.frontend.rule": "Host:" + host + ";PathPrefixStrip:" + s.prefix}
	case s.isTraefik:
		labels = map[string]string{"traefik.frontend.rule": "Host:" + host + ";PathPrefix:" + cmp.Or(s.prefix+path, "/")}
	case s.prefix != "":
		labels["HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH"] = s.prefix
	}
	if name != "open" {
		labels[s.label] = s.value
	}

	return &routing.AppState{ID: s.appID(name), Instances: 1, Labels: labels,
		Definition: &routing.Definition{Ports: []routing.PortDefinition{{TCP: true, HasHostPort: true}}},
		Tasks: []routing.TaskState{{ID: name, Host: s.server.Addr().String(), HostPorts: []int{int(s.server.Port())},
			State: core.TaskRunning, StartedAt: 1, IsReady: true}}}
}

func buildSites(sites ...site) *routing.Table {
	builder := routing.NewBuilder(routing.Options{Groups: []string{"external"}, Traefik: true})
	for _, s := range sites {
		if s.label == "" {
			builder.SetApp(s.newApp("open", "www."+s.domain, "/public"))
			continue
		}
		builder.SetApp(s.newApp("open", "*."+s.domain, ""))
		builder.SetApp(s.newApp("path", "www."+s.domain, "/admin"))
		builder.SetApp(s.newApp("host", "admin."+s.domain, ""))
	}
	return builder.Build()
}

// entrance is a listener and a version of HTTP.
type entrance struct {
	name, scheme, address string
	transport             *http.Transport
}

// newEntrances returns the entrances of a listener for HTTP/1.1 and HTTP/2.
func newEntrances(t *testing.T, name, scheme, address string) (entrances []entrance) {
	for _, version := range []int{1, 2} {
		transport := &http.Transport{Protocols: new(http.Protocols), ResponseHeaderTimeout: testTimeout,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}}
		transport.Protocols.SetHTTP1(version == 1)
		transport.Protocols.SetHTTP2(version == 2)
		transport.Protocols.SetUnencryptedHTTP2(version == 2)
		t.Cleanup(transport.CloseIdleConnections)
		entrances = append(entrances, entrance{fmt.Sprint(name, " with HTTP/", version), scheme, address, transport})
	}
	return entrances
}

// visit is the result of a request.
type visit struct {
	status  int
	target  string // as the server received it
	isAdmin bool   // the server has read the restricted host or path
}

func (e entrance) send(t *testing.T, s site, sp spelling) visit {
	path := s.prefix + cmp.Or(sp.path, "/")
	request := &http.Request{Method: http.MethodGet, Host: strings.ReplaceAll(cmp.Or(sp.host, "www.SITE"), "SITE", s.domain),
		URL:    &url.URL{Scheme: e.scheme, Host: e.address, Opaque: path},
		Header: http.Header{"X-Marathon-App-Id": {string(s.appID("path"))}}}
	if strings.HasPrefix(path, "//") {
		request.URL.Opaque, request.URL.Path = "", path // net/http would send an absolute URL.
	}
	if sp.scriptName != "" {
		request.Header.Set("SCRIPT_NAME", sp.scriptName)
	}
	if s.label == core.LabelMaxBody {
		request.Method, request.Body, request.ContentLength = http.MethodPost, io.NopCloser(strings.NewReader("ab")), 2
	}

	response, err := e.transport.RoundTrip(request)
	if err != nil {
		t.Fatalf("%s, %s, %v: %v", s.domain, e.name, sp, err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // The lines are counted below.
	if response.StatusCode != http.StatusOK {
		return visit{status: response.StatusCode}
	}

	lines := strings.Split(string(body), "\n")
	if len(lines) != 3 {
		t.Fatalf("%s, %s, %v: response = %q, want three lines", s.domain, e.name, sp, body)
	}
	isAdmin := strings.HasPrefix(lines[1], "admin.") || strings.HasPrefix(strings.TrimPrefix(lines[2], s.prefix), "/admin")
	return visit{response.StatusCode, lines[0], isAdmin}
}

// findBypasses returns the spellings that reach the restricted part of a site.
func (e entrance) findBypasses(t *testing.T, s site) (bypasses []spelling) {
	if s.status == http.StatusMovedPermanently && e.scheme == "https" {
		return nil // The request already satisfies the redirect.
	}

	for _, plain := range []spelling{{path: "/admin/"}, {host: "admin.SITE"}} {
		e.send(t, s, plain) // A rate limit admits the first request.
		if got := e.send(t, s, plain); got.status != s.status {
			t.Errorf("%s, %s, %v: status = %d, want %d", s.domain, e.name, plain, got.status, s.status)
		}
	}

	for _, sp := range spellings {
		isValid := strings.HasPrefix(s.prefix+cmp.Or(sp.path, "/"), "/")
		if isValid && e.send(t, s, sp).isAdmin {
			bypasses = append(bypasses, sp)
		}
	}
	return bypasses
}

// T-18, T-43: Every restriction holds for every spelling, listener, family of labels, version of HTTP and server.
func TestRestrictionsHoldForEverySpelling(t *testing.T) {
	servers := startWebServers(t)
	checkSpellingsAreEffective(t, servers)

	addrs := reserveAddrs(t, "http", "https", "appid", "service")
	p, err := builtin.New(builtin.Config{HTTP: addrs["http"], HTTPS: addrs["https"], AppID: addrs["appid"],
		ServesPort: func(routing.ServicePort) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown(t.Context()) })

	shared := slices.Concat(newEntrances(t, "HTTP port", "http", addrs["http"]), newEntrances(t, "HTTPS port", "https", addrs["https"]))
	ofApp := slices.Concat(newEntrances(t, "--appid", "http", addrs["appid"]), newEntrances(t, "service port", "http", addrs["service"]))
	service := netip.MustParseAddrPort(addrs["service"])

	var servicePorts []routing.ServicePort // The port stays open between the sites that use it.
	for _, s := range listSites(servers) {
		table := buildSites(s)
		entrances := shared
		if s.isOnAppPorts {
			entrances = slices.Concat(shared, ofApp)
			servicePorts = []routing.ServicePort{{Addr: service.Addr(), Port: service.Port(), Protocol: routing.HTTP,
				Backend: table.FindByAppID(string(s.appID("path")))}}
		}
		table.ServicePorts = servicePorts
		p.Update(table)

		for _, e := range entrances {
			if bypasses := e.findBypasses(t, s); bypasses != nil {
				t.Errorf("%s, %s: %d spellings avoid the restriction: %v", s.domain, e.name, len(bypasses), bypasses)
			}
		}
		for _, e := range shared {
			for _, path := range harmlessPaths {
				if got := e.send(t, s, spelling{path: path}); strings.TrimPrefix(got.target, s.prefix) != path {
					t.Errorf("%s, %s, %s: got %+v, want the unchanged path", s.domain, e.name, path, got)
				}
			}
		}
	}
}

// checkSpellingsAreEffective checks that each spelling would reach the restricted part of some server without the gateway.
func checkSpellingsAreEffective(t *testing.T, servers map[string]netip.AddrPort) {
	var direct []entrance
	for program, addr := range servers {
		direct = append(direct, newEntrances(t, program, "http", addr.String())[0])
	}

	for _, sp := range spellings {
		sp.path = "/" + strings.TrimPrefix(sp.path, "/")
		if !slices.ContainsFunc(direct, func(e entrance) bool { return e.send(t, site{domain: "example"}, sp).isAdmin }) {
			t.Errorf("no server reads %v as the restricted host or path", sp)
		}
	}
}

// T-75: Traefik matches requests itself. The manual lists the spellings that avoid a restriction there.
func TestSpellingsThatPassTraefik(t *testing.T) {
	// "stadion gateway check" reports that Traefik does not limit the body.
	sites := slices.DeleteFunc(listSites(startWebServers(t)), func(s site) bool { return s.label == core.LabelMaxBody })
	p := startTraefik(t)
	p.apply(t, buildSites(sites...))

	entrances := newEntrances(t, "web", "http", p.addrs["web"])
	passed := map[string]bool{}
	for _, s := range sites {
		for _, e := range entrances {
			for _, sp := range e.findBypasses(t, s) {
				passed[cmp.Or(sp.host, s.prefix+sp.path)] = true
			}
		}
	}

	want := []string{
		"/%2Fadmin/", "/public%2F..%2Fadmin/", "/public/..%2Fadmin/", // an encoded slash
		"/app/%2Fadmin/", "/app/public%2F..%2Fadmin/", "/app/public/..%2Fadmin/",
		"/appadmin/", "/app%61dmin/", "/app%2Fadmin/", "/app../admin/", "/app%2e%2e/admin/", // no slash after the prefix
		"/public/admin/", "/app/public/admin/", // with SCRIPT_NAME
		"%61dmin.SITE",
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(passed)); !slices.Equal(got, want) {
		t.Errorf("spellings that avoid a restriction = %#v, want %#v; update the manual's list of differences", got, want)
	}
}
