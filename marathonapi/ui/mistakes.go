package ui

import (
	"fmt"

	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions/editable"
)

// parse returns the definition in the editor, or an error unless its JSON is an object.
func (e *editor) parse() (definition, error) {
	if err := checkJSON(e.JSON); err != nil {
		return "", err
	}
	return editable.Parse([]byte(e.JSON))
}

// showMistakes adds warnings about the editor's JSON, which is a definition of the given kind. If problem is not nil,
// showMistakes also displays the problem and rewrites its details to be easier to understand.
func (e *editor) showMistakes(kind schema.Kind, definition map[string]any, problem *problem) {
	var location *schema.Location
	if definition != nil {
		if all := schema.Locate([]byte(e.JSON)); len(all) == 1 {
			location = all[0]
		}
	}

	mistakes := schema.FindMistakes(kind, definition, location)
	for _, w := range mistakes.Warnings {
		e.Warnings = append(e.Warnings, fmt.Sprintf("Line %d: %s", w.Line, w.Message))
	}
	for _, w := range e.Plan.Warnings {
		if !w.IsExisting {
			e.Warnings = append(e.Warnings, w.String())
		}
	}

	if problem == nil {
		return
	}
	details := problem.Details
	// The errors are explained twice. The messages under the form fields have no line numbers, and those in the footer
	// do.
	if len(details) > 0 {
		problem.Details = schema.FindMistakes(kind, definition, nil).Explain(details)
	}
	e.attachFieldErrors(problem)
	if len(details) > 0 {
		problem.Details = mistakes.Explain(details)
	}
}

// showAppMistakes calls showMistakes for the editor of apps and pods. The error may be nil.
func (p *page) showAppMistakes(e *editor, err error) {
	d, _ := e.parse() // err includes any syntax error
	definition := d.Map()
	kind := schema.App
	if schema.KindOf(definition) == schema.Pod {
		kind = schema.Pod
	}

	var failure *problem
	if err != nil {
		failure = p.newProblem(err)
	}
	e.showMistakes(kind, definition, failure)
}
