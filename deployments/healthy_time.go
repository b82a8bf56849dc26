package deployments

import (
	"cmp"
	"slices"

	"stadion/core"
)

// HealthyTimeOf returns the number of milliseconds for which a new instance must stay healthy before an action counts it.
// Until then, the instance replaces no old instance and the action does not finish, so the release can still be rolled
// back. The result is 0 without a rollback policy, for a move, for a return to an earlier version, and for scaling unless
// the policy was requested with that change.
func HealthyTimeOf(d *core.Deployment, a core.Action, target core.RunSpec) core.Timestamp {
	seconds := RollbackPolicyOf(d, target).HealthySeconds
	if seconds == 0 || d.Move != nil || d.IsRecovery() {
		return 0
	}
	n, found := slices.BinarySearchFunc(d.Specs, a.Spec, func(c core.SpecChange, id core.PathID) int { return cmp.Compare(c.ID, id) })
	if !found {
		return 0
	}
	isRelease := a.Kind == core.ActionRestart || d.Specs[n].From == 0 || hasRequestedPolicy(d)
	if !isRelease {
		return 0
	}
	return 1000 * core.Timestamp(seconds)
}

// hasStayedHealthy reports whether a healthy and ready instance has completed the minimum healthy time.
func (v *SpecView) hasStayedHealthy(i *core.Instance) bool {
	if v.HealthyTimeMs == 0 {
		return true
	}
	since, isKnown := v.HealthySince(i)
	return isKnown && since+v.HealthyTimeMs <= v.Now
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
		if isKnown && end > v.Now && (d.RecheckAt == 0 || end < d.RecheckAt) {
			d.RecheckAt = end
		}
	}
}

// lastProvenConfig returns the time of the oldest configuration that has a healthy instance. A rollback returns to that
// configuration, because all later releases are unfinished. The result is 0 if there is no minimum healthy time.
func (v *SpecView) lastProvenConfig() (oldest core.Timestamp) {
	if v.HealthyTimeMs == 0 {
		return 0
	}
	for _, i := range v.Instances {
		if i.Goal == core.GoalRunning && v.isHealthy(i) && (oldest == 0 || v.configOf(i) < oldest) {
			oldest = v.configOf(i)
		}
	}
	return oldest
}

func (v *SpecView) configOf(i *core.Instance) core.Timestamp {
	return v.specOf(i).SpecVersionInfo().LastConfigChangeAt
}
