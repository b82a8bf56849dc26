package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// Fallback returns the definition that a spec falls back on: the baseline of its release, or else its stable version. It
// returns nil if there is none.
func Fallback(st *state.View, id core.PathID) (spec core.RunSpec) {
	if r := st.Release(id); r != nil {
		spec, _ = st.SpecAt(id, r.Fallback)
	} else {
		spec, _ = st.StableSpec(id)
	}
	return spec
}

// UnfinishedDependency returns an app that the release of a spec still waits for, or "" if there is none. It ignores the apps
// in the spec's own deployment d, because the steps put those in order.
func UnfinishedDependency(st *state.View, d *core.Deployment, id core.PathID) core.PathID {
	for _, dependency := range st.Release(id).WaitsFor {
		specs := slices.Collect(st.SpecsBelow(dependency))
		if spec, isSpec := st.Spec(dependency); isSpec {
			specs = append(specs, spec)
		}
		for _, spec := range specs {
			other := spec.SpecID()
			holder, isHeld := st.HolderOf(other)
			if !spec.IsPod() && isHeld && holder.ID != d.ID && !st.Stable(other).Covers(spec) {
				return other
			}
		}
	}
	return ""
}

// WithdrawalsOfStop returns the change that accompanies the forced cancellation of a deployment. It withdraws the deployment's
// Waiting and Canary releases, and the releases that wait for its unfinished specs.
func WithdrawalsOfStop(st *state.View, d *core.Deployment) core.Change {
	var ids []core.PathID
	for _, a := range d.AffectedSpecs() {
		if spec, exists := st.Spec(a.Spec); exists && !st.Stable(a.Spec).Covers(spec) {
			ids = append(ids, a.Spec)
		}
	}
	ids = append(ids, deployments.WaitingFor(st, ids)...)
	slices.Sort(ids)
	ch := core.Change{Rollback: true, Force: true}
	for _, id := range slices.Compact(ids) {
		if r := st.Release(id); r != nil && r.State != core.ReleaseRolling {
			deployments.Withdraw(st, id, &ch)
		}
	}
	return ch
}

// addRelease sets the fields of v that describe the stable version and the release of its target.
func addRelease(st *state.View, v *deployments.SpecView) {
	id := v.Target.SpecID()
	v.Release = st.Release(id)
	v.Stable = Fallback(st, id)
	byVersion := make(map[core.Timestamp]bool)
	v.IsStable = func(i *core.Instance) bool {
		if _, isKnown := byVersion[i.Version]; !isKnown {
			spec, isStored := v.SpecOf(i)
			byVersion[i.Version] = v.Stable == nil || !isStored || deployments.HasSameConfig(spec, v.Stable) ||
				slices.Contains(v.Stable.SpecVersionInfo().SameConfigAs, i.Version)
		}
		return byVersion[i.Version]
	}
	if v.Release == nil || v.Release.Is(core.ReleaseRolling) {
		return
	}
	v.Canary = &deployments.CanaryView{IsDrained: st.MustLeaveAgent}
	// An instance that an interrupted upgrade has left may serve in place of a stable one, but is not relaunched.
	v.Canary.IsReleased = func(i *core.Instance) bool {
		spec, _ := v.SpecOf(i)
		return core.UnpromotedCanary(spec) == nil && (v.IsStable(i) || AvailabilityOf(st, i) == core.Available)
	}
	if c := core.UnpromotedCanary(v.Target); c != nil {
		v.Canary.Canary = *c
	}
	if v.Release.Is(core.ReleaseWaiting) {
		v.Canary.Count = 0
	}
}
