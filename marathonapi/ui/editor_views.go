package ui

import (
	"net/http"
	"strings"

	"stadion/core"
)

// This file connects the editors of apps and jobs with their two views. The submitted field "view" names the view that the user has seen.
// The field "json" has the user's text, or the origin of a form. The button "do" has a command such as "view:json" or "add:env".

var errInvalidFields = &core.Error{Kind: core.Invalid, Message: "Correct the highlighted fields."}

// isSaving reports whether the user has clicked the button with a name, or its counterpart for conflicts. Without JavaScript, a form can
// have input that has not been turned into rows yet. The user must see those rows first, so isSaving sets e.IsHeldBack instead.
func (p *page) isSaving(e *editor, button string) bool {
	posted := p.r.PostForm
	hasUnseenRows := posted.Get("kind") != posted.Get("shown-kind") || strings.TrimSpace(posted.Get("dotenv")) != ""
	isClicked := posted.Has(button) || posted.Has("over")

	e.IsHeldBack = isClicked && hasUnseenRows
	return isClicked && !hasUnseenRows
}

// needsPreview reports whether to validate the editor's definition. A new form shows no errors about the fields that the user has not
// reached yet, unless the user presses Enter or submits it.
func (p *page) needsPreview(e *editor, isSubmitted, isComplete bool) bool {
	if p.r.Method != http.MethodPost {
		return p.Query.Has("copy") || p.Query.Has("from")
	}
	return isComplete || isSubmitted || e.ID != "" || e.Form == nil || p.r.PostForm.Get("do") == "check"
}

// openForm shows the editor's JSON as a form, if it has one.
func (e *editor) openForm() {
	origin := definition(e.JSON)
	if parts := e.layout(origin, e.ID == ""); parts != nil && checkJSON(e.JSON) == nil {
		e.Form = newForm(parts, origin)
		e.Form.finish(origin)
	}
}

// asksForKind reports whether the editor has the form of a new app.
func (e *editor) asksForKind() bool {
	return e.ID == "" && e.Form != nil && e.Form.part(portsPart) != nil
}

// readEditor sets the editor's JSON to the user's edit, together with the changes that others have made in the meantime.
func (p *page) readEditor(e *editor) error {
	p.RefreshQuery = "?" // The script only looks for a new version, which needs no preview.
	isPosted := p.r.Method == http.MethodPost
	if isPosted && p.r.PostForm.Get("view") == "form" || !isPosted && p.Query.Get("view") != "json" {
		e.openForm()
	}

	if e.Form != nil {
		if isPosted {
			p.loadForm(e)
		} else {
			p.prepareForm(e)
		}

		if e.JSON = indentJSON(e.Form.apply().JSON()); len(e.Form.Errors()) > 0 {
			return errInvalidFields
		}
	}

	if err := checkJSON(e.JSON); err != nil {
		return err
	}
	if e.Others != nil && e.Others.IsDeleted {
		return errDeleted
	}
	e.adoptOtherChanges()
	return nil
}

// prepareForm completes a form that the user has just opened.
func (p *page) prepareForm(e *editor) {
	f := e.Form
	switch {
	case !e.asksForKind():
	case p.Query.Has("copy"):
		f.Kind = guessKind(f.Origin)
	default:
		f.changeKind(webKind)
	}

	if name := p.Query.Get("focus"); name != "" {
		f.focusOn(name)
	} else if e.ID == "" {
		f.focusOn("id")
	}
}

func (p *page) loadForm(e *editor) {
	f, posted := e.Form, p.r.PostForm
	f.load(posted)
	if e.asksForKind() {
		if f.Kind = findKind(posted.Get("shown-kind")).Name; posted.Has("kind") && posted.Get("kind") != f.Kind {
			f.changeKind(posted.Get("kind"))
		}
	}

	if posted.Has("dotenv") {
		f.Paste = new(p.postedValue("dotenv"))
		if !posted.Has("preview") {
			f.importVariables()
		}
	}
	f.edit(posted.Get("do"))
}

// switchView carries out the user's choice of a view. It keeps the present view if the other one would lose some input.
func (p *page) switchView(e *editor) {
	switch command := p.r.PostForm.Get("do"); {
	case command == "view:json" && e.Form != nil && len(e.Form.Errors()) == 0:
		e.Form = nil
	case command == "view:form" && e.Form == nil:
		if e.openForm(); e.asksForKind() {
			e.Form.Kind = guessKind(e.Form.Origin)
			e.Form.finish(e.Form.Origin)
		}
	}

	e.HasForm = e.layout(definition(e.JSON), e.ID == "") != nil
	if e.Form != nil && e.ID != "" {
		e.Form.markChanges(e.Base.Definition)
	}
}
