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
	// These constants equal the gateway's.
	simulatedReportMs = 500
	simulatedWarmUpMs = 2500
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
	name      string
	errors    errorModel
	instances []simulatedInstance
	rate      float64
	seconds   int
	gateways  int
	lossRate  float64 // fraction of the reports that are lost
	maxLateMs int     // longest delay of a report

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

var (
	canaryOfATenth = instancesOf(9, 0)
	staggered      = instancesOf(4, 0, 2000, 4000, 6000)
	growingShare   = []simulatedInstance{{from: -1e6}, {from: -1e6, until: 5000}, {from: -1e6, until: 5000}, {from: -1e6, until: 5000},
		{isCandidate: true}, {isCandidate: true, from: 5000}, {isCandidate: true, from: 5000}, {isCandidate: true, from: 5000}}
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
	{name: "no comparison, all fail", errors: steadyErrors(1, 0.001), instances: stopsFirst},

	{name: "bad, all fail", errors: steadyErrors(1, 0.001), minCaught: 0.999, withinMs: 4500},
	{name: "bad, all fail, 5% in the stable version", errors: steadyErrors(1, 0.05), minCaught: 0.99, withinMs: 4500},
	{name: "bad, all fail, ten gateways", errors: steadyErrors(1, 0.001), gateways: 10, minCaught: 0.99, withinMs: 4500},
	{name: "bad canary of a quarter, all fail", errors: steadyErrors(1, 0.001), instances: instancesOf(3, 0), minCaught: 0.99,
		withinMs: 4500},
	{name: "bad, all fail, late and lost reports", errors: steadyErrors(1, 0.001), gateways: 3, lossRate: 0.2, maxLateMs: 3000,
		minCaught: 0.99},
	{name: "bad, all fail, little traffic", errors: steadyErrors(1, 0.001), rate: 2, minCaught: 0.75},
	{name: "bad, 20% fail", errors: steadyErrors(0.2, 0.001), minCaught: 0.95},
	{name: "bad canary, 5% fail", errors: steadyErrors(0.05, 0.001), instances: canaryOfATenth, seconds: 300, minCaught: 0.95},
}

// simulatedReport holds the responses that one gateway reports at once, by instance.
type simulatedReport struct {
	arrivesAt int
	responses []core.InstanceResponses
}

// generateReports sends requests at random times to random gateways, each of which takes the instances in turn.
func (k *simulatedRelease) generateReports(rnd *rand.Rand) (reports []simulatedReport) {
	const startMs = -2000
	for range k.gateways {
		meanGapMs := 1000 * float64(k.gateways) / k.rate
		requestAt := startMs + meanGapMs*rnd.ExpFloat64()
		turn := rnd.IntN(len(k.instances))

		for sampledAt := startMs + rnd.IntN(simulatedReportMs); sampledAt < 1000*k.seconds; sampledAt += simulatedReportMs + rnd.IntN(20) {
			report := simulatedReport{sampledAt + rnd.IntN(k.maxLateMs+1), make([]core.InstanceResponses, len(k.instances))}
			for ; requestAt < float64(sampledAt); requestAt += meanGapMs * rnd.ExpFloat64() {
				turn = k.serve(rnd, int(requestAt), turn, report.responses)
			}
			if rnd.Float64() >= k.lossRate {
				reports = append(reports, report)
			}
		}
	}

	slices.SortStableFunc(reports, func(a, b simulatedReport) int { return cmp.Compare(a.arrivesAt, b.arrivesAt) })
	return reports
}

// serve counts the response of the first instance in the routes that follows the previous one, and returns its index.
func (k *simulatedRelease) serve(rnd *rand.Rand, ms, previous int, responses []core.InstanceResponses) int {
	for step := range k.instances {
		n := (previous + 1 + step) % len(k.instances)
		i := k.instances[n]
		hasLeft := i.until != 0 && ms >= i.until
		if ms < i.from || hasLeft {
			continue
		}

		counts := &responses[n].Warm
		if ms < i.from+simulatedWarmUpMs {
			counts = &responses[n].Cold
		}
		if rnd.Float64() < k.errors(ms, n, i) {
			counts.Failed++
		} else {
			counts.Succeeded++
		}
		return n
	}
	return previous
}

// isCaught simulates one release, and reports whether it is judged to be worse by the deadline.
func (k *simulatedRelease) isCaught(rnd *rand.Rand) bool {
	var log ResponseLog
	for _, report := range k.generateReports(rnd) {
		if report.arrivesAt > cmp.Or(k.withinMs, 1000*k.seconds) {
			break
		}

		now := core.Timestamp(1e6 + report.arrivesAt)
		for n, r := range report.responses {
			switch {
			case r == core.InstanceResponses{}:
			case k.instances[n].isCandidate:
				log.AddCandidate(now, r, string(rune('a'+n)))
			default:
				log.AddStable(now, r)
			}
		}
		if IsCandidateWorse(&log) {
			return true
		}
	}
	return false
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
