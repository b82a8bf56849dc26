package ui

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

// jobEditor is the template data for the form that creates or edits a job. Only Metronome jobs get form fields; other
// jobs are edited as raw JSON. In the embedded editor, ID is the job's path.
type jobEditor struct {
	editor
	Job     *types.JobDetail // nil for a new job
	Summary string           // the effect of saving
	NextRun core.Timestamp   // the next time of the schedule; 0 if there is none or the job is paused
}

// jobTemplates holds the initial definition of a new job in each dialect.
var jobTemplates = map[core.Dialect]definition{
	core.Metronome: `{"id":"","run":{"cpus":0.1,"mem":128,"disk":0}}`,
	core.Workflows: `{"id":"","steps":[{"id":"first","run":{"cmd":"echo first","cpus":0.1,"mem":128}},` +
		`{"id":"second","after":["first"],"run":{"cmd":"echo second","cpus":0.1,"mem":128}}]}`,
}

// jobSections defines the form for a Metronome job.
var jobSections = []formSection{
	{"General", []field{
		textField("id", "Name", "/reports/daily"),
		{Name: "run.cmd", Label: "Command", Hint: "optional if an image is set", Lines: true,
			paths: errorPath("run.cmd"), read: stringReader("run.cmd"), write: textField("run.cmd", "", "").write},
		{Name: "image", Label: "Image", Hint: "optional, such as alpine:3.20",
			paths: []string{"/run/docker", "/run/ucr"},
			read:  func(d *definition) string { return d.Get(jobImagePath(d)).Str }, write: writeJobImage}}},
	{"Schedule", []field{scheduleField("cron", "Cron expression", "30 2 * * *, or empty to run only on demand"),
		scheduleField("timezone", "Time zone", "UTC, or a name such as Europe/Berlin")}},
	{"Resources", []field{numberField("run.cpus", "CPUs", ""), numberField("run.mem", "Memory", "MiB"),
		numberField("run.disk", "Disk", "MiB")}},
	{"Environment", []field{mapField("run.env", "Variables, one per line", "MODE=production"),
		mapField("labels", "Labels, one per line", "team=shop")}},
}

func jobImagePath(d *definition) string {
	if d.Get("run.ucr").Exists() {
		return "run.ucr.image.id"
	}
	return "run.docker.image"
}

func writeJobImage(d *definition, image string) error {
	d.Set(jobImagePath(d), nilIfEmpty(image))
	if len(d.Get("run.docker").Map()) == 0 {
		d.Set("run.docker", nil)
	}
	return nil
}

// scheduleField returns a form field for one setting of a job's schedule. If the user clears the cron expression, the
// schedule's other settings stay in the JSON. This is necessary because the field is briefly empty whenever the user
// replaces its text.
func scheduleField(name, label, hint string) field {
	path := "schedules.0." + name
	write := func(d *definition, text string) error {
		if !d.Get("schedules.0").Exists() {
			d.Set("schedules", json.RawMessage(`[{"id":"default","cron":""}]`))
		}
		d.Set(path, text)
		return nil
	}
	return field{Name: name, Label: label, Hint: hint, paths: []string{"/schedules(0)/" + name}, read: stringReader(path), write: write}
}

// serveCreateJob shows the form for a new job, or for a new workflow at new-job/workflow.
func (p *page) serveCreateJob(dialect string) error {
	start, ok := jobTemplates[cmp.Or(core.Dialect(dialect), core.Metronome)]
	switch {
	case !ok:
		return &core.Error{Kind: core.NotFound, Message: "Page not found."}
	case !p.MayBelow("create", core.Root):
		return &core.Error{Kind: core.Forbidden, Message: permissionMessage("create", nil, "a group")}
	}

	e := &jobEditor{editor: p.newEditor("", revision{Version: types.IfAbsent, Definition: start})}
	return p.serveJobEditor(e, "Create "+cmp.Or(dialect, "job"), func() error { return p.serveCreateJob(dialect) })
}

// serveEditJob shows the form for the job at edit-job/DIALECT/NAME.
func (p *page) serveEditJob(key string) error {
	job, current, err := p.loadJobRevision(key)
	if rejection, ok := errors.AsType[*core.Error](err); ok && rejection.Kind == core.NotFound && p.r.PostForm.Has("stamp") {
		// A form that is already open keeps the user's edits.
		deleted := core.JobKey(key)
		summary := types.JobSummary{ID: string(deleted.ID()), Dialect: deleted.Dialect(), Name: deleted.Name(), Path: deleted.Path()}
		job, current, err = &types.JobDetail{JobSummary: summary}, revision{Version: types.IfAbsent}, nil
	}
	if err != nil {
		return err
	}
	if !p.May("update", job.Path) {
		return &core.Error{Kind: core.Forbidden, Message: permissionMessage("update", nil, string(job.Key().ID()))}
	}

	e := &jobEditor{editor: p.newEditor(job.Path, current), Job: job}
	if e.Others != nil {
		var events []types.HistoryEvent
		for _, edit := range job.Edits {
			by := types.ChangeInfo{At: edit.At, By: edit.By.Name()}
			events = append(events, types.HistoryEvent{ChangeInfo: by, Text: edit.Text, Fields: edit.Fields})
		}
		e.listOtherChanges(events)
	}
	return p.serveJobEditor(e, "Edit "+job.ID, func() error { return p.serveEditJob(key) })
}

// loadJobRevision reads a job and its editable definition. It reads the version first, so that a change between the two requests
// fails the precondition.
func (p *page) loadJobRevision(key string) (*types.JobDetail, revision, error) {
	job, err := p.jobDetail(key)
	if err != nil {
		return nil, revision{}, err
	}

	var stored json.RawMessage
	if err := p.api.Get(p.r.Context(), jobfile.Path(job.Key()), &stored); err != nil {
		return nil, revision{}, err
	}

	current := revision{Version: types.Precondition(job.Version), Definition: jobfile.WithIDs(definition(stored))}
	current.Definition.Set("schedules.0.nextRunAt", nil)
	current.Definition.Set("schedule.nextRunAt", nil)
	if len(job.Edits) > 0 {
		current.ChangedAt = job.Edits[0].At
	}
	return job, current, nil
}

// jobDetail returns the job identified by key, including its latest run.
func (p *page) jobDetail(key string) (*types.JobDetail, error) {
	job := &types.JobDetail{}
	if strings.Count(key, "/") != 1 {
		return nil, &core.Error{Kind: core.NotFound, Message: "There is no job " + key + "."}
	}
	return job, p.get("/v2/jobs/"+key, job, "limit", "1")
}

// serveJobEditor shows the form. If the user has clicked Save, it saves the job. It calls startAgain if another change has overtaken
// that write.
func (p *page) serveJobEditor(e *jobEditor, title string, startAgain func() error) error {
	p.Section = "jobs"
	isSaving := p.r.PostForm.Has("save") || p.r.PostForm.Has("over")

	job, err := p.checkJobEditor(e)
	if err == nil && isSaving {
		err = p.checkConflicts(&e.editor)
	}

	objection := e.checkObjection(jobfile.Kind(job), job.Map(), p.r.PostForm)
	if err == nil && isSaving && objection != nil {
		e.Problem = &problem{Text: objection.Reason, Advice: objection.Remedy + ", or select Save anyway."}
	}

	if err != nil || !isSaving || objection != nil {
		auth.AuditRecordFrom(p.r.Context()).MarkDryRun()
	} else {
		err = p.saveJob(e, job, false)
		if err == nil {
			return p.redirect(escapePath("jobs/" + string(jobfile.Key(job))))
		}
		if p.shouldSaveAgain(err) {
			return startAgain()
		}
	}

	var failure *problem
	if err != nil {
		failure = p.newProblem(err)
	}
	e.showMistakes(jobfile.Kind(job), job.Map(), failure)
	if !isSaving && p.statusCode < http.StatusInternalServerError {
		p.statusCode = http.StatusOK // Validation errors are normal while the user is still typing.
	}
	return p.render("job_editor", title, e)
}

// checkJobEditor synchronizes the fields of the form with its JSON, and validates a submitted job. It returns the job
// to save, even if that job is invalid.
func (p *page) checkJobEditor(e *jobEditor) (definition, error) {
	job, syntaxErr := e.parse()
	var fieldsErr error
	hasFields := jobfile.Key(job).Dialect() == core.Metronome && (syntaxErr == nil || p.r.PostForm.Has("was.id"))
	if hasFields {
		fieldsErr = p.fillSections(&e.editor, jobSections, e.Base.Definition)
		job, syntaxErr = e.parse()
	}
	if syntaxErr != nil {
		return job, syntaxErr
	}
	if fieldsErr != nil {
		return job, fieldsErr
	}
	if p.r.Method != http.MethodPost {
		return job, nil
	}

	if e.Others != nil {
		if e.Others.IsDeleted {
			return job, deletedError(e.Job.Key().ID())
		}
		job = e.merge()
	}
	return job, p.saveJob(e, job, true)
}

// saveJob creates or replaces the job that the editor holds. If isDryRun is set, it only validates the job.
func (p *page) saveJob(e *jobEditor, job definition, isDryRun bool) error {
	key := jobfile.Key(job)
	if err := p.checkJobName(e, key); err != nil {
		return err
	}

	job = jobfile.Complete(job)
	if key.Dialect() == core.Metronome && !hasSchedule(job) {
		// An empty list removes the schedule. If the job has no schedule, omit the list, because sending it would
		// resume a paused job.
		job.Set("schedules", []any{})
		if e.Job == nil || e.Job.Schedule == "" {
			job.Set("schedules", nil)
		}
	}

	switch {
	case e.Job == nil:
		e.Summary = "Creates " + string(key.ID()) + "."
	case key.Dialect() == core.Chronos:
		e.Summary = "Replaces the definition of " + e.Job.ID + ". Waiting runs and retries use the new definition."
	default:
		e.Summary = "Replaces the definition of " + e.Job.ID + ". Active runs keep the previous definition."
	}

	if e.Job == nil || !e.Job.Paused {
		e.NextRun = findNextRun(job, p.Cluster.Now)
	}

	method, path := jobfile.SaveRequest(job, e.Job != nil)
	path += "?" + jobfile.PauseQuery(job)
	if isDryRun {
		return p.sendChange(method, path, job, &e.Plan, true)
	}
	return p.api.Do(p.withPrecondition(&e.editor), method, path, job, nil)
}

// findNextRun returns the next time of a Metronome job's schedule, or 0 if the job has no valid and enabled schedule.
func findNextRun(job definition, now core.Timestamp) core.Timestamp {
	s := job.Get("schedules.0")
	zone := cmp.Or(s.Get("timezone").Str, s.Get("timeZone").Str, "UTC")
	schedule := core.Schedule{Timing: core.Timing{Cron: s.Get("cron").Str, Zone: zone}}
	if s.Get("enabled").Raw == "false" || schedule.Compile() != nil {
		return 0
	}
	return schedule.Next(now)
}

// hasSchedule reports whether a Metronome job has a schedule whose cron expression the user has not cleared.
func hasSchedule(job definition) bool {
	cron := job.Get("schedules.0.cron")
	isCleared := cron.Exists() && cron.String() == ""
	return job.Get("schedules.0").Exists() && !isCleared
}

// checkJobName returns an error if key is not an acceptable name for the job in the editor.
func (p *page) checkJobName(e *jobEditor, key core.JobKey) error {
	path := "/id"
	if key.Dialect() == core.Chronos {
		path = "/name"
	}

	switch {
	case e.Job != nil && key != e.Job.Key():
		return core.NewValidationError(path, "the name and the format of a job cannot be changed; create another job instead")
	case e.Job != nil:
		return nil
	case key.Name() == "":
		return core.NewValidationError(path, "enter a name")
	case !p.May("create", key.Path()):
		return core.NewValidationError(path, permissionMessage("create", nil, string(key.ID())))
	}

	// The precondition of the write would reject an existing job too, but the user should know before saving.
	_, err := p.jobDetail(string(key))
	if err == nil {
		return core.NewValidationError(path, string(key.ID())+" already exists; choose another name")
	}
	rejection, ok := errors.AsType[*core.Error](err)
	if ok && (rejection.Kind == core.NotFound || rejection.Kind == core.Forbidden) {
		return nil
	}
	return err
}
