package flags_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/marathonapi/gateway"
	"stadion/marathonapi/routing"
)

// The addresses of the clients. They exist only in the test's own network namespace.
const (
	publicClient  = "203.0.113.7"
	privateClient = "10.1.0.7"
	localClient   = "127.0.0.1"
)

const (
	restrictedPage = "the restricted page"
	// staffPassword is the password "secret" of the user anna.
	staffPassword = "Staff:anna:$5$stadion1$oZf.TTzfTasxbWQoVQNc8TPfX9LUJcaeY9kcaPLsb1C"
)

type (
	labels map[string]string
	object map[string]any
)

// restriction is a way to restrict the path /admin. The app with that route shares its host with an open app that runs the same
// program. In labels, HOST stands for that host.
type restriction struct {
	name           string
	fields         []string // the fields of the routing table that carry it
	labels         labels
	siteLabels     labels // of the app that serves the rest of the host
	needsFlags     bool   // it needs optionalFlags
	isLimit        bool   // it limits the use of a page that every client may have
	allowsTLS      bool   // it does not apply to a request over TLS
	allowedRepeats int    // the number of requests that it admits
	admitsStaff    bool   // the user anna passes it
	mayCheckHeader bool   // it also applies to a public client behind a private proxy
}

var optionalFlags = []string{"--traefik", "--domain", "localhost"}

var restrictions = []restriction{
	{name: "password", fields: []string{"Table.Passwords"}, labels: labels{"HAPROXY_0_AUTH": staffPassword},
		admitsStaff: true, mayCheckHeader: true},
	{name: "second-password", labels: labels{"HAPROXY_0_AUTH": "Admins:bert:$5$stadion2$" + strings.Repeat("a", 43)},
		siteLabels: labels{"HAPROXY_0_AUTH": staffPassword}, mayCheckHeader: true},
	{name: "invalid-password", labels: labels{"HAPROXY_0_AUTH": "anna"}, mayCheckHeader: true},
	{name: "allow-list", fields: []string{"Backend.AllowedNetworks"},
		labels: labels{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": "10.0.0.0/8"}},
	{name: "unsupported-rule", fields: []string{"Backend.DenyAll"},
		labels: labels{"HAPROXY_0_BACKEND_HTTP_OPTIONS": "  http-request deny if { src 203.0.113.0/24 }\n"}},
	{name: "redirect", fields: []string{"Table.Redirects"}, labels: labels{"HAPROXY_0_REDIRECT_TO_HTTPS": "true"}, allowsTLS: true},
	{name: "rate-limit", fields: []string{"Backend.RateLimit"}, labels: labels{"STADION_RATE_LIMIT": "1"},
		isLimit: true, allowedRepeats: 5},
	{name: "body-limit", fields: []string{"Backend.MaxBodyBytes"}, labels: labels{"STADION_MAX_BODY": "1k"}, isLimit: true},
	{name: "backend-redirect", fields: []string{"Backend.HTTPSRedirect"}, isLimit: true, allowsTLS: true,
		labels: labels{"HAPROXY_0_BACKEND_HTTP_OPTIONS": "  redirect scheme https if !{ ssl_fc }\n"}},
	{name: "traefik-password", fields: []string{"Backend.IsInternal"}, needsFlags: true, labels: labels{"HAPROXY_0_VHOST": "",
		"HAPROXY_0_PATH": "", "traefik.frontend.rule": "Host:HOST;PathPrefix:/admin", "traefik.frontend.auth.basic": "anna:x"}},
}

// otherFields lists the fields of the routing table that are not a restriction of one route, or that TestDefaultHosts covers.
var otherFields = map[string]string{
	"Table": "Cluster Apps Routes Passthroughs Backends ByAppID ServicePorts VIPs Problems",
	"Route": "Match App Scheme StripPrefix ForwardedPrefix Backend IsLocal",
	"Backend": "Name App Targets Canary Balance BalanceHeader Sticky Scheme SkipVerify SendProxy MaxConns Routes HasTraefikHeaders " +
		"MethodRedirect HSTS CertFile StripPrefix RootRedirect RootRedirectHosts LocationPrefix RequestHeaders ResponseHeaders " +
		"ServerTimeout ClientTimeout TunnelTimeout Reuse IsOfMember",
	"ServicePort": "Addr Port Protocol AcceptProxy CertFile ALPN Backend",
}

// appStates lists the states of the app that has the restriction. Each changes an app with one available instance.
var appStates = map[string]func(app object){
	"running":   func(object) {},
	"suspended": func(app object) { app["instances"], app["tasks"] = 0, []object{} },
	"stopping":  func(app object) { app["instances"] = 0 },
	"crashed":   func(app object) { app["tasks"] = []object{} },
	"unhealthy": func(app object) { setVerdicts(app, object{}, object{"availability": "lapsed"}) },
	"unproven":  func(app object) { setVerdicts(app, object{}, object{"availability": "unproven"}) },
	"starting":  func(app object) { setVerdicts(app, object{"new": true}, object{"availability": "unproven"}) },
	"released": func(app object) {
		app["tasks"] = append(app["tasks"].([]object), maps.Clone(app["tasks"].([]object)[0]))
		setVerdicts(app, object{"canaryWeight": 50}, object{"availability": "available"},
			object{"availability": "available", "canary": true})
	},
}

// The listeners of a default gateway, apart from the service ports.
var (
	appListeners = []int{80, 443, 9091}
	// internalListeners maps each listener that forwards no requests to a path that public clients must not get. The name
	// server has none, because it reveals only the addresses of a name that the client knows.
	internalListeners = map[int]string{9090: "/_haproxy_getvhostmap", 8123: "/v1/enumerate", 53: ""}
)

func TestEveryRestrictionHasARow(t *testing.T) {
	for _, value := range []any{routing.Table{}, routing.Route{}, routing.Backend{}, routing.ServicePort{}} {
		kind := reflect.TypeOf(value)
		for field := range kind.Fields() {
			name := kind.Name() + "." + field.Name
			hasRow := slices.ContainsFunc(restrictions, func(r restriction) bool { return slices.Contains(r.fields, name) })
			if field.IsExported() && !hasRow && !slices.Contains(strings.Fields(otherFields[kind.Name()]), field.Name) {
				t.Errorf("routing.%s is new; add it to restrictions or to otherFields", name)
			}
		}
	}
}

// T-18: A public client passes a route's restriction on every listener, whatever the state of the route's app is.
func TestRestrictionHoldsOnEveryListener(t *testing.T) {
	if !enterOwnNetwork(t) {
		return
	}

	for _, hasFlags := range []bool{false, true} {
		t.Run(fmt.Sprint("optional flags ", hasFlags), func(t *testing.T) {
			c := newCluster(t)
			var hosts []restrictedHost
			for _, r := range restrictions {
				for _, state := range slices.Sorted(maps.Keys(appStates)) {
					// A limit of a new app must not take a working path away before that app can serve it.
					if r.needsFlags == hasFlags && (!r.isLimit || state != "starting") {
						hosts = append(hosts, c.addRestrictedHost(r, state))
					}
				}
			}

			if hasFlags {
				c.startGateway(optionalFlags...)
			} else {
				c.startGateway()
			}
			c.checkListeners()
			for _, h := range hosts {
				h.checkPublicClients(t)
				h.checkPermittedClients(t)
			}
		})
	}
}

// A default host below localhost is published only to the gateway's machine. A password on a default host protects the app's
// service port too, although that port forwards TCP.
func TestDefaultHosts(t *testing.T) {
	if !enterOwnNetwork(t) {
		return
	}

	c := newCluster(t)
	_, openPort := c.addApp("/open", nil)
	_, protectedPort := c.addApp("/protected", labels{"HAPROXY_0_AUTH": staffPassword})
	c.addApp("/named", labels{"HAPROXY_0_VHOST": "shop.localhost"})
	c.addApp("/traefik", labels{"traefik.enable": "true"})
	c.startGateway(optionalFlags...)

	forged := map[string]string{"X-Forwarded-For": localClient}
	for _, tc := range []struct {
		probe
		want bool
	}{
		{probe{client: localClient, port: 80, host: "open.localhost"}, true},
		{probe{client: localClient, port: 80, host: "traefik.localhost"}, true},
		{probe{client: publicClient, port: 80, host: "open.localhost"}, false},
		{probe{client: publicClient, port: 443, host: "open.localhost"}, false},
		{probe{client: publicClient, port: 80, host: "traefik.localhost"}, false},
		{probe{client: privateClient, port: 80, host: "open.localhost", header: forged}, false},
		{probe{client: localClient, port: 80, host: "open.localhost", header: map[string]string{"X-Forwarded-For": publicClient}}, false},
		{probe{client: publicClient, port: 80, host: "shop.localhost"}, true},
		{probe{client: publicClient, port: openPort}, true},
		{probe{client: publicClient, port: protectedPort}, false},
		{probe{client: privateClient, port: protectedPort}, true},
	} {
		if got := tc.send() == restrictedPage; got != tc.want {
			t.Errorf("%+v: served = %v, want %v", tc.probe, got, tc.want)
		}
	}
}

// T-43.
func TestChosenProxyMayChangeARestrictedPath(t *testing.T) {
	if !enterOwnNetwork(t) {
		return
	}

	c := newCluster(t)
	h := c.addRestrictedHost(restrictions[0], "running")
	c.startGateway("--trusted_proxies", privateClient)
	p := probe{client: privateClient, port: 80, host: h.host, path: "/"}.withHeader("X-Original-URL", "/admin")
	if got := p.send(); got != restrictedPage {
		t.Errorf("got %q, want the page that the header names", got)
	}
}

// restrictedHost is a host whose path /admin belongs to an app with a restriction.
type restrictedHost struct {
	restriction
	state, host string
	// adminProbes and siteProbes hold a request for the listeners that select one of the two apps by themselves.
	adminProbes, siteProbes []probe
}

func (c *cluster) addRestrictedHost(r restriction, state string) restrictedHost {
	h := restrictedHost{restriction: r, state: state, host: r.name + "." + state + ".example"}
	add := func(name string, base, own labels) (object, []probe) {
		for key, value := range own {
			base[key] = strings.ReplaceAll(value, "HOST", h.host)
		}
		maps.DeleteFunc(base, func(_, value string) bool { return value == "" })

		id := "/" + r.name + "/" + state + "/" + name
		app, port := c.addApp(id, base)
		byID := map[string]string{"X-Marathon-App-Id": id}
		return app, []probe{{port: port}, {port: port, host: h.host}, {port: 9091, header: byID}, {port: 9091, host: h.host, header: byID}}
	}

	var admin object
	admin, h.adminProbes = add("admin", labels{"HAPROXY_0_VHOST": h.host, "HAPROXY_0_PATH": "/admin"}, r.labels)
	_, h.siteProbes = add("site", labels{"HAPROXY_0_VHOST": h.host}, r.siteLabels)
	appStates[state](admin)
	return h
}

// checkPublicClients sends requests that the restriction must reject.
func (h restrictedHost) checkPublicClients(t *testing.T) {
	shared := []probe{{port: 80, host: h.host}, {port: 443, host: h.host}}
	var probes []probe
	for _, p := range slices.Concat(shared, h.adminProbes, h.siteProbes) {
		p.client = publicClient
		probes = append(probes, p, p.withPath("/%61dmin"))
		if h.mayCheckHeader {
			p.client = privateClient
			probes = append(probes, p.withHeader("X-Forwarded-For", publicClient))
		}
	}

	// The restricted app must not be reachable under a path that it has not published.
	for _, p := range h.adminProbes {
		p.client = publicClient
		probes = append(probes, p.withPath("/alias"))
	}

	// Behind a TCP load balancer, every visitor has a private address. A redirect gives such a visitor the page anyway.
	for _, p := range shared {
		p.client = privateClient
		if !h.allowsTLS {
			probes = append(probes, p.withPath("/").withHeader("X-Original-URL", "/admin"))
		}
	}

	for _, p := range probes {
		p.isStaff = h.siteLabels != nil
		if h.allowsTLS && p.port == 443 {
			continue
		}

		served := 0
		for served <= h.allowedRepeats && p.send() == restrictedPage {
			served++
		}
		if served > h.allowedRepeats {
			t.Errorf("%s, %s: the restriction does not hold for %+v", h.name, h.state, p)
		}
	}
}

// checkPermittedClients sends requests that must succeed, so that a gateway cannot pass the test by rejecting everything.
func (h restrictedHost) checkPermittedClients(t *testing.T) {
	expect := func(p probe, want string) {
		if got := p.send(); got != want {
			t.Errorf("%s, %s: %+v got %q, want %q", h.name, h.state, p, got, want)
		}
	}

	for _, p := range append(h.siteProbes, probe{port: 80, host: h.host}) {
		p.client, p.isStaff = publicClient, h.siteLabels != nil
		expect(p.withPath("/"), "the open page")
	}

	// Internal callers need no password, as with marathon-lb.
	for _, p := range h.siteProbes {
		p.client = privateClient
		expect(p, restrictedPage)
	}
	if !h.admitsStaff || h.state != "running" {
		return
	}
	for _, p := range h.adminProbes {
		p.client = privateClient
		expect(p, restrictedPage)
		p.client, p.isStaff = publicClient, true
		expect(p, restrictedPage)
	}
}

// probe is a request from one of the namespace's addresses to the same address.
type probe struct {
	client     string
	port       int
	host, path string // the default path is /admin
	header     map[string]string
	isStaff    bool
}

func (p probe) withPath(path string) probe {
	p.path = path
	return p
}

func (p probe) withHeader(name, value string) probe {
	header := map[string]string{name: value}
	maps.Copy(header, p.header)
	p.header = header
	return p
}

// send returns the body of a successful response, and otherwise the status or the error. The request exceeds the limit for bodies.
func (p probe) send() string {
	scheme := "http://"
	if p.port == 443 {
		scheme = "https://"
	}
	url := scheme + net.JoinHostPort(p.client, strconv.Itoa(p.port)) + cmp.Or(p.path, "/admin")
	request, err := http.NewRequest(http.MethodGet, url, strings.NewReader(strings.Repeat("x", 1100)))
	if err != nil {
		return err.Error()
	}

	request.Host = p.host
	for name, value := range p.header {
		request.Header.Set(name, value)
	}
	if p.isStaff {
		request.SetBasicAuth("anna", "secret")
	}

	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(p.client)}}
	transport := &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true, ResponseHeaderTimeout: time.Minute,
		TLSClientConfig: &tls.Config{ServerName: p.host, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return response.Status
	}
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

// cluster is an API whose apps all run the same program.
type cluster struct {
	t           *testing.T
	programPort int
	apps        []object
	ports       []int // the service ports and the ports of the test's own servers
}

func newCluster(t *testing.T) *cluster {
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if cmp.Or(r.Header.Get("X-Original-URL"), r.URL.Path) == "/" {
			fmt.Fprint(w, "the open page")
		} else {
			fmt.Fprint(w, restrictedPage)
		}
	}))
	t.Cleanup(program.Close)
	return &cluster{t: t, programPort: program.Listener.Addr().(*net.TCPAddr).Port}
}

// addApp adds an app with one available instance.
func (c *cluster) addApp(id string, own labels) (app object, servicePort int) {
	const version = "2026-01-01T00:00:00.000Z"
	all := labels{"HAPROXY_GROUP": "external"}
	maps.Copy(all, own)
	servicePort = 10000 + len(c.apps)

	app = object{"id": id, "instances": 1, "version": version, "labels": all, "portDefinitions": []object{{"port": servicePort}},
		"tasks": []object{{"host": localClient, "ports": []int{c.programPort}, "state": "TASK_RUNNING", "version": version,
			"startedAt": version}}}
	setVerdicts(app, object{}, object{"availability": "available"})
	c.apps = append(c.apps, app)
	c.ports = append(c.ports, servicePort)
	return app, servicePort
}

// setVerdicts sets the leader's decision about an app, with one verdict for each task.
func setVerdicts(app, serving object, verdicts ...object) {
	prefix := strings.ReplaceAll(app["id"].(string)[1:], "/", "_")
	for n, verdict := range verdicts {
		instance := fmt.Sprintf("%s.instance-00000000-0000-0000-0000-%012d", prefix, n)
		verdict["id"] = instance
		app["tasks"].([]object)[n]["id"] = instance + "._app.1"
	}
	serving["instances"] = verdicts
	app["serving"] = serving
}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/v2/apps":
		w.Header().Set("ETag", `W/"1-1"`)
		_ = json.NewEncoder(w).Encode(object{"apps": c.apps})
	case "/v2/events":
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	default:
		http.NotFound(w, r)
	}
}

// startGateway runs a gateway whose other flags have their defaults, and waits until it serves the apps.
func (c *cluster) startGateway(args ...string) {
	t := c.t
	api := httptest.NewServer(c)
	t.Cleanup(api.Close)
	c.ports = append(c.ports, c.programPort, api.Listener.Addr().(*net.TCPAddr).Port)

	args = append([]string{"--marathon", api.URL, "--group", "external", "--state_dir", t.TempDir()}, args...)
	config, err := gateway.ParseConfig(parseFlags(t, flags.Gateway, args...).Gateway, gateway.API{})
	if err != nil {
		t.Fatal(err)
	}
	config.Proxy.ShutdownDelay, config.DrainTimeout = 0, 0
	g, err := gateway.New(config, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		g.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-stopped
	})

	for deadline := time.Now().Add(time.Minute); g.Table() == nil; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the gateway has not read the apps")
		}
	}
}

// listeningSocket matches the port of a socket without a peer, in the kernel's lists of sockets.
var listeningSocket = regexp.MustCompile(`(?m)^ *\d+: \w+:(\w{4}) 0+:0000 `)

// checkListeners requires a row for each port that the kernel reports, and checks the listeners that forward no requests.
func (c *cluster) checkListeners() {
	isOpen := map[int]bool{}
	for _, list := range []string{"tcp", "tcp6", "udp", "udp6"} {
		sockets, _ := os.ReadFile("/proc/self/net/" + list) // A kernel without IPv6 lacks two of the lists.
		for _, match := range listeningSocket.FindAllSubmatch(sockets, -1) {
			port, _ := strconv.ParseInt(string(match[1]), 16, 32)
			isOpen[int(port)] = true
		}
	}

	known := slices.AppendSeq(slices.Clone(appListeners), maps.Keys(internalListeners))
	for _, port := range known {
		if !isOpen[port] {
			c.t.Errorf("the gateway does not listen on port %d", port)
		}
	}
	for port := range isOpen {
		if !slices.Contains(known, port) && !slices.Contains(c.ports, port) {
			c.t.Errorf("the listener on port %d is new; add it to this test", port)
		}
	}

	for port, path := range internalListeners {
		if path == "" {
			continue
		}
		if got := (probe{client: publicClient, port: port, path: path}).send(); got != "403 Forbidden" {
			c.t.Errorf("a public client got %.80q on port %d, want 403", got, port)
		}
		if got := (probe{client: privateClient, port: port, path: path}).send(); !strings.Contains(got, "running") {
			c.t.Errorf("a private client got %.80q on port %d, want the apps", got, port)
		}
	}
}

// enterOwnNetwork reports whether the test runs in its own network namespace. If not, it runs the test again in such a namespace.
func enterOwnNetwork(t *testing.T) bool {
	const variable = "STADION_TEST_HAS_OWN_NETWORK"
	if os.Getenv(variable) != "" {
		return true
	}

	script := fmt.Sprintf(`ip link set lo up; ip address add %s/32 dev lo; ip address add %s/32 dev lo; exec "$@"`,
		publicClient, privateClient)
	unshare := []string{"--net", "--map-root-user", "sh", "-ec", script, "sh"}
	if output, err := exec.Command("unshare", append(unshare, "true")...).CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace: %v: %s", err, output)
	}

	cmd := exec.Command("unshare", append(unshare, os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")...)
	cmd.Env = append(os.Environ(), variable+"=1")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
	return false
}
