package jobrunner

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// skipReason returns the reason why a job may not start automatically now, or "" if it may.
func (jr *Runner) skipReason(e *state.JobEntry) string {
	switch {
	case jr.state.BlockingRun(e) != nil:
		return core.SkipConcurrency
	case len(e.Live) >= jr.cfg.MaxRuns, !jr.budget.HasRoomForWork(e.State.Scope):
		return core.SkipLimit
	}
	return ""
}

// isStartPostponed reports whether an automatic start waits for the job's blocking run instead of being skipped. The job
// must have a blocking run.
func (jr *Runner) isStartPostponed(e *state.JobEntry) bool {
	r := jr.state.BlockingRun(e)
	isWaiting := jr.state.IsWaiting(r)
	switch {
	case isWaiting && r.Attempts > 0 && e.Rules().WaitsForRetry:
		return true
	case e.Schedule == nil:
		return false
	case e.Rules().StaysDue:
		return !isWaiting || r.Reason != core.BySchedule // a queued scheduled run also represents the later times
	}
	return e.CatchUp == core.CatchUpAll
}

// manualSkipReason returns the reason why a run that was requested with SkipIfBusy is skipped, or "" if it may start.
func (jr *Runner) manualSkipReason(e *state.JobEntry) (reason string) {
	if e.Paused {
		return core.SkipDisabled
	}
	if slices.ContainsFunc(e.Live, func(r *core.Run) bool { return len(jr.state.Attempts(r)) == 0 }) {
		return core.SkipConcurrency
	}
	return jr.skipReason(e)
}

// runOrSkipDue handles the first scheduled time that is due by starting a run or by skipping it. A skip may include
// later scheduled times. The result is false if the scheduled time has to wait until an active run has finished.
func (jr *Runner) runOrSkipDue(e *state.JobEntry, due core.Timestamp) bool {
	s := e.Schedule
	if expired := jr.now() - core.Timestamp(s.DeadlineMs); s.DeadlineMs > 0 && due <= expired {
		jr.skipUntil(e, expired, core.SkipDeadline)
		return true
	}

	if from, reason := jr.catchUpFrom(e); due < from {
		jr.skipUntil(e, from-1, reason)
		return true
	}

	switch reason := jr.skipReason(e); {
	case reason == core.SkipConcurrency && jr.isStartPostponed(e):
		return false
	case reason != "":
		jr.skipUntil(e, due, reason)
	default:
		jr.updateJobState(e.Key, func(progress *core.JobState) {
			progress.HandledUntil = due
			progress.ScheduledRuns++
		})
		jr.startRun(e.Key, core.Run{Reason: core.BySchedule, ScheduledAt: due})
		jr.scheduler.MeasureStartDelay(due)
	}
	return true
}

// skipUntil skips all pending scheduled times up to and including the given time. At least one such time must exist.
func (jr *Runner) skipUntil(e *state.JobEntry, until core.Timestamp, reason string) {
	schedule, after := e.Schedule, e.State.HandledUntil
	skip := core.Skip{
		Reason: reason,
		First:  schedule.Next(after),
		Last:   schedule.Last(after, until),
		Count:  jr.countScheduledTimes(schedule, after, until),
	}

	jr.updateJobState(e.Key, func(progress *core.JobState) { progress.HandledUntil = skip.Last })
	jr.recordSkip(e.Key, skip, skip.Last)
}

// recordSkip records skipped runs and publishes an event for them. The scheduled argument is 0 for a manual run.
func (jr *Runner) recordSkip(key core.JobKey, skip core.Skip, scheduled core.Timestamp) {
	jr.updateJobState(key, func(progress *core.JobState) {
		progress.LastSkip = &skip
		progress.Skipped += skip.Count
	})
	jr.publishJob(core.RunSkipped, key, core.JobEvent{Reason: skip.Reason, Scheduled: scheduled, Skipped: &skip})
}
