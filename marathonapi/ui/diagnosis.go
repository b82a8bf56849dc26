package ui

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// diagnosisPanel is the template data for the panel that appears at the top of a page when an app, pod or deployment is
// not running as desired.
type diagnosisPanel struct {
	*core.Diagnosis
	Status  core.Status
	Tone    core.Tone
	Lines   *logExcerpt
	Cause   *types.HistoryEvent
	Buttons []button
}

// button is a link or, if Post is set, a form that is submitted without confirmation.
type button struct {
	Label, URL string
	Post       bool
}

func (p *page) newDiagnosisPanel(id core.PathID, state core.Status, tone core.Tone, a *core.Diagnosis,
	cause *types.HistoryEvent) *diagnosisPanel {
	if a == nil {
		return nil
	}

	panel := &diagnosisPanel{Diagnosis: a, Status: state, Tone: tone}
	if !a.HasProblem {
		return panel
	}

	panel.Cause = cause
	if a.Task != "" {
		panel.Lines = p.readExcerpt(client.TaskRef{ID: string(a.Task)})
	}

	for _, advice := range a.Advice {
		if advice.Verb == core.AdviceShowLog && p.Query.Get("tab") == "logs" {
			continue
		}
		if b, mutates := p.adviceButton(advice); !mutates || p.May("update", id) {
			panel.Buttons = append(panel.Buttons, b)
		}
	}
	if promote := a.FindAdvice(core.AdvicePromote); promote != nil && p.May("update", id) {
		panel.Buttons = append(panel.Buttons, button{Label: "Set weight…", URL: p.DialogURL("weight", promote.Target)})
	}
	return panel
}

func (p *page) adviceButton(a core.Advice) (b button, mutates bool) {
	link := func(to string) button { return button{Label: a.Label, URL: "/ui/" + strings.TrimSuffix(to, "/")} }
	target := escapePath(a.Target)

	switch a.Verb {
	case core.AdviceShow:
		return link("apps" + target), false
	case core.AdviceShowHistory:
		return link("apps" + target + "?tab=history"), false
	case core.AdviceShowLog:
		return link("instances/" + target + "/log"), false
	case core.AdviceShowAgent:
		return link("agents/" + target), false
	case core.AdviceShowCluster:
		return link("cluster"), false
	case core.AdviceEdit:
		return link("edit" + target + "?focus=" + a.Value), true
	case core.AdviceRetry:
		return button{a.Label, p.DialogURL(string(a.Verb), a.Target), true}, true
	}
	return button{Label: a.Label + "…", URL: p.URLWith("ask", string(a.Verb), "id", a.Target, "value", a.Value)}, true
}

// DialogURL returns the URL that opens the confirmation dialog for an action on this page.
func (p *page) DialogURL(verb string, id any) string {
	return p.URLWith("ask", verb, "id", fmt.Sprint(id))
}
