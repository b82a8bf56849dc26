package jobrunner

import (
	"reflect"
	"slices"

	"stadion/core"
)

// prerequisiteRetryMs is how long a pending job waits before it checks again whether a pending parent has been saved.
const prerequisiteRetryMs = 200

// Release names the release of apps and pods to which a change of jobs belongs.
type Release struct {
	Version core.Timestamp   // the version of the tree, or the time of the deployment if it has changed only jobs
	Awaits  []core.ConfigRef // see observed.AwaitedConfigs
}

// DiscardPending discards the pending definition of a job, if there is one. It has no result.
type DiscardPending struct {
	Job    core.JobKey
	Reason string
}

func (c DiscardPending) apply(jr *Runner) (any, error) {
	jr.discardPending(c.Job, c.Reason)
	return nil, nil
}

// IsEdited reports whether a job in a JobChange differs from its stored version. The API records each difference as an edit.
func IsEdited(j, stored *core.Job) bool { return !reflect.DeepEqual(j.Edits, stored.Edits) }

// applyEdit stores one job of a change. A definition that belongs to a release becomes pending first.
func (jr *Runner) applyEdit(j *core.Job, change *JobChange) {
	if deleted, isDeleted := jr.state.DeletedJob(j.Key); isDeleted && change.IsRestoration {
		jr.reviveJob(j, deleted.State)
		jr.chargeJobToUser(j.Key)
		return
	}

	stored, exists := jr.state.Job(j.Key)
	if change.Release != nil && (!exists || IsEdited(j, stored.Job)) {
		jr.holdJob(j, change)
		return
	}

	before := jr.state.JobRelease(j.Key)
	r := before
	switch {
	case change.IsRollback: // The record stays, so that a repeated request does not undo an earlier release.
	case change.Release != nil: // The user has deployed the current definition again.
		r.Pending, r.Discarded = nil, ""
	case r.Pending == nil:
	case change.IsPause:
		r.Pending = withPauseOf(*r.Pending, j)
	default:
		r.Pending, r.Discarded = nil, "the job was changed in the meantime"
	}
	if r != before {
		jr.state.PutJobRelease(r)
		jr.leaveWait(j.Key)
	}

	jr.putJob(*j, change)
	jr.chargeJobToUser(j.Key)
	if r.Pending != nil { // putJob has replaced the job's timer.
		jr.dirtyJobs.Add(j.Key)
	}
}

// withPauseOf returns a pending definition that keeps the effect of pausing or resuming the job.
func withPauseOf(p core.PendingJob, paused *core.Job) *core.PendingJob {
	j := *p.Job
	j.Paused = paused.Paused
	j.Edits = slices.Concat(j.Edits[:1], paused.Edits)
	p.Job = &j
	return &p
}

// holdJob makes a definition pending, and saves it at once if it has nothing to wait for.
func (jr *Runner) holdJob(j *core.Job, change *JobChange) {
	p := &core.PendingJob{
		Job:      j,
		Counters: change.Counters,
		Scope:    jr.budget.RequestScope(),
		Awaits:   change.Release.Awaits,
	}

	// A repeated deployment joins the release that is still in progress.
	for _, config := range p.Awaits {
		p.Version = max(p.Version, config.ConfigChange)
	}
	if p.Version == 0 {
		p.Version = change.Release.Version
	}

	r := jr.state.JobRelease(j.Key)
	r.Pending, r.Discarded = p, ""
	jr.state.PutJobRelease(r)

	jr.settleWaits() // Specs may have changed since the last Settle.
	jr.settlePending(j.Key)
	jr.dirtyJobs.Add(j.Key)
}

// settlePending saves or discards the pending definition of a job once its release has a result. No other function saves such a
// definition. It returns the time at which it must be called again even if no app changes, or 0.
func (jr *Runner) settlePending(key core.JobKey) (recheckAt core.Timestamp) {
	p := jr.state.JobRelease(key).Pending
	if p == nil {
		return 0
	}

	wait, rejection := jr.awaitRelease(key, p.Awaits)
	if wait != nil {
		return wait.recheckAt
	}
	if rejection != "" {
		jr.discardPending(key, rejection)
		return 0
	}

	// Other jobs may have changed since the definition was checked.
	for _, other := range p.Job.Prerequisites() {
		if _, exists := jr.state.Job(other); exists {
			continue
		}
		if jr.state.JobRelease(other).Pending != nil && !jr.waitsForItself(p.Job) {
			return jr.now() + prerequisiteRetryMs
		}
		jr.discardPending(key, "it needs the job "+string(other.ID())+", which does not exist")
		return 0
	}

	_, exists := jr.state.Job(key)
	switch {
	case jr.state.IsOwnAncestor(p.Job):
		jr.discardPending(key, "the job would depend on itself")
	case !exists && jr.state.JobTotals().Jobs >= jr.cfg.MaxJobs:
		jr.discardPending(key, "the limit on the number of jobs has been reached")
	default:
		jr.savePending(p)
	}
	return 0
}

// waitsForItself reports whether a pending definition is part of a cycle of jobs that wait for each other's creation.
func (jr *Runner) waitsForItself(j *core.Job) bool {
	seen := map[core.JobKey]bool{}
	for queue := slices.Clone(j.Prerequisites()); len(queue) > 0; queue = queue[1:] {
		key := queue[0]
		if p := jr.pendingCreation(key); p != nil && !seen[key] {
			seen[key] = true
			queue = append(queue, p.Job.Prerequisites()...)
		}
	}
	return seen[j.Key]
}

// pendingCreation returns the pending definition of a job that does not exist yet, or nil.
func (jr *Runner) pendingCreation(key core.JobKey) *core.PendingJob {
	if _, exists := jr.state.Job(key); exists {
		return nil
	}
	return jr.state.JobRelease(key).Pending
}

// exceedsJobLimit reports whether a change would add a job beyond the limit. For a release, the limit includes the jobs that
// wait for their creation.
func (jr *Runner) exceedsJobLimit(key core.JobKey, change *JobChange) bool {
	if _, exists := jr.state.Job(key); exists {
		return false
	}

	count := jr.state.JobTotals().Jobs
	if change.Release != nil {
		for r := range jr.state.JobReleases() {
			if r.Pending != nil && r.Key != key && jr.pendingCreation(r.Key) != nil {
				count++
			}
		}
	}
	return count >= jr.cfg.MaxJobs
}

// savePending replaces a job with its pending definition, and keeps the replaced definition for a rollback.
func (jr *Runner) savePending(p *core.PendingJob) {
	j := *p.Job
	j.Edits = slices.Clone(j.Edits)
	j.Edits[0].At = jr.now()

	r := core.JobRelease{Key: j.Key, Version: p.Version}
	if stored, exists := jr.state.Job(j.Key); exists {
		r.Previous = new(*stored.Job)
		r.Previous.Edits = nil
	}
	jr.state.PutJobRelease(r)

	jr.putJob(j, &JobChange{Counters: p.Counters})
	if p.Scope != core.WholeTree {
		jr.updateJobState(j.Key, func(progress *core.JobState) { progress.Scope = p.Scope })
	}
}

// discardPending drops the pending definition of a job. The reason completes the sentence "It was discarded, because".
func (jr *Runner) discardPending(key core.JobKey, reason string) {
	r := jr.state.JobRelease(key)
	if r.Pending == nil {
		return
	}

	jr.leaveWait(key)
	r.Pending = nil
	if _, exists := jr.state.Job(key); exists { // Nothing would delete the record of a job that was never created.
		r.Discarded = reason
	}
	jr.state.PutJobRelease(r)
	jr.scheduler.Log(false, key.Path(), "the pending definition of job %s is discarded: %s", key.ID(), reason)
}
