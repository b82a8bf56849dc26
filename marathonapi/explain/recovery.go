package explain

import (
	"time"

	"stadion/core"
	"stadion/core/state"
)

// recoveryWindow is how much longer than the last failed launch an unchanged configuration must run before it counts as
// recovered.
const recoveryWindow = 10 * time.Minute

// UnrecoveredFailure returns a sentence with the cause of a spec's latest failure, and true, until the spec has shown
// that it no longer crashes. The passing of time alone does not show that, because a launch delay can be longer than
// any window, and neither does a launch that is running but is younger than its predecessor was when it crashed.
//
// After a change of the configuration, the new instances need to outlive the last failed launch only by a few seconds,
// so that a fix takes effect quickly.
func UnrecoveredFailure(v *state.View, spec core.RunSpec, now core.Timestamp) (string, bool) {
	info := spec.SpecVersionInfo()
	var last *core.EndedInstance
	hasFailed := map[core.InstanceID]bool{}
	for _, e := range v.EndedInstances(spec.SpecID()) {
		if !e.Failed() {
			continue
		}
		hasFailed[e.ID] = true
		if last == nil {
			last = e
		}
	}
	if last == nil || spec.InstanceCount() == 0 {
		return "", false
	}

	isChanged := !info.IsUpToDate(last.Version)
	needed := min(last.RunTime(), recoveryWindow) + recoveryTime
	isUnrecovered := false
	if !isChanged {
		needed = last.RunTime() + recoveryWindow
		isUnrecovered = now.Sub(last.EndedAt) <= recoveryWindow
	}

	for i := range v.InstancesOf(spec.SpecID()) {
		mustProveRecovery := isChanged || hasFailed[i.ID]
		if i.Goal != core.GoalRunning || !mustProveRecovery {
			continue
		}
		if i.IsScheduled() || i.Condition.IsLaunching() || now.Sub(i.ActiveSince) < needed {
			isUnrecovered = true
		}
	}
	if !isUnrecovered {
		return "", false
	}

	if failed, isStored := v.SpecAt(spec.SpecID(), last.Version); isStored {
		spec = failed
	}
	return describeFailure("the task", spec, last), true
}
