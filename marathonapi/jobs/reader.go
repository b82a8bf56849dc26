package jobs

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/status/search"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// Reader builds the response to one request.
type Reader struct {
	View    *state.View
	Offers  offers.Config
	Now     core.Timestamp
	CanView func(core.PathID) bool
	// CanViewJob also applies to a job that does not exist yet. Only List and Release need it.
	CanViewJob func(core.JobKey) bool

	AgentsNeeded explain.AgentsNeeded // may be nil

	explained          map[*core.Instance]*explain.Explanation
	isAnySecretFailing *bool // nil until it is needed
}

// Page selects a range of a list.
type Page struct{ Offset, Limit int }

// Paginate returns the elements of list that p selects.
func Paginate[T any](list []T, p Page) []T {
	list = list[min(p.Offset, len(list)):]
	return list[:min(p.Limit, len(list))]
}

// Filter selects jobs.
type Filter struct {
	Dialect core.Dialect // "" for all dialects
	Search  *search.Query
	Within  core.PathID // the job's ID, or a group that contains the job; "" for all jobs

	OnlyActive bool // omits the jobs without an active run
}

// passes reports whether a job passes a filter, and whether the client may view it.
func (r *Reader) passes(f Filter, job *core.Job) bool {
	hasDialect := f.Dialect == "" || job.Key.Dialect() == f.Dialect
	isWithin := job.Key.ID().IsWithin(cmp.Or(f.Within, core.Root))
	if !hasDialect || !isWithin || !r.CanViewJob(job.Key) {
		return false
	}

	hasStatus := func(s core.Status) bool { return r.hasStatus(job.Key, s) }
	if len(f.Search.Statuses) > 0 && !slices.ContainsFunc(f.Search.Statuses, hasStatus) {
		return false
	}

	if f.Search.OnlyProblems {
		if e, exists := r.View.Job(job.Key); !exists || len(r.listedProblems(e)) == 0 {
			return false
		}
	}

	_, isMatch := f.Search.MatchJob(job)
	return isMatch
}

// hasStatus reports whether a job is in the state that corresponds to the status of an app.
func (r *Reader) hasStatus(key core.JobKey, status core.Status) bool {
	e, exists := r.View.Job(key)
	if !exists {
		return false
	}

	switch status {
	case core.StatusFailing:
		return LastResult(e) == core.StateFailed
	case core.StatusSuspended:
		return e.Paused
	case core.StatusWaiting:
		return slices.ContainsFunc(r.taskRuns(e, e.Active()...), r.View.IsWaiting)
	case core.StatusRunning:
		return slices.ContainsFunc(r.taskRuns(e, e.Active()...), func(run *core.Run) bool { return !r.View.IsWaiting(run) })
	default:
		return false
	}
}

// taskRuns returns the runs that launch tasks for the given runs of a job. The run of a workflow has no task, and would always seem to
// be waiting, so the live elements of its steps take its place.
func (r *Reader) taskRuns(e *state.JobEntry, runs ...*core.Run) []*core.Run {
	if e.Key.Dialect() != core.Workflows {
		return runs
	}

	var elements []*core.Run
	for _, run := range runs {
		elements = slices.AppendSeq(elements, r.View.LiveRunsBelow(run.Path()))
	}
	return elements
}

// List returns a page of the jobs that pass a filter.
func (r *Reader) List(f Filter, p Page) types.JobList {
	candidates := r.View.Jobs(f.Dialect)
	if f.Within != "" {
		all := slices.Collect(r.View.JobsAt(core.JobsRoot + f.Within))
		candidates = slices.Values(slices.AppendSeq(all, r.View.JobsBelow(f.Within)))
	}

	var failed, troubled, others []*state.JobEntry
	matches := func(job *core.Job) bool { return r.passes(f, job) }
	for job := range candidates {
		if (f.OnlyActive && len(job.Active()) == 0) || !matches(job.Job) {
			continue
		}

		switch {
		case LastResult(job) == core.StateFailed:
			failed = append(failed, job)
		case len(r.listedProblems(job)) > 0:
			troubled = append(troubled, job)
		default:
			others = append(others, job)
		}
	}

	for _, part := range [][]*state.JobEntry{failed, troubled, others} {
		slices.SortStableFunc(part, func(a, b *state.JobEntry) int { return cmp.Compare(a.Key.Name(), b.Key.Name()) })
	}

	all := slices.Concat(failed, troubled, others)
	list := types.JobList{Total: len(all), Failed: len(failed), Jobs: []types.JobSummary{}}
	for _, job := range Paginate(all, p) {
		summary := r.Summary(job)
		match, _ := f.Search.MatchJob(job.Job)
		summary.Match = match.Reason
		list.Jobs = append(list.Jobs, summary)
	}
	list.Pending = r.pendingJobs(matches)
	return list
}

// LastResult returns the result of a job's last finished run, or "" if no run has finished. If the job's counters
// record a later success or failure than the stored runs do, the result is taken from the counters.
func LastResult(e *state.JobEntry) core.RunState {
	n := len(e.History)
	c := e.State.JobCounters
	switch {
	case n > 0 && e.History[n-1].EndedAt >= max(c.LastSuccess, c.LastFailure):
		return e.History[n-1].Result
	case c.LastFailure > c.LastSuccess:
		return core.StateFailed
	case c.LastSuccess != 0:
		return core.StateSucceeded
	}
	return ""
}

// Summary returns the list entry for a job.
func (r *Reader) Summary(e *state.JobEntry) types.JobSummary {
	var definition struct{ Description string }
	_ = json.Unmarshal(e.Definition, &definition) // on error the description stays empty

	s := types.JobSummary{
		ID:          r.View.JobName(e.Key),
		Dialect:     e.Key.Dialect(),
		Name:        e.Key.Name(),
		Path:        e.Key.Path(),
		Description: definition.Description,
		Parents:     Names(e.Parents),
		Paused:      e.Paused,
		IsOneOff:    e.OneOff != nil,
		NextRunAt:   nextRunAt(e),
		Active:      len(e.Active()),
		LastResult:  LastResult(e),
		JobCounters: e.State.JobCounters,
		Recent:      []types.RunSummary{},
		Problems:    r.listedProblems(e),
	}

	if schedule := e.Schedule; schedule != nil {
		s.Schedule = cmp.Or(schedule.Cron, schedule.Interval)
		s.TimeZone = schedule.Zone
	}
	if n := len(e.History); n > 0 && e.History[n-1].Result == s.LastResult {
		s.LastMessage = e.History[n-1].Message
	}
	for _, run := range Paginate(RunsNewestFirst(e), Page{Limit: types.MaxRecentRuns}) {
		s.Recent = append(s.Recent, r.RunSummary(run))
	}
	return s
}

func nextRunAt(e *state.JobEntry) core.Timestamp {
	if e.Schedule == nil || e.Paused {
		return 0
	}
	return e.Schedule.NextDue(&e.State)
}

// Names returns the job names of keys. The result is never nil.
func Names(keys []core.JobKey) []string {
	names := make([]string, len(keys))
	for n, k := range keys {
		names[n] = k.Name()
	}
	return names
}

// IDs returns the IDs of the jobs with the given keys.
func IDs(keys []core.JobKey) (ids []string) {
	for _, k := range keys {
		ids = append(ids, string(k.ID()))
	}
	return ids
}

// RunsNewestFirst returns a job's active runs followed by its finished runs, each newest first.
func RunsNewestFirst(e *state.JobEntry) []*core.Run {
	all := slices.Concat(e.History, e.Active())
	slices.Reverse(all)
	return all
}

// Detail returns a job with a page of its runs.
func (r *Reader) Detail(e *state.JobEntry, p Page) types.JobDetail {
	all := RunsNewestFirst(e)
	children := slices.DeleteFunc(r.View.Children(e.Key), func(k core.JobKey) bool { return !r.CanView(k.Path()) })
	return types.JobDetail{
		JobSummary: r.Summary(e),
		Version:    Version(e.Job),
		Text:       r.describeNextStart(e),
		Definition: e.Definition,
		Children:   Names(children),
		Progress:   r.progress(e),
		Notice:     r.describeRelease(e.Key),
		Problem:    r.describeDeletedPrerequisites(e),
		Edits:      e.Edits,
		Skipped:    e.State.Skipped,
		LastSkip:   e.State.LastSkip,
		TotalRuns:  len(all),
		Runs:       r.Runs(Paginate(all, p)),
	}
}

func (r *Reader) progress(e *state.JobEntry) types.JobProgress {
	missing := r.View.MissingParents(e)
	succeeded := slices.DeleteFunc(slices.Clone(e.Parents), func(k core.JobKey) bool { return slices.Contains(missing, k) })

	p := types.JobProgress{Stage: e.State.Stage, HandledUntil: e.State.HandledUntil, SucceededParents: succeeded}
	if e.Schedule != nil {
		p.Remaining = e.Schedule.Remaining(&e.State)
	}
	return p
}

// RunSummary returns a run's ID, state and times.
func (r *Reader) RunSummary(run *core.Run) types.RunSummary {
	i := r.View.InstanceOfRun(run)
	isLaunched := i != nil && i.IsLaunched()
	isWorkflowRun := run.Element == nil && run.Job.Dialect() == core.Workflows

	summary := types.RunSummary{ID: run.ID, State: core.StateWaiting, CreatedAt: run.CreatedAt, EndedAt: run.EndedAt}
	switch {
	case run.EndedAt != 0:
		summary.State = run.Result
	case run.Paused:
		summary.State = core.StatePaused
	case isLaunched, run.AwaitingReport, isWorkflowRun:
		summary.State = core.StateRunning
	}
	return summary
}

// Runs converts runs to their API form, without workflow steps.
func (r *Reader) Runs(list []*core.Run) []types.Run {
	out := make([]types.Run, len(list))
	for n, run := range list {
		out[n] = r.basicRun(run)
	}
	return out
}

func (r *Reader) basicRun(run *core.Run) types.Run {
	tasks := append([]core.Attempt{}, r.View.Attempts(run)...)
	return types.Run{
		RunSummary:  r.RunSummary(run),
		Reason:      run.Reason,
		By:          run.By,
		ScheduledAt: run.ScheduledAt,
		Message:     run.Message,
		WaitsFor:    r.describeWait(run),
		Attempts:    run.Attempts + len(tasks) - len(run.Tasks),
		Tasks:       tasks,
	}
}

// Run returns the details of one run. It prefers the view's copy of the run, which may be newer than the argument. For
// a workflow, p selects a page of each step's elements.
func (r *Reader) Run(run *core.Run, p Page) types.Run {
	job, ok := r.View.Job(run.Job)
	if !ok {
		return r.basicRun(run)
	}
	if current, ok := job.Run(run.ID); ok {
		run = current
	}

	out := r.basicRun(run)
	if w := job.At(run.Version).Workflow; w != nil {
		out.Parameters = map[string]core.Value{}
		maps.Copy(out.Parameters, w.Parameters)
		maps.Copy(out.Parameters, run.Parameters)
		for n := range w.Steps {
			out.Steps = append(out.Steps, r.step(w, run, &w.Steps[n], p))
		}
	}
	return out
}

func (r *Reader) step(w *core.Workflow, run *core.Run, step *core.WorkflowStep, p Page) types.RunStep {
	s := r.View.Step(run, step.ID)
	out := types.RunStep{
		ID:        s.ID,
		After:     step.After,
		State:     s.State,
		WaitsFor:  r.describeStepWait(w, run, s),
		Message:   s.Message,
		StartedAt: s.StartedAt,
		EndedAt:   s.EndedAt,
		Total:     s.Total,
		Succeeded: s.Succeeded,
		Failed:    s.Failed,
		Outputs:   s.Outputs,
		Elements:  []types.RunElement{},
	}

	byResult := map[core.RunState][]*core.Run{}
	for element := range r.View.Elements(s) {
		byResult[element.Result] = append(byResult[element.Result], element)
	}
	failedFirst := slices.Concat(byResult[core.StateFailed], byResult[""], byResult[core.StateStopped], byResult[core.StateSucceeded])

	for _, element := range Paginate(failedFirst, p) {
		base := r.basicRun(element)
		out.Elements = append(out.Elements, types.RunElement{
			RunSummary: base.RunSummary,
			Index:      element.Element.Index,
			Item:       element.Element.Item,
			Message:    base.Message,
			WaitsFor:   base.WaitsFor,
			Outputs:    element.Element.Outputs,
			Tasks:      base.Tasks,
		})
	}
	return out
}
