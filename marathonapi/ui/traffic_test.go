package ui

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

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
}
