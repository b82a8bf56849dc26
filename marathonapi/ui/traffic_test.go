package ui

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestErrorChartIsRedOnlyWithErrors(t *testing.T) {
	for errors, want := range map[float64]core.Tone{0: "", 0.5: core.ToneBroken} {
		d := &types.StatusDetail{TrafficHistory: &types.TrafficHistory{}, Traffic: make([]types.VersionTraffic, 1)}
		d.Traffic[0].RequestsPerSecond, d.Traffic[0].ErrorsPerSecond = 1, errors
		if got := newTrafficCharts(d, 0)[1].Tone; got != want {
			t.Errorf("the chart of %v errors per second has the tone %q, want %q", errors, got, want)
		}
	}
}

func TestReleaseMarks(t *testing.T) {
	minute := core.NewTimestamp(time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC))
	releases := []types.VersionRef{
		{Version: "v1", Stamp: minute.Add(-20 * time.Minute)},
		{Version: "v2", Stamp: minute.Add(-11 * time.Minute)},
		{Version: "v3", Stamp: minute.Add(-30 * time.Second)},
		{Version: "v4", Stamp: minute},
	}

	// The axis ends with the current minute, and v3 is too close to v4 for a label.
	want := []releaseMark{{"93.3%", "v4"}, {"90.0%", ""}, {"20.0%", "v2"}}
	if got := markReleases(releases, 15, minute.Add(40*time.Second)); !slices.Equal(got, want) {
		t.Errorf("markReleases() = %v, want %v", got, want)
	}

	// Longer labels need more room.
	releases = []types.VersionRef{{Version: "2.41.0", Stamp: minute.Add(-2 * time.Minute)}, {Version: "2.42.0", Stamp: minute}}
	if got := markReleases(releases, 15, minute); got[1].Label != "" {
		t.Errorf("markReleases() = %v, want only one label", got)
	}
}
