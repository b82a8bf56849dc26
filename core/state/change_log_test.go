package state

import (
	"slices"
	"testing"

	"stadion/core"
)

func TestChangeLogIsLimited(t *testing.T) {
	s := New()
	first := s.Snapshot(1, 1, 1).Changes()
	s.SetOutdated("/first", 1)
	second := s.Snapshot(2, 1, 1).Changes()

	for n := range 5 * maxLoggedChanges {
		s.SetOutdated("/other", n+1)
	}
	if _, isKnown := s.Changes().Between(second); isKnown || len(s.changes.ids) > 2*maxLoggedChanges {
		t.Errorf("the log has %d entries, and reaches its start: %t", len(s.changes.ids), isKnown)
	}

	if ids, _ := first.Between(second); !slices.Equal(ids, []core.PathID{"/first"}) {
		t.Errorf("later changes have altered the log of a snapshot: %v", ids)
	}
	if _, isKnown := New().Changes().Between(first); isKnown {
		t.Error("the logs of two states are related")
	}
}
