package handlers

import (
	"strings"

	"stadion/marathonapi/render"
)

var appEmbedValues = map[string]func(*render.Embeds){
	"tasks": func(e *render.Embeds) {
		e.Tasks = true
		e.Deployments = true
	},
	"failures": func(e *render.Embeds) {
		e.Tasks = true
		e.Failure = true
		e.Deployments = true
	},
	"counts":          func(e *render.Embeds) { e.Counts = true },
	"deployments":     func(e *render.Embeds) { e.Deployments = true },
	"readiness":       func(e *render.Embeds) { e.Readiness = true },
	"lastTaskFailure": func(e *render.Embeds) { e.Failure = true },
	"taskStats":       func(e *render.Embeds) { e.Stats = true },
	"serving":         func(e *render.Embeds) { e.Serving = true },
	"stopping":        func(e *render.Embeds) { e.Stopping = true },
}

var groupEmbedValues = map[string]func(*render.Embeds){
	"group.groups": func(e *render.Embeds) { e.Groups = true },
	"group.apps":   func(e *render.Embeds) { e.Apps = true },
	"group.pods":   func(e *render.Embeds) { e.Pods = true },
}

var embedPrefixes = []string{groupAppPrefix, "apps.", "app."}

const groupAppPrefix = "group.apps."

// parseEmbeds returns e plus the parts that the embed parameters of an app request select. A value may start with any
// prefix in embedPrefixes, or have no prefix. Unknown values are ignored, and comma-separated lists are not split.
func (r *request) parseEmbeds(e render.Embeds) render.Embeds {
	e.Translation = r.translation()
	for _, value := range r.QueryParams()["embed"] {
		for _, prefix := range embedPrefixes {
			if rest, ok := strings.CutPrefix(value, prefix); ok {
				value = rest
				break
			}
		}

		if set := appEmbedValues[value]; set != nil {
			set(&e)
		}
	}
	return e
}

// parseGroupEmbeds parses the embed parameters of a group request. Unlike parseEmbeds, it recognizes a value that
// applies to apps only if the value starts with groupAppPrefix.
func (r *request) parseGroupEmbeds() (e render.Embeds) {
	e.Translation = r.translation()
	for _, value := range r.QueryParams()["embed"] {
		set := groupEmbedValues[value]
		if rest, ok := strings.CutPrefix(value, groupAppPrefix); ok {
			set = appEmbedValues[rest]
		}
		if set != nil {
			set(&e)
		}
	}
	return e
}
