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
	Tone    core.Tone
	Lines   *logExcerpt
	Cause   *types.HistoryEvent
	Buttons []button

	id core.PathID // the app or pod
}

// HasEvidence reports whether the panel has a log, agents or a change to show below its sentences.
func (d *diagnosisPanel) HasEvidence() bool {
	return d.Lines != nil || len(d.Funnel) > 0 || len(d.Nearest) > 0 || d.Cause != nil
}

// button is a link or, if Post is set, a form that is submitted without confirmation.
type button struct {
	Label, URL string
	Post       bool
	IsMain     bool // it is the primary suggestion
	IsQuiet    bool // it has no frame
	verb       core.AdviceVerb
}

func (p *page) newDiagnosisPanel(id core.PathID, tone core.Tone, a *core.Diagnosis, cause *types.HistoryEvent) *diagnosisPanel {
	if a == nil {
		return nil
	}

	panel := &diagnosisPanel{Diagnosis: a, Tone: tone, id: id}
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
			b.verb, b.IsMain = advice.Verb, len(panel.Buttons) == 0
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
		return button{Label: a.Label, URL: p.DialogURL(string(a.Verb), a.Target), Post: true}, true
	case core.AdviceRollback:
		a.Label = versionNumber(a.Label)
	}
	return button{Label: a.Label + "…", URL: p.URLWith("ask", string(a.Verb), "id", a.Target, "value", a.Value)}, true
}

// DialogURL returns the URL that opens the confirmation dialog for an action on this page.
func (p *page) DialogURL(verb string, id any) string {
	return p.URLWith("ask", verb, "id", fmt.Sprint(id))
}
