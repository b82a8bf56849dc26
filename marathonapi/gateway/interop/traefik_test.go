package interop

import (
	"cmp"
	"maps"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"stadion/marathonapi/routing"
)

// httpCase is a request and the expected result, in the format of routing/testdata/cases.
type httpCase struct {
	Ask, User string
	Headers   map[string]string

	Status                      int
	Targets                     []string
	Share                       map[string]float64
	Location, Realm, Sent, Host string
	Answers                     any
}

// check sends a request often enough to reach all targets.
func (p *proxy) check(t *testing.T, want httpCase) {
	t.Helper()
	requests := max(1, 3*len(want.Targets), 80*len(want.Share))
	counts := map[string]int{}
	for range requests {
		got := p.send(want)
		if got.err != nil || got.status != cmp.Or(want.Status, http.StatusOK) {
			t.Errorf("%s = %d with error %v, want %+v", want.Ask, got.status, got.err, want)
			return
		}
		headers := map[string]string{"Location": want.Location, "X-Sent": want.Sent, "X-Host": want.Host}
		for name, value := range headers {
			if value != "" && got.header.Get(name) != value {
				t.Errorf("%s: header %s = %q, want %q", want.Ask, name, got.header.Get(name), value)
			}
		}
		if challenge := got.header.Get("WWW-Authenticate"); !strings.Contains(challenge, want.Realm) {
			t.Errorf("%s: challenge = %q, want the realm %q", want.Ask, challenge, want.Realm)
		}
		counts[got.header.Get("X-Target")]++
	}
	reached := slices.Sorted(maps.Keys(counts))
	if want.Targets != nil && !slices.Equal(reached, slices.Sorted(slices.Values(want.Targets))) {
		t.Errorf("%s reached %v, want %v", want.Ask, counts, want.Targets)
	}
	for target, share := range want.Share {
		if got := float64(counts[target]) / float64(requests); math.Abs(got-share) > 0.01 {
			t.Errorf("%s: share of %s = %.3f, want %.3f", want.Ask, target, got, share)
		}
	}
}

// startCaseTargets replaces each target's address with that of a server that reports the original address.
func startCaseTargets(t *testing.T, table *routing.Table) {
	backends := map[*routing.Backend]bool{}
	for _, route := range table.Routes {
		backends[route.Backend] = true
	}
	for _, port := range table.ServicePorts {
		backends[port.Backend] = true
	}
	for backend := range backends {
		for i, target := range backend.Targets {
			_, backend.Targets[i].Addr = startTarget(t, target.Addr.String(), backend.Scheme == "https")
		}
	}
}

// applyKnownDifferences adjusts a case to T-74 and T-75. It returns false for a request that does not apply to
// Traefik.
func applyKnownDifferences(c *httpCase, table *routing.Table) bool {
	if c.Headers["X-Marathon-App-Id"] != "" || c.Answers != nil || c.Headers["Cookie"] != "" {
		// The built-in proxy serves that port. Traefik ignores REVPROXY_PATH and has its own cookie values.
		return false
	}
	c.Sent = strings.ReplaceAll(c.Sent, ";", "&")
	isVerifiable := func(p routing.Password) bool {
		return strings.HasPrefix(p.Hash, "$1$") || strings.HasPrefix(p.Hash, "$2")
	}
	if (c.Realm != "" || c.User != "") && !slices.ContainsFunc(table.Passwords, isVerifiable) {
		*c = httpCase{Ask: c.Ask, User: c.User, Status: http.StatusForbidden}
	}
	return true
}

// T-70, T-72, T-73.
func TestTraefikCases(t *testing.T) {
	t.Parallel()
	p := startTraefik(t)
	for _, c := range readCases(t) {
		if len(c.Expect.HTTP) == 0 {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			table := c.buildTable(t)
			startCaseTargets(t, table)
			p.apply(t, table)
			for _, want := range c.Expect.HTTP {
				if applyKnownDifferences(&want, table) {
					p.check(t, want)
				}
			}
		})
	}
}

func TestTraefikTranslation(t *testing.T) {
	t.Parallel()
	p := startTraefik(t)
	for name, test := range map[string]func(*testing.T, *proxy){
		"partial guards": testPartialGuards, "failing closed": testFailingClosed, "injection": testInjection,
		"backend settings": testBackendSettings, "TCP and UDP": testStreams, "rolling upgrade": testRollingUpgrade,
	} {
		t.Run(name, func(t *testing.T) { test(t, p) })
	}
}

func newPassword(t *testing.T, match routing.Match, user string) routing.Password {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return routing.Password{Match: match, Realm: "Realm of " + user, User: user, Hash: string(hash)}
}

// T-73, T-18: redirects and passwords apply to their own host and path. Passwords apply only to their app's routes.
func testPartialGuards(t *testing.T, p *proxy) {
	web := newBackend(t, "web", 1)
	md5 := routing.Password{Match: routing.Match{Host: "md5.example"}, User: "anna",
		Hash: "$1$abcdefgh$cHJi5PXp/ki/ktXzqlk6I1"}
	p.apply(t, &routing.Table{
		Routes: []*routing.Route{{Match: routing.Match{Host: "other.inner.example"}, App: "/other", Backend: web},
			{Match: routing.Match{Host: "*.example"}, Backend: web}},
		Redirects: []routing.Match{{Host: "a.example", Path: "/admin/pay"}, {Host: "gone.test"}},
		Passwords: []routing.Password{
			newPassword(t, routing.Match{Host: "a.example", Path: "/admin/root"}, "root"),
			newPassword(t, routing.Match{Host: "a.example", Path: "/my%20d%c3%a4ta%2f"}, "data"),
			newPassword(t, routing.Match{Host: "a.example", Path: "/admin", IgnoreCase: true}, "jörg"),
			newPassword(t, routing.Match{Host: "*.inner.example"}, "inner"), md5,
			newPassword(t, routing.Match{Host: "gone.test"}, "gone"),
		}})
	for _, c := range []httpCase{
		{Ask: "GET http://a.example/"},
		{Ask: "GET http://x.y.example./admin"},
		{Ask: "GET http://example/", Status: 503},
		{Ask: "GET http://a.example/ADMIN", Status: 401, Realm: "jörg"},
		{Ask: "GET http://A.example./x/../%61dmin", Status: 401},
		{Ask: "GET http://a.example/admin", User: "jörg:secret"},
		{Ask: "GET http://a.example/admin/root", User: "jörg:secret", Status: 401, Realm: "root"},
		{Ask: "GET http://a.example/admin/root", User: "root:secret"},
		{Ask: "GET http://a.example/my%20d%c3%a4ta%2fx", Status: 401, Realm: "data"},
		{Ask: "GET http://a.example/admin/pay", Status: 301, Location: "https://a.example/admin/pay"},
		{Ask: "POST http://a.example/admin/pay", Status: 308},
		{Ask: "GET https://a.example/admin/pay", Status: 401},
		{Ask: "GET http://a.b.inner.example./", Status: 401, Realm: "inner"},
		{Ask: "GET http://md5.example/", User: "anna:secret"},
		{Ask: "GET http://md5.example/", User: "anna:wrong", Status: 401},
		{Ask: "GET http://gone.test/", Status: 301},
		{Ask: "GET https://gone.test/", Status: 503},
		{Ask: "GET http://other.inner.example/"},
	} {
		p.check(t, c)
	}
}

// T-74: a restriction that Traefik cannot express returns 403, and never falls through to the route for all hosts.
func testFailingClosed(t *testing.T, p *proxy) {
	table := &routing.Table{}
	var cases []httpCase
	for host, change := range map[string]func(*routing.Password){
		"invalid":   func(p *routing.Password) { p.Invalid = true },
		"des":       func(p *routing.Password) { p.Hash = "abNANd1rDfiNc" },
		"sha512":    func(p *routing.Password) { p.Hash = "$6$salt$" + strings.Repeat("a", 86) },
		"colon":     func(p *routing.Password) { p.User = "a:b" },
		"separator": func(p *routing.Password) { p.User = "a║b" },
		"control":   func(p *routing.Password) { p.User = "a\u009fb" },
	} {
		password := newPassword(t, routing.Match{Host: host}, "anna")
		change(&password)
		table.Passwords = append(table.Passwords, password)
		cases = append(cases, httpCase{Ask: "GET http://" + host, User: "anna:" + password.Hash, Status: 403})
	}
	for host, status := range map[string]int{"denied": 403, "10.0.0.0": 403, "127.0.0.0": 200} {
		backend := newBackend(t, host, 1)
		if network, err := netip.ParsePrefix(host + "/8"); err == nil {
			backend.AllowedNetworks = []netip.Prefix{network}
		}
		backend.DenyAll = host == "denied"
		table.Routes = append(table.Routes, &routing.Route{Match: routing.Match{Host: host}, Backend: backend})
		cases = append(cases, httpCase{Ask: "GET http://" + host, Status: status,
			Headers: map[string]string{"X-Forwarded-For": "10.0.0.1, 255.255.255.255"}})
	}
	table.Routes = append(table.Routes, &routing.Route{Backend: newBackend(t, "open", 1)})
	p.apply(t, table)
	for _, c := range append(cases, httpCase{Ask: "GET http://other/", Targets: []string{"open0"}}) {
		p.check(t, c)
	}
}

// T-73, T-74: hostile values neither take another app's requests nor make Traefik reject a router or the document.
func testInjection(t *testing.T, p *proxy) {
	table, targets := &routing.Table{}, newBackend(t, "attacker", 1).Targets
	for _, value := range []string{"x`) || Host(`bank.example", `x") || Host("bank.example`, "x`) || PathPrefix(`/",
		"(", `\`, "a,b║c", "%ff%00%", "api@internal", "{{.}} #: $1", "\u0085\x7f\ufffe", strings.Repeat("long", 400)} {
		backend := &routing.Backend{Name: value, Targets: targets, Balance: value, Scheme: value, RootRedirect: value,
			RateLimit: 1e300, ServerTimeout: math.MaxInt64,
			RequestHeaders: []routing.HeaderRule{{Name: value, Value: "a"}, {Name: "X-Echo", Value: value}}}
		matches := []routing.Match{{Host: "evil.example", Path: "/" + value},
			{Host: "evil.example", Path: "/" + value, IgnoreCase: true}}
		if strings.Contains(value, "||") {
			matches = append(matches, routing.Match{Host: value}, routing.Match{Host: "*." + value})
		}
		for _, match := range matches {
			table.Routes = append(table.Routes, &routing.Route{Match: match, StripPrefix: "/" + value,
				Backend: backend})
			password := newPassword(t, match, "anna")
			password.Realm = value
			table.Passwords = append(table.Passwords, password)
		}
	}
	table.Routes = append(table.Routes,
		&routing.Route{Match: routing.Match{Host: "bank.example"}, Backend: newBackend(t, "bank", 1)})
	p.apply(t, table)
	p.check(t, httpCase{Ask: "GET http://bank.example/", Targets: []string{"bank0"}})
	p.check(t, httpCase{Ask: "GET http://evil.example/(", User: "anna:secret", Targets: []string{"attacker0"}})
	p.check(t, httpCase{Ask: "GET http://evil.example/", Status: 503})
}

// T-73, T-75, T-23, T-40.
func testBackendSettings(t *testing.T, p *proxy) {
	sticky, limited, flaky := newBackend(t, "sticky", 3), newBackend(t, "limited", 1), newBackend(t, "flaky", 2)
	sticky.Sticky, sticky.HSTS, sticky.Balance = true, true, "leastconn"
	sticky.RequestHeaders = []routing.HeaderRule{{Action: "set", Name: "x-echo", Value: "a, b"}}
	sticky.ResponseHeaders = []routing.HeaderRule{{Action: "del", Name: "X-Host"}}
	limited.RateLimit, limited.Balance = 0.001, "source"
	flaky.Targets[0].Addr = netip.MustParseAddrPort(reserveAddrs(t, "closed")["closed"])
	p.apply(t, &routing.Table{Routes: []*routing.Route{
		{Match: routing.Match{Host: "sticky"}, Backend: sticky},
		{Match: routing.Match{Host: "limited"}, Backend: limited},
		{Match: routing.Match{Host: "flaky", Path: "/app", IgnoreCase: true}, StripPrefix: "/app", Backend: flaky}}})

	first := p.send(httpCase{Ask: "GET http://sticky/"}).header
	cookie, _, _ := strings.Cut(first.Get("Set-Cookie"), ";")
	if !strings.HasPrefix(cookie, "mesosphere_server_id=") || first.Get("X-Echo") != "a, b" ||
		first["X-Host"] != nil || first.Get("Strict-Transport-Security") != "max-age=15768000" {
		t.Errorf("response headers = %v, want the cookie, HSTS, X-Echo and no X-Host", first)
	}
	p.check(t, httpCase{Ask: "GET http://sticky/", Headers: map[string]string{"Cookie": cookie},
		Targets: []string{first.Get("X-Target")}})
	p.check(t, httpCase{Ask: "GET http://limited/"})
	p.check(t, httpCase{Ask: "GET http://limited/", Status: 429})
	p.check(t, httpCase{Ask: "POST http://flaky/APP/x", Sent: "POST /x", Targets: []string{"flaky1"}})
}

// T-72, T-20: service ports for TCP and UDP, and TLS passthrough.
func testStreams(t *testing.T, p *proxy) {
	canary, denied, secure := newBackend(t, "tcp", 2), newBackend(t, "denied", 1), newBackend(t, "secure", 1)
	canary.Canary, canary.Targets[1].IsCanary, denied.DenyAll = &routing.Canary{Percent: 25}, true, true
	_, secure.Targets[0].Addr = startTarget(t, "secure0", true)
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	p.apply(t, &routing.Table{
		Passthroughs: []*routing.Route{{Match: routing.Match{Host: "pass.example"}, Backend: secure},
			{Match: routing.Match{Host: "*.pass.example"}, Backend: secure},
			{Match: routing.Match{Host: "idle.example"}, Backend: &routing.Backend{Name: "idle", SendProxy: true}}},
		ServicePorts: []routing.ServicePort{{Port: 10001, Protocol: routing.TCP, Backend: canary},
			{Port: 10002, Protocol: routing.TCP, Backend: denied},
			{Port: 9092, Protocol: routing.TCP, Backend: newBackend(t, "plain", 1), CertFile: "a.pem"},
			{Port: 10001, Protocol: routing.UDP, Backend: &routing.Backend{Targets: []routing.Target{
				{Addr: netip.MustParseAddrPort(udp.LocalAddr().String()), State: routing.Up, Weight: 1}}}}}})
	p.client.CloseIdleConnections()
	p.check(t, httpCase{Ask: "GET https://pass.example/", Targets: []string{"secure0"}})
	p.check(t, httpCase{Ask: "GET https://a.b.pass.example/", Targets: []string{"secure0"}})
	p.check(t, httpCase{Ask: "GET https://gateway:9092/", Targets: []string{"plain0"}})
	p.check(t, httpCase{Ask: "GET http://gateway:10001/", Headers: map[string]string{"Connection": "close"},
		Share: map[string]float64{"tcp0": 0.75, "tcp1": 0.25}})
	if got := p.send(httpCase{Ask: "GET http://gateway:10002/"}); got.err == nil {
		t.Errorf("request to a port that denies all clients = %d, want a closed connection", got.status)
	}
	client, err := net.Dial("udp", p.addrs["udp"])
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, writeErr := client.Write([]byte("ping"))
	deadlineErr := udp.SetReadDeadline(time.Now().Add(testTimeout))
	buffer := make([]byte, 4)
	if _, err := udp.Read(buffer); cmp.Or(writeErr, deadlineErr, err) != nil || string(buffer) != "ping" {
		t.Errorf("the UDP target received %q with errors %v and %v, want ping", buffer, writeErr, err)
	}
}

// T-71: no request fails if each old target stops after Traefik has loaded the table in which it drains.
func testRollingUpgrade(t *testing.T, p *proxy) {
	const instances = 4
	var servers []*httptest.Server
	var targets []routing.Target
	addTarget := func() {
		server, addr := startTarget(t, "target", false)
		servers = append(servers, server)
		targets = append(targets, routing.Target{Addr: addr, State: routing.Up, Weight: 1})
	}
	apply := func() {
		backend := &routing.Backend{Name: "web", Targets: slices.Clone(targets)}
		p.apply(t, &routing.Table{Routes: []*routing.Route{{Match: routing.Match{Host: "web"}, Backend: backend}}})
	}
	for range instances {
		addTarget()
	}
	apply()
	var isDone atomic.Bool
	var requests [3]atomic.Int64 // completed by each client
	var clients sync.WaitGroup
	defer clients.Wait()
	defer isDone.Store(true)
	for client, ask := range []string{"GET http://web/", "GET https://web/", "POST http://web/"} {
		clients.Go(func() {
			for ; !isDone.Load(); requests[client].Add(1) {
				if got := p.send(httpCase{Ask: ask}); got.err != nil || got.status != http.StatusOK {
					t.Errorf("%s during the upgrade = %d with error %v, want 200", ask, got.status, got.err)
					return
				}
			}
		})
	}
	var slowest time.Duration
	for i := range instances {
		addTarget()
		targets[i].State = routing.Draining
		start := time.Now()
		apply()
		slowest = max(slowest, time.Since(start))
		// Like the kill delay, this wait lets the requests that Traefik has already routed to the target finish.
		for client := range requests {
			for end := requests[client].Load() + 1; requests[client].Load() < end && !t.Failed(); {
				time.Sleep(time.Millisecond)
			}
		}
		servers[i].Close()
	}
	t.Logf("%d POST requests; the slowest change reached Traefik after %s", requests[2].Load(), slowest)
}
