package ui

import (
	"fmt"
	"html/template"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const appColors = 10 // number of classes app0, app1, ... in the style sheet

// span is a part of a horizontal bar. Its position and width are percentages of the bar.
type span struct{ X, Width float64 }

// Position returns the attributes x and width of an SVG element.
func (s span) Position() template.HTMLAttr {
	return template.HTMLAttr(fmt.Sprintf(`x="%.2f%%" width="%.2f%%"`, s.X, s.Width))
}

// newSpan returns the span between two amounts, cut off at the ends of a bar that represents total.
func newSpan(from, to, total float64) span {
	if total <= 0 {
		return span{}
	}
	toPercent := func(amount float64) float64 { return min(100, max(0, 100*amount/total)) }
	return span{toPercent(from), toPercent(max(from, to)) - toPercent(from)}
}

// resourceBar shows how one resource of an agent is divided among apps.
type resourceBar struct {
	Name, Total, Free string
	Used              span // also covers the workloads that Apps omits
	Apps              appSpans
	Measured          string // empty if the usage is unknown
	MeasuredSpan      span
}

type appSpan struct {
	Span  span
	Color int // see appColors
	Title string
}

type appSpans []appSpan

// Rectangles returns the spans as SVG elements. A page has about 2,000 of them, for which a template would need 10 ms.
func (spans appSpans) Rectangles() template.HTML {
	var b strings.Builder
	for _, s := range spans {
		title := template.HTMLEscapeString(s.Title)
		fmt.Fprintf(&b, `<rect class="app%d" %s height="100%%"><title>%s</title></rect>`, s.Color, s.Span.Position(), title)
	}
	return template.HTML(b.String())
}

// resourceBars returns a bar for each resource that an agent has.
func resourceBars(a types.Agent, colors map[core.PathID]int) []resourceBar {
	newBar := func(name string, amountOf func(types.Resources) float64, describe func(float64) string) resourceBar {
		total := amountOf(a.Total)
		bar := resourceBar{Name: name, Total: describe(total), Free: describe(amountOf(a.Free)), Used: newSpan(0, amountOf(a.Used), total)}
		start := 0.0
		for _, app := range a.Apps {
			amount := amountOf(app.Used)
			title := string(app.ID) + ": " + describe(amount)
			bar.Apps = append(bar.Apps, appSpan{Span: newSpan(start, start+amount, total), Color: colors[app.ID], Title: title})
			start += amount
		}
		return bar
	}

	cpus := newBar("CPUs", func(r types.Resources) float64 { return r.CPUs }, format.Number)
	memory := newBar("Memory", func(r types.Resources) float64 { return r.Mem }, format.Size)
	if a.Measured != nil {
		cpus.Measured = types.QuantityCPUs.Format(a.Measured.CPUs)
		cpus.MeasuredSpan = newSpan(0, a.Measured.CPUs, a.Total.CPUs)
		memory.Measured = types.QuantityMemory.Format(a.Measured.Mem)
		memory.MeasuredSpan = newSpan(0, a.Measured.Mem, a.Total.Mem)
	}

	if a.Total.GPUs == 0 {
		return []resourceBar{cpus, memory}
	}
	return []resourceBar{cpus, memory, newBar("GPUs", func(r types.Resources) float64 { return r.GPUs }, format.Number)}
}

// assignColors gives each app one color for all agents. Colors repeat only if there are more than appColors apps.
func assignColors(agents []types.Agent) map[core.PathID]int {
	var ids []core.PathID
	for _, agent := range agents {
		for _, app := range agent.Apps {
			ids = append(ids, app.ID)
		}
	}

	slices.Sort(ids)
	colors := map[core.PathID]int{}
	for n, id := range slices.Compact(ids) {
		colors[id] = n % appColors
	}
	return colors
}
