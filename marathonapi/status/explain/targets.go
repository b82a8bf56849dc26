package explain

import (
	"cmp"
	"fmt"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
)

// TargetState is the state of the app to which another app is bound.
type TargetState string

// The values of TargetState.
const (
	TargetAvailable   TargetState = "available"   // at least one task is available
	TargetUnavailable TargetState = "unavailable" // the app should run, but none of its tasks is available
	TargetSuspended   TargetState = "suspended"
	TargetMissing     TargetState = "missing"
	TargetNotAnApp    TargetState = "not-an-app" // the ID belongs to a pod or a group
)

// Target describes the target of a bound app. Only the ID is set if the caller may not view the target.
type Target struct {
	ID        core.PathID `json:"id"`
	State     TargetState `json:"state,omitempty"`
	Available int         `json:"availableTasks,omitempty"` // number of available tasks; Summarize leaves it at 0
}

// findTarget sets s.Target if the version that will be launched next is bound to another app.
func (s *situation) findTarget() {
	id, isBound := core.TargetOf(s.launchSpec)
	if !isBound {
		return
	}

	t := &Target{ID: id}
	s.Target = t
	if !s.canView(id) {
		return
	}

	if !s.brief {
		for range observed.AvailableTargets(s.view, id) {
			t.Available++
		}
	}

	spec, isSpec := s.view.Spec(id)
	_, isGroup := s.view.Group(id)
	isPod := isSpec && spec.IsPod()
	switch {
	case !observed.IsWaitingForTarget(s.view, s.launchSpec):
		t.State = TargetAvailable
	case isGroup || isPod:
		t.State = TargetNotAnApp
	case !isSpec:
		t.State = TargetMissing
	case spec.InstanceCount() == 0:
		t.State = TargetSuspended
	default:
		t.State = TargetUnavailable
	}
}

// unavailableTarget describes why the target of the first waiting instance has no available task.
func (s *situation) unavailableTarget() string {
	if s.firstWaiting == nil || s.Target == nil || !observed.IsWaitingForTarget(s.view, s.launchSpec) {
		return ""
	}

	problem := "has no running, healthy and ready task"
	switch s.Target.State {
	case TargetMissing:
		problem = "does not exist"
	case TargetSuspended:
		problem = "is suspended"
	case TargetNotAnApp:
		problem = "is a pod or a group instead of an app"
	}
	return fmt.Sprintf("it is bound to %s, which %s", s.Target.ID, problem)
}

// diagnoseTarget returns the diagnosis for a bound app that waits for its target.
func (s *situation) diagnoseTarget() core.Diagnosis {
	d := core.Diagnosis{
		Sentence: format.Sentence(cmp.Or(s.unavailableTarget(), s.obstacleText)),
		Outlook:  "It will start automatically when a task of that app is available.",
	}
	id := string(s.Target.ID)
	switch s.Target.State {
	case TargetUnavailable, TargetSuspended:
		d.Advice = []core.Advice{{Label: "Show " + id, Verb: core.AdviceShow, Target: id}}
	case TargetMissing, TargetNotAnApp:
		d.Advice = []core.Advice{s.newAdvice("Edit", core.AdviceEdit, "")}
	}
	return d
}
