package ui

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

// This file provides the contents of the side panel, which previews the result of an edit.

const (
	maxPanelChanges     = 12
	maxPanelValueLength = 60 // in characters
)

// panelFact is a value with a label. If it has a Tone, the panel shows it as a status with that color.
type panelFact struct{ Name, Text, Tone string }

// fieldChange is a changed field, under its name in the JSON.
type fieldChange struct {
	Name string
	transition
}

// App returns the plan's entry for the edited app or pod, or nil if there is none.
func (e *editor) App() *plannedApp {
	id := cmp.Or(e.ID, definition(e.JSON).ID("/"))
	if n := slices.IndexFunc(e.Plan.Apps, func(a types.PlannedApp) bool { return a.ID == id }); n >= 0 && e.Problem == nil {
		return &plannedApp{PlannedApp: e.Plan.Apps[n]}
	}
	return nil
}

// address is a URL, a host name or a VIP.
type address struct{ Scheme, Rest string }

// Address returns the future URL or VIP. Without a gateway, only the host name is known.
func (e *editor) Address() address {
	host, _, _ := strings.Cut(definition(e.JSON).Get("labels."+hostLabel(0)).Str, ",")
	text := cmp.Or(e.Plan.Address, host)
	if scheme, rest, hasScheme := strings.Cut(text, "://"); hasScheme {
		return address{scheme + "://", rest}
	}
	return address{Rest: text}
}

// IsAddressInternal reports whether Address is a VIP.
func (e *editor) IsAddressInternal() bool { return e.Plan.Address != "" && !isWebURL(e.Plan.Address) }

// NewAppFacts describes what a new app or pod needs.
func (e *editor) NewAppFacts() (facts []panelFact) {
	d := definition(e.JSON)
	count := 1.0
	if d.Has("instances") {
		count = d.Get("instances").Num
	}
	if app := e.App(); app != nil {
		count = float64(app.Instances)
	}

	add := func(name, text, tone string) { facts = append(facts, panelFact{name, text, tone}) }
	add("Instances", "0 → "+format.Number(count), "")
	if d.Has("cpus") && d.Has("mem") {
		add("Total", format.Count(count*d.Get("cpus").Num, "CPU")+", "+format.Size(count*d.Get("mem").Num), "")
	}
	for _, size := range d.List(volumesPath + ".#.persistent.size") {
		add("Volume", format.Size(size.Num), "")
	}

	// The form sets the role and the gateway group automatically, so the panel shows them. A group also publishes the service ports.
	if role := d.Get("role").Str; role != "" && role != "*" {
		add("Role", role, "")
	}
	if group := d.Get(groupPath).Str; group != "" {
		add("Gateway group", group, "")
	}

	isPlacement := func(w types.Warning) bool { return w.Kind == types.WarningPlacement }
	if slices.ContainsFunc(e.Plan.Warnings, isPlacement) {
		add("Room on the agents", "Not enough", "wait")
	} else if e.App() != nil && len(e.Plan.Unchecked) == 0 && count > 0 {
		add("Room on the agents", "Enough", "ok")
	}
	if hasPersistentVolume(d) && count == 1 {
		add("Later releases", "Down during the change", "wait")
	}
	return facts
}

// ReleaseFacts describes the availability of an existing app or pod during its change, and the result of a failure.
func (e *editor) ReleaseFacts() []panelFact {
	app := e.App()
	if app == nil {
		return nil
	}

	available := panelFact{"Available", app.DescribeMinimum(), "ok"}
	if app.IsDown {
		available.Tone = "bad"
	} else if app.Minimum == 0 {
		available.Tone = "off"
	}

	switch app.OnFailure {
	case types.RollsBack:
		return []panelFact{available, {Name: "If it fails", Text: strings.TrimSuffix("Rolls back to "+e.StableVersion, " to ")}}
	case types.Halts:
		return []panelFact{available, {Name: "If it fails", Text: "Halts the release"}}
	}
	return []panelFact{available}
}

// Consequences returns the sentences of the plan that the panel's numbers do not imply.
func (e *editor) Consequences() []string {
	switch {
	case e.App() == nil && e.Problem == nil:
		return nil
	case e.Canaries != "" && e.Plan.Movement != "":
		return append([]string{e.Plan.Movement}, e.Plan.Cautions...)
	}
	return slices.DeleteFunc(slices.Clone(e.Plan.Cautions), func(sentence string) bool { return sentence == types.NoChanges })
}

// FieldErrors returns the errors that the form shows at its fields.
func (e *editor) FieldErrors() []formError {
	if e.Form == nil {
		return nil
	}
	return e.Form.Errors()
}

// Verb returns the label of the button that saves the definition.
func (*editor) Verb() string { return "Deploy" }

// Changes returns the first changed fields.
func (e *editor) Changes() (changes []fieldChange) {
	for _, f := range e.Fields[:min(len(e.Fields), maxPanelChanges)] {
		t := transition{f.From, f.To}
		if strings.HasSuffix(f.Name, "image") {
			t = shortenImages(f.From, f.To)
		}

		switch {
		case f.Lines != nil, f.From == f.To:
			t = transition{To: "changed"}
		case f.To == "":
			t.To = "removed"
		}
		t.From, t.To = format.Truncate(t.From, maxPanelValueLength), format.Truncate(t.To, maxPanelValueLength)
		changes = append(changes, fieldChange{f.Name, t})
	}
	return changes
}

// shortenImages returns two images without their repository if they differ only in their tags.
func shortenImages(from, to string) transition {
	repository := from[:strings.LastIndex(from, ":")+1]
	tag, isSame := strings.CutPrefix(to, repository)
	if !isSame || tag == "" || strings.Contains(from[len(repository):]+tag, "/") {
		return transition{from, to}
	}
	return transition{from[len(repository):], tag}
}
