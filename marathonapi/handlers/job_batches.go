package handlers

import (
	"fmt"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/types"
)

// listJobContents handles GET /v2/jobs/contents.
func listJobContents(c *dialect.Call) error {
	filter, page, err := parseJobFilter(c)
	if err != nil {
		return err
	}
	filter.OnlyActive, err = c.BoolParam("active")
	if err != nil {
		return err
	}

	list := c.List(filter, page)
	contents := types.JobContents{Total: list.Total, Jobs: []types.JobContent{}}
	for _, summary := range list.Jobs {
		e, _ := c.View.Job(summary.Key()) // The list is from the same view.
		definition, err := core.EncodeJSON(jobfile.Response(c, e))
		if err != nil {
			return err
		}

		active := jobs.RunsNewestFirst(e)[:summary.Active]
		contents.Jobs = append(contents.Jobs, types.JobContent{JobSummary: summary, Definition: definition, ActiveRuns: c.Runs(active)})
	}
	return c.JSON(http.StatusOK, contents)
}

// pauseJobs returns the handler that pauses or resumes either all jobs of a types.JobSelection or none of them.
func pauseJobs(paused bool) func(*dialect.Call) error {
	return func(c *dialect.Call) error {
		keys, err := readJobSelection(c)
		if err != nil {
			return err
		}

		before := map[core.JobKey]types.JobProgress{}
		for _, key := range keys {
			e, err := c.Job(auth.Update, key)
			if err != nil {
				return err
			}
			before[key] = c.Detail(e, jobs.Page{}).Progress
		}

		if _, err := c.Edit(setPaused(keys, paused)); err != nil {
			return err
		}

		response := types.PausedJobs{Jobs: []types.PausedJob{}}
		for _, key := range keys {
			e, exists := c.View.Job(key)
			if !exists { // Another request has just deleted the job.
				continue
			}

			d := c.Detail(e, jobs.Page{})
			response.Jobs = append(response.Jobs,
				types.PausedJob{JobSummary: d.JobSummary, Text: d.Text, LastSkip: d.LastSkip, Before: before[key]})
		}
		return c.JSON(http.StatusOK, response)
	}
}

// readJobSelection returns the distinct keys in the body of a request.
func readJobSelection(c *dialect.Call) (keys []core.JobKey, _ error) {
	body, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in types.JobSelection
	if err := decodeBody(body, &in); err != nil {
		return nil, err
	}
	if len(in.Jobs) == 0 || len(in.Jobs) > types.MaxSelectedJobs {
		return nil, core.NewValidationError("/jobs", fmt.Sprintf("must contain between 1 and %d jobs", types.MaxSelectedJobs))
	}

	for _, key := range in.Jobs {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// setPaused returns the edit that pauses or resumes jobs.
func setPaused(keys []core.JobKey, paused bool) jobrunner.EditJobs {
	return func(v *state.View, _ core.Timestamp) (jobrunner.JobChange, error) {
		ch := jobrunner.JobChange{Resume: !paused, IsPause: true}
		for _, key := range keys {
			current, exists := v.Job(key)
			if !exists {
				return jobrunner.JobChange{}, jobrunner.ErrJobNotFound
			}

			j := *current.Job
			j.Paused = paused
			ch.Put = append(ch.Put, &j)
		}
		return ch, nil
	}
}
