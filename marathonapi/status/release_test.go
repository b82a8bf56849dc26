package status

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// The diagnosis disappears when a failed task restarts, but a command that has seen the failure still needs the rollback.
func TestDetailsOfferRollbackWithoutDiagnosis(t *testing.T) {
	st := state.New()
	current := &core.App{ID: "/web", Version: 2, VersionInfo: &core.VersionInfo{Number: 2, LastConfigChangeAt: 2}}
	st.PutVersion(&core.App{ID: "/web", Version: 1, VersionInfo: &core.VersionInfo{Number: 1, LastConfigChangeAt: 1}})
	st.PutSpec(current)
	st.PutStable("/web", core.StableVersions{Stable: 1})

	for failed, isOffered := range map[core.Timestamp]bool{1: false, 2: true} {
		st.PutFailure(&core.TaskFailure{AppID: "/web", Version: failed})

		var d types.StatusDetail
		(&Reader{View: &st.View}).addRelease(&d, current)
		if (d.Rollback != nil) != isOffered || isOffered && d.Rollback.Value != "v1" {
			t.Errorf("rollback after a failure of v%d = %+v, want one to v1: %t", failed, d.Rollback, isOffered)
		}
	}
}
