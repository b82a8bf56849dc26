package ui

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// A chart has a reference line at the requested amount, and leaves gaps instead of drawing unknown usage as zero.
func TestChartOfUsage(t *testing.T) {
	c := drawChart(types.Chart{
		Quantity:  types.QuantityMemory,
		Values:    []*float64{new(0.0), nil, new(256.0), new(256.0), new(512.0)},
		Requested: []*float64{new(512.0), nil, new(1024.0), new(1024.0), new(1024.0)},
		Latest:    new(600.0),
	})

	got := []string{c.Peak, c.Line, c.Reference, c.Readouts}
	want := []string{"600 MiB", "M0 100.0H1M2 77.3H3.5L4.5 54.5H5", "M0 54.5H1M2 9.1H5",
		"0 MiB of 512 MiB||256 MiB of 1 GiB|256 MiB of 1 GiB|512 MiB of 1 GiB"}
	if !slices.Equal(got, want) {
		t.Errorf("drawChart() = %q, want %q", got, want)
	}
}

func TestErrorChartIsRedOnlyWithErrors(t *testing.T) {
	for errors, want := range map[float64]core.Tone{0: "", 0.5: core.ToneBroken} {
		if got := drawChart(types.Chart{Quantity: types.QuantityErrors, Latest: &errors}).Tone; got != want {
			t.Errorf("the chart of %v errors per second has the tone %q, want %q", errors, got, want)
		}
	}

	c := drawChart(types.Chart{Quantity: types.QuantityErrors, Values: []*float64{new(0.0), new(2.0), nil, new(0.0)}})
	if c.Line != "M1 9.1H2" || c.Zero != "M0 100.0H1M3 100.0H4" {
		t.Errorf("the red line is %s and the other one %s, want only the second step in red", c.Line, c.Zero)
	}
}

func TestAxisAndMarks(t *testing.T) {
	start := core.NewTimestamp(time.Date(2026, 1, 1, 12, 6, 0, 0, time.UTC))
	data := &types.Charts{PeriodSeconds: 3600, Start: start, StepSeconds: 60, Charts: []types.Chart{{Values: make([]*float64, 60)}}}
	data.Charts[0].Latest = new(0.0)
	add := func(minute int, label string, isScaling bool) {
		at := types.ChangeInfo{At: start.Add(time.Duration(minute) * time.Minute)}
		data.Changes = append(data.Changes, types.ChartChange{ChangeInfo: at, Label: label, IsScaling: isScaling})
	}
	add(0, "restarted", false)
	add(30, "v2", false)
	add(31, "2→6", true)
	add(40, "an-app-whose-name-is-wider-than-the-chart v2", false)
	add(54, "v3", false)
	add(59, "rolled back", false)

	panel := newChartPanel(data)
	if got, want := fmt.Sprint(panel.Ticks), "[{15.0% 12:15} {40.0% 12:30} {65.0% 12:45} {90.0% 13:00}]"; got != want {
		t.Errorf("the ticks are %s, want %s", got, want)
	}

	var got []string
	for _, mark := range panel.Marks {
		got = append(got, mark.X+" "+mark.Anchor)
	}
	if want := []string{"98.3% end", "90.0% ", "66.7% ", "51.7% ", "50.0% middle", "0.0% start"}; !slices.Equal(got, want) {
		t.Errorf("the marks are %q, want %q", got, want)
	}
}
