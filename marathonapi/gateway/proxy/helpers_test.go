package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// patience limits every wait. It is reached only if a test fails.
const patience = 30 * time.Second

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// fixture is a running proxy with an HTTP port and an HTTPS port.
type fixture struct {
	*Proxy
	t *testing.T
}

func start(t *testing.T, table *routing.Table, options ...func(*Config, *limits)) *fixture {
	t.Helper()
	config := Config{
		HTTP: "127.0.0.1:0", HTTPS: "127.0.0.2:0", AppID: "127.0.0.3:0", VIPs: true,
		ServesPort: func(routing.ServicePort) bool { return true },
	}
	limits := defaultLimits
	limits.maintenanceInterval = 20 * time.Millisecond
	limits.retryPause = time.Millisecond
	for _, option := range options {
		option(&config, &limits)
	}
	p := must(newWithLimits(config, limits))
	t.Cleanup(func() { _ = p.Shutdown(canceledContext()) })
	p.Update(table)
	return &fixture{p, t}
}

func trustLoopback(c *Config, _ *limits) { c.TrustedProxies = loopback }

func targetAt(name, address string) routing.Target {
	return routing.Target{
		Name: name, Addr: netip.MustParseAddrPort(address), App: "/web", Version: "v1", State: routing.Up, Weight: 1,
	}
}

func httpTarget(t *testing.T, name string, handler http.HandlerFunc) routing.Target {
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(func() { _ = server.Config.Close() })
	return targetAt(name, server.Listener.Addr().String())
}

// echoTarget responds with its name and returns the request's URI, host and headers in headers with the prefix "Got-".
func echoTarget(t *testing.T, name string) routing.Target { return httpTarget(t, name, echo(name)) }

func echo(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for key, values := range r.Header {
			w.Header()["Got-"+key] = values
		}
		w.Header().Set("Got-Uri", r.RequestURI)
		w.Header().Set("Got-Host", r.Host)
		w.Header()["Location"] = r.Header["Send-Location"]
		fmt.Fprint(w, name, string(body))
	}
}

// heldTarget announces each request on arrived and responds when it receives from release.
func heldTarget(t *testing.T, name string) (target routing.Target, arrived, release chan struct{}) {
	arrived, release = make(chan struct{}, 100), make(chan struct{})
	return httpTarget(t, name, func(w http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		select {
		case <-release:
			fmt.Fprint(w, name)
		case <-r.Context().Done():
		}
	}), arrived, release
}

func tcpTarget(t *testing.T, name string, serve func(net.Conn)) routing.Target {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return targetAt(name, listener.Addr().String())
}

// usedPorts is the number of ports that unusedAddress has tried.
var usedPorts atomic.Uint32

// unusedAddress returns an address that refuses connections until the test listens there. Nothing else can take it, because the kernel
// assigns only higher ports, other tests reserve theirs from 11000 on, and the IP address belongs to this process.
func unusedAddress() netip.AddrPort {
	ip := netip.AddrFrom4([4]byte{127, 77, byte(os.Getpid() >> 8), byte(os.Getpid())})
	for {
		addr := netip.AddrPortFrom(ip, uint16(10000+usedPorts.Add(1)%1000))
		if listener, err := net.Listen("tcp", addr.String()); !errors.Is(err, syscall.EADDRINUSE) {
			_ = must(listener, err).Close()
			return addr
		}
	}
}

func backendOf(name string, targets ...routing.Target) *routing.Backend {
	return &routing.Backend{
		Name: name, App: core.PathID("/" + name), Targets: targets, Balance: "roundrobin", Scheme: "http",
	}
}

// tableOf routes the host with the name of each backend to that backend.
func tableOf(backends ...*routing.Backend) *routing.Table {
	table := &routing.Table{}
	for _, b := range backends {
		table.Routes = append(table.Routes, &routing.Route{Match: routing.Match{Host: b.Name}, App: b.App, Backend: b})
	}
	return table
}

func servicePortOf(b *routing.Backend, protocol routing.Protocol) (*routing.Table, string) {
	addr := unusedAddress()
	port := routing.ServicePort{Addr: addr.Addr(), Port: addr.Port(), Protocol: protocol, Backend: b}
	return &routing.Table{ServicePorts: []routing.ServicePort{port}}, addr.String()
}

// rawConn is a client connection that sends bytes exactly as the test specifies them.
type rawConn struct {
	net.Conn
	reader *bufio.Reader
}

func wrap(t *testing.T, conn net.Conn) *rawConn {
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	return &rawConn{conn, bufio.NewReader(conn)}
}

func dialRaw(t *testing.T, address string) *rawConn { return wrap(t, must(net.Dial("tcp", address))) }

func (f *fixture) dial() *rawConn { return dialRaw(f.t, f.Addr(KindHTTP).String()) }

func dialTLS(t *testing.T, address, serverName string) *rawConn {
	return wrap(t, must(tls.Dial("tcp", address, &tls.Config{ServerName: serverName, InsecureSkipVerify: true})))
}

func (c *rawConn) send(data string) *rawConn {
	_, _ = io.WriteString(c, data) // The proxy may close the connection early. The next read shows that.
	return c
}

func (c *rawConn) sendGet(host, uri string, headers ...string) *rawConn {
	return c.send(strings.Join(append([]string{"GET " + uri + " HTTP/1.1", "Host: " + host}, headers...), "\r\n") +
		"\r\n\r\n")
}

type reply struct {
	*http.Response
	body string
}

func (c *rawConn) readHead() *http.Response { return must(http.ReadResponse(c.reader, nil)) }

func (c *rawConn) readReply() reply {
	response := c.readHead()
	return reply{response, string(must(io.ReadAll(response.Body)))}
}

func readString(r io.Reader, n int) string {
	buffer := make([]byte, n)
	must(io.ReadFull(r, buffer))
	return string(buffer)
}

// readUntilClosed returns the remaining data and fails the test unless the peer closes the connection.
func (c *rawConn) readUntilClosed(t *testing.T) string {
	t.Helper()
	data, err := io.ReadAll(c.reader)
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		t.Fatalf("the connection is still open after %v, want it closed", patience)
	}
	return string(data)
}

func (f *fixture) get(host, uri string, headers ...string) reply {
	c := f.dial()
	defer c.Close()
	return c.sendGet(host, uri, headers...).readReply()
}

// tally sends n requests and counts the response bodies.
func (f *fixture) tally(n int, host string, headers ...string) map[string]int {
	c, counts := f.dial(), map[string]int{}
	defer c.Close()
	for range n {
		counts[c.sendGet(host, "/", headers...).readReply().body]++
	}
	return counts
}

func (f *fixture) targetStats(i int) TargetStats { return f.Stats().Backends[0].Targets[i] }

func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

var echoRemoteAddr = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })
