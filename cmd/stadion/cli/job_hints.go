package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"stadion/core/format"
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

// printExampleJob implements init --job. It converts an ID such as /reports/daily to the form reports.daily.
func (c *invocation) printExampleJob(o *initOptions, name string) error {
	id, err := parseID(cmp.Or(name, "hello"))
	if err != nil || len(id.Segments()) == 0 {
		return exitErrorf(exitUsage, "%q is not a valid job name. Use lowercase letters, digits, hyphens and dots.", name)
	}

	task := `"cmd": "echo Hello from $STADION_JOB_ID"`
	if o.image != "" {
		task = fmt.Sprintf(`"docker": {"image": %q}`, o.image)
	}
	_, err = fmt.Fprintf(c.out, exampleJob, strings.Join(id.Segments(), "."), task)
	return err
}

// matchingJobs returns the first page of jobs whose names contain all words of a search. The result is used only for a
// hint, so it returns an empty list if the request fails.
func (c *invocation) matchingJobs(search string) (list types.JobList) {
	if search == "" || c.api.Get(c.ctx, "/v2/jobs?q="+url.QueryEscape(search), &list) != nil {
		return types.JobList{}
	}
	return list
}

// suggestJobs prints a hint if the words of an app search also match jobs.
func (c *invocation) suggestJobs(words []string) {
	list := c.matchingJobs(strings.Join(words, " "))
	if list.Total == 0 {
		return
	}

	command := "stadion job list"
	for _, word := range words {
		command += " " + format.ShellQuote(word)
	}
	c.suggest("The search matches %s: %s", format.Count(list.Total, "job"), command)
}

// hasJobNamed reports whether a job with exactly this name exists.
func (c *invocation) hasJobNamed(name string) bool {
	for _, job := range c.matchingJobs(name).Jobs {
		if job.Name == name {
			return true
		}
	}
	return false
}
