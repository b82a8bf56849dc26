package machine

import (
	"stadion/core"
	"stadion/core/state"
)

const (
	maxCatchUp    = 100   // missed instants that run, and that are counted one by one
	missedAfterMs = 60000 // an instant counts as missed when its leader comes to it so much later
	instantEffort = 2     // to find an instant; see state.MaxEffort
)

// fire decides the instants of a job that are due and sets its timer. That an instant is decided and the run it starts
// are rows of one batch: this is what makes it exactly once (jobs.md 4).
func (m *Machine) fire(key core.JobKey) {
	for {
		e := m.job(key)
		due := core.Timestamp(0)
		if e.Schedule != nil && !e.Paused {
			due = e.Schedule.Due(&e.State)
		}
		switch {
		case due == 0:
			m.timers.drop(timerJob, string(key))
			return
		case due > m.now:
			m.timers.set(timerJob, string(key), due)
			return
		case !m.decide(e, due):
			return
		}
	}
}

// decide runs or skips the first instant that is due, and maybe more. It is false when the instant has to wait for the
// end of a run.
func (m *Machine) decide(e *state.JobEntry, due core.Timestamp) bool {
	s := e.Schedule
	if expired := m.now - core.Timestamp(s.DeadlineMs); s.DeadlineMs > 0 && due <= expired {
		m.skipUntil(e, expired, core.SkipDeadline)
		return true
	}
	if from, why := m.catchUpFrom(e); due < from {
		m.skipUntil(e, from-1, why)
		return true
	}
	switch why := m.busy(e); {
	case why == core.SkipConcurrency && e.CatchUp == core.CatchUpAll:
		return false
	case why != "":
		m.skipUntil(e, due, why)
	default:
		m.updateJobState(e.Key, func(st *core.JobState) { st.Decided, st.Fired = due, st.Fired+1 })
		m.startRun(e.Key, core.Run{Reason: core.BySchedule, Scheduled: due})
		m.measure(RunFired, due)
	}
	return true
}

// catchUpFrom is the time from which instants that are due may run, and why earlier ones may not (jobs.md 5).
func (m *Machine) catchUpFrom(e *state.JobEntry) (core.Timestamp, string) {
	s, decided := e.Schedule, e.State.Decided
	switch e.CatchUp {
	case core.CatchUpNone:
		return max(m.began, m.now-missedAfterMs), core.SkipNoLeader
	case core.CatchUpAll:
		from := m.now + 1
		if m.countInstants(s, s.Next(decided), m.now) < maxCatchUp {
			return 0, ""
		}
		for range maxCatchUp {
			from = s.Last(decided, from-1)
		}
		m.budget.Spend(state.MaxEffort / 4)
		return from, core.SkipLimit
	}
	return s.Last(decided, m.now), core.SkipNoLeader
}

// countInstants counts those in (after, until], up to maxCatchUp.
func (m *Machine) countInstants(s *core.Schedule, after, until core.Timestamp) (n int) {
	for at := s.Next(after); at != 0 && at <= until && n < maxCatchUp; at = s.Next(at) {
		n++
	}
	m.budget.Spend(n * instantEffort)
	return n
}

// skipUntil decides that no instant up to a time runs; there is at least one.
func (m *Machine) skipUntil(e *state.JobEntry, until core.Timestamp, why string) {
	s, after := e.Schedule, e.State.Decided
	skip := core.Skip{Reason: why, First: s.Next(after), Last: s.Last(after, until),
		Count: m.countInstants(s, after, until)}
	m.updateJobState(e.Key, func(st *core.JobState) { st.Decided = skip.Last })
	m.noteSkip(e.Key, skip, skip.Last)
}

// noteSkip tells of runs that were left out; one that a user asked for was not scheduled.
func (m *Machine) noteSkip(key core.JobKey, skip core.Skip, scheduled core.Timestamp) {
	m.updateJobState(key, func(st *core.JobState) { st.LastSkip, st.Skipped = &skip, st.Skipped+skip.Count })
	m.publishJob(core.RunSkipped, key, core.JobEvent{Reason: skip.Reason, Scheduled: scheduled, Skipped: &skip})
}

// retrigger makes triggers that are new or enabled again count from now. Only an interval whose start lies in the past
// and is later than all that was decided has its last instant run at once (chronos.md 4).
func (m *Machine) retrigger(old, j *core.Job, st *core.JobState, late bool) {
	resumed := old.Paused && !j.Paused
	if st.Started == 0 || resumed || len(old.Parents) == 0 && len(j.Parents) > 0 {
		st.Started = m.jobs.tick()
	}
	s := j.Schedule
	if s == nil {
		return
	}
	from := m.now
	if old.Schedule == nil || old.Schedule.Timing != s.Timing {
		st.Fired = 0
		if late && s.Interval != "" && s.Next(0) > st.Decided && s.Next(0) <= m.now {
			from = s.Last(0, m.now) - 1
		}
	} else if !resumed {
		return
	}
	st.Decided = max(st.Decided, from)
}

// rewindSchedule repairs a job whose schedule was advanced by a leader with a wrong clock, and reports whether it did.
// It does so only when a user resumes the job or changes its timing. The scheduler cannot know which of two clocks was
// right, and rewinding by itself could run a scheduled time twice.
func (m *Machine) rewindSchedule(old, j *core.Job, st *core.JobState, resume bool) bool {
	if j.Schedule == nil || !st.IsAheadOf(m.now) {
		return false
	}
	isRetimed := old.Schedule == nil || old.Schedule.Timing != j.Schedule.Timing
	if isResumed := resume || old.Paused && !j.Paused; !isResumed && !isRetimed {
		return false
	}
	st.Decided = m.now
	if s := *j.Schedule; s.Since > m.now { // an interval without a start was anchored by the wrong clock
		if s.Since = m.now; s.Compile() == nil {
			j.Schedule = &s
		}
	}
	return true
}
