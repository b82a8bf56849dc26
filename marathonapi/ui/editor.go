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
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// editor is the template data for the page that creates or edits a definition. It shows either a form or the JSON. The page's script
// submits it for a preview while the user types.
type editor struct {
	ID      core.PathID // empty for a new app
	Base    revision    // the revision on which the edit is based
	Current revision    // the revision that this request has read

	JSON    string // the edited definition
	Form    *form  // nil while the page shows the JSON
	HasForm bool   // the user can switch to a form
	layout  func(origin definition, isNew bool) []*part

	Canaries      string // number of canaries for this deployment; empty for none
	Plan          types.Plan
	Fields        []types.Field // the fields that the edit changes
	Emblem        string        // the name of the app's icon
	URL           string        // at which a gateway serves the app now; may be empty
	StableVersion string        // the version that a failed release is rolled back to; may be empty
	Problem       *problem
	Warnings      []string      // likely mistakes that do not prevent saving
	Others        *otherChanges // nil unless the definition has changed since the editor was opened
	IsHeldBack    bool          // the user has tried to save, but must review new rows first

	// SeriousMistakes names the fields that prevent a deployment. IsForced is set if the user has accepted exactly these fields.
	SeriousMistakes string
	IsForced        bool

	// ConfirmText is set if the change destroys the data in a terminating claim. The user must type it to deploy.
	ConfirmText, Typed string
}

// maxDefinitionBytes is the maximum size in bytes of the JSON. It is twice the API's limit, to leave room for indentation.
const maxDefinitionBytes = 1 << 20

func blankDefinition(id string) definition {
	d := definition(`{"id":"","instances":1,"cpus":0.1,"mem":128,"portDefinitions":[]}`)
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

	e := p.newEditor("", revision{Version: types.IfAbsent, Definition: d}, appParts)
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

	e := p.newEditor(d.ID, current, appParts)
	e.Emblem, e.URL = cmp.Or(string(d.Workload), workerKind), d.WebURL()
	if d.Stable != nil {
		e.StableVersion = versionNumber(d.Stable.Version)
	}
	if from := p.Query.Get("from"); from != "" && p.r.Method != http.MethodPost {
		var earlier types.StatusDetail
		if err := p.get("/v2/status/apps/"+rest, &earlier, "version", from); err != nil {
			return err
		}
		e.JSON = indentJSON(withCountOf(current.Definition, definition(earlier.Definition)).JSON())
	}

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

// withCountOf returns an earlier definition with the current number of instances, so that a retry undoes no later scaling.
func withCountOf(current, earlier definition) definition {
	for _, path := range []string{"instances", "scaling.instances"} {
		if current.Has(path) {
			earlier.Set(path, current.Get(path).Int())
		}
	}
	return earlier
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

	isSubmitted := p.isSaving(e, "deploy")
	err := p.checkEditor(e, isSubmitted)
	if len(e.Plan.Differences) > 0 {
		e.Fields = e.Plan.Differences[0].Fields
	}
	if err == nil && isSubmitted {
		err = cmp.Or(p.checkConflicts(e), p.checkRepetition(e))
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

	p.switchView(e)
	p.showAppMistakes(e, err)
	if !isSubmitted && p.statusCode < http.StatusInternalServerError {
		p.statusCode = http.StatusOK // Validation errors are normal while the user is still typing.
	}
	return p.render("editor", title, e)
}

// checkEditor reads the form or the JSON, and previews the definition once there is something to preview.
func (p *page) checkEditor(e *editor, isSubmitted bool) error {
	if err := p.readEditor(e); err != nil {
		return err
	}

	d := definition(e.JSON)
	isComplete := !strings.HasSuffix(d.Get("id").Str, "/") && (d.Has("cmd") || d.Has("args") || d.Has("container.docker"))
	if !p.needsPreview(e, isSubmitted, isComplete) {
		return nil
	}

	_, err := p.deploy(e, true)
	if e.addRole(err) {
		_, err = p.deploy(e, true)
	}
	return err
}

// addRole gives a new app with volumes the role of its top-level group if the server has rejected the default role. It reports whether
// it has done so. Only the server knows whether its default role suits volumes.
func (e *editor) addRole(previewErr error) bool {
	rejection, isKnown := errors.AsType[*core.Error](previewErr)
	if !isKnown || !slices.ContainsFunc(rejection.Details, func(detail core.Detail) bool { return detail.Path == "/role" }) {
		return false
	}

	d := definition(e.JSON)
	group := topLevelGroup(d.ID(core.Root))
	if e.ID != "" || e.Form == nil || group == "" || !hasPersistentVolume(d) || cmp.Or(d.Get("role").Str, "*") != "*" {
		return false
	}

	d.Set("role", group)
	e.JSON = indentJSON(d.JSON())
	return true
}

func (p *page) postedValue(name string) string {
	return strings.ReplaceAll(p.r.PostForm.Get(name), "\r\n", "\n")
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
	case isNew && !isValidID && e.Form != nil:
		return id, idError("enter an ID such as /shop/web, with only lowercase letters, digits, hyphens and dots")
	case !isNew && id != e.ID:
		return id, idError("the ID cannot be changed; use \"Copy as a new app\" in the app's menu instead")
	case isNew && p.get("/v2/status/apps"+string(id), &existing) == nil && existing.Apps > 0:
		return id, idError(string(id) + " already exists; choose another ID")
	case isNew && isValidID && !p.May("create", id):
		return id, idError(permissionMessage("create", nil, string(id)))
	}

	change := types.Change{Verb: "deploy", Definitions: []json.RawMessage{json.RawMessage(e.JSON)}}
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
