package handlers

import (
	"slices"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/overview"
)

func TestUsageOfGroupIncludesItsJobs(t *testing.T) {
	st := state.New()
	st.PutSpec(testApp("/shop/web", 1))
	for _, name := range []string{"shop.report", "cleanup"} {
		st.PutJob(&core.Job{Key: core.Metronome.Key(name), Task: &core.JobTask{}})
	}
	st.Flush()
	snap := st.Snapshot(1, 1, start)

	want := []core.PathUsage{
		{Path: "/shop", Bytes: snap.Usage("/jobs/shop /shop")},
		{Path: "/cleanup", Bytes: snap.Usage("/jobs/cleanup")},
	}
	if got := overview.LargestUsage(snap); !slices.Equal(got, want) {
		t.Errorf("largestUsage() = %v, want %v", got, want)
	}
}
