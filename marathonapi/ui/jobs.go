package ui

import (
	"cmp"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// jobPage is the template data for a job, or for one of its runs with the log of a task.
type jobPage struct {
	types.JobDetail
	instancePage `json:"-"` // Both embedded types have an ID.

	Key   string // dialect/name
	Run   types.Run
	JSON  string
	Graph *graph // nil unless the job is a workflow
}

// serveJobs shows the list of jobs, a job at jobs/DIALECT/NAME, or a run at jobs/DIALECT/NAME/RUN.
func (p *page) serveJobs(rest string) error {
	parts := strings.SplitN(rest, "/", 3)
	if len(parts) < 2 {
		return p.serveJobList(rest)
	}

	j := &jobPage{Key: parts[0] + "/" + parts[1]}
	if err := p.getPage("/v2/jobs/"+j.Key, &j.JobDetail); err != nil {
		return p.serveMissingJob(core.JobKey(j.Key), err)
	}
	if len(parts) == 2 {
		return p.serveJob(j)
	}
	return p.serveRun(j, parts[2])
}

// serveJobList shows the jobs of a dialect, or all jobs if the dialect is empty.
func (p *page) serveJobList(dialect string) error {
	var data struct {
		types.JobList
		Deleted core.PathID // the job that the user has just deleted, until it is restored
	}
	err := p.getPage("/v2/jobs", &data.JobList, "q", p.Query.Get("find"), "dialect", dialect, "within", p.Query.Get("within"))
	if err != nil {
		return err
	}

	if key := core.JobKey(p.Query.Get("deleted")); key != "" && p.isDeletedJob(key) {
		data.Deleted = key.ID()
	}
	return p.render("jobs", "Jobs", data)
}

// isDeletedJob reports whether a job was deleted and can be restored by its ID.
func (p *page) isDeletedJob(key core.JobKey) bool {
	var d types.StatusDetail
	return p.get("/v2/status/apps"+string(key.ID()), &d) == nil && d.Deleted != nil
}

// serveMissingJob leads to the page that restores a deleted job. For any other job, it returns the error of the lookup.
func (p *page) serveMissingJob(key core.JobKey, lookupErr error) error {
	if e, isKnown := errors.AsType[*core.Error](lookupErr); !isKnown || e.Kind != core.NotFound {
		return lookupErr
	}

	if !p.isDeletedJob(key) {
		return lookupErr
	}
	return p.redirect("apps" + escapePath(string(key.ID())))
}

// serveJob shows a job. If its last run failed, the first page includes the end of that run's log.
func (p *page) serveJob(j *jobPage) error {
	j.JSON = indentJSON(j.Definition)

	ended := slices.IndexFunc(j.Runs, func(r types.Run) bool { return r.EndedAt != 0 })
	if ended >= 0 && j.LastResult == core.StateFailed && p.offset() == 0 {
		j.Run = j.Runs[ended]
		if j.Dialect == core.Workflows { // The list of runs omits their steps.
			if err := p.get("/v2/jobs/"+j.Key+"/runs/"+j.Run.ID, &j.Run, "limit", "1"); err != nil {
				return err
			}
		}
		if task := failedTaskID(j.Run); task != "" {
			j.Lines = p.readExcerpt(client.TaskRef{ID: task})
		}
	}

	if j.Dialect == core.Workflows {
		if err := p.loadWorkflowGraph(j); err != nil {
			return err
		}
	}
	return p.render("job", j.JobSummary.ID, j)
}

// serveRun shows a run of a job, with the log of the selected task or of its last task.
func (p *page) serveRun(j *jobPage, id string) error {
	if err := p.get("/v2/jobs/"+j.Key+"/runs/"+id, &j.Run, "limit", strconv.Itoa(p.listedItems())); err != nil {
		return err
	}

	j.Ref.ID = cmp.Or(p.Query.Get("task"), failedTaskID(j.Run))
	if j.Ref.ID != "" {
		j.Note = j.Run.Message
		p.loadLog(&j.instancePage)
	}
	j.Graph = runGraph(j.Run.Steps, "")
	return p.render("run", j.JobSummary.ID+" "+j.Run.ID, j)
}

// loadWorkflowGraph sets the graph of a workflow's page, which shows the states of the latest run.
func (p *page) loadWorkflowGraph(j *jobPage) error {
	var latest types.Run
	if len(j.Recent) > 0 {
		if err := p.get("/v2/jobs/"+j.Key+"/runs/"+j.Recent[0].ID, &latest, "limit", "1"); err != nil {
			return err
		}
	}
	j.Graph = workflowGraph(j.Definition, latest, escapePath("/ui/jobs/"+j.Key+"/"+latest.ID))
	return nil
}

func lastTaskID(attempts []core.Attempt) string {
	if len(attempts) == 0 {
		return ""
	}
	return string(attempts[len(attempts)-1].TaskID)
}

// runLabel formats a run state for display, such as "Succeeded" or "Upstream failed".
func runLabel(s core.RunState) string {
	if s == "" {
		return "No runs"
	}
	return string(s[:1]) + strings.ToLower(strings.ReplaceAll(string(s[1:]), "_", " "))
}

func runClass(s core.RunState) string {
	// statusClass gives "Running" the color of success, which is right for an app. A running job has not succeeded
	// yet, so it gets the color of work in progress.
	if s == core.StateRunning {
		return "move"
	}
	return cmp.Or(statusClass(runLabel(s)), "off")
}

// stepClass is like runClass, but shows a step that only waits for earlier steps as neutral.
func stepClass(step types.RunStep) string {
	if step.State == core.StateWaiting && step.Total == 0 {
		return "off"
	}
	return runClass(stepState(step))
}

// stepState returns the state to show for a step. A step that has begun still waits while none of its tasks can start.
func stepState(step types.RunStep) core.RunState {
	has := func(s core.RunState) bool {
		return slices.ContainsFunc(step.Elements, func(e types.RunElement) bool { return e.State == s })
	}
	if step.State == core.StateRunning && has(core.StateWaiting) && !has(core.StateRunning) {
		return core.StateWaiting
	}
	return step.State
}

// stepRemark returns the reason why a step or one of its items waits or has failed, or "".
func stepRemark(step types.RunStep) string {
	remark := cmp.Or(step.WaitsFor, step.Message)
	for _, e := range step.Elements {
		remark = cmp.Or(remark, e.WaitsFor)
	}
	return remark
}

// jobState returns the state of a job's active run, or else the result of its last run. The counters of a restored job outlast its
// runs, and take a stopped run for a failed one, so they count only if the server reports a problem.
func jobState(job types.JobSummary) core.RunState {
	switch {
	case len(job.Recent) > 0 && (job.Active > 0 || job.LastResult == ""):
		return job.Recent[0].State
	case len(job.Recent) == 0 && len(job.Problems) == 0:
		return ""
	}
	return job.LastResult
}

var runMarks = map[core.RunState]string{
	core.StateSucceeded: "live", core.StateFailed: "failed", core.StateRunning: "rolling", core.StateWaiting: "paused",
}

// runMark returns the name of the icon for a run.
func runMark(s core.RunState) string { return cmp.Or(runMarks[s], "earlier") }

// stepSpan returns the position of a started step on the timeline of its run.
func stepSpan(run types.Run, step types.RunStep, now core.Timestamp) span {
	offset := func(t core.Timestamp) float64 { return cmp.Or(t, now).Sub(run.CreatedAt).Seconds() }
	return newSpan(offset(step.StartedAt), offset(step.EndedAt), offset(run.EndedAt))
}

// runCells draws runs in chronological order, with the newest on the right.
func runCells(newestFirst []types.RunSummary) template.HTML {
	var segments []segment
	for _, r := range slices.Backward(newestFirst) {
		if n := len(segments); n > 0 && segments[n-1].class == runClass(r.State) {
			segments[n-1].count++
		} else {
			segments = append(segments, segment{1, runClass(r.State), strings.ToLower(runLabel(r.State))})
		}
	}
	return drawBar("cells", maxCellsOnPage, segments...)
}

// runJob is the action that starts a run and redirects to the run's page.
func runJob(p *page, q *dialog, dryRun bool) error {
	job, err := p.jobDetail(q.IDs[0])
	if err != nil {
		return err
	}

	q.Heading = "Run " + job.ID + " now?"
	q.Command = p.program() + " run " + format.ShellQuote(job.ID)
	q.Effects = append([]string{"Starts one run. The schedule is not affected."}, describeActiveRuns(job)...)
	q.Digest = digestBeforeRun(job)

	path := escapePath("/v2/jobs/" + q.IDs[0] + "/runs")
	var body any
	if job.Dialect == core.Workflows {
		parameters, err := p.readParameters(q, job.Definition)
		if err != nil {
			return err
		}
		if len(parameters) > 0 {
			path, body = jobfile.Path(job.Key())+"/runs", map[string]any{"parameters": parameters}
		}
	}
	if dryRun {
		return nil
	}

	var run struct{ ID string }
	err = p.api.Do(p.r.Context(), http.MethodPost, path, body, &run)
	q.redirectTo = escapePath("jobs/" + q.IDs[0] + "/" + run.ID)
	return err
}

// digestBeforeRun returns the digest of a dialog that starts a run. Another definition needs a new confirmation, and so does any run
// that has started since. That run may be the result of the same form, which a new leader would not recognize otherwise.
func digestBeforeRun(job *types.JobDetail) string {
	var latest types.RunSummary
	for _, run := range job.Recent {
		if run.CreatedAt > latest.CreatedAt {
			latest = run
		}
	}

	// Recent begins with the active runs and has a limited length, so the count covers the runs that it omits.
	return fmt.Sprint(job.Version, " ", latest.ID, " ", job.Active > 0, " ", job.Active+job.Successes+job.Failures)
}

// describeActiveRuns returns the sentence for a dialog that starts another run, or nothing if no run is active.
func describeActiveRuns(job *types.JobDetail) []string {
	if job.Active == 0 {
		return nil
	}
	return []string{format.Count(job.Active, "run") + " " + format.IsAre(job.Active) + " already active."}
}

// skipReasons explains the values of core.Skip.Reason.
var skipReasons = map[string]string{
	core.SkipConcurrency: "The previous run was still active.",
	core.SkipDeadline:    "The run could not start before its deadline.",
	core.SkipLimit:       "Too many runs were active.",
	core.SkipDisabled:    "The job was paused.",
	core.SkipNoLeader:    "The cluster had no leader.",
	core.SkipMigration:   "The job was being migrated.",
	core.SkipRecovery:    "The cluster was being recovered.",
}

// SkipReason explains why the job has last skipped a run. LastSkip must not be nil.
func (j *jobPage) SkipReason() string {
	return cmp.Or(skipReasons[j.LastSkip.Reason], j.LastSkip.Reason)
}
