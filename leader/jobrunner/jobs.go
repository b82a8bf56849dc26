package jobrunner

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// settleJob starts the runs that are due, and trims the history. It deletes an expired one-off job.
func (jr *Runner) settleJob(key core.JobKey) {
	if _, ok := jr.state.Job(key); ok {
		jr.runSchedule(key)
		jr.startIfParentsSucceeded(key)
		jr.trimHistory(key)
		jr.expireOneOff(key)
	}
}

// job returns the current entry of a job that is known to exist.
func (jr *Runner) job(key core.JobKey) *state.JobEntry {
	e, _ := jr.state.Job(key)
	return e
}

func (jr *Runner) updateJobState(key core.JobKey, change func(*core.JobState)) {
	progress := jr.job(key).State
	change(&progress)
	jr.state.PutJobState(key, progress)
}

// startIfParentsSucceeded starts a dependent job if all of its parents have succeeded since the job last started. If
// the state budget is exhausted, it sets a timer to try again later.
func (jr *Runner) startIfParentsSucceeded(key core.JobKey) {
	e := jr.job(key)
	if len(e.Parents) == 0 || e.Paused || len(jr.state.MissingParents(e)) > 0 {
		return
	}

	switch {
	case !jr.budget.HasRoomForWork(e.State.Scope):
		jr.scheduler.SettleJobBy(key, jr.now()+budgetRetryMs)
	case jr.skipReason(e) == "":
		jr.startRun(key, core.Run{Reason: core.ByParents})
	case jr.state.BlockingRun(e) != nil && !jr.isStartPostponed(e):
		jr.updateJobState(key, jr.forgetParentSuccesses)
		jr.recordSkip(key, core.Skip{Reason: core.SkipConcurrency, First: jr.now(), Last: jr.now(), Count: 1}, 0)
	}
}

// forgetParentSuccesses makes a job wait for a new success of each parent.
func (jr *Runner) forgetParentSuccesses(progress *core.JobState) {
	progress.StartedTick = jr.tick()
	progress.SucceededParents = nil
}

// startDependents starts the jobs that depend on a job whose run has finished. They must start in the same batch,
// because the parent's next run would clear the record of this success.
func (jr *Runner) startDependents(key core.JobKey) {
	for _, child := range jr.state.Children(key) {
		jr.startIfParentsSucceeded(child)
	}
	jr.dirtyJobs.Add(key)
}

// countRunResult updates a job's counters with the result of a run. It disables a Chronos job that has exhausted its
// schedule or failed too often.
func (jr *Runner) countRunResult(key core.JobKey, id string, result core.RunState) {
	e := jr.job(key)
	if !e.Rules().CountsStops && result == core.StateStopped {
		return
	}

	progress := e.State
	succeeded := result == core.StateSucceeded
	if succeeded {
		progress.Successes++
		progress.ConsecutiveFailures = 0
		progress.LastSuccess = jr.now()
	} else {
		progress.Failures++
		progress.ConsecutiveFailures++
		progress.LastFailure = jr.now()
	}

	satisfiesDependents := succeeded || e.SoftError
	if id == progress.LatestRunID && satisfiesDependents {
		progress.SucceededTick = jr.tick()
	}
	jr.state.PutJobState(key, progress)

	if !e.Rules().DisablesItself || e.Paused {
		return
	}
	switch limit := jr.cfg.ChronosDisableAfter; {
	case succeeded && hasExhaustedSchedule(e, &progress):
		jr.disableJob(e.Job, "its schedule has no runs left")
	case limit > 0 && progress.ConsecutiveFailures >= limit:
		jr.disableJob(e.Job, fmt.Sprintf("%d runs in a row have failed", progress.ConsecutiveFailures))
	}
}

// hasExhaustedSchedule reports whether a job has started the last run of its schedule, and has no active run except
// those that wait for a report.
func hasExhaustedSchedule(e *state.JobEntry, progress *core.JobState) bool {
	if e.Schedule == nil || progress.ScheduledRuns <= 0 || e.Schedule.NextDue(progress) != 0 {
		return false
	}
	return !slices.ContainsFunc(e.Active(), func(r *core.Run) bool { return !r.AwaitingReport })
}

func (jr *Runner) disableJob(j *core.Job, reason string) {
	paused := *j
	paused.Paused = true
	jr.storeJob(&paused)

	jr.publishJob(core.JobDisabled, j.Key, core.JobEvent{Message: reason})
	jr.scheduler.Log(false, j.Key.Path(), "job %s is disabled: %s", j.Key.ID(), reason)
}

// storeJob stores a job's definition, and queues the runs that the change can affect.
func (jr *Runner) storeJob(j *core.Job) {
	jr.state.PutJob(j)
	if j.Rules().FollowsJob {
		for _, r := range jr.job(j.Key).Live {
			jr.dirtyRuns.Add(r.Path())
		}
	}
}

func (jr *Runner) publishJob(kind string, key core.JobKey, body core.JobEvent) {
	body.Dialect = key.Dialect()
	body.JobID = key.Name()
	if e, ok := jr.state.Job(key); ok {
		body.Job = e.Job
		body.Counters = e.State.JobCounters
	}
	jr.scheduler.Publish(kind, key.Path(), &body)
}

func (jr *Runner) publishRun(kind string, r *core.Run, body core.JobEvent) {
	body.RunID = r.ID
	body.Reason = r.Reason
	body.Scheduled = r.ScheduledAt
	if r.Element != nil {
		body.RunID = r.Element.Run
		body.Step = r.Element.Step
	}
	jr.publishJob(kind, r.Job, body)
}
