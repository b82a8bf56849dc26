package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"stadion/marathonapi/routing"
)

func expectTally(t *testing.T, got map[string]int, want string) {
	t.Helper()
	expect(t, "responses by target", fmt.Sprint(got), "map["+want+"]")
}

// T-16, T-27.
func TestRoundRobinHonorsWeightsAndStates(t *testing.T) {
	a, b, down, draining := echoTarget(t, "a"), echoTarget(t, "b"), echoTarget(t, "c"), echoTarget(t, "d")
	down.State, draining.State = routing.Down, routing.Draining
	f := start(t, tableOf(backendOf("web", a, b, down, draining)))
	expectTally(t, f.tally(10, "web"), "a:5 b:5")
	a.Weight, b.Weight = 30, 10
	f.Update(tableOf(backendOf("web", a, b)))
	expectTally(t, f.tally(40, "web"), "a:30 b:10")
}

// T-16.
func TestBalancingAlgorithms(t *testing.T) {
	targets := []routing.Target{echoTarget(t, "a"), echoTarget(t, "b"), echoTarget(t, "c")}
	f := start(t, tableOf(), trustLoopback)
	use := func(algorithm string, targets ...routing.Target) {
		b := backendOf("web", targets...)
		b.Balance, b.BalanceHeader = algorithm, "user"
		f.Update(tableOf(b))
	}
	use("first", targets...)
	expectTally(t, f.tally(5, "web"), "a:5")
	use("random", targets...)
	expect(t, "targets used by random", len(f.tally(100, "web")), 3)
	for algorithm, get := range map[string]func(i int) reply{
		"source": func(i int) reply { return f.get("web", "/", fmt.Sprintf("X-Forwarded-For: 1.1.1.%d", i)) },
		"uri":    func(i int) reply { return f.get("web", fmt.Sprintf("/%d", i)) },
		"hdr":    func(i int) reply { return f.get("web", "/", fmt.Sprintf("User: %d", i)) },
	} {
		use(algorithm, targets...)
		before, used := make([]string, 30), map[string]bool{}
		for i := range before {
			before[i] = get(i).body
			used[before[i]] = true
		}
		expect(t, "targets used by "+algorithm, len(used), 3)
		use(algorithm, targets[1:]...)
		for i, want := range before {
			if want != "a" {
				expect(t, algorithm+" after another target has left", get(i).body, want)
			}
		}
	}
	held, arrived, _ := heldTarget(t, "held")
	use("leastconn", held)
	f.dial().sendGet("web", "/")
	<-arrived
	use("leastconn", held, targets[0])
	for range 4 {
		expect(t, "GET with leastconn", f.get("web", "/").body, "a")
		eventually(t, "the request is released", func() bool { return f.targetStats(1).Active == 0 })
	}
}

// T-16: the cookie is that of marathon-lb.
func TestStickySessions(t *testing.T) {
	first, second := echoTarget(t, "a"), echoTarget(t, "b")
	first.Name, second.Name = "127_0_1_1_31001", "127_0_1_2_31001"
	update := func(f *fixture) {
		b := backendOf("web", first, second)
		b.Sticky = true
		f.Update(tableOf(b))
	}
	f := start(t, tableOf())
	update(f)
	const cookie = "Cookie: x=1; mesosphere_server_id=6f5071e670; a=b"
	expectTally(t, f.tally(4, "web", cookie), "b:4")
	r := f.get("web", "/", cookie)
	expect(t, "forwarded cookies", r.Header.Get("Got-Cookie"), "x=1; a=b")
	expect(t, "Set-Cookie for a valid session", r.Header.Get("Set-Cookie"), "")
	second.State = routing.Draining
	update(f)
	r = f.get("web", "/", cookie)
	expect(t, "Set-Cookie after draining", r.Header.Get("Set-Cookie"), "mesosphere_server_id=8d8ec13196; path=/")
}

// T-20.
func TestCanaryWeight(t *testing.T) {
	old, canary := echoTarget(t, "old"), echoTarget(t, "new")
	canary.IsCanary, canary.Version = true, "v2"
	f := start(t, tableOf())
	use := func(percent int, targets ...routing.Target) {
		b := backendOf("web", targets...)
		b.Canary, b.Sticky = &routing.Canary{Percent: percent}, true
		f.Update(tableOf(b))
	}
	session := "Cookie: mesosphere_server_id=" + stickyCookieValue("new")
	use(5, old, canary)
	expectTally(t, f.tally(100, "web"), "new:5 old:95")
	expectTally(t, f.tally(10, "web", session), "new:10")
	use(0, old, canary)
	expectTally(t, f.tally(10, "web", session), "old:10")
	use(100, old, canary)
	expectTally(t, f.tally(10, "web"), "new:10")
	use(100, old)
	expectTally(t, f.tally(10, "web"), "old:10")
	use(5, targetAt("dead", unusedAddress().String()), canary)
	expectTally(t, f.tally(10, "web"), "new:10")
	use(0, canary)
	expect(t, "status with only a canary of weight 0", f.dial().send("GET / HTTP/1.1\r\nHost: web\r\n\r\n").readReply().StatusCode, 503)
}

// T-40: a refused connection is retried for any method.
func TestRefusedConnectionIsRetried(t *testing.T) {
	const all = targetsPerRound * refusedRounds
	for dead, want := range map[int]int{2: 200, all - 1: 200, all: 503} {
		b := backendOf("web")
		for i := range dead {
			b.Targets = append(b.Targets, targetAt(fmt.Sprint(i), unusedAddress().String()))
		}
		b.Targets, b.Balance = append(b.Targets, echoTarget(t, "a")), "first"
		f := start(t, tableOf(b), func(_ *Config, l *limits) { l.retryPeriod = time.Hour })
		const post = "POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 4\r\n\r\nbody"
		r := f.dial().send(post).readReply()
		expect(t, fmt.Sprintf("status with %d dead targets", dead), r.StatusCode, want)
		expect(t, "the body arrived", r.body == "abody", want == 200)
		expect(t, "second POST", f.dial().send(post).readReply().body, "abody")
		expect(t, "attempts on the first target", f.targetStats(0).ConnectFailures, 1)
	}
}

// T-40: HAProxy tries a target that refuses for 3 seconds, and a silent one for 12 seconds.
func TestConnectTriesAsLongAsHAProxy(t *testing.T) {
	for name, c := range map[string]struct {
		targets        int
		cause          error
		each, patience time.Duration
		want           time.Duration
	}{
		"one refuses":        {1, syscall.ECONNREFUSED, 0, time.Hour, 3 * time.Second},
		"many refuse":        {50, syscall.ECONNREFUSED, 0, time.Hour, 3 * time.Second},
		"one is silent":      {1, os.ErrDeadlineExceeded, connectTimeout, time.Hour, 12800 * time.Millisecond},
		"many are silent":    {50, os.ErrDeadlineExceeded, connectTimeout, time.Hour, 13700 * time.Millisecond},
		"the request ends":   {1, syscall.ECONNREFUSED, 0, 1500 * time.Millisecond, 1500 * time.Millisecond},
		"there is no target": {0, nil, 0, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			spec := backendOf("web")
			for i := range c.targets {
				spec.Targets = append(spec.Targets, targetAt(fmt.Sprint(i), "127.0.0.1:1"))
			}
			b := newBackend(&Proxy{limits: defaultLimits})
			b.update(spec, nil, false)
			ctx, cancel := context.WithTimeout(t.Context(), c.patience)
			defer cancel()

			began := time.Now()
			m, err := b.connect(ctx, &selection{}, func(*member) error {
				time.Sleep(c.each)
				return &dialError{c.cause}
			})
			b.finish(m, result{})

			expect(t, name+": has failed", err != nil, true)
			expect(t, name+": duration", time.Since(began), c.want)
			for _, m := range b.pool.Load().members {
				expect(t, name+": slots in use", m.active.Load(), 0)
			}
		})
	}
}

// T-40.
func TestRequestOutlastsARestartOfTheOnlyTarget(t *testing.T) {
	late := targetAt("late", unusedAddress().String())
	f := start(t, tableOf(backendOf("web", late)), func(_ *Config, l *limits) { l.retryPause = defaultLimits.retryPause })
	c := f.dial().send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 4\r\n\r\nbody")
	eventually(t, "the first attempt has failed", func() bool { return f.targetStats(0).InBackoff })
	serveAt(t, late)
	expect(t, "response", c.readReply().body, "latebody")
}

// T-40: a target that ignores the connection is abandoned. A full accept queue makes the kernel ignore connections.
func TestIgnoredConnectionIsRetried(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	_ = must(listener.(*net.TCPListener).SyscallConn()).Control(func(fd uintptr) { _ = syscall.Listen(int(fd), 0) })
	dialRaw(t, listener.Addr().String())
	b := backendOf("web", targetAt("silent", listener.Addr().String()), echoTarget(t, "a"))
	b.Balance = "first"
	f := start(t, tableOf(b))
	expect(t, "GET", f.get("web", "/").body, "a")
	expect(t, "InBackoff of the silent target", f.targetStats(0).InBackoff, true)
}

// dropAllPackets makes a socket behave like one on a machine that has lost power.
// The kernel discards packets below the minimum TTL. A socket filter would need privileges on recent kernels.
func dropAllPackets(t *testing.T, socket syscall.Conn) {
	_ = must(socket.SyscallConn()).Control(func(fd uintptr) {
		expect(t, "set the minimum TTL", unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255), nil)
	})
}

// T-41: a request to a machine that vanishes fails long before the response timeout, and later requests avoid it.
func TestVanishedTargetIsDetected(t *testing.T) {
	t.Parallel()
	var config net.ListenConfig
	config.SetMultipathTCP(false) // Multipath sockets do not support a minimum TTL.
	listener := must(config.Listen(t.Context(), "tcp", "127.0.0.1:0")).(*net.TCPListener)
	defer listener.Close()
	b := backendOf("web", targetAt("vanishing", listener.Addr().String()), echoTarget(t, "a"))
	b.Balance, b.ServerTimeout = "first", time.Hour
	f := start(t, tableOf(b))
	running := f.dial().sendGet("web", "/")
	accepted := must(listener.AcceptTCP())
	must(http.ReadRequest(wrap(t, accepted).reader))
	dropAllPackets(t, listener)
	dropAllPackets(t, accepted)
	expect(t, "status of the running request", running.readReply().StatusCode, 504)
	expect(t, "InBackoff", f.targetStats(0).InBackoff, true)
	expectTally(t, f.tally(3, "web"), "a:3")
	expect(t, "failures of the vanished target", f.targetStats(0).ConnectFailures, 1)
}

// T-40, T-08: neither an error response nor a lost response causes a retry or a backoff.
func TestSentRequestIsNotRetried(t *testing.T) {
	var requests atomic.Int64
	handler := func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); r.Method == "POST" {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(500)
	}
	f := start(t, tableOf(backendOf("web", httpTarget(t, "a", handler), httpTarget(t, "b", handler))))
	expect(t, "status of GET", f.get("web", "/").StatusCode, 500)
	expect(t, "status of POST", f.dial().send("POST / HTTP/1.1\r\nHost: web\r\n\r\n").readHead().StatusCode, 502)
	expect(t, "requests received", requests.Load(), 2)
	expect(t, "a target is in backoff", f.targetStats(0).InBackoff || f.targetStats(1).InBackoff, false)
}

func serveAt(t *testing.T, target routing.Target) *http.Server {
	server := &http.Server{Handler: echo(target.Name)}
	listener := must(net.Listen("tcp", target.Addr.String()))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return server
}

// T-08.
func TestBackoffEndsWhenProbeConnects(t *testing.T) {
	late := targetAt("late", unusedAddress().String())
	f := start(t, tableOf(backendOf("web", late, echoTarget(t, "a"))), func(_ *Config, l *limits) {
		l.minBackoff, l.maxBackoff = time.Millisecond, 10*time.Millisecond
	})
	expectTally(t, f.tally(6, "web"), "a:6")
	expect(t, "InBackoff", f.targetStats(0).InBackoff, true)
	serveAt(t, late)
	eventually(t, "the backoff ends", func() bool { return !f.targetStats(0).InBackoff })
	expectTally(t, f.tally(6, "web"), "a:3 late:3")
}

// T-08.
func TestTargetsInBackoffAreUsedIfThereAreNoOthers(t *testing.T) {
	late := targetAt("late", unusedAddress().String())
	f := start(t, tableOf(backendOf("web", late)), func(_ *Config, l *limits) { l.minBackoff = time.Hour })
	expect(t, "status", f.get("web", "/").StatusCode, 503)
	serveAt(t, late)
	expect(t, "GET", f.get("web", "/").body, "late")
}

// T-08.
func TestUnreachableTargetIsUsedWhileItAcceptsConnections(t *testing.T) {
	lost := targetAt("lost", unusedAddress().String())
	lost.Unreachable = true
	server := serveAt(t, lost)
	f := start(t, tableOf(backendOf("web", lost)),
		func(_ *Config, l *limits) { l.unreachableInterval = time.Millisecond })
	expect(t, "GET", f.get("web", "/").body, "lost")
	server.Close()
	eventually(t, "the probe fails", func() bool { return f.targetStats(0).InBackoff })
	expect(t, "status", f.get("web", "/").StatusCode, 503)
	serveAt(t, lost)
	eventually(t, "the target is used again", func() bool { return f.get("web", "/").body == "lost" })

	target := f.snapshot.Load().backends["web"].pool.Load().members[0].target
	f.Update(tableOf())
	target.mu.Lock()
	defer target.mu.Unlock()
	expect(t, "a removed target is still probed", target.stopProbe != nil, false)
}

// T-08.
func TestProbesOfManyUnreachableTargetsAreSpread(t *testing.T) {
	var targets []routing.Target
	for _, name := range []string{"first", "second"} {
		target := targetAt(name, unusedAddress().String())
		target.Unreachable = true
		targets = append(targets, target)
	}

	// A round has room for only one target. The backoff must outlast the steps until the second target listens, even on a busy machine.
	f := start(t, tableOf(backendOf("web", targets...)), func(_ *Config, l *limits) {
		l.unreachableInterval, l.probeSpacing, l.minBackoff = time.Hour, time.Hour, 5*time.Second
	})
	eventually(t, "the first probe fails", func() bool { return f.targetStats(0).InBackoff })
	expect(t, "the second target was probed", f.targetStats(1).InBackoff, false)
	expect(t, "round", f.probeRound(), 2*time.Hour)

	// A target that has failed a request does not wait for its turn.
	expect(t, "status", f.get("web", "/").StatusCode, 503)
	expect(t, "failed connections of the second target", f.targetStats(1).ConnectFailures, 1)
	f.Update(tableOf(backendOf("web", targets[1], targetAt("third", "10.0.0.1:1"))))
	expect(t, "unreachable targets after a removal", f.unreachableTargets.Load(), 1)

	targets[1].Unreachable = false
	serveAt(t, targets[1])
	f.Update(tableOf(backendOf("web", targets[1])))
	expect(t, "unreachable targets after a recovery", f.unreachableTargets.Load(), 0)
	eventually(t, "the backoff ends", func() bool { return !f.targetStats(0).InBackoff })
}

// T-27.
func TestDrainingTargetFinishesItsRequests(t *testing.T) {
	held, arrived, release := heldTarget(t, "held")
	f := start(t, tableOf(backendOf("web", held)))
	running := f.dial().sendGet("web", "/")
	<-arrived
	held.State = routing.Draining
	f.Update(tableOf(backendOf("web", held, echoTarget(t, "a"))))
	expectTally(t, f.tally(4, "web"), "a:4")
	expect(t, "Active of the draining target", f.targetStats(0).Active, 1)
	close(release)
	expect(t, "running request", running.readReply().body, "held")
	eventually(t, "the draining target is idle", func() bool { return f.targetStats(0).Active == 0 })
}

// T-01, T-27: no request fails while the table changes continuously.
func TestUpdatesLoseNoRequests(t *testing.T) {
	targets := []routing.Target{echoTarget(t, "t0"), echoTarget(t, "t1"), echoTarget(t, "t2")}
	f := start(t, tableOf(backendOf("web", targets[0])))
	var clients sync.WaitGroup
	var finished atomic.Int64
	for range 4 {
		clients.Go(func() {
			defer finished.Add(1)
			c := f.dial()
			for range 200 {
				r := c.send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 1\r\n\r\nx").readReply()
				if !strings.HasPrefix(r.body, "t") || r.Close {
					t.Errorf("POST returned %q with Close=%v, want a target's name on an open connection", r.body,
						r.Close)
					return
				}
			}
		})
	}
	for i := 0; finished.Load() < 4; i++ {
		f.Update(tableOf(backendOf("web", targets[i%3], targets[(i+1)%3])))
		time.Sleep(time.Millisecond)
	}
	clients.Wait()
}

// T-41.
func TestIdleTargetConnectionIsReusedAndThenClosed(t *testing.T) {
	served := make(chan int, 10)
	f := start(t, tableOf(reusing(backendOf("web", tcpTarget(t, "a", func(conn net.Conn) {
		c := wrap(t, conn)
		for n := 0; ; n++ {
			if _, err := http.ReadRequest(c.reader); err != nil {
				if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
					n = -1
				}
				served <- n
				return
			}
			c.send("HTTP/1.1 204 No Content\r\n\r\n")
		}
	})))))
	f.tally(10, "web")
	if n := <-served; n < 2 {
		t.Errorf("the connection served %d requests (-1 if it stayed open), want several and then a close", n)
	}
}
