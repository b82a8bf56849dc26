package deployments

// This file detects new instances that are sent requests and complete none, although the stable version does. The comparison of
// error rates misses them, because a hanging request has no result yet and a refused one is retried elsewhere.

import "stadion/core"

const (
	// RequestStallLimitMs is the time after which a stall fails the release. It equals the gateway's default response timeout.
	RequestStallLimitMs = 60000
	// shortStallMs is the time that the first request may take without delaying the release. It covers a cold start.
	shortStallMs = 3000
	// maxStallEntries limits the ports of instances that are watched separately, and the backends.
	maxStallEntries = 5000
)

// These constants are numbers of missed successes: requests that the stable version would have completed.
const (
	// missedBeforeFirstSuccess stalls a candidate that has never served. It is low, because one success ends the stall.
	missedBeforeFirstSuccess = 0.5
	// missedByChance stalls any instance. Among many instances, some miss a few successes by chance.
	missedByChance = 5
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
}

type candidatePort struct {
	sent      uint64 // requests since the last success
	hasServed bool
	// servesSince is the time of the first success if a long stall preceded it, and otherwise 0.
	servesSince core.Timestamp

	stalledSince core.Timestamp // 0 without a stall
	stall        core.RequestStall
	isOverdue    bool
}

// AddStable records requests of the stable version that were reported at the given time.
func (l *StallLog) AddStable(now core.Timestamp, r core.InstanceResponses) {
	stable := l.stablePortOf(r)
	stable.latest.Add(r.Judged(), recentRequests)
	if r.Judged().Succeeded > 0 {
		stable.succeededAt = now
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
	if r.Judged().Count() == 0 && !r.IsWaiting {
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
		case r.Judged().Succeeded > 0:
			c.addSuccess(now)
		case id == core.AllInstances && !c.hasServed:
			c.addMisses(now, r, stable, missedBeforeFirstSuccess)
		case id != core.AllInstances:
			c.addMisses(now, r, stable, missedByChance)
		}
	}
}

// addSuccess ends a stall. Only a long wait for the first success still delays the release, so that the instance is observed under
// traffic for its whole minimum healthy time. If later stalls did, an app with slow requests would never complete that time.
func (c *candidatePort) addSuccess(now core.Timestamp) {
	wasLongStall := c.stalledSince != 0 && c.stall.SeenAt-c.stalledSince > shortStallMs
	if wasLongStall && !c.hasServed {
		c.servesSince = c.stall.SeenAt
	}
	*c = candidatePort{hasServed: true, servesSince: c.servesSince}
}

// addMisses records a report without a success. A stall lasts while the port has missed at least minMissed successes.
func (c *candidatePort) addMisses(now core.Timestamp, r core.InstanceResponses, stable *stablePort, minMissed float64) {
	c.sent += r.Sent
	latest := stable.latest.Sum()

	// A request that was sent before a failover is waiting without having been counted.
	missed := float64(max(c.sent, 1)) * float64(latest.Succeeded) / float64(max(latest.Count(), 1))

	// An instance that has worked may be in a shared outage. Only a stable version that works right now rules that out.
	mayShareOutage := c.hasServed && now > stable.succeededAt+core.StallMemoryMs
	if missed < minMissed || mayShareOutage {
		c.stalledSince = 0
		c.isOverdue = false
		return
	}

	if c.stalledSince == 0 || now > c.stall.SeenAt+core.StallMemoryMs {
		c.stalledSince = now
	}
	c.stall = core.RequestStall{SeenAt: now, IsRefusing: r.IsRefusing}
	c.isOverdue = now >= c.stalledSince+RequestStallLimitMs && missed >= missedForFailure
}

// Stalls returns the latest stall of each instance that delays its minimum healthy time. The key core.AllInstances is present if
// the candidate has been slow to complete its first request.
func (l *StallLog) Stalls() map[core.InstanceID]core.RequestStall {
	stalls := make(map[core.InstanceID]core.RequestStall)
	for key, c := range l.candidates {
		stall := c.stall
		if c.stalledSince == 0 {
			stall = core.RequestStall{SeenAt: c.servesSince, IsOver: true}
		}
		if stall.SeenAt == 0 {
			continue
		}

		if other, hasOtherPort := stalls[key.instance]; hasOtherPort {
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
