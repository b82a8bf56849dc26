package autoscale

import (
	"fmt"
	"math"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	tolerance     = 0.1  // deviation from a target that is ignored, as a fraction
	roundingError = 1e-9 // keeps floating-point error from adding an instance
	minStepUp     = 4    // one step may add this many instances or double the count, whichever is more
)

// result is the outcome of one evaluation.
type result struct {
	count       int    // the count that the app should have now
	recommended int    // the count that is based only on the measurements; 0 if there are no measurements
	cause       string // a sentence about the decisive measurement or limit; empty if there is none
	note        string // a sentence that explains why count is not higher or lower
}

// evaluate records the measurements of an app and returns the instance count that the app should have. The app must
// have at least one instance.
func (h *history) evaluate(app types.Autoscaler, measurements []measurement, now core.Timestamp) result {
	n := app.Instances
	demand, cause, problems := summarize(measurements)
	if problems != "" {
		demand = max(demand, float64(n))
		problems += " The app is not scaled down."
	}

	h.recordDemand(demand, now)
	wanted := recommend(demand, n)
	h.unmeasured.update(problems, now)
	h.updateDeployment(app, cause, wanted > n, now)
	if h.flapping.hasLasted(flappingPause, now) {
		h.flapping.update("", now)
	}

	r := result{count: n, cause: cause}
	if cause != "" {
		r.recommended = h.clamp(wanted)
	}
	if app.PausedUntil != 0 || h.deploying.message != "" {
		return r
	}

	switch {
	case n != h.clamp(n):
		r.count = h.clamp(n)
		r.cause = fmt.Sprintf("The app must have between %d and %d instances.", h.policy.Min, h.policy.Max)
	case wanted > n:
		r.count = h.clamp(min(wanted, n+max(n, minStepUp)))
		if wanted > h.policy.Max {
			r.note = fmt.Sprintf("The maximum is %s.", format.Count(h.policy.Max, "instance"))
		}
	case h.clamp(wanted) < n:
		if lower := h.clamp(recommend(h.peaks[0].demand, n)); lower >= n {
			r.note = "The app is scaled down once the load has been low for 5 minutes."
		} else if !h.suspendIfFlapping(now) {
			r.count = lower
		}
	}
	return r
}

// summarize returns the highest demand, the description of its measurement, and the problems of all measurements.
func summarize(measurements []measurement) (demand float64, cause, problems string) {
	for _, m := range measurements {
		if m.Measured != nil && (cause == "" || m.demand > demand) {
			demand = m.demand
			cause = m.describe()
		}
		problems = strings.TrimSpace(problems + " " + m.Problem)
	}
	return demand, cause, problems
}

// recommend returns the number of instances for a demand. It returns the current count if the demand differs from that
// count by no more than the tolerance.
func recommend(demand float64, current int) int {
	if math.Abs(demand/float64(current)-1) <= tolerance+roundingError {
		return current
	}
	return int(math.Ceil(min(demand, math.MaxInt32) - roundingError))
}

func (h *history) clamp(n int) int { return min(max(n, h.policy.Min), h.policy.Max) }
