package status

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// newTeamReader returns a reader for a user who may view only the given group.
func newTeamReader(st *state.State, group core.PathID) *Reader {
	canView := func(id core.PathID) bool { return id.IsWithin(group) }
	return &Reader{View: &st.View, Limit: types.DefaultLimit, CanView: canView, CanViewBelow: canView}
}

func putFirstVersion(st *state.State, id core.PathID, at core.Timestamp) {
	st.PutSpec(&core.App{ID: id, Version: at, VersionInfo: &core.VersionInfo{Number: 1, LastConfigChangeAt: at}})
}

// The deployments of all apps share one limit, so the reason for an app's rollback can be dropped while its versions remain.
func TestHistoryOfAppReportsDroppedDeployments(t *testing.T) {
	st := state.New()
	putFirstVersion(st, "/shop/old", 1)
	for n := range state.MaxEndedDeployments + 1 {
		st.AddEndedDeployment(&core.EndedDeployment{EndedAt: core.Timestamp(10 + n), Specs: []core.SpecChange{{ID: "/busy", To: 1}}})
	}
	putFirstVersion(st, "/shop/new", 20)

	for id, want := range map[core.PathID][]types.HistoryGap{
		"/shop/old": {{Events: "Unsuccessful deployments and deletions", Before: 11}},
		"/shop/new": nil,
	} {
		h, err := newTeamReader(st, "/shop").History(id, 0)
		if err != nil || !slices.Equal(h.Gaps, want) {
			t.Errorf("History(%s) = %+v, %v, want the gaps %+v", id, h, err, want)
		}
	}
}

func TestReasonForRollbackOfHiddenAppIsHidden(t *testing.T) {
	st := state.New()
	putFirstVersion(st, "/shop/web", 1)
	st.AddEndedDeployment(&core.EndedDeployment{
		ID: "d1", StartedAt: 1, EndedAt: 2, Result: core.ResultRolledBack,
		Specs:   []core.SpecChange{{ID: "/blog/green", To: 1}, {ID: "/shop/web", To: 1}},
		Reason:  "/blog/green fails more requests than /blog/blue",
		Failure: &core.ReleaseFailure{Spec: "/blog/green", Predecessor: "/blog/blue"},
	})

	for group, wantsReason := range map[core.PathID]bool{"/shop": false, core.Root: true} {
		r := newTeamReader(st, group)
		history, err := r.History("/shop/web", 0)
		if err != nil {
			t.Fatal(err)
		}

		for _, response := range []any{history, r.Deployments()} {
			text, err := json.Marshal(response)
			if err != nil || strings.Contains(string(text), "/blog/blue") != wantsReason {
				t.Errorf("a viewer of %s gets %s, %v", group, text, err)
			}
		}
	}
}
