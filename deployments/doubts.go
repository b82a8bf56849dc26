package deployments

// This file keeps a release from finishing while its candidate looks worse than the stable version. That suspicion is called a
// doubt. It needs little evidence, because it only postpones the end of the minimum healthy time.
//
// For example, the candidate fails one request while the stable version fails none, so a doubt begins. If the following requests
// succeed, the doubt ends and the release continues. If the candidate is clearly worse for DoubtLimitMs, the release fails.
//
// A "problem" is a request that has failed, has waited unusually long, or could not connect. A "rejection" is a response with a 4xx
// status.

import (
	"maps"
	"math"
	"slices"

	"stadion/core"
)

const (
	// DoubtLimitMs is the time after which a doubt either fails the release or no longer delays it.
	DoubtLimitMs = 60000
	// minRejectionMs is the time for which a starting server may reject all requests, as Tomcat does until it has loaded its app.
	minRejectionMs = 5000
	// recoveryMs is the time without a problem after which earlier problems no longer justify a rollback.
	recoveryMs = 15000
	// overdueMemoryMs is the time for which a gateway's count of overdue requests is valid.
	overdueMemoryMs = 5000
	// windowRequests is the minimum number of good requests after which a problem is forgotten.
	windowRequests = 50
	// maxChance limits the probability that a good candidate is rolled back because several requests in a row have failed by chance.
	maxChance = 0.001
	// maxWatchedPorts limits both the backends and the ports of instances that are watched.
	maxWatchedPorts = 5000
)

var (
	// throughoutDoubt is the evidence that confirms a doubt. It applies to all requests since the doubt began.
	throughoutDoubt = standardOfProof{minErrors: 5, z: 2, margin: 0.05}
	// mostlyRejected applies to rejections. A good version may have removed some pages, so the difference must be large.
	mostlyRejected = standardOfProof{minErrors: 10, z: 2, margin: 0.2}
)

// tally counts the requests of one version on one port.
type tally struct {
	sent, succeeded              uint64
	failed, overdue, unconnected uint64 // the problems
	rejected                     uint64 // responses with a 4xx status, which also count as succeeded
	uncompared                   uint64 // the part of failed that is not a fair sample of the traffic
}

func tallyOf(r core.Requests) tally {
	return tally{sent: r.Sent, succeeded: r.Succeeded, failed: r.Failed, rejected: min(r.Rejected, r.Succeeded)}
}

func (t tally) plus(other tally) tally {
	t.sent += other.sent
	t.succeeded += other.succeeded
	t.failed += other.failed
	t.overdue += other.overdue
	t.unconnected += other.unconnected
	t.rejected += other.rejected
	t.uncompared += other.uncompared
	return t
}

func (t tally) problems() uint64 { return t.failed + t.overdue + t.unconnected }
func (t tally) results() uint64  { return t.succeeded + t.problems() }
func (t tally) requests() uint64 { return max(t.sent, t.results()) }

// rate returns count as a share of the requests that have a result.
func (t tally) rate(count uint64) errorRate {
	return rateOf(core.Responses{Failed: count, Succeeded: t.results() - count})
}

// problemRate returns the share of the problems among the requests that were sent. Dividing by the finished requests would be
// unfair to a new instance. If long polls take 20 seconds, the only ones that finish there in the first seconds are failures, while
// the old instances keep completing earlier polls.
func (t tally) problemRate() errorRate {
	assigned := max(t.sent+t.unconnected, t.problems())
	return rateOf(core.Responses{Failed: t.problems(), Succeeded: assigned - t.problems()})
}

// successShare returns the fraction of the requests that have succeeded. A stable version without requests is assumed to work.
func (t tally) successShare() float64 {
	if t.requests() == 0 {
		return 1
	}
	return float64(t.succeeded) / float64(t.requests())
}

// symptom returns the most frequent kind of problem.
func (t tally) symptom() core.Symptom {
	switch max(t.overdue, t.unconnected, t.failed) {
	case t.overdue:
		return core.SymptomHanging
	case t.unconnected:
		return core.SymptomUnconnected
	}
	return core.SymptomFailing
}

// portRequests holds the latest requests on a port of one version or instance.
type portRequests struct {
	older, newer tally // the window of recent requests; newer replaces older once it has windowRequests results
	unreviewed   tally
	overdue      map[reporter]overdueCount
}

// reporter identifies the requests that one gateway sends to one instance.
type reporter struct {
	gateway  string
	instance core.InstanceID
}

type overdueCount struct {
	requests uint64
	at       core.Timestamp
}

func (p *portRequests) add(now core.Timestamp, gateway string, r core.InstanceResponses) {
	p.unreviewed = p.unreviewed.plus(tallyOf(r.Judged())).plus(tally{unconnected: r.Unconnected, uncompared: r.Uncompared.Failed})

	key := reporter{gateway, r.Instance}
	if r.Overdue == 0 {
		delete(p.overdue, key)
		return
	}
	if p.overdue == nil {
		p.overdue = make(map[reporter]overdueCount)
	}
	p.overdue[key] = overdueCount{r.Overdue, now}
}

// portReview describes a port at the time of a review.
type portReview struct {
	added   tally // since the previous review
	pending tally // the requests that are overdue now
	latest  tally // the window and the pending requests
}

// advance moves the unreviewed requests into the window.
func (p *portRequests) advance(now core.Timestamp) (r portReview) {
	r.added, p.unreviewed = p.unreviewed, tally{}
	p.newer = p.newer.plus(r.added)
	if p.newer.results() >= windowRequests {
		p.older, p.newer = p.newer, tally{}
	}

	maps.DeleteFunc(p.overdue, func(_ reporter, c overdueCount) bool { return now > c.at+overdueMemoryMs })
	for _, c := range p.overdue {
		r.pending.overdue += c.requests
	}

	r.latest = p.older.plus(p.newer).plus(r.pending)
	return r
}

// candidatePort is a port of a candidate, or of one of its instances.
type candidatePort struct {
	portRequests
	isInstance   bool
	hasSucceeded bool
	problemAt    core.Timestamp // the latest review that has found a problem

	doubt       core.Doubt // zero if there is none
	own, stable tally      // the requests during the doubt
}

// review begins, continues or ends the doubt about the port.
func (c *candidatePort) review(now core.Timestamp, stable portReview) {
	own := c.advance(now)
	if own.added.plus(own.pending).problems() > 0 {
		c.problemAt = now
	}

	// Problems before the first success are not held against the candidate, because its instances were still starting.
	if own.added.succeeded > 0 && !c.hasSucceeded {
		c.hasSucceeded = true
		c.own, c.stable = tally{}, tally{}
	}

	// Only a success ends a doubt. Otherwise, a broken candidate would pass as soon as the stable version failed just as often.
	symptom := c.findSymptom(own.latest, stable.latest)
	if symptom == "" && (c.doubt.Since == 0 || own.added.succeeded > 0) {
		c.doubt = core.Doubt{}
		return
	}

	if c.doubt.Since == 0 {
		c.doubt.Since = now
		c.own, c.stable = tally{}, tally{}
	} else {
		c.own, c.stable = c.own.plus(own.added), c.stable.plus(stable.added)
	}
	if symptom != "" {
		c.doubt.Symptom = symptom
	}
	c.doubt.IsSevere = !c.hasSucceeded || 2*(own.latest.problems()+own.latest.rejected) > own.latest.results()

	// The stable version may get few requests or none. Its requests from before the doubt therefore count too, but only if it has
	// had no errors since. During a database outage, those earlier successes would make it look better than the candidate.
	baseline := c.stable.plus(stable.pending)
	if baseline.problems()+baseline.rejected == 0 {
		baseline = stable.latest
	}
	c.judge(now, c.own.plus(own.pending), baseline)
}

// findSymptom returns the way in which the latest requests look worse than those of the stable version, or "" if they do not.
func (c *candidatePort) findSymptom(own, stable tally) core.Symptom {
	problems, usualProblems := own.problemRate(), stable.problemRate()
	rejections := own.rate(own.rejected)
	mayRejectMost := rejections.wilsonBound(clearly.z) > 0.5

	var hasMoreProblems bool
	switch {
	case c.isInstance: // Among many instances, some always look a little worse by chance.
		hasMoreProblems = clearly.isHigher(problems, usualProblems)
	case !c.hasSucceeded: // The stable version would probably have completed one of these requests.
		hasMoreProblems = float64(own.requests())*stable.successShare() >= 0.5
	case mayRejectMost && rejections.exceeds(stable.rate(stable.rejected)):
		return core.SymptomRejecting
	default:
		hasMoreProblems = problems.exceeds(usualProblems)
	}

	if !hasMoreProblems {
		return ""
	}
	return own.symptom()
}

// exceeds reports whether r is more than two standard deviations above the usual rate. If that is 0, one error is enough.
func (r errorRate) exceeds(usual errorRate) bool {
	return r.fraction > usual.fraction+2*math.Sqrt(usual.fraction*(1-usual.fraction)/max(r.samples, 1))
}

// judge decides whether the requests during the doubt confirm it.
func (c *candidatePort) judge(now core.Timestamp, own, stable tally) {
	if !c.isInstance && rejectsMost(own, stable, now-c.doubt.Since) {
		c.doubt.Symptom = core.SymptomRejecting
		c.doubt.IsConfirmed = true
		return
	}

	// A single slow upload to an idle app proves nothing, and neither does an outage in which a few requests succeed.
	missedSuccesses := float64(own.problems()) * stable.successShare()
	servesNothing := own.succeeded == 0 && missedSuccesses >= 2 && stable.successShare() >= 0.25

	// A good candidate fails requests at the same rate as the stable version. On a quiet site, a few such failures can be all of its
	// requests. They count only if that rate makes them unlikely.
	if c.hasSucceeded && math.Pow(stable.problemRate().fraction, float64(own.problems())) > maxChance {
		servesNothing = false
	}

	isWorse := throughoutDoubt.isHigher(own.rate(own.problems()-own.uncompared), stable.rate(stable.problems()))
	c.doubt.IsConfirmed = servesNothing || (isWorse && now < c.problemAt+recoveryMs)
	if c.doubt.IsConfirmed {
		c.doubt.Symptom = own.symptom()
	}
}

// rejectsMost reports whether the candidate has rejected most requests during a doubt, while the stable version has not.
func rejectsMost(own, stable tally, durationMs core.Timestamp) bool {
	rejections, usual := own.rate(own.rejected), stable.rate(stable.rejected)

	// Before DoubtLimitMs, more requests can still arrive, so the decision uses a cautious lower estimate of the share.
	share := rejections.fraction
	if durationMs < DoubtLimitMs {
		share = rejections.wilsonBound(-3)
	}

	isOnlyCandidate := share > 0.5 && usual.fraction < 0.5
	return durationMs >= minRejectionMs && isOnlyCandidate && mostlyRejected.isHigher(rejections, usual)
}

// DoubtLog tracks whether a candidate looks worse than the stable version. The zero value is an empty log.
type DoubtLog struct {
	// Each port is judged by itself, so that a working port for metrics cannot hide a broken port for users.
	backends       map[string]*backendLog
	candidatePorts int
}

type backendLog struct {
	stable        portRequests
	beforeRelease tally
	candidates    map[core.InstanceID]*candidatePort // includes core.AllInstances
}

// backendOf returns the log of a port. It begins with the requests from before the release, because the stable version may get no
// more. If maxWatchedPorts are already watched, it returns a temporary log, so the port is not judged.
func (l *DoubtLog) backendOf(r core.InstanceResponses) *backendLog {
	if b := l.backends[r.Backend]; b != nil {
		return b
	}
	if l.backends == nil {
		l.backends = make(map[string]*backendLog)
	}

	b := &backendLog{beforeRelease: tallyOf(r.BeforeRelease), candidates: make(map[core.InstanceID]*candidatePort)}
	b.stable.older = b.beforeRelease
	if len(l.backends) < maxWatchedPorts {
		l.backends[r.Backend] = b
	}
	return b
}

// AddStable records requests of the stable version that a gateway has reported at the given time.
func (l *DoubtLog) AddStable(now core.Timestamp, gateway string, r core.InstanceResponses) {
	stable := &l.backendOf(r).stable
	stable.add(now, gateway, r)
	stable.unreviewed.overdue += r.Slow.Succeeded // Equally slow requests would look overdue on the candidate.
}

// AddCandidate records requests of a candidate's instance that a gateway has reported at the given time.
func (l *DoubtLog) AddCandidate(now core.Timestamp, gateway string, r core.InstanceResponses) {
	ports := l.backendOf(r).candidates
	for _, id := range []core.InstanceID{core.AllInstances, r.Instance} {
		if ports[id] == nil {
			if l.candidatePorts == maxWatchedPorts {
				return
			}
			ports[id] = &candidatePort{isInstance: id != core.AllInstances}
			l.candidatePorts++
		}

		ports[id].add(now, gateway, r)
		ports[id].unreviewed.succeeded += r.Slow.Succeeded
	}
}

// Review evaluates the requests that were added since its last call, and returns the doubts that delay the release. The key
// core.AllInstances represents the candidate as a whole.
func (l *DoubtLog) Review(now core.Timestamp) map[core.InstanceID]core.Doubt {
	doubts := make(map[core.InstanceID]core.Doubt)
	for _, name := range slices.Sorted(maps.Keys(l.backends)) {
		b := l.backends[name]
		stable := b.stable.advance(now)

		// If the stable version gets almost no new requests, its latest results come from slow requests that were sent earlier. They
		// are not typical, so the requests from before the release are used instead.
		if 2*stable.latest.sent < stable.latest.succeeded {
			stable.latest = b.beforeRelease
		}

		for id, c := range b.candidates {
			c.review(now, stable)

			isDismissed := now >= c.doubt.Since+DoubtLimitMs && !c.doubt.IsConfirmed
			if c.doubt.Since == 0 || isDismissed {
				continue
			}
			if other, hasOther := doubts[id]; !hasOther || c.doubt.Since < other.Since {
				doubts[id] = c.doubt
			}
		}
	}
	return doubts
}

// IsFinal reports whether a doubt is strong enough to act on at the given time. A confirmed doubt about rejections is final at
// once, and any other confirmed doubt after DoubtLimitMs.
func IsFinal(d core.Doubt, now core.Timestamp) bool {
	return d.IsConfirmed && (d.Symptom == core.SymptomRejecting || now >= d.Since+DoubtLimitMs)
}
