package cli

import (
	"encoding/json"
	"net/http"

	"github.com/spf13/pflag"
	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/editable"
	"stadion/marathonapi/jobs/jobfile"
	"stadion/marathonapi/types"
)

// jobListPaths holds the paths at which Metronome, Chronos 3 and Chronos 2 list their jobs.
var jobListPaths = []string{"/v1/jobs?embed=schedules", "/v1/scheduler/jobs", "/scheduler/jobs"}

type importOptions struct {
	from          string
	dryRun, force bool
}

func (o *importOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.from, "from", "", "`URL` of Metronome or Chronos, with user:password@ if needed")
	f.BoolVar(&o.dryRun, "dry-run", false, "Check the jobs without importing them")
	f.BoolVar(&o.force, "force", false, "Import a job again if it is paused and has never run in Stadion")
}

// importJobs copies the jobs of a running Metronome or Chronos. The copies are paused, so that no job runs on both
// schedulers. If the server rejects a job, the import continues with the other jobs, although jobs that depend on the
// rejected job are rejected too.
func (c *invocation) importJobs(o *importOptions, _ []string) error {
	source, defs, err := c.fetchSourceJobs(o)
	if err != nil {
		return err
	}
	imported, skipped, rejected := 0, 0, 0
	for _, d := range sortParentsFirst(defs) {
		key := jobfile.Key(d)
		enabled := disableJob(&d)
		old, err := c.fetchJobIfExists(key)
		skip := old != nil && (!o.force || isJobInUse(old))
		if err == nil && !skip {
			err = c.importJob(o, source, d, old != nil)
		}
		switch {
		case err != nil && toError(err).Code >= exitNoServer:
			return err
		case err != nil:
			rejected++
			c.log.printLine("%s: %v", key, toError(err).Err)
			continue
		case skip:
			skipped++
			c.log.printLine("%s already exists and was skipped.", key)
		default:
			imported++
		}
		if enabled {
			c.out.printLine("%s", format.ShellQuote(string(key))) // quoted so that xargs can handle names with spaces
		}
	}
	c.log.printLine("%s: %s %s in a paused state, %d skipped.", c.clusterName(), format.Count(imported, "job"),
		map[bool]string{false: "imported", true: "would be imported"}[o.dryRun], skipped)
	if rejected > 0 {
		return exitErrorf(exitFailed, "%s could not be imported.", format.Count(rejected, "job")).
			withHint("Fix the jobs in the old scheduler and try again: stadion job import --from URL")
	}
	if imported > 0 && !o.dryRun {
		c.suggest("Stop the old scheduler, then resume the listed jobs: stadion job resume JOB…")
	}
	return nil
}

// isJobInUse reports whether a job starts automatically on this server or has already run on it. An import must not
// overwrite such a job, because that would pause it.
func isJobInUse(j *types.JobDetail) bool {
	return !j.Paused && (j.Schedule != "" || len(j.Parents) > 0) || len(j.Runs) > 0 && j.Runs[0].Reason != core.ByImport
}

// fetchSourceJobs lists the jobs of the scheduler at --from. It sends only the credentials in that URL, never those of
// the current context.
func (c *invocation) fetchSourceJobs(o *importOptions) (source *client.Client, defs []definition, err error) {
	from, err := parseEndpoint(o.from)
	if err != nil {
		return nil, nil, exitErrorf(exitUsage, "--from must be the URL of a Metronome or Chronos server.")
	}
	from.CAFile = c.endpoint.CAFile
	if source, err = from.newClient(); err != nil {
		return nil, nil, err
	}
	for _, path := range jobListPaths {
		list, err := getJSON(c.ctx, source, path)
		if err != nil && !isNotFound(err) {
			return nil, nil, toError(err).
				withHint("The request to the old scheduler failed. Check it and try again: stadion job import --from URL")
		}
		for _, job := range list.Array() {
			d, err := editable.Parse([]byte(job.Raw))
			if err != nil || jobfile.Key(d).Name() == "" {
				return nil, nil, exitErrorf(exitFailed, "%s%s did not return a list of jobs.", from.Server, path)
			}
			defs = append(defs, d)
		}
	}
	if workflows, err := getJSON(c.ctx, source, "/v1/workflows"); err == nil && workflows.Get("0.steps").Exists() {
		c.log.printLine("%s also has workflows, which are not imported. Use a backup to copy them.", from.Server)
	}
	if len(defs) == 0 {
		return nil, nil, exitErrorf(exitFailed, "%s has no Metronome or Chronos jobs that you can view.", from.Server)
	}
	return source, defs, nil
}

// disableJob turns off a job's schedules and reports whether the job was enabled before.
func disableJob(d *definition) bool {
	enabled := d.Get("disabled").Raw != "true"
	if jobfile.Key(*d).Dialect() == core.Chronos {
		d.Set("disabled", true)
	}
	d.EditEach("schedules", func(schedule *definition) {
		enabled = schedule.Get("enabled").Raw != "false"
		schedule.Set("enabled", false)
	})
	return enabled
}

func (c *invocation) importJob(o *importOptions, source *client.Client, d definition, exists bool) error {
	key := jobfile.Key(d)
	history := chronosHistory(d.JSON())
	// Fetch the history for one job at a time, because all histories together can take gigabytes.
	if key.Dialect() == core.Metronome {
		job, err := getJSON(c.ctx, source, jobfile.Path(key)+"?embed=history")
		if err != nil {
			return err
		}
		history = metronomeHistory(job.Get("history"))
	}
	if err := c.putJob(d, exists, o.dryRun); err != nil || o.dryRun {
		return err
	}
	// Metronome's format can disable only schedules, and a job with parents has none. Pause such a job with a separate
	// request.
	if len(jobfile.Parents(d)) > 0 {
		if err := c.api.Do(c.ctx, http.MethodPost, jobPath(key)+"/pause", nil, nil); err != nil {
			return err
		}
	}
	return c.api.Do(c.ctx, http.MethodPut, jobPath(key)+"/history", history, nil)
}

func chronosHistory(data json.RawMessage) types.JobHistory {
	job := gjson.ParseBytes(data)
	return types.JobHistory{JobCounters: core.JobCounters{Successes: int(job.Get("successCount").Int()),
		Failures: int(job.Get("errorCount").Int()), ConsecutiveFailures: int(job.Get("errorsSinceLastSuccess").Int()),
		LastSuccess: parseTimestamp(job.Get("lastSuccess")), LastFailure: parseTimestamp(job.Get("lastError"))}}
}

func metronomeHistory(from gjson.Result) types.JobHistory {
	h := types.JobHistory{JobCounters: core.JobCounters{Successes: int(from.Get("successCount").Int()),
		Failures: int(from.Get("failureCount").Int()), LastSuccess: parseTimestamp(from.Get("lastSuccessAt")),
		LastFailure: parseTimestamp(from.Get("lastFailureAt"))}}
	addRuns := func(list string, state core.RunState) {
		for _, r := range firstN(from.Get(list).Array(), types.MaxImportedRuns/2) {
			created := parseTimestamp(r.Get("createdAt"))
			run := types.Run{RunSummary: types.RunSummary{ID: r.Get("id").Str, State: state, CreatedAt: created,
				// Keep the end time from being earlier than the start time. The two may have been recorded by different
				// Metronome leaders whose clocks disagree.
				EndedAt: max(created, parseTimestamp(r.Get("finishedAt")))}}
			for _, task := range r.Get("tasks").Array() {
				run.Tasks = append(run.Tasks, core.Attempt{TaskID: core.TaskID(task.Str)})
			}
			if h.Runs = append(h.Runs, run); state == core.StateFailed && run.EndedAt > h.LastSuccess {
				h.ConsecutiveFailures++
			}
		}
	}
	addRuns("successfulFinishedRuns", core.StateSucceeded)
	addRuns("failedFinishedRuns", core.StateFailed)
	return h
}
