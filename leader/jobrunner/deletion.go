package jobrunner

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// Dependents returns a job's children and the workflows that run the job in a step.
func Dependents(v *state.View, key core.JobKey) []core.JobKey {
	list := v.Children(key)
	for e := range v.Jobs(core.Workflows) {
		if slices.Contains(e.Prerequisites(), key) {
			list = append(list, e.Key)
		}
	}
	return list
}

// deleteJob removes a job at a user's request. Unless it is the temporary job of a one-off command, the deletion is added to the
// history, and the definition is kept for a rollback. The argument with is zero if the job is deleted on its own.
func (jr *Runner) deleteJob(key core.JobKey, by core.Author, with core.DeletedGroup) {
	e := jr.job(key)
	jr.removeJob(key)
	if e.OneOff != nil {
		return
	}

	jr.state.KeepDeletedJob(core.DeletedJob{Job: e.Job, State: e.State, At: jr.now(), By: by, With: with})
	jr.state.AddHistoryRecord(core.HistoryRecord{Topic: core.TopicJobs, At: jr.now(), By: by,
		Action: core.RecordDeleted, Name: string(key)})
}

// removeJob stops all runs of a job and deletes the job, in a single batch.
func (jr *Runner) removeJob(key core.JobKey) {
	e := jr.job(key)
	for _, r := range e.Active() {
		jr.finishRun(*r, core.StateStopped, "the job was deleted")
	}

	jr.publishJob(core.JobDeleted, key, core.JobEvent{Definition: e.Definition})
	jr.discardStaged(key, "the job was deleted")
	jr.state.RemoveJob(key)
	jr.scheduler.SettleJobAt(key, 0)
	jr.evictable.remove(key)
}

// reviveJob creates a deleted job again with its saved counters. It does not catch up on the scheduled times or on the successes of
// its parents that it has missed, and its own last success starts no child.
func (jr *Runner) reviveJob(j *core.Job, saved core.JobState) {
	jr.putJob(*j, &JobChange{})

	saved.HandledUntil = jr.now()
	saved.SucceededTick = 0
	jr.forgetParentSuccesses(&saved)
	jr.state.PutJobState(j.Key, saved)
}

// expireDeletedJobs drops the definitions of deleted jobs that exceed the limits of the history, until the batch is full.
func (jr *Runner) expireDeletedJobs() {
	for {
		key, isExpired := jr.state.ExpiredDeletedJob()
		if !isExpired {
			return
		}
		if !jr.batchLimit.HasCapacity() {
			jr.batchLimit.RequestNextBatch()
			return
		}
		jr.state.ForgetDeletedJob(key)
	}
}
