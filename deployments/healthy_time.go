package deployments

import (
	"cmp"

	"stadion/core"
)

// PlannedWaitMs returns the longest time for which the planner deliberately makes no progress. The machine adds it to the
// progress deadline of a release and to the stall timeout of a deployment.
func (v *SpecView) PlannedWaitMs() core.Timestamp {
	// A new instance replaces no old one during its minimum healthy time.
	return v.HealthyTimeMs
}

// hasStayedHealthy reports whether a healthy and ready instance has completed the minimum healthy time.
func (v *SpecView) hasStayedHealthy(i *core.Instance) bool {
	if v.HealthyTimeMs == 0 {
		return true
	}

	since, isKnown := v.HealthySince(i)
	return isKnown && since+v.HealthyTimeMs <= v.Now
}

// CountStayedHealthy returns how many of the given healthy and ready instances have completed the minimum healthy time.
func (v *SpecView) CountStayedHealthy(instances []*core.Instance) (n int) {
	for _, i := range instances {
		if v.hasStayedHealthy(i) {
			n++
		}
	}
	return n
}

// recheckAfterHealthyTime lowers d.RecheckAt to the time at which the next instance completes the minimum healthy time.
func (v *SpecView) recheckAfterHealthyTime(d *Decision) {
	if v.HealthyTimeMs == 0 || d.Done {
		return
	}

	for _, i := range v.Instances {
		if !v.isHealthy(i) {
			continue
		}

		since, isKnown := v.HealthySince(i)
		end := since + v.HealthyTimeMs
		if isKnown && end > v.Now {
			d.RecheckAt = earliest(d.RecheckAt, end)
		}
	}
}

// earliest returns the earlier of two times, where 0 means never.
func earliest(a, b core.Timestamp) core.Timestamp { return min(cmp.Or(a, b), cmp.Or(b, a)) }
