package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// TrialMs is how long one instance of a version without a healthy time must work for the version to be stable.
const TrialMs = 10000

// AwaitedSpecs returns the configurations for which a release has to wait, if it has deployed the given apps and pods in the given
// version of the tree. These are the configurations of that version, and those of unfinished earlier releases.
func AwaitedSpecs(v *state.View, ids []core.PathID, version core.Timestamp) (awaited []core.AwaitedSpec) {
	for _, id := range ids {
		var deployed core.RunSpec
		for _, spec := range v.SpecVersions(id) {
			if spec.SpecVersion() <= version {
				deployed = spec
			}
		}
		if deployed == nil {
			continue
		}

		// An unchanged app that has never worked is not being released, so it must not hold up the jobs.
		config := core.ConfigRefOf(deployed)
		stable := v.Stable(id)
		isUnfinished := stable.Stable != 0 && !stable.Covers(deployed)
		if config.ConfigChange == version || isUnfinished || v.Release(id) != nil {
			awaited = append(awaited, core.AwaitedSpec{ID: id, Config: config.ConfigChange})
		}
	}
	return awaited
}

// AwaitVerdict is the state of an awaited app or pod. It is zero if the release need not wait for it any longer.
type AwaitVerdict struct {
	Rejection string // why the release has failed
	IsWaiting bool
	RecheckAt core.Timestamp // the end of the wait unless an instance fails, or 0 if time alone does not end it
}

// JudgeAwaited returns the state of an app or pod that a release awaits.
func JudgeAwaited(v *state.View, r *core.ReleaseRecord, a core.AwaitedSpec, now core.Timestamp) AwaitVerdict {
	current, exists := v.Spec(a.ID)
	if !exists || current.SpecVersionInfo().RecreatedAt > a.Config {
		return AwaitVerdict{Rejection: string(a.ID) + " was deleted"}
	}

	isEdited := current.SpecVersionInfo().LastConfigChangeAt != a.Config
	if isEdited && slices.ContainsFunc(v.SpecVersions(a.ID), func(s core.RunSpec) bool { return Withdraws(v, a, s) }) {
		return AwaitVerdict{Rejection: "the release of " + string(a.ID) + " was rolled back"}
	}
	if v.Release(a.ID) != nil {
		return AwaitVerdict{IsWaiting: true}
	}

	// A version that was deployed without instances has nothing to prove. One that was suspended later has proven nothing, and neither
	// has a correction during that suspension.
	hadNoInstances := func(config core.Timestamp) bool {
		deployed, isStored := v.SpecAt(a.ID, config)
		return isStored && deployed.InstanceCount() == 0
	}
	if hadNoInstances(a.Config) && hadNoInstances(current.SpecVersionInfo().LastConfigChangeAt) {
		return AwaitVerdict{}
	}

	stable := v.Stable(a.ID)
	if !stable.Covers(current) {
		return AwaitVerdict{IsWaiting: true}
	}

	healthyMs := core.Timestamp(TrialMs)
	if r.HealthySeconds != nil {
		healthyMs = core.Timestamp(1000 * *r.HealthySeconds)
	}

	var provenAt core.Timestamp
	if stable.TrialEndsAt != 0 {
		provenAt = stable.TrialEndsAt - TrialMs + healthyMs
	}

	// An edit ends a trial early, and a return to that version then makes it stable without a proof.
	if isEdited && current.InstanceCount() > 0 {
		since := runningSince(v, current)
		if since == 0 {
			return AwaitVerdict{IsWaiting: true}
		}
		provenAt = max(provenAt, since+healthyMs)
	}

	if provenAt > now {
		return AwaitVerdict{IsWaiting: true, RecheckAt: provenAt}
	}
	return AwaitVerdict{}
}

// runningSince returns the time since which the oldest instance of a spec's configuration has been running, or 0 if there is none.
func runningSince(v *state.View, spec core.RunSpec) (since core.Timestamp) {
	for i := range v.InstancesOf(spec.SpecID()) {
		isRunning := i.Condition == core.Running && i.Goal == core.GoalRunning
		if isRunning && spec.SpecVersionInfo().IsUpToDate(i.Version) && (since == 0 || i.Since < since) {
			since = i.Since
		}
	}
	return since
}

// Withdraws reports whether a version of an app or pod goes back behind an awaited configuration. Any other later configuration is
// a correction, which takes the place of the awaited one.
func Withdraws(v *state.View, a core.AwaitedSpec, later core.RunSpec) bool {
	info := later.SpecVersionInfo()
	if isScaling := later.SpecVersion() != info.LastConfigChangeAt; isScaling || info.LastConfigChangeAt <= a.Config {
		return false
	}

	deployed, isStored := v.SpecAt(a.ID, a.Config)
	if isStored && deployments.HasSameConfig(deployed, later) {
		return false
	}
	if info.RestoredFrom != 0 && (!isStored || info.RestoredFrom < deployed.SpecVersionInfo().Number) {
		return true
	}

	// Users also go back by deploying an earlier file again.
	return slices.ContainsFunc(v.SpecVersions(a.ID), func(earlier core.RunSpec) bool {
		return earlier.SpecVersion() < a.Config && deployments.HasSameConfig(earlier, later)
	})
}

// WaitsFor returns the apps and pods for which a release is waiting.
func WaitsFor(v *state.View, r *core.ReleaseRecord, now core.Timestamp) (ids []core.PathID) {
	if r.Phase != core.PhaseOpen {
		return nil
	}

	for _, a := range r.Awaits {
		if JudgeAwaited(v, r, a, now).IsWaiting {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// IsWorking reports whether an app or pod runs a stable version, or needs no instances. A running instance is not enough, because
// a crashing version runs part of the time.
func IsWorking(v *state.View, spec core.RunSpec) bool {
	id := spec.SpecID()
	return spec.InstanceCount() == 0 || (v.Stable(id).Covers(spec) && v.Counts(id).Running > 0)
}
