package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/types"
)

func (d document) jobKey() core.JobKey { return jobfile.Key(d.definition) }

// fetchJobIfExists returns a job with its most recent run, or nil if the job does not exist.
func (c *invocation) fetchJobIfExists(key core.JobKey) (job *types.JobDetail, err error) {
	err = c.api.Get(c.ctx, jobPath(key)+"?limit=1", &job)
	if isNotFound(err) {
		return nil, nil
	}
	return job, err
}

// putJob creates or replaces a job through the API of its dialect.
func (c *invocation) putJob(d definition, exists, dryRun bool) error {
	var r request
	r.method, r.path = jobfile.SaveRequest(d, exists)
	r.body = jobfile.Complete(d)
	_, err := c.send(r, fmt.Sprint("dryRun=", dryRun))
	return err
}

// withoutParents removes the previewed parents from a definition. A dry run has not created them, so the server would
// reject the job.
func withoutParents(d definition, previewed map[core.JobKey]bool) definition {
	var names []string
	var dependencies []map[string]string
	for _, key := range jobfile.Parents(d) {
		if !previewed[key] {
			names = append(names, key.Name())
			dependencies = append(dependencies, map[string]string{"id": key.Name()})
		}
	}
	if len(names) == len(jobfile.Parents(d)) {
		return d
	}

	switch {
	case d.Has("dependencies"):
		d.Set("dependencies", dependencies)
	case d.Has("parents"):
		d.Set("parents", names)
		d.Set("schedule", nil)
	}
	return d
}

type scheduleOptions struct{ zone string }

func (o *scheduleOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.zone, "zone", "", "Time `ZONE` of the schedule, such as Europe/Berlin")
}

// scheduleJob replaces the cron expression or interval of a job's schedule, and keeps the schedule's other settings.
func (c *invocation) scheduleJob(o *scheduleOptions, args []string) error {
	key, job, err := c.findJob(args[0], 1)
	if err != nil {
		return err
	}
	d, err := c.fetchJobDefinition(key)
	if err != nil {
		return err
	}

	newSchedule := args[1]
	zone := cmp.Or(o.zone, job.TimeZone)
	setCron := func(path string) {
		d.Set(path+".cron", newSchedule)
		d.Set(path+".timezone", cmp.Or(zone, "UTC"))
		d.Set(path+".enabled", !job.Paused)
	}
	switch dialect := key.Dialect(); {
	case len(job.Parents) > 0:
		return exitErrorf(exitUsage, "%s is triggered by its parent jobs and cannot have a schedule.", job.ID).
			withHint("Show its definition: %s", c.commandf("show %s --definition", job.ID))
	case dialect == core.Chronos && newSchedule == "none":
		return exitErrorf(exitUsage, "The schedule of a Chronos job cannot be removed.").
			withHint("Pause the job instead: %s", c.commandf("job pause %s", job.ID))
	case dialect == core.Chronos:
		d.Set("schedule", newSchedule)
		d.Set("scheduleTimeZone", zone)
	case dialect == core.Workflows && newSchedule == "none":
		d.Set("schedule", nil)
	case dialect == core.Workflows:
		setCron("schedule")
	case newSchedule == "none":
		d.Set("schedules", []any{})
	default:
		d.Set("schedules", []definition{cmp.Or(editable.From(d.Get("schedules.0")), `{"id":"default"}`)})
		setCron("schedules.0")
	}

	if warning, remedy := schema.CronWarning(newSchedule); warning != "" && key.Dialect() != core.Chronos {
		c.log.PrintLine("warning: %s; %s", warning, remedy)
	}

	// The request replaces the whole definition, so it must not undo a change that has arrived since the job was read.
	save := request{body: jobfile.Complete(d), precondition: types.Precondition(job.Version)}
	save.method, save.path = jobfile.SaveRequest(d, true)
	if _, err := c.send(save, ""); err != nil {
		return err
	}

	_, job, err = c.findJob(string(key), 1)
	if err != nil {
		return err
	}
	c.log.PrintLine("%s: %s. %s", c.clusterName(), job.ID, c.relay(job.Text))
	return nil
}

// deleteJob deletes a job together with its runs.
func (c *invocation) deleteJob(o *deleteOptions, key core.JobKey) error {
	name := c.jobName(key)
	if o.dryRun {
		c.out.PrintLine("%s: %s would be deleted.", c.clusterName(), name)
		return nil
	}

	r := request{method: http.MethodDelete, path: jobfile.Path(key)}
	if key.Dialect() != core.Chronos {
		r.query = fmt.Sprint("stopCurrentJobRuns=", o.force)
	}

	// The user may have added --force only because of an active run, and must learn what else it overrides.
	if _, objection := c.send(r, "dryRun=true"); objection != nil {
		if !o.force {
			return objection
		}

		r.query += "&force=true"
		if _, err := c.send(r, "dryRun=true"); err != nil {
			return err
		}
		c.log.PrintLine("warning: %v", objection)
	}

	if err := o.confirm(c, "Delete", name); err != nil {
		return err
	}
	if _, err := c.send(r, ""); err != nil {
		return err
	}

	c.log.PrintLine("%s: %s is deleted.", c.clusterName(), name)
	c.suggest("Restore it: %s", c.commandf("rollback %s", format.ShellQuote(name)))
	return nil
}

func (c *invocation) killRuns(o *confirmation, args []string) error {
	key, job, err := c.findJob(args[0], 0)
	if err != nil {
		return err
	}

	var runs []types.Run
	for _, run := range job.Runs {
		if run.EndedAt == 0 && (len(args) == 1 || run.ID == args[1]) {
			runs = append(runs, run)
		}
	}
	if len(runs) == 0 {
		return exitErrorf(exitUsage, "%s has no matching active run.", job.ID).
			withHint("List its runs: %s", c.commandf("history %s", job.ID))
	}

	if err := o.confirm(c, fmt.Sprintf("Kill %s of %s", format.Count(len(runs), "run"), job.ID), ""); err != nil {
		return err
	}

	for _, run := range runs {
		var stopped types.Run
		err := c.api.Do(c.ctx, http.MethodPost, runPath(key, run.ID)+"/stop", nil, &stopped)
		if isNotFound(err) {
			continue // The run has ended in the meantime.
		}

		switch {
		case err != nil:
			return err
		case stopped.EndedAt == 0:
			c.log.PrintLine("%s: run %s of %s is stopping and running its cleanup steps. "+
				"Repeat the command to kill those steps too.",
				c.clusterName(), run.ID, job.ID)
		default:
			c.log.PrintLine("%s: run %s of %s is stopped.", c.clusterName(), run.ID, job.ID)
		}
	}
	return nil
}

type runOptions struct{ waitOptions }

func (o *runOptions) addFlags(f *pflag.FlagSet) {
	o.addWaitFlags(f, "Wait for the run and exit with its result")
}

type runJobOptions struct {
	runOptions
	variableOptions
	from    string
	volumes bool
}

func (o *runJobOptions) addFlags(f *pflag.FlagSet) {
	o.runOptions.addFlags(f)
	f.StringVar(&o.from, "from", "", "Run the arguments as a command with the settings of `APP`, an ID or a file")
	f.BoolVar(&o.volumes, "volumes", false, "Run the command on the persistent volumes of the suspended app")
	o.addVariableFlags(f)
}

func (c *invocation) runJob(o *runJobOptions, args []string) error {
	if o.from != "" {
		return c.runOneOff(o, args)
	}
	err := c.rejectFlags("without --from", "var", "var-file", "volumes")
	if err != nil {
		return err
	}

	key, _, err := c.findJob(args[0], 1)
	if err != nil {
		return err
	}
	if len(args) == 1 {
		return c.startRun(&o.runOptions, key, jobPath(key)+"/runs", nil)
	}

	parameters := map[string]any{}
	for _, assignment := range args[1:] {
		name, value, ok := strings.Cut(assignment, "=")
		if !ok || key.Dialect() != core.Workflows {
			return exitErrorf(exitUsage, "Parameters must have the form NAME=VALUE, and only workflows accept them.")
		}

		parameters[name] = value
		if json.Valid([]byte(value)) {
			parameters[name] = json.RawMessage(value)
		}
	}
	return c.startRun(&o.runOptions, key, jobfile.Path(key)+"/runs", map[string]any{"parameters": parameters})
}

func (c *invocation) retryRun(o *runOptions, args []string) error {
	key, job, err := c.findJob(args[0], 1)
	if err != nil {
		return err
	}

	if key.Dialect() != core.Workflows {
		return exitErrorf(exitUsage, "%s is not a workflow.", job.ID).withHint("Start a new run: %s", c.commandf("run %s", job.ID))
	}
	return c.startRun(o, key, jobfile.Path(key)+"/runs/"+url.PathEscape(args[1])+"/actions/retry",
		map[string]any{"from": args[2:]})
}

// startRun sends a request that starts a run, and prints the run's ID. It then waits for the run to finish,
// unless the user has set --wait=false.
func (c *invocation) startRun(o *runOptions, key core.JobKey, path string, body any) error {
	var run types.Run
	if err := c.api.Do(c.ctx, http.MethodPost, path, body, &run); err != nil {
		return err
	}

	c.output = cmp.Or(c.output, "name")
	c.log.Timestamps = !c.log.ANSI
	if err := c.printResponse(run, run.ID); err != nil {
		return err
	}

	name := format.ShellQuote(c.jobName(key))
	if !o.wait {
		c.suggest("Check the run: %s   Show its logs: %s", c.commandf("show %s %s", name, run.ID), c.commandf("logs %s %s", name, run.ID))
		return nil
	}
	return c.poll(c.waitTimeout(o.timeout), c.commandf("show %s %s", name, run.ID), func() (*waiting.Progress, error) {
		return c.runProgress(key, run.ID)
	})
}

func (c *invocation) runProgress(key core.JobKey, id string) (*waiting.Progress, error) {
	run, err := c.fetchRun(key, id)
	if err != nil {
		return nil, err
	}

	text := fmt.Sprintf("%s: %s", key.ID(), runStatus(run.State))
	if run.EndedAt == 0 {
		for _, s := range run.Steps {
			if s.State == core.StateRunning {
				text += fmt.Sprintf(", %s %s", s.ID, formatRatio(s.Succeeded, s.Total))
			}
		}
		return &waiting.Progress{Text: text, Reason: joinWords(format.Sentence(run.Message), format.Sentence(run.WaitsFor))}, nil
	}

	text += " after " + format.Duration(run.EndedAt.Sub(run.CreatedAt)) + "."
	if run.State == core.StateSucceeded {
		c.log.PrintLine("%s", text)
		return nil, nil
	}

	lines := []string{joinWords(text, format.Sentence(run.Message))}
	for _, a := range firstN(jobs.LatestAttempts(run), 1) {
		lines = append(lines, c.quoteLog(a.TaskID)...)
	}
	return nil, exitErrorf(exitFailed, "%s", strings.Join(lines, "\n")).
		withHint("Show the logs: %s", c.commandf("logs %s %s", format.ShellQuote(c.jobName(key)), id))
}
