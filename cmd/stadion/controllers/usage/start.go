package usage

import (
	"stadion/core"
	"stadion/core/observed"
	"stadion/core/state"
)

// launchStart records when a launch of an instance finished starting.
type launchStart struct {
	incarnation int
	readyAt     core.Timestamp // when the launch first passed its checks, or a later time; 0 if it has not passed them
}

// IsStarting reports whether the usage of a running instance may include the work of its start. This is the case until
// its current launch has passed its health and readiness checks once, and while the window of its latest sample begins
// before that moment. Checks that fail afterwards do not change the result.
func (c *Collector) IsStarting(i *core.Instance) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	r := c.instances[i.ID]
	if r == nil || r.start.incarnation != i.Incarnation || r.start.readyAt == 0 {
		return true
	}
	return r.hasSample(i) && r.windowStart < r.start.readyAt
}

// firstReadyAt returns the time at which a running instance first passed its checks, or 0 if it has not passed them. It
// returns now if the exact time is unknown.
func (c *Collector) firstReadyAt(view *state.View, i *core.Instance, now core.Timestamp) core.Timestamp {
	spec, isKnown := view.SpecOf(i)
	if !isKnown {
		return now
	}
	readyAt := max(i.ActiveSince, 1)
	if spec.HasHealthChecks() {
		readyAt = c.firstHealthyAt(view, i, now)
	}
	if readyAt == 0 || !spec.HasReadinessChecks() {
		return min(readyAt, now) // An earlier leader's clock may have been ahead.
	}
	// Readiness checks run only while a deployment waits for the instance, and their results have no timestamps.
	result, hasResult := view.Readiness(i.Tasks[0].ID)
	d, isHeld := view.HolderOf(i.Spec)
	if hasResult && !result.Ready || !hasResult && isHeld && i.Version >= d.Version {
		return 0
	}
	return now
}

// firstHealthyAt is like firstReadyAt, but considers only the health checks. An instance can become healthy and then
// overloaded between two rounds, so its current health is not enough.
func (c *Collector) firstHealthyAt(view *state.View, i *core.Instance, now core.Timestamp) (at core.Timestamp) {
	health := view.Health(i.ID)
	if health == nil { // Pods have no health results.
		if observed.HealthPredicate(view)(i) {
			return now
		}
		return 0
	}
	for _, r := range health.Results {
		switch {
		case r.FirstSuccess != 0:
			at = max(at, r.FirstSuccess)
		case r.Alive, r.LastFailure != 0 && i.ActiveSince < c.createdAt:
			// The check may have passed under an earlier leader. A failure is recorded only after a success or after
			// the grace period, so the start is over in either case.
			at = now
		default:
			return 0
		}
	}
	return at
}
