package cli

import (
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/cmd/stadion/polling"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/status/charts"
	"stadion/marathonapi/types"
)

const (
	// briefChartWait is how long "stadion show" waits for Prometheus unless the user has asked for a period.
	briefChartWait = 2 * time.Second
	// trendWidth is the maximum number of characters in the drawing of a chart.
	trendWidth = 24
)

var trendLevels = []rune("▁▂▃▄▅▆▇█")

// parseChartPeriod returns the period that a value of --since selects, or 0 if the value is empty.
func parseChartPeriod(since string, now core.Timestamp) (time.Duration, error) {
	start, err := parseSince(since, now)
	if err != nil || start == 0 {
		return 0, err
	}

	period := now.Sub(start)
	if period < time.Minute || period > charts.MaxPeriod {
		return 0, exitErrorf(exitUsage, "--since must name a time between 1 minute and 30 days ago.")
	}
	return period, nil
}

// fetchCharts returns the charts of an app, pod or group. A period of 0 lets the server choose.
func (c *invocation) fetchCharts(id core.PathID, period time.Duration) (*types.Charts, error) {
	query, maxWait := url.Values{"id": {string(id)}}, briefChartWait
	if period != 0 {
		query.Set("period", period.String())
		maxWait += charts.LoadTimeout
	}

	for start := time.Now(); ; {
		data, err := getAs[types.Charts](c.backend, "/v2/status/charts", query)
		if err != nil || !data.IsLoading || time.Since(start) >= maxWait {
			return data, err
		}
		if err := c.sleep(polling.Interval); err != nil {
			return nil, err
		}
	}
}

// printCharts summarizes the charts that the web UI shows for an app, pod or group.
func (c *invocation) printCharts(id core.PathID, period time.Duration) error {
	data, err := c.fetchCharts(id, period)
	switch {
	case err != nil && period != 0:
		return err
	case err != nil: // The rest of the output matters more than figures that the user has not asked for.
		c.log.PrintLine("Cannot load the figures over time: %v", err)
		return nil
	case data.Since == 0 && period == 0 && data.Note == "":
		return nil
	}

	c.out.PrintLine("")
	c.out.PrintLine("%s", describeChartPeriod(data))
	if data.Note != "" {
		c.out.PrintLine("%s", data.Note)
	}
	c.out.PrintTable(chartTable(data))

	if data.Errors != nil {
		for _, sentence := range data.Errors.Describe(formatMinute) {
			c.out.PrintLine("%s", sentence)
		}
		c.printChangesBeforeErrors(data)
	}
	if period == 0 {
		c.suggest("Choose another period: %s", c.commandf("show %s --since 7d", id))
	}
	return nil
}

// formatMinute formats a time in the local time zone. It has the weekday, because users remember that better than the date.
func formatMinute(t core.Timestamp) string { return t.Time().Local().Format("Mon 2 Jan 15:04") }

func describeChartPeriod(data *types.Charts) string {
	if data.Since == 0 {
		return "There is no data since " + formatMinute(data.Start) + "."
	}

	text := "Data since " + formatMinute(data.Since) + data.Since.Time().Local().Format(" MST")
	if data.Apps > 0 {
		text += " for " + format.Count(data.Apps, "app")
		if data.IsPartial {
			text += " that you may view"
		}
	}

	return text + ", averaged over " + format.Count(data.Step().Minutes(), "minute") + "."
}

// chartTable returns one row for each chart that has a value.
func chartTable(data *types.Charts) *terminal.Table {
	t := &terminal.Table{Header: "FIGURE FIRST NOW PEAK AT TREND"}
	firstStep := max(0, int(data.Since.Sub(data.Start)/data.Step()))
	for _, chart := range data.Charts {
		first := slices.IndexFunc(chart.Values, func(v *float64) bool { return v != nil })
		if first < 0 {
			continue
		}

		// The trend of an idle app must not magnify its noise.
		peak, peakStep := chart.PeakWithLatest()
		peakAt, top := "-", math.Inf(1)
		if chart.Quantity.Format(peak) != chart.Quantity.Format(0) {
			peakAt, top = formatMinute(max(data.TimeOf(peakStep), data.Since)), peak
		}

		trend := drawTrend(chart.Values[min(firstStep, first):], top)
		t.AddRow(chart.Quantity.Title(), chart.DescribeStep(first), chart.Current, chart.Quantity.Format(peak), peakAt, trend)
	}
	return t
}

// drawTrend draws values from 0 to top as a row of bars. Each bar shows the highest of its values, so that a burst stays visible.
// A dot stands for unknown values, and only 0 gets the lowest bar.
func drawTrend(values []*float64, top float64) string {
	var bars strings.Builder
	width := min(len(values), trendWidth)
	for n := range width {
		part := types.Chart{Values: values[n*len(values)/width : (n+1)*len(values)/width]}
		value, step := part.Peak()
		if step < 0 {
			bars.WriteRune('·')
			continue
		}

		level := math.Ceil(value / top * float64(len(trendLevels)-1))
		bars.WriteRune(trendLevels[int(level)])
	}
	return bars.String()
}

// printChangesBeforeErrors prints the changes in the step in which the latest errors began, and in the step before it.
func (c *invocation) printChangesBeforeErrors(data *types.Charts) {
	episode := data.Errors.Latest[len(data.Errors.Latest)-1]
	if episode.BeganAfter == 0 {
		return
	}

	changes := slices.DeleteFunc(slices.Clone(data.Changes), func(change types.ChartChange) bool {
		return change.At < episode.BeganAfter.Add(-data.Step()) || change.At > episode.BeganBy
	})
	if len(changes) > 0 {
		c.out.PrintLine("Changes around the start of the latest errors:")
	}
	for _, change := range changes {
		c.out.PrintLine("  %s  %s", formatMinute(change.At), joinWords(change.By, change.Text))
	}

	// The cause may be among the omitted changes.
	if data.OmittedChanges > 0 {
		c.out.PrintLine(`The charts omit %s of this period. "%s" lists them.`, format.Count(data.OmittedChanges, "change"),
			c.commandf("history"))
	}
}
