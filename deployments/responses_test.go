package deployments

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"stadion/core"
)

const (
	simulatedReleases = 2000
	// simulatedStartMs is the start of the release. The first instance of the candidate enters the routes at 0.
	simulatedStartMs = -2000
	// simulatedBaselineMs is the time that core.BaselineRequests take at the default rate.
	simulatedBaselineMs = 10000
	// These constants equal the gateway's.
	simulatedLongRequestMs = 30000
	simulatedReportMs      = 500
	simulatedWarmUpMs      = 2500
)

// simulatedInstance runs on an agent of its own. It is in the routes from one time until another, in milliseconds.
type simulatedInstance struct {
	isCandidate bool
	from, until int // until is 0 if the instance stays
}

// errorModel returns the probability that an instance fails a request at a time.
type errorModel func(ms, instance int, i simulatedInstance) float64

// simulatedRelease describes one kind of release. Zero values select 20 requests per second for 10 seconds, one gateway, and two
// instances of each version. The last two seconds before the candidate starts are simulated too.
type simulatedRelease struct {
	name       string
	errors     errorModel
	instances  []simulatedInstance
	rate       float64
	seconds    int
	gateways   int
	lossRate   float64 // fraction of the reports that are lost
	maxLateMs  int     // longest delay of a report
	isSwitched bool    // the canary weight is 100, so the stable instances are idle once they have left the routes
	hasNoPast  bool    // the app had no requests before the release
	alternates bool    // every second request fails in both versions
	// durationMs returns the time after which a request ends. If it is nil, requests take no time.
	durationMs func(rnd *rand.Rand, i simulatedInstance, fails bool) int

	minCaught float64 // 0 for a good release
	withinMs  int     // time in which a bad release must be caught; 0 for its whole duration
}

// instancesOf returns stable instances, and a candidate for each start time.
func instancesOf(stable int, starts ...int) []simulatedInstance {
	instances := slices.Repeat([]simulatedInstance{{from: -1e6}}, stable)
	for _, start := range starts {
		instances = append(instances, simulatedInstance{isCandidate: true, from: start})
	}
	return instances
}

func steadyErrors(candidate, stable float64) errorModel {
	return func(_, _ int, i simulatedInstance) float64 {
		if i.isCandidate {
			return candidate
		}
		return stable
	}
}

// errorsWhile returns a model in which the matching requests fail with one probability, and all others with another.
func errorsWhile(matches func(ms, instance int, i simulatedInstance) bool, failing, background float64) errorModel {
	return func(ms, instance int, i simulatedInstance) float64 {
		if matches(ms, instance, i) {
			return failing
		}
		return background
	}
}

func sharedOutage(from, until int) errorModel {
	return errorsWhile(func(ms, _ int, _ simulatedInstance) bool { return from <= ms && ms < until }, 0.9, 0.001)
}

func coldStart(durationMs int, background float64) errorModel {
	return errorsWhile(func(ms, _ int, i simulatedInstance) bool { return i.isCandidate && ms < i.from+durationMs }, 1, background)
}

func candidateBurst(from, until int, background float64) errorModel {
	return errorsWhile(func(ms, _ int, i simulatedInstance) bool { return i.isCandidate && from <= ms && ms < until }, 1, background)
}

// longPolls lets successes take about 20 seconds. Failures are polls that their clients abandon after 2 seconds.
func longPolls(rnd *rand.Rand, _ simulatedInstance, fails bool) int {
	if fails {
		return 2000
	}
	return 15000 + rnd.IntN(10000)
}

// takes returns durations that depend only on the version.
func takes(candidateMs, stableMs int) func(*rand.Rand, simulatedInstance, bool) int {
	return func(_ *rand.Rand, i simulatedInstance, _ bool) int {
		if i.isCandidate {
			return candidateMs
		}
		return stableMs
	}
}

var (
	canaryOfATenth = instancesOf(9, 0)
	staggered      = instancesOf(4, 0, 2000, 4000, 6000)
	growingShare   = []simulatedInstance{{from: -1e6}, {from: -1e6, until: 5000}, {from: -1e6, until: 5000}, {from: -1e6, until: 5000},
		{isCandidate: true}, {isCandidate: true, from: 5000}, {isCandidate: true, from: 5000}, {isCandidate: true, from: 5000}}
	switched   = []simulatedInstance{{from: -1e6, until: -1}, {from: -1e6, until: -1}, {isCandidate: true}, {isCandidate: true}}
	stopsFirst = []simulatedInstance{{from: -1e6, until: -100}, {isCandidate: true}}
)

var simulatedKinds = []simulatedRelease{
	{name: "good, 0.1% errors", errors: steadyErrors(0.001, 0.001)},
	{name: "good, 5% errors in both", errors: steadyErrors(0.05, 0.05)},
	{name: "good, 50% errors in both", errors: steadyErrors(0.5, 0.5)},
	{name: "good, 20% errors in both, little traffic", errors: steadyErrors(0.2, 0.2), rate: 2},
	{name: "good canary, 5% in both", errors: steadyErrors(0.05, 0.05), instances: canaryOfATenth, seconds: 300},
	{name: "fix, from 60% to 10%", errors: steadyErrors(0.1, 0.6)},
	{name: "good, one more error in 200, much traffic", errors: steadyErrors(0.006, 0.001), rate: 200},
	{name: "good, shared outage", errors: sharedOutage(4000, 8000)},
	{name: "good, shared outage from the start", errors: sharedOutage(0, 10000)},
	{name: "good, shared outage while the share grows", errors: sharedOutage(5000, 15000), instances: growingShare, seconds: 15},
	{name: "good, shared outage, late and lost reports", errors: sharedOutage(5000, 15000), instances: growingShare, seconds: 15,
		gateways: 3, lossRate: 0.2, maxLateMs: 3000},
	{name: "good, but all fail for 1 s", errors: coldStart(1000, 0.001)},
	{name: "good, but all fail for 1 s, 5% in both", errors: coldStart(1000, 0.05)},
	{name: "good, but each instance fails for 2 s", errors: coldStart(2000, 0.001), instances: staggered, seconds: 16},
	{name: "good, but all fail for 1 s later", errors: candidateBurst(4300, 5300, 0.001), gateways: 3},
	{name: "good, but all fail for 1 s later, much traffic", errors: candidateBurst(4300, 5300, 0.001), gateways: 3, rate: 200},
	{name: "good, but all fail for 1 s later, 5% in both", errors: candidateBurst(4300, 5300, 0.05)},
	{name: "good, one broken agent", errors: errorsWhile(func(_, n int, _ simulatedInstance) bool { return n == 2 }, 1, 0.001)},
	{name: "good, one of two URLs fails in both", errors: steadyErrors(0, 0), alternates: true, instances: instancesOf(1, 0), rate: 4},
	{name: "good, long polls", errors: steadyErrors(0.3, 0.3), durationMs: longPolls, seconds: 70},
	{name: "good, long polls while the share grows", errors: steadyErrors(0.3, 0.3), durationMs: longPolls, instances: growingShare,
		seconds: 70},
	{name: "good, slow by design", errors: steadyErrors(0.01, 0.01), durationMs: takes(15000, 15000), seconds: 70},
	{name: "good, slower than before", errors: steadyErrors(0.001, 0.001), durationMs: takes(8000, 0), seconds: 70},
	{name: "good, longer polls than before", errors: steadyErrors(0, 0), durationMs: takes(35000, 25000), seconds: 70, rate: 2},
	{name: "good, streams of two minutes", errors: steadyErrors(0, 0), durationMs: takes(120000, 120000), seconds: 90, rate: 2},
	{name: "good, long shared outage", seconds: 80,
		errors: errorsWhile(func(ms, _ int, _ simulatedInstance) bool { return 0 <= ms && ms < 70000 }, 1, 0)},
	{name: "good, weight 100, 5% in both", errors: steadyErrors(0.05, 0.05), instances: switched, isSwitched: true, seconds: 120},
	{name: "good, weight 100, 50% in both", errors: steadyErrors(0.5, 0.5), instances: switched, isSwitched: true, seconds: 120},
	{name: "good, weight 100, cold start", errors: coldStart(2000, 0.001), instances: switched, isSwitched: true},
	{name: "good, weight 100, long polls", errors: steadyErrors(0.3, 0.3), durationMs: longPolls, instances: switched, isSwitched: true,
		seconds: 70},
	{name: "good, weight 100, one of two URLs fails, no past", errors: steadyErrors(0, 0), alternates: true, instances: switched[2:],
		isSwitched: true, hasNoPast: true},
	{name: "no comparison, all fail", errors: steadyErrors(1, 0.001), instances: stopsFirst},

	{name: "bad, all fail", errors: steadyErrors(1, 0.001), minCaught: 0.999, withinMs: 4500},
	{name: "bad, all fail, 5% in the stable version", errors: steadyErrors(1, 0.05), minCaught: 0.99, withinMs: 4500},
	{name: "bad, all fail, ten gateways", errors: steadyErrors(1, 0.001), gateways: 10, minCaught: 0.99, withinMs: 4500},
	{name: "bad canary of a quarter, all fail", errors: steadyErrors(1, 0.001), instances: instancesOf(3, 0), minCaught: 0.99,
		withinMs: 4500},
	{name: "bad, all fail, late and lost reports", errors: steadyErrors(1, 0.001), gateways: 3, lossRate: 0.2, maxLateMs: 3000,
		minCaught: 0.99},
	{name: "bad, all fail, little traffic", errors: steadyErrors(1, 0.001), rate: 2, minCaught: 0.99},
	{name: "bad, all fail, one request per second", errors: steadyErrors(1, 0.001), rate: 1, seconds: 70, minCaught: 0.99,
		withinMs: 70000},
	{name: "bad, weight 100", errors: steadyErrors(1, 0.001), instances: switched, isSwitched: true, minCaught: 0.999, withinMs: 4500},
	{name: "bad, weight 100, no past", errors: steadyErrors(1, 0), instances: switched[2:], isSwitched: true, hasNoPast: true,
		minCaught: 0.99, withinMs: 4500},
	{name: "bad, weight 100, 20% fail", errors: steadyErrors(0.2, 0.001), instances: switched, isSwitched: true, minCaught: 0.95},
	{name: "bad, hangs until clients leave", errors: steadyErrors(1, 0.001), durationMs: takes(3000, 0), minCaught: 0.999,
		withinMs: 10000},
	{name: "bad, hangs forever", errors: steadyErrors(1, 0.001), durationMs: takes(1e6, 0), seconds: 65, minCaught: 0.999,
		withinMs: 65000},
	{name: "bad, all fail after the stable version has stopped", errors: steadyErrors(1, 0.001), instances: stopsFirst, seconds: 65,
		minCaught: 0.999, withinMs: 65000},
	{name: "bad, 20% fail", errors: steadyErrors(0.2, 0.001), minCaught: 0.95},
	{name: "bad canary, 5% fail", errors: steadyErrors(0.05, 0.001), instances: canaryOfATenth, seconds: 300, minCaught: 0.95},
}

// simulatedReport holds the responses that one gateway reports at once, by instance.
type simulatedReport struct {
	arrivesAt int
	responses []core.InstanceResponses
}

// simulatedGateway holds the reports of one gateway, in the order in which they are sampled.
type simulatedGateway struct {
	sampledAt                []int
	reports                  []simulatedReport
	beforeRelease, discarded core.InstanceResponses
}

// countersAt returns the counters of an instance at a time.
func (g *simulatedGateway) countersAt(ms, instance int) *core.InstanceResponses {
	if ms < simulatedStartMs-simulatedBaselineMs {
		return &g.discarded
	}
	if ms < simulatedStartMs {
		return &g.beforeRelease
	}

	if n, _ := slices.BinarySearch(g.sampledAt, ms+1); n < len(g.reports) {
		return &g.reports[n].responses[instance]
	}
	return &g.discarded
}

// pastMs returns how long the traffic has lasted when the release begins.
func (k *simulatedRelease) pastMs(rnd *rand.Rand) int {
	switch {
	case k.hasNoPast:
		return 0
	case k.durationMs != nil:
		return k.durationMs(rnd, simulatedInstance{}, false) + 2*simulatedBaselineMs
	case k.isSwitched:
		return simulatedBaselineMs
	}
	return 500 // The stable version keeps serving, so its past hardly matters.
}

// generateReports sends requests at random times to random gateways.
func (k *simulatedRelease) generateReports(rnd *rand.Rand) (reports []simulatedReport) {
	for range k.gateways {
		var g simulatedGateway
		for at := simulatedStartMs + rnd.IntN(simulatedReportMs); at < 1000*k.seconds; at += simulatedReportMs + rnd.IntN(20) {
			g.sampledAt = append(g.sampledAt, at)
			g.reports = append(g.reports, simulatedReport{at + rnd.IntN(k.maxLateMs+1), make([]core.InstanceResponses, len(k.instances))})
		}

		meanGapMs := 1000 * float64(k.gateways) / k.rate
		isSecond := false
		for at := float64(simulatedStartMs - k.pastMs(rnd)); at < float64(1000*k.seconds); at += meanGapMs * rnd.ExpFloat64() {
			isSecond = !isSecond
			k.serve(rnd, &g, int(at), k.alternates && isSecond)
		}

		for _, report := range g.reports {
			for n := range report.responses {
				report.responses[n].BeforeRelease = g.beforeRelease.Judged()
			}
			if rnd.Float64() >= k.lossRate {
				reports = append(reports, report)
			}
		}
	}

	slices.SortStableFunc(reports, func(a, b simulatedReport) int { return cmp.Compare(a.arrivesAt, b.arrivesAt) })
	return reports
}

func (i simulatedInstance) isInRoutes(ms int) bool {
	return ms >= i.from && (i.until == 0 || ms < i.until)
}

// serve sends a request to a random instance in the routes, and counts it as the gateway does.
func (k *simulatedRelease) serve(rnd *rand.Rand, g *simulatedGateway, ms int, mustFail bool) {
	if !slices.ContainsFunc(k.instances, func(i simulatedInstance) bool { return i.isInRoutes(ms) }) {
		return
	}
	n := rnd.IntN(len(k.instances))
	for !k.instances[n].isInRoutes(ms) {
		n = rnd.IntN(len(k.instances))
	}

	i := k.instances[n]
	fails := mustFail || rnd.Float64() < k.errors(ms, n, i)
	endsAt := ms
	if k.durationMs != nil {
		endsAt += k.durationMs(rnd, i, fails)
	}
	haveRoutesChanged := slices.ContainsFunc(k.instances, func(i simulatedInstance) bool {
		return i.isInRoutes(ms) != i.isInRoutes(endsAt)
	})

	g.countersAt(ms, n).Sent++
	r := g.countersAt(endsAt, n)
	counts := &r.Warm
	switch {
	case endsAt > ms+simulatedLongRequestMs && !fails:
		counts = &r.Slow
	case haveRoutesChanged:
		counts = &r.Uncompared
	case ms < i.from+simulatedWarmUpMs:
		counts = &r.Cold
	}

	if fails {
		counts.Failed++
	} else {
		counts.Succeeded++
	}
}

// isCaught simulates one release, and reports whether it fails by the deadline.
func (k *simulatedRelease) isCaught(rnd *rand.Rand) bool {
	log := ResponseLog{IsStableIdle: k.isSwitched}
	var stalls StallLog
	for _, report := range k.generateReports(rnd) {
		if report.arrivesAt > cmp.Or(k.withinMs, 1000*k.seconds) {
			break
		}

		now := core.Timestamp(1e6 + report.arrivesAt)
		for n, r := range report.responses {
			r.Instance = core.InstanceID(rune('a' + n))
			switch {
			case r.All().Count() == 0:
			case k.instances[n].isCandidate:
				log.AddCandidate(now, r, string(r.Instance))
				stalls.AddCandidate(now, r)
			default:
				log.AddStable(now, r)
				stalls.AddStable(now, r)
			}
		}
		if IsCandidateWorse(&log) || stalls.IsOverdue(now) {
			return true
		}
	}

	// A stalled release does not finish, so a bad version without a deadline has not escaped either.
	isHeld := stalls.Stalls()[core.AllInstances].IsOngoing(core.Timestamp(1e6 + 1000*k.seconds))
	return isHeld && k.minCaught > 0 && k.withinMs == 0
}

// The option -v prints the rates.
func TestJudgmentOfSimulatedReleases(t *testing.T) {
	for n, kind := range simulatedKinds {
		kind.rate = cmp.Or(kind.rate, 20)
		kind.seconds = cmp.Or(kind.seconds, 10)
		kind.gateways = cmp.Or(kind.gateways, 1)
		if kind.instances == nil {
			kind.instances = instancesOf(2, 0, 0)
		}

		runs := simulatedReleases
		if kind.seconds > 60 {
			runs /= 4
		}

		rnd := rand.New(rand.NewPCG(1, uint64(n)))
		caught := 0
		for range runs {
			if kind.isCaught(rnd) {
				caught++
			}
		}

		share := float64(caught) / float64(runs)
		t.Logf("%6.2f%% %s", 100*share, kind.name)
		if kind.minCaught == 0 && share >= 0.01 {
			t.Errorf("%s: %d of %d releases are rolled back, want under 1%%", kind.name, caught, runs)
		}
		if share < kind.minCaught {
			t.Errorf("%s: %d of %d releases are rolled back, want at least %.1f%%", kind.name, caught, runs, 100*kind.minCaught)
		}
	}
}

// A canary may wait for days. Its log stays small, and its earlier successes do not hide later errors.
func TestResponseLogIsLimited(t *testing.T) {
	var log ResponseLog
	var now core.Timestamp
	addSecond := func(candidate core.Responses) {
		now += periodMs
		log.AddStable(now, core.InstanceResponses{Warm: core.Responses{Succeeded: 10}})
		log.AddCandidate(now, core.InstanceResponses{Warm: candidate}, fmt.Sprint(now))
	}

	for range 2 * maxLoggedAgents {
		addSecond(core.Responses{Succeeded: 10})
	}
	if len(log.periods) != maxPeriods || len(log.byAgent) != maxLoggedAgents {
		t.Errorf("the log has %d periods and %d agents, want %d and %d", len(log.periods), len(log.byAgent), maxPeriods, maxLoggedAgents)
	}

	for range 10 {
		addSecond(core.Responses{Failed: 10})
	}
	if !IsCandidateWorse(&log) || !log.IsFailingMostRequests() {
		t.Error("a canary that has failed all requests for 10 seconds is not judged to be worse")
	}
}

func TestStallLogIsLimited(t *testing.T) {
	var log StallLog
	for n := range 2 * maxStallEntries {
		log.AddCandidate(1, core.InstanceResponses{Instance: "a", Backend: fmt.Sprint(n), Sent: 1})
	}

	if len(log.stable) != maxStallEntries || len(log.candidates) != maxStallEntries {
		t.Errorf("the log has %d backends and %d ports, want %d of each", len(log.stable), len(log.candidates), maxStallEntries)
	}
}
