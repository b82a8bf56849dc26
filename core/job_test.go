package core

import (
	"encoding/json"
	"testing"
)

func TestStoredEditHasAction(t *testing.T) {
	for stored, want := range map[string]EditAction{
		`{"text": "created it"}`:                       EditCreated,
		`{"text": "restored it"}`:                      EditRestored,
		`{"text": "changed 2 fields"}`:                 EditChanged,
		`{"text": "paused it"}`:                        EditPaused,
		`{"text": "resumed it"}`:                       EditResumed,
		`{"action": "paused", "text": "suspended it"}`: EditPaused,
	} {
		var edit JobEdit
		if err := json.Unmarshal([]byte(stored), &edit); err != nil || edit.Action != want {
			t.Errorf("action of %s = %q, %v, want %q", stored, edit.Action, err, want)
		}
	}
}
