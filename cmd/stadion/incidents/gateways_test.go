package incidents

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/events"
	"stadion/marathonapi/types"
)

// These values are those of a real gateway, which only reports slightly more often.
const (
	reportInterval       = 2500 * time.Millisecond
	trafficInterval      = 5 * time.Second
	releaseInterval      = 500 * time.Millisecond
	warmUpTime           = 2500 * time.Millisecond
	quickTime            = 500 * time.Millisecond
	firstCertificateTime = 5 * time.Minute
)

// haproxyTimeout is marathon-lb's default for the response of a server.
const haproxyTimeout = 30 * time.Second

// gateways simulates three gateways. They count requests as package proxy does, and post their reports to the API.
type gateways struct {
	world *simulation
	row   *Row
	all   [3]*gateway

	areDead atomic.Bool

	mu          sync.Mutex
	random      *rand.Rand
	snapshot    *state.Snapshot
	routes      map[core.PathID][]target
	routedSince map[core.TaskID]time.Time
	certificate Event // the fault of the certificate, if any
	brokenAt    time.Time
	visits      visits
	hasRouted   bool      // a request has found an instance
	isHAProxy   bool      // requests are counted when they begin, and get a 504 instead of hanging; see package marathonlb
	silentUntil time.Time // the first gateway serves without reporting until then
}

type gateway struct {
	changed   chan struct{}
	startedAt time.Time
	sampledAt time.Time
	turn      map[core.PathID]int // for round robin
	running   []exchange
	finished  []exchange // since the last sample of the traffic
	begun     []target   // likewise; only for HAProxy
	responses map[target]*core.InstanceResponses
	baselines map[core.PathID]*core.LatestRequests
	receipt   types.GatewayReceipt
}

// target is an instance in the routes. A request that reaches no instance has only the app.
type target struct {
	app      core.PathID
	instance core.InstanceID
	task     core.TaskID
	version  core.Timestamp
}

type exchange struct {
	target
	Response  // the status is 0 if the app has not responded
	startedAt time.Time
	isCold    bool
}

func newGateways(world *simulation, row *Row) *gateways {
	g := &gateways{world: world, row: row, routedSince: map[core.TaskID]time.Time{}}
	g.random = rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(world.t.Name()))), *seed))
	for n := range g.all {
		g.all[n] = &gateway{changed: make(chan struct{}, 1), startedAt: time.Now(), sampledAt: time.Now(), turn: map[core.PathID]int{},
			responses: map[target]*core.InstanceResponses{}, baselines: map[core.PathID]*core.LatestRequests{}}
	}
	return g
}

// notify stands in for the event stream.
func (g *gateways) notify() {
	for _, gw := range g.all {
		select {
		case gw.changed <- struct{}{}:
		default:
		}
	}
}

func (g *gateways) breakCertificate(e Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.certificate, g.brokenAt = e, time.Now()
}

// prepare replaces the source of chance, and selects how requests are counted.
func (g *gateways) prepare(random *rand.Rand, isHAProxy bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.random, g.isHAProxy = random, isHAProxy
}

// reload loses the requests since the last sample and those in progress, which the old process of HAProxy finishes.
func (g *gateways) reload() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gw := range g.all {
		gw.running, gw.finished, gw.begun = nil, nil, nil
	}
}

func (g *gateways) silenceOne(length time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.silentUntil = time.Now().Add(length)
}

// awaitEndOfSilence drops the requests that the gateway has served meanwhile, because their reports are lost.
func (g *gateways) awaitEndOfSilence(gw *gateway) {
	g.mu.Lock()
	silence := time.Until(g.silentUntil)
	g.mu.Unlock()
	if silence <= 0 {
		return
	}

	time.Sleep(stagger("silence", silence))
	g.mu.Lock()
	defer g.mu.Unlock()
	gw.finishRequests()
	gw.takeResponses()
	gw.takeTraffic(g.isHAProxy)
}

func (g *gateways) recordVisit(app core.PathID, r Request, isHarmed bool) {
	if string(app) == g.row.Group()+"/web" && r.Path == "/" && !r.IsMalformed {
		g.visits = append(g.visits, visit{time.Now(), isHarmed})
	}
}

func (g *gateways) visitsSoFar() visits {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clip(g.visits)
}

// updateRoutes routes to the instances that pass their checks and are not being stopped. The caller must hold g.mu.
func (g *gateways) updateRoutes() {
	snap := g.world.leader.Load().loop.Snapshot()
	if snap == g.snapshot {
		return
	}

	g.snapshot, g.routes = snap, map[core.PathID][]target{}
	for spec := range snap.SpecsBelow(core.Root) {
		id := spec.SpecID()
		if !observed.HasRoutes(spec) {
			continue
		}

		var up, unhealthy []target
		for i := range snap.InstancesOf(id) {
			if i.Condition != core.Running || i.Goal != core.GoalRunning {
				continue
			}

			t := target{id, i.ID, i.Tasks[0].ID, i.Version}
			if observed.AvailabilityOf(&snap.View, i) != core.Available {
				unhealthy = append(unhealthy, t)
				continue
			}
			up = append(up, t)
			g.routedSince[t.task] = cmp.Or(g.routedSince[t.task], time.Now())
		}

		// A new leader has no results of health checks yet, and the gateways keep the routes that they had.
		if len(up) == 0 {
			up = slices.DeleteFunc(unhealthy, func(t target) bool { return g.routedSince[t.task].IsZero() })
		}
		slices.SortFunc(up, func(a, b target) int { return cmp.Compare(a.task, b.task) })
		g.routes[id] = up
	}
}

// send returns the status that the visitor will get, or 0 if there will be no response.
func (g *gateways) send(app core.PathID, r Request) int {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.updateRoutes()
	targets, isRouted := g.routes[app]
	isRejectedByBrowser := r.TLS == AtGateway && g.certificate != ""
	if !isRouted || isRejectedByBrowser || g.areDead.Load() {
		g.recordVisit(app, r, isRouted)
		return 0
	}

	gw := g.all[g.random.IntN(len(g.all))]
	x := exchange{target: target{app: app}, Response: Response{Status: http.StatusServiceUnavailable}, startedAt: time.Now()}

	// A gateway tries another instance if it cannot connect.
	for range targets {
		gw.turn[app]++
		x.target = targets[gw.turn[app]%len(targets)]
		x.Status = http.StatusBadGateway
		if g.world.mesos.connect(x.task) == machine.ProbeHealthy {
			x.Response = g.world.mesos.respond(x.task, r.Path, g.random.Float64())
			break
		}
	}

	isBad := x.Status >= http.StatusBadRequest || x.Latency > time.Second
	g.recordVisit(app, r, isBad && (x.instance == "" || x.Status == http.StatusBadGateway || g.world.mesos.hasFault(x.task)))

	switch {
	case r.IsMalformed:
		x.Response = Response{}
	case g.isHAProxy && min(x.Latency, r.Patience) >= haproxyTimeout:
		x.Response = Response{Status: http.StatusGatewayTimeout, Latency: haproxyTimeout}
	case x.Latency > r.Patience:
		x.Response = Response{Latency: r.Patience}
	}
	if g.isHAProxy {
		gw.begun = append(gw.begun, x.target)
	}

	x.isCold = time.Since(g.routedSince[x.task]) < warmUpTime
	gw.responsesOf(x.target).Sent++
	gw.running = append(gw.running, x)

	// The errors of a new app before its first instance is ready are no part of its incident.
	g.hasRouted = g.hasRouted || x.instance != ""
	if g.row.Shop.IsNew && !g.hasRouted {
		return 0
	}
	return x.Status
}

func (gw *gateway) responsesOf(t target) *core.InstanceResponses {
	if gw.responses[t] == nil {
		gw.responses[t] = &core.InstanceResponses{Instance: t.instance, Version: t.version, Backend: "web"}
	}
	return gw.responses[t]
}

// run sends the reports of one gateway.
func (g *gateways) run(ctx context.Context, n int) {
	gw, name := g.all[n], fmt.Sprint("gateway", n)
	wait := time.Duration(n+1) * 1300 * time.Millisecond // The gateways are not in step.
	time.Sleep(stagger(name, wait))

	for {
		if n == 0 {
			g.awaitEndOfSilence(gw)
		}
		if g.areDead.Load() {
			return
		}

		body, _ := json.Marshal(g.buildReport(n))
		request := newRequest(http.MethodPost, types.GatewaysPath, body)
		request.Header.Set("Content-Type", "application/json")
		response := httptest.NewRecorder()
		g.world.ServeHTTP(response, request)

		gw.receipt = types.GatewayReceipt{}
		if err := json.Unmarshal(response.Body.Bytes(), &gw.receipt); err != nil || response.Code == http.StatusUnprocessableEntity {
			g.world.t.Errorf("the leader has rejected a report: %s", response.Body)
		}

		wait = min(reportInterval, trafficInterval-time.Since(gw.sampledAt))
		if len(gw.receipt.Releasing) > 0 {
			wait = min(wait, releaseInterval)
		}
		select {
		case <-time.After(stagger(name, wait)):
		case <-gw.changed:
			time.Sleep(stagger(name, 50*time.Millisecond))
		case <-ctx.Done():
			return
		}
	}
}

func (g *gateways) buildReport(n int) any {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.updateRoutes()
	gw := g.all[n]
	lastStop := g.snapshot.Gauges().LastStop
	report := types.GatewayReport{
		ID: fmt.Sprintf("gateway%d:80", n+1), Version: "1", StartedAt: core.NewTimestamp(gw.startedAt),
		SampledAt: core.NewTimestamp(time.Now()), Applied: events.ID(g.snapshot.Term, lastStop.Batch, lastStop.Index),
		Services: &types.GatewayServices{Groups: []string{"external"}, HTTPPort: 80, HTTPSPort: 443},
	}

	gw.finishRequests()
	report.Responses = gw.takeResponses()
	if time.Since(gw.sampledAt) >= trafficInterval || gw.receipt.Expected == "" {
		report.Traffic = gw.takeTraffic(g.isHAProxy)
	}

	if report.Traffic != nil || gw.receipt.NeedsURLs {
		scheme := "http://"
		if g.row.Shop.TLS != "" {
			scheme = "https://"
		}
		report.URLs = map[core.PathID][]string{}
		for app := range g.routes {
			report.URLs[app] = []string{scheme + Host(string(app))}
		}
	}
	return g.withCertificates(report)
}

// problem has the encoding of a gateway's problem. The test defines it, so that it also compiles against servers that ignore problems.
type problem struct {
	App        string `json:"app,omitempty"`
	Message    string `json:"message"`
	IsOutage   bool   `json:"outage,omitempty"`
	IsExpected bool   `json:"expected,omitempty"`
}

// withCertificates adds what a gateway knows about its certificate. Only the test of the binary shows that a gateway finds it out.
func (g *gateways) withCertificates(report types.GatewayReport) any {
	const file = "/etc/ssl/shop.pem"
	app := g.row.Group() + "/web"
	outage := problem{App: app, IsOutage: true, Message: "Browsers reject " + Host(app) + ", because "}

	var problems []problem
	switch g.certificate {
	case KeyIsWrong:
		outage.Message += "its certificate does not load. Correct the certificate's file."
		problems = []problem{{Message: "Cannot load the certificate " + file + ": private key does not match public key."}, outage}
	case CertificateIsOther:
		outage.Message += "no certificate covers that host. Add its certificate to --ssl_certs."
		outage.IsExpected = time.Since(g.brokenAt) < firstCertificateTime
		problems = []problem{outage}
	case CertificateExpires:
		outage.Message += "the certificate " + file + " has expired. Renew it."
		problems = []problem{outage}
		report.ExpiringCertificate = &types.GatewayCertificate{Source: file, ExpiresAt: core.NewTimestamp(g.brokenAt)}
	}

	return struct {
		types.GatewayReport
		Problems []problem `json:"problems,omitempty"`
	}{report, problems}
}

// finishRequests counts the results of the requests that have finished.
func (gw *gateway) finishRequests() {
	gw.running = slices.DeleteFunc(gw.running, func(x exchange) bool {
		if time.Since(x.startedAt) < x.Latency {
			return false
		}
		gw.finished = append(gw.finished, x)

		r := gw.responsesOf(x.target)
		counts := &r.Warm
		if x.isCold {
			counts = &r.Cold
		}

		// Where versions are compared, a visitor who has tired of waiting counts as a failure.
		result := x.requests()
		if x.Status == 0 && x.Latency >= quickTime {
			result.Failed = 1
		}
		*counts = counts.Plus(result.Responses)
		r.Rejected += result.Rejected
		return true
	})
}

func (x exchange) requests() core.Requests {
	r := core.Requests{Sent: 1}
	switch {
	case x.Status >= http.StatusInternalServerError:
		r.Failed = 1
	case x.Status >= http.StatusBadRequest:
		r.Succeeded, r.Rejected = 1, 1
	case x.Status != 0:
		r.Succeeded = 1
	}
	return r
}

// takeResponses returns the responses of the apps that have a release. Those of the other apps become their baseline.
func (gw *gateway) takeResponses() map[core.PathID][]core.InstanceResponses {
	taken := map[core.PathID][]core.InstanceResponses{}
	for t, r := range gw.responses {
		if gw.baselines[t.app] == nil {
			gw.baselines[t.app] = &core.LatestRequests{}
		}

		switch {
		case t.instance == "":
		case slices.Contains(gw.receipt.Releasing, t.app):
			r.BeforeRelease = gw.baselines[t.app].Sum()
			taken[t.app] = append(taken[t.app], *r)
		default:
			gw.baselines[t.app].Add(r.Judged(), core.BaselineRequests)
		}
	}

	clear(gw.responses)
	return taken
}

// takeTraffic returns the traffic since the last call.
func (gw *gateway) takeTraffic(isHAProxy bool) map[core.PathID][]types.VersionTraffic {
	seconds := time.Since(gw.sampledAt).Seconds()
	sums := map[target]types.VersionTraffic{}
	for _, x := range gw.finished {
		one := types.VersionTraffic{Requests: x.requests(), RequestsPerSecond: 1 / seconds, MeanLatencyMs: x.Latency.Seconds() * 1000}
		one.ErrorsPerSecond = float64(one.Requests.Failed) / seconds
		if x.Status == http.StatusServiceUnavailable && x.RetryAfter >= time.Minute {
			one.Maintenance = 1
		}
		for n, bound := range types.SlowBounds {
			if x.Latency > bound {
				one.Slow[n] = 1
			}
		}

		// HAProxy has counted the request at its beginning, and knows the latency only of the server's responses.
		if isHAProxy {
			one.Requests.Sent = 0
			if x.Status == 0 || x.Status == http.StatusGatewayTimeout {
				one.Slow, one.MeanLatencyMs = types.SlowRequests{}, 0
			}
		}

		sum := sums[x.target]
		sum.Add(one)
		sums[x.target] = sum
	}
	for _, t := range gw.begun {
		sum := sums[t]
		sum.Requests.Sent++
		sums[t] = sum
	}
	gw.finished, gw.begun, gw.sampledAt = gw.finished[:0], gw.begun[:0], time.Now()

	traffic := map[core.PathID][]types.VersionTraffic{}
	for t, sum := range sums {
		n := slices.IndexFunc(traffic[t.app], func(v types.VersionTraffic) bool { return v.Version == t.version })
		if n < 0 {
			n = len(traffic[t.app])
			traffic[t.app] = append(traffic[t.app], types.VersionTraffic{Version: t.version})
		}

		version := &traffic[t.app][n]
		version.Add(sum)
		if t.instance != "" {
			version.Instances = append(version.Instances, types.InstanceTraffic{Instance: t.instance, Requests: sum.Requests,
				MeanLatencyMs: sum.MeanLatencyMs, Slow: sum.Slow, Maintenance: sum.Maintenance})
		}
	}
	return traffic
}
