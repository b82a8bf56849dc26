package interop

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/marathonapi/gateway/traefik"
	"stadion/marathonapi/routing"
)

const (
	// testTimeout is long enough for a heavily loaded machine.
	testTimeout = time.Minute
	exampleFile = "../../../cmd/stadion/packaging/traefik.yaml"
	entryPoints = traefik.DefaultEntryPoints + ",10001=p10001,10002=p10002,9092=p9092,10001/udp=udp"
)

// proxy is a running Traefik that polls a provider.
type proxy struct {
	provider *traefik.Provider
	addrs    map[string]string // of the entry points, by name
	client   *http.Client
	marker   *routing.Backend // serves the routes by which apply detects that Traefik has loaded a table
	applied  int
}

// startTraefik starts Traefik with the shipped example configuration, in which it replaces only the addresses.
func startTraefik(t *testing.T) *proxy {
	t.Helper()
	program := findProgram(t, "traefik")
	parsed, parseErr := traefik.ParseEntryPoints(entryPoints)
	example, readErr := os.ReadFile(exampleFile)
	dir := t.TempDir()
	log, createErr := os.Create(filepath.Join(dir, "log"))
	if err := cmp.Or(parseErr, readErr, createErr); err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := &proxy{provider: traefik.NewProvider(traefik.Config{EntryPoints: parsed, ResponseTimeout: testTimeout}),
		addrs:  reserveAddrs(t, "web", "websecure", "p10001", "p10002", "p9092", "udp"),
		marker: newBackend(t, "marker", 1)}
	endpoint := httptest.NewServer(p.provider)
	t.Cleanup(endpoint.Close)
	more := fmt.Sprintf("entryPoints:\n  udp:\n    address: %s/udp\n", p.addrs["udp"])
	for _, name := range []string{"p10001", "p10002", "p9092"} {
		more += fmt.Sprintf("  %s:\n    address: %s\n", name, p.addrs[name])
	}
	config := strings.NewReplacer(`":80"`, p.addrs["web"], `":443"`, p.addrs["websecure"], "entryPoints:\n", more,
		"http://127.0.0.1:9092", endpoint.URL, "10.0.0.0/8", "127.0.0.0/8").Replace(string(example))
	configFile := filepath.Join(dir, "traefik.yaml")
	if err := os.WriteFile(configFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	p.provider.Update(&routing.Table{})
	cmd := exec.CommandContext(t.Context(), program, "--configFile", configFile)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // reports that the process was killed
		output, _ := os.ReadFile(log.Name())
		for line := range strings.Lines(string(output)) {
			// Traefik logs an error for each router that it drops, and for each TCP client that it denies.
			if strings.Contains(line, "ERR") && !strings.Contains(line, "matched none of the trusted IPs") {
				t.Errorf("Traefik logged %q, want no errors", line)
			}
		}
	})
	p.client = &http.Client{Timeout: testTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DialContext: p.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			MaxIdleConnsPerHost: 10}}
	return p
}

// reservations counts the calls of reserveAddrs.
var reservations atomic.Uint32

// reserveAddrs returns a distinct free address for each name. Each call uses its own loopback address, so that a parallel test
// cannot get the same port before the caller has bound it.
func reserveAddrs(t *testing.T, names ...string) map[string]string {
	host := fmt.Sprintf("127.0.71.%d", reservations.Add(1)%254+1)

	addrs := map[string]string{}
	for _, name := range names {
		listener, err := net.Listen("tcp", host+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		addrs[name] = listener.Addr().String()
	}
	return addrs
}

// dial connects to the entry point that represents the port of addr.
func (p *proxy) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(addr)
	name := cmp.Or(map[string]string{"80": "web", "443": "websecure"}[port], "p"+port)
	return new(net.Dialer).DialContext(ctx, network, p.addrs[name])
}

// apply returns when Traefik serves the table.
func (p *proxy) apply(t *testing.T, table *routing.Table) {
	t.Helper()
	p.applied++
	host := fmt.Sprintf("marker%d.test", p.applied)
	marked := *table
	marked.Routes = slices.Concat([]*routing.Route{{Match: routing.Match{Host: host}, Backend: p.marker}},
		table.Routes)
	p.provider.Update(&marked)
	for _, url := range []string{"http://" + host, "https://" + host} {
		deadline := time.Now().Add(testTimeout)
		for p.send(httpCase{Ask: "GET " + url}).header.Get("X-Target") != "marker0" {
			if time.Now().After(deadline) {
				t.Fatalf("Traefik did not load the table within %s", testTimeout)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// response is the result of a request. Its status is 0 if the request failed.
type response struct {
	status int
	header http.Header
	err    error
}

func (p *proxy) send(c httpCase) response {
	method, url, _ := strings.Cut(c.Ask, " ")
	var body io.Reader
	if method == http.MethodPost {
		body = strings.NewReader("body")
	}
	request, err := http.NewRequest(method, url, body)
	if err != nil {
		return response{err: err}
	}
	for name, value := range c.Headers {
		request.Header.Set(name, value)
	}
	if user, password, ok := strings.Cut(c.User, ":"); ok {
		request.SetBasicAuth(user, password)
	}
	result, err := p.client.Do(request)
	if err != nil {
		return response{err: err}
	}
	defer result.Body.Close()
	_, err = io.Copy(io.Discard, result.Body)
	return response{result.StatusCode, result.Header, err}
}

// startTarget starts a server that describes itself and the request in response headers.
func startTarget(t *testing.T, name string, useTLS bool) (*httptest.Server, netip.AddrPort) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Target", name)
		w.Header().Set("X-Sent", r.Method+" "+r.RequestURI)
		w.Header().Set("X-Host", r.Host)
		w.Header().Set("X-Echo", r.Header.Get("X-Echo"))
	}))
	server.Config.IdleTimeout = 2 * time.Second
	if useTLS {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return server, netip.MustParseAddrPort(server.Listener.Addr().String())
}

// newBackend starts targets whose names are the backend's name followed by an index.
func newBackend(t *testing.T, name string, targets int) *routing.Backend {
	backend := &routing.Backend{Name: name}
	for i := range targets {
		_, addr := startTarget(t, fmt.Sprint(name, i), false)
		backend.Targets = append(backend.Targets, routing.Target{Addr: addr, State: routing.Up, Weight: 1})
	}
	return backend
}
