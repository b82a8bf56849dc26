package observed

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// Revert returns the change that rolls back a deployment, using deployments.Revert. As in Marathon, it restores the
// previous definitions. In the cases described at rolledOut, it skips a previous definition that was never fully rolled
// out and restores the last one that was.
func Revert(st *state.View, d *core.Deployment) (core.Change, error) {
	back := *d
	back.Specs = slices.Clone(d.Specs)
	for n := range back.Specs {
		if c := &back.Specs[n]; c.From != 0 {
			c.From = rolledOut(st, *c)
		}
	}
	return deployments.Revert(&back, st)
}

// rolledOut returns the version to which a spec's change is rolled back. This is normally c.From. An incompletely
// rolled out c.From is skipped if it is a canary that was never promoted, if it has a label for automatic rollback, or
// if the deployment only repeats its configuration.
func rolledOut(st *state.View, c core.SpecChange) core.Timestamp {
	from, known := st.SpecAt(c.ID, c.From)
	to, exists := st.SpecAt(c.ID, c.To)
	if !known || !exists {
		return c.From
	}
	repeated := core.RefOf(from) == core.RefOf(to)
	if !repeated && deployments.RolloutOf(from) == (deployments.Rollout{}) {
		return c.From
	}
	oldest := c.From // The oldest running instance identifies the last configuration that was not fully replaced.
	for i := range st.InstancesOf(c.ID) {
		if i.Condition == core.Running && i.Goal == core.GoalRunning {
			oldest = min(oldest, i.Version)
		}
	}
	if from.Stamps().UpToDate(oldest) {
		return c.From
	}
	back := c.From
	for _, s := range st.SpecVersions(c.ID) { // Find the newest version with that configuration.
		if v := s.SpecVersion(); v < c.From && s.Stamps().UpToDate(oldest) && v >= oldest {
			back = v
		}
	}
	return back
}

// provenAfter is how long a launch must run before its configuration counts as working.
const provenAfter = time.Minute

// KeepsFailing reports whether the latest failed launch of a spec's configuration ran for less than provenAfter, and no
// running instance of that configuration has lasted much longer.
func KeepsFailing(st *state.View, spec core.RunSpec, now core.Timestamp) bool {
	ended := st.EndedInstances(spec.SpecID())
	n := slices.IndexFunc(ended, func(e *core.EndedInstance) bool {
		return e.Failed() && e.Configuration == spec.Stamps().LastConfigChangeAt
	})
	if n < 0 || ended[n].RunTime() >= provenAfter {
		return false
	}
	further := 2*ended[n].RunTime() + provenAfter/10
	for i := range st.InstancesOf(spec.SpecID()) {
		if i.Condition == core.Running && spec.Stamps().UpToDate(i.Version) && now.Sub(i.ActiveSince) > further {
			return false
		}
	}
	return true
}
