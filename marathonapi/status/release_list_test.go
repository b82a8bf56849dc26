package status

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// storeVersion stores a version of /shop/web whose configuration was deployed at ten times its number.
func storeVersion(st *state.State, at core.Timestamp, author string, mem core.Num, restoredFrom int) {
	number := int(at / 10)
	st.PutSpec(&core.App{ID: "/shop/web", Mem: mem, Version: at, VersionInfo: &core.VersionInfo{
		Number: number, LastConfigChangeAt: core.Timestamp(10 * number), By: core.Author{User: author}, RestoredFrom: restoredFrom,
	}})
}

// A version that is still in use outlasts later ones, and a scaling can outlast the release that it has scaled.
func TestReleasesBlameNobodyForDroppedVersions(t *testing.T) {
	st := state.New()
	storeVersion(st, 15, "autoscaler", 1, 0)
	storeVersion(st, 40, "ana", 4, 0)
	storeVersion(st, 50, "ben", 5, 0)
	storeVersion(st, 60, "eva", 1, 1)

	list, err := newTeamReader(st, "/shop").Releases("/shop/web")
	if err != nil || len(list.Rows) != 4 {
		t.Fatalf("Releases = %+v, %v, want 4 rows", list, err)
	}
	if got, want := list.Rows[0].Undoes.String(), "changes that are no longer stored and v5 by ben (mem)"; got != want {
		t.Errorf("the rollback undoes %q, want %q", got, want)
	}
	if oldest := list.Rows[3]; oldest.By != "" || oldest.At != 10 || oldest.Stamp != 15 {
		t.Errorf("the oldest release is %+v, want its own time, no author and the stored version", oldest)
	}
}

func TestReleaseShowsOnlyItsOwnTaskAndVisibleCauses(t *testing.T) {
	st := state.New()
	storeVersion(st, 10, "ana", 1, 0)
	storeVersion(st, 20, "ana", 2, 0)
	storeVersion(st, 30, "", 1, 1)
	st.AddEndedDeployment(&core.EndedDeployment{
		ID: "d1", StartedAt: 20, EndedAt: 30, Result: core.ResultRolledBack, Reason: "1 new instance failed",
		Specs:   []core.SpecChange{{ID: "/blog/db", To: 20}, {ID: "/shop/web", From: 10, To: 20}},
		Failure: &core.ReleaseFailure{Spec: "/blog/db", RestoredAt: 30, Launch: &core.EndedInstance{Tasks: []core.TaskID{"db"}}},
	})

	for group, cause := range map[core.PathID]string{"/shop": "", core.Root: "/blog/db: 1 new instance failed"} {
		list, err := newTeamReader(st, group).Releases("/shop/web")
		if err != nil {
			t.Fatal(err)
		}
		if e := list.Rows[1]; e.Outcome != types.OutcomeRolledBack || e.Cause != cause || e.FailedTask != "" {
			t.Errorf("a viewer of %s gets %+v, want a rollback with the cause %q and no task", group, e.ReleaseResult, cause)
		}
	}
}
