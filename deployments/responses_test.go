package deployments

import (
	"cmp"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"stadion/core"
)

const (
	// maxSimulatedDelayMs limits the cost of a kind whose releases are prolonged. It allows at least 300 releases.
	maxSimulatedDelayMs = 300 * DoubtLimitMs
	// simulatedStartMs is the start of the release. The first instance of the candidate enters the routes at 0.
	simulatedStartMs = -2000
	// simulatedBaselineMs is the time that core.BaselineRequests take at the default rate.
	simulatedBaselineMs = 10000
	// These constants equal the gateway's.
	simulatedLongRequestMs = 30000
	simulatedReportMs      = 500
	simulatedWarmUpMs      = 2500
	simulatedPatienceMs    = 2000
	simulatedStuckAfter    = 5
	simulatedTimeoutMs     = 60000
)

// simulatedInstance runs on an agent of its own. It is in the routes from one time until another, in milliseconds.
type simulatedInstance struct {
	isCandidate bool
	from, until int // until is 0 if the instance stays
}

// errorModel returns the probability that an instance fails a request at a time.
type errorModel func(ms, instance int, i simulatedInstance) float64

// simulatedRelease describes one kind of release. Zero values select 20 requests per second for 10 seconds, one gateway, and two
// instances of each version. The last two seconds before the candidate starts are simulated too. A doubt prolongs the release.
type simulatedRelease struct {
	name          string
	errors        errorModel
	instances     []simulatedInstance
	rate          float64
	seconds       int
	gateways      int
	lossRate      float64         // fraction of the reports that are lost
	maxLateMs     int             // longest delay of a report
	isSwitched    bool            // the canary weight is 100, so the stable instances are idle once they have left the routes
	hasNoPast     bool            // the app had no requests before the release
	alternates    bool            // every second request fails in both versions
	rejections    errorModel      // the probability of a 4xx status; may be nil
	hangsAfter    int             // the number of requests after which each new instance hangs; 0 for never
	onBrokenAgent core.InstanceID // the index of the instance whose agent is at fault, if any
	// durationMs returns the time after which a request ends. If it is nil, requests take no time.
	durationMs func(rnd *rand.Rand, i simulatedInstance, fails bool) int

	minCaught  float64 // 0 for a good release
	withinMs   int     // time in which a bad release must be caught; 0 for its whole duration
	isPunctual bool    // fewer than 1% of the releases may be delayed
	maxDelayMs int     // limit of the mean delay; 0 for none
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

// pollsAndStreams lets half of the successes outlast the minimum healthy time. Failures are polls that their clients abandon.
func pollsAndStreams(rnd *rand.Rand, _ simulatedInstance, fails bool) int {
	if fails {
		return 2000
	}
	return 4000 + 8000*rnd.IntN(2)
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

// someSlowPages lets a tenth of the requests take up to 20 seconds.
func someSlowPages(rnd *rand.Rand, _ simulatedInstance, _ bool) int {
	if rnd.IntN(10) == 0 {
		return rnd.IntN(20000)
	}
	return 20
}

func failuresHang(_ *rand.Rand, _ simulatedInstance, fails bool) int {
	if fails {
		return simulatedTimeoutMs
	}
	return 0
}

// A quiet app gets one page view per second, and a monitor's request every two seconds.
const (
	quietRate  = 1.5
	quietPages = 1 / quietRate
)

var (
	noErrors       = steadyErrors(0, 0)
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
	{name: "good, one broken agent", errors: errorsWhile(func(_, n int, _ simulatedInstance) bool { return n == 2 }, 1, 0.001),
		onBrokenAgent: "2"},
	{name: "good, one of two URLs fails in both", errors: steadyErrors(0, 0), alternates: true, instances: instancesOf(1, 0), rate: 4},
	{name: "good, long polls", errors: steadyErrors(0.3, 0.3), durationMs: longPolls, seconds: 70},
	{name: "good, long polls while the share grows", errors: steadyErrors(0.3, 0.3), durationMs: longPolls, instances: growingShare,
		seconds: 70},
	{name: "good, polls and streams", errors: steadyErrors(0.25, 0.25), durationMs: pollsAndStreams, rate: 10, maxDelayMs: 250},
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
	{name: "good, stops first, cold start", errors: coldStart(8000, 0.001), instances: stopsFirst},
	{name: "good, stops first, 20% in both", errors: steadyErrors(0.2, 0.2), instances: stopsFirst},
	{name: "good, no errors", errors: noErrors, isPunctual: true},
	{name: "good, no errors, quiet", errors: noErrors, rate: quietRate, isPunctual: true},
	{name: "good, no errors, some slow pages", errors: noErrors, durationMs: someSlowPages, isPunctual: true},
	{name: "good, no errors, only slow pages", errors: noErrors, durationMs: takes(3000, 3000), isPunctual: true},
	{name: "good, 5% in both, quiet", errors: steadyErrors(0.05, 0.05), rate: quietRate},
	{name: "good, 50% in both, quiet", errors: steadyErrors(0.5, 0.5), rate: quietRate},
	{name: "good, cold start, quiet", errors: coldStart(2000, 0.001), rate: quietRate},
	{name: "good, shared outage, quiet", errors: sharedOutage(4000, 40000), rate: quietRate},
	{name: "good, 4xx for a tenth in both", errors: noErrors, rejections: steadyErrors(0.1, 0.1), isPunctual: true},
	{name: "good, 4xx for half in both, quiet", errors: noErrors, rejections: steadyErrors(0.5, 0.5), rate: quietRate},
	{name: "good, a scanner arrives", errors: noErrors, rejections: sharedOutage(2000, 40000)},
	{name: "good, removes a third of the pages", errors: noErrors, rejections: steadyErrors(0.33, 0.01)},
	{name: "good, removes a quarter of the pages, quiet", errors: noErrors, rejections: steadyErrors(0.25, 0.01), rate: quietRate},
	{name: "good, 4xx for 2 s", errors: noErrors, rejections: coldStart(2000, 0)},

	{name: "bad, all pages fail, quiet", errors: steadyErrors(quietPages, 0), rate: quietRate, minCaught: 0.95},
	{name: "bad, 20% fail, 10 requests per second", errors: steadyErrors(0.2, 0.001), rate: 10, minCaught: 0.99},
	{name: "bad, each instance hangs after 10 requests", errors: noErrors, hangsAfter: 10, rate: 10, minCaught: 0.99},
	{name: "bad, all pages hang, quiet", errors: steadyErrors(quietPages, 0), durationMs: failuresHang, rate: quietRate, minCaught: 0.95},
	{name: "bad, 20% hang", errors: steadyErrors(0.2, 0), durationMs: failuresHang, minCaught: 0.99},
	{name: "bad, 4xx for all", errors: noErrors, rejections: steadyErrors(1, 0.05), minCaught: 0.99, withinMs: 7000},
	{name: "bad, 4xx for all pages, quiet", errors: noErrors, rejections: steadyErrors(quietPages, 0), rate: quietRate, minCaught: 0.9},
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
	{name: "bad, 30% fail, 5% in the stable version", errors: steadyErrors(0.3, 0.05), rate: 10, minCaught: 0.95},
	{name: "bad, all pages fail, 5% in the stable version, quiet", errors: steadyErrors(quietPages, 0.05), rate: quietRate, minCaught: 0.9},
}

// simulatedReport holds the responses that one gateway reports at once, by instance.
type simulatedReport struct {
	gateway   string
	arrivesAt int
	responses []core.InstanceResponses
}

type simulatedRequest struct {
	instance, startsAt, endsAt int
	fails, isRejected          bool
}

// simulatedGateway sends requests at random times, and counts them as the real gateway does.
type simulatedGateway struct {
	*simulatedRelease
	rnd                   *rand.Rand
	sampleAt              int     // the time of the next report
	requestAt             float64 // the time of the next request
	isSecond              bool
	running               []simulatedRequest
	slowestMs             int
	received, respondedAt []int // by instance
	beforeRelease         core.Requests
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

// newGateway returns a gateway that has served the requests before the release.
func (k *simulatedRelease) newGateway(rnd *rand.Rand) *simulatedGateway {
	g := &simulatedGateway{simulatedRelease: k, rnd: rnd, sampleAt: simulatedStartMs + rnd.IntN(simulatedReportMs),
		requestAt: float64(simulatedStartMs - k.pastMs(rnd)), received: make([]int, len(k.instances)),
		respondedAt: make([]int, len(k.instances))}

	g.sample(simulatedStartMs - simulatedBaselineMs)
	for _, r := range g.sample(simulatedStartMs) {
		g.beforeRelease = g.beforeRelease.Plus(r.Judged())
	}
	return g
}

// sample runs the gateway until the given time, and returns its counts since the previous call.
func (g *simulatedGateway) sample(ms int) []core.InstanceResponses {
	counts := make([]core.InstanceResponses, len(g.instances))
	for ; g.requestAt < float64(ms); g.requestAt += 1000 * float64(g.gateways) / g.rate * g.rnd.ExpFloat64() {
		g.send(int(g.requestAt), counts)
	}

	g.running = slices.DeleteFunc(g.running, func(r simulatedRequest) bool {
		if r.endsAt <= ms {
			g.conclude(r, &counts[r.instance])
		}
		return r.endsAt <= ms
	})

	sinceResponse := make([]uint64, len(counts))
	for _, r := range g.running {
		if r.startsAt < simulatedStartMs || ms < r.startsAt+simulatedPatienceMs {
			continue
		}
		if ms >= r.startsAt+2*g.slowestMs {
			counts[r.instance].Overdue++
		}
		if r.startsAt > g.respondedAt[r.instance] {
			sinceResponse[r.instance]++
		}
	}

	for n := range counts {
		counts[n].BeforeRelease = g.beforeRelease
		if sinceResponse[n] >= simulatedStuckAfter {
			counts[n].Overdue = max(counts[n].Overdue, sinceResponse[n])
		}
	}
	return counts
}

// reports yields the reports of all gateways in the order of their arrival, without an end.
func (k *simulatedRelease) reports(rnd *rand.Rand) iter.Seq[simulatedReport] {
	return func(yield func(simulatedReport) bool) {
		var gateways []*simulatedGateway
		for range k.gateways {
			gateways = append(gateways, k.newGateway(rnd))
		}

		var sent []simulatedReport
		for ms := simulatedStartMs; ; ms += simulatedReportMs {
			for n, g := range gateways {
				for ; g.sampleAt <= ms; g.sampleAt += simulatedReportMs + rnd.IntN(20) {
					report := simulatedReport{strconv.Itoa(n), g.sampleAt + rnd.IntN(k.maxLateMs+1), g.sample(g.sampleAt)}
					if rnd.Float64() >= k.lossRate {
						sent = append(sent, report)
					}
				}
			}

			slices.SortStableFunc(sent, func(a, b simulatedReport) int { return cmp.Compare(a.arrivesAt, b.arrivesAt) })
			for ; len(sent) > 0 && sent[0].arrivesAt <= ms; sent = sent[1:] {
				if !yield(sent[0]) {
					return
				}
			}
		}
	}
}

func (i simulatedInstance) isInRoutes(ms int) bool {
	return ms >= i.from && (i.until == 0 || ms < i.until)
}

// send sends a request to a random instance in the routes.
func (g *simulatedGateway) send(ms int, counts []core.InstanceResponses) {
	g.isSecond = !g.isSecond
	if !slices.ContainsFunc(g.instances, func(i simulatedInstance) bool { return i.isInRoutes(ms) }) {
		return
	}
	n := g.rnd.IntN(len(g.instances))
	for !g.instances[n].isInRoutes(ms) {
		n = g.rnd.IntN(len(g.instances))
	}

	i := g.instances[n]
	r := simulatedRequest{instance: n, startsAt: ms, endsAt: ms}
	r.fails = (g.alternates && g.isSecond) || g.rnd.Float64() < g.errors(ms, n, i)
	r.isRejected = g.rejections != nil && g.rnd.Float64() < g.rejections(ms, n, i)
	if g.durationMs != nil {
		r.endsAt += g.durationMs(g.rnd, i, r.fails)
	}
	if i.isCandidate && g.hangsAfter > 0 && g.received[n] >= g.hangsAfter {
		r.fails, r.endsAt = true, ms+simulatedTimeoutMs
	}

	g.received[n]++
	counts[n].Sent++
	g.running = append(g.running, r)
}

// conclude counts the result of a request.
func (g *simulatedGateway) conclude(r simulatedRequest, counts *core.InstanceResponses) {
	haveRoutesChanged := slices.ContainsFunc(g.instances, func(i simulatedInstance) bool {
		return i.isInRoutes(r.startsAt) != i.isInRoutes(r.endsAt)
	})

	results := &counts.Warm
	switch {
	case r.endsAt > r.startsAt+simulatedLongRequestMs && !r.fails:
		results = &counts.Slow
	case haveRoutesChanged:
		results = &counts.Uncompared
	case r.startsAt < g.instances[r.instance].from+simulatedWarmUpMs:
		results = &counts.Cold
	}

	if r.fails {
		results.Failed++
		return
	}

	results.Succeeded++
	if r.isRejected {
		counts.Rejected++
	}
	g.slowestMs = max(g.slowestMs, r.endsAt-r.startsAt)
	g.respondedAt[r.instance] = max(g.respondedAt[r.instance], r.endsAt)
}

// run simulates one release. It returns whether the release is rolled back, and for how long doubts have prolonged it.
func (k *simulatedRelease) run(rnd *rand.Rand) (isCaught bool, delayMs int) {
	const epoch = 1e6
	log := ResponseLog{IsStableIdle: k.isSwitched}
	var doubts DoubtLog
	isHeld := false

	for report := range k.reports(rnd) {
		isOver := report.arrivesAt > 1000*k.seconds && !isHeld
		if isOver || (k.withinMs > 0 && report.arrivesAt > k.withinMs) {
			break
		}
		delayMs = max(0, report.arrivesAt-1000*k.seconds)

		now := core.Timestamp(epoch + report.arrivesAt)
		for n, r := range report.responses {
			r.Instance = core.InstanceID(strconv.Itoa(n))
			switch {
			case r.All().Count()+r.Overdue == 0:
			case k.instances[n].isCandidate:
				log.AddCandidate(now, r, string(r.Instance))
				doubts.AddCandidate(now, report.gateway, r)
			default:
				log.AddStable(now, r)
				doubts.AddStable(now, report.gateway, r)
			}
		}
		if IsCandidateWorse(&log) {
			return true, delayMs
		}

		isHeld = false
		current := doubts.Review(now)
		for _, d := range current {
			if IsFinal(d, now) {
				return !k.isAgentBlamed(current), delayMs
			}
			isHeld = isHeld || d.Since <= core.Timestamp(epoch+1000*k.seconds)
		}
	}
	return false, delayMs
}

// isAgentBlamed reports whether only the instance on the broken agent is in doubt, which the machine then retries elsewhere.
func (k *simulatedRelease) isAgentBlamed(doubts map[core.InstanceID]core.Doubt) bool {
	for id, d := range doubts {
		if d.IsConfirmed && id != core.AllInstances && id != k.onBrokenAgent {
			return false
		}
	}
	return k.onBrokenAgent != "" && doubts[k.onBrokenAgent].IsConfirmed
}

// The option -v prints the rates.
func TestJudgmentOfSimulatedReleases(t *testing.T) {
	if !*isStatistical {
		t.Skip("takes half a minute; run \"make test-simulation\", or pass -statistical")
	}

	for n, kind := range simulatedKinds {
		t.Run(kind.name, func(t *testing.T) { checkJudgment(t, kind, rand.New(rand.NewPCG(1, uint64(n)))) })
	}
}

// checkJudgment simulates many releases of one kind, and checks how many are rolled back or delayed.
func checkJudgment(t *testing.T, kind simulatedRelease, rnd *rand.Rand) {
	kind.rate = cmp.Or(kind.rate, 20)
	kind.seconds = cmp.Or(kind.seconds, 10)
	kind.gateways = cmp.Or(kind.gateways, 1)
	if kind.instances == nil {
		kind.instances = instancesOf(2, 0, 0)
	}

	runs := 2000
	if kind.seconds > 60 {
		runs /= 4
	}

	var caught, delayed, totalDelayMs int
	for n := range runs {
		isCaught, delayMs := kind.run(rnd)
		if isCaught {
			caught++
		}
		if delayMs > 0 {
			delayed++
			totalDelayMs += delayMs
		}
		if totalDelayMs > maxSimulatedDelayMs {
			runs = n + 1
			break
		}
	}

	share := float64(caught) / float64(runs)
	t.Logf("%6.2f%% rolled back, %5d ms longer: %s", 100*share, totalDelayMs/runs, kind.name)
	if kind.isPunctual && 100*delayed >= runs {
		t.Errorf("%s: %d of %d releases are delayed, want under 1%%", kind.name, delayed, runs)
	}
	if kind.maxDelayMs > 0 && totalDelayMs/runs > kind.maxDelayMs {
		t.Errorf("%s: the mean delay is %d ms, want at most %d ms", kind.name, totalDelayMs/runs, kind.maxDelayMs)
	}
	if kind.minCaught == 0 && 100*caught >= runs {
		t.Errorf("%s: %d of %d releases are rolled back, want under 1%%", kind.name, caught, runs)
	}
	if float64(caught)/float64(runs) < kind.minCaught {
		t.Errorf("%s: %d of %d releases are rolled back, want at least %.1f%%", kind.name, caught, runs, 100*kind.minCaught)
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

func TestDoubtLogIsLimited(t *testing.T) {
	var log DoubtLog
	for n := range 2 * maxWatchedPorts {
		log.AddCandidate(1, "edge", core.InstanceResponses{Instance: "a", Backend: fmt.Sprint(n), Sent: 1})
	}

	if len(log.backends) != maxWatchedPorts || log.candidatePorts != maxWatchedPorts {
		t.Errorf("the log has %d backends and %d ports, want %d of each", len(log.backends), log.candidatePorts, maxWatchedPorts)
	}
}
