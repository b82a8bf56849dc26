package jobrunner

import (
	"stadion/core"
	"stadion/core/state"
)

const (
	// maxWaitingElements limits the number of elements that are waiting to launch, across all runs of one workflow. It
	// equals the maximum parallelism of one run. A step without active elements may start one element even if the limit
	// is reached.
	maxWaitingElements = 1000
	// budgetRetryMs is how long a workflow run waits before it tries again to create an element that exceeded the
	// budget.
	budgetRetryMs = 1000
)

// Budget decides whether the state and the store have room for more jobs and runs. A scope stands for a user's share of
// the state budget, and core.WholeTree for the whole budget.
type Budget interface {
	// RequestScope returns the scope of the user whose command is being applied.
	RequestScope() core.Scope
	// AdmitJobChange returns an error if the user has no room for a change of job definitions.
	AdmitJobChange(change JobChange) error
	// AdmitRequest returns an error if the user has no room for a command that adds growth bytes to the state and
	// writes the given number of bytes to the store.
	AdmitRequest(growth, written int) error
	// CheckStoreSpace returns an error if the store has no room for a write of the given number of bytes.
	CheckStoreSpace(scope core.Scope, written int) error
	// HasRoomForWork reports whether a job may start a run or a step automatically.
	HasRoomForWork(scope core.Scope) bool
	// HasRoomForParallelWork reports whether a step may have several active elements. It turns false before
	// HasRoomForWork does.
	HasRoomForParallelWork(scope core.Scope) bool
}

// chargeJobToUser charges the job's automatically started runs to the requesting user's share of the budget.
func (jr *Runner) chargeJobToUser(key core.JobKey) {
	scope := jr.budget.RequestScope()
	if scope != core.WholeTree && jr.job(key).State.Scope != scope {
		jr.updateJobState(key, func(progress *core.JobState) { progress.Scope = scope })
	}
}

// canStartElement reports whether a workflow run may start a step or create another element of a step. If the run must
// wait, canStartElement sets a timer to reconcile the run again.
func (jr *Runner) canStartElement(r *core.Run, s *core.StepRun) bool {
	if jr.hasRoomForElement(jr.job(r.Job), s) {
		return true
	}

	// Round the retry time so that waiting runs are due together. Their timers then fire in key order, which serves the
	// oldest run first.
	jr.scheduler.SettleRunBy(r.Path(), jr.now()-jr.now()%budgetRetryMs+budgetRetryMs)
	return false
}

// hasRoomForElement reports whether the limits allow another element of a step. They are more generous to a step without
// active elements, so that every run makes progress.
func (jr *Runner) hasRoomForElement(e *state.JobEntry, s *core.StepRun) bool {
	scope := e.State.Scope

	var hasRoom bool
	if s.ActiveElements() == 0 {
		hasRoom = jr.budget.HasRoomForWork(scope)
	} else {
		hasRoom = jr.state.WaitingElements(e.Key) < maxWaitingElements && jr.budget.HasRoomForParallelWork(scope)
	}
	return hasRoom && jr.budget.CheckStoreSpace(scope, 0) == nil
}
