package preview

import (
	"maps"
	"slices"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

// A stored version binds an app only if it is the current version, or the one that a running deployment replaces.
func TestFollowersOmitRetiredVersions(t *testing.T) {
	st := state.New()
	for n, target := range []string{"/retired", "/replaced", "/current"} {
		st.PutSpec(&core.App{ID: "/sidecar", Version: core.Timestamp(n + 1), Labels: map[string]string{core.LabelBoundTo: target}})
	}
	st.PutDeployment(&core.Deployment{ID: "d", CurrentStep: 1, Specs: []core.SpecChange{{ID: "/sidecar", From: 2, To: 3}},
		Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionRestart, Spec: "/sidecar"}}}}})

	s := &scope{view: &st.View}
	s.findFollowers()
	want := map[core.PathID][]core.PathID{"/replaced": {"/sidecar"}, "/current": {"/sidecar"}}
	if !maps.EqualFunc(s.followers, want, slices.Equal) {
		t.Errorf("followers = %v, want %v", s.followers, want)
	}
}
