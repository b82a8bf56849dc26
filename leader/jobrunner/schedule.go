package jobrunner

import (
	"stadion/core"
	"stadion/core/state"
)

const (
	maxCatchUp     = 100   // maximum number of missed scheduled times that are still run or are counted as skipped
	missedAfterMs  = 60000 // delay after which a scheduled time counts as missed
	scheduleEffort = 2     // cost of computing one scheduled time; see state.MaxEffort
)

// runSchedule runs or skips the scheduled times of a job that are due, and sets the timer for the next scheduled time.
// The job's progress and the new run are stored in the same batch, so each scheduled time is handled exactly once.
func (jr *Runner) runSchedule(key core.JobKey) {
	for {
		e := jr.job(key)
		due := core.Timestamp(0)
		if e.Schedule != nil && !e.Paused {
			due = e.Schedule.NextDue(&e.State)
		}

		switch {
		case due == 0:
			jr.scheduler.SettleJobAt(key, 0)
			return
		case due > jr.now():
			jr.scheduler.SettleJobAt(key, due)
			return
		case !jr.runOrSkipDue(e, due):
			if next := e.Schedule.Next(jr.now()); next != 0 {
				jr.scheduler.SettleJobAt(key, next)
			}
			return
		}
	}
}

// catchUpFrom returns the earliest scheduled time for which the job's catch-up policy still allows a run. It also
// returns the reason for skipping earlier times.
func (jr *Runner) catchUpFrom(e *state.JobEntry) (core.Timestamp, string) {
	s, handledUntil := e.Schedule, e.State.HandledUntil
	switch e.CatchUp {
	case core.CatchUpNone:
		return max(jr.termStartedAt, jr.now()-missedAfterMs), core.SkipNoLeader
	case core.CatchUpAll:
		if jr.countScheduledTimes(s, s.Next(handledUntil), jr.now()) < maxCatchUp {
			return 0, ""
		}

		from := jr.now() + 1
		for range maxCatchUp {
			from = s.Last(handledUntil, from-1)
		}
		jr.batchLimit.Spend(state.MaxEffort / 4)
		return from, core.SkipLimit
	}

	if jr.state.BlockingRun(e) != nil && s.Next(handledUntil) >= jr.termStartedAt {
		return s.Last(handledUntil, jr.now()), core.SkipConcurrency
	}
	return s.Last(handledUntil, jr.now()), core.SkipNoLeader
}

// countScheduledTimes returns the number of scheduled times in (after, until], capped at maxCatchUp.
func (jr *Runner) countScheduledTimes(s *core.Schedule, after, until core.Timestamp) (n int) {
	for at := s.Next(after); at != 0 && at <= until && n < maxCatchUp; at = s.Next(at) {
		n++
	}
	jr.batchLimit.Spend(n * scheduleEffort)
	return n
}

// resetTriggers updates a job's state so that new or resumed triggers apply only to the future.
//
// As in Chronos, the latest scheduled time still runs if a new interval starts after progress.HandledUntil, or if a new
// definition enables the job.
func (jr *Runner) resetTriggers(old, j *core.Job, progress *core.JobState, change *JobChange) {
	isNew := progress.StartedTick == 0
	resumed := old.Paused && !j.Paused && progress.Stage != core.StageHeldNew
	wasMigrating := progress.Stage == core.StageCopied || progress.Stage == core.StageHeldOld
	gainsParents := len(old.Parents) == 0 && len(j.Parents) > 0
	switch {
	case resumed && wasMigrating:
		progress.StartedTick = jr.tick()
	case isNew || resumed || gainsParents:
		jr.forgetParentSuccesses(progress)
	}

	schedule := j.Schedule
	if schedule == nil {
		return
	}

	var runsLatest bool
	switch {
	case old.Schedule == nil || old.Schedule.Timing != schedule.Timing:
		progress.ScheduledRuns = 0
		// If this change removes another job, j may have inherited that job's schedule, whose latest time has run.
		runsLatest = change.Remove == nil && schedule.Interval != "" && schedule.Next(0) > progress.HandledUntil
	case resumed:
		runsLatest = j.Rules().CatchesUpWhenEnabled && !change.Resume
	default:
		return
	}

	from := jr.now()
	if runsLatest && !progress.Stage.IsCopy() {
		latest := schedule.Last(progress.HandledUntil, jr.now())
		isWithinDeadline := schedule.DeadlineMs == 0 || jr.now() < latest.Add(ms(schedule.DeadlineMs))
		if latest != 0 && isWithinDeadline {
			from = latest - 1
		}
	}
	progress.HandledUntil = max(progress.HandledUntil, from)
}

// skipMigratedTimes handles the scheduled times that passed while a job was paused for a migration. If the old scheduler
// may have run them, they count as repetitions. After a handover, the latest one stays due.
func (jr *Runner) skipMigratedTimes(e *state.JobEntry) {
	schedule := e.Schedule
	if schedule == nil || schedule.NextDue(&e.State) == 0 {
		return
	}

	progress := e.State
	var last core.Timestamp
	switch progress.Stage {
	case core.StageCopied, core.StageHeldOld:
		last = schedule.AssumeRuns(&progress, jr.now())
	case core.StageHeldNew:
		last = schedule.Last(progress.HandledUntil, jr.now()) - 1
	}

	if last >= schedule.NextDue(&e.State) {
		jr.state.PutJobState(e.Key, progress)
		jr.skipUntil(e, last, core.SkipMigration)
	}
}

// rewindSchedule repairs a job whose schedule was advanced into the future by a leader with a wrong clock, and reports
// whether it changed anything. The repair happens only when a user resumes the job or changes its timing. The scheduler
// cannot know whether that leader's clock or its own clock is wrong, so rewinding automatically could start two runs
// for one scheduled time.
func (jr *Runner) rewindSchedule(old, j *core.Job, progress *core.JobState, resume bool) bool {
	if j.Schedule == nil || !progress.IsAheadOf(jr.now()) {
		return false
	}

	isRetimed := old.Schedule == nil || old.Schedule.Timing != j.Schedule.Timing
	isUnpaused := old.Paused && !j.Paused
	if !resume && !isUnpaused && !isRetimed {
		return false
	}
	progress.HandledUntil = jr.now()

	// If the interval has no explicit start, it starts at Since, which the leader with the wrong clock may have set.
	if j.Schedule.Since > jr.now() {
		rewound := *j.Schedule
		rewound.Since = jr.now()
		if rewound.Compile() == nil {
			j.Schedule = &rewound
		}
	}
	return true
}
