package traffic

// This file compares each instance with its peers.

import (
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// An instance is a failing outlier if it has failed at least minOutlierErrors requests and at least minOutlierShare of its requests.
	// Its share of errors must also be clearly higher than peerErrorFactor times the share of its peers.
	minOutlierErrors = 5
	minOutlierShare  = 0.1
	peerErrorFactor  = 2

	// An instance is a slow outlier if all of these conditions hold:
	//   - Its median latency is above one of types.SlowBounds, and the median of its peers is below the next lower bound.
	//   - Its mean latency is at least peerLatencyFactor times that of its peers.
	//   - It has been slow for minSlowTime, which is longer than most programs need to warm up.
	peerLatencyFactor = 4
	minSlowTime       = time.Minute

	// outlierEvidence is the value of measure.evidenceAbove from which an instance differs from its peers. An instance that is already
	// an outlier needs only keptOutlierEvidence to remain one, so that its status does not flap.
	outlierEvidence     = 6
	keptOutlierEvidence = 2
)

// instance holds the evidence about one instance.
type instance struct {
	series
	isOutlier bool   // the instance is degraded, and its peers are not
	peers     Counts // the requests of the peers in the latest comparison
}

// judge starts, updates or ends the degradation of an instance after a sample. It does not consider the peers, so every instance of an
// app that is always slow is degraded. The verdict therefore reports only the instances that findOutliers selects.
func (i *instance) judge(sample Counts, u *usual, isUnproven bool, now core.Timestamp) {
	if i.degradation != nil && i.degradation.hasExpired(now) {
		i.endDegradation(startOfPeriod(now))
	}

	// Errors matter more than latency, so they replace the degradation of a slow instance.
	if sample.Failed > 0 && (i.degradation == nil || i.degradation.symptom != Failing) {
		if periods := i.findInstanceErrors(u, isUnproven, now); periods != nil {
			i.startDegradation(failures, periods, now)
		}
	}

	// If the peers exceed the same latency bound, the instance is not an outlier. It can become one by exceeding a higher bound.
	if i.degradation == nil || (i.degradation.symptom == Slow && !i.isOutlier) {
		if m, periods := i.findSlowness(now); periods != nil && (i.degradation == nil || i.degradation.bound != m.bound) {
			i.startDegradation(m, periods, now)
		}
	}

	if i.degradation != nil {
		i.followDegradation(sample, u, now)
	}
}

// findInstanceErrors is like findErrors. If the version has not served requests yet, it also accepts errors that may be a single burst,
// as findErrorsOfUnprovenVersion does for the whole app. A new instance on a faulty agent then becomes an outlier as soon as its errors
// degrade the app.
func (i *instance) findInstanceErrors(u *usual, isUnproven bool, now core.Timestamp) []period {
	if !isUnproven {
		return i.findErrors(u, now)
	}

	periods := i.from(i.judgedFrom)
	if onset, evidence := findOnset(periods, u, now); evidence >= outageEvidence {
		return periods[onset:]
	}
	return nil
}

// findSlowness returns the highest bound that most requests of an instance have exceeded for some time, and the periods of that time.
// The periods are nil if there is no such bound.
func (i *instance) findSlowness(now core.Timestamp) (measure, []period) {
	for bound := len(types.SlowBounds) - 1; bound > 0; bound-- {
		m := measure{symptom: Slow, bound: bound}
		run := i.trailingRun(m)

		isLasting := len(run) > burstPeriods && now.Sub(run[0].startedAt) >= minSlowTime
		if isLasting && m.evidenceAbove(sumOf(run), majority) >= outlierEvidence {
			return m, run
		}
	}
	return measure{}, nil
}

// findOutliers updates isOutlier in all instances of an app.
func (a *app) findOutliers() {
	type reference struct {
		measure
		since core.Timestamp
	}
	peers := map[reference]Counts{} // Without this cache, the work would grow with the square of the instances.

	for _, i := range a.instances {
		if i.degradation == nil {
			i.isOutlier = false
			continue
		}

		key := reference{i.degradation.measure, i.comparedSince()}
		if _, isKnown := peers[key]; !isKnown {
			peers[key] = a.sumPeers(key.measure, key.since)
		}
		i.peers = peers[key]
		i.isOutlier = i.differsFromPeers()
	}
}

// comparedSince returns the start of the time in which an instance with a degradation is compared with its peers.
func (i *instance) comparedSince() core.Timestamp {
	return max(i.degradation.since, i.periods[0].startedAt)
}

// sumPeers returns the requests since the given time of the instances that do not have the given degradation themselves.
func (a *app) sumPeers(m measure, since core.Timestamp) (sum Counts) {
	for _, peer := range a.instances {
		// A failing instance is also left out of a comparison of latencies, because error responses are often quick.
		t := peer.degradation
		isAffected := t != nil && (t.symptom == Failing || (m.symptom == Slow && t.bound >= m.bound))
		if !isAffected {
			sum = sum.plus(sumOf(peer.from(since)))
		}
	}
	return sum
}

// differsFromPeers reports whether the degradation of an instance is clearly absent from its peers.
func (i *instance) differsFromPeers() bool {
	t, peers := i.degradation, i.peers
	own := sumOf(i.from(t.since))

	evidence := float64(outlierEvidence)
	if i.isOutlier {
		evidence = keptOutlierEvidence
	}

	if t.symptom == Slow {
		lower := measure{symptom: Slow, bound: t.bound - 1}
		return lower.evidenceBelow(peers, majority) >= evidence && own.MeanLatencyMs() >= peerLatencyFactor*peers.MeanLatencyMs()
	}

	// A few requests of the peers can all succeed by chance. Two assumed errors keep their share from being underestimated.
	peerShare := float64(peers.Failed+2) / float64(peers.Sent+2)
	isHarmful := t.counts.Failed >= minOutlierErrors && t.shareAtLast >= minOutlierShare
	return isHarmful && failures.evidenceAbove(own, peerErrorFactor*peerShare) >= evidence
}
