package machine

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// JobConfig holds the flag values for jobs. Durations are in milliseconds.
type JobConfig struct {
	MaxJobs int
	MaxRuns int // number of live runs at which a job no longer starts automatically
	// HistoryCount is the number of finished runs that are kept per job. It applies separately to successful runs and
	// to all other runs.
	HistoryCount  int
	HistoryTotal  int   // number of finished runs that are kept across all jobs
	UnreachableMs int64 // time after which an unreachable attempt counts as failed

	ChronosRetryMs      int64 // delay between attempts
	ChronosDisableAfter int   // consecutive failed runs after which a job is paused; 0 for never

	OutputURL string // URL to which workflow tasks submit their outputs
	OutputCAs string // PEM certificates with which tasks can verify that URL; empty if the system's CAs suffice
}

const (
	// MaxManualRuns is the maximum number of live runs of one job. Users cannot start a run while a job is at this
	// limit.
	MaxManualRuns = 1000
	// minHistoryRuns is the number of successful runs, and of other finished runs, that each job keeps even if
	// HistoryTotal is exceeded.
	minHistoryRuns = 10
	jobEffort      = 10 // cost of reconciling a job or run; see state.MaxEffort
)

// jobWork holds the jobs and runs that Settle has to reconcile. It is rebuilt from the stored rows when a term begins.
type jobWork struct {
	jobs            workQueue[core.JobKey]
	runs            workQueue[core.PathID]
	oldestEvictable timerSet  // per job, the end time of the oldest run that HistoryTotal may evict
	unfinished      []Request // deletions that continue in the next batch
	clock           uint64    // logical clock; see core.JobState.StartedTick
}

// workQueue is a FIFO queue that holds each key at most once.
type workQueue[K comparable] struct {
	items  []K
	queued map[K]bool
}

func (q *workQueue[K]) add(k K) {
	if q.queued == nil {
		q.queued = map[K]bool{}
	}
	if !q.queued[k] {
		q.queued[k] = true
		q.items = append(q.items, k)
	}
}

func (q *workQueue[K]) pop() K {
	k := q.items[0]
	delete(q.queued, k)
	q.items = q.items[1:]
	if len(q.items) == 0 {
		*q = workQueue[K]{}
	}
	return k
}

func (w *jobWork) tick() uint64 {
	w.clock++
	return w.clock
}

// beginJobs queues all jobs and live runs for reconciliation at the start of a term.
func (m *Machine) beginJobs() {
	m.jobs.oldestEvictable = newTimerSet()

	var withoutState []core.JobKey
	var furthestAhead *state.JobEntry
	for e := range m.state.Jobs("") {
		m.jobs.clock = max(m.jobs.clock, e.State.StartedTick, e.State.SucceededTick)
		m.jobs.jobs.add(e.Key)
		if e.State.StartedTick == 0 {
			withoutState = append(withoutState, e.Key)
		}
		isFurthest := furthestAhead == nil || e.State.HandledUntil > furthestAhead.State.HandledUntil
		if isFurthest && e.State.IsAheadOf(m.now) {
			furthestAhead = e
		}
	}

	if furthestAhead != nil {
		m.log(true, furthestAhead.Key.Path(), "clock skew: the schedule of job %s has advanced to %s, but this server's time is "+
			"%s, and other jobs may be affected. Check the servers' clocks. If this one is correct, run "+
			`"stadion job resume" for each affected job`, furthestAhead.Key, furthestAhead.State.HandledUntil, m.now)
	}

	// The state rows of these jobs are unreadable. Skip their past scheduled times, because runs may already have been
	// started for those times.
	for _, key := range withoutState {
		m.state.PutJobState(key, core.JobState{HandledUntil: m.now, StartedTick: m.jobs.tick()})
	}

	for r := range m.state.LiveRunsBelow(core.Root) {
		m.jobs.runs.add(r.Path())
	}

	// The task of an unreadable instance may still be running. Fail its run, so that the run does not launch a second
	// task.
	for _, id := range slices.Sorted(maps.Keys(m.cfg.UnreadableInstances)) {
		r, ok := m.state.LiveRun(id.Spec())
		if !ok || r.EndedAt != 0 {
			continue
		}
		if j, _ := m.state.TaskOf(r); j != nil {
			m.finishRun(*r, core.StateFailed, "the result is unknown because the task's stored record is unreadable")
		}
	}
}

// settleJobs reconciles the queued runs and then the queued jobs. It is called before offers are matched, so that no
// run is launched after its deadline.
func (m *Machine) settleJobs() {
	w := &m.jobs
	for {
		switch {
		case len(w.runs.items) > 0 && m.batchLimit.HasCapacity():
			m.settleRun(w.runs.pop())
		case len(w.jobs.items) > 0 && m.hasBatchSpaceForJobs():
			m.settleJob(w.jobs.pop())
		default:
			return
		}
		m.batchLimit.Spend(jobEffort)
	}
}

// hasBatchSpaceForJobs reports whether the batch has room for another job. It reserves a quarter of the batch for held
// offers, so that a burst of runs does not delay deployments.
func (m *Machine) hasBatchSpaceForJobs() bool {
	isMostlyFull := m.state.PendingRows() > m.batchLimit.MaxRows*3/4 || m.batchLimit.Spent() > state.MaxEffort*3/4
	if isMostlyFull && m.queue.Size().Held > 0 {
		m.batchLimit.RequestNextBatch()
		return false
	}
	return m.batchLimit.HasCapacity()
}

func (m *Machine) settleJob(key core.JobKey) {
	if _, ok := m.state.Job(key); ok {
		m.runSchedule(key)
		m.startIfParentsSucceeded(key)
		m.trimHistory(key)
	}
}

// job returns the current entry of a job that is known to exist.
func (m *Machine) job(key core.JobKey) *state.JobEntry {
	e, _ := m.state.Job(key)
	return e
}

func (m *Machine) updateJobState(key core.JobKey, change func(*core.JobState)) {
	progress := m.job(key).State
	change(&progress)
	m.state.PutJobState(key, progress)
}

// startIfParentsSucceeded starts a dependent job if all of its parents have succeeded since the job last started. If
// the state budget is exhausted, it sets a timer to try again later.
func (m *Machine) startIfParentsSucceeded(key core.JobKey) {
	e := m.job(key)
	if len(e.Parents) == 0 || e.Paused || len(m.state.MissingParents(e)) > 0 {
		return
	}

	switch {
	case !m.hasBudgetFor(e, acceptedPercent):
		m.timers.setIfEarlier(timerJob, string(key), m.now+budgetRetryMs)
	case m.skipReason(e) == "":
		m.startRun(key, core.Run{Reason: core.ByParents})
	case m.state.BlockingRun(e) != nil && !m.isStartPostponed(e):
		m.updateJobState(key, m.forgetParentSuccesses)
		m.recordSkip(key, core.Skip{Reason: core.SkipConcurrency, First: m.now, Last: m.now, Count: 1}, 0)
	}
}

// forgetParentSuccesses makes a job wait for a new success of each parent.
func (m *Machine) forgetParentSuccesses(progress *core.JobState) {
	progress.StartedTick = m.jobs.tick()
	progress.SucceededParents = nil
}

// startDependents starts the jobs that depend on a job whose run has finished. They must start in the same batch,
// because the parent's next run would clear the record of this success.
func (m *Machine) startDependents(key core.JobKey) {
	for _, child := range m.state.Children(key) {
		m.startIfParentsSucceeded(child)
	}
	m.jobs.jobs.add(key)
}

// runsOverLimit returns the finished runs of a job that exceed a history limit, oldest first. The limit applies
// separately to successful runs and to all other runs.
func runsOverLimit(e *state.JobEntry, limit int) (excess []*core.Run) {
	if len(e.History) <= limit {
		return nil
	}

	var successes, others int
	for _, r := range slices.Backward(e.History) {
		count := &others
		if r.Result == core.StateSucceeded {
			count = &successes
		}
		*count++
		if *count > limit && !r.IsLive() {
			excess = append(excess, r)
		}
	}

	slices.Reverse(excess)
	return excess
}

// trimHistory enforces HistoryCount for one job.
func (m *Machine) trimHistory(key core.JobKey) {
	for _, r := range runsOverLimit(m.job(key), m.cfg.Jobs.HistoryCount) {
		if !m.batchLimit.HasCapacity() {
			m.jobs.jobs.add(key)
			break
		}
		m.state.RemoveRun(r)
	}

	if old := runsOverLimit(m.job(key), minHistoryRuns); len(old) > 0 {
		m.jobs.oldestEvictable.set(timerJob, string(key), old[0].EndedAt)
	}
}

// settleHistory uses the remaining space in the batch to delete finished runs in excess of HistoryTotal.
func (m *Machine) settleHistory() {
	for m.state.HasRemovedRuns() && m.batchLimit.HasCapacity() {
		m.state.SweepRun()
	}

	for !m.state.HasRemovedRuns() && m.state.JobTotals().History > m.cfg.Jobs.HistoryTotal && m.batchLimit.HasCapacity() {
		t, ok := m.jobs.oldestEvictable.pop(math.MaxInt64)
		if !ok {
			return
		}
		key := core.JobKey(t.key)
		if old := runsOverLimit(m.job(key), minHistoryRuns); len(old) > 0 {
			m.state.RemoveRun(old[0])
			m.trimHistory(key)
		}
	}

	if m.state.HasRemovedRuns() {
		m.batchLimit.RequestNextBatch()
	}
}

// countRunResult updates a job's counters with the result of a run. It disables a Chronos job that has exhausted its
// schedule or failed too often.
func (m *Machine) countRunResult(key core.JobKey, id string, result core.RunState) {
	e := m.job(key)
	if !e.Rules().CountsStops && result == core.StateStopped {
		return
	}

	progress := e.State
	succeeded := result == core.StateSucceeded
	if succeeded {
		progress.Successes++
		progress.ConsecutiveFailures = 0
		progress.LastSuccess = m.now
	} else {
		progress.Failures++
		progress.ConsecutiveFailures++
		progress.LastFailure = m.now
	}

	satisfiesDependents := succeeded || e.SoftError
	if id == progress.LatestRunID && satisfiesDependents {
		progress.SucceededTick = m.jobs.tick()
	}
	m.state.PutJobState(key, progress)

	if !e.Rules().DisablesItself || e.Paused {
		return
	}
	switch limit := m.cfg.Jobs.ChronosDisableAfter; {
	case succeeded && hasExhaustedSchedule(e, &progress):
		m.disableJob(e.Job, "its schedule has no runs left")
	case limit > 0 && progress.ConsecutiveFailures >= limit:
		m.disableJob(e.Job, fmt.Sprintf("%d runs in a row have failed", progress.ConsecutiveFailures))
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

func (m *Machine) disableJob(j *core.Job, reason string) {
	paused := *j
	paused.Paused = true
	m.storeJob(&paused)

	m.publishJob(core.JobDisabled, j.Key, core.JobEvent{Message: reason})
	m.log(false, j.Key.Path(), "job %s is disabled: %s", j.Key, reason)
}

// storeJob stores a job's definition, and queues the runs that the change can affect.
func (m *Machine) storeJob(j *core.Job) {
	m.state.PutJob(j)
	if j.Rules().FollowsJob {
		for _, r := range m.job(j.Key).Live {
			m.jobs.runs.add(r.Path())
		}
	}
}

func (m *Machine) publishJob(kind string, key core.JobKey, body core.JobEvent) {
	body.Dialect = key.Dialect()
	body.JobID = key.Name()
	if e, ok := m.state.Job(key); ok {
		body.Job = e.Job
		body.Counters = e.State.JobCounters
	}
	m.publish(kind, key.Path(), &body)
}

func (m *Machine) publishRun(kind string, r *core.Run, body core.JobEvent) {
	body.RunID = r.ID
	body.Reason = r.Reason
	body.Scheduled = r.ScheduledAt
	if r.Element != nil {
		body.RunID = r.Element.Run
		body.Step = r.Element.Step
	}
	m.publishJob(kind, r.Job, body)
}
