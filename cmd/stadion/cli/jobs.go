package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/client/logs"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/types"
)

var jobCommand = command{use: "job", short: "List and schedule jobs and workflows",
	long: `The commands deploy, run, show, why, logs, history and delete work for jobs too.
To try an example, run: stadion init --job | stadion deploy -

JOB is a path like that of an app, such as /shop/report.`,
	subcommands: []command{
		{use: "list [WORD…]", short: "List jobs, failed ones first", run: (*invocation).listJobs, hasOutput: true},
		{use: "queue [WORD…]", short: "List the runs that are waiting to start", run: (*invocation).jobQueue, hasOutput: true},
		{use: "retry JOB RUN [STEP…]", short: "Retry the failed steps of a workflow run",
			bind:      withOptions((*invocation).retryRun),
			hasOutput: true, complete: completeJobs,
			long: "If you name steps, the workflow runs again from those steps."},
		{use: "kill JOB [RUN]", short: "Kill one run, or all active runs of a job",
			bind: withOptions((*invocation).killRuns), complete: completeJobs},
		{use: "schedule JOB WHEN", short: "Set or remove a job's schedule",
			bind: withOptions((*invocation).scheduleJob), complete: completeJobs,
			long: `WHEN is a cron expression such as "0 2 * * *", or an ISO 8601 repeating interval
such as R/START/P1D for a Chronos job. Use "none" to remove the schedule.`},
		{use: "pause JOB|GROUP…", short: "Stop starting runs automatically", run: pauseOrResumeJobs("pause"), complete: completeJobs},
		{use: "resume JOB|GROUP…", short: "Resume starting runs automatically", run: pauseOrResumeJobs("resume"),
			complete: completeJobs},
		{use: "import --from URL", short: "Import jobs from a running Metronome or Chronos",
			bind: withOptions((*invocation).importJobs), long: `This copies definitions, schedules and counters, and from Metronome also the
most recent runs. It does not change the source, and all imported jobs are
paused. Existing jobs are skipped. The command shows each job's next run, and
prints the names of the jobs that are enabled in the source. To let Stadion
run the jobs, use "stadion job handover".`},
		{use: "handover --from URL|--to URL", short: "Take over from Metronome or Chronos, or go back",
			bind: withOptions((*invocation).handOverJobs),
			long: `This disables each job in one scheduler, waits for its active runs, and enables
it in the other scheduler. Both schedulers must be running. Remaining
repetitions, counters and the progress of dependencies carry over.

The command prints each run that was skipped or whose fate is unknown, and never
repeats such a run. If the command is interrupted, run it again. For a preview,
use "stadion job import --dry-run".`},
	}}

func (c *invocation) fetchRun(key core.JobKey, id string) (run types.Run, err error) {
	err = c.api.Get(c.ctx, runPath(key, id), &run)
	if isNotFound(err) {
		return run, toError(err).withHint("List its runs: %s", c.commandf("history %s", c.jobName(key)))
	}
	return run, err
}

// runStatus formats a run state for display, such as "Upstream failed".
func runStatus(s core.RunState) core.Status {
	word := format.Sentence(strings.ReplaceAll(strings.ToLower(string(s)), "_", " "))
	return core.Status(cmp.Or(strings.TrimSuffix(word, "."), "-"))
}

var runSymbols = map[core.RunState]string{core.StateSucceeded: "■", core.StateFailed: "✗", core.StateRunning: "◧"}

func (c *invocation) jobTable(summaries ...types.JobSummary) *terminal.Table {
	t := &terminal.Table{Header: "JOB LAST RUNS NEXT SCHEDULE WHY"}
	var matches []string
	for _, j := range summaries {
		runs := ""
		for _, run := range firstN(j.Recent, terminal.MaxBarWidth) {
			runs = cmp.Or(runSymbols[run.State], "□") + runs
		}

		next := "-"
		if j.Paused {
			next = "paused"
		} else if j.NextRunAt != 0 {
			next = "in " + format.Duration(j.NextRunAt.Sub(c.now()))
		}

		schedule := joinWords(j.Schedule, j.TimeZone)
		if len(j.Parents) > 0 {
			schedule = "after " + format.List(j.IDsOf(j.Parents), 2)
		}

		reason := ""
		if j.LastResult == core.StateFailed {
			reason = j.LastMessage
		}
		if others := j.OtherProblems(); reason == "" && len(others) > 0 {
			reason = others[0].Message
		}

		t.AddRow(j.ID, runStatus(j.LastResult), runs, next, schedule, reason)
		matches = append(matches, j.Match)
	}

	addMatchColumn(t, matches)
	return t
}

func (c *invocation) runTable(runs ...types.Run) *terminal.Table {
	t := &terminal.Table{Header: "RUN STATE STARTED TOOK ATTEMPTS NOTE"}
	for _, r := range runs {
		attempts := "-" // In a workflow, only the steps have attempts.
		if r.Attempts > 0 {
			attempts = fmt.Sprint(r.Attempts)
		}
		started := c.formatChanged(types.ChangeInfo{At: r.CreatedAt, By: cmp.Or(r.By, r.Reason)})
		took := cmp.Or(r.EndedAt, c.now()).Sub(r.CreatedAt)
		t.AddRow(r.ID, runStatus(r.State), started, format.Duration(took), attempts, c.relay(cmp.Or(r.WaitsFor, r.Message)))
	}
	return t
}

func (c *invocation) listJobs(args []string) error {
	list, err := c.fetchJobs(strings.Join(args, " "))
	if err != nil {
		return err
	}
	return c.printList(list, c.jobTable(list.Jobs...), "No jobs found. Create one: "+c.commandf("deploy FILE"))
}

func (c *invocation) showJob(o *showOptions, key core.JobKey) error {
	_, d, err := c.findJob(string(key), maxShownInstances)
	switch {
	case err != nil:
		return err
	case o.definition:
		def, err := c.fetchJobDefinition(key)
		if err != nil {
			return err
		}
		return c.printDefinition(jobfile.WithIDs(def), d.ID)
	case c.output != "":
		return c.printVerbatim(d, d.ID)
	}

	c.out.PrintTable(c.jobTable(d.JobSummary))
	c.out.PrintLine("%s", c.relay(joinWords(format.Sentence(d.Description), d.Text, d.Notice)))
	c.out.PrintSection(c.runTable(d.Runs...))
	return nil
}

// fetchJobDefinition returns a job's definition, including its trigger, in a form that can be deployed.
func (c *invocation) fetchJobDefinition(key core.JobKey) (definition, error) {
	var data json.RawMessage
	if err := c.api.Get(c.ctx, jobfile.Path(key), &data); err != nil {
		return "", err
	}
	return editable.Parse(data)
}

func (c *invocation) showRun(key core.JobKey, id string) error {
	run, err := c.fetchRun(key, id)
	if err != nil {
		return err
	}
	if c.output != "" {
		return c.printVerbatim(run, run.ID)
	}

	c.out.PrintTable(c.runTable(run))

	steps := &terminal.Table{Header: "STEP STATE DONE NOTE"}
	for _, s := range run.Steps {
		steps.AddRow(s.ID, runStatus(s.State), formatRatio(s.Succeeded, s.Total), cmp.Or(s.WaitsFor, s.Message))
	}

	tasks := &terminal.Table{Header: "TASK AGENT STARTED NOTE"}
	for _, a := range slices.Concat(run.Tasks, firstN(jobs.StepAttempts(run), maxShownInstances)) {
		tasks.AddRow(a.TaskID, a.Host, c.formatAge(a.StartedAt), cmp.Or(a.Message, string(a.State)))
	}

	c.out.PrintSection(steps)
	c.out.PrintSection(tasks)
	return nil
}

func (c *invocation) whyJob(key core.JobKey) error {
	_, d, err := c.findJob(string(key), types.MaxRecentRuns)
	if err != nil {
		return err
	}

	explanation, err := getJSON(c.ctx, c.api, jobfile.Path(key)+"/explain")
	if err != nil {
		return err
	}

	if c.output != "" {
		return c.printResponse(json.RawMessage(explanation.Raw), d.ID)
	}
	var failed jobs.Explanation
	if err := json.Unmarshal([]byte(explanation.Get("{failure,precedingEditAt}").Raw), &failed); err != nil {
		return err
	}
	if f := failed.Failure; f != nil {
		c.printDiagnosisWithLog(f, findEdit(d, failed.PrecedingEditAt), c.runLogExcerpt(d, f.Task))
	}

	text := joinWords(explanation.Get("text").Str, d.Notice)
	c.out.PrintLine("%s", c.relay(text))
	for _, p := range d.OtherProblems() {
		if !strings.Contains(text, p.Message) {
			c.out.PrintLine("%s", c.relay(p.Message))
		}
	}
	for _, w := range d.Warnings {
		c.out.PrintLine("%s", c.relay(w.Sentence()))
	}
	c.out.PrintSection(c.runTable(firstN(d.Runs, 1)...))
	return nil
}

// findEdit returns the edit of a job at the given time, or nil if there is none.
func findEdit(d *types.JobDetail, at core.Timestamp) *types.HistoryEvent {
	for _, edit := range editEvents(d) {
		if edit.At == at {
			return &edit
		}
	}
	return nil
}

func editEvents(d *types.JobDetail) (events []types.HistoryEvent) {
	for _, e := range d.Edits {
		events = append(events, types.HistoryEvent{
			Text:       e.Text,
			Fields:     e.Fields,
			ChangeInfo: types.ChangeInfo{At: e.At, By: e.By.Name(), With: string(e.By.Client), Reason: e.By.Reason},
		})
	}
	return events
}

func (c *invocation) jobQueue(args []string) error {
	active, err := c.fetchJobContents(url.Values{"q": {strings.Join(args, " ")}, "active": {"true"}})
	if err != nil {
		return err
	}

	t := &terminal.Table{Header: "JOB RUN SINCE WHY"}
	waiting := map[string][]types.Run{}
	for _, j := range active {
		for _, run := range j.ActiveRuns {
			if run.State == core.StateWaiting {
				waiting[j.ID] = append(waiting[j.ID], run)
				t.AddRow(j.ID, run.ID, c.formatAge(run.CreatedAt), c.relay(run.WaitsFor))
			}
		}
	}

	return c.printList(waiting, t, "No runs are waiting.")
}

// jobLogs prints the logs of a run, or of the latest run if runID is empty.
func (c *invocation) jobLogs(o *logOptions, key core.JobKey, runID string) error {
	if err := c.rejectFlags("with a job", "container", "ended"); err != nil {
		return err
	}

	_, d, err := c.findJob(string(key), 1)
	if err != nil {
		return err
	}
	if len(d.Runs) == 0 {
		return exitErrorf(exitFailed, "%s has not run yet.", d.ID).withHint("Run it now: %s", c.commandf("run %s", d.ID))
	}

	run, err := c.fetchRun(key, cmp.Or(runID, d.Runs[0].ID))
	if err != nil {
		return err
	}

	tasks := jobs.LatestAttempts(run)
	if len(tasks) == 0 {
		return exitErrorf(exitFailed, "Run %s has no tasks.", run.ID).withHint("Find out why: %s", c.commandf("why %s", d.ID))
	}

	// The search of an app or a group includes terminated tasks, so users expect the same of a job.
	if o.isFiltered() && runID == "" {
		c.suggest("Only the latest run, %s, is searched. List the other runs: %s", run.ID, c.commandf("history %s", d.ID))
	}
	if len(tasks) > maxLogs {
		c.suggest("Using %d of %d tasks. List all tasks: %s", maxLogs, len(tasks), c.commandf("show %s %s", d.ID, run.ID))
	}

	for _, a := range firstN(tasks, maxLogs) {
		if len(tasks) > 1 {
			fmt.Fprintf(c.log, "==> %s\n", a.TaskID)
		}
		r := &logReader{invocation: c, logOptions: o}
		err = cmp.Or(r.printTask(logs.NewRunSource(a)), err)
	}
	return err
}
