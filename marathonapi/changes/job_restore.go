package changes

import (
	"slices"

	"stadion/core"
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

	for _, j := range sortPrerequisitesFirst(jobs) {
		if m.returningJobs[j.Key] != nil {
			continue
		}

		err := dialect.CheckRestoration(view, c.Request.Actor, j, m.returningJobs)
		if err == nil {
			err = c.AdmitJob(view, j)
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

// sortPrerequisitesFirst returns jobs in an order in which they can be created.
func sortPrerequisitesFirst(jobs []*core.Job) (sorted []*core.Job) {
	remaining := map[core.JobKey]*core.Job{}
	for _, j := range jobs {
		remaining[j.Key] = j
	}

	var visit func(core.JobKey)
	visit = func(key core.JobKey) {
		j := remaining[key]
		if j == nil {
			return
		}

		delete(remaining, key)
		for _, other := range j.Prerequisites() {
			visit(other)
		}
		sorted = append(sorted, j)
	}

	for _, j := range jobs {
		visit(j.Key)
	}
	return sorted
}
