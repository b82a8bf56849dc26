package changes

import (
	"slices"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
)

// takeDeletedJobs removes the names of deleted jobs from a rollback, and returns those jobs. A name is the job's ID, or its key if
// the ID also stands for something else. See state.View.DeletedJobName.
func (c *Builder) takeDeletedJobs() (jobs []*core.Job) {
	if c.Value != "" {
		return nil
	}

	c.IDs = slices.DeleteFunc(c.IDs, func(name string) bool {
		deleted, found := c.Request.Snap.DeletedJob(core.JobKey(name))
		if id, err := core.ParsePath(name, core.Root); !found && err == nil {
			deleted, found = c.Request.Snap.DeletedJobAt(id)
		}
		if !found || !c.Request.MayViewJobKey(deleted.Job.Key) {
			return false
		}

		jobs = append(jobs, deleted.Job)
		return true
	})
	return jobs
}

// restorePrunedJobs restores the jobs of a group that the given releases have deleted. A job that cannot return must not keep the apps
// from being rolled back, so the plan names it instead.
func (c *Builder) restorePrunedJobs(group core.PathID, versions []core.Timestamp) {
	view, m := &c.Request.Snap.View, &c.members
	isUndone := func(a core.AwaitedSpec) bool { return slices.Contains(versions, a.Config) }

	var jobs []*core.Job
	for r := range view.ReleaseRecords() {
		if r.Action != core.ReleaseDeploy || (!slices.Contains(versions, r.Version) && !slices.ContainsFunc(r.Awaits, isUndone)) {
			continue
		}

		for _, d := range r.Deletions {
			if d.Job == "" || r.Skipped[d.Name()] != "" || !d.Job.ID().IsBelow(group) || !c.Request.MayViewJobKey(d.Job) {
				continue
			}

			// The job may have been restored and deleted again since the release.
			switch deleted, isDeleted := view.DeletedJob(d.Job); {
			case !isDeleted || (r.Phase.HasEnded() && deleted.At > r.EndedAt):
			case c.Jobs.Allowed(auth.Create, d.Job):
				jobs = append(jobs, deleted.Job)
			default:
				m.jobObstacles = append(m.jobObstacles, "Cannot restore "+string(d.Job.ID())+" without the permission create.")
			}
		}
	}

	for _, err := range c.planJobRestorations(jobs) {
		m.jobObstacles = append(m.jobObstacles, err.Error())
	}
}

// planJobRestorations adds deleted jobs to the rollback, with their prerequisites first. It returns an error for each job that
// cannot return.
func (c *Builder) planJobRestorations(jobs []*core.Job) (errs []error) {
	view, m := &c.Request.Snap.View, &c.members
	if m.returningJobs == nil {
		m.returningJobs = map[core.JobKey]*core.Job{}
	}

	for _, j := range jobrunner.SortPrerequisitesFirst(jobs) {
		if m.returningJobs[j.Key] != nil {
			continue
		}

		err := dialect.CheckRestoration(view, c.Request.Actor, j, m.returningJobs)
		if err == nil {
			err = c.Jobs.Admit(view, j)
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}

		m.returningJobs[j.Key] = j
		m.recreatedJobs = append(m.recreatedJobs, j.Key)
	}
	return errs
}
