package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// deletedJobs indexes the deleted jobs in TableJobRelease.
type deletedJobs struct {
	byID ordered.Map[string, *core.DeletedJob] // by "<ID> <key>"
	// These maps are ordered by the time of the deletion. Each job is in one of them.
	alone, withGroup ordered.Map[string, *core.DeletedJob]
}

func (t *deletedJobs) copy() deletedJobs {
	return deletedJobs{ordered.Copy(&t.byID), ordered.Copy(&t.alone), ordered.Copy(&t.withGroup)}
}

func (t *deletedJobs) add(d *core.DeletedJob) {
	ordered.Put(&t.byID, deletedJobKey(d), d)
	ordered.Put(t.queueOf(d), deletionOrder(d), d)
}

func (t *deletedJobs) remove(d *core.DeletedJob) {
	ordered.Delete(&t.byID, deletedJobKey(d))
	ordered.Delete(t.queueOf(d), deletionOrder(d))
}

func (t *deletedJobs) queueOf(d *core.DeletedJob) *ordered.Map[string, *core.DeletedJob] {
	if d.With.ID == "" {
		return &t.alone
	}
	return &t.withGroup
}

func deletedJobKey(d *core.DeletedJob) string {
	return string(d.Job.Key.ID()) + " " + string(d.Job.Key)
}

func deletionOrder(d *core.DeletedJob) string { return versionKey("", d.At) + string(d.Job.Key) }

// DeletedJob returns the stored definition of a job that no longer exists.
func (v *View) DeletedJob(key core.JobKey) (*core.DeletedJob, bool) {
	_, exists := v.Job(key)
	deleted := v.JobRelease(key).Deleted
	return deleted, deleted != nil && !exists
}

// LastDeletedJobAt returns the job with the given ID that was deleted last. Jobs of several dialects can have the same ID.
func (v *View) LastDeletedJobAt(id core.PathID) (last *core.DeletedJob, found bool) {
	for d := range v.deletedJobsWithPrefix(string(id) + " ") {
		if last == nil || d.At > last.At {
			last = d
		}
	}
	return last, last != nil
}

// DeletedJobAt returns the deleted job for which an ID stands. Apps, pods, groups and existing jobs take precedence, and so do
// deleted apps, pods and groups.
func (v *View) DeletedJobAt(id core.PathID) (*core.DeletedJob, bool) {
	deleted, found := v.LastDeletedJobAt(id)
	if !found {
		return nil, false
	}
	if r := v.JobRelease(deleted.Job.Key); r.Staged != nil || r.Pending != nil {
		return nil, false
	}

	_, isGroup := v.Group(id)
	_, wasGroup := v.DeletedGroup(id)
	_, isJob := first(v.JobsAt(core.JobsRoot + id))
	_, hasJobs := first(v.JobsBelow(id))
	if isGroup || wasGroup || isJob || hasJobs || len(v.SpecVersions(id)) > 0 {
		return nil, false
	}
	return deleted, true
}

// DeletedJobName is like JobName, for a deleted job.
func (v *View) DeletedJobName(key core.JobKey) string {
	if deleted, found := v.DeletedJobAt(key.ID()); found && deleted.Job.Key == key {
		return string(key.ID())
	}
	return string(key)
}

// DeletedJobsBelow iterates over the deleted jobs whose IDs are below a group, ordered by ID.
func (v *View) DeletedJobsBelow(group core.PathID) iter.Seq[*core.DeletedJob] {
	return v.deletedJobsWithPrefix(groupPrefix(group))
}

func (v *View) deletedJobsWithPrefix(prefix string) iter.Seq[*core.DeletedJob] {
	return func(yield func(*core.DeletedJob) bool) {
		for d := range valuesWithPrefix(&v.jobs.deleted.byID, prefix) {
			// A server that does not know this record may have created the job again.
			if _, exists := v.Job(d.Job.Key); !exists && !yield(d) {
				return
			}
		}
	}
}

// KeepDeletedJob stores the definition of a job that has just been removed. It sets d.LastDeployment.
func (s *State) KeepDeletedJob(d core.DeletedJob) {
	d.LastDeployment = s.lastEndedDeploymentNumber()
	s.PutJobRelease(core.JobRelease{Key: d.Job.Key, Deleted: &d})
}

// ForgetDeletedJob drops the definition of a deleted job, if there is one.
func (s *State) ForgetDeletedJob(key core.JobKey) {
	if r := s.JobRelease(key); r.Deleted != nil {
		r.Deleted = nil
		s.PutJobRelease(r)
	}
}

// ExpiredDeletedJob returns a deleted job that exceeds the limits of the deployment history, which also apply to deleted apps.
// A job that was deleted on its own counts like a deployment, and a job of a group like one change of a deployment.
func (v *View) ExpiredDeletedJob() (core.JobKey, bool) {
	if key, isExpired := v.expiredDeletedJobIn(&v.jobs.deleted.alone, MaxEndedDeployments); isExpired {
		return key, true
	}
	return v.expiredDeletedJobIn(&v.jobs.deleted.withGroup, MaxEndedChanges)
}

func (v *View) expiredDeletedJobIn(queue *ordered.Map[string, *core.DeletedJob], limit int) (core.JobKey, bool) {
	_, oldest, exists := ordered.Min(queue)
	if !exists {
		return "", false
	}

	laterDeployments := v.lastEndedDeploymentNumber() - oldest.LastDeployment
	return oldest.Job.Key, laterDeployments > MaxEndedDeployments || ordered.Len(queue) > limit
}

// lastEndedDeploymentNumber returns the number of the newest deployment in the history, or 0 if there is none.
func (v *View) lastEndedDeploymentNumber() int {
	if _, newest, exists := ordered.Max(&v.history.deployments); exists {
		return newest.Number
	}
	return 0
}
