package status

import (
	"slices"
	"testing"

	"stadion/core"
	"stadion/leader/preview/outcome"
)

// A rollback stops the new instance, while the release that it replaces would have stopped the old one.
func TestWorkInProgressAccountsOnlyForItsOwnStops(t *testing.T) {
	for stopped, want := range map[core.InstanceID][]string{"new": nil, "old": {"Work that is already in progress accounts for 1 stop."}} {
		anyway := &outcome.Effect{Stopped: []core.InstanceID{"old"}}
		got := describeWorkInProgress([]Effect{{Effect: &outcome.Effect{Stopped: []core.InstanceID{stopped}, Anyway: anyway}}})
		if !slices.Equal(got, want) {
			t.Errorf("stop of the %s instance: got %q, want %q", stopped, got, want)
		}
	}
}
