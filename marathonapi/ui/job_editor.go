package ui

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/types"
)

// jobEditor is the template data for the form that creates or edits a job. Only Metronome jobs get form fields; other
// jobs are edited as raw JSON. In the embedded editor, ID is the job's path.
type jobEditor struct {
	editor
	Job         *types.JobDetail // nil for a new job
	NewID       core.PathID      // of a new job that is ready to be saved
	Consequence string           // for the runs that have already begun; may be empty
	NextRun     core.Timestamp   // the next time of the schedule; 0 if there is none or the job is paused
}

// Verb returns the label of the button that saves the job.
func (*jobEditor) Verb() string { return "Save" }

// Trigger says when a job without a NextRun starts.
func (e *jobEditor) Trigger() string {
	job := definition(e.JSON)
	switch {
	case e.Job != nil && e.Job.Paused, job.Get("schedules.0.enabled").Raw == "false":
		return "Paused"
	case len(job.List("dependencies"))+len(job.List("parents")) > 0:
		return "After other jobs"
	case hasSchedule(job), job.Has("schedule"):
		return "On schedule"
	}
	return "On demand"
}

// jobTemplates holds the initial definition of a new job in each dialect.
var jobTemplates = map[core.Dialect]definition{
	core.Metronome: `{"id":"","run":{"cpus":0.1,"mem":128,"disk":0}}`,
	core.Workflows: `{"id":"","steps":[{"id":"first","run":{"cmd":"echo first","cpus":0.1,"mem":128}},` +
		`{"id":"second","after":["first"],"run":{"cmd":"echo second","cpus":0.1,"mem":128}}]}`,
}

// jobParts returns the form of a Metronome job, or nil for any other job.
func jobParts(origin definition, isNew bool) []*part {
	if jobfile.Key(origin).Dialect() != core.Metronome {
		return nil
	}

	image := field{
		column: column{name: "image", Label: "Image", Hint: "optional, such as alpine:3.20", Width: 6, IsCode: true, path: "/run/docker"},
		read:   func(d definition) string { return d.Get(jobImagePath(d)).Str },
		write:  writeJobImage,
	}

	return []*part{
		fieldsPart(part{Name: "general", IsStacked: true},
			textField("id", column{Label: "Name", Hint: "/reports/daily", Width: 6, IsCode: true, IsHidden: !isNew}),
			textField("run.cmd", column{Label: "Command", Hint: "optional with an image", Width: 6, IsCode: true, hasLines: true}), image),
		fieldsPart(part{Name: "schedule", Title: "Schedule"},
			scheduleField(column{name: "cron", Label: "Cron expression", Hint: "30 2 * * *, or empty for none", IsCode: true}),
			scheduleField(column{name: "timezone", Label: "Time zone", Hint: "UTC"})),
		fieldsPart(part{Name: "size", Title: "Size"}, numberField("run.cpus", "CPUs", "", 2), numberField("run.mem", "Memory", "MiB", 2),
			numberField("run.disk", "Disk", "MiB", 2)),
		dependenciesPart(),
		variablesPart("run.env"),
		secretsPart("run.volumes", "run.env", "run.secrets"),
		labelsPart(nil),
	}
}

func dependenciesPart() *part {
	p := part{Name: "dependencies", Title: "Runs after", Noun: "dependency",
		columns: []column{{name: "id", Label: "Job", Hint: "/reports/extract", Width: 6, IsCode: true}}}
	texts := func(m member) []string { return []string{m.value.Get("id").Str} }
	return listPart(p, collection{path: "dependencies"}, texts, func(m *member, r *row) {
		r.Cells[0].require("Enter the name of a job.")
		m.value.Set("id", r.Cells[0].value())
	})
}

func jobImagePath(d definition) string {
	if d.Get("run.ucr").Exists() {
		return "run.ucr.image.id"
	}
	return "run.docker.image"
}

func writeJobImage(d *definition, c *cell) {
	d.Set(jobImagePath(*d), nilIfEmpty(c.value()))
	if len(d.Get("run.docker").Map()) == 0 {
		d.Set("run.docker", nil)
	}
}

// scheduleField returns the field for one setting of a job's schedule. An empty cron expression removes the schedule when the job is saved.
func scheduleField(c column) field {
	path := "schedules.0." + c.name
	c.Width, c.path = 3, "/schedules(0)/"+c.name

	f := textField(path, c)
	f.write = func(d *definition, c *cell) {
		if !d.Has("schedules.0") {
			d.Set("schedules", json.RawMessage(`[{"id":"default","cron":""}]`))
		}
		if c.name == "timezone" {
			d.Set(path, spellTimeZone(cmp.Or(c.value(), "UTC")))
		} else {
			d.Set(path, c.value())
		}
	}
	return f
}

var lettersPattern = regexp.MustCompile(`[a-z]+`)

// spellTimeZone corrects the capitals in the name of a time zone, as in "europe/berlin". It returns an unknown name unchanged.
func spellTimeZone(name string) string {
	capitalized := lettersPattern.ReplaceAllStringFunc(strings.ToLower(name), func(word string) string {
		return strings.ToUpper(word[:1]) + word[1:]
	})

	for _, spelling := range []string{name, capitalized, strings.ToUpper(name)} {
		if _, err := time.LoadLocation(spelling); err == nil {
			return spelling
		}
	}
	return name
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

	e := &jobEditor{editor: p.newEditor("", revision{Version: types.IfAbsent, Definition: start}, jobParts)}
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

	e := &jobEditor{editor: p.newEditor(job.Path, current, jobParts), Job: job}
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
	isSaving := p.isSaving(&e.editor, "save")

	job, err := p.checkJobEditor(e, isSaving)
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
	p.switchView(&e.editor)
	e.showMistakes(jobfile.Kind(job), job.Map(), failure)
	if !isSaving && p.statusCode < http.StatusInternalServerError {
		p.statusCode = http.StatusOK // Validation errors are normal while the user is still typing.
	}
	return p.render("job_editor", title, e)
}

// checkJobEditor reads the form or the JSON, and validates a submitted job. It returns the job to save, even if that job is invalid.
func (p *page) checkJobEditor(e *jobEditor, isSaving bool) (definition, error) {
	err := p.readEditor(&e.editor)
	job, syntaxErr := e.parse()
	if err = cmp.Or(err, syntaxErr); err != nil {
		return job, err
	}

	if e.Job == nil || !e.Job.Paused {
		e.NextRun = findNextRun(job, p.Cluster.Now)
	}

	isComplete := job.Get("id").Str != "" && (job.Has("run.cmd") || job.Has("run.docker"))
	if !p.needsPreview(&e.editor, isSaving, isComplete) {
		return job, nil
	}

	if e.Job != nil {
		for _, f := range specdiff.DiffFields(e.Current.Definition.JSON(), job.JSON()) {
			f.From, f.To = specdiff.DisplayValue(p.Secret, f.Name, f.From), specdiff.DisplayValue(p.Secret, f.Name, f.To)
			e.Fields = append(e.Fields, f)
		}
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
		e.NewID = key.ID()
	case key.Dialect() == core.Chronos:
		e.Consequence = "Waiting runs and retries use the new definition."
	case e.Job.Active > 0:
		e.Consequence = "Active runs keep the previous definition."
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
	case key.Dialect() != core.Chronos && !metronome.ID(key.Name()).Matches():
		return core.NewValidationError(path, "enter a name such as /reports/daily, with only lowercase letters, digits and hyphens")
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
