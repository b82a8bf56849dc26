package state

import (
	"slices"
	"testing"

	"stadion/core"
)

func TestBindingsFollowStoredVersions(t *testing.T) {
	s := New()
	s.PutSpec(&core.App{ID: "/sidecar", Version: 1, Labels: map[string]string{core.LabelBoundTo: "/old"}})
	s.PutSpec(&core.App{ID: "/sidecar", Version: 2, Labels: map[string]string{core.LabelBoundTo: "/new"}})
	s.PutSpec(&core.App{ID: "/sidecar", Version: 3})
	loaded := s.Extract([]core.PathID{"/sidecar"})
	snap := s.Snapshot(1, 1, 1)
	s.DropVersion("/sidecar", 1)

	all := []Binding{{App: "/sidecar", Version: 1, Target: "/old"}, {App: "/sidecar", Version: 2, Target: "/new"}}
	for name, view := range map[string]*View{"loaded state": &loaded.View, "earlier snapshot": &snap.View} {
		if got := slices.Collect(view.Bindings()); !slices.Equal(got, all) {
			t.Errorf("the %s has the bindings %v, want %v", name, got, all)
		}
	}
	if got := slices.Collect(s.Bindings()); !slices.Equal(got, all[1:]) {
		t.Errorf("after a version was dropped, the bindings are %v, want %v", got, all[1:])
	}
}
