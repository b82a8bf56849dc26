package ui

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// The charts have a reference line at the requested amount, and leave gaps instead of drawing unknown usage as zero.
func TestUsageCharts(t *testing.T) {
	minute := core.NewTimestamp(time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC))
	sample := func(minutesAgo int, cpus, mem float64) types.UsageSample {
		return types.UsageSample{At: minute.Add(-time.Duration(minutesAgo) * time.Minute), Amount: types.Amount{CPUs: cpus, Mem: mem}}
	}
	history := []types.UsageSample{sample(59, 4, 0), sample(1, 0, 256), sample(0, 1, 512)}
	requested := types.Amount{CPUs: 2, Mem: 1024}
	for name, test := range map[string]struct {
		usage   types.Usage
		history []types.UsageSample
		want    string
	}{
		"partly measured": {types.Usage{Running: 3, Measured: 2, Used: &history[2].Amount, Requested: requested, Reason: "No reply."},
			history, "These values cover 2 of 3 instances. No reply.\n" +
				"1 of 2|4|[4 2 0]|−60 min|M0 0.0h1M58 100.0h1V75.0h1|M0 50.0H60\n" +
				"512 MiB of 1 GiB|512 MiB|[1 GiB 512 MiB 0]|−60 min|M0 100.0h1M58 75.0h1V50.0h1|M0 0.0H60"},
		"unknown": {types.Usage{Running: 1, Requested: requested, Reason: "No reply."}, nil, "No reply.\n" +
			"unknown||[2 1 0]|−15 min||M0 0.0H15\nunknown||[1 GiB 512 MiB 0]|−15 min||M0 0.0H15"},
		"suspended": {types.Usage{}, []types.UsageSample{sample(5, 0, 0)}, "\n" +
			"not running|0|[0.02 0.01 0]|−15 min|M9 100.0h1|\nnot running|0 MiB|[2 MiB 1 MiB 0]|−15 min|M9 100.0h1|"},
		"never started": {},
	} {
		got := ""
		if panel := newUsagePanel(test.usage, test.history, minute.Add(30*time.Second)); panel != nil {
			got = panel.Note
			for _, c := range panel.Charts {
				got += fmt.Sprintf("\n%s|%s|%s|%s|%s|%s", c.Current, c.Peak, c.ValueTicks, c.TimeTicks[0], c.Line, c.Reference)
			}
		}
		if got != test.want {
			t.Errorf("%s: newUsagePanel() =\n%s\nwant\n%s", name, got, test.want)
		}
	}
}
