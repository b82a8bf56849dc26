package observed

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// Revert is the change that takes a deployment back (deployments.Revert). It goes to the definitions of before, as
// Marathon does; where nobody would want to go back to one that never was rolled out in full, to the last one that was.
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

// rolledOut is the version of a spec that its change goes back to. A canary that nobody promoted, a rollout under a
// label that takes it back, and one that the deployment only repeats are passed over (http-api.md 18).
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
	oldest := c.From // what still runs of a configuration says how far the ones after it came
	for i := range st.InstancesOf(c.ID) {
		if i.Condition == core.Running && i.Goal == core.GoalRunning {
			oldest = min(oldest, i.Version)
		}
	}
	if from.Stamps().UpToDate(oldest) {
		return c.From
	}
	back := c.From
	for _, s := range st.SpecVersions(c.ID) { // the newest of that configuration
		if v := s.SpecVersion(); v < c.From && s.Stamps().UpToDate(oldest) && v >= oldest {
			back = v
		}
	}
	return back
}

// provenAfter is how long a launch has to run for its configuration to count as one that works.
const provenAfter = time.Minute

// KeepsFailing: the last launch of a spec's configuration has failed early, and none that runs has come much further.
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
