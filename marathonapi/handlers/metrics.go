package handlers

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/types"
)

// httpStats records the count, size and duration of HTTP requests and responses.
type httpStats struct {
	active   atomic.Int64
	registry *metrics.Registry
}

var statusMeters = [6]string{
	1: "http.responses.1xx.rate.meter",
	2: "http.responses.2xx.rate.meter",
	3: "http.responses.3xx.rate.meter",
	4: "http.responses.4xx.rate.meter",
	5: "http.responses.5xx.rate.meter",
}

// methodTimers maps an HTTP method to the name of its timer metric. Unlisted methods share one timer.
var methodTimers = map[string]string{}

func init() {
	for _, m := range []string{"GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"} {
		methodTimers[m] = "http.requests." + strings.ToLower(m) + ".duration.timer.seconds"
	}
}

func (h *httpStats) middleware(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		h.active.Add(1)
		defer h.active.Add(-1)

		start := time.Now()
		err := next(c)
		if err != nil {
			c.Error(err)
		}
		h.record(c, time.Since(start))
		return nil
	}
}

func (h *httpStats) record(c echo.Context, elapsed time.Duration) {
	if n := c.Response().Status / 100; n > 0 && n < len(statusMeters) {
		h.registry.Mark(statusMeters[n])
	}

	size := int(c.Response().Size)
	if isEventsPath(c.Request().URL.Path) {
		h.registry.Count("http.responses.event-stream.size.counter.bytes", size)
	}
	if types.IsStreamPath(c.Request().URL.Path) {
		return // the lifetime of a stream would distort the request durations
	}

	name := "http.responses.size.counter.bytes"
	if c.Response().Header().Get("Content-Encoding") == "gzip" {
		name = "http.responses.size.gzipped.counter.bytes"
	}
	h.registry.Count(name, size)
	h.registry.Count("http.requests.size.counter.bytes", int(max(c.Request().ContentLength, 0)))

	h.registry.Time("http.requests.duration.timer.seconds", elapsed)
	timer := methodTimers[c.Request().Method]
	if timer == "" {
		timer = "http.requests.other.duration.timer.seconds"
	}
	h.registry.Time(timer, elapsed)
}

// podCounter counts the pods once for each version of the tree, because counting visits every app.
type podCounter struct {
	mu          sync.Mutex
	count       int // in the tree that term and treeVersion identify
	term        int64
	treeVersion core.Timestamp
}

func (c *podCounter) countIn(snap *state.Snapshot) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term == snap.Term && c.treeVersion == snap.TreeVersion() {
		return c.count
	}

	c.count, c.term, c.treeVersion = 0, snap.Term, snap.TreeVersion()
	for spec := range snap.SpecsBelow(core.Root) {
		if spec.IsPod() {
			c.count++
		}
	}
	return c.count
}

// setGauges registers the functions that compute the gauge metrics for the API and for the scheduler's state.
func (s *Server) setGauges() {
	registry := s.stats.registry
	var pods podCounter

	registry.SetGauge("apps.active.gauge", func() float64 {
		snap := s.loop.Snapshot()
		return float64(snap.SpecCount() - pods.countIn(snap))
	})
	registry.SetGauge("pods.active.gauge", func() float64 { return float64(pods.countIn(s.loop.Snapshot())) })
	registry.SetGauge("groups.active.gauge", func() float64 { return float64(s.loop.Snapshot().GroupCount()) })
	registry.SetGauge("deployments.active.gauge", func() float64 { return float64(s.loop.Snapshot().DeploymentCount()) })
	registry.SetGauge("instances.running.gauge", func() float64 {
		_, running := s.loop.Snapshot().Totals()
		return float64(running)
	})
	registry.SetGauge("instances.staged.gauge", func() float64 {
		staged, _ := s.loop.Snapshot().Totals()
		return float64(staged)
	})
	registry.SetGauge("stadion.instances.waiting.gauge", func() float64 { return float64(s.loop.Snapshot().WaitingCount()) })
	registry.SetGauge("stadion.instances.outdated.gauge", func() float64 { return float64(s.loop.Snapshot().OutdatedTotal()) })
	registry.SetGauge("stadion.safe-mode.gauge", func() float64 {
		if len(s.loop.Snapshot().SafeModes()) > 0 {
			return 1
		}
		return 0
	})

	for name, value := range map[string]func(state.Gauges) int{
		"instances.launch-overdue.gauge":         func(g state.Gauges) int { return g.Overdue },
		"instances.inflight-kills.gauge":         func(g state.Gauges) int { return g.Kills },
		"instances.inflight-kill-attempts.gauge": func(g state.Gauges) int { return g.KillAttempts },
		"stadion.volumes.orphaned.gauge":         func(g state.Gauges) int { return g.OrphanedVolumes },
		"stadion.instances.stranded.gauge":       func(g state.Gauges) int { return g.Stranded },
		"stadion.queue.specs.gauge":              func(g state.Gauges) int { return g.Ready },
		"debug.offer-matcher.queue.size.gauge":   func(g state.Gauges) int { return g.HeldOffers },
		"debug.offer-matcher.tokens.gauge":       func(g state.Gauges) int { return g.Tokens },
	} {
		registry.SetGauge(name, func() float64 { return float64(value(s.loop.Snapshot().Gauges())) })
	}

	for name, value := range map[string]func(state.JobTotals) int{
		"jobs.active.gauge":          func(t state.JobTotals) int { return t.Active },
		"stadion.jobs.defined.gauge": func(t state.JobTotals) int { return t.Jobs },
		"stadion.jobs.waiting.gauge": func(t state.JobTotals) int { return t.Waiting },
		"stadion.jobs.history.gauge": func(t state.JobTotals) int { return t.History },
	} {
		registry.SetGauge(name, func() float64 { return float64(value(s.loop.Snapshot().JobTotals())) })
	}

	registry.SetGauge("uptime.gauge.seconds", func() float64 {
		return s.now().Sub(s.started).Truncate(time.Millisecond).Seconds()
	})
	registry.SetGauge("http.requests.active.gauge", func() float64 { return float64(s.stats.active.Load()) })
	registry.SetGauge("http.event-streams.active.gauge", func() float64 { return float64(s.eventHub.Count()) })
}

// metricsJSON handles GET /metrics. The response has the layout of Marathon's metrics reporter, which consists of a
// version field and one map for each of the five metric types.
func (s *Server) metricsJSON(r *request) error {
	all := s.stats.registry.JSON()
	version, _ := versionFor(r.Request(), r.snap) // handleTranslated has already rejected an invalid header.
	if version.Before(core.Compat1_8) {
		s.stats.registry.AddLegacyGauges(all)
	}
	return r.respond(http.StatusOK, all)
}

func (s *Server) metricsPrometheus(r *request) error {
	if s.cfg.NoPrometheus {
		return notFoundDirect("Prometheus reporter is disabled")
	}
	r.Response().Header().Set("Content-Type", metrics.TextFormat)
	if err := s.stats.registry.WritePrometheus(r.Response()); err != nil {
		return err
	}
	return s.stats.registry.WriteSeries(r.Response(), func(out *metrics.Series) { s.collectSeries(r, out) })
}

// collectSeries adds the series that are computed for each scrape.
func (s *Server) collectSeries(r *request, out *metrics.Series) {
	if s.lastInstallation != nil {
		s.overviewService().CollectInstallation(out)
	}

	// A former leader still has the last snapshot of its term, which would contradict the new leader's series.
	if s.leader.Leading() {
		s.overviewService().CollectApps(r.caller(), out)
		overview.CollectJobs(r.caller(), out)
	}
}
