package traffic

// This file compares each instance with its peers, which are the other instances of the same app. An instance is an outlier if its
// requests fail, are slow or are rejected while those of its peers are not.

import (
	"cmp"
	"math"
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
	//   - Its median latency exceeds one of the thresholds in types.SlowBounds, and the median of its peers is below the next lower one.
	//   - Its mean latency is at least peerLatencyFactor times that of its peers.
	//   - It has been slow for minSlowTime, which is longer than most programs need to warm up.
	peerLatencyFactor = 4
	minSlowTime       = time.Minute // also applies to an instance that rejects requests, as some servers do while they start

	// outlierEvidence is the minimum result of measure.evidenceAbove, a log-likelihood ratio, at which an instance becomes an outlier.
	// It remains an outlier down to keptOutlierEvidence, so that its status does not flap.
	outlierEvidence     = 6
	keptOutlierEvidence = 2
)

// instance holds the request counts and the degradation of one instance.
type instance struct {
	series
	seenAt    core.Timestamp // when this leader began to collect its requests
	isOutlier bool           // the instance is degraded, and its peers are not
	peers     peerRequests   // of the latest comparison
}

// peerRequests holds the requests of the peers of an instance.
type peerRequests struct {
	Counts
	number uint64         // of the peers
	seenAt core.Timestamp // the earliest instance.seenAt of the peers; 0 without peers
}

// judge starts, updates or ends the degradation of an instance after a sample. It does not consider the peers, so every instance of an
// app that is always slow is degraded. The verdict therefore reports only the instances that findOutliers selects.
func (i *instance) judge(sample Counts, u *usual, isUnproven bool, now core.Timestamp) {
	// Errors matter more than latency, so they replace the symptom of a slow instance.
	if sample.Failed > 0 && (i.degradation == nil || i.degradation.symptom != Failing) {
		if periods := i.findInstanceErrors(u, isUnproven, now); periods != nil && i.isOutlier {
			i.degradation.changeSymptom(failures, periods, now)
		} else if periods != nil {
			i.startDegradation(failures, periods, now)
		}
	}

	// An instance is not an outlier if its peers have the same symptom. Check it again, because it may get one that they lack, such as a
	// higher latency.
	if i.degradation == nil || (i.degradation.symptom != Failing && !i.isOutlier) {
		if m, periods := i.findLastingSymptom(now); periods != nil && (i.degradation == nil || i.degradation.measure != m) {
			i.startDegradation(m, periods, now)
		}
	}

	if i.degradation != nil {
		i.followDegradation(sample, u, instanceSymptoms, now)
	}
	i.isOutlier = i.isOutlier && i.degradation != nil
}

// findInstanceErrors returns the periods since the instance began to fail requests, or nil if it does not fail them. The errors normally
// have to last. If isUnproven is set, the version has not served requests yet, and a single burst of errors is enough.
// findErrorsOfUnprovenVersion applies the same rule to the whole app, so a new instance on a faulty agent becomes an outlier as soon as
// its errors degrade the app.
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

// findLastingSymptom returns the highest latency threshold that most requests of an instance exceed, or else their rejection, and the
// periods with that symptom. The periods are nil if there is neither.
func (i *instance) findLastingSymptom(now core.Timestamp) (measure, []period) {
	for bound := len(types.SlowBounds) - 1; bound > 0; bound-- {
		m := measure{symptom: Slow, bound: bound}
		if run := i.findLastingRun(m, now); run != nil {
			return m, run
		}
	}
	return rejections, i.findLastingRun(rejections, now)
}

// findLastingRun returns the latest periods if most of their requests have had a symptom for at least minSlowTime, and nil otherwise.
func (i *instance) findLastingRun(m measure, now core.Timestamp) []period {
	run := i.trailingRun(m, majority)
	if len(run) <= burstPeriods || now.Sub(run[0].startedAt) < minSlowTime || m.evidenceAbove(sumOf(run), majority) < outlierEvidence {
		return nil
	}
	return run
}

// findOutliers updates isOutlier in all instances of an app.
func (a *app) findOutliers() {
	type reference struct {
		measure
		since core.Timestamp
	}
	peers := map[reference]peerRequests{} // Without this cache, the work would be quadratic in the number of instances.

	for _, i := range a.instances {
		// With sticky sessions, a scanner or a reader of slow reports affects only one instance. An earlier outlier stays reported.
		if i.degradation == nil || (i.degradation.symptom != Failing && a.version.isSticky && !i.isOutlier) {
			continue
		}

		// After a fault of all instances, one of them is the last to show its recovery. That is no reason to name it.
		if !i.isOutlier && len(i.from(i.degradation.lastAt+1)) > 0 {
			continue
		}

		key := reference{i.degradation.measure, i.comparedSince()}
		if _, isKnown := peers[key]; !isKnown {
			peers[key] = a.sumPeers(key.measure, key.since)
		}
		i.peers = peers[key]
		i.isOutlier = i.differsFromPeers() || (i.isOutlier && i.lacksComparison())
	}
}

// lacksComparison reports whether an outlier has had too few requests with its current symptom to be compared again, as after a failover.
func (i *instance) lacksComparison() bool {
	t := i.degradation
	return t.countedFrom > t.since && len(i.from(t.countedFrom)) < instancePeriods
}

// comparedSince returns the time from which the requests of a degraded instance are compared with those of its peers.
func (i *instance) comparedSince() core.Timestamp {
	if len(i.periods) == 0 {
		return i.degradation.countedFrom
	}
	return max(i.degradation.countedFrom, i.periods[0].startedAt)
}

// sumPeers adds up the requests that the app's instances have received since the given time. It omits the instances that show the
// symptom of m themselves.
func (a *app) sumPeers(m measure, since core.Timestamp) (sum peerRequests) {
	for _, peer := range a.instances {
		// A failing instance is also left out of a comparison of latencies, because error responses are often quick.
		t := peer.degradation
		isAffected := t != nil && (t.symptom == Failing || (t.symptom == m.symptom && t.bound >= m.bound))
		if !isAffected {
			sum.Counts = sum.plus(sumOf(peer.from(since)))
			sum.number++
			sum.seenAt = min(cmp.Or(sum.seenAt, peer.seenAt), peer.seenAt)
		}
	}
	return sum
}

// comparedRequests returns the requests of a degraded instance that are compared with those of its peers. Peers that have started after
// a wave of errors say nothing about that wave.
func (i *instance) comparedRequests() Counts {
	if i.degradation.symptom == Failing && !i.isOutlier {
		return sumOf(i.from(max(i.degradation.countedFrom, i.peers.seenAt)))
	}
	return sumOf(i.from(i.degradation.countedFrom))
}

// differsFromPeers reports whether the degradation of an instance is clearly absent from its peers.
func (i *instance) differsFromPeers() bool {
	t, own, peers := i.degradation, i.comparedRequests(), i.peers.Counts

	evidence := float64(outlierEvidence)
	if i.isOutlier {
		evidence = keptOutlierEvidence
	}

	// A result is reported when its request has finished, so a peer that has just started seems to have only quick ones.
	arePeersNew := !i.isOutlier && t.lastAt.Sub(i.peers.seenAt) < minSlowTime

	if t.symptom == Slow {
		arePeersQuick := measure{symptom: Slow, bound: t.bound - 1}.evidenceBelow(peers, majority) >= evidence
		return !arePeersNew && arePeersQuick && own.MeanLatencyMs() >= peerLatencyFactor*peers.MeanLatencyMs()
	}

	if t.symptom == Rejecting {
		isRejecting := rejections.isMajority(own) && rejections.evidenceBelow(peers, majority) >= evidence
		return isRejecting && (i.isOutlier || i.peers.haveMoreGoodRequests(own))
	}

	// The requests of new peers that have no response yet may still time out.
	if arePeersNew {
		peers.Failed += hangs.count(peers)
	}

	isHarmful := t.counts.Failed >= minOutlierErrors && t.shareAtLast >= minOutlierShare
	return isHarmful && evidenceOfMoreErrors(own, peers) >= evidence
}

// haveMoreGoodRequests reports whether the average peer has served far more requests than an instance. That is not so if the instance
// merely gets additional requests that it rejects, as from a scanner.
func (p peerRequests) haveMoreGoodRequests(own Counts) bool {
	ofOwn, ofPeers := rejections.countGood(own), rejections.countGood(p.Counts)
	return goodRateDivisor*p.number*ofOwn < ofPeers && evidenceOfFewer(ofOwn, ofOwn+ofPeers, 1/float64(p.number+1)) >= outlierEvidence
}

// evidenceOfMoreErrors returns the evidence that the share of errors in own is more than peerErrorFactor times that in peers. Both
// shares vary by chance. That matters because sumPeers selects the luckiest instances if all of them fail equally.
func evidenceOfMoreErrors(own, peers Counts) float64 {
	if own.Sent == 0 || peers.Sent == 0 {
		return 0
	}

	// The peers' most likely share, if own has exactly peerErrorFactor times that share, is the lower root of a*x*x - b*x + c.
	a := float64(peerErrorFactor * (own.Sent + peers.Sent))
	b := float64(peerErrorFactor*(own.Sent+peers.Failed) + peers.Sent + own.Failed)
	c := float64(own.Failed + peers.Failed)
	share := (b - math.Sqrt(max(b*b-4*a*c, 0))) / (2 * a)

	return failures.evidenceAbove(own, peerErrorFactor*share) + failures.evidenceBelow(peers, share)
}
