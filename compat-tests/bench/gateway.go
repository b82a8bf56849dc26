package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	proxyConnections = 100
	proxyTargets     = 4
	proxyBodyBytes   = 1000

	// proxyWarmUp lets a proxy that has been idle open its connections to the targets, and adapt its garbage collector to the load.
	proxyWarmUp = 1500 * time.Millisecond
)

// haproxyConfig lets HAProxy do the same work as the gateway by default, with marathon-lb's connection for each request. It takes the
// listen address and the server lines.
const haproxyConfig = `defaults
  mode http
  option http-server-close
  timeout connect 3s
  timeout client 30s
  timeout server 30s
frontend http
  bind %s
  use_backend web if { hdr(host) -i web.example }
backend web
  balance roundrobin
  option forwardfor
  http-request set-header X-Forwarded-Port %%[dst_port]
  http-request set-header X-Forwarded-Proto http
%s`

// traefikConfig lets Traefik do the same work as the gateway. It takes the server lines.
const traefikConfig = `http:
  routers:
    web: {rule: 'Host("web.example")', service: web}
  services:
    web:
      loadBalancer:
        servers:
%s`

// reusingBackend is the template with which an app lets the gateway reuse connections, as Traefik and the bare proxy do.
const reusingBackend = "backend {backend}\n balance {balance}\n mode {mode}\n option http-keep-alive\n"

// proxyUnderTest is a running proxy that routes web.example to the targets.
type proxyUnderTest struct {
	*process
	address string
}

// compareProxies measures the gateway's proxy and the other proxies in turn, with the same clients and targets. Each
// proxy is compared with a gateway that treats its connections to the targets in the same way.
func (b *bench) compareProxies() error {
	var ports []int
	for range proxyTargets {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer listener.Close()
		go serveFixedResponses(listener)
		ports = append(ports, listener.Addr().(*net.TCPAddr).Port)
	}
	api := httptest.NewServer(staticAPI(ports, nil))
	defer api.Close()
	gateway, err := startGateway(api.URL)
	if err != nil {
		return err
	}
	defer gateway.stop()
	reusingAPI := httptest.NewServer(staticAPI(ports, map[string]string{"HAPROXY_0_BACKEND_HEAD": reusingBackend}))
	defer reusingAPI.Close()
	reusing, err := startGateway(reusingAPI.URL)
	if err != nil {
		return err
	}
	defer reusing.stop()
	bare, err := startBareProxy(ports)
	if err != nil {
		return err
	}
	defer bare.stop()
	haproxy, err := startHAProxy(ports)
	if err != nil {
		return err
	}
	defer haproxy.stop()
	dir, err := os.MkdirTemp("", "stadion-bench-traefik")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	traefik, err := startTraefik(dir, ports)
	if err != nil {
		return err
	}
	defer traefik.stop()

	duration := 3 * time.Second
	if b.full {
		duration = 30 * time.Second
	}
	rates, costs := map[*proxyUnderTest][]float64{}, map[*proxyUnderTest][]float64{}
	for range b.rounds {
		for _, proxy := range []*proxyUnderTest{traefik, reusing, bare, gateway, haproxy} {
			if _, err := proxy.load(proxyWarmUp); err != nil {
				return fmt.Errorf("%s: %w", proxy.name, err)
			}

			before := proxy.cpu()
			rate, err := proxy.load(duration)
			if err != nil {
				return fmt.Errorf("%s: %w", proxy.name, err)
			}
			rates[proxy] = append(rates[proxy], rate)
			costs[proxy] = append(costs[proxy], float64((proxy.cpu()-before).Microseconds())/(rate*duration.Seconds()))
		}
	}

	compare := func(name string, gateway, other *proxyUnderTest) {
		details := fmt.Sprintf("%d connections for %s; %.0f versus %.0f requests per second, for %.0f versus %.0f µs of CPU time each",
			proxyConnections, duration, median(rates[gateway]), median(rates[other]), median(costs[gateway]), median(costs[other]))
		b.record(name, details, ratios(rates[gateway], rates[other])...)
	}
	compare("proxy-rate-bare", reusing, bare)
	compare("proxy-rate-traefik", reusing, traefik)
	compare("proxy-rate-haproxy", gateway, haproxy)
	return nil
}

// staticAPI serves one app with a task on each of the ports, and an event stream without events. The app also has the
// given labels.
func staticAPI(ports []int, extraLabels map[string]string) http.Handler {
	const version = "2026-01-01T00:00:00.000Z"
	var tasks []any
	for _, port := range ports {
		tasks = append(tasks, map[string]any{"id": fmt.Sprint("web.", port), "appId": "/web", "host": "127.0.0.1",
			"ports": []int{port}, "state": "TASK_RUNNING", "version": version, "startedAt": version})
	}
	labels := map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.example"}
	maps.Copy(labels, extraLabels)
	web := map[string]any{"id": "/web", "version": version, "instances": len(ports), "tasks": tasks,
		"portDefinitions": []any{map[string]any{"port": 10000, "protocol": "tcp"}},
		"labels":          labels}
	mux := http.NewServeMux()
	for path, body := range map[string]any{
		"/v2/apps": map[string]any{"apps": []any{web}}, "/v2/info": map[string]any{"name": "marathon"},
		"/v2/deployments": []any{}, "/v2/pods/::status": []any{},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) })
	}
	mux.HandleFunc("/v2/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for r.Context().Err() == nil {
			fmt.Fprint(w, "\r\n")
			w.(http.Flusher).Flush()
			time.Sleep(time.Second)
		}
	})
	return mux
}

func freeAddress() (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer listener.Close()
	return listener.Addr().String(), nil
}

func startGateway(apiURL string) (*proxyUnderTest, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	return startProxy(address, binary(), "gateway", "--marathon", apiURL, "--group=external", "--http", address,
		"--https=", "--appid=", "--admin=", "--dns=", "--dns_http=", "--state_dir=", "--service_ports=false",
		"--drain_timeout=0")
}

func startHAProxy(ports []int) (*proxyUnderTest, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "stadion-bench-haproxy")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	var servers strings.Builder
	for _, port := range ports {
		fmt.Fprintf(&servers, "  server s%d 127.0.0.1:%[1]d\n", port)
	}
	file := filepath.Join(dir, "haproxy.cfg")
	if err := os.WriteFile(file, fmt.Appendf(nil, haproxyConfig, address, &servers), 0o600); err != nil {
		return nil, err
	}
	return startProxy(address, "haproxy", "-db", "-f", file)
}

// findTraefik returns the path of the Traefik in the PATH, or of the one that .ci/setup has installed.
func findTraefik() (string, error) {
	program, err := exec.LookPath("traefik")
	if err != nil {
		cache, _ := os.UserCacheDir()
		program, err = exec.LookPath(filepath.Join(cache, "stadion", "traefik", "bin", "traefik"))
	}
	if err != nil {
		return "", fmt.Errorf("find Traefik: %w; run .ci/setup", err)
	}
	return program, nil
}

// startTraefik starts Traefik with a route to the ports. It writes the routes to dir.
func startTraefik(dir string, ports []int) (*proxyUnderTest, error) {
	program, err := findTraefik()
	if err != nil {
		return nil, err
	}
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	var servers strings.Builder
	for _, port := range ports {
		fmt.Fprintf(&servers, "          - url: http://127.0.0.1:%d\n", port)
	}
	file := filepath.Join(dir, "routes.yml")
	if err := os.WriteFile(file, fmt.Appendf(nil, traefikConfig, &servers), 0o600); err != nil {
		return nil, err
	}
	return startProxy(address, program, "--entrypoints.web.address="+address, "--providers.file.filename="+file,
		"--global.checknewversion=false", "--global.sendanonymoususage=false")
}

// startProxy runs a command and waits until it forwards requests. The shell prints the line that start waits for.
func startProxy(address string, command ...string) (*proxyUnderTest, error) {
	p, err := start(0, "sh", append([]string{"-c", `echo "ready: "; exec "$@"`, "sh"}, command...)...)
	if err != nil {
		return nil, err
	}
	proxy := &proxyUnderTest{p, address}
	for deadline := time.Now().Add(readyTimeout); time.Now().Before(deadline); {
		if _, err = proxy.load(0); err == nil {
			return proxy, nil
		}
		select {
		case <-p.exited:
			return nil, fmt.Errorf("%s exited: %s", command[0], p.stderrTail())
		case <-time.After(50 * time.Millisecond):
		}
	}
	p.stop()
	return nil, fmt.Errorf("%s does not forward requests: %w: %s", command[0], err, p.stderrTail())
}

// load sends requests on all connections for the given duration, and at least one on each. It returns the requests per second.
func (p *proxyUnderTest) load(duration time.Duration) (float64, error) {
	began := time.Now()
	var responses atomic.Int64
	var clients errgroup.Group
	for range proxyConnections {
		clients.Go(func() error {
			count, err := sendRequests(p.address, began.Add(duration))
			responses.Add(count)
			return err
		})
	}

	err := clients.Wait()
	return float64(responses.Load()) / time.Since(began).Seconds(), err
}

// sendRequests sends one request after another on one connection and returns their number. Like the targets, it avoids
// net/http, so that most of the machine is left to the proxy.
func sendRequests(address string, until time.Time) (count int64, err error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(until.Add(readyTimeout))
	reader := bufio.NewReader(conn)
	for ; count == 0 || time.Now().Before(until); count++ {
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web.example\r\n\r\n"); err != nil {
			return 0, err
		}
		if status, err := reader.ReadSlice('\n'); !bytes.HasPrefix(status, []byte("HTTP/1.1 200")) {
			return 0, cmp.Or(err, fmt.Errorf("unexpected response %q", status))
		}
		if err := skipHeaders(reader); err != nil {
			return 0, err
		}
		if _, err := reader.Discard(proxyBodyBytes); err != nil {
			return 0, err
		}
	}
	return count, nil
}

func skipHeaders(reader *bufio.Reader) error {
	for {
		if line, err := reader.ReadSlice('\n'); err != nil || len(line) == len("\r\n") {
			return err
		}
	}
}

// serveFixedResponses responds to each request, which must have no body, with proxyBodyBytes of text.
func serveFixedResponses(listener net.Listener) {
	response := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s",
		proxyBodyBytes, strings.Repeat("x", proxyBodyBytes))
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			for reader := bufio.NewReader(conn); skipHeaders(reader) == nil; {
				if _, err := conn.Write(response); err != nil {
					return
				}
			}
		}()
	}
}
