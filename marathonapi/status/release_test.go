package status

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
)

// The diagnosis disappears when a failed task restarts, but a command that has seen the failure still needs the rollback.
func TestDetailsOfferRollbackWithoutDiagnosis(t *testing.T) {
	st := state.New()
	current := &core.App{ID: "/web", Instances: 1, Mem: 2, Version: 2, VersionInfo: &core.VersionInfo{Number: 2, LastConfigChangeAt: 2}}
	st.PutVersion(&core.App{ID: "/web", Version: 1, VersionInfo: &core.VersionInfo{Number: 1, LastConfigChangeAt: 1}})
	st.PutSpec(current)
	st.PutStable("/web", core.StableVersions{Stable: 1})

	for _, c := range []struct {
		failed    core.Timestamp
		age       time.Duration
		isOffered bool
	}{{1, time.Second, false}, {2, time.Second, true}, {2, time.Hour, false}} {
		failure := &core.EndedInstance{Spec: "/web", Version: c.failed, ConfigVersion: c.failed, EndedAt: 10, Failures: 1}
		st.AddEndedInstance(failure)
		st.PutFailure(&core.TaskFailure{AppID: "/web", Version: c.failed})

		reader := &Reader{View: &st.View, Now: failure.EndedAt.Add(c.age), CanView: func(core.PathID) bool { return true }}
		d, err := reader.Detail("/web", "")
		if err != nil {
			t.Fatal(err)
		}
		if (d.Rollback != nil) != c.isOffered || (c.isOffered && d.Rollback.Value != "v1") {
			t.Errorf("rollback %s after a failure of v%d = %+v, want one to v1: %t", c.age, c.failed, d.Rollback, c.isOffered)
		}
	}
}
