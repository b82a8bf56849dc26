package cli

import (
	"net/http"
	"slices"

	"stadion/cmd/stadion/cli/handover"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// pauseOrResumeJobs returns the implementation of the pause or resume command. The command changes nothing unless all of the
// named jobs exist.
func pauseOrResumeJobs(action string) func(*invocation, []string) error {
	path := types.PauseJobsPath
	if action == "resume" {
		path = types.ResumeJobsPath
	}

	return func(c *invocation, names []string) error {
		var keys []core.JobKey
		for _, name := range names {
			found, err := c.findJobOrGroup(name)
			if err != nil {
				return err
			}
			keys = append(keys, found...)
		}

		for chunk := range slices.Chunk(keys, types.MaxSelectedJobs) {
			var response types.PausedJobs
			err := c.api.Do(c.ctx, http.MethodPost, path, types.JobSelection{Jobs: chunk}, &response)
			if isUnknownRoute(err) {
				return missingRouteError(path)
			}
			if err != nil {
				return err
			}

			for _, job := range response.Jobs {
				c.log.PrintLine("%s: %s is %sd.", c.clusterName(), job.ID, action)
				if action == "resume" {
					c.reportResumedJob(job)
				}
			}
		}
		return nil
	}
}

// reportResumedJob reports the runs that a resumed job will not start.
func (c *invocation) reportResumedJob(job types.PausedJob) {
	if job.Schedule != "" && job.NextRunAt == 0 {
		c.log.PrintLine("Its schedule has no future runs, so the job will not start automatically.")
	}
	if job.Before.Stage == "" {
		return
	}

	// An imported job was resumed without a handover, so the fate of some runs is unknown.
	if skip := job.LastSkip; skip != nil && skip.Last > job.Before.HandledUntil {
		c.log.PrintLine("%s: Stadion skipped %s. Check whether the old scheduler did that work. If it did not, use \"%s\".",
			job.ID, handover.DescribeRuns(skip.First, skip.Last), c.commandf("run %s", format.ShellQuote(job.ID)))
	}
	if len(job.Parents) > 1 && job.Before.Stage == core.StageCopied {
		c.log.PrintLine("%s: successes of its parents since the import are unknown. %s", job.ID, c.relay(job.Text))
	}
}
