package ui

import (
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// chartHeight is the height of a chart's SVG paths. Each step is one unit wide.
	chartHeight = 100
	// labelCharacterWidth is the width of a character in the label of a change, in percent of the narrowest chart's width.
	labelCharacterWidth = 3.2

	day = 24 * time.Hour
)

// chartPeriod is a choice for the parameter period.
type chartPeriod struct {
	Label, Value string
	length       time.Duration
	tickInterval time.Duration // a narrow chart has room for four clock times or dates, or for seven weekdays
}

var chartPeriods = []chartPeriod{
	{"15 min", "15m", 15 * time.Minute, 5 * time.Minute},
	{"1 h", "1h", time.Hour, 15 * time.Minute},
	{"6 h", "6h", 6 * time.Hour, 2 * time.Hour},
	{"24 h", "24h", day, 6 * time.Hour},
	{"7 days", "7d", 7 * day, day},
	{"30 days", "30d", 30 * day, 7 * day},
}

// chartPanel is the data of the template "charts".
type chartPanel struct {
	*types.Charts
	Problem string // why the charts could not be loaded; the fields below are then empty

	Periods []chartPeriod // empty if there is no choice
	Chosen  chartPeriod
	Plots   []chart // omits the quantities without data
	Ticks   []axisLabel
	Marks   []changeMark // newest first
}

// Title returns the heading of the charts.
func (c *chartPanel) Title() string {
	has := func(q types.Quantity) bool {
		return slices.ContainsFunc(c.Plots, func(p chart) bool { return p.Quantity == q })
	}
	switch {
	case has(types.QuantityRunning):
		return "Instances and deployments"
	case has(types.QuantityRequests) && has(types.QuantityMemory):
		return "Traffic and usage"
	case has(types.QuantityRequests):
		return "Traffic"
	}
	return "Usage"
}

// chart is the drawing of one quantity.
type chart struct {
	types.Chart
	Amount, Limit string // the parts of Current, such as "120 MiB" and "256 MiB"; Limit may be empty
	Peak          string // empty if it is zero or the current amount
	Tone          core.Tone

	// These fields are SVG paths. Reference shows the requested resources, and may be empty. Zero has the steps without errors
	// if the others are red.
	Line, Area, Reference, Zero string
	// Readouts holds the description of each step, separated by "|". The script shows the one under the pointer.
	Readouts string
}

// axisLabel is a string at a position of the time axis.
type axisLabel struct {
	X    string // percentage of the chart's width
	Text string
}

// changeMark is a vertical line at the time of a change.
type changeMark struct {
	types.ChartChange
	X      string // percentage of the chart's width
	Step   int
	Anchor string // the side of the label that lies at X: start, middle or end; empty if there is no room for the label
}

// loadCharts returns the charts of an app, pod or group in the period that the URL selects, or nil if there are none.
func (p *page) loadCharts(id core.PathID) *chartPanel {
	return p.loadChartsWithPeriod("id", string(id))
}

// loadClusterCharts returns the charts of the cluster's counts, or nil if the user may not see them.
func (p *page) loadClusterCharts() *chartPanel {
	if !p.May("system", "") {
		return nil
	}
	return p.loadChartsWithPeriod()
}

// loadInstanceCharts returns the usage of an instance in the last hour, or nil if there is none.
func (p *page) loadInstanceCharts(id core.InstanceID) *chartPanel {
	return p.loadChartPanel(nil, "instance", string(id))
}

func (p *page) loadChartsWithPeriod(params ...string) *chartPanel {
	for _, period := range chartPeriods {
		if period.Value == p.Query.Get("period") {
			params = append(params, "period", period.length.String())
		}
	}
	return p.loadChartPanel(chartPeriods, params...)
}

// loadChartPanel never fails, because the rest of a page matters more than its charts.
func (p *page) loadChartPanel(periods []chartPeriod, params ...string) *chartPanel {
	var data types.Charts
	if err := p.get("/v2/status/charts", &data, params...); err != nil {
		return &chartPanel{Problem: err.Error()}
	}

	// An app that is suspended now may have data in a longer period, so the choice of periods stays unless the app is new.
	mayHaveOlderData := data.Period() >= day || p.Query.Has("period")
	panel := newChartPanel(&data)
	if len(panel.Plots) == 0 && !mayHaveOlderData {
		return nil
	}

	panel.Periods = periods
	return panel
}

func newChartPanel(data *types.Charts) *chartPanel {
	panel := &chartPanel{Charts: data, Chosen: chartPeriods[0]}
	for _, period := range chartPeriods {
		if period.length == data.Period() {
			panel.Chosen = period
		}
	}

	for _, c := range data.Charts {
		if _, step := c.PeakWithLatest(); step >= 0 || c.Latest != nil {
			panel.Plots = append(panel.Plots, drawChart(c))
		}
	}

	if len(panel.Plots) > 0 {
		panel.Ticks, panel.Marks = panel.timeTicks(), panel.markChanges()
	}
	return panel
}

// Steps returns the number of steps in each chart. The panel must have a chart.
func (c *chartPanel) Steps() int { return len(c.Charts.Charts[0].Values) }

// TickSeconds returns the time between two labels of the time axis.
func (c *chartPanel) TickSeconds() int { return int(c.Chosen.tickInterval.Seconds()) }

// ErrorSentences describes when requests have failed.
func (c *chartPanel) ErrorSentences() (sentences []template.HTML) {
	if c.Errors == nil {
		return nil
	}

	// A sentence has no user-supplied text, but a share can be "<0.1%".
	for _, sentence := range c.Errors.Describe(func(t core.Timestamp) string { return string(clockTime(t)) }) {
		sentences = append(sentences, template.HTML(strings.ReplaceAll(sentence, "<0", "&lt;0")))
	}
	return sentences
}

// clockTime renders a time without seconds, which the script converts to the user's time zone.
func clockTime(t core.Timestamp) template.HTML {
	return template.HTML(`<time class="clock" datetime="` + t.String() + `">` + t.Time().Format("Mon 2 Jan 15:04") + ` UTC</time>`)
}

// percentOf returns the position of a time on the axis.
func (c *chartPanel) percentOf(t core.Timestamp) float64 {
	return 100 * float64(t-c.Start) / float64(c.TimeOf(c.Steps())-c.Start)
}

func formatPercent(x float64) string { return fmt.Sprintf("%.1f%%", x) }

// timeTicks returns the labels of the time axis in UTC. The script replaces them with those of the user's time zone.
func (c *chartPanel) timeTicks() (ticks []axisLabel) {
	interval, layout := c.Chosen.tickInterval, "15:04"
	if interval == day {
		layout = "Mon"
	} else if interval > day {
		layout = "2 Jan"
	}

	// A label at either edge would leave its card.
	const minPercent, maxPercent = 3, 97
	for t := core.NewTimestamp(c.Start.Time().Truncate(interval)); c.percentOf(t) <= maxPercent; t = t.Add(interval) {
		if c.percentOf(t) >= minPercent {
			ticks = append(ticks, axisLabel{formatPercent(c.percentOf(t)), t.Time().Format(layout)})
		}
	}
	return ticks
}

// markChanges returns the marks of the changes. A label is shown whole or not at all. Releases get room before scalings, and later
// changes before earlier ones.
func (c *chartPanel) markChanges() (marks []changeMark) {
	for _, change := range slices.Backward(c.Changes) {
		step := min(int(change.At.Sub(c.Start)/c.Step()), c.Steps()-1)
		marks = append(marks, changeMark{ChartChange: change, X: formatPercent(min(c.percentOf(change.At), 100)), Step: step})
	}

	var taken []labelSpan
	for _, isScaling := range []bool{false, true} {
		for n, mark := range marks {
			anchor, place := placeLabel(mark.Label, min(c.percentOf(mark.At), 100))
			if mark.IsScaling == isScaling && anchor != "" && !slices.ContainsFunc(taken, place.touches) {
				marks[n].Anchor = anchor
				taken = append(taken, place)
			}
		}
	}
	return marks
}

// labelSpan is the room that a label takes, in percent of a chart's width.
type labelSpan struct{ from, to float64 }

// touches reports whether two labels would be less than one character apart.
func (s labelSpan) touches(other labelSpan) bool {
	return s.from < other.to+labelCharacterWidth && other.from < s.to+labelCharacterWidth
}

// placeLabel returns the anchor with which a label at x stays within the chart, or "" if there is none.
func placeLabel(label string, x float64) (anchor string, place labelSpan) {
	width := labelCharacterWidth * float64(utf8.RuneCountInString(label))
	switch {
	case x-width/2 >= 0 && x+width/2 <= 100:
		return "middle", labelSpan{x - width/2, x + width/2}
	case x+width <= 100:
		return "start", labelSpan{x, x + width}
	case x-width >= 0:
		return "end", labelSpan{x - width, x}
	}
	return "", labelSpan{}
}

// drawChart draws one quantity. Steps without a value are left blank, so that they do not look like zero.
func drawChart(data types.Chart) chart {
	c, q := chart{Chart: data}, data.Quantity

	c.Amount, c.Limit, _ = strings.Cut(data.Current, " of ")

	peak, _ := data.PeakWithLatest()
	if text := q.Format(peak); text != q.Format(0) && text != c.Amount {
		c.Peak = text
	}

	requested, _ := (&types.Chart{Values: data.Requested}).Peak()
	top := axisTop(q, max(peak, requested))
	c.Line, c.Area = drawSteps(data.Values, top)
	c.Reference, _ = drawSteps(data.Requested, top)

	// Only the steps with errors are red, so that one burst does not color a whole week.
	if q == types.QuantityErrors && peak > 0 {
		positives, zeros := splitZeros(data.Values)
		c.Tone = core.ToneBroken
		c.Line, c.Area = drawSteps(positives, top)
		c.Zero, _ = drawSteps(zeros, top)
	}

	readouts := make([]string, len(data.Values))
	for step := range readouts {
		readouts[step] = data.DescribeStep(step)
	}
	c.Readouts = strings.Join(readouts, "|")
	return c
}

// splitZeros returns two series of the same length, one with the positive values and one with the zeros.
func splitZeros(values []*float64) (positives, zeros []*float64) {
	positives, zeros = slices.Clone(values), make([]*float64, len(values))
	for step, value := range values {
		if value != nil && *value == 0 {
			positives[step], zeros[step] = nil, value
		}
	}
	return positives, zeros
}

// drawSteps returns the SVG paths of a line through the middle of each step with a known value, and of the area below it.
func drawSteps(values []*float64, top float64) (line, area string) {
	var lines, areas strings.Builder
	for start := 0; start < len(values); start++ {
		if values[start] == nil {
			continue
		}

		var run strings.Builder
		fmt.Fprintf(&run, "M%d %.1f", start, chartHeight*(1-*values[start]/top))
		end := start + 1
		for ; end < len(values) && values[end] != nil; end++ {
			if *values[end] != *values[end-1] {
				fmt.Fprintf(&run, "H%d.5L%d.5 %.1f", end-1, end, chartHeight*(1-*values[end]/top))
			}
		}

		fmt.Fprintf(&lines, "%sH%d", &run, end)
		fmt.Fprintf(&areas, "%sH%dV%dH%dz", &run, end, chartHeight, start)
		start = end
	}
	return lines.String(), areas.String()
}

// axisTop returns the value at the top of a chart. Its minimum keeps the noise of an idle app from looking like a load.
func axisTop(q types.Quantity, peak float64) float64 {
	const headroom = 1.1
	switch q {
	case types.QuantityCPUs:
		return max(headroom*peak, 0.02)
	case types.QuantityRequests, types.QuantityErrors:
		return max(headroom*peak, 0.2)
	}
	return max(headroom*peak, 2)
}
