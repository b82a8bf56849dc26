package ui

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

// parse returns the definition in the editor, or an error unless its JSON is an object.
func (e *editor) parse() (definition, error) {
	if err := checkJSON(e.JSON); err != nil {
		return "", err
	}
	return editable.Parse([]byte(e.JSON))
}

// findMistakes checks the definition in the editor. It also reads the source text, which has the line numbers and any repeated fields.
func (e *editor) findMistakes(kind schema.Kind, definition map[string]any) *schema.Mistakes {
	var location *schema.Location
	if definition != nil {
		if all := schema.Locate([]byte(e.JSON)); len(all) == 1 {
			location = all[0]
		}
	}
	return schema.FindMistakes(kind, definition, location)
}

// showMistakes adds warnings about the editor's JSON, which is a definition of the given kind. If problem is not nil,
// showMistakes also displays the problem and rewrites its details to be easier to understand.
func (e *editor) showMistakes(kind schema.Kind, definition map[string]any, problem *problem) {
	// The JSON of a form with errors is unfinished, and its mistakes would only repeat those errors.
	if len(e.FieldErrors()) > 0 {
		e.Problem, e.SeriousMistakes = problem, ""
		return
	}

	mistakes := e.findMistakes(kind, definition)
	for _, w := range mistakes.Warnings {
		if e.Form == nil {
			w.Message = fmt.Sprintf("Line %d: %s", w.Line, w.Message)
		}
		e.Warnings = append(e.Warnings, w.Message)
	}
	for _, w := range e.Plan.Warnings {
		if !w.IsExisting {
			e.Warnings = append(e.Warnings, w.String())
		}
	}

	if problem == nil {
		return
	}
	e.Problem = problem
	if len(problem.Details) == 0 {
		return
	}

	problem.Text = "The definition is not valid."
	if e.Form == nil {
		problem.Details = mistakes.Explain(problem.Details)
		return
	}

	// A form has no line numbers, so it shows each error at its field. The problem keeps only the errors that belong to no field.
	explained := schema.FindMistakes(kind, definition, nil).Explain(problem.Details)
	problem.Details = slices.DeleteFunc(explained, func(detail core.Detail) bool {
		return e.Form.attachError(detail.Path, strings.Join(detail.Errors, "; "))
	})
}

// checkObjection offers to accept the serious mistakes in a definition of the given kind. It returns the objection unless the
// submitted form accepts exactly these mistakes.
func (e *editor) checkObjection(kind schema.Kind, definition map[string]any, form url.Values) *types.Objection {
	objection := types.FindObjection(e.Plan.Warnings, e.findMistakes(kind, definition).MisspelledFields)
	if objection == nil {
		return nil
	}

	e.SeriousMistakes = strings.Join(objection.Fields, " ")
	e.IsForced = form.Get("anyway") == e.SeriousMistakes
	if e.IsForced {
		return nil
	}
	return objection
}

// parseAppOrPod returns the kind and the fields of the definition in the editor of apps and pods. Invalid JSON has no fields.
func (e *editor) parseAppOrPod() (schema.Kind, map[string]any) {
	d, _ := e.parse() // checkEditor reports any syntax error.
	definition := d.Map()
	if schema.KindOf(definition) == schema.Pod {
		return schema.Pod, definition
	}
	return schema.App, definition
}

// showAppMistakes calls showMistakes for the editor of apps and pods. The error may be nil.
func (p *page) showAppMistakes(e *editor, err error) {
	kind, definition := e.parseAppOrPod()

	var failure *problem
	if err != nil {
		failure = p.newProblem(err)
		p.adviseRollback(failure, &e.Plan)
	}
	e.showMistakes(kind, definition, failure)
}
