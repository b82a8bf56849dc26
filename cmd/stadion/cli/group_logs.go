package cli

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// maxGroupLogs is the maximum number of logs of a group to read at once.
	maxGroupLogs = 50
	// recentRunAge is the time for which "logs -f" still looks at a finished run. It is far longer than the time between two polls.
	recentRunAge = 10 * time.Second
)

func (r *logReader) limit() int {
	if r.isGroup {
		return maxGroupLogs
	}
	return maxLogs
}

// prefixOf returns the name that precedes each line of an instance's log. While logs are followed, the caller must hold r.mu.
func (r *logReader) prefixOf(i types.InstanceStatus) string {
	name := shortName(i)
	if i.IsCanary && !r.isPromoted[i.ID] {
		name += " (canary)"
	}
	if !r.isGroup {
		return name
	}

	instance, _ := i.Tasks[0].Instance()
	owner := instance.Spec()
	if !owner.IsRun() {
		return string(owner) + " " + name
	}

	// The task of a workflow is below its step, which is below the run.
	if run := owner.Parent().Parent(); run.IsRun() {
		return string(run.Parent()) + " " + owner.Parent().Name()
	}
	return string(owner.Parent())
}

// groupLogs prints or follows the logs of the apps and pods of a group, and those of the latest run of each of its jobs.
func (c *invocation) groupLogs(o *logOptions, group core.PathID) error {
	if err := c.rejectFlags("with a group", "container", "ended"); err != nil {
		return err
	}

	members, err := c.tasksOfMembers(group)
	if err != nil {
		return err
	}

	// Every member gets its first log before any member gets a second one.
	var tasks, further []types.InstanceStatus
	for _, member := range members {
		tasks = append(tasks, firstN(member, 1)...)
		further = append(further, member[min(len(member), 1):]...)
	}
	if tasks = append(tasks, further...); len(tasks) > maxGroupLogs {
		c.suggest("Using %d of %d tasks. Choose a member: stadion show %s", maxGroupLogs, len(tasks), group)
		tasks = tasks[:maxGroupLogs]
	}

	r := &logReader{invocation: c, logOptions: o, isGroup: true}
	if o.followLogs {
		return r.followApp(group, tasks)
	}
	if len(tasks) == 0 {
		return exitErrorf(exitFailed, "Nothing in %s has run yet.", group).withHint("Find out why: stadion why %s", group)
	}

	slices.SortStableFunc(tasks, func(a, b types.InstanceStatus) int { return cmp.Compare(r.prefixOf(a), r.prefixOf(b)) })
	for _, i := range tasks { // Continue after an error, so that one unresponsive agent does not hide the other logs.
		err = cmp.Or(r.copyLog(i, o.tail, true), err)
	}
	return err
}

// tasksOfMembers returns the current tasks of each app, pod and job of a group, or its last task if none is running.
func (c *invocation) tasksOfMembers(group core.PathID) (members [][]types.InstanceStatus, err error) {
	rows, err := c.appsInGroup(group)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		list, err := c.backend.listInstances(row.ID, "", maxGroupLogs)
		if err != nil {
			return nil, err
		}

		launched := slices.DeleteFunc(list.Rows, func(i types.InstanceStatus) bool { return !isLaunched(i) })
		if len(launched) == 0 {
			launched = firstN(list.Ended, 1)
		}
		members = append(members, launched)
	}

	jobs, err := c.jobsInGroup(group)
	if err != nil {
		return nil, err
	}
	for _, job := range jobs.Jobs {
		for _, run := range firstN(job.Recent, 1) {
			members = append(members, c.tasksOfRun(job.Key(), run))
		}
	}
	return members, nil
}

// recentJobTasks returns the tasks of the runs in a group that are active or have just finished. It returns nil if the request fails.
func (c *invocation) recentJobTasks(group core.PathID) (tasks []types.InstanceStatus) {
	list, err := c.jobsInGroup(group)
	if err != nil {
		return nil
	}

	for _, job := range list.Jobs {
		for _, run := range job.Recent {
			if run.EndedAt == 0 || c.now().Sub(run.EndedAt) < recentRunAge {
				tasks = append(tasks, c.tasksOfRun(job.Key(), run)...)
			}
		}
	}
	return tasks
}

// tasksOfRun returns the last task of a run, or of each element of a workflow. It returns nil if the run cannot be read, because
// the run may have been deleted with its job.
func (c *invocation) tasksOfRun(key core.JobKey, summary types.RunSummary) (tasks []types.InstanceStatus) {
	run, err := c.fetchRun(key, summary.ID)
	if err != nil || run.Reason == core.ByImport {
		return nil
	}

	for _, a := range append(stepTasks(run), lastAttempt(run.Tasks)...) {
		tasks = append(tasks, types.InstanceStatus{Tasks: []core.TaskID{a.TaskID}, Since: a.StartedAt})
	}
	return tasks
}
