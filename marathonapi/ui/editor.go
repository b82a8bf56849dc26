package ui

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// editor is the template data for the form that creates or edits a definition. The form shows both individual fields
// and the whole JSON, and the JSON is the source of truth.
//
// On each request, the server writes the fields that the user has changed into the JSON, and fills all other fields
// from the JSON. The fields and the JSON therefore agree in every response. The page's script sends such requests while
// the user types.
type editor struct {
	ID       core.PathID // empty for a new app
	Base     revision    // the revision on which the edit is based
	Current  revision    // the revision that this request has read
	Canaries string      // number of canaries for this deployment; empty for none
	JSON     string
	Sections []section // empty for a pod
	Plan     types.Plan
	Problem  *problem
	Warnings []string      // likely mistakes that do not prevent saving
	Others   *otherChanges // nil unless Current differs from Base

	// SeriousMistakes names the fields that prevent a deployment. IsForced is set if the user has accepted exactly these fields.
	SeriousMistakes string
	IsForced        bool

	// ConfirmText is set if the change destroys the data in a terminating claim. The user must type it to deploy.
	ConfirmText, Typed string
}

type section struct {
	Title, Summary    string
	Collapsible, Open bool
	Inputs            []*input
}

// maxDefinitionBytes is the maximum size in bytes of the JSON or of any field in the form. It is twice the API's limit,
// to leave room for indentation.
const maxDefinitionBytes = 1 << 20

func blankDefinition(id string) definition {
	d := definition(`{"id":"","instances":1,"cpus":0.1,"mem":128}`)
	d.Set("id", id)
	return d
}

// serveCreate shows the form for a new app. The form starts blank or as a copy of another app.
func (p *page) serveCreate(string) error {
	if !p.MayBelow("create", core.Root) {
		return &core.Error{Kind: core.Forbidden, Message: permissionMessage("create", nil, "a group")}
	}

	group := strings.TrimSuffix(cmp.Or(p.Query.Get("group"), string(p.actor.VisibleRoot())), "/") + "/"
	d := blankDefinition(group)
	if from := p.Query.Get("copy"); from != "" && p.r.Method != http.MethodPost {
		original, err := p.loadDetail(from)
		if err != nil {
			return err
		}
		d = copyDefinition(original)
	}

	e := p.newEditor("", revision{Version: types.IfAbsent, Definition: d})
	return p.serveEditor(&e, "Create app", func() error { return p.serveCreate("") })
}

func (p *page) loadDetail(id string) (d types.StatusDetail, err error) {
	if err := p.get("/v2/status/apps/"+id, &d); err != nil {
		return d, err
	}
	if d.Definition == nil {
		return d, noSpecError(d.ID)
	}
	return d, nil
}

func (p *page) serveEdit(rest string) error {
	var d types.StatusDetail
	if err := p.get("/v2/status/apps/"+rest, &d); err != nil {
		return err
	}

	current := revision{Version: types.IfVersion(d.Stamp), Definition: definition(d.Definition), ChangedAt: d.Stamp}
	if d.Kind == types.KindNone || d.Kind == types.KindGroup {
		current.Version = types.IfAbsent
		if !p.r.PostForm.Has("stamp") { // A form that is already open keeps the user's edits.
			return noSpecError(d.ID)
		}
	}
	if !p.May("update", d.ID) {
		return &core.Error{Kind: core.Forbidden, Message: permissionMessage("update", nil, string(d.ID))}
	}

	e := p.newEditor(d.ID, current)
	if e.Others != nil {
		// The server compares two versions for each event, so request only the events that the user has missed.
		var history types.History
		err := p.get("/v2/status/history"+string(d.ID), &history, "since", e.Base.ChangedAt.String())
		if err != nil && !e.Others.IsDeleted {
			return err
		}
		e.listOtherChanges(slices.DeleteFunc(history.Events, func(event types.HistoryEvent) bool { return event.Stamp == 0 }))
	}
	return p.serveEditor(&e, "Edit "+string(d.ID), func() error { return p.serveEdit(rest) })
}

func noSpecError(id core.PathID) error {
	return &core.Error{Kind: core.NotFound, Message: "There is no app or pod " + string(id) + "."}
}

// serveEditor shows the form. If the user has clicked Deploy, it deploys the definition. It calls startAgain if another change has
// overtaken that deployment.
func (p *page) serveEditor(e *editor, title string, startAgain func() error) error {
	p.Section = "apps"
	form := p.r.PostForm
	e.Canaries, e.Typed = strings.TrimSpace(form.Get("canary")), form.Get("typed")

	err := p.checkEditor(e)
	isSubmitted := form.Has("deploy") || form.Has("over")
	if err == nil && isSubmitted {
		err = p.checkConflicts(e)
	}
	deploy := err == nil && isSubmitted

	kind, edited := e.parseAppOrPod()
	if objection := e.checkObjection(kind, edited, form); deploy && objection != nil {
		deploy = false
		e.Problem = &problem{Text: objection.Reason, Advice: objection.Remedy + ", or select Deploy anyway."}
	}

	if deploy && e.ConfirmText != "" && strings.TrimSpace(e.Typed) != e.ConfirmText {
		deploy = false
		e.Problem = &problem{Text: e.Plan.Summary, Advice: "Nothing was changed. Type " + e.ConfirmText + " to confirm."}
	}

	if deploy && p.acceptedConflicts(e.Plan.Conflicts) {
		var id core.PathID
		id, err = p.deploy(e, false)
		if err == nil {
			return p.redirect("apps" + string(id))
		}
		if p.shouldSaveAgain(err) {
			return startAgain()
		}
	} else {
		auth.AuditRecordFrom(p.r.Context()).MarkDryRun()
		if deploy {
			e.Problem = &problem{Text: "Another deployment is in progress.", Advice: "Deploy again to cancel it."}
		}
	}

	p.showAppMistakes(e, err)
	if !isSubmitted && p.statusCode < http.StatusInternalServerError {
		p.statusCode = http.StatusOK // Validation errors are normal while the user is still typing.
	}
	return p.render("editor", title, e)
}

// checkEditor synchronizes the fields of the form with its JSON. It previews a definition that was submitted or copied.
func (p *page) checkEditor(e *editor) error {
	if err := p.syncForm(e, e.Base.Definition); err != nil {
		return err
	}
	if e.Others != nil && e.Others.IsDeleted {
		return deletedError(e.ID)
	}
	if p.r.Method != http.MethodPost && !p.Query.Has("copy") {
		return nil
	}
	_, err := p.deploy(e, true)
	return err
}

func (p *page) postedValue(name string) string {
	return strings.ReplaceAll(p.r.PostForm.Get(name), "\r\n", "\n")
}

// syncForm calls fillSections with the form fields of an app. It does nothing for a pod, which is edited only as JSON.
func (p *page) syncForm(e *editor, stored definition) error {
	if d := definition(e.JSON); d.Get("containers").Exists() && checkJSON(e.JSON) == nil {
		return nil
	}

	// The contents are numbered like the files in the submitted JSON, so they must be written before that list changes.
	posted := p.writeFileContents(e)
	err := p.fillSections(e, sections, stored)
	e.addFileContents(posted)
	return err
}

// fillSections writes the form fields that the user has changed into the JSON, and fills the other form fields from the
// JSON.
func (p *page) fillSections(e *editor, sections []formSection, stored definition) error {
	var inputs []*input
	for n, s := range sections {
		rendered := section{Title: s.title, Collapsible: n > 1}
		for _, f := range s.fields {
			rendered.Inputs = append(rendered.Inputs, p.postedInput(f))
		}
		inputs = append(inputs, rendered.Inputs...)
		e.Sections = append(e.Sections, rendered)
	}

	err := e.syncInputs(inputs, stored)
	for n := range e.Sections {
		s := &e.Sections[n]
		var values []string
		for _, in := range s.Inputs {
			// The port of a new image is only a guess, which the user has to see.
			isGuessedPort := e.ID == "" && in.Name == "ports" && in.Text == strconv.Itoa(defaultImagePort)
			s.Open = s.Open || in.Error != "" || in.Name == p.Query.Get("focus") || isGuessedPort
			values = append(values, in.summaryValues()...)
		}
		s.Summary = format.Truncate(format.List(values, 3), 80)
	}
	return err
}

func checkJSON(text string) error {
	if len(text) > maxDefinitionBytes {
		return &core.Error{Kind: core.Invalid, Message: "The JSON exceeds the maximum size of a definition."}
	}

	err := json.Unmarshal([]byte(text), &map[string]json.RawMessage{})
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line := 1 + strings.Count(text[:syntax.Offset], "\n")
		return &core.Error{Kind: core.Invalid, Message: fmt.Sprintf("Invalid JSON on line %d: %v.", line, err)}
	}
	if err != nil || strings.TrimSpace(text) == "null" {
		return &core.Error{Kind: core.Invalid, Message: "The JSON must be a single object."}
	}
	return nil
}

// deploy submits the definition, or previews it if dryRun is set. It returns the definition's ID.
func (p *page) deploy(e *editor, dryRun bool) (core.PathID, error) {
	id, _ := core.ParsePath(definition(e.JSON).Get("id").Str, core.Root) // the API reports an invalid ID
	idError := func(text string) error { return core.Violations{{Path: "/id", Errors: []string{text}}}.Err("") }
	isNew := e.ID == ""
	isValidID := id != "" && id != core.Root

	var existing types.StatusDetail
	switch {
	case !isNew && id != e.ID:
		return id, idError("the ID cannot be changed; use \"Copy as a new app\" in the app's menu instead")
	case isNew && p.get("/v2/status/apps"+string(id), &existing) == nil && existing.Apps > 0:
		return id, idError(string(id) + " already exists; choose another ID")
	case isNew && isValidID && !p.May("create", id):
		return id, idError(permissionMessage("create", nil, string(id)))
	}

	change := types.Change{Verb: "deploy", Definitions: []json.RawMessage{e.merge().JSON()}}
	path := "/v2/changes?embed=warnings"
	if e.Canaries != "" && e.Canaries != "0" {
		path += "&canary=" + url.QueryEscape(e.Canaries)
	}
	if !dryRun {
		force := e.Plan.NeedsForce() || e.ConfirmText != ""
		return id, p.api.Do(p.withPrecondition(e), "POST", path+"&force="+strconv.FormatBool(force), change, nil)
	}

	err := p.sendChange("POST", path, change, &e.Plan, true)
	if err == nil && e.Plan.Destroys > 0 || p.previewPastClaim(err, path+"&force=true", change, &e.Plan) {
		e.ConfirmText = id.Name()
		return id, nil
	}
	return id, err
}

// attachFieldErrors shows each validation error from the API under its field, in addition to the form's footer.
func (e *editor) attachFieldErrors(problem *problem) {
	e.Problem = problem
	if len(problem.Details) > 0 {
		problem.Text = "The definition is not valid."
	}

	for _, detail := range problem.Details {
		matchesPath := func(path string) bool { return strings.HasPrefix(detail.Path, path) }
		for n, s := range e.Sections {
			for _, in := range s.Inputs {
				if slices.ContainsFunc(in.paths, matchesPath) {
					in.Error = format.Sentence(strings.Join(detail.Errors, "; "))
					e.Sections[n].Open = true
				}
			}
		}
	}
}
