package jobrunner

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	"stadion/core"
)

// Reasons for core.ReleaseRecord.Skipped.
const (
	reasonChanged    = "it was changed in the meantime"
	reasonReplaced   = "a later release has replaced it"
	reasonRolledBack = "its release was rolled back"
	reasonNeeded     = "another job depends on it"
	reasonCycle      = "the job would depend on itself"
)

// IsEdited reports whether a job in a JobChange differs from its stored version. The API records each difference as an edit.
func IsEdited(j, stored *core.Job) bool { return !reflect.DeepEqual(j.Edits, stored.Edits) }

// applyEdit stores one job of a change at once. Only a pause and a rollback keep the job's staged definition.
func (jr *Runner) applyEdit(j *core.Job, change *JobChange) {
	jr.CancelDeletion(string(j.Key))
	if !change.IsPause && !change.IsRollback {
		jr.discardStaged(j.Key, "the job was changed in the meantime")
	}

	if deleted, isDeleted := jr.state.DeletedJob(j.Key); isDeleted && change.IsRestoration {
		jr.reviveJob(j, deleted.State)
	} else {
		jr.putJob(*j, change)
	}
	jr.chargeJobToUser(j.Key)

	staged := jr.state.JobRelease(j.Key).Staged
	if staged == nil {
		return
	}

	kept := *staged
	kept.Replaces = jr.job(j.Key).Version
	if change.IsPause {
		kept.Job = new(*staged.Job)
		kept.Job.Paused = j.Paused
		kept.Job.Edits = slices.Concat(staged.Job.Edits[:1], j.Edits)
	}
	jr.setStaged(j.Key, &kept, "")
}

// setStaged replaces the staged definition of a job, which may be nil, and the reason why the last one was discarded.
func (jr *Runner) setStaged(key core.JobKey, p *core.PendingJob, discarded string) {
	before := jr.state.JobRelease(key)
	r := before
	r.Staged, r.Pending, r.Discarded = p, nil, discarded
	if r != before {
		jr.state.PutJobRelease(r)
	}
}

// stage stores a definition until its release saves it. Releases with the same definition share it, so a rerun does not fail the
// pipeline that is still waiting.
func (jr *Runner) stage(p *core.PendingJob) {
	key := p.Job.Key
	jr.CancelDeletion(string(key))
	for _, other := range p.Job.Prerequisites() {
		jr.cancelDeletion(string(other), reasonNeeded)
	}

	if old := jr.state.JobRelease(key).Staged; old != nil && isSameDefinition(old.Job, p.Job) {
		p.Record = old.Record
	} else {
		jr.discardStaged(key, reasonReplaced)
	}
	jr.setStaged(key, p, "")
}

func isSameDefinition(a, b *core.Job) bool {
	triggers := func(j *core.Job) []any { return []any{j.Schedule, j.Parents, j.Paused, j.ForbidConcurrent} }
	return bytes.Equal(a.Definition, b.Definition) && reflect.DeepEqual(triggers(a), triggers(b))
}

// holdersOf returns the releases that are going to save the staged definition of a job.
func (jr *Runner) holdersOf(key core.JobKey) []*openRelease {
	return slices.DeleteFunc(slices.Clone(jr.releases.byMember[string(key)]), func(w *openRelease) bool {
		return w.deletes[string(key)] || jr.state.StagedFor(&w.ReleaseRecord, key) == nil
	})
}

// discardStaged drops the staged definition of a job, if there is one. The reason completes a sentence after "because".
func (jr *Runner) discardStaged(key core.JobKey, reason string) {
	if jr.state.JobRelease(key).Staged == nil {
		return
	}

	for _, w := range jr.holdersOf(key) {
		jr.skip(w, string(key), reason)
	}
	jr.scheduler.Log(false, key.Path(), "the pending definition of job %s is discarded: %s", key.ID(), reason)

	if _, exists := jr.state.Job(key); !exists { // Nothing would delete the row of a job that was never created.
		reason = ""
	}
	jr.setStaged(key, nil, reason)
}

// saveStaged replaces a job with its staged definition, and keeps the replaced definition for a rollback. No other function saves
// such a definition.
func (jr *Runner) saveStaged(p *core.PendingJob) {
	j := *p.Job
	if reason := jr.findObstacleToSave(&j); reason != "" {
		jr.discardStaged(j.Key, reason)
		return
	}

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

// findObstacleToSave returns the reason why a staged definition cannot be saved, or "". Other jobs may have changed since it was checked.
func (jr *Runner) findObstacleToSave(j *core.Job) string {
	for _, other := range j.Prerequisites() {
		if _, exists := jr.state.Job(other); !exists {
			return "it needs the job " + string(other.ID()) + ", which does not exist"
		}
	}

	if jr.wouldDependOnItself(j) {
		return reasonCycle
	}
	if jr.exceedsJobLimit(j.Key) {
		return "the limit on the number of jobs has been reached"
	}
	return ""
}

// wouldDependOnItself reports whether storing a job would create a cycle. Unchanged parents cannot, which keeps a long chain cheap.
func (jr *Runner) wouldDependOnItself(j *core.Job) bool {
	if stored, exists := jr.state.Job(j.Key); exists && slices.Equal(stored.Parents, j.Parents) {
		return false
	}
	return len(jr.state.Children(j.Key)) > 0 && jr.state.IsOwnAncestor(j)
}

// resumeReleases continues the stored releases at the start of a term. A leader of version 0.1.0 may have been in charge meanwhile.
func (jr *Runner) resumeReleases() {
	for r := range jr.state.UnfinishedReleases() {
		jr.openRelease(r)
	}

	var pending []*core.PendingJob
	for _, r := range slices.Collect(jr.state.JobReleases()) {
		isAdopted := r.Staged != nil && r.Pending != nil && isSameDefinition(r.Staged.Job, r.Pending.Job)
		switch {
		case r.Pending != nil && !isAdopted:
			jr.discardStaged(r.Key, reasonReplaced)
			pending = append(pending, r.Pending)
		case r.Staged == nil:
		case r.Staged.Replaces == versionOf(&jr.state.View, r.Key) && len(jr.holdersOf(r.Key)) > 0:
		case r.Version == r.Staged.Version && r.Pending == nil: // The older leader has saved it.
			jr.setStaged(r.Key, nil, "")
		default:
			jr.discardStaged(r.Key, "the job was changed in the meantime")
		}
	}
	jr.adoptPending(pending)
}

// adoptPending creates records for the pending definitions that version 0.1.0 has stored. It leaves the field Pending in place, so
// that version can still finish the releases after a rollback of the servers.
func (jr *Runner) adoptPending(pending []*core.PendingJob) {
	byKey := map[core.JobKey]*core.PendingJob{}
	var jobs []*core.Job
	for _, p := range pending {
		byKey[p.Job.Key] = p
		jobs = append(jobs, p.Job)
	}

	var records []*core.ReleaseRecord
	var firsts []*core.PendingJob // of each record
	for _, j := range SortPrerequisitesFirst(jobs) {
		p := byKey[j.Key]
		n := slices.IndexFunc(firsts, func(o *core.PendingJob) bool { return o.Version == p.Version && slices.Equal(o.Awaits, p.Awaits) })
		if n < 0 {
			n = len(records)
			firsts = append(firsts, p)
			records = append(records, jr.newRecordFor(p))
		}
		records[n].Jobs = append(records[n].Jobs, j.Key)

		r := jr.state.JobRelease(j.Key)
		r.Pending = p
		r.Staged = &core.PendingJob{Job: j, Counters: p.Counters, Scope: p.Scope, Version: p.Version, Record: records[n].Version,
			Replaces: versionOf(&jr.state.View, j.Key)}
		jr.state.PutJobRelease(r)
	}

	for _, r := range records {
		complete := *r
		complete.Group = commonGroup(r)
		jr.state.PutReleaseRecord(&complete)
		jr.openRelease(&complete)
	}
}

// newRecordFor returns a record without jobs for the release of a pending definition, and reserves its version.
func (jr *Runner) newRecordFor(p *core.PendingJob) *core.ReleaseRecord {
	r := core.ReleaseRecord{Version: p.Version, Action: core.ReleaseDeploy, Phase: core.PhaseOpen, Group: core.Root}
	if len(p.Job.Edits) > 0 {
		r.By = p.Job.Edits[0].By
	}
	if r.Version <= jr.state.LastReleaseVersion() { // No earlier record may take the definition for its own.
		r.Version = jr.state.LastReleaseVersion() + 1
	}

	bySpec := func(a, b core.ConfigRef) int { return cmp.Compare(a.Spec, b.Spec) }
	for _, config := range slices.SortedFunc(slices.Values(p.Awaits), bySpec) {
		r.Specs = append(r.Specs, config.Spec)
		r.Awaits = append(r.Awaits, core.AwaitedSpec{ID: config.Spec, Config: config.ConfigChange})
	}
	jr.state.PutReleaseRecord(new(r))
	return &r
}

// SortPrerequisitesFirst returns jobs in an order in which they can be created. The order of a cycle is arbitrary.
func SortPrerequisitesFirst(jobs []*core.Job) []*core.Job {
	return SortJobs(jobs, func(j *core.Job) core.JobKey { return j.Key }, (*core.Job).Prerequisites)
}

// SortJobs is like SortPrerequisitesFirst for any representation of jobs. It omits all but the last job with each key.
func SortJobs[T any](jobs []T, keyOf func(T) core.JobKey, prerequisitesOf func(T) []core.JobKey) (sorted []T) {
	keys := make([]core.JobKey, len(jobs))
	remaining := map[core.JobKey]T{}
	for n, j := range jobs {
		keys[n] = keyOf(j)
		remaining[keys[n]] = j
	}

	var visit func(core.JobKey)
	visit = func(key core.JobKey) {
		j, isRemaining := remaining[key]
		if !isRemaining {
			return
		}

		delete(remaining, key)
		for _, other := range prerequisitesOf(j) {
			visit(other)
		}
		sorted = append(sorted, j)
	}

	for _, key := range keys {
		visit(key)
	}
	return sorted
}
