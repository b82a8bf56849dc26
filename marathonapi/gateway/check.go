package gateway

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
	"stadion/marathonapi/gateway/traefik"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// Report is the result of stadion gateway check.
type Report struct {
	Apps     int               `json:"apps"` // the number of apps and pods that were checked
	Problems []routing.Problem `json:"problems"`
	// UncheckedTraefikApps is the number of apps whose Traefik labels were not read, because --traefik is not set.
	UncheckedTraefikApps int `json:"uncheckedTraefikApps,omitempty"`
}

// StateOf converts a normalized app or pod definition to an AppState without tasks.
func StateOf(spec core.RunSpec) *routing.AppState {
	if pod, isPod := spec.(*core.Pod); isPod {
		return routing.NewPodState(&types.PodStatus{ID: pod.ID, Spec: pod}, nil)
	}
	return routing.NewAppState(&types.App{App: *spec.(*core.App)}, nil)
}

// Check returns the problems that a gateway would report for the given apps. If options.Groups is empty, each
// HAPROXY_GROUP is checked as if it had its own gateway, because apps in different groups do not compete for hosts and
// ports. If provider is not nil, the report also includes the labels that Traefik does not support.
//
// If several entries of apps have the same ID, they are alternative definitions of one app. The first definition is
// checked together with the other apps, and each later definition is checked in isolation.
func Check(apps []*routing.AppState, options routing.Options, provider *traefik.Config) Report {
	var unique []*routing.AppState
	problems := []routing.Problem{}
	isSeen := make(map[core.PathID]bool)
	for _, app := range apps {
		if isSeen[app.ID] {
			problems = append(problems, findProblems([]*routing.AppState{app}, options, provider)...)
		} else {
			unique = append(unique, app)
			isSeen[app.ID] = true
		}
	}
	problems = append(problems, findProblems(unique, options, provider)...)

	report := Report{Apps: len(apps), Problems: routing.SortProblems(problems)}
	for _, app := range apps {
		if !options.Traefik && routing.HasTraefikLabels(app.Labels) {
			report.UncheckedTraefikApps++
		}
	}
	return report
}

func findProblems(apps []*routing.AppState, options routing.Options, provider *traefik.Config) []routing.Problem {
	gateways := map[string][]string{"": options.Groups}
	if len(options.Groups) == 0 {
		for _, app := range apps {
			for _, group := range discovery.RoutingGroups(app.Labels) {
				gateways[group] = []string{group}
			}
		}
	}

	var problems []routing.Problem
	for _, groups := range gateways {
		options.Groups = groups
		builder := routing.NewBuilder(options)
		for _, app := range apps {
			builder.SetApp(app)
		}

		table := builder.Build()
		problems = append(problems, table.Problems...)
		if provider != nil {
			_, untranslated := traefik.Translate(table, *provider)
			problems = append(problems, untranslated...)
		}
	}
	return problems
}

// HasProblems reports whether the report contains anything other than notes.
func (r Report) HasProblems() bool {
	return slices.ContainsFunc(r.Problems, func(p routing.Problem) bool { return !p.IsNote })
}

// WriteJSON writes the report as one JSON object.
func (r Report) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(r)
}

// WriteText writes the problems grouped by app, followed by a summary.
func (r Report) WriteText(w io.Writer) error {
	var text []byte
	count := 0
	for n, p := range r.Problems {
		if n == 0 || p.App != r.Problems[n-1].App {
			text = fmt.Appendf(text, "%s\n", p.App)
		}

		prefix := ""
		if p.Label != "" {
			prefix = fmt.Sprintf("%+q", p.Label) // The name of a label can contain control characters.
			prefix = prefix[1:len(prefix)-1] + ": "
		}
		if p.IsNote {
			prefix += "Note: "
		} else {
			count++
		}

		text = fmt.Appendf(text, "  %s%s\n", prefix, p.Message)
	}

	if r.UncheckedTraefikApps > 0 {
		text = fmt.Appendf(text, "The Traefik labels of %s were not checked. Add --traefik to this command and to the gateway.\n",
			format.Count(r.UncheckedTraefikApps, "app"))
	}

	found := "no problems"
	if count > 0 {
		found = format.Count(count, "problem")
	}
	_, err := w.Write(fmt.Appendf(text, "Checked %s and found %s.\n", format.Count(r.Apps, "app"), found))
	return err
}
