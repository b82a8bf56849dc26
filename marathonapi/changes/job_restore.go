package changes

import (
	"slices"

	"stadion/core"
	"stadion/leader/jobrunner"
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
