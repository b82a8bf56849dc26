package observed

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// Revert returns the change that rolls back a deployment, using deployments.Revert. As in Marathon, the change normally
// restores the previous definitions. If a previous definition was never fully rolled out, the change may restore the
// last fully rolled out definition instead (see rollbackVersion). It does not undo changes that the autoscaler has made
// since the deployment began.
func Revert(st *state.View, d *core.Deployment) (core.Change, error) {
	if d.Move != nil {
		return deployments.Revert(d, st)
	}
	adjusted := *d
	adjusted.Specs = slices.Clone(d.Specs)
	for n := range adjusted.Specs {
		if c := &adjusted.Specs[n]; c.From != 0 {
			c.From = rollbackVersion(st, *c, d)
		}
	}
	ch, err := deployments.Revert(&adjusted, st)
	deployments.KeepCountsInRevert(d, st, &ch)
	return ch, err
}

// rollbackVersion returns the version to which a spec's change is rolled back. This is normally c.From. If c.From or
// c.To was never promoted, it is their stable version. An earlier version is also used if c.From was never fully rolled
// out and one of the following is true:
//   - c.From has a label for canaries or for automatic rollback.
//   - The deployment has a rollback policy.
//   - c.From has the same configuration as c.To.
//   - The client that made the change is the command line, which replaces failing deployments without being forced.
func rollbackVersion(st *state.View, c core.SpecChange, d *core.Deployment) core.Timestamp {
	from, known := st.SpecAt(c.ID, c.From)
	to, exists := st.SpecAt(c.ID, c.To)
	if canary := cmp.Or(core.UnpromotedCanary(from), core.UnpromotedCanary(to)); canary != nil {
		return canary.Stable
	}
	if !known || !exists {
		return c.From
	}
	repeated := core.ConfigRefOf(from) == core.ConfigRefOf(to)
	hasPolicy := deployments.RollbackPolicyOf(d, to) != core.RollbackPolicy{}
	if !repeated && !hasPolicy && d.By.Client != core.ClientCommand && deployments.RolloutOf(from) == (deployments.RolloutSettings{}) {
		return c.From
	}
	oldest := oldestRunningVersion(st, c.ID, c.From) // identifies the last configuration that was not fully replaced
	if from.SpecVersionInfo().IsUpToDate(oldest) {
		return c.From
	}
	target := c.From
	for _, s := range st.SpecVersions(c.ID) { // Find the newest version with that configuration.
		if v := s.SpecVersion(); v < c.From && s.SpecVersionInfo().IsUpToDate(oldest) && v >= oldest &&
			core.UnpromotedCanary(s) == nil {
			target = v
		}
	}
	return target
}

// oldestRunningVersion returns the oldest version that a running instance of a spec has. It returns limit if no running
// instance is older than that.
func oldestRunningVersion(st *state.View, id core.PathID, limit core.Timestamp) core.Timestamp {
	oldest := limit
	for i := range st.InstancesOf(id) {
		if i.Condition == core.Running && i.Goal == core.GoalRunning {
			oldest = min(oldest, i.Version)
		}
	}
	return oldest
}

// stableAfter is how long a launch must run before its configuration counts as working.
const stableAfter = time.Minute

// KeepsFailing reports whether a spec's configuration is in a crash loop. Two conditions must hold. First, the
// configuration's latest failed launch ran for less than stableAfter. Second, no running instance with that
// configuration has been up for much longer than the failed launch ran.
func KeepsFailing(st *state.View, spec core.RunSpec, now core.Timestamp) bool {
	ended := st.EndedInstances(spec.SpecID())
	n := slices.IndexFunc(ended, func(e *core.EndedInstance) bool {
		return e.Failed() && e.ConfigVersion == spec.SpecVersionInfo().LastConfigChangeAt
	})
	if n < 0 || ended[n].RunTime() >= stableAfter {
		return false
	}
	minRunTime := 2*ended[n].RunTime() + stableAfter/10
	for i := range st.InstancesOf(spec.SpecID()) {
		if i.Condition == core.Running && spec.SpecVersionInfo().IsUpToDate(i.Version) && now.Sub(i.ActiveSince) > minRunTime {
			return false
		}
	}
	return true
}
