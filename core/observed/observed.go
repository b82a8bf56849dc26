// Package observed tells what runs of a spec, as those see it who decide about it (deployments.Next), who are told
// beforehand (dry runs) and who ask why it does not run (core/explain).
package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

// ForAction is what deployments.Next sees of the spec of an action.
func ForAction(st *state.View, now core.Timestamp, a core.Action, d *core.Deployment) *deployments.SpecView {
	var spec core.RunSpec
	if a.Kind != core.ActionStop {
		var ok bool
		if spec, ok = st.SpecAt(a.Spec, a.Version); !ok {
			spec, _ = st.Spec(a.Spec)
		}
	}
	var sentenced []core.InstanceID
	if d != nil {
		sentenced = d.Sentenced
	}
	v := Spec(st, a.Spec, spec, sentenced)
	v.Now = now
	if spec != nil {
		v.Canaries = deployments.CanariesOf(d, spec)
	}
	return v
}

// Spec is what deployments.Next sees of a spec that is to become target, nil if it is to go. What a client is told
// beforehand (dryRun) is decided on the same view as what is done.
func Spec(st *state.View, id core.PathID, target core.RunSpec, sentenced []core.InstanceID) *deployments.SpecView {
	own := definitions(st)
	v := &deployments.SpecView{Target: target,
		Instances: slices.AppendSeq(make([]*core.Instance, 0, st.Counts(id).Instances), st.InstancesOf(id)),
		Healthy:   func(i *core.Instance) bool { return consideredHealthy(st, own, i) },
		Ready:     func(i *core.Instance) bool { return consideredReady(st, own, i) }}
	if target == nil {
		return v
	}
	if len(sentenced) > 0 {
		named := make(map[core.InstanceID]bool, len(sentenced))
		for _, id := range sentenced {
			named[id] = true
		}
		v.Sentenced = func(id core.InstanceID) bool { return named[id] }
	}
	v.ConstraintKills = func(live []*core.Instance, n int) []core.InstanceID {
		return offers.ConstraintKills(target, live, n)
	}
	return v
}

// Healthy tells of instances whether they run and pass the health checks that they have.
func Healthy(st *state.View) func(*core.Instance) bool {
	own := definitions(st)
	return func(i *core.Instance) bool { return consideredHealthy(st, own, i) }
}

// definitions is SpecOf for the instances of one spec in a row, which nearly all have the same version.
func definitions(st *state.View) func(*core.Instance) (core.RunSpec, bool) {
	var last *core.Instance
	var spec core.RunSpec
	var known bool
	return func(i *core.Instance) (core.RunSpec, bool) {
		if last == nil || last.Version != i.Version || last.Spec != i.Spec {
			last = i
			spec, known = st.SpecOf(i)
		}
		return spec, known
	}
}

// consideredHealthy: runs, and all its health checks are alive when its version has any (D-01).
func consideredHealthy(st *state.View, own func(*core.Instance) (core.RunSpec, bool), i *core.Instance) bool {
	if i.Condition != core.Running {
		return false
	}
	s, ok := own(i)
	if !ok || !s.HasHealthChecks() {
		return true
	}
	if pod, ok := s.(*core.Pod); ok {
		return podHealthy(pod, i)
	}
	return st.Health(i.ID).Aggregate() == core.Healthy
}

// podHealthy: every container with a check reports that it is healthy (behaviour.md 11.6). One that has finished while
// others run is asked nothing more: its last status carries no health (behaviour.md 7.1).
func podHealthy(pod *core.Pod, i *core.Instance) bool {
	for n := range pod.Containers {
		c := &pod.Containers[n]
		if c.HealthCheck == nil {
			continue
		}
		k := slices.IndexFunc(i.Tasks, func(t core.Task) bool { return t.Container == c.Name })
		if k >= 0 && i.Tasks[k].Condition == core.Finished {
			continue
		}
		if k < 0 || i.Tasks[k].Status == nil || i.Tasks[k].Status.Healthy != core.Healthy {
			return false
		}
	}
	return true
}

// consideredReady: its readiness check has passed, or there is none.
func consideredReady(st *state.View, own func(*core.Instance) (core.RunSpec, bool), i *core.Instance) bool {
	s, ok := own(i)
	if !ok || !s.HasReadinessChecks() {
		return true
	}
	if len(i.Tasks) == 0 {
		return false
	}
	r, ok := st.Readiness(i.Tasks[0].ID)
	return ok && r.Ready
}
