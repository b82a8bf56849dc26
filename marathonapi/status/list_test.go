package status

import (
	"fmt"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

func TestColorFollowsHarm(t *testing.T) { // U-60
	st := state.New()
	st.PutSpec(&core.App{ID: "/old", Instances: 2, Version: 1, VersionInfo: &core.VersionInfo{Number: 1, LastConfigChangeAt: 1}})
	st.PutStable("/old", core.StableVersions{Stable: 1})
	reader := &Reader{View: &st.View}

	for _, c := range []struct {
		id      core.PathID
		status  core.Status
		serving int
		want    core.Tone
	}{
		{"/old", core.StatusFailing, 2, core.ToneHeld}, // Only the new version fails.
		{"/old", core.StatusFailing, 1, core.ToneBroken},
		{"/old", core.StatusUnhealthy, 1, core.ToneBroken},
		{"/old", core.StatusWaiting, 1, core.ToneHeld},
		{"/old", core.StatusWaiting, 0, core.ToneBroken},
		{"/old", core.StatusUnknown, 0, core.ToneHeld},
		{"/old", core.StatusDeploying, 1, core.ToneProgress},
		{"/new", core.StatusBlocked, 0, core.ToneHeld},
		{"/new", core.StatusFailing, 0, core.ToneBroken},
	} {
		t.Run(fmt.Sprint(c.id, " ", c.status, " ", c.serving), func(t *testing.T) {
			row := types.Row{ID: c.id, Status: c.status, Serving: c.serving, Desired: 2}
			row.HarmsUsers = reader.lacksInstances(&row)
			if row.Tone() != c.want {
				t.Errorf("tone = %q, want %q", row.Tone(), c.want)
			}
		})
	}
}
