package observed

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// AwaitedConfigs returns the configurations for which a job has to wait, if it is deployed together with the given apps and pods in
// the given version of the tree. These are the configurations of that version, and those of unfinished earlier releases. For
// example, a job that is deployed with a new /web keeps its old definition until that version of /web is stable.
func AwaitedConfigs(v *state.View, ids []core.PathID, version core.Timestamp) (awaited []core.ConfigRef) {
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

		// An unchanged app that has never worked is not being released, so it must not hold up the job.
		config := core.ConfigRefOf(deployed)
		stable := v.Stable(id)
		isUnfinished := stable.Stable != 0 && !stable.Covers(deployed)
		if config.ConfigChange == version || isUnfinished || v.Release(id) != nil {
			awaited = append(awaited, config)
		}
	}
	return awaited
}

// JobVerdict says whether a pending definition of a job may be saved. It may if the verdict is zero.
type JobVerdict struct {
	Rejection string         // why the definition must be discarded
	WaitsFor  []core.PathID  // the apps and pods that are not stable yet
	RecheckAt core.Timestamp // the latest future core.StableVersions.TrialEndsAt among them, or 0
}

// JudgePendingJob returns the verdict on a pending definition of a job that awaits the given configurations.
func JudgePendingJob(v *state.View, awaits []core.ConfigRef, now core.Timestamp) (verdict JobVerdict) {
	for _, config := range awaits {
		id := config.Spec
		current, exists := v.Spec(id)
		if !exists {
			return JobVerdict{Rejection: string(id) + " was deleted"}
		}

		// A restart changes the ConfigRef although the definition stays the same, so it must not discard the job's definition.
		deployed, isStored := v.SpecAt(id, config.ConfigChange)
		if core.ConfigRefOf(current) != config && (!isStored || !deployments.HasSameConfig(deployed, current)) {
			return JobVerdict{Rejection: "the release of " + string(id) + " was rolled back or replaced"}
		}

		stable := v.Stable(id)
		hasNothingToProve := isStored && deployed.InstanceCount() == 0
		isProven := stable.Covers(current) && stable.TrialEndsAt <= now
		if v.Release(id) == nil && (isProven || hasNothingToProve) {
			continue
		}

		verdict.WaitsFor = append(verdict.WaitsFor, id)
		if stable.TrialEndsAt > now {
			verdict.RecheckAt = max(verdict.RecheckAt, stable.TrialEndsAt)
		}
	}
	return verdict
}
