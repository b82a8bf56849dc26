package jobrunner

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
	killReasonStopped = "RunStopped"
	// KillReasonTimeLimit marks a task that is killed because it has exceeded the time limit of its job.
	KillReasonTimeLimit = "TimeLimit"
)

// startRun stores a new run of a job. Settle creates its instance.
func (jr *Runner) startRun(key core.JobKey, r core.Run) *core.Run {
	e := jr.job(key)
	started := jr.tick()
	r.Job = key
	r.Version = e.Version
	r.CreatedAt = jr.now()

	nonce := started
	if r.Reason == core.BySchedule {
		nonce = 0 // every leader must derive the same ID for a scheduled time
	}
	for ; ; nonce++ {
		r.ID = core.NewRunID(e.Job, cmp.Or(r.ScheduledAt, r.CreatedAt), nonce)
		_, isUsedByJob := e.Run(r.ID)
		_, isPathUsed := jr.state.LiveRun(r.Path())
		if !isUsedByJob && !isPathUsed {
			break
		}
	}

	jr.updateJobState(key, func(progress *core.JobState) {
		progress.LatestRunID = r.ID
		progress.StartedTick = started
		progress.SucceededTick = 0
		progress.SucceededParents = nil
	})
	jr.publishRun(core.RunStarted, &r, core.JobEvent{})
	if e.Workflow != nil {
		jr.pinTasks(e.Workflow, &r)
	}
	return jr.putRun(r)
}

// putRun stores a run and queues it for reconciliation.
func (jr *Runner) putRun(r core.Run) *core.Run {
	jr.state.PutRun(&r)
	jr.dirtyRuns.Add(r.Path())
	return &r
}

// settleRun reconciles one run. Depending on the run's state, it creates the run's instance, enforces the deadline and
// the timeout, or advances the workflow.
func (jr *Runner) settleRun(path core.PathID) {
	jr.scheduler.SettleRunBy(path, 0)
	r, ok := jr.state.LiveRun(path)
	if !ok {
		jr.scheduler.StopOrphans(path)
		return
	}

	j, task := jr.state.TaskOf(r)
	i := jr.state.InstanceOfRun(r)
	switch {
	case j == nil:
		if i != nil && !i.IsLaunched() {
			jr.scheduler.Decommission(i, killReasonStopped)
		}
	case r.Terminating:
		jr.settleTerminatingRun(r)
	case task == nil:
		jr.settleWorkflow(j.Workflow, r)
	case r.AwaitingReport:
		jr.settleReport(r, task)
	case jr.hasLostVolumes(j):
		jr.finishRun(*r, core.StateFailed, "its volumes were deleted")
	case i != nil && i.IsLaunched():
		jr.noteUnreachableTask(r, i)
		hasTimeLimit := task.TimeoutMs > 0 && i.Condition == core.Running
		if hasTimeLimit && jr.hasTimePassed(r, i.ActiveSince.Add(ms(task.TimeoutMs))) {
			jr.scheduler.KillToRestart(i, KillReasonTimeLimit)
		}
	default:
		jr.settleWaitingRun(r, j, task, i)
	}
}

// settleWaitingRun reconciles a run that has no launched task. The argument j is the run's version of the job, and i is
// the run's waiting instance, or nil if it has none yet.
func (jr *Runner) settleWaitingRun(r *core.Run, j *core.Job, task *core.JobTask, i *core.Instance) {
	obstacle := jr.checkVolumes(r, j)

	switch {
	case r.RecoveredAt != 0:
		jr.finishRun(*r, core.StateFailed, unknownAfterRecovery)
	case obstacle != nil:
		jr.finishRun(*r, core.StateFailed, "it was not started: "+obstacle.Error())
	case j.Rules().FollowsJob && jr.job(r.Job).Paused:
		jr.stopDisabledRun(r, j)
	case j.Rules().FollowsJob && r.Version != jr.job(r.Job).Version:
		jr.updateWaitingRun(*r, task)
	case hasStartingDeadline(r, j) && jr.hasTimePassed(r, r.ScheduledAt.Add(ms(j.Schedule.DeadlineMs))):
		jr.finishRun(*r, core.StateFailed,
			fmt.Sprintf("it was not launched within its starting deadline of %v", ms(j.Schedule.DeadlineMs)))
	case j.OneOff != nil && jr.hasTimePassed(r, r.CreatedAt.Add(oneOffStartTimeout)):
		jr.finishRun(*r, core.StateFailed, fmt.Sprintf("it was not launched within %v", oneOffStartTimeout))
	case jr.state.BlockingTask(r.Job) != "":
		if i != nil {
			jr.scheduler.Decommission(i, killReasonStopped)
		}
	case i == nil:
		jr.enqueueRun(r, task)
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
func (jr *Runner) stopDisabledRun(r *core.Run, j *core.Job) {
	e := jr.job(r.Job)
	hasSameTiming := e.Schedule != nil && j.Schedule != nil && e.Schedule.Timing == j.Schedule.Timing
	usedScheduledTime := isUnattemptedScheduledRun(r) && e.State.ScheduledRuns > 0
	if e.Rules().StaysDue && hasSameTiming && usedScheduledTime {
		jr.updateJobState(r.Job, func(progress *core.JobState) {
			progress.HandledUntil-- // the latest scheduled time is due again, because no task was launched for it
			progress.ScheduledRuns--
		})
	}

	jr.finishRun(*r, core.StateStopped, "the job was disabled")
}

// updateWaitingRun switches a waiting run from the task old to the current version of its job.
func (jr *Runner) updateWaitingRun(r core.Run, old *core.JobTask) {
	e := jr.job(r.Job)

	// Arguments are part of the command, and their author's permissions were checked only against the old task.
	privileges := func(t *core.JobTask) []any { return []any{t.User, t.Container, t.Networks, t.Executor, t.Fetch} }
	if r.Arguments != "" && !reflect.DeepEqual(privileges(old), privileges(e.Task)) {
		jr.finishRun(r, core.StateStopped, "the job's user, container, executor or files changed; start it again with the arguments")
		return
	}

	if i := jr.state.InstanceOfRun(&r); i != nil {
		jr.scheduler.Decommission(i, killReasonStopped)
	}
	r.Version = e.Version
	jr.putRun(r)
}

// hasTimePassed reports whether the given time has come. If not, it sets a timer to reconcile the run at that time.
func (jr *Runner) hasTimePassed(r *core.Run, at core.Timestamp) bool {
	if jr.now() < at {
		jr.scheduler.SettleRunBy(r.Path(), at)
	}
	return jr.now() >= at
}

// enqueueRun creates the run's instance once its retry delay has passed.
func (jr *Runner) enqueueRun(r *core.Run, t *core.JobTask) {
	longestDelayMs := max(jr.retryPolicy(r, t).MaxDelayMs, maxRelaunchMs)
	if latest := jr.now().Add(ms(longestDelayMs)); r.RetryAt > latest {
		clamped := *r
		clamped.RetryAt = latest // the previous leader's clock was ahead
		jr.putRun(clamped)
		return
	}
	if !jr.hasTimePassed(r, r.RetryAt) {
		return
	}

	path := r.Path()
	jr.scheduler.PutInstance(&core.Instance{
		ID:          cmp.Or(r.Instance, core.NewInstanceID(path, jr.scheduler.NewUUID())),
		Spec:        path,
		Version:     r.Version,
		Role:        jr.roleOf(r.Job),
		VolumesOf:   jr.job(r.Job).VolumesOf(),
		Incarnation: r.Launches,
		Since:       jr.now(),
		QueuedAt:    jr.now(),
	})
}

// settleReport finishes the attempt of an asynchronous job once its result has been reported or its timeout has passed.
func (jr *Runner) settleReport(r *core.Run, t *core.JobTask) {
	switch {
	case r.ReportedStatus != nil && *r.ReportedStatus == 0:
		jr.finishRun(*r, core.StateSucceeded, "")
	case r.ReportedStatus != nil:
		jr.failAttempt(*r, t, fmt.Sprintf("the task reported status %d", *r.ReportedStatus), false)
	case t.TimeoutMs > 0 && jr.hasTimePassed(r, r.Tasks[len(r.Tasks)-1].StartedAt.Add(ms(t.TimeoutMs))):
		jr.failAttempt(*r, t, "the task reported no result within its time limit", false)
	}
}

// Spec returns the definition of a run's instance without the run's environment.
func (jr *Runner) Spec(i *core.Instance) *core.App {
	a := jr.state.RequirementsOfRun(i)
	seconds := int(ms(jr.cfg.UnreachableMs).Seconds())
	a.UnreachableStrategy = core.UnreachableStrategy{InactiveAfterSeconds: seconds, ExpungeAfterSeconds: seconds}
	return a
}

// LaunchSpec returns the definition that a run's instance is launched with. The environment can be large, so the
// definition is built only when an offer fits and is not cached.
func (jr *Runner) LaunchSpec(i *core.Instance) *core.App {
	a := jr.state.AppOfRun(i)
	a.UnreachableStrategy = jr.Spec(i).UnreachableStrategy

	r, ok := jr.state.LiveRun(i.Spec)
	if !ok || r.Element == nil || a.Env == nil {
		return a
	}

	task := i.ID.TaskID(core.AppContainer, i.Incarnation+1)
	token := jr.job(r.Job).At(r.Version).Workflow.Token(task)
	a.Env["STADION_OUTPUT_URL"] = core.EnvValue{Value: fmt.Sprintf("%s?task=%s&token=%s", jr.cfg.OutputURL, task, token)}
	if jr.cfg.OutputCAs != "" {
		a.Env["STADION_OUTPUT_CA"] = core.EnvValue{Value: jr.cfg.OutputCAs}
	}
	return a
}

// ApplyChronosSettings sets the task name and the custom executor of a Chronos job's task as Chronos does.
func (jr *Runner) ApplyChronosSettings(path core.PathID, task *offers.TaskInfo) {
	r, ok := jr.state.LiveRun(path)
	if !ok || r.Job.Dialect() != core.Chronos {
		return
	}

	task.Name = "ChronosTask:" + r.Job.Name()
	if _, t := jr.state.TaskOf(r); t != nil && t.Executor != "" && task.Executor != nil {
		task.Executor.Command.Value = &t.Executor
		task.Data = []byte(t.Data)
	}
}

// PublishAttempt publishes the new status of the task of a run's current attempt.
func (jr *Runner) PublishAttempt(r *core.Run, task *core.Task) {
	jr.publishRun(core.RunUpdated, r, core.JobEvent{
		Attempt: r.Attempts + 1,
		TaskID:  task.ID,
		State:   string(task.Status.State),
		Message: task.Status.Message,
	})
}

// FinishLaunch updates a run with the outcome of its instance's launch. It must be called in the batch that expunges an
// instance with a task. A task that was never launched has the condition Scheduled. The isLost argument is true if a
// failure is due to the loss of the agent.
func (jr *Runner) FinishLaunch(i *core.Instance, isLost bool) {
	stored, ok := jr.state.LiveRun(i.Spec)
	if !ok {
		return
	}
	_, t := jr.state.TaskOf(stored)
	if t == nil {
		return
	}

	attempt := jr.finishedAttempt(i, t)
	r := *stored
	r.Instance = i.ID
	r.Launches = i.Incarnation
	if r.RecoveredAt != 0 && hasOutlivedRecovery(&r, i) {
		r.RecoveredAt = 0
	}

	if neverLaunched := i.Tasks[0].Condition == core.Scheduled; neverLaunched {
		if r.EndedAt == 0 {
			earlierFailedLaunches := r.Launches - r.Attempts - 1
			r.Message = attempt.Message
			r.RetryAt = jr.now() + core.Timestamp(min(earlierFailedLaunches*relaunchStepMs, maxRelaunchMs))
		}
		jr.putRun(r)
		return
	}

	r.Attempts++
	keptAttempts := r.Tasks[max(0, len(r.Tasks)+1-core.MaxAttemptsKept):]
	r.Tasks = slices.Concat(keptAttempts, []core.Attempt{attempt})

	finished := attempt.State == core.TaskFinished && i.KillReason != KillReasonTimeLimit
	switch {
	case r.EndedAt != 0:
		jr.putRun(r)
	case t.Async && (finished || r.ReportedStatus != nil):
		r.AwaitingReport = true
		jr.putRun(r)
		jr.abandonUnreportedRuns(r.Job)
		jr.dirtyJobs.Add(r.Job) // this run no longer blocks the job's next run
	case finished:
		jr.finishRun(r, core.StateSucceeded, "")
	case r.RecoveredAt != 0:
		jr.finishRun(r, core.StateFailed, unknownAfterRecovery)
	default:
		jr.failAttempt(r, t, cmp.Or(attempt.Message, string(attempt.State)), isLost)
	}
}

// abandonUnreportedRuns stops the oldest runs of an asynchronous job if too many runs are waiting for a report.
// Otherwise, a command that never reports its result would use up the job's limit on live runs.
func (jr *Runner) abandonUnreportedRuns(key core.JobKey) {
	waiting := slices.DeleteFunc(jr.job(key).Active(),
		func(r *core.Run) bool { return !r.AwaitingReport || r.ReportedStatus != nil })
	slices.SortStableFunc(waiting, func(a, b *core.Run) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })

	limit := max(1, jr.cfg.MaxRuns/2)
	for _, r := range waiting[:max(0, len(waiting)-limit)] {
		jr.finishRun(*r, core.StateStopped, "its task never reported a result")
	}
}

// finishedAttempt returns the record of the attempt that ends with the expunging of an instance.
func (jr *Runner) finishedAttempt(i *core.Instance, t *core.JobTask) core.Attempt {
	a := core.AttemptOf(i)
	a.EndedAt = jr.now()
	a.Message = strings.ToValidUTF8(a.Message[:min(len(a.Message), maxRunMessageBytes)], "")

	switch {
	case !i.Condition.IsTerminal():
		a.Message = fmt.Sprintf("its agent was unreachable for %v", ms(jr.cfg.UnreachableMs))
	case i.KillReason == KillReasonTimeLimit:
		a.Message = fmt.Sprintf("the task was killed after exceeding its time limit of %v", ms(t.TimeoutMs))
	case i.KillReason == core.KilledOverdue:
		a.Message = "the task was killed because it did not start in time (--task_launch_timeout)"
	}
	return a
}

func (jr *Runner) retryPolicy(r *core.Run, t *core.JobTask) core.Retry {
	p := t.Retry
	e := jr.job(r.Job)
	if e.Rules().FollowsJob {
		p = e.Task.Retry
	}
	if e.Rules().HasFixedRetryDelay {
		p.DelayMs, p.MaxDelayMs = jr.cfg.ChronosRetryMs, jr.cfg.ChronosRetryMs
	}
	return p
}

// failAttempt schedules the next attempt of a run, or fails the run if it has no retries left. The lost argument is
// true if the attempt failed because its agent was lost.
func (jr *Runner) failAttempt(r core.Run, t *core.JobTask, reason string, lost bool) {
	policy := jr.retryPolicy(&r, t)
	r.RetryAt = jr.now()
	r.AwaitingReport = false
	r.ReportedStatus = nil
	r.Message = reason

	retriesAtOnce := lost && !jr.job(r.Job).Rules().HasFixedRetryDelay
	if policy.DelayMs > 0 && !retriesAtOnce {
		delay := float64(policy.DelayMs) * math.Pow(max(policy.Factor, 1), float64(r.Failures))
		r.RetryAt += core.Timestamp(min(delay, float64(policy.MaxDelayMs)))
	}

	// A lost attempt counts like any other, because its task may have done the work.
	r.Failures++
	isOutOfAttempts := policy.MaxAttempts > 0 && r.Failures >= policy.MaxAttempts
	isOutOfTime := policy.DeadlineMs > 0 && r.RetryAt >= r.CreatedAt.Add(ms(policy.DeadlineMs))
	if isOutOfAttempts || isOutOfTime {
		jr.finishRun(r, core.StateFailed, reason)
		return
	}

	for n := failureReportBase; n <= r.Attempts; n *= failureReportBase {
		if n == r.Attempts {
			jr.publishRun(core.RunFailing, &r, core.JobEvent{Attempt: n, Message: reason})
			jr.scheduler.Log(true, r.Job.Path(), "run %s of job %s has failed %d times in a row: %s", r.ID, r.Job.ID(), n, reason)
		}
	}

	if r.Element != nil {
		element := *r.Element
		element.Outputs = nil
		r.Element = &element
	}
	jr.putRun(r)
}

// finishRun stores the result of a run and kills its remaining tasks.
func (jr *Runner) finishRun(r core.Run, result core.RunState, reason string) *core.Run {
	if i := jr.state.InstanceOfRun(&r); i != nil {
		jr.scheduler.Decommission(i, killReasonStopped)
	}
	isWorkflow := r.Element == nil && r.Job.Dialect() == core.Workflows
	if isWorkflow {
		jr.stopSteps(&r, reason, nil)
	}

	r.Terminating = jr.hasTasks(&r)
	r.EndedAt = max(jr.now(), r.CreatedAt)
	r.Result = result
	r.Message = reason
	r.Instance = ""
	r.RetryAt = 0
	r.AwaitingReport, r.Paused, r.Stopping = false, false, false
	ended := jr.putRun(r)

	if r.Element != nil {
		jr.countElementResult(ended)
		return ended
	}
	jr.countRunResult(r.Job, r.ID, result)
	if r.RecoveredAt != 0 {
		jr.skipDependents(ended)
	}

	kind := core.RunFailed
	if result == core.StateSucceeded {
		kind = core.RunFinished
	}
	body := core.JobEvent{State: string(result), Attempt: r.Attempts, Message: reason}
	if len(r.Tasks) > 0 {
		body.TaskID = r.Tasks[len(r.Tasks)-1].TaskID
	}
	if isWorkflow {
		jr.publishRun(core.WorkflowUpdated, ended, body)
	}
	jr.publishRun(kind, ended, body)

	jr.startDependents(r.Job)
	return ended
}

func (jr *Runner) hasTasks(r *core.Run) bool {
	for range jr.state.LiveRunsBelow(r.Path()) {
		return true
	}
	return jr.state.InstanceOfRun(r) != nil
}

// settleTerminatingRun clears the Terminating flag of a stopped run once its last task has terminated.
func (jr *Runner) settleTerminatingRun(r *core.Run) {
	if jr.hasTasks(r) {
		return
	}

	terminated := *r
	terminated.Terminating = false
	terminated.Instance = ""
	jr.state.PutRun(&terminated)

	if r.Element != nil {
		jr.dirtyRuns.Add(r.Job.RunPath(r.Element.Run))
	} else {
		jr.startDependents(r.Job)
	}
}
