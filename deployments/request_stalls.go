package deployments

// This file detects new instances that are sent requests and complete none, although the stable version does. The comparison of
// error rates misses them, because a hanging request has no result yet and a refused one is retried elsewhere.

import "stadion/core"

const (
	// RequestStallLimitMs is the time after which a stall fails the release. It equals the gateway's default response timeout.
	RequestStallLimitMs = 60000
	// shortStallMs is the time that the first request may take without delaying the release. It covers a cold start.
	shortStallMs = 3000
	// provenAfterMs is the time that the successes of a port must span before only the comparison judges it. Without this end, an
	// app with slow requests would rarely have a moment in which none of its instances is stalled.
	provenAfterMs = 7000
	// maxStallEntries limits the ports of instances that are watched separately, and the backends.
	maxStallEntries = 5000
)

// These constants are numbers of missed successes: requests that the stable version would have completed.
const (
	// missedBeforeFirstSuccess stalls a candidate that has never served. It is low, because one success ends the stall.
	missedBeforeFirstSuccess = 0.5
	// missedByChance stalls any instance. Among many instances, some miss a few successes by chance.
	missedByChance = 5
	// missedByStable shows that the stable version completes no requests either.
	missedByStable = 3
	// missedForFailure keeps a single slow upload to an idle app from failing the release.
	missedForFailure = 2
)

// StallLog tracks whether the instances of a candidate complete requests. The zero value is an empty log.
type StallLog struct {
	stable     map[string]*stablePort // by backend
	candidates map[stallKey]*candidatePort
}

// stallKey identifies a port of an instance or of core.AllInstances. Each port is judged by itself, so that a working port for
// metrics cannot hide a broken port for users.
type stallKey struct {
	instance core.InstanceID
	backend  string
}

type stablePort struct {
	latest      core.LatestRequests
	succeededAt core.Timestamp
	sent        uint64 // requests since the last success
}

// expectedSuccesses returns how many of the given number of requests the stable version would usually complete.
func (s *stablePort) expectedSuccesses(requests uint64) float64 {
	latest := s.latest.Sum()
	return float64(requests) * float64(latest.Succeeded) / float64(max(latest.Count(), 1))
}

type candidatePort struct {
	sent           uint64         // requests since the last success
	firstSuccessAt core.Timestamp // 0 if there has been none
	isProven       bool           // see provenAfterMs
	// lateStartAt is the end of a long stall before the first success, or 0 if there was none.
	lateStartAt core.Timestamp

	stall     core.RequestStall // since the last success; zero if there is none
	isOverdue bool
}

func (c *candidatePort) hasLongStall() bool { return c.stall.SeenAt-c.stall.Since > shortStallMs }

// AddStable records requests of the stable version that were reported at the given time.
func (l *StallLog) AddStable(now core.Timestamp, r core.InstanceResponses) {
	stable := l.stablePortOf(r)
	stable.latest.Add(r.Judged(), recentRequests)
	stable.sent += r.Sent
	if r.Judged().Succeeded > 0 {
		stable.succeededAt = now
		stable.sent = 0
	}
}

// stablePortOf returns the evidence about the stable version on a port. It begins with the requests from before the release,
// because the stable version may get no more. Beyond the limit of the log, the result is not retained.
func (l *StallLog) stablePortOf(r core.InstanceResponses) *stablePort {
	if l.stable == nil {
		l.stable = make(map[string]*stablePort)
		l.candidates = make(map[stallKey]*candidatePort)
	}

	stable := l.stable[r.Backend]
	if stable == nil {
		stable = &stablePort{}
		stable.latest.Add(r.BeforeRelease, recentRequests)
		if len(l.stable) < maxStallEntries {
			l.stable[r.Backend] = stable
		}
	}
	return stable
}

// AddCandidate records requests of a candidate's instance that were reported at the given time.
func (l *StallLog) AddCandidate(now core.Timestamp, r core.InstanceResponses) {
	stable := l.stablePortOf(r)
	hasSucceeded := r.Judged().Succeeded+r.Slow.Succeeded > 0
	if !hasSucceeded && r.Judged().Count()+r.Waiting == 0 {
		return
	}

	// The candidate is also watched as a whole. With little traffic, an instance would otherwise prove itself by getting no request.
	for _, id := range []core.InstanceID{core.AllInstances, r.Instance} {
		key := stallKey{id, r.Backend}
		if l.candidates[key] == nil {
			if len(l.candidates) == maxStallEntries {
				return
			}
			l.candidates[key] = &candidatePort{}
		}

		c := l.candidates[key]
		switch {
		case hasSucceeded:
			c.addSuccess(now)
		case id == core.AllInstances && c.firstSuccessAt == 0:
			c.addMisses(now, r, stable, missedBeforeFirstSuccess)
		case id != core.AllInstances && !c.isProven:
			c.addMisses(now, r, stable, missedByChance)
		}
	}
}

// addSuccess ends a stall. Only a long wait for the first success still delays the release, so that the instance is observed under
// traffic for its whole minimum healthy time.
func (c *candidatePort) addSuccess(now core.Timestamp) {
	if c.firstSuccessAt == 0 {
		c.firstSuccessAt = now
		if c.hasLongStall() {
			c.lateStartAt = c.stall.SeenAt
		}
	}

	c.isProven = now >= c.firstSuccessAt+provenAfterMs
	c.sent = 0
	c.stall = core.RequestStall{}
	c.isOverdue = false
}

// addMisses records a report without a success. It shows a stall if the port has missed at least minMissed successes.
func (c *candidatePort) addMisses(now core.Timestamp, r core.InstanceResponses, stable *stablePort, minMissed float64) {
	c.sent += r.Sent

	// Requests can be waiting since before the last success or a failover.
	missed := stable.expectedSuccesses(max(c.sent, r.Waiting))
	isStableServing := stable.expectedSuccesses(stable.sent) < missedByStable
	isBehindStable := missed >= minMissed && isStableServing

	// A shared outage lets the healthy time run from now on, but does not return the time that was lost. It cannot explain a
	// closed port, so it does not interrupt that kind of stall.
	isStillRefusing := r.IsRefusing && c.stall.IsRefusing
	if !isBehindStable && !isStillRefusing {
		return
	}

	if !c.stall.IsOngoing(now) {
		c.stall.Since = now
	}
	c.stall.SeenAt = now
	c.stall.IsRefusing = r.IsRefusing

	// Old evidence justifies a rollback only if the stable version has had no chance to renew it.
	isStableConfirmed := stable.sent == 0 || stable.succeededAt > c.stall.Since
	isConclusive := isStableServing && isStableConfirmed && missed >= missedForFailure
	c.isOverdue = isConclusive && now >= c.stall.Since+RequestStallLimitMs
}

// Stalls returns the latest stall of each instance that delays its minimum healthy time. The key core.AllInstances is present if
// the candidate has been slow to complete its first request.
func (l *StallLog) Stalls() map[core.InstanceID]core.RequestStall {
	stalls := make(map[core.InstanceID]core.RequestStall)
	for key, c := range l.candidates {
		// A working instance often has a moment without a success.
		stall := c.stall
		if c.firstSuccessAt != 0 && !c.hasLongStall() {
			stall = core.RequestStall{Since: c.lateStartAt, SeenAt: c.lateStartAt, IsOver: true}
		}
		if stall.SeenAt == 0 {
			continue
		}

		if other, hasOtherPort := stalls[key.instance]; hasOtherPort {
			stall.Since = min(stall.Since, other.Since)
			stall.SeenAt = max(stall.SeenAt, other.SeenAt)
			stall.IsRefusing = stall.IsRefusing || other.IsRefusing
			stall.IsOver = stall.IsOver && other.IsOver
		}
		stalls[key.instance] = stall
	}
	return stalls
}

// IsOverdue reports whether a report at the given time has shown a stall that has lasted for RequestStallLimitMs.
func (l *StallLog) IsOverdue(now core.Timestamp) bool {
	for _, c := range l.candidates {
		if c.isOverdue && c.stall.SeenAt == now {
			return true
		}
	}
	return false
}
