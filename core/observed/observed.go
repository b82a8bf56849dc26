// Package observed builds the view of a spec's instances that deployments.Next uses for its decisions. Deployments, dry
// runs and core/explain share this view, so they agree on which instances are healthy and ready.
package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

// ForAction returns the view that deployments.Next needs for an action's spec. The deployment d may be nil.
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

// Spec returns the view that deployments.Next needs to bring a spec to the target definition. The target is nil if the
// spec is being removed. Dry runs use the same view as real deployments, so that their predictions match.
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

// Healthy returns a predicate that reports whether an instance is running and passes all of its health checks.
func Healthy(st *state.View) func(*core.Instance) bool {
	own := definitions(st)
	return func(i *core.Instance) bool { return consideredHealthy(st, own, i) }
}

// definitions returns a version of SpecOf that caches its last result. Consecutive instances of a spec nearly always
// have the same version.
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

// consideredHealthy reports whether an instance is running and passes all health checks of its own version.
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

// podHealthy reports whether every container that has a health check is healthy. It skips containers that have finished
// while others still run, because their final status carries no health.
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

// consideredReady reports whether an instance has passed its readiness check or has none.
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
