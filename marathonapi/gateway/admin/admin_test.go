package admin

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/gateway/nameserver"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/gateway/watch"
	"stadion/marathonapi/routing"
)

type fakeGateway struct {
	notReady   error
	stats      proxy.Stats
	api        watch.Status
	refreshes  int
	reloads    int
	hidesStats bool // the Traefik provider is also enabled for requests for the statistics
}

func (g *fakeGateway) Ready() error         { return g.notReady }
func (g *fakeGateway) Stats() proxy.Stats   { return g.stats }
func (g *fakeGateway) Status() watch.Status { return g.api }
func (g *fakeGateway) Refresh()             { g.refreshes++ }

func (g *fakeGateway) ReloadCertificates() { g.reloads++ }

func (g *fakeGateway) Problems() []routing.Problem {
	return []routing.Problem{{App: "/db", Message: "Cannot open the port."}}
}

func (g *fakeGateway) Certificates() []proxy.CertificateInfo {
	return []proxy.CertificateInfo{
		{Source: "soon.pem", Names: []string{"shop.example"}, NotAfter: time.Now().AddDate(0, 0, 29)},
		{Source: "later.pem", Names: []string{"other.example"}, NotAfter: time.Now().AddDate(0, 0, 31)},
	}
}

type fakeDNS struct{}

func (fakeDNS) Addrs() []netip.AddrPort {
	return []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:53")}
}

func (fakeDNS) Stats() nameserver.Stats {
	return nameserver.Stats{Responses: map[string]uint64{"NOERROR": 9}}
}

func newTarget(n int, state routing.TargetState) proxy.TargetStats {
	return proxy.TargetStats{Target: routing.Target{
		Name: fmt.Sprintf("10_0_1_1_%d", n), Addr: netip.AddrPortFrom(netip.MustParseAddr("10.0.1.1"), uint16(n)),
		App: "/shop/web", Version: "v1", State: state, Weight: 1,
	}}
}

func newFakeGateway() *fakeGateway {
	web := &routing.Backend{Name: "shop_web_10001", App: "/shop/web", Balance: "roundrobin"}
	db := &routing.Backend{Name: "db_5432", App: "/db", Balance: "leastconn"}
	counts := proxy.Counts{ByClass: [6]uint64{2: 7, 5: 1}, Errors: 1, BytesOut: 80}
	counts.LatencyBuckets[0], counts.LatencyBuckets[2] = 5, 3
	targets := []proxy.TargetStats{
		newTarget(31001, routing.Up), newTarget(31002, routing.Draining), newTarget(31003, routing.Down),
		newTarget(31004, routing.Up),
	}
	targets[0].Counts, targets[0].RequestsPerSecond, targets[0].MeanLatency = counts, 0.8, 4200*time.Microsecond
	targets[1].Active, targets[3].InBackoff = 2, true
	return &fakeGateway{api: watch.Status{IsConnected: true}, stats: proxy.Stats{
		Table: &routing.Table{
			Routes: []*routing.Route{
				{Match: routing.Match{Host: "shop.example", Path: "/db"}, Backend: db},
				{Match: routing.Match{Host: "shop.example"}, Backend: web},
				{Match: routing.Match{Host: "www.example"}, Backend: web},
			},
			Passwords: []routing.Password{{Match: routing.Match{Host: "shop.example"}, Hash: "secret-hash"}},
			Backends:  []*routing.Backend{web},
			ByAppID:   map[string]int{"/shop/web": 0},
			Problems: []routing.Problem{
				{App: "/shop/web", Label: "HAPROXY_0_MODE", Message: "The value <script> is invalid."},
				{App: "/shop/web", Message: "This is only a note.", IsNote: true},
			},
		},
		Ports: []proxy.PortStats{{Kind: proxy.KindHTTP, Protocol: routing.HTTP, Address: ":80", Open: true}},
		Backends: []proxy.BackendStats{
			{Backend: db, Local: proxy.Counts{ByClass: [6]uint64{5: 3}, Errors: 3}},
			{Backend: web, Arrivals: 42, Targets: targets, Versions: []proxy.VersionStats{{App: "/shop/web", Version: "v1",
				Counts: counts}}},
		},
	}}
}

func (g *fakeGateway) requestFrom(peer, forwardedFor, uri string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodGet, uri, nil)
	request.RemoteAddr = peer
	if forwardedFor != "" {
		request.Header.Set("X-Forwarded-For", forwardedFor)
	}
	response := httptest.NewRecorder()
	traefik := func() []routing.Problem { return []routing.Problem{{App: "/wiki", Message: "Traefik ignores this."}} }
	if strings.Contains(uri, ";csv") && !g.hidesStats {
		traefik = nil
	}
	Sources{Proxy: g, Watcher: g, DNS: fakeDNS{}, TraefikProblems: traefik}.Handler().ServeHTTP(response, request)
	return response
}

func (g *fakeGateway) get(t *testing.T, uri string) string {
	t.Helper()
	response := g.requestFrom("127.0.0.1:1", "", uri)
	if response.Code != http.StatusOK {
		t.Fatalf("GET %s returned %d %s, want 200", uri, response.Code, response.Body)
	}
	return response.Body.String()
}

// expectContent checks that the response contains each string, or lacks it if it starts with "!".
func (g *fakeGateway) expectContent(t *testing.T, uri string, wanted ...string) {
	t.Helper()
	body := g.get(t, uri)
	for _, want := range wanted {
		text, isUnwanted := strings.CutPrefix(want, "!")
		if strings.Contains(body, text) == isUnwanted {
			t.Errorf("GET %s contains %q = %v, want %v", uri, text, isUnwanted, !isUnwanted)
		}
	}
}

var privateEndpoints = []string{
	"/", "/metrics", "/haproxy?stats", "/haproxy?stats;csv", "/_haproxy_getpids", "/_haproxy_getvhostmap",
	"/_haproxy_getappmap", "/_mlb_signal/hup",
}

// T-14.
func TestPublicClientsCanUseOnlyHealthCheck(t *testing.T) {
	g := newFakeGateway()
	for _, c := range []struct {
		peer, forwardedFor string
		want               int
	}{
		{"10.1.2.3:1", "", 200}, {"[::ffff:100.64.0.1]:1", "192.168.0.1", 200}, {"[fd00::1]:1", "", 200},
		{"203.0.113.1:1", "10.0.0.1", 403}, {"[2001:db8::1]:1", "", 403},
		{"127.0.0.1:1", "10.0.0.1, 203.0.113.1", 403},
	} {
		for _, uri := range privateEndpoints {
			if got := g.requestFrom(c.peer, c.forwardedFor, uri).Code; got != c.want {
				t.Errorf("GET %s from %s for %q returned %d, want %d", uri, c.peer, c.forwardedFor, got, c.want)
			}
		}
		if got := g.requestFrom(c.peer, c.forwardedFor, healthCheckPath).Code; got != 200 {
			t.Errorf("the health check from %s returned %d, want 200", c.peer, got)
		}
	}
	if g.refreshes != 3 {
		t.Errorf("Refresh was called %d times, want 3", g.refreshes)
	}
}

// T-07, T-05, T-46.
func TestGatewayWithoutState(t *testing.T) {
	g := &fakeGateway{notReady: errors.New("no list yet"), api: watch.Status{Error: "connection refused"}}
	if got := g.requestFrom("10.0.0.1:1", "", healthCheckPath).Code; got != 503 {
		t.Errorf("the health check returned %d, want 503", got)
	}
	for _, uri := range privateEndpoints {
		g.get(t, uri)
	}
	g.expectContent(t, "/", "no list yet", "out of date: connection refused")
	g.expectContent(t, "/metrics", "stadion_gateway_ready 0", "stadion_gateway_api_current 0")
}

// T-14.
func TestMapsAndProcessID(t *testing.T) {
	for uri, want := range map[string]string{
		"/_haproxy_getvhostmap": "shop.example shop_web_10001\nwww.example shop_web_10001\n",
		"/_haproxy_getappmap":   "/shop/web shop_web_10001\n",
		"/_haproxy_getpids":     fmt.Sprintln(os.Getpid()),
	} {
		if got := newFakeGateway().get(t, uri); got != want {
			t.Errorf("GET %s = %q, want %q", uri, got, want)
		}
	}
}

// T-14: zdd.py turns the column names into Python identifiers and drops the empty field after the last comma.
func TestStatsCSV(t *testing.T) {
	lines := strings.Split(strings.TrimSuffix(newFakeGateway().get(t, "/haproxy?stats;csv;norefresh"), "\n"), "\n")
	if !regexp.MustCompile(`^# ([a-z][a-z0-9_]*,)+$`).MatchString(lines[0]) {
		t.Fatalf("the header is %q, want identifiers that are each followed by a comma", lines[0])
	}
	var got []string
	for _, line := range lines[1:] {
		f := strings.Split(line, ",")
		if len(f) != strings.Count(lines[0], ",")+1 || f[len(f)-1] != "" {
			t.Fatalf("the row %q does not match the header %q", line, lines[0])
		}
		// These are the positions of pxname, svname, qcur, scur, stot, status and hrsp_5xx in HAProxy.
		got = append(got, strings.Join([]string{f[0], f[1], f[2], f[4], f[7], f[17], f[43]}, " "))
	}
	const want = `db_5432 BACKEND 0 0 3 DOWN 3
db_5432 FRONTEND  0 3 OPEN 3
shop_web_10001 10_0_1_1_31001 0 0 8 UP 1
shop_web_10001 10_0_1_1_31002 0 2 0 MAINT 0
shop_web_10001 10_0_1_1_31003 0 0 0 DOWN 0
shop_web_10001 10_0_1_1_31004 0 0 0 DOWN 0
shop_web_10001 BACKEND 0 2 8 UP 1
shop_web_10001 FRONTEND  2 8 OPEN 1`
	if strings.Join(got, "\n") != want {
		t.Errorf("the rows are\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
}

// T-50, T-15.
func TestMetrics(t *testing.T) {
	const web = `{app="/shop/web",backend="shop_web_10001",`
	newFakeGateway().expectContent(t, "/metrics",
		`stadion_gateway_requests_total`+web+`code="2xx",version="v1"} 7`,
		`stadion_gateway_latency_seconds_bucket`+web+`version="v1",le="0.025"} 8`,
		`stadion_gateway_targets`+web+`state="backoff",version="v1"} 1`,
		`stadion_gateway_active_requests`+web+`version="v1"} 2`,
		`stadion_gateway_errors_total{app="/db",backend="db_5432",version=""} 3`,
		`stadion_gateway_problems{app="/shop/web"} 1`, `stadion_gateway_problems{app="/db"} 1`,
		`stadion_gateway_certificates_expiring 1`, `stadion_gateway_api_current 1`,
		`stadion_gateway_dns_responses_total{rcode="NOERROR"} 9`, "go_goroutines")
}

func TestManualListsAllMetrics(t *testing.T) {
	manual, err := os.ReadFile("../../../cmd/stadion/docs/reference-gateway.md")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`# TYPE stadion_gateway_(\w+)`)
	for _, match := range names.FindAllStringSubmatch(newFakeGateway().get(t, "/metrics"), -1) {
		if !strings.Contains(string(manual), "`"+match[1]+"`") {
			t.Errorf("reference-gateway.md does not list the metric %s", match[1])
		}
	}
}

// T-50, T-51, T-15.
func TestStatusPage(t *testing.T) {
	g := newFakeGateway()
	g.expectContent(t, "/", "shop.example/db", "password", "!secret-hash", "1 of 4 up", "4.2 ms", "10.0.0.1:53",
		"Cannot open the port.", "&lt;script&gt;", "!<script>", "certificate soon.pem", "!certificate later.pem",
		"Traefik ignores this.", "<style>"+statusCSS+"</style>")
	g.expectContent(t, "/?q=WWW", "www.example", "10.0.1.1:31001", "!db_5432", "!Cannot open the port.")
	g.expectContent(t, "/?q=:31002", "10.0.1.1:31002", "!10.0.1.1:31001")
	g.expectContent(t, "/?q=%22%3E%3Cscript%3E", "No routes.", "!<script>")
}

func TestStatusPageLimitsItsRows(t *testing.T) {
	g := newFakeGateway()
	web := &g.stats.Backends[1]
	for n := range 1000 {
		web.Targets = append(web.Targets, newTarget(40000+n, routing.Up))
	}
	web.Targets = append(web.Targets, newTarget(50000, routing.Down))
	for n := range 1000 {
		b := &routing.Backend{Name: fmt.Sprint("app", n), App: core.PathID(fmt.Sprint("/app", n))}
		g.stats.Backends = append(g.stats.Backends, proxy.BackendStats{Backend: b})
	}
	g.expectContent(t, "/", "985 more not shown", "902 more not shown", ":50000", "!:40999", "!/app999")
	g.expectContent(t, "/?q=app999", "/app999")
	g.expectContent(t, "/?q=40999", ":40999")
}

// T-14: marathon-lb-autoscale adds the columns rate and qcur of the row FRONTEND or BACKEND.
func TestStatisticsForAutoscalers(t *testing.T) {
	g := newFakeGateway()
	lines := strings.Split(g.get(t, "/haproxy?stats;csv"), "\n")
	for _, row := range []string{"shop_web_10001,FRONTEND,", "shop_web_10001,BACKEND,"} {
		at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, row) })
		if at < 0 || strings.Split(lines[at], ",")[slices.Index(csvColumns, "rate")] != "42" {
			t.Errorf("the statistics are %q, want the row %s with the rate 42", lines, row)
		}
	}
	g.hidesStats = true
	if got := g.requestFrom("127.0.0.1:1", "", "/haproxy?stats;csv").Code; got != http.StatusNotFound {
		t.Errorf("with Traefik, the statistics returned %d, want 404", got)
	}
}

// T-14.
func TestSignalsReloadCertificates(t *testing.T) {
	g := newFakeGateway()
	g.get(t, "/_mlb_signal/usr1")
	g.get(t, "/_mlb_signal/hup")
	if g.reloads != 2 {
		t.Errorf("the certificates were reloaded %d times, want 2", g.reloads)
	}
}
