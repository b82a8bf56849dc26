package autoscale

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	scaleDownWindow = 5 * time.Minute // an app is not scaled below its highest demand in this period
	warmUpPeriod    = time.Minute     // time after a deployment in which new instances may lack a sample

	maxReversals   = 3 // this many changes of direction within reversalWindow suspend scaling down
	reversalWindow = 30 * time.Minute
	flappingPause  = time.Hour

	measurementsAlertDelay = 10 * time.Minute
	deploymentAlertDelay   = 2 * time.Minute
	rejectionAlertDelay    = 2 * time.Minute
)

// history holds the recent demands and changes of one app.
type history struct {
	policy       core.AutoscalePolicy
	isDryRun     bool
	wasSuspended bool
	// peaks holds each demand within scaleDownWindow that is higher than all later demands. The first entry is
	// therefore the highest.
	peaks           []peak
	version         core.Timestamp // the app's version at the last evaluation
	changedAt       core.Timestamp // last time at which the app had a new version or a deployment
	lastChosenCount int            // the count that the last evaluation chose

	direction int              // direction of the last change: 1 for up, -1 for down, 0 if there was none
	reversals []core.Timestamp // times of the recent changes of direction; fewer than maxReversals

	unmeasured, deploying, overloaded, flapping, rejection condition
}

type peak struct {
	at     core.Timestamp
	demand float64
}

// condition records a state of an app, such as flapping. The condition is active while its message is not empty.
type condition struct {
	message string
	since   core.Timestamp
}

func (c *condition) update(message string, now core.Timestamp) {
	if c.message == "" {
		c.since = now
	}
	c.message = message
}

func (c *condition) hasLasted(d time.Duration, now core.Timestamp) bool {
	return c.message != "" && now.Sub(c.since) >= d
}

// newHistory returns a history whose first demand is the current instance count. Nothing is known about the earlier
// load, so the app is not scaled down until it has been observed for a whole scaleDownWindow.
func newHistory(app types.Autoscaler, now core.Timestamp) *history {
	return &history{
		policy:       core.AutoscalePolicy{Min: app.Min, Max: app.Max, Targets: app.Targets},
		isDryRun:     app.DryRun,
		wasSuspended: app.Instances == 0,
		peaks:        []peak{{now, float64(app.Instances)}},
	}
}

// appliesTo reports whether the history is still valid for the app.
func (h *history) appliesTo(app types.Autoscaler) bool {
	hasSamePolicy := h.policy.Min == app.Min && h.policy.Max == app.Max && slices.Equal(h.policy.Targets, app.Targets)
	return hasSamePolicy && h.isDryRun == app.DryRun && h.wasSuspended == (app.Instances == 0)
}

// isWarmingUp reports whether the app has changed so recently that its newest instances may not have been measured.
func (h *history) isWarmingUp(app types.Autoscaler, now core.Timestamp) bool {
	return app.Version != h.version || now.Sub(h.changedAt) < warmUpPeriod
}

func (h *history) recordDemand(demand float64, now core.Timestamp) {
	h.peaks = slices.DeleteFunc(h.peaks, func(p peak) bool { return p.demand <= demand || now.Sub(p.at) >= scaleDownWindow })
	h.peaks = append(h.peaks, peak{now, demand})
}

// updateDeployment records whether the autoscaler has to wait for a deployment. It also waits after an upgrade was
// stopped halfway, because new instances would get the version that was stopped.
func (h *history) updateDeployment(app types.Autoscaler, cause string, isAboveTarget bool, now core.Timestamp) {
	message := ""
	switch {
	case app.Deployment != "":
		message = "The autoscaler waits until the deployment " + format.ShortID(app.Deployment) + " has finished."
	case app.Outdated > 0:
		message = "The autoscaler waits, because an upgrade was stopped before it replaced all instances. " +
			"Deploy the app again or roll it back."
	}
	h.deploying.update(message, now)

	if message == "" || !isAboveTarget {
		cause = ""
	}
	h.overloaded.update(cause, now)

	if message != "" || app.Version != h.version {
		h.version = app.Version
		h.changedAt = now
	}
}

// suspendIfFlapping reports whether scaling down is suspended. It is called before each step down. If this step would
// be reversal number maxReversals, the suspension starts and the step is not taken. A flapping app therefore always
// stays at its higher count.
func (h *history) suspendIfFlapping(now core.Timestamp) bool {
	if h.flapping.message == "" && h.direction > 0 && h.countReversals(now) == maxReversals-1 {
		h.startFlappingPause(now)
	}
	return h.flapping.message != ""
}

// recordChange records that the autoscaler has changed the instance count.
func (h *history) recordChange(d types.AutoscaleDecision) {
	direction := cmp.Compare(d.To, d.From)
	if direction == -h.direction {
		h.reversals = append(h.reversals, d.At)
		if h.countReversals(d.At) == maxReversals {
			h.startFlappingPause(d.At)
		}
	}
	h.direction = direction
}

// countReversals deletes the reversals that are older than reversalWindow and returns how many remain.
func (h *history) countReversals(now core.Timestamp) int {
	h.reversals = slices.DeleteFunc(h.reversals, func(at core.Timestamp) bool { return now.Sub(at) > reversalWindow })
	return len(h.reversals)
}

func (h *history) startFlappingPause(now core.Timestamp) {
	h.reversals = nil
	h.flapping.update("The direction of scaling changed three times in 30 minutes, so the app is not scaled down for "+
		"an hour.", now)
}

// activeBlock returns the safeguard that restricts the autoscaler, or nil if there is none. If several safeguards apply, a
// safeguard whose alert is due takes precedence. No alert is due in a dry run.
func (h *history) activeBlock(now core.Timestamp) (first *types.AutoscalerBlock) {
	for _, c := range []struct {
		condition
		cause    types.BlockCause
		alertDue bool
	}{
		{h.rejection, types.BlockedByRejection, h.rejection.hasLasted(rejectionAlertDelay, now)},
		{h.deploying, types.BlockedByDeployment, h.overloaded.hasLasted(deploymentAlertDelay, now)},
		{h.unmeasured, types.BlockedByMeasurements, h.unmeasured.hasLasted(measurementsAlertDelay, now)},
		{h.flapping, types.BlockedByFlapping, true},
	} {
		if c.message == "" {
			continue
		}
		b := &types.AutoscalerBlock{Cause: c.cause, Message: c.message, Since: c.since, AlertDue: c.alertDue && !h.isDryRun}
		if b.AlertDue {
			return b
		}
		first = cmp.Or(first, b)
	}
	return first
}
