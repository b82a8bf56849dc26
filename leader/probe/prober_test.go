package probe

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/machine"
)

func target(t *testing.T, h http.HandlerFunc) machine.Probe {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	u, _ := url.Parse(s.URL)
	port, _ := strconv.Atoi(u.Port())
	return machine.Probe{Instance: "i", Task: "t", Protocol: "HTTP", Host: u.Hostname(), Port: port, IntervalMs: 100,
		TimeoutMs: patience}
}

// patience is the timeout, in milliseconds, of probes that are expected to get a response.
const patience = 60_000

func start(t *testing.T, inFlight int) (*Prober, chan machine.Input) {
	ch := make(chan machine.Input, 1000)
	p := New(func(e machine.Input) { ch <- e }, inFlight)
	t.Cleanup(p.Close)
	return p, ch
}

func next(t *testing.T, ch chan machine.Input) machine.Input {
	t.Helper()
	select {
	case e := <-ch:
		return e
	case <-time.After(2 * patience * time.Millisecond):
		t.Fatal("no verdict")
		return nil
	}
}

// TestHealthVerdicts checks which responses pass a probe, fail it or are ignored.
func TestHealthVerdicts(t *testing.T) {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	trickle := func(w http.ResponseWriter, r *http.Request) { // As in Marathon, only the status counts.
		for r.Context().Err() == nil {
			_, _ = w.Write([]byte("."))
			w.(http.Flusher).Flush()
			time.Sleep(20 * time.Millisecond)
		}
	}
	// Nothing listens on port 1 (tcpmux).
	refused := machine.Probe{Protocol: "TCP", Host: "127.0.0.1", Port: 1, TimeoutMs: patience}
	slow := target(t, trickle)
	silent := target(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	silent.TimeoutMs = 100
	refusedHTTP := refused
	refusedHTTP.Protocol = "HTTP"
	notTLS := target(t, status(200))
	notTLS.Protocol = "HTTPS"
	closed := target(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	tcp := target(t, status(200))
	tcp.Protocol = "TCP"
	for name, c := range map[string]struct {
		probe machine.Probe
		want  machine.ProbeOutcome
		cause string
	}{
		"200":       {target(t, status(200)), machine.ProbeHealthy, ""},
		"302":       {target(t, status(302)), machine.ProbeHealthy, ""},
		"404":       {target(t, status(404)), machine.ProbeFailed, "404 Not Found"},
		"500":       {target(t, status(500)), machine.ProbeFailed, "500 Internal Server Error"},
		"trickle":   {slow, machine.ProbeHealthy, ""},
		"silent":    {silent, machine.ProbeFailed, "deadline exceeded"},
		"no server": {refusedHTTP, machine.ProbeFailed, "refused"},
		"not TLS":   {notTLS, machine.ProbeFailed, "HTTPS"},
		"closed":    {closed, machine.ProbeFailed, "EOF"},
		"tcp":       {tcp, machine.ProbeHealthy, ""},
		"refused":   {refused, machine.ProbeFailed, "ConnectException"},
		"no host": {machine.Probe{Protocol: "HTTP", Port: 1, TimeoutMs: patience}, machine.ProbeUnanswered,
			"effective IP address"},
		"no port": {machine.Probe{Protocol: "HTTP", Host: "127.0.0.1", TimeoutMs: patience}, machine.ProbeUnanswered,
			"effectivePort"},
	} {
		t.Run(name, func(t *testing.T) {
			p, ch := start(t, 0)
			p.Apply([]machine.Probe{c.probe})
			got := next(t, ch).(machine.HealthReport)
			if got.Outcome != c.want || !strings.Contains(got.Cause, c.cause) {
				t.Errorf("got %+v", got)
			}
			if isRefused := c.probe.Host != "" && c.probe.Port == refused.Port; isRefused != (got.FailedAddress == "127.0.0.1:1") {
				t.Errorf("FailedAddress = %q, want the address only if the connection is refused", got.FailedAddress)
			}
		})
	}
}

// TestReadiness checks that only an expected status counts as ready, and that responses are preserved on request (D-27).
func TestReadiness(t *testing.T) {
	x := target(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(503)
		_, _ = w.Write([]byte("warming"))
	})
	x.Readiness, x.ReadyStatusCodes, x.PreserveResponse = true, []int{200}, true
	p, ch := start(t, 0)
	p.Apply([]machine.Probe{x})
	if r := next(t, ch).(machine.ReadinessReport); r.Ready || r.Status != 503 || r.Body != "warming" {
		t.Errorf("got %+v", r)
	}
	x.Port = 0
	p.Apply([]machine.Probe{x})
	for {
		r := next(t, ch).(machine.ReadinessReport)
		if r.Status == 504 {
			if r.Ready || !strings.HasPrefix(r.Body, "Marathon could not query") {
				t.Errorf("got %+v", r)
			}
			break
		}
	}
}

// TestStopEndsAProbe checks that a stopped probe produces no further results.
func TestStopEndsAProbe(t *testing.T) {
	x := target(t, func(http.ResponseWriter, *http.Request) {})
	p, ch := start(t, 0)
	p.Apply([]machine.Probe{x})
	next(t, ch)
	p.Apply([]machine.Probe{{Stop: true, Instance: "i"}})
	if p.Count() != 0 {
		t.Fatal("the probe was not removed")
	}
	other := x
	other.Instance = "other"
	for len(ch) > 0 {
		<-ch
	}
	p.Apply([]machine.Probe{other})
	// The other probe continues. The stopped probe may deliver at most one result that was already in flight.
	for went, late := 0, 0; went < 3; {
		if r := next(t, ch).(machine.HealthReport); r.Instance == "other" {
			went++
		} else if late++; late > 1 {
			t.Fatalf("verdict of a stopped probe: %+v", r)
		}
	}
}

// TestInFlightIsBounded checks that no more than 3 probes run at once when there are 3 slots.
func TestInFlightIsBounded(t *testing.T) {
	var now, most atomic.Int32
	var once sync.Once
	full := make(chan struct{}) // closed when all slots are in use
	x := target(t, func(http.ResponseWriter, *http.Request) {
		n := now.Add(1)
		for m := most.Load(); n > m && !most.CompareAndSwap(m, n); {
			m = most.Load()
		}
		if n == 3 {
			once.Do(func() { close(full) })
		}
		<-full
		time.Sleep(5 * time.Millisecond) // gives an excess probe time to arrive
		now.Add(-1)
	})
	p, ch := start(t, 3)
	var list []machine.Probe
	for n := range 30 {
		y := x
		y.Check, y.IntervalMs = n, 60000
		list = append(list, y)
	}
	p.Apply(list)
	for range 30 {
		next(t, ch)
	}
	if most.Load() != 3 {
		t.Errorf("%d probes at once, the bound is 3", most.Load())
	}
}

// TestProbeJitter checks that the second probe follows the first after a random delay between a tenth of the interval and
// the full interval. Later probes, and all readiness probes, use the exact interval (D-60).
func TestProbeJitter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 100 {
		r := &entry{Probe: machine.Probe{IntervalMs: 10_000}}
		first := r.nextInterval()
		seen[first] = true
		if first < time.Second || first > 10*time.Second || r.nextInterval() != 10*time.Second || r.nextInterval() != 10*time.Second {
			t.Fatalf("%v, then %v", first, r.nextInterval())
		}
	}
	if len(seen) < 50 {
		t.Errorf("%d different moments of 100", len(seen))
	}
	ready := &entry{Probe: machine.Probe{IntervalMs: 10_000, Readiness: true}}
	if got := ready.nextInterval(); got != 10*time.Second {
		t.Errorf("readiness: %v", got)
	}
}

// TestReadinessResponses checks the report for each response, with and without preserveLastResponse. It covers
// Marathon's cases of a task that is ready immediately, ready eventually, or fails in between.
func TestReadinessResponses(t *testing.T) {
	for name, c := range map[string]struct {
		status   int
		preserve bool
		want     machine.ReadinessReport
	}{
		"ready, kept":         {200, true, machine.ReadinessReport{Ready: true, Status: 200, Body: "word"}},
		"ready, not kept":     {201, false, machine.ReadinessReport{Ready: true}},
		"not ready, kept":     {503, true, machine.ReadinessReport{Status: 503, Body: "word", Cause: "503 Service Unavailable"}},
		"not ready, not kept": {404, false, machine.ReadinessReport{Cause: "404 Not Found"}},
	} {
		x := target(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain")
			w.WriteHeader(c.status)
			_, _ = w.Write([]byte("word"))
		})
		x.Readiness, x.ReadyStatusCodes, x.PreserveResponse, x.Name = true, []int{200, 201}, c.preserve, "gate"
		p, ch := start(t, 0)
		p.Apply([]machine.Probe{x})
		c.want.Instance, c.want.Task, c.want.Name = x.Instance, x.Task, "gate"
		if got := next(t, ch).(machine.ReadinessReport); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
	t.Run("an error, then not ready, then ready", func(t *testing.T) {
		var asked atomic.Int32
		x := target(t, func(w http.ResponseWriter, _ *http.Request) {
			switch asked.Add(1) {
			case 1:
				panic(http.ErrAbortHandler)
			case 2:
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
		x.Readiness, x.ReadyStatusCodes, x.PreserveResponse = true, []int{200}, true
		p, ch := start(t, 0)
		p.Apply([]machine.Probe{x})
		for n, want := range []machine.ReadinessReport{{Status: 504}, {Status: 503}, {Ready: true, Status: 200}} {
			if got := next(t, ch).(machine.ReadinessReport); got.Ready != want.Ready || got.Status != want.Status {
				t.Errorf("readiness report %d = %+v, want the readiness and status of the case", n, got)
			}
		}
	})
}

// TestIPv6 checks that IPv6 addresses can be probed.
func TestIPv6(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skipf("this machine has no IPv6: %v", err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Host, "[::1]:") || r.URL.Path != "/health" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	for _, protocol := range []string{"HTTP", "TCP"} {
		p, ch := start(t, 0)
		p.Apply([]machine.Probe{{Instance: "i", Task: "t", Protocol: protocol, Host: "::1",
			Port: l.Addr().(*net.TCPAddr).Port, Path: "health", IntervalMs: 1000, TimeoutMs: patience}})
		if got := next(t, ch).(machine.HealthReport); got.Outcome != machine.ProbeHealthy {
			t.Errorf("%s: health report = %+v, want ProbeHealthy", protocol, got)
		}
	}
}

// TestHTTPS checks that a task's certificate and host name are not verified.
func TestHTTPS(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(s.Close)
	u, _ := url.Parse(s.URL)
	port, _ := strconv.Atoi(u.Port())
	p, ch := start(t, 0)
	p.Apply([]machine.Probe{{Instance: "i", Task: "t", Protocol: "HTTPS", Host: u.Hostname(), Port: port,
		IntervalMs: 1000, TimeoutMs: patience}})
	if got := next(t, ch).(machine.HealthReport); got.Outcome != machine.ProbeHealthy {
		t.Errorf("health report = %+v, want ProbeHealthy", got)
	}
}

// hangingProbes returns probes of an app whose requests are never answered. Each request is announced on arrived.
func hangingProbes(t *testing.T, app core.PathID, count int, arrived chan<- struct{}) []machine.Probe {
	x := target(t, func(_ http.ResponseWriter, r *http.Request) {
		select {
		case arrived <- struct{}{}:
		default:
		}
		<-r.Context().Done()
	})
	x.Instance, x.TimeoutMs = core.NewInstanceID(app, "0ab6b7c1-9a3b-11ea-8d8e-000000000001"), 24*3600*1000
	list := make([]machine.Probe, count)
	for n := range list {
		list[n], list[n].Check = x, n
	}
	return list
}

func TestHangingProbesDoNotStarveOtherApps(t *testing.T) {
	const slots = 8
	for _, app := range []core.PathID{"/other-team/web", "/team/web"} {
		arrived := make(chan struct{}, slots)
		hanging := hangingProbes(t, "/team/deaf", 50, arrived)
		healthy := target(t, func(http.ResponseWriter, *http.Request) {})
		healthy.Instance = core.NewInstanceID(app, "0ab6b7c1-9a3b-11ea-8d8e-000000000002")
		p, results := start(t, slots)
		p.Apply(hanging)
		for range slots {
			<-arrived
		}
		p.Apply([]machine.Probe{healthy})
		// A preempted probe must not be reported as a failure, so the first result is that of the healthy app.
		if got := next(t, results).(machine.HealthReport); got.Instance != healthy.Instance ||
			got.Outcome != machine.ProbeHealthy {
			t.Errorf("first result = %+v, want a healthy result of %s", got, app)
		}
	}
}

func TestStoppedProbeFreesItsSlot(t *testing.T) {
	arrived := make(chan struct{}, 1)
	hanging := hangingProbes(t, "/deaf", 1, arrived)
	healthy := target(t, func(http.ResponseWriter, *http.Request) {})
	p, results := start(t, 1)
	p.Apply(hanging)
	<-arrived
	hanging[0].Stop = true
	p.Apply(append(hanging, healthy))
	if got := next(t, results).(machine.HealthReport); got.Instance != healthy.Instance {
		t.Errorf("first result = %+v, want that of %s", got, healthy.Instance)
	}
}
