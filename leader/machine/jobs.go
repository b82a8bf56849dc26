package machine

import (
	"errors"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/offers"
)

// This file connects package jobrunner to the machine. The runner decides when a run needs an instance, and the machine
// launches and kills that instance.

// JobCommand carries a command that operates on jobs or runs. The result is that of the wrapped command.
type JobCommand struct{ Command jobrunner.Command }

func (JobCommand) command() {}

// markJobDirty queues a job for reconciliation in the next Settle.
func (m *Machine) markJobDirty(key core.JobKey) { m.jobs.MarkJobDirty(key) }

// applyJobCommand applies a command and replies to it, unless it has to continue in the next batch.
func (m *Machine) applyJobCommand(r Request, c JobCommand) {
	result, err := m.jobs.Apply(c.Command)
	if errors.Is(err, jobrunner.ErrUnfinished) {
		m.unfinishedRequests = append(m.unfinishedRequests, r)
		return
	}
	m.reply(r.ID, result, err)
}

// resumeJobCommands continues the commands that did not fit into earlier batches.
func (m *Machine) resumeJobCommands() {
	requests := m.unfinishedRequests
	m.unfinishedRequests = nil
	for _, r := range requests {
		m.handleRequest(r)
	}

	if len(m.unfinishedRequests) > 0 {
		m.batchLimit.RequestNextBatch()
	}
}

// updateAttempt is the equivalent of updateInstance for runs. An instance whose task has terminated is expunged
// immediately, so that it is not relaunched like an app's instance. If the run is retried, the job runner creates
// the instance again.
func (m *Machine) updateAttempt(old, updated *core.Instance) {
	r, known := m.state.LiveRun(updated.Spec)
	if known && updated.Condition != old.Condition {
		m.jobs.PublishAttempt(r, &updated.Tasks[0])
	}

	if updated.Condition.IsTerminal() {
		updated.Goal = core.GoalDecommissioned
		if wasNeverLaunched(old, updated.Tasks[0].Status) {
			updated.Tasks[0].Condition = core.Scheduled // FinishLaunch does not count such a launch as an attempt.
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
		m.applyUnreachableStrategy(updated, m.jobs.Spec(updated))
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

// isLostWithAgent reports whether a task's last status shows that it was lost together with its agent.
func isLostWithAgent(s *core.TaskStatus) bool {
	last := offers.StatusUpdate{State: core.TaskCreated}
	if s != nil {
		last.State = s.State
	}
	return conditionOf(last).IsLost() && !isForgottenByAgent(s)
}

// isForgottenByAgent reports whether the task's agent is registered but no longer knows the task. Such a task may have
// completed its work. For example, it may have finished before the scheduler's state was restored from an older backup.
func isForgottenByAgent(s *core.TaskStatus) bool {
	return s != nil && s.State == core.TaskGone && s.Reason == "RECONCILIATION"
}

// jobScheduler adapts the Machine to the jobrunner.Scheduler interface.
type jobScheduler struct{ *Machine }

func (m jobScheduler) Now() core.Timestamp { return m.now }

func (m jobScheduler) NewUUID() string { return m.newUUID() }

func (m jobScheduler) HasHeldOffers() bool { return m.queue.Size().Held > 0 }

func (m jobScheduler) Publish(kind string, job core.PathID, body any) { m.publish(kind, job, body) }

func (m jobScheduler) Log(warn bool, job core.PathID, format string, args ...any) {
	m.log(warn, job, format, args...)
}

func (m jobScheduler) MeasureStartDelay(scheduledAt core.Timestamp) { m.measure(RunFired, scheduledAt) }

func (m jobScheduler) SettleJobAt(job core.JobKey, at core.Timestamp) {
	if at == 0 {
		m.timers.cancel(timerJob, string(job))
	} else {
		m.timers.set(timerJob, string(job), at)
	}
}

func (m jobScheduler) SettleJobBy(job core.JobKey, at core.Timestamp) {
	m.timers.setIfEarlier(timerJob, string(job), at)
}

func (m jobScheduler) SettleRunBy(run core.PathID, at core.Timestamp) {
	if at == 0 {
		m.timers.cancel(timerRun, string(run))
	} else {
		m.timers.setIfEarlier(timerRun, string(run), at)
	}
}

func (m jobScheduler) PutInstance(i *core.Instance) { m.putInstance(i) }

func (m jobScheduler) Decommission(i *core.Instance, reason string) {
	m.setGoal(i, core.GoalDecommissioned, reason)
}

func (m jobScheduler) KillToRestart(i *core.Instance, reason string) { m.killToRestart(i, reason) }

func (m jobScheduler) StopOrphans(run core.PathID) { m.stopOrphans(run) }
