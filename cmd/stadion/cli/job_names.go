package cli

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

func jobPath(key core.JobKey) string { return urlPath("/v2/jobs/", core.PathID(key)) }

func runPath(key core.JobKey, run string) string {
	return jobPath(key) + "/runs/" + url.PathEscape(run)
}

// jobName returns the name by which the user can refer to a job. See types.JobSummary.ID.
func (c *invocation) jobName(key core.JobKey) string {
	if job, err := c.fetchJobIfExists(key); err == nil && job != nil {
		return job.ID
	}
	return string(key.ID())
}

var completeJobs = withConnection(func(c *invocation, _ string) (all []string, _ error) {
	list, err := c.fetchJobs("")
	if err != nil {
		return nil, err
	}
	for _, j := range list.Jobs {
		all = append(all, j.ID)
	}
	return all, nil
})

func (c *invocation) fetchJobs(search string) (*types.JobList, error) {
	return getAllPages(backend{c.ctx, c.api}, "/v2/jobs", url.Values{"q": {search}}, 0, types.MaxLimit,
		func(l *types.JobList) *[]types.JobSummary { return &l.Jobs })
}

// fetchJobsWithin returns the jobs that have an ID or are below it.
func (c *invocation) fetchJobsWithin(id core.PathID) (*types.JobList, error) {
	return getAllPages(backend{c.ctx, c.api}, "/v2/jobs", url.Values{"within": {string(id)}}, 0, types.MaxLimit,
		func(l *types.JobList) *[]types.JobSummary { return &l.Jobs })
}

// jobsInGroup returns the jobs below a group.
func (c *invocation) jobsInGroup(group core.PathID) (*types.JobList, error) {
	list, err := c.fetchJobsWithin(group)
	if err != nil {
		return nil, err
	}
	list.Jobs = slices.DeleteFunc(list.Jobs, func(j types.JobSummary) bool { return j.Key().ID() == group })
	return list, nil
}

// fetchJobContents returns the jobs that a query selects, with their definitions and active runs.
func (c *invocation) fetchJobContents(query url.Values) ([]types.JobContent, error) {
	list, err := getAllPages(backend{c.ctx, c.api}, types.JobContentsPath, query, 0, types.MaxLimit,
		func(l *types.JobContents) *[]types.JobContent { return &l.Jobs })
	if err != nil {
		return nil, err
	}
	return list.Jobs, nil
}

// jobContentsInGroup is like fetchJobContents for the jobs below a group.
func (c *invocation) jobContentsInGroup(group core.PathID, onlyActive bool) ([]types.JobContent, error) {
	all, err := c.fetchJobContents(url.Values{"within": {string(group)}, "active": {strconv.FormatBool(onlyActive)}})
	return slices.DeleteFunc(all, func(j types.JobContent) bool { return j.Key().ID() == group }), err
}

// lookUpJobs returns the jobs that a reference matches. The reference is an ID, a name in a job API, or DIALECT/NAME. Each
// job includes at most maxRuns runs, or all runs if maxRuns is 0. If there is no match, the error may be a denial.
func (c *invocation) lookUpJobs(ref string, maxRuns int) (found []*types.JobDetail, err error) {
	keys, err := c.candidateJobKeys(ref)
	if err != nil {
		return nil, err
	}

	var denial error
	for _, key := range keys {
		d, err := getAllPages(backend{c.ctx, c.api}, jobPath(key), url.Values{}, maxRuns, types.MaxLimit,
			func(d *types.JobDetail) *[]types.Run { return &d.Runs })
		switch {
		case err == nil:
			found = append(found, d)
		case isKind(err, core.Forbidden):
			denial = err
		case !isNotFound(err):
			return nil, err
		}
	}

	if len(found) == 0 {
		return nil, denial
	}
	return found, nil
}

func (c *invocation) candidateJobKeys(ref string) (keys []core.JobKey, err error) {
	for _, dialect := range []core.Dialect{core.Metronome, core.Chronos, core.Workflows} {
		if !strings.Contains(ref, "/") {
			keys = append(keys, dialect.Key(ref))
		} else if core.JobKey(ref).Dialect() == dialect && strings.Count(ref, "/") == 1 {
			keys = append(keys, core.JobKey(ref))
		}
	}

	id, err := core.ParsePath(ref, core.Root)
	if isID := err == nil && id != core.Root; len(keys) > 0 || !isID {
		return keys, nil
	}

	list, err := c.fetchJobsWithin(id)
	if err != nil {
		return nil, err
	}
	for _, j := range list.Jobs {
		if j.Key().ID() == id {
			keys = append(keys, j.Key())
		}
	}
	return keys, nil
}

// findJob returns the only job that a reference matches. The arguments are those of lookUpJobs.
func (c *invocation) findJob(ref string, maxRuns int) (core.JobKey, *types.JobDetail, error) {
	found, err := c.lookUpJobs(ref, maxRuns)
	isMissing := err == nil && len(found) == 0
	if id, idErr := parseID(ref); idErr == nil && id != core.Root && isMissing {
		// A list omits the jobs that the user may not view, whereas this request names the missing permission.
		_, err = c.fetchJobIfExists(core.Metronome.Key(core.JobNameOf(id)))
	}

	switch {
	case err != nil:
		return "", nil, err
	case len(found) == 0:
		return "", nil, exitErrorf(exitUsage, "There is no job %s.", ref).withHint("List all jobs: %s", c.commandf("job list"))
	case len(found) > 1:
		return "", nil, ambiguousNameError(ref, "", found)
	}
	return found[0].Key(), found[0], nil
}

// findJobOrGroup returns the key of the job that a reference matches, or else those of the jobs in the group with that ID.
func (c *invocation) findJobOrGroup(ref string) (keys []core.JobKey, err error) {
	key, _, jobErr := c.findJob(ref, 1)
	if jobErr == nil {
		return []core.JobKey{key}, nil
	}

	group, err := c.resolveExact(ref)
	if err != nil || group.Kind != types.KindGroup {
		return nil, jobErr
	}
	list, err := c.jobsInGroup(group.ID)
	if err != nil {
		return nil, err
	}
	if len(list.Jobs) == 0 {
		return nil, jobErr
	}

	for _, job := range list.Jobs {
		keys = append(keys, job.Key())
	}
	return keys, nil
}

// resolveJob decides whether the argument of a command that accepts both apps and jobs is a job. It returns the job's key,
// or "" if the argument names no job. It returns an error if the argument names several jobs, or both a job and an app.
func (c *invocation) resolveJob(ref string) (core.JobKey, error) {
	if strings.Contains(ref, "@") {
		return "", nil
	}

	found, err := c.lookUpJobs(ref, 1)
	if isKind(err, core.Forbidden) && c.mayNameAppOrTask(ref) {
		return "", nil
	}
	if err != nil || len(found) == 0 {
		return "", err
	}

	key := found[0].Key()
	var app core.PathID
	if id, err := parseID(ref); err == nil && ref != string(key) {
		d, err := c.backend.getDetail(id, "")
		if err != nil && !isKind(err, core.NotFound, core.Forbidden) {
			return "", err
		}
		// A job takes precedence over a group that has only jobs.
		isShadowedGroup := err == nil && d.Kind == types.KindGroup && string(d.ID) == found[0].ID
		if err == nil && d.Kind != types.KindNone && !isShadowedGroup {
			app = d.ID
		}
	}

	switch {
	case string(app) == ref:
		return "", nil
	case app != "" || len(found) > 1:
		return "", ambiguousNameError(ref, app, found)
	}
	return key, nil
}

// mayNameAppOrTask reports whether an argument that the user may not view as a job may still name an app or a task.
func (c *invocation) mayNameAppOrTask(ref string) bool {
	if _, err := c.resolve(ref); err == nil {
		return true
	}

	_, taskErr := core.ParseTaskID(core.TaskID(ref))
	_, isInstance := core.ParseInstanceID(ref)
	isShortName := !strings.ContainsAny(ref, "./")
	return taskErr == nil || isInstance || isShortName
}

// resolveJobToRead is like resolveJob for a command that changes nothing. It also accepts the last segment of a job's ID if that
// segment is unique.
func (c *invocation) resolveJobToRead(ref string) (core.JobKey, error) {
	key, err := c.resolveJob(ref)
	id, idErr := parseID(ref)
	if key != "" || err != nil || idErr != nil || strings.ContainsAny(ref, "/@") {
		return key, err
	}

	names := c.similarJobs(id)
	if len(names) != 1 {
		return "", nil
	}

	// An app or group with that name takes precedence. Its lookup also reports any error.
	d, _ := c.backend.getDetail(id, "")
	if d == nil || d.Kind != types.KindNone || (len(d.Similar) > 0 && d.Similar[0].Name() == ref) {
		return "", nil
	}
	return c.resolveJob(names[0])
}

// resolveJobWithRun is like resolveJobToRead for the arguments ID [RUN]. With a run, it returns an error unless ID is a job.
func (c *invocation) resolveJobWithRun(args []string) (core.JobKey, error) {
	key, err := c.resolveJobToRead(args[0])
	if len(args) == 1 || key != "" {
		return key, err
	}
	key, _, err = c.findJob(args[0], 1)
	return key, err
}

// ambiguousNameError returns the error for a name that matches several of the jobs and the app, which may be empty.
func ambiguousNameError(name string, app core.PathID, jobs []*types.JobDetail) error {
	choices := strings.Fields(string(app))
	for _, j := range jobs {
		choices = append(choices, format.ShellQuote(j.ID))
	}
	return exitErrorf(exitUsage, "The name %s is ambiguous. Use %s.", name, strings.Join(choices, " or ")).
		withCommand("List the jobs", "job list "+string(jobs[0].Key().ID()))
}
