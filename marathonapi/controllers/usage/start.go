package usage

import (
	"cmp"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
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
func firstReadyAt(view *state.View, i *core.Instance, now core.Timestamp) core.Timestamp {
	if observed.AvailabilityOf(view, i) == core.Unproven {
		return 0
	}

	spec, isKnown := view.SpecOf(i)
	health := view.Health(i.ID)
	if !isKnown {
		return now
	}
	// Readiness results and the health results of pods have no timestamps.
	lacksHealthResults := spec.HasHealthChecks() && health == nil
	if spec.HasReadinessChecks() || lacksHealthResults {
		return now
	}

	readyAt := max(i.ActiveSince, 1)
	if health != nil {
		for _, r := range health.Results {
			readyAt = max(readyAt, cmp.Or(r.FirstSuccess, now))
		}
	}
	return min(readyAt, now) // An earlier leader's clock may have been ahead.
}
