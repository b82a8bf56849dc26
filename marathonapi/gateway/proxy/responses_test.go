package proxy

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

var webOnly = map[core.PathID]bool{"/web": true}

func instanceTarget(t *testing.T, name string, handler http.HandlerFunc) routing.Target {
	target := httpTarget(t, name, handler)
	target.Instance = core.InstanceID(name)
	return target
}

// T-52.
func TestRequestsThatReachTheAppAreCounted_Timed(t *testing.T) {
	target := instanceTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/abort":
			panic(http.ErrAbortHandler)
		case "/hang":
			<-r.Context().Done()
		case "/error":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/missing":
			w.WriteHeader(http.StatusNotFound)
		}
	})
	f := start(t, tableOf(backendOf("web", target)), func(c *Config, _ *limits) { c.ResponseTimeout = time.Second })

	for path, status := range map[string]int{"/": 200, "/missing": 404, "/error": 503, "/abort": 502, "/hang": 504} {
		expect(t, "status of "+path, f.get("web", path).StatusCode, status)
	}

	taken := f.take()
	expect(t, "responses", taken.Compared(), core.Responses{Succeeded: 2, Failed: 3})
	expect(t, "rejections", taken.Rejected, 1)
	expect(t, "apps in the next call", len(f.TakeResponses(webOnly, 1)), 0)
}

// T-52.
func TestFailedConnectionIsCountedSeparately(t *testing.T) {
	target := targetAt("a", unusedAddress().String())
	target.Instance = "a"
	f := start(t, tableOf(backendOf("web", target)))

	expect(t, "the request has failed", f.get("web", "/").StatusCode >= http.StatusInternalServerError, true)

	eventually(t, "the error counts for the version", func() bool { return f.Stats().Backends[0].Versions[0].Errors == 1 })

	// The target stays in the reports while the proxy skips it.
	for range 2 {
		taken := f.take()
		expect(t, "responses", taken.All().Total(), 0)
		expect(t, "missed requests", taken.Unconnected, 1)
	}
}

// T-38.
func TestFailedConnectionToAMemberDoesNotJudgeItsRelease(t *testing.T) {
	target := targetAt("a", unusedAddress().String())
	target.Instance = "a"
	b := backendOf("web", target)
	b.IsOfMember = true
	f := start(t, tableOf(b))

	f.get("web", "/")
	expect(t, "reported apps", len(f.TakeResponses(webOnly, 1)), 0)
}

// take waits until the only target has no requests but abandoned ones, and returns its counters.
func (f *fixture) take() *core.InstanceResponses {
	b := f.snapshot.Load().backends["web"]
	target := b.pool.Load().members[0]
	eventually(f.t, "the requests have finished", func() bool { return target.active.Load() == b.abandoned.Load() })
	return &append(f.TakeResponses(webOnly, 1)["/web"], core.InstanceResponses{})[0]
}

// T-52.
func TestResponseCountsAsItsClientReceivedIt(t *testing.T) {
	const grpc = "200 OK\r\nContent-Type: application/grpc+proto\r\n"
	const chunk = "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n"
	for response, isFailure := range map[string]bool{
		"200 OK\r\nContent-Length: 2\r\n\r\nab":                 false,
		"204 No Content\r\n\r\n":                                false,
		"200 OK\r\nContent-Length: 2\r\n\r\na":                  true,
		"500 Error\r\nContent-Length: 2\r\n\r\na":               true,
		"200 OK\r\n" + chunk:                                    true,
		grpc + "Grpc-Status: 5\r\n\r\n":                         false,
		grpc + "Grpc-Status: 13\r\n\r\n":                        true,
		grpc + chunk + "0\r\nGrpc-Status: 0\r\n\r\n":            false,
		grpc + chunk + "0\r\nGrpc-Status: 14\r\n\r\n":           true,
		grpc + chunk + "0\r\n\r\n":                              true,
		"200 OK\r\nContent-Type: application/grpc-web\r\n\r\na": false,
	} {
		f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(conn, "HTTP/1.1 "+response)
			conn.Close()
		}))))
		f.dial().sendGet("web", "/", "Connection: close").readUntilClosed(t)

		want := core.Responses{Succeeded: 1}
		if isFailure {
			want = core.Responses{Failed: 1}
		}
		expect(t, fmt.Sprintf("counts for %q", response), f.take().Compared(), want)
		expect(t, fmt.Sprintf("errors for %q", response), f.targetStats(0).Errors, want.Failed)
	}
}

func TestClientThatLeavesAStalledBodyHasNoSuccess(t *testing.T) {
	f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "5000")
		_, _ = io.WriteString(w, "a")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))))

	page := f.dial().sendGet("web", "/")
	readString(page.readHead().Body, 1)
	f.leave(page)

	// A release must not count it, because a visitor could leave only after recognizing the new version.
	taken := f.take()
	expect(t, "compared responses", taken.Compared(), core.Responses{})
	stats := f.targetStats(0)
	expect(t, "requests, successes and errors", fmt.Sprint(stats.Total(), stats.Successes, stats.Errors), "1 0 0")
}

// The 404s of a scanner would otherwise be the only results of a version whose pages stall, and would be blamed for its rollback.
func TestStalledBodyFailsUnlessTheInstanceServesOtherPages(t *testing.T) {
	for otherPath, want := range map[string]core.Responses{"/missing": {Succeeded: 1, Failed: 1}, "/good": {Succeeded: 1}} {
		f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/missing":
				w.WriteHeader(http.StatusNotFound)
			case "/":
				w.Header().Set("Content-Length", "5000")
				_, _ = io.WriteString(w, "a")
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
			}
		}))))
		f.TakeResponses(webOnly, 1)

		page := f.dial().sendGet("web", "/")
		readString(page.readHead().Body, 1)
		f.get("web", otherPath)
		eventually(t, "the other request has finished", func() bool { return f.targetStats(0).Successes == 1 })

		time.Sleep(3 * quickRequestTime) // The client's patience is the input of this test.
		f.leave(page)
		expect(t, "responses beside "+otherPath, f.take().Compared(), want)
		expect(t, "errors in the statistics", f.targetStats(0).Errors, 0)
	}
}

// T-52.
func TestClientThatLeavesCountsOnlyWithoutAResponse(t *testing.T) {
	arrived := make(chan struct{}, 1)
	f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			_, _ = io.WriteString(w, "a")
			_ = http.NewResponseController(w).Flush()
		} else {
			arrived <- struct{}{}
		}
		<-r.Context().Done()
	}))))

	f.TakeResponses(webOnly, 1)
	waiting := &f.snapshot.Load().backends["web"].pool.Load().members[0].usage().requests.waiting
	countWaiting := func() uint64 { return waiting.countOverdue(time.Now().Add(minPatience), minPatience) }

	stream := f.dial().sendGet("web", "/stream")
	readString(stream.readHead().Body, 1)
	expect(t, "waiting streams", countWaiting(), 0)

	page := f.dial().sendGet("web", "/")
	<-arrived
	expect(t, "waiting pages", countWaiting(), 1)

	f.leave(stream, page)
	taken := f.take()
	expect(t, "responses", taken.Compared(), core.Responses{Failed: 1})
	expect(t, "waiting requests", countWaiting(), 0)
	expect(t, "errors in the statistics", f.targetStats(0).Errors, 0)
	expect(t, "successes in the statistics", f.targetStats(0).Successes, 1) // Only the stream has received a response.
}

// T-52.
func TestRequestsThatAVisitorCanAimAreNotCompared(t *testing.T) {
	b := backendOf("web", instanceTarget(t, "a", echo("a")))
	b.Sticky = true
	f := start(t, tableOf(b))

	f.tally(3, "web", "Cookie: "+stickyCookieName+"="+stickyCookieValue("a"))
	f.tally(3, "web", "Authorization: NTLM x") // Only the first request of the connection is assigned freely.
	malformed := f.dial().send("POST / HTTP/1.1\r\nHost: web\r\nTransfer-Encoding: chunked\r\nTrailer: a b\r\n\r\n0\r\n\r\n")
	expect(t, "status of a malformed request", malformed.readReply().StatusCode, http.StatusBadRequest)

	taken := f.take()
	expect(t, "judged requests", taken.Judged(), core.Requests{Sent: 1, Responses: core.Responses{Succeeded: 1}})
	expect(t, "pinned requests", taken.Pinned, core.Responses{Succeeded: 5})
	expect(t, "pinned requests in the statistics", f.targetStats(0).Pinned, 5)

	hashed := backendOf("web", b.Targets...)
	hashed.Balance = "uri"
	f.Update(tableOf(hashed))
	f.tally(2, "web")
	expect(t, "hashed requests", f.take().Uncompared, core.Responses{Succeeded: 2})
}

// T-52.
func TestVersionIsRandomDuringARelease(t *testing.T) {
	for _, balance := range []string{"roundrobin", "leastconn", "first", "canary"} {
		b := backendOf("web", instanceTarget(t, "a", echo("a")), instanceTarget(t, "b", echo("b")))
		b.Targets[1].Version = "v2"
		if balance == "canary" {
			b.Targets[1].IsCanary = true
			b.Canary = &routing.Canary{Percent: 50}
		} else {
			b.Balance = balance
		}
		f := start(t, tableOf(b))
		f.TakeResponses(webOnly, 2)

		c, order := f.dial(), ""
		for range 300 {
			order += c.sendGet("web", "/").readReply().body
		}
		if !strings.Contains(order, "aaa") || !strings.Contains(order, "bbb") {
			t.Errorf("with %s, the order of the versions is %s", balance, order)
		}
	}
}

func TestTakenResponsesAreLimited(t *testing.T) {
	f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", echo("a")), instanceTarget(t, "b", echo("b")))))

	f.tally(2, "web")
	expect(t, "apps that were not requested", len(f.TakeResponses(nil, 2)), 0)
	expect(t, "apps with discarded responses", len(f.TakeResponses(webOnly, 2)), 0)

	f.tally(2, "web")
	taken := f.TakeResponses(webOnly, 1)["/web"]
	expect(t, "instances", len(taken), 1)
	expect(t, "requests before the release", taken[0].BeforeRelease, core.Requests{Sent: 2, Responses: core.Responses{Succeeded: 2}})
}

func TestWarmUpBeginsWhenAnInstanceComesUp(t *testing.T) {
	update := func(previous *member, instance core.InstanceID, state routing.TargetState) *member {
		m := &member{spec: &routing.Target{Instance: instance, State: state}, target: &target{}}
		m.inheritWarmUp(previous)
		return m
	}

	down := update(nil, "a", routing.Down)
	expect(t, "a target that is down is warming up", !down.warmAt.IsZero(), false)

	up := update(down, "a", routing.Up)
	countersAt := func(start time.Time) *responseCounters {
		return (&exchange{member: up, start: start}).chooseCounters(0)
	}
	expect(t, "counters of an early request", countersAt(up.warmAt.Add(-warmUpTime)), &up.usage().requests.cold)
	expect(t, "counters of a later request", countersAt(up.warmAt), &up.usage().requests.warm)

	up.warmAt = up.warmAt.Add(-time.Hour)
	expect(t, "end of the warm-up after an update", update(up, "a", routing.Up).warmAt, up.warmAt)
	expect(t, "another instance at the address warms up", update(up, "b", routing.Up).warmAt.After(up.warmAt), true)
}

// T-52.
func TestTCPConnectionsAreCounted(t *testing.T) {
	b := backendOf("web", targetAt("dead", unusedAddress().String()), greetingTarget(t, "a"))
	b.Balance = "first"
	b.Targets[0].Instance, b.Targets[1].Instance = "dead", "a"
	table, address := servicePortOf(b, routing.TCP)
	f := start(t, table)
	readString(dialRaw(t, address).reader, 1)

	taken := f.TakeResponses(webOnly, 2)["/web"]
	expect(t, "missed connections", taken[0].Unconnected, 1)
	expect(t, "opened connections", taken[1].Judged().Succeeded, 1)
}

// T-52.
func TestSlowResponsesExcuseOnlyAFewWaitingRequests(t *testing.T) {
	var usual responseTimes
	var waiting waitingRequests
	now := time.Now()
	overdueAfter := func(d time.Duration) uint64 { return waiting.countOverdue(now.Add(d), usual.limit(now.Add(d))) }

	waiting.add(&exchange{}, now)
	expect(t, "overdue in a quick app", overdueAfter(minPatience), 1)

	usual.add(now, 20*time.Second)
	expect(t, "overdue in an app with long polls", overdueAfter(30*time.Second), 0)

	for range stuckAfterRequests - 1 {
		waiting.add(&exchange{}, now)
	}
	expect(t, "overdue at a stuck target", overdueAfter(minPatience), stuckAfterRequests)
}

// T-52.
func TestRedirectToTheSameURLIsARejection(t *testing.T) {
	f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.Header.Get("Status"))
		w.Header().Set("Location", r.Header.Get("Target"))
		w.WriteHeader(status)
	}))))

	for _, c := range []struct {
		method, scheme, location string
		status                   int
		want                     uint64
	}{
		{"GET", "http", "/a?b", 302, 1},
		{"GET", "http", "a?b#c", 303, 1},
		{"HEAD", "http", "http://WEB:80/a?b", 301, 1},
		{"GET", "https", "https://web/a?b", 301, 1},
		{"POST", "http", "/a?b", 308, 1},
		{"POST", "http", "/a?b", 302, 0},
		{"GET", "http", "https://web/a?b", 301, 0},
		{"GET", "http", "//www.web/a?b", 301, 0},
		{"GET", "http", "//web:81/a?b", 301, 0},
		{"GET", "http", "/a/?b", 301, 0},
		{"GET", "http", "/a", 302, 0},
		{"GET", "http", "/a?b", 304, 0},
		{"PUT", "http", "", 308, 0},
	} {
		const request = "%s /a?b HTTP/1.1\r\nHost: web\r\nConnection: close\r\nX-Forwarded-Proto: %s\r\nTarget: %s\r\nStatus: %d\r\n\r\n"
		f.dial().send(fmt.Sprintf(request, c.method, c.scheme, c.location, c.status)).readUntilClosed(t)
		expect(t, fmt.Sprintf("rejections for %+v", c), f.take().Rejected, c.want)
	}
}

func TestIsMaintenancePage(t *testing.T) {
	inAnHour := time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)
	for _, c := range []struct {
		status     int
		retryAfter string
		want       bool
	}{{503, "300", true}, {503, inAnHour, true}, {503, "5", false}, {503, "", false}, {503, "soon", false}, {500, "300", false}} {
		response := &http.Response{StatusCode: c.status, Header: http.Header{"Retry-After": {c.retryAfter}}}
		if got := isMaintenancePage(response); got != c.want {
			t.Errorf("isMaintenancePage() = %t for %+v", got, c)
		}
	}
}
