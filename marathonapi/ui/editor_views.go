package ui

import (
	"net/http"
	"strings"

	"stadion/core"
)

// This file reads the input of an editor, which shows either a form or the JSON. The browser submits these values:
//
//   - "view" names the view that the page has shown.
//   - "json" holds the edited text in the JSON view, and the origin of the form in the other view.
//   - "do" holds the command of the button that the user has clicked, such as "view:json" or "add:env".

var errInvalidFields = &core.Error{Kind: core.Invalid, Message: "Correct the highlighted fields."}

// isSaving reports whether the user has clicked the named button or "Use my values". Without JavaScript, the same request can also select
// another kind of app or paste an .env file. The user must review the resulting rows first, so isSaving then sets e.IsHeldBack and
// returns false.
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

// openForm creates a form for the editor's JSON. It does nothing if the JSON is invalid or the definition cannot be edited in a form.
func (e *editor) openForm() {
	origin := definition(e.JSON)
	if parts := e.layout(origin, e.ID == ""); parts != nil && checkJSON(e.JSON) == nil {
		e.Form = newForm(parts, origin)
		e.Form.finish(origin)
	}
}

// asksForKind reports whether the editor asks for the kind of app, which only the form of a new app does.
func (e *editor) asksForKind() bool {
	return e.ID == "" && e.Form != nil && e.Form.part(portsPart) != nil
}

// readEditor sets the editor's JSON to the user's edit, together with the changes that others have made in the meantime.
func (p *page) readEditor(e *editor) error {
	p.RefreshQuery = "?" // The script only looks for a new version, which needs no preview.
	isPosted := p.r.Method == http.MethodPost
	showsForm := p.Query.Get("view") != "json"
	if isPosted {
		showsForm = p.r.PostForm.Get("view") == "form"
	}
	if showsForm {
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

// prepareForm sets the kind of app and the focus in a form that the user has just opened.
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

// loadForm applies the submitted values to the form, and then handles the button that the user has clicked.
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

// switchView switches between the form and the JSON if the user has requested that. Invalid input cannot be converted, so the editor
// then stays in its current view.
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
