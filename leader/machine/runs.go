package machine

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

const (
	maxRunMessageBytes = 512   // maximum length in bytes of a stored status message
	relaunchStepMs     = 1000  // added to the relaunch delay for each launch that never reached an agent
	maxRelaunchMs      = 30000 // maximum relaunch delay
	failureReportBase  = 10    // a failing run is reported after 10, 100, 1000, ... attempts
)

// The kill reasons for the tasks of runs.
const (
	killReasonStopped   = "RunStopped"
	killReasonTimeLimit = "TimeLimit"
)

// startRun stores a new run of a job. Settle creates its instance.
func (m *Machine) startRun(key core.JobKey, r core.Run) *core.Run {
	e := m.job(key)
	started := m.jobs.tick()
	r.Job = key
	r.Version = e.Version
	r.CreatedAt = m.now

	nonce := started
	if r.Reason == core.BySchedule {
		nonce = 0 // every leader must derive the same ID for a scheduled time
	}
	for ; ; nonce++ {
		r.ID = core.NewRunID(e.Job, cmp.Or(r.ScheduledAt, r.CreatedAt), nonce)
		_, isUsedByJob := e.Run(r.ID)
		_, isPathUsed := m.state.LiveRun(r.Path())
		if !isUsedByJob && !isPathUsed {
			break
		}
	}

	m.updateJobState(key, func(progress *core.JobState) {
		progress.LatestRunID = r.ID
		progress.StartedTick = started
		progress.SucceededTick = 0
		progress.SucceededParents = nil
	})
	m.publishRun(core.RunStarted, &r, core.JobEvent{})
	if e.Workflow != nil {
		m.pinTasks(e.Workflow, &r)
	}
	return m.putRun(r)
}

// putRun stores a run and queues it for reconciliation.
func (m *Machine) putRun(r core.Run) *core.Run {
	m.state.PutRun(&r)
	m.jobs.runs.add(r.Path())
	return &r
}

// settleRun reconciles one run. Depending on the run's state, it creates the run's instance, enforces the deadline and
// the timeout, or advances the workflow.
func (m *Machine) settleRun(path core.PathID) {
	m.timers.cancel(timerRun, string(path))
	r, ok := m.state.LiveRun(path)
	if !ok {
		m.stopOrphans(path)
		return
	}

	j, task := m.state.TaskOf(r)
	i := m.state.InstanceOfRun(r)
	switch {
	case j == nil:
		if i != nil && !i.IsLaunched() {
			m.setGoal(i, core.GoalDecommissioned, killReasonStopped)
		}
	case r.Terminating:
		m.settleTerminatingRun(r)
	case task == nil:
		m.settleWorkflow(j.Workflow, r)
	case r.AwaitingReport:
		m.settleReport(r, task)
	case i != nil && i.IsLaunched():
		hasTimeLimit := task.TimeoutMs > 0 && i.Condition == core.Running
		if hasTimeLimit && m.hasTimePassed(r, i.ActiveSince.Add(ms(task.TimeoutMs))) {
			m.killToRestart(i, killReasonTimeLimit)
		}
	default:
		m.settleWaitingRun(r, j, task, i)
	}
}

// settleWaitingRun reconciles a run that has no launched task. The argument j is the run's version of the job, and i is
// the run's waiting instance, or nil if it has none yet.
func (m *Machine) settleWaitingRun(r *core.Run, j *core.Job, task *core.JobTask, i *core.Instance) {
	switch {
	case j.Rules().FollowsJob && m.job(r.Job).Paused:
		m.stopDisabledRun(r, j)
	case j.Rules().FollowsJob && r.Version != m.job(r.Job).Version:
		m.updateWaitingRun(*r, task)
	case hasStartingDeadline(r, j) && m.hasTimePassed(r, r.ScheduledAt.Add(ms(j.Schedule.DeadlineMs))):
		m.finishRun(*r, core.StateFailed,
			fmt.Sprintf("it was not launched within its starting deadline of %v", ms(j.Schedule.DeadlineMs)))
	case m.state.BlockingTask(r.Job) != "":
		if i != nil {
			m.setGoal(i, core.GoalDecommissioned, killReasonStopped)
		}
	case i == nil:
		m.enqueueRun(r, task)
	}
}

// isUnattemptedScheduledRun reports whether a run was started by its job's schedule and has not completed an attempt.
func isUnattemptedScheduledRun(r *core.Run) bool {
	return r.Reason == core.BySchedule && r.Attempts == 0
}

// hasStartingDeadline reports whether a waiting run fails unless it is launched within the deadline of its schedule.
func hasStartingDeadline(r *core.Run, j *core.Job) bool {
	hasDeadline := j.Schedule != nil && j.Schedule.DeadlineMs > 0
	return hasDeadline && j.Rules().ExpiresWaitingRuns && isUnattemptedScheduledRun(r)
}

// stopDisabledRun stops a waiting run of a paused job. The argument j is the run's version of the job.
func (m *Machine) stopDisabledRun(r *core.Run, j *core.Job) {
	e := m.job(r.Job)
	hasSameTiming := e.Schedule != nil && j.Schedule != nil && e.Schedule.Timing == j.Schedule.Timing
	usedScheduledTime := isUnattemptedScheduledRun(r) && e.State.ScheduledRuns > 0
	if e.Rules().StaysDue && hasSameTiming && usedScheduledTime {
		m.updateJobState(r.Job, func(progress *core.JobState) {
			progress.HandledUntil-- // the latest scheduled time is due again, because no task was launched for it
			progress.ScheduledRuns--
		})
	}

	m.finishRun(*r, core.StateStopped, "the job was disabled")
}

// updateWaitingRun switches a waiting run from the task old to the current version of its job.
func (m *Machine) updateWaitingRun(r core.Run, old *core.JobTask) {
	e := m.job(r.Job)

	// Arguments are part of the command, and their author's permissions were checked only against the old task.
	privileges := func(t *core.JobTask) []any { return []any{t.User, t.Container, t.Networks, t.Executor, t.Fetch} }
	if r.Arguments != "" && !reflect.DeepEqual(privileges(old), privileges(e.Task)) {
		m.finishRun(r, core.StateStopped, "the job's user, container, executor or files changed; start it again with the arguments")
		return
	}

	if i := m.state.InstanceOfRun(&r); i != nil {
		m.setGoal(i, core.GoalDecommissioned, killReasonStopped)
	}
	r.Version = e.Version
	m.putRun(r)
}

// hasTimePassed reports whether the given time has come. If not, it sets a timer to reconcile the run at that time.
func (m *Machine) hasTimePassed(r *core.Run, at core.Timestamp) bool {
	if m.now < at {
		m.timers.setIfEarlier(timerRun, string(r.Path()), at)
	}
	return m.now >= at
}

// enqueueRun creates the run's instance once its retry delay has passed.
func (m *Machine) enqueueRun(r *core.Run, t *core.JobTask) {
	longestDelayMs := max(m.retryPolicy(r, t).MaxDelayMs, maxRelaunchMs)
	if latest := m.now.Add(ms(longestDelayMs)); r.RetryAt > latest {
		clamped := *r
		clamped.RetryAt = latest // the previous leader's clock was ahead
		m.putRun(clamped)
		return
	}
	if !m.hasTimePassed(r, r.RetryAt) {
		return
	}

	path := r.Path()
	m.putInstance(&core.Instance{
		ID:          cmp.Or(r.Instance, core.NewInstanceID(path, m.newUUID())),
		Spec:        path,
		Version:     r.Version,
		Role:        m.cfg.MesosRole,
		Incarnation: r.Launches,
		Since:       m.now,
		QueuedAt:    m.now,
	})
}

// settleReport finishes the attempt of an asynchronous job once its result has been reported or its timeout has passed.
func (m *Machine) settleReport(r *core.Run, t *core.JobTask) {
	switch {
	case r.ReportedStatus != nil && *r.ReportedStatus == 0:
		m.finishRun(*r, core.StateSucceeded, "")
	case r.ReportedStatus != nil:
		m.failAttempt(*r, t, fmt.Sprintf("the task reported status %d", *r.ReportedStatus), false)
	case t.TimeoutMs > 0 && m.hasTimePassed(r, r.Tasks[len(r.Tasks)-1].StartedAt.Add(ms(t.TimeoutMs))):
		m.failAttempt(*r, t, "the task reported no result within its time limit", false)
	}
}

// runSpec returns the definition of a run's instance without the run's environment.
func (m *Machine) runSpec(i *core.Instance) *core.App {
	a := m.state.RequirementsOfRun(i)
	seconds := int(ms(m.cfg.Jobs.UnreachableMs).Seconds())
	a.UnreachableStrategy = core.UnreachableStrategy{InactiveAfterSeconds: seconds, ExpungeAfterSeconds: seconds}
	return a
}

// launchSpecOfRun returns the definition that a run's instance is launched with. The environment can be large, so the
// definition is built only when an offer fits and is not cached.
func (m *Machine) launchSpecOfRun(i *core.Instance) *core.App {
	a := m.state.AppOfRun(i)
	a.UnreachableStrategy = m.runSpec(i).UnreachableStrategy

	r, ok := m.state.LiveRun(i.Spec)
	if !ok || r.Element == nil || a.Env == nil {
		return a
	}

	task := i.ID.TaskID(core.AppContainer, i.Incarnation+1)
	token := m.job(r.Job).At(r.Version).Workflow.Token(task)
	a.Env["STADION_OUTPUT_URL"] = core.EnvValue{Value: fmt.Sprintf("%s?task=%s&token=%s", m.cfg.Jobs.OutputURL, task, token)}
	if m.cfg.Jobs.OutputCAs != "" {
		a.Env["STADION_OUTPUT_CA"] = core.EnvValue{Value: m.cfg.Jobs.OutputCAs}
	}
	return a
}

// applyChronosSettings sets the task name and the custom executor of a Chronos job's task as Chronos does.
func (m *Machine) applyChronosSettings(path core.PathID, task *offers.TaskInfo) {
	r, ok := m.state.LiveRun(path)
	if !ok || r.Job.Dialect() != core.Chronos {
		return
	}

	task.Name = "ChronosTask:" + r.Job.Name()
	if _, t := m.state.TaskOf(r); t != nil && t.Executor != "" && task.Executor != nil {
		task.Executor.Command.Value = &t.Executor
		task.Data = []byte(t.Data)
	}
}

// updateAttempt is the equivalent of updateInstance for runs. An instance whose task has terminated is expunged
// immediately, so that it is not relaunched like an app's instance. If the run is retried, enqueueRun creates the
// instance again.
func (m *Machine) updateAttempt(old, updated *core.Instance) {
	status := updated.Tasks[0].Status
	r, known := m.state.LiveRun(updated.Spec)
	if known && updated.Condition != old.Condition {
		m.publishRun(core.RunUpdated, r, core.JobEvent{
			Attempt: r.Attempts + 1,
			TaskID:  updated.Tasks[0].ID,
			State:   string(status.State),
			Message: status.Message,
		})
	}

	if updated.Condition.IsTerminal() {
		updated.Goal = core.GoalDecommissioned
		if wasNeverLaunched(old, status) {
			updated.Tasks[0].Condition = core.Scheduled
		}
		m.expunge(updated)
		return
	}

	if updated.Condition == core.Running && old.ActiveSince == 0 {
		m.queue.ReturnToken()
		if known && r.Attempts == 0 {
			m.measure(RunRunning, r.CreatedAt)
		}
	}

	m.putInstance(updated)
	if updated.Condition == core.Unreachable {
		m.applyUnreachableStrategy(updated, m.runSpec(updated))
	}
}

// wasNeverLaunched reports whether a task is known never to have started, for example because its offer was rescinded
// or the leader crashed before sending ACCEPT. Such a launch must not count as an attempt, or the run could fail
// without ever running.
//
// A task that ran and terminated while there was no leader is not mistaken for such a task. The engine keeps its
// terminal status until the status is acknowledged, so the new leader receives the real result.
func wasNeverLaunched(old *core.Instance, s *core.TaskStatus) bool {
	switch s.State {
	case core.TaskDropped:
		return old.ActiveSince == 0
	case core.TaskUnknown, core.TaskGone, core.TaskLost:
		return neverReachedAgent(old.Tasks[0], offers.StatusUpdate{Reason: s.Reason})
	}
	return false
}

// isForgottenByAgent reports whether the task's agent is registered but no longer knows the task. Such a task may have
// completed its work. For example, it may have finished before the scheduler's state was restored from an older backup.
func isForgottenByAgent(s *core.TaskStatus) bool {
	return s != nil && s.State == core.TaskGone && s.Reason == "RECONCILIATION"
}

// finishLaunch updates a run with the outcome of its instance's launch. It is called in the batch that expunges the
// instance. updateAttempt marks a task that was never launched by setting its condition to Scheduled.
func (m *Machine) finishLaunch(i *core.Instance) {
	stored, ok := m.state.LiveRun(i.Spec)
	if !ok || len(i.Tasks) == 0 {
		return
	}
	_, t := m.state.TaskOf(stored)
	if t == nil {
		return
	}

	attempt := m.finishedAttempt(i, t)
	r := *stored
	r.Instance = i.ID
	r.Launches = i.Incarnation

	if neverLaunched := i.Tasks[0].Condition == core.Scheduled; neverLaunched {
		if r.EndedAt == 0 {
			earlierFailedLaunches := r.Launches - r.Attempts - 1
			r.Message = attempt.Message
			r.RetryAt = m.now + core.Timestamp(min(earlierFailedLaunches*relaunchStepMs, maxRelaunchMs))
		}
		m.putRun(r)
		return
	}

	r.Attempts++
	keptAttempts := r.Tasks[max(0, len(r.Tasks)+1-core.MaxAttemptsKept):]
	r.Tasks = slices.Concat(keptAttempts, []core.Attempt{attempt})

	finished := attempt.State == core.TaskFinished && i.KillReason != killReasonTimeLimit
	switch {
	case r.EndedAt != 0:
		m.putRun(r)
	case t.Async && (finished || r.ReportedStatus != nil):
		r.AwaitingReport = true
		m.putRun(r)
		m.abandonUnreportedRuns(r.Job)
		m.jobs.jobs.add(r.Job) // this run no longer blocks the job's next run
	case finished:
		m.finishRun(r, core.StateSucceeded, "")
	default:
		lost := conditionOf(offers.StatusUpdate{State: attempt.State}).IsLost() && !isForgottenByAgent(i.Tasks[0].Status)
		m.failAttempt(r, t, cmp.Or(attempt.Message, string(attempt.State)), lost)
	}
}

// abandonUnreportedRuns stops the oldest runs of an asynchronous job if too many runs are waiting for a report.
// Otherwise, a command that never reports its result would use up the job's limit on live runs.
func (m *Machine) abandonUnreportedRuns(key core.JobKey) {
	waiting := slices.DeleteFunc(m.job(key).Active(),
		func(r *core.Run) bool { return !r.AwaitingReport || r.ReportedStatus != nil })
	slices.SortStableFunc(waiting, func(a, b *core.Run) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })

	limit := max(1, m.cfg.Jobs.MaxRuns/2)
	for _, r := range waiting[:max(0, len(waiting)-limit)] {
		m.finishRun(*r, core.StateStopped, "its task never reported a result")
	}
}

// finishedAttempt returns the record of the attempt that ends with the expunging of an instance.
func (m *Machine) finishedAttempt(i *core.Instance, t *core.JobTask) core.Attempt {
	a := core.AttemptOf(i)
	a.EndedAt = m.now
	a.Message = strings.ToValidUTF8(a.Message[:min(len(a.Message), maxRunMessageBytes)], "")

	switch {
	case !i.Condition.IsTerminal():
		a.Message = fmt.Sprintf("its agent was unreachable for %v", ms(m.cfg.Jobs.UnreachableMs))
	case i.KillReason == killReasonTimeLimit:
		a.Message = fmt.Sprintf("the task was killed after exceeding its time limit of %v", ms(t.TimeoutMs))
	case i.KillReason == core.KilledOverdue:
		a.Message = "the task was killed because it did not start in time (--task_launch_timeout)"
	}
	return a
}

func (m *Machine) retryPolicy(r *core.Run, t *core.JobTask) core.Retry {
	p := t.Retry
	e := m.job(r.Job)
	if e.Rules().FollowsJob {
		p = e.Task.Retry
	}
	if e.Rules().HasFixedRetryDelay {
		p.DelayMs, p.MaxDelayMs = m.cfg.Jobs.ChronosRetryMs, m.cfg.Jobs.ChronosRetryMs
	}
	return p
}

// failAttempt schedules the next attempt of a run, or fails the run if it has no retries left. The lost argument is
// true if the attempt failed because its agent was lost.
func (m *Machine) failAttempt(r core.Run, t *core.JobTask, reason string, lost bool) {
	policy := m.retryPolicy(&r, t)
	r.RetryAt = m.now
	r.AwaitingReport = false
	r.ReportedStatus = nil
	r.Message = reason

	retriesAtOnce := lost && !m.job(r.Job).Rules().HasFixedRetryDelay
	if policy.DelayMs > 0 && !retriesAtOnce {
		delay := float64(policy.DelayMs) * math.Pow(max(policy.Factor, 1), float64(r.Failures))
		r.RetryAt += core.Timestamp(min(delay, float64(policy.MaxDelayMs)))
	}

	if isLostElement := lost && r.Element != nil; !isLostElement {
		r.Failures++
	}
	isOutOfAttempts := policy.MaxAttempts > 0 && r.Failures >= policy.MaxAttempts
	isOutOfTime := policy.DeadlineMs > 0 && r.RetryAt >= r.CreatedAt.Add(ms(policy.DeadlineMs))
	if isOutOfAttempts || isOutOfTime {
		m.finishRun(r, core.StateFailed, reason)
		return
	}

	for n := failureReportBase; n <= r.Attempts; n *= failureReportBase {
		if n == r.Attempts {
			m.publishRun(core.RunFailing, &r, core.JobEvent{Attempt: n, Message: reason})
			m.log(true, r.Job.Path(), "run %s of job %s has failed %d times in a row: %s", r.ID, r.Job, n, reason)
		}
	}

	if r.Element != nil {
		element := *r.Element
		element.Outputs = nil
		r.Element = &element
	}
	m.putRun(r)
}

// finishRun stores the result of a run and kills its remaining tasks.
func (m *Machine) finishRun(r core.Run, result core.RunState, reason string) *core.Run {
	if i := m.state.InstanceOfRun(&r); i != nil {
		m.setGoal(i, core.GoalDecommissioned, killReasonStopped)
	}
	isWorkflow := r.Element == nil && r.Job.Dialect() == core.Workflows
	if isWorkflow {
		m.stopSteps(&r, reason, nil)
	}

	r.Terminating = m.hasTasks(&r)
	r.EndedAt = max(m.now, r.CreatedAt)
	r.Result = result
	r.Message = reason
	r.Instance = ""
	r.RetryAt = 0
	r.AwaitingReport, r.Paused, r.Stopping = false, false, false
	ended := m.putRun(r)

	if r.Element != nil {
		m.countElementResult(ended)
		return ended
	}
	m.countRunResult(r.Job, r.ID, result)

	kind := core.RunFailed
	if result == core.StateSucceeded {
		kind = core.RunFinished
	}
	body := core.JobEvent{State: string(result), Attempt: r.Attempts, Message: reason}
	if len(r.Tasks) > 0 {
		body.TaskID = r.Tasks[len(r.Tasks)-1].TaskID
	}
	if isWorkflow {
		m.publishRun(core.WorkflowUpdated, ended, body)
	}
	m.publishRun(kind, ended, body)

	m.startDependents(r.Job)
	return ended
}

func (m *Machine) hasTasks(r *core.Run) bool {
	for range m.state.LiveRunsBelow(r.Path()) {
		return true
	}
	return m.state.InstanceOfRun(r) != nil
}

// settleTerminatingRun clears the Terminating flag of a stopped run once its last task has terminated.
func (m *Machine) settleTerminatingRun(r *core.Run) {
	if m.hasTasks(r) {
		return
	}

	terminated := *r
	terminated.Terminating = false
	terminated.Instance = ""
	m.state.PutRun(&terminated)

	if r.Element != nil {
		m.jobs.runs.add(r.Job.RunPath(r.Element.Run))
	} else {
		m.startDependents(r.Job)
	}
}
