package ui

import (
	"fmt"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// labelCharacterWidth is the width of a character in the label of a release, in percent of the narrowest chart's width.
const labelCharacterWidth = 3.2

var (
	rateScale    = scale{formatRate, func(v float64) float64 { return roundUpDecimal(max(v, 1)) }}
	latencyScale = scale{formatLatency, func(v float64) float64 { return roundUpDecimal(max(v, 2)) }}
)

func formatRate(perSecond float64) string { return formatRounded(perSecond) + "/s" }

func formatLatency(ms float64) string { return formatRounded(ms) + " ms" }

// formatRounded formats a number with one decimal place if it is below 10, and with none otherwise.
func formatRounded(x float64) string {
	if x >= 10 {
		return format.Number(math.Round(x))
	}
	return format.Number(math.Round(10*x) / 10)
}

// releaseMark is a vertical line at the time of a release.
type releaseMark struct {
	X     string // percentage of the chart's width
	Label string // empty if a later release is too close
}

// newTrafficCharts returns the charts of an app's requests, errors and latency, or nil if it has had no requests.
func newTrafficCharts(d *types.StatusDetail, now core.Timestamp) []chart {
	if d.TrafficHistory == nil {
		return nil
	}

	var requests, errors, latencies []point
	for _, s := range d.TrafficHistory.Samples {
		minutesAgo := minutesSince(s.At, now)
		requests = append(requests, point{minutesAgo, s.RequestsPerSecond})
		errors = append(errors, point{minutesAgo, s.ErrorsPerSecond})
		if s.RequestsPerSecond > 0 {
			latencies = append(latencies, point{minutesAgo, s.MeanLatencyMs})
		}
	}

	var current types.VersionTraffic
	for _, v := range d.Traffic {
		current.Add(v)
	}

	// All charts begin at the same minute, so that their time axes are equal.
	minutes := axisMinutes(requests)
	draw := func(name string, points []point, latest float64, s scale) chart {
		c := newChartOver(minutes, name, points, 0, s)
		c.Current = s.format(latest)
		c.includeInPeak(latest, points, s)
		c.Marks = markReleases(d.TrafficHistory.Releases, minutes, now)
		return c
	}

	errorChart := draw("Errors", errors, current.ErrorsPerSecond, rateScale)
	if current.ErrorsPerSecond > 0 || slices.ContainsFunc(errors, func(p point) bool { return p.value > 0 }) {
		errorChart.Tone = core.ToneBroken
	}

	latencyChart := draw("Mean latency", latencies, current.MeanLatencyMs, latencyScale)
	if current.RequestsPerSecond == 0 {
		latencyChart.Current = "no requests"
	}
	return []chart{draw("Requests", requests, current.RequestsPerSecond, rateScale), errorChart, latencyChart}
}

// markReleases returns the marks of the releases that lie on a time axis, which ends with the current minute.
func markReleases(releases []types.VersionRef, minutes int, now core.Timestamp) (marks []releaseMark) {
	end := now.Time().Truncate(time.Minute).Add(time.Minute)
	lastLabelStart := math.Inf(1)
	for _, release := range slices.Backward(releases) {
		x := 100 * (1 - end.Sub(release.Stamp.Time()).Minutes()/float64(minutes))
		if x < 0 || x > 100 {
			continue
		}

		mark := releaseMark{X: fmt.Sprintf("%.1f%%", x)}
		label := format.Truncate(release.Version, 8)
		halfWidth := labelCharacterWidth * float64(utf8.RuneCountInString(label)+1) / 2 // Labels are centered, one character apart.
		if x+halfWidth <= lastLabelStart {
			mark.Label = label
			lastLabelStart = x - halfWidth
		}
		marks = append(marks, mark)
	}
	return marks
}
