package deployments

// This file judges the candidate of a release by its responses. It compares the candidate with the stable version instead of
// with a threshold, so it needs no configuration. TestJudgmentOfSimulatedReleases measures how often the result is wrong.

import (
	"math"
	"slices"

	"stadion/core"
)

const (
	// A period lasts periodMs. With little traffic, it lasts until it has minPeriodResponses, but at most maxPeriodMs.
	periodMs           = 1000
	maxPeriodMs        = 3000
	minPeriodResponses = 4
	// maxPeriods limits the periods that are compared, so that a canary's early successes cannot hide later errors forever.
	maxPeriods = 300
	// maxLoggedAgents limits the agents whose responses are counted separately.
	maxLoggedAgents = 1000
	// burstMs is the length of one burst of errors in the log. Errors that occur within one second can be logged over this longer
	// time, because the gateways report at different moments.
	burstMs = 1500
	// minComparisonMs is the time that the periods must span to make a comparison.
	minComparisonMs = 3000
	// recentRequests is the size of the window of the candidate's latest requests, which IsFailingMostRequests examines.
	recentRequests = 20

	// An idle stable version is credited with assumedSuccesses, because it has worked. Without other evidence, a candidate must
	// then fail more than 70% of its requests to be worse.
	assumedSuccesses = 4
	// idleZ is the width of the confidence interval for an idle stable version. It is wide, because every period is compared with
	// the same evidence, so an unlucky sample does not average out.
	idleZ = 3
	// exactSamples is the number of samples of a rate that has no uncertainty.
	exactSamples = 1e9
)

// standardOfProof says when one error rate counts as higher than another.
type standardOfProof struct {
	minErrors uint64
	z         float64 // width of both confidence intervals, in standard deviations
	margin    float64 // distance between the intervals, as a fraction of the requests
}

var (
	// clearly is the standard for comparing all responses of two versions.
	clearly = standardOfProof{minErrors: 5, z: 2, margin: 0.02}
	// These standards apply after IsCandidateWorse has left out the responses of cold instances or of the worst burst. They are
	// lower, because few responses may remain.
	afterWarmUp    = standardOfProof{minErrors: 3, z: 2}
	besidesBurst   = standardOfProof{minErrors: 3, z: 1.85, margin: 0.005}
	withoutSuccess = standardOfProof{minErrors: 2, z: 1.9}
)

// ResponseLog holds the recent responses of a release. The zero value is an empty log.
type ResponseLog struct {
	// IsStableIdle is set while the stable version keeps running, but the canary weight gives it no requests. The candidate is
	// then compared with the stable version's latest requests.
	IsStableIdle bool

	periods []period                  // oldest first; all but the last have a rate for both versions
	byAgent map[string]core.Responses // of the candidate, by agent ID
	stable  core.Responses            // during the whole release, like byAgent

	latestStable, latestCandidate core.LatestRequests
	hasCandidateSucceeded         bool
}

// period holds the responses that were reported within a short time. A shared outage affects both versions alike during that time.
type period struct {
	startedAt         core.Timestamp
	candidate, stable core.Responses
	warm              core.Responses // the part of candidate that came from instances that had warmed up
	// idleRate is the highest error rate that the latest evidence of an idle stable version allows. It is 0 if that version serves.
	idleRate float64
}

// stableRate returns the rate with which the candidate is compared.
func (p *period) stableRate() errorRate {
	if p.idleRate > 0 {
		return errorRate{fraction: p.idleRate, samples: exactSamples}
	}
	return rateOf(p.stable)
}

// AddStable records responses of the stable version that were reported at the given time.
func (l *ResponseLog) AddStable(now core.Timestamp, r core.InstanceResponses) {
	p := l.periodAt(now)
	p.stable = p.stable.Plus(r.Compared())
	l.stable = l.stable.Plus(r.Compared())

	// A report without new requests contains only the results of slow requests that were sent earlier, which are not typical.
	if r.Sent > 0 {
		l.latestStable.Add(r.Judged(), core.BaselineRequests)
	}
}

// AddCandidate records responses of a candidate's instance on an agent that were reported at the given time.
func (l *ResponseLog) AddCandidate(now core.Timestamp, r core.InstanceResponses, agentID string) {
	l.latestCandidate.Add(r.All(), recentRequests)
	if r.Judged().Succeeded > 0 {
		l.hasCandidateSucceeded = true
	}

	p := l.periodAt(now)
	if l.IsStableIdle {
		p.idleRate = max(p.idleRate, l.idleRate(r.BeforeRelease))

		// The stable version's evidence includes slow successes, for which the candidate has not had time yet. Its unfinished
		// requests therefore count in its favor.
		r.Warm.Succeeded += r.Judged().Count() - r.Judged().Total()
	}

	all := r.Compared()
	p.candidate = p.candidate.Plus(all)
	p.warm = p.warm.Plus(r.Warm)

	if l.byAgent == nil {
		l.byAgent = make(map[string]core.Responses)
	}
	if earlier, isKnown := l.byAgent[agentID]; isKnown || len(l.byAgent) < maxLoggedAgents {
		l.byAgent[agentID] = earlier.Plus(all)
	}
}

// idleRate returns the highest error rate that the latest requests of the stable version allow. It also uses the requests from
// before the release, unless there are enough newer ones.
func (l *ResponseLog) idleRate(beforeRelease core.Requests) float64 {
	latest := l.latestStable.Sum()
	if latest.Count() < core.BaselineRequests {
		latest = latest.Plus(beforeRelease)
	}

	latest.Succeeded += assumedSuccesses
	return rateOf(latest.Responses).wilsonBound(idleZ)
}

// periodAt returns the current period, and begins a new one if the last is over.
func (l *ResponseLog) periodAt(now core.Timestamp) *period {
	if n := len(l.periods); n > 0 {
		last := &l.periods[n-1]
		if !last.isOver(now) {
			return last
		}

		// A period in which one version had no responses allows no comparison, so it must not use up one of the maxPeriods.
		if last.candidate.Total() == 0 || last.stableRate().samples == 0 {
			l.periods = l.periods[:n-1]
		}
	}

	if len(l.periods) == maxPeriods {
		l.periods = slices.Delete(l.periods, 0, 1)
	}
	l.periods = append(l.periods, period{startedAt: now})
	return &l.periods[len(l.periods)-1]
}

func (p *period) isOver(now core.Timestamp) bool {
	if p.candidate.Total()+p.stable.Total() < minPeriodResponses {
		return now >= p.startedAt+maxPeriodMs
	}
	return now >= p.startedAt+periodMs
}

// HasComparison reports whether the candidate has been compared with the stable version for several seconds.
func (l *ResponseLog) HasComparison() bool {
	n := len(l.periods)
	return n > 2 && l.periods[n-1].startedAt >= l.periods[0].startedAt+minComparisonMs
}

// IsFailingMostRequests reports whether the candidate has clearly failed more than half of its latest requests. Unlike the
// comparison, it includes the requests that were tied to an instance, for example by a sticky cookie.
func (l *ResponseLog) IsFailingMostRequests() bool {
	latest := l.latestCandidate.Sum()
	rate := rateOf(core.Responses{Failed: latest.Failed, Succeeded: latest.Count() - latest.Failed})
	return rate.wilsonBound(-clearly.z) > 0.5
}

// IsCandidateWorse reports whether the candidate clearly and persistently fails more requests than the stable version. It returns
// false if the stable version stopped before the candidate started. It also returns false if the difference can be explained by the
// cold starts of the instances, by one burst of errors, or by one agent.
func IsCandidateWorse(l *ResponseLog) bool {
	all := func(p period) core.Responses { return p.candidate }
	if !clearly.isHigher(compareRates(l.periods, all)) {
		return false
	}

	warm := func(p period) core.Responses { return p.warm }

	// If the candidate has never succeeded, its errors are not a passing burst. Only the errors of cold instances are then left
	// out.
	if l.HasComparison() && !l.hasCandidateSucceeded {
		return withoutSuccess.isHigher(compareRates(l.periods, warm))
	}

	outlastsColdStarts := afterWarmUp.isHigher(compareRates(l.periods, warm))
	outlastsBurst := besidesBurst.isHigher(compareRates(withoutWorstBurst(l.periods), all))

	return outlastsColdStarts && outlastsBurst && !isOneAgentToBlame(l)
}

// errorRate is an estimate of the fraction of requests that fail.
type errorRate struct {
	fraction float64
	samples  float64 // number of independent responses that would give an equally precise estimate
	errors   uint64
}

func rateOf(r core.Responses) errorRate {
	total := float64(r.Total())
	return errorRate{fraction: float64(r.Failed) / max(total, 1), samples: total, errors: r.Failed}
}

// compareRates returns the error rates of both versions. A period has the same weight in both rates, which is that of the
// Mantel-Haenszel method. Plain totals would blame the candidate for a shared outage that begins while its share is growing.
func compareRates(periods []period, candidateOf func(period) core.Responses) (candidate, stable errorRate) {
	var candidateMean, stableMean weightedMean
	for _, p := range periods {
		c, s := rateOf(candidateOf(p)), p.stableRate()
		if weight := weightOf(c, s); weight > 0 {
			candidateMean.add(c, weight)
			stableMean.add(s, weight)
		}
	}
	return candidateMean.rate(), stableMean.rate()
}

// weightOf returns the weight of a comparison of two rates. It is 0 if either has no samples.
func weightOf(a, b errorRate) float64 { return a.samples * b.samples / max(a.samples+b.samples, 1) }

// weightedMean averages error rates.
type weightedMean struct {
	weight   float64
	sum      float64 // of the weighted fractions
	variance float64 // of sum, relative to the variance of one response
	errors   uint64
}

func (m *weightedMean) add(r errorRate, weight float64) {
	m.weight += weight
	m.sum += weight * r.fraction
	m.variance += weight * weight / r.samples
	m.errors += r.errors
}

func (m *weightedMean) rate() errorRate {
	if m.weight == 0 {
		return errorRate{}
	}
	return errorRate{fraction: m.sum / m.weight, samples: m.weight * m.weight / m.variance, errors: m.errors}
}

// isHigher reports whether the rate a is higher than the rate b. It is false if either rate has no samples.
func (s standardOfProof) isHigher(a, b errorRate) bool {
	return a.errors >= s.minErrors && a.wilsonBound(-s.z) > b.wilsonBound(s.z)+s.margin
}

// wilsonBound returns the upper end of the Wilson score interval if z is positive, and the lower end if z is negative.
func (r errorRate) wilsonBound(z float64) float64 {
	errors := r.fraction * r.samples
	spread := z * math.Sqrt(max(0, errors*(1-r.fraction))+z*z/4)
	return (errors + z*z/2 + spread) / (r.samples + z*z)
}

// withoutWorstBurst returns the periods without those of the burst in which the candidate's errors exceed the stable version's the
// most.
func withoutWorstBurst(periods []period) []period {
	var worstFirst, worstEnd int
	highest := math.Inf(-1)
	for first := range periods {
		end := endOfBurst(periods, first)

		excess := 0.0
		for _, p := range periods[first:end] {
			c, s := rateOf(p.candidate), p.stableRate()
			excess += weightOf(c, s) * (c.fraction - s.fraction)
		}
		if excess > highest {
			worstFirst, worstEnd, highest = first, end, excess
		}
	}
	return slices.Concat(periods[:worstFirst], periods[worstEnd:])
}

// endOfBurst returns the index of the first period after a burst that begins in periods[first]. It assumes that the burst begins at
// the very end of that period and lasts burstMs.
func endOfBurst(periods []period, first int) int {
	end := first + 1
	for end < len(periods) && periods[end].startedAt < periods[first+1].startedAt+burstMs {
		end++
	}
	return end
}

// isOneAgentToBlame reports whether the candidate is clearly worse on one agent than on the others, where it is as good as the
// stable version.
func isOneAgentToBlame(l *ResponseLog) bool {
	var all, worst core.Responses
	for _, r := range l.byAgent {
		all = all.Plus(r)

		// The tie is broken so that the result does not depend on the order of the map.
		hasHigherRate := r.Failed == worst.Failed && r.Succeeded < worst.Succeeded
		if r.Failed > worst.Failed || hasHigherRate {
			worst = r
		}
	}

	others := rateOf(core.Responses{Succeeded: all.Succeeded - worst.Succeeded, Failed: all.Failed - worst.Failed})
	return clearly.isHigher(rateOf(worst), others) && !clearly.isHigher(others, rateOf(l.stable))
}
