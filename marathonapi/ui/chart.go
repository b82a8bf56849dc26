package ui

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
)

// chartHeight is the height of a chart's SVG paths. Each minute is one unit wide.
const chartHeight = 100

// chart shows one quantity during the last hour, with one step per minute.
type chart struct {
	Name    string
	Current string // the latest value
	Peak    string // empty if there are no samples
	Minutes int    // length of the time axis

	ValueTicks []string // evenly spaced labels, from top to bottom
	TimeTicks  []string // evenly spaced labels, from left to right

	// These fields are SVG paths. Reference is empty if the chart has no reference line.
	Line, Area, Reference string
	Tooltips              []tooltip

	Tone  core.Tone // selects the color; empty for the default
	Marks []releaseMark
}

// tooltip is the text that appears while the pointer is over one minute of a chart.
type tooltip struct {
	X    int
	Text string
}

// point is the value of a quantity during one minute.
type point struct {
	minutesAgo int // 0 is the current minute
	value      float64
}

func minutesSince(at, now core.Timestamp) int { return max(0, int(now.Sub(at)/time.Minute)) }

// scale formats the values of a chart and chooses the top of its axis.
type scale struct {
	format func(float64) string
	// top returns a round number of at least value. Half of the result is also a round number.
	top func(value float64) float64
}

var (
	cpuScale    = scale{formatCores, func(v float64) float64 { return roundUpDecimal(max(v, 0.02)) }}
	countScale  = scale{format.Number, func(v float64) float64 { return roundUpDecimal(max(v, 2)) }}
	memoryScale = scale{formatMemory, func(v float64) float64 { return math.Exp2(math.Ceil(math.Log2(max(v, 2)))) }}
)

// roundUpDecimal returns the smallest product of 2, 4, 6, 8 or 10 and a power of ten that is at least v. The value v
// must be positive.
func roundUpDecimal(v float64) float64 {
	const tolerance = 1e-9 // for the rounding errors of the division
	magnitude := math.Pow(10, math.Ceil(math.Log10(v)-tolerance)-1)
	return 2 * math.Ceil(v/magnitude/2-tolerance) * magnitude
}

// newChart draws points, which must be ordered oldest first, with at most one point per minute. Minutes without a point
// are left blank, so that they do not look like zero. If reference is positive, the chart has a line at that value.
func newChart(name string, points []point, reference float64, s scale) chart {
	return newChartOver(axisMinutes(points), name, points, reference, s)
}

// axisMinutes returns the length of a time axis that has room for the points. A short history would be a sliver on an axis of
// one hour.
func axisMinutes(points []point) int {
	minutes := 15
	for len(points) > 0 && points[0].minutesAgo >= minutes && minutes < 60 {
		minutes *= 2
	}
	return minutes
}

// includeInPeak raises the peak to the latest value, which can exceed the average of its minute.
func (c *chart) includeInPeak(latest float64, points []point, s scale) {
	if !slices.ContainsFunc(points, func(p point) bool { return p.value > latest }) {
		c.Peak = s.format(latest)
	}
}

// newChartOver is like newChart for a time axis of the given length.
func newChartOver(minutes int, name string, points []point, reference float64, s scale) chart {
	c := chart{Name: name, Minutes: minutes}
	peak := 0.0
	for _, p := range points {
		peak = max(peak, p.value)
		c.Peak = s.format(peak)
	}

	top := s.top(max(peak, reference))
	y := func(value float64) float64 { return chartHeight * (1 - value/top) }
	c.ValueTicks = []string{s.format(top), s.format(top / 2), "0"}
	for n := 3; n > 0; n-- {
		c.TimeTicks = append(c.TimeTicks, fmt.Sprintf("−%d min", c.Minutes*n/3))
	}
	c.TimeTicks = append(c.TimeTicks, "now")

	if reference > 0 {
		c.Reference = fmt.Sprintf("M0 %.1fH%d", y(reference), c.Minutes)
	}

	var line, area strings.Builder
	for n, p := range points {
		x := c.Minutes - 1 - p.minutesAgo
		if x < 0 {
			continue
		}

		if line.Len() > 0 && points[n-1].minutesAgo == p.minutesAgo+1 {
			fmt.Fprintf(&line, "V%.1fh1", y(p.value))
		} else {
			fmt.Fprintf(&line, "M%d %.1fh1", x, y(p.value))
		}
		fmt.Fprintf(&area, "M%d %.1fh1V%dh-1z", x, y(p.value), chartHeight)

		when := "this minute"
		if p.minutesAgo > 0 {
			when = fmt.Sprintf("%d min ago", p.minutesAgo)
		}
		c.Tooltips = append(c.Tooltips, tooltip{x, s.format(p.value) + ", " + when})
	}

	c.Line = line.String()
	c.Area = area.String()
	return c
}
