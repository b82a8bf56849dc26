package forward

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core/dial"
	"stadion/core/dial/memnet"
	"stadion/marathonapi/types"
)

// fakeLeadership is a fake Leadership whose leader the test sets.
type fakeLeadership struct {
	address atomic.Value // string
	leading atomic.Bool
	polls   atomic.Int64
	changed atomic.Value // chan struct{}, closed by next
}

// setLeader makes another server the leader.
func (l *fakeLeadership) setLeader(who string) {
	l.address.Store(who)
	close(l.changed.Swap(make(chan struct{})).(chan struct{}))
}
func (l *fakeLeadership) Changed() <-chan struct{} { return l.changed.Load().(chan struct{}) }

func (l *fakeLeadership) Leader() (string, bool) {
	who, _ := l.address.Load().(string)
	return who, who != ""
}
func (l *fakeLeadership) Leading() bool { l.polls.Add(1); return l.leading.Load() }

const standbySelf = "standby.example:8080"

// proxyPatience is the proxy timeout in tests that expect a response. Tests that expect a timeout use shortReadTimeout.
const proxyPatience = time.Minute

func shortReadTimeout(c *Config) { c.ReadTimeout = 300 * time.Millisecond }

// standby serves a proxy in front of a leader at address over real HTTP.
func standby(t *testing.T, address string, edit ...func(*Config)) (base string, l *fakeLeadership) {
	t.Helper()
	proxy, l := newStandby(address, edit...)
	s := httptest.NewServer(proxy)
	t.Cleanup(s.Close)
	return s.URL, l
}

// serveInMemory serves a leader and its standby for a test under synctest. It returns the standby's URL and a client that reaches it.
func serveInMemory(t *testing.T, leader http.HandlerFunc, edit func(*Config)) (base string, client *http.Client) {
	proxy, _ := newStandby(memnet.Serve(t, leader).Listener.Addr().String(), edit)
	s := memnet.Serve(t, proxy)
	return s.URL, s.Client()
}

// newStandby returns a proxy in front of a leader at address.
func newStandby(address string, edit ...func(*Config)) (*Handler, *fakeLeadership) {
	cfg := Config{Self: standbySelf, ConnectTimeout: proxyPatience, ReadTimeout: proxyPatience}
	for _, f := range edit {
		f(&cfg)
	}
	l := &fakeLeadership{}
	l.changed.Store(make(chan struct{}))
	l.address.Store(address)
	local := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "local "+r.URL.Path)
	})
	return New(cfg, l, local), l
}

func leaderAt(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// sendRequest sends one request and does not follow redirects.
func sendRequest(t *testing.T, method, url string, body io.Reader, header ...string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Add(header[i], header[i+1])
	}
	res, err := (&http.Transport{DialContext: dial.Dialer{}.DialContext, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatalf("%s %s: %v", method, url, err)
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatalf("%s %s: body: %v", method, url, err)
	}
	return res, string(b)
}

func TestProxyForwardsRequests(t *testing.T) { // S6
	var got *http.Request
	var body string
	leader := leaderAt(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		got, body = r, string(b)
		w.Header().Set("X-Marathon-Leader", "http://leader:1")
		w.Header().Set("Marathon-Deployment-Id", "d1")
		w.Header().Set("Location", "/v2/apps/a")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"id":"/a"}`)
	})
	base, _ := standby(t, leader)
	res, text := sendRequest(t, "PUT", base+"/v2/apps//a%2Fb?force=true&x=a;b", strings.NewReader(`{"cmd":"x"}`),
		"Authorization", "Basic dTpw", "X-Forwarded-For", "10.0.0.1", types.ViaHeader, "1.1 other:8080", "Connection",
		"X-Hop", "X-Hop", "1", "Accept-Encoding", "br")
	if res.StatusCode != http.StatusCreated || text != `{"id":"/a"}` {
		t.Errorf("response = %d %s, want 201 and the app", res.StatusCode, text)
	}
	for name, want := range map[string]string{"X-Marathon-Leader": "http://leader:1", "Marathon-Deployment-Id": "d1",
		"Location": "/v2/apps/a", types.ViaHeader: "1.1 " + standbySelf} {
		if res.Header.Get(name) != want {
			t.Errorf("response header %s = %q, want %q", name, res.Header.Get(name), want)
		}
	}
	if got.Method != "PUT" || got.URL.EscapedPath() != "/v2/apps//a%2Fb" || got.URL.RawQuery != "force=true&x=a;b" ||
		body != `{"cmd":"x"}` || got.Host != leader {
		t.Errorf("the leader saw %s %s %q with %q for host %s", got.Method, got.URL.EscapedPath(), got.URL.RawQuery,
			body, got.Host)
	}
	for name, want := range map[string]string{"Authorization": "Basic dTpw", "X-Forwarded-For": "10.0.0.1, 127.0.0.1",
		"X-Hop": "", "Connection": "", "Accept-Encoding": "br"} {
		if have := got.Header.Get(name); have != want {
			t.Errorf("the leader saw %s %q, want %q", name, have, want)
		}
	}
	if via := strings.Join(got.Header.Values(types.ViaHeader), " | "); via != "1.1 other:8080 | 1.1 "+standbySelf {
		t.Errorf("the leader saw %s %q", types.ViaHeader, via)
	}
}

func TestProxyStreamsBothWays(t *testing.T) { // D-55: chunked bodies are streamed
	synctest.Test(t, func(t *testing.T) {
		leader := func(w http.ResponseWriter, r *http.Request) {
			rc := http.NewResponseController(w)
			_ = rc.EnableFullDuplex()
			in := bufio.NewReader(r.Body)
			for {
				line, err := in.ReadString('\n')
				if err != nil {
					return
				}
				_, _ = io.WriteString(w, "got "+line)
				_ = rc.Flush()
			}
		}
		base, _ := serveInMemory(t, leader, func(c *Config) { c.ReadTimeout = 4 * time.Second })
		// The leader responds only after the last chunk of the upload, so that plain HTTP/1.1 clients work too.
		pr, pw := io.Pipe()
		go func() {
			for i := range 5 {
				_, _ = fmt.Fprintf(pw, "%d\n", i)
				time.Sleep(time.Second) // the total exceeds the proxy's read timeout
			}
			_ = pw.Close()
		}()
		res, text := sendRequest(t, "POST", base+"/v2/apps", pr)
		if res.StatusCode != 200 || text != "got 0\ngot 1\ngot 2\ngot 3\ngot 4\n" {
			t.Errorf("response = %d %q, want 200 with the lines \"got 0\" to \"got 4\"", res.StatusCode, text)
		}
	})
}

func TestProxyStreamsResponses(t *testing.T) { // D-55
	more := make(chan struct{})
	leader := leaderAt(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "first\n")
		_ = http.NewResponseController(w).Flush()
		<-more
		_, _ = io.WriteString(w, "second\n")
	})
	base, _ := standby(t, leader)
	res, err := http.Get(base + "/v2/apps")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	in := bufio.NewReader(res.Body)
	if line, err := in.ReadString('\n'); err != nil || line != "first\n" {
		t.Fatalf("line = %q, %v; want \"first\"", line, err)
	}
	close(more)
	if line, err := in.ReadString('\n'); err != nil || line != "second\n" {
		t.Fatalf("line = %q, %v; want \"second\"", line, err)
	}
}

// slowEndBody is a request body whose reads after the end wait until resume is closed, like those of a descheduled goroutine.
type slowEndBody struct {
	io.ReadCloser
	hasEnded bool
	resume   <-chan struct{}
}

func (b *slowEndBody) Read(p []byte) (int, error) {
	if b.hasEnded {
		<-b.resume
	}

	n, err := b.ReadCloser.Read(p)
	b.hasEnded = err != nil
	return n, err
}

// The transport reads a request body once more after its end. By then, the response may have begun, which closes that body.
func TestProxyCompletesResponseAfterBodyIsClosed(t *testing.T) {
	responseBegun := make(chan struct{})
	leader := leaderAt(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "first ")
		_ = http.NewResponseController(w).Flush()

		// Give the standby time to close the connection, which it must not do.
		<-responseBegun
		select {
		case <-r.Context().Done():
		case <-time.After(200 * time.Millisecond):
			_, _ = io.WriteString(w, "second")
		}
	})

	proxy, _ := newStandby(leader)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.Body = &slowEndBody{ReadCloser: r.Body, resume: responseBegun}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	// The server closes the body early only if the client keeps its connection alive.
	res, err := server.Client().Post(server.URL+"/v2/apps", "application/json", strings.NewReader("{}"))
	close(responseBegun)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	if body, err := io.ReadAll(res.Body); err != nil || string(body) != "first second" {
		t.Errorf("body = %q, %v; want \"first second\"", body, err)
	}
}

// A task may stop reading its input for longer than the read timeout, for example while a database builds an index.
func TestProxyLetsUpgradedConnectionPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 32 << 20 // more than the buffers of the connection hold
		received := make(chan int64, 1)
		base, client := serveInMemory(t, func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")

			time.Sleep(2 * time.Second)
			n, _ := io.CopyN(io.Discard, conn, size)
			received <- n
		}, func(c *Config) { c.ReadTimeout = time.Second })

		req, _ := http.NewRequest(http.MethodGet, base+"/v2/tasks/db/exec", nil)
		req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		res, err := client.Do(req)
		if err != nil || res.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("the upgrade returned %v, %v", res, err)
		}
		defer res.Body.Close()

		_, err = res.Body.(io.Writer).Write(make([]byte, size))
		if got := <-received; got != size {
			t.Errorf("the leader received %d of %d bytes, and the write returned %v", got, size, err)
		}
	})
}

func TestProxyErrors(t *testing.T) { // D-55, F29
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never responds
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = silent.Close() })
	rude, err := net.Listen("tcp", "127.0.0.1:0") // closes the connection after the request
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = rude.Close() })
	go func() {
		for {
			c, err := rude.Accept()
			if err != nil {
				return
			}
			if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
				_, _ = io.Copy(io.Discard, r.Body) // closing with unread data would reset the connection
			}
			_ = c.Close()
		}
	}()
	for _, c := range []struct {
		name, leader string
		header       []string
		status       int
		text         string
	}{
		{"loop", silent.Addr().String(), []string{types.ViaHeader, "1.1 " + standbySelf}, 502, msgProxyLoop},
		{"loop further back", silent.Addr().String(),
			[]string{types.ViaHeader, "1.1 a:1", types.ViaHeader, "1.1 b:1, 1.1 " + standbySelf}, 502, msgProxyLoop},
		{"no leader", "", nil, 502, msgNoLeader},
		{"itself, not ready", standbySelf, nil, 502, msgNoLeader},
		{"refused", "127.0.0.1:1", nil, 502, msgRefused},
		{"hangs up", rude.Addr().String(), nil, 502, msgNotConnected},
		{"silent", silent.Addr().String(), nil, 504, msgTimedOut},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			base, _ := standby(t, c.leader, func(cfg *Config) {
				if c.status == http.StatusGatewayTimeout {
					shortReadTimeout(cfg)
				}
			})
			res, text := sendRequest(t, "POST", base+"/v2/apps", strings.NewReader("{}"), c.header...)
			if res.StatusCode != c.status || strings.TrimSpace(text) != c.text {
				t.Errorf("%d %q, want %d %q", res.StatusCode, text, c.status, c.text)
			}
		})
	}
}

// If a standby does not trust the leader's CA, it logs the problem and the flag that fixes it.
func TestUntrustedLeader(t *testing.T) {
	leader := httptest.NewUnstartedServer(http.NotFoundHandler())
	leader.Config.ErrorLog = log.New(io.Discard, "", 0)
	leader.StartTLS()
	t.Cleanup(leader.Close)
	core, seen := observer.New(zap.WarnLevel)
	base, _ := standby(t, leader.Listener.Addr().String(), func(c *Config) {
		c.Scheme, c.Log = "https", zap.New(core)
	})
	for range 3 {
		if res, text := sendRequest(t, "GET", base+"/v2/apps", nil); res.StatusCode != 502 ||
			strings.TrimSpace(text) != msgNotConnected {
			t.Errorf("response = %d %q, want 502 with textNotConnected", res.StatusCode, text)
		}
	}
	if all := seen.All(); len(all) != 1 ||
		!strings.Contains(fmt.Sprint(all[0].ContextMap()["hint"]), "--ssl_ca_file") {
		t.Errorf("logs = %v, want a hint that mentions --ssl_ca_file", all)
	}
}

// A new connection uses the current TLS configuration, and checks the leader's host name against its certificate.
func TestForwardingUsesCurrentTLSConfig(t *testing.T) {
	leader := httptest.NewUnstartedServer(http.NotFoundHandler())
	leader.Config.ErrorLog = log.New(io.Discard, "", 0)
	leader.StartTLS()
	t.Cleanup(leader.Close)
	address := leader.Listener.Addr().String()
	for address, want := range map[string]int{address: 404, strings.Replace(address, "127.0.0.1", "localhost", 1): 502} {
		var current atomic.Pointer[tls.Config]
		current.Store(&tls.Config{MinVersion: tls.VersionTLS12})
		base, _ := standby(t, address, func(c *Config) { c.Scheme, c.TLS = "https", current.Load })
		if res, _ := sendRequest(t, "GET", base+"/v2/apps", nil); res.StatusCode != 502 {
			t.Errorf("status from %s with an unknown CA = %d, want 502", address, res.StatusCode)
		}
		current.Store(leader.Client().Transport.(*http.Transport).TLSClientConfig)
		if res, _ := sendRequest(t, "GET", base+"/v2/apps", nil); res.StatusCode != want {
			t.Errorf("status from %s with a trusted CA = %d, want %d", address, res.StatusCode, want)
		}
	}
}

// When a hung leader is replaced, its pending requests are released. Retryable requests go to the new leader, and the
// others get a clear error. A former leader that still responds completes its requests.
func TestProxyReleasesRequestsOfHungLeader(t *testing.T) { // D-55
	arrived := make(chan struct{})
	hung, err := net.Listen("tcp", "127.0.0.1:0") // accepts requests and never responds
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hung.Close() })
	go func() {
		for {
			c, err := hung.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil && r.URL.Path != pingPath {
					arrived <- struct{}{}
				}
				<-t.Context().Done()
			}()
		}
	}()
	finish := make(chan struct{})
	living := leaderAt(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != pingPath {
			arrived <- struct{}{}
			<-finish
		}
		_, _ = io.WriteString(w, "last")
	})
	next := leaderAt(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "next") })
	for _, c := range []struct{ leader, method, want string }{
		{hung.Addr().String(), "GET", "200 next"},
		{hung.Addr().String(), "POST", "503 " + msgLeaderReplaced},
		{hung.Addr().String(), "DELETE", "503 " + msgLeaderReplaced},
		{living, "POST", "200 last"},
	} {
		base, l := standby(t, c.leader)
		got := make(chan string, 1)
		go func() {
			var body io.Reader
			if c.method == "POST" {
				body = strings.NewReader("{}")
			}
			res, text := sendRequest(t, c.method, base+"/v2/apps", body)
			got <- fmt.Sprint(res.StatusCode, " ", strings.TrimSpace(text))
		}()
		<-arrived
		l.setLeader(next)
		if c.leader == living {
			close(finish)
		}
		if text := <-got; text != c.want {
			t.Errorf("%s: %q, want %q", c.method, text, c.want)
		}
	}
}

// A request forwarded to an outgoing leader comes back if the sender is elected next. The sender holds the request
// until it leads instead of treating it as a proxy loop.
func TestProxyRequestReturnsToNewLeader(t *testing.T) { // D-55
	base, l := standby(t, standbySelf)
	polls := l.polls.Load()
	got := make(chan string, 1)
	go func() {
		res, text := sendRequest(t, "GET", base+"/v2/apps", nil, types.ViaHeader, "1.1 "+standbySelf+", 1.1 last:8080")
		got <- fmt.Sprint(res.StatusCode, " ", text)
	}()
	for l.polls.Load() < polls+3 { // the request is being held
		select {
		case text := <-got:
			t.Fatalf("the server responded with %q before it became leader", text)
		case <-time.After(time.Millisecond):
		}
	}
	l.leading.Store(true)
	if text := <-got; text != "200 local /v2/apps" {
		t.Errorf("response = %q, want 200 local /v2/apps", text)
	}
}

func TestProxyLeaderDiesMidRequest(t *testing.T) { // F29
	synctest.Test(t, func(t *testing.T) {
		leader := func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, "half")
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done() // stall until the proxy times out
		}
		base, client := serveInMemory(t, leader, shortReadTimeout)
		res, err := client.Get(base + "/v2/apps")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = res.Body.Close() }()
		if b, err := io.ReadAll(res.Body); err == nil {
			t.Errorf("reading a truncated response returned %q, want an error", b)
		}
	})
}

func TestProxyEventsAreRedirected(t *testing.T) {
	base, _ := standby(t, "leader:8080")
	res, _ := sendRequest(t, "GET", base+"/v2/events?event_type=a&event_type=b&plan-format=light", nil)
	if want := "http://leader:8080/v2/events?event_type=a&event_type=b&plan-format=light"; res.StatusCode != 302 ||
		res.Header.Get("Location") != want {
		t.Errorf("%d to %q, want %q", res.StatusCode, res.Header.Get("Location"), want)
	}
	base, _ = standby(t, "leader:8443", func(c *Config) { c.Scheme = "https" })
	if res, _ = sendRequest(t, "GET", base+"/v2/events", nil); res.Header.Get("Location") != "https://leader:8443/v2/events" {
		t.Errorf("redirected to %q", res.Header.Get("Location"))
	}
}

func TestProxyForwardsEventsBehindLoadBalancer(t *testing.T) {
	leader := leaderAt(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.URL.RequestURI()) })
	base, _ := standby(t, leader, func(c *Config) { c.ForwardsStreams = true })
	for _, path := range []string{"/v2/events?event_type=a", types.JobEventsPath} {
		if res, text := sendRequest(t, "GET", base+path, nil); res.StatusCode != http.StatusOK || text != path {
			t.Errorf("%s: %d %q, want the leader's response", path, res.StatusCode, text)
		}
	}
}

func TestProxyForwardsEventsAtMarathonsAddress(t *testing.T) {
	base, _ := standby(t, leaderAt(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get(types.MarathonAddressHeader))
	}))
	if res, text := sendRequest(t, "GET", base+types.EventsPath, nil, types.MarathonAddressHeader, "true"); text != "true" {
		t.Errorf("got %d %q, want the leader to receive the marked request", res.StatusCode, text)
	}
}

// The schemes differ while the servers are restarted one at a time with --disable_http.
func TestProxyUsesTheLeadersScheme(t *testing.T) {
	pong := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "leader") })
	secure := httptest.NewTLSServer(pong)
	t.Cleanup(secure.Close)

	for _, c := range []struct{ own, leaders, address string }{
		{"https", "http", leaderAt(t, pong)},
		{"http", "https", secure.Listener.Addr().String()},
	} {
		base, _ := standby(t, c.address, func(cfg *Config) {
			cfg.Scheme = c.own
			cfg.SchemeOf = func(string) string { return c.leaders }
			cfg.TLS = func() *tls.Config { return secure.Client().Transport.(*http.Transport).TLSClientConfig }
		})
		for _, path := range []string{"/v2/apps", types.EventsPath} {
			if res, text := sendRequest(t, "GET", base+path, nil); text != "leader" {
				t.Errorf("%s from %s to %s: got %d %q", path, c.own, c.leaders, res.StatusCode, text)
			}
		}
	}
}

func TestProxyServesLocalRoutes(t *testing.T) { // D-44
	leader := leaderAt(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "leader "+r.URL.Path)
	})
	base, l := standby(t, leader)
	for path, want := range map[string]string{"/ping": "local /ping", "/metrics": "leader /metrics",
		"/debug/pprof/heap":              "local /debug/pprof/heap",
		"/metrics?local=true":            "local /metrics",
		"/metrics/prometheus?local=true": "local /metrics/prometheus",
		"/metrics/prometheus":            "leader /metrics/prometheus",
		"/metricsx?local=true":           "leader /metricsx", "/v2/info": "leader /v2/info"} {
		if _, text := sendRequest(t, "GET", base+path, nil); text != want {
			t.Errorf("%s: %q, want %q", path, text, want)
		}
	}
	l.address.Store("")
	if _, text := sendRequest(t, "GET", base+"/ping", nil); text != "local /ping" {
		t.Errorf("/ping without a leader: %q", text)
	}
	l.leading.Store(true)
	if _, text := sendRequest(t, "GET", base+"/v2/info", nil); text != "local /v2/info" {
		t.Errorf("while leading: %q", text)
	}
}

func TestProxyWaitsForALeader(t *testing.T) { // polls for a leader
	leader := leaderAt(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "leader") })
	base, l := standby(t, "")
	time.AfterFunc(leaderPollInterval, func() { l.address.Store(leader) })
	if res, text := sendRequest(t, "GET", base+"/v2/apps", nil); res.StatusCode != 200 || text != "leader" {
		t.Errorf("response = %d %q, want 200 \"leader\"", res.StatusCode, text)
	}
}

func TestProxyLimitsConnections(t *testing.T) { // D-55: excess requests are queued
	var now atomic.Int64
	free := make(chan struct{})
	leader := leaderAt(t, func(_ http.ResponseWriter, _ *http.Request) {
		if n := now.Add(1); n > 2 {
			t.Errorf("%d at once, want 2", n)
		}
		<-free
		now.Add(-1)
	})
	base, _ := standby(t, leader, func(c *Config) { c.MaxConnections = 2 })
	done := make(chan int, 6)
	for range 6 {
		go func() {
			res, err := http.Get(base + "/v2/apps")
			if err != nil {
				done <- 0
				return
			}
			_ = res.Body.Close()
			done <- res.StatusCode
		}()
	}
	for now.Load() < 2 {
		time.Sleep(time.Millisecond)
	}
	close(free)
	for range 6 {
		if s := <-done; s != 200 {
			t.Errorf("status %d", s)
		}
	}
}

func TestProxyQueueIsLimited(t *testing.T) { // D-55: a full pool returns 502 with a message
	synctest.Test(t, func(t *testing.T) {
		hold := make(chan struct{})
		entered := make(chan struct{}, 1)
		leader := func(w http.ResponseWriter, _ *http.Request) { // responds at once, then sends slowly
			_ = http.NewResponseController(w).Flush()
			entered <- struct{}{}
			for {
				select {
				case <-hold:
					return
				case <-time.After(50 * time.Millisecond):
					_, _ = io.WriteString(w, ".")
					_ = http.NewResponseController(w).Flush()
				}
			}
		}
		base, client := serveInMemory(t, leader, func(c *Config) { c.MaxConnections, c.ReadTimeout = 1, 2*time.Second })
		res, err := client.Get(base + "/v2/apps")
		if err != nil {
			t.Fatal(err)
		}
		<-entered
		second, text := sendRequest(t, "GET", base+"/v2/apps", nil)
		if second.StatusCode != 502 || strings.TrimSpace(text) != msgNotConnected {
			t.Errorf("response = %d %q, want 502 with textNotConnected", second.StatusCode, text)
		}
		close(hold)
		_ = res.Body.Close()
	})
}

func TestProxyTruncatedRequestBody(t *testing.T) {
	leader := leaderAt(t, func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) })
	base, _ := standby(t, leader)
	c, err := net.Dial("tcp", strings.TrimPrefix(base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_, _ = io.WriteString(c, "POST /v2/apps HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nnot a chunk\r\n")
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusRequestTimeout {
		t.Errorf("status %d: the leader is blamed", res.StatusCode)
	}
}
