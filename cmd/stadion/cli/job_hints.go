package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// exampleJob is the template of a nightly job. Its first format argument is the ID, and the second is the JSON field
// that sets the command or image.
const exampleJob = `{
  "id": %q,
  "run": {
    %s,
    "cpus": 0.1,
    "mem": 128,
    "disk": 0
  },
  "schedules": [{"id": "nightly", "cron": "30 2 * * *", "timezone": "UTC"}]
}
`

// printExampleJob implements init --job.
func (c *invocation) printExampleJob(o *initOptions, name string) error {
	id, err := parseID(cmp.Or(name, "hello"))
	if !strings.Contains(name, "/") { // As in a file, a name without a slash is a name in Metronome's API.
		id = core.PathID(strings.ReplaceAll(string(id), ".", "/"))
	}
	if err != nil || len(id.Segments()) == 0 {
		return exitErrorf(exitUsage, "%q is not a valid job name. Use lowercase letters, digits, hyphens and dots.", name)
	}

	task := `"cmd": "echo Hello from $STADION_JOB_ID"`
	if o.image != "" {
		task = fmt.Sprintf(`"docker": {"image": %q}`, o.image)
	}
	_, err = fmt.Fprintf(c.out, exampleJob, id, task)
	return err
}

// matchingJobs returns the first page of jobs whose names contain all words of a search, or the failed jobs if the search is
// empty. The result is only an addition to other output, so it returns an empty list if the request fails.
func (c *invocation) matchingJobs(search string) (list types.JobList) {
	if c.api.Get(c.ctx, "/v2/jobs?q="+url.QueryEscape(search), &list) != nil {
		return types.JobList{}
	}

	if search == "" {
		failed := list.FailedJobs()
		return types.JobList{Total: len(failed), Jobs: failed}
	}
	return list
}

// similarJobs returns the names of the first jobs that have the same last segment as an ID.
func (c *invocation) similarJobs(id core.PathID) (names []string) {
	for _, job := range c.matchingJobs(id.Name()).Jobs {
		if job.Key().ID().Name() == id.Name() {
			names = append(names, job.ID)
		}
	}
	return firstN(names, maxSimilarJobs)
}

const maxSimilarJobs = 3
