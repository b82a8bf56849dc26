package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"stadion/marathonapi/routing"
)

const shortTimeout = 50 * time.Millisecond

// T-23.
func TestRateLimitAppliesToEachClient(t *testing.T) {
	b := backendOf("web", echoTarget(t, "a"))
	b.RateLimit = 0.001
	f := start(t, tableOf(b), trustLoopback)
	for i, c := range []struct {
		forwardedFor string
		want         int
	}{{"1.1.1.1", 200}, {"1.1.1.1", 429}, {"9.9.9.9, 1.1.1.1, 127.0.0.9", 429}, {"2.2.2.2", 200}} {
		status := f.get("web", "/", "X-Forwarded-For: "+c.forwardedFor).StatusCode
		expect(t, fmt.Sprintf("status of request %d", i), status, c.want)
	}
	eventually(t, "the rejections are counted", func() bool { return f.Stats().Backends[0].Local.Rejections == 2 })
}

// T-23.
func TestRateLimiterForgetsOnlyInactiveClients(t *testing.T) {
	var limiter rateLimiter
	active, next := netip.MustParseAddr("1.1.1.1"), netip.MustParseAddr("10.0.0.0")
	limiter.allow(active, 1e-6)
	for range 5 * clientsPerGeneration {
		next = next.Next()
		if !limiter.allow(next, 1e-6) || limiter.allow(active, 1e-6) {
			t.Fatalf("allow denied the new client %v or allowed the limited one", next)
		}
	}
	if n := len(limiter.current) + len(limiter.previous); n > 2*clientsPerGeneration {
		t.Errorf("the limiter remembers %d clients, want at most %d", n, 2*clientsPerGeneration)
	}
}

// T-23.
func TestMaxBody(t *testing.T) {
	b := backendOf("web", echoTarget(t, "a"))
	b.MaxBodyBytes = 4
	f := start(t, tableOf(b))
	for rest, want := range map[string]int{
		"Content-Length: 4\r\n\r\n1234": 200, "Content-Length: 5\r\n\r\n": 413,
		"Transfer-Encoding: chunked\r\n\r\n4\r\n1234\r\n0\r\n\r\n":  200,
		"Transfer-Encoding: chunked\r\n\r\n5\r\n12345\r\n0\r\n\r\n": 413,
	} {
		status := f.dial().send("POST / HTTP/1.1\r\nHost: web\r\n" + rest).readHead().StatusCode
		expect(t, fmt.Sprintf("status for %q", rest), status, want)
	}
}

// T-47.
func TestHungAppDoesNotAffectOthers(t *testing.T) {
	held, arrived, release := heldTarget(t, "held")
	other := backendOf("other", echoTarget(t, "a"))
	f := start(t, tableOf(backendOf("web", held), other), func(_ *Config, l *limits) { l.requestsPerApp = 2 })
	for range 2 {
		f.dial().sendGet("web", "/")
		<-arrived
	}
	f.Update(tableOf(backendOf("web", held), other))
	expect(t, "status beyond the limit", f.get("web", "/").StatusCode, 503)
	expect(t, "GET of another app", f.get("other", "/").body, "a")
	close(release)
	eventually(t, "the app is served again", func() bool { return f.get("web", "/").body == "held" })
}

// T-47.
func TestMaxConnections(t *testing.T) {
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))), func(c *Config, l *limits) {
		c.MaxConnections, l.overflowConnections = 1, 1
	})
	first, second, third := f.dial(), f.dial(), f.dial()
	expect(t, "data beyond both limits", third.readUntilClosed(t), "")
	r := second.sendGet("web", "/").readReply()
	expect(t, "status and close beyond the limit", fmt.Sprint(r.StatusCode, r.Close), "503 true")
	expect(t, "GET within the limit", first.sendGet("web", "/").readReply().body, "a")
	expect(t, "RejectedConnections", f.Stats().RejectedConnections, 2)
	first.Close()
	eventually(t, "all connections are closed", func() bool { return f.Stats().Connections == 0 })
	expect(t, "GET afterward", f.get("web", "/").body, "a")
}

// T-11: requests beyond maxconn wait for a free slot.
func TestMaxConnsPerTargetQueuesRequests(t *testing.T) {
	held, arrived, release := heldTarget(t, "held")
	b := backendOf("web", held)
	b.MaxConns = 1
	f := start(t, tableOf(b))
	var conns []*rawConn
	for range 3 {
		conns = append(conns, f.dial().sendGet("web", "/"))
	}
	<-arrived
	eventually(t, "two requests are queued", func() bool { return f.Stats().Backends[0].Queued == 2 })
	impatient := *b
	impatient.ServerTimeout = shortTimeout
	f.Update(tableOf(&impatient))
	expect(t, "status after waiting too long", f.get("web", "/").StatusCode, 503)
	expect(t, "further requests at the target", len(arrived), 0)
	close(release)
	for _, c := range conns {
		expect(t, "queued request", c.readReply().body, "held")
	}
}

// T-42.
func TestSilentAppTimesOut(t *testing.T) {
	f := start(t, tableOf(backendOf("web", httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/partial" {
			fmt.Fprint(w, "part")
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	}))), func(c *Config, _ *limits) { c.ResponseTimeout = shortTimeout })
	c := f.dial()
	expect(t, "status", c.sendGet("web", "/").readReply().StatusCode, 504)
	expect(t, "status of the next request", c.sendGet("web", "/").readReply().StatusCode, 504)
	got := c.sendGet("web", "/partial", "Connection: close").readUntilClosed(t)
	expect(t, "a stalled response looks complete", strings.HasSuffix(got, "0\r\n\r\n"), false)
}

// T-42, T-44.
func TestSilentClientTimesOut_Timed(t *testing.T) {
	b := backendOf("web", httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		_, err := io.ReadAll(r.Body)
		for err == nil {
			_, err = w.Write(make([]byte, 1<<16))
		}
	}))
	b.ClientTimeout = shortTimeout
	f := start(t, tableOf(b))
	c := f.dial().send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\nx")
	expect(t, "status for a stalled upload", c.readReply().StatusCode, 408)
	c.readUntilClosed(t)

	f.dial().sendGet("web", "/")
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	request := must(http.NewRequest("GET", "https://"+f.Addr(KindHTTPS).String(), nil))
	request.Host = "web"
	if response, err := transport.RoundTrip(request); err == nil {
		defer response.Body.Close()
	}
	eventually(t, "both stalled downloads are aborted", func() bool {
		stats := f.targetStats(0)
		return stats.Total() == 3 && stats.Active == 0
	})
}

// T-42.
func TestIncompleteHandshakesAndHeadersTimeOut(t *testing.T) {
	f := start(t, tableOf(), func(_ *Config, l *limits) { l.headerTimeout = shortTimeout })
	f.dial().readUntilClosed(t)
	f.dial().send("GET / HTTP/1.1\r\nHost: w").readUntilClosed(t)
	dialRaw(t, f.Addr(KindHTTPS).String()).send("\x16\x03").readUntilClosed(t)
	eventually(t, "all connections are released", func() bool { return f.Stats().Connections == 0 })
}

// T-42: the timeouts measure inactivity, so a transfer may take longer than they are.
func TestSlowTransfersOutlastTimeouts_Timed(t *testing.T) {
	t.Parallel()
	const timeout, steps, pause = 4 * time.Second, 45, 100 * time.Millisecond
	b := backendOf("web", httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		for _, c := range must(io.ReadAll(r.Body)) {
			time.Sleep(pause)
			_, _ = w.Write([]byte{c})
			w.(http.Flusher).Flush()
		}
	}))
	b.ClientTimeout, b.ServerTimeout = timeout, timeout
	c := start(t, tableOf(b)).dial().send(fmt.Sprintf("PUT / HTTP/1.1\r\nHost: web\r\nContent-Length: %d\r\n\r\n",
		steps))
	for range steps {
		time.Sleep(pause)
		c.send("x")
	}
	expect(t, "response", c.readReply().body, strings.Repeat("x", steps))
}

// T-42: after the request body, the client's timeout no longer applies.
func TestLongPollOutlastsClientTimeout_Timed(t *testing.T) {
	t.Parallel()
	b := backendOf("web", httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(2 * time.Second)
		echo("a")(w, r)
	}))
	b.ClientTimeout = time.Second
	c := start(t, tableOf(b)).dial().send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 1\r\n\r\nx")
	expect(t, "response", c.readReply().body, "ax")
}

// T-42.
func TestIdleTunnelsTimeOut(t *testing.T) {
	b := backendOf("web", upgradingTarget(t))
	b.TunnelTimeout = shortTimeout
	table, address := servicePortOf(b, routing.TCP)
	table.Routes = tableOf(b).Routes
	f := start(t, table)
	f.dial().sendGet("web", "/", "Connection: Upgrade", "Upgrade: websocket").readUntilClosed(t)
	dialRaw(t, address).readUntilClosed(t)
	eventually(t, "both tunnels are released", func() bool { return f.targetStats(0).Active == 0 })
}

// T-46: the proxy keeps serving during the delay, while its health check fails.
func TestShutdownDelay(t *testing.T) {
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))),
		func(c *Config, _ *limits) { c.ShutdownDelay = time.Hour })
	expect(t, "Ready()", f.Ready(), nil)
	go func() { _ = f.Shutdown(t.Context()) }()
	eventually(t, "Ready fails", func() bool { return f.Ready() != nil })
	expect(t, "GET", f.get("web", "/").body, "a")
}

// T-46.
func TestShutdownWaitsForRunningRequests(t *testing.T) {
	held, arrived, release := heldTarget(t, "held")
	f := start(t, tableOf(backendOf("web", held)))
	address, running := f.Addr(KindHTTP).String(), f.dial().sendGet("web", "/")
	<-arrived
	done := make(chan error)
	go func() { done <- f.Shutdown(context.Background()) }()
	eventually(t, "the port is closed", func() bool { return isRefused(address) })
	f.Update(tableOf())
	expect(t, "the port is closed after an update", isRefused(address), true)
	close(release)
	r := running.readReply()
	expect(t, "body and close", fmt.Sprint(r.body, " ", r.Close), "held true")
	expect(t, "Shutdown()", <-done, nil)
}

// T-46.
func TestShutdownClosesConnectionsAtDeadline(t *testing.T) {
	b := backendOf("web", upgradingTarget(t))
	table, address := servicePortOf(b, routing.TCP)
	table.Routes = tableOf(b).Routes
	f := start(t, table)
	conns := []*rawConn{f.dial(), dialRaw(t, address)}
	for _, c := range conns {
		c.sendGet("web", "/", "Connection: Upgrade", "Upgrade: websocket").readHead()
	}
	ctx, cancel := context.WithTimeout(context.Background(), shortTimeout)
	defer cancel()
	expect(t, "Shutdown()", f.Shutdown(ctx), context.DeadlineExceeded)
	for _, c := range conns {
		c.readUntilClosed(t)
	}
}

func isRefused(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err != nil
}
