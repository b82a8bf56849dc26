package proxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

const completePost = "POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 1\r\n\r\nx"

// leave makes clients tire of waiting and close their sending sides. It returns when the proxy has counted their requests.
func (f *fixture) leave(clients ...*rawConn) {
	b := f.snapshot.Load().backends["web"]
	want := b.abandoned.Load() + int64(len(clients))

	time.Sleep(quickRequestTime) // The clients' patience is the input of the test.
	for _, c := range clients {
		_ = closeWrite(c.Conn)
	}
	eventually(f.t, "the requests are abandoned", func() bool { return b.abandoned.Load() == want })
}

// T-48.
func TestHalfClosedClientGetsItsResponse(t *testing.T) {
	for _, mode := range []string{"own", "reuse", "h2c"} {
		b := backendOf("web", echoTarget(t, "a"))
		if mode == "reuse" {
			b.Reuse = routing.ReuseAllowed
		}
		if mode == "h2c" {
			b.Scheme = "h2c"
		}
		table := tableOf(b)
		protected := routing.Match{Host: "web", Path: "/in"}
		table.Passwords = []routing.Password{{Match: protected, App: "/web", User: "anna", Hash: secretHashes[0]}}
		f := start(t, table)

		for request, want := range map[string]string{
			completePost:                          "ax",
			"GET / HTTP/1.0\r\nHost: web\r\n\r\n": "a",
			"GET /in HTTP/1.1\r\nHost: web\r\n" + basicAuth("anna:secret") + "\r\n\r\n": "a",
		} {
			c := f.dial().send(request)
			_ = closeWrite(c.Conn)
			expect(t, fmt.Sprintf("%s: response to %q", mode, request), c.readReply().body, want)
		}

		c := f.dial().send(strings.TrimSuffix(completePost, "x"))
		_ = closeWrite(c.Conn)
		expect(t, mode+": status of an incomplete request", c.readHead().StatusCode, http.StatusBadRequest)
	}
}

// T-48, T-52, T-02.
func TestAbandonedRequestIsCountedOnceAndCarriedOut(t *testing.T) {
	t.Parallel()
	for request, wantDraining := range map[string]int{completePost: 1, "GET / HTTP/1.1\r\nHost: web\r\n\r\n": 0} {
		target, arrived, release := heldTarget(t, "held")
		target.Instance = "a"
		f := start(t, tableOf(backendOf("web", target)))
		c := f.dial().send(request)
		<-arrived

		f.leave(c)
		expect(t, "responses at the departure", f.take().Compared(), core.Responses{Failed: 1})
		expect(t, "requests with the status 499", f.targetStats(0).ByClass[4], 1)

		target.State = routing.Draining
		f.Update(tableOf(backendOf("web", target)))
		expect(t, "draining instances", len(f.DrainingInstances()), wantDraining)

		close(release)
		expect(t, "response", c.readReply().body, "held")
		eventually(t, "the request is released", func() bool { return f.targetStats(0).Active == 0 })
		stats := f.targetStats(0)
		expect(t, "requests, successes and errors", fmt.Sprint(stats.Total(), stats.Successes, stats.Errors), "1 0 0")
		expect(t, "later responses", f.take().All().Total(), 0)
	}
}

// T-48.
func TestAbandonedRequestsAreLimited(t *testing.T) {
	t.Parallel()
	target, arrived, release := heldTarget(t, "held")
	f := start(t, tableOf(backendOf("web", target)), func(_ *Config, l *limits) { l.abandonedPerBackend = 1 })
	first, post, surplus := f.dial().sendGet("web", "/"), f.dial().send(completePost), f.dial().sendGet("web", "/")
	for range 3 {
		<-arrived
	}

	f.leave(first)
	f.leave(post)
	_ = closeWrite(surplus.Conn)
	expect(t, "status beyond the limit", surplus.readHead().StatusCode, statusClientClosed)

	close(release)
	expect(t, "response within the limit", first.readReply().body, "held")
	expect(t, "response to the POST", post.readReply().body, "held")
}

// T-48.
func TestRequestWithoutAClientEnds(t *testing.T) {
	arrived := make(chan struct{}, 1)
	target := httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		for r.URL.Path == "/stream" && r.Context().Err() == nil {
			_, _ = io.WriteString(w, "event")
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})

	for _, c := range []struct {
		path      string
		timeout   time.Duration
		shutsDown bool
	}{{"/stream", time.Hour, false}, {"/hang", time.Second, false}, {"/hang", time.Hour, true}} {
		f := start(t, tableOf(backendOf("web", target)), func(config *Config, _ *limits) { config.ResponseTimeout = c.timeout })
		client := f.dial().sendGet("web", c.path)
		eventually(t, "the request has started", func() bool { return len(arrived) > 0 || f.targetStats(0).Errors > 0 })
		client.Close()
		if c.shutsDown {
			_ = f.Shutdown(canceledContext())
		}

		eventually(t, fmt.Sprintf("the request %+v is released", c), func() bool { return f.targetStats(0).Active == 0 })
		for len(arrived) > 0 {
			<-arrived
		}
	}
}

// T-48.
func TestResetStreamCancelsAllButAnUnsafeRequestOverHTTP1(t *testing.T) {
	t.Parallel()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()

	for _, c := range []struct {
		method, scheme string
		wantRunning    int64
	}{{"GET", "http", 0}, {"POST", "h2c", 0}, {"POST", "http", 1}} {
		target, arrived, _ := heldTarget(t, "held")
		b := backendOf("web", target)
		b.Scheme = c.scheme
		f := start(t, tableOf(b))

		ctx, cancel := context.WithCancel(t.Context())
		request := must(http.NewRequestWithContext(ctx, c.method, "http://"+f.Addr(KindHTTP).String(), nil))
		request.Host = "web"
		go func() {
			<-arrived
			time.AfterFunc(quickRequestTime, cancel)
		}()
		if response, err := transport.RoundTrip(request); err == nil {
			response.Body.Close()
		}

		eventually(t, fmt.Sprintf("the departure from %+v is handled", c), func() bool {
			stats := f.targetStats(0)
			return stats.ByClass[4] == 1 && stats.Active == c.wantRunning
		})
	}
}
