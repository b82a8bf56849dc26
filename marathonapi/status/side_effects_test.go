package status

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/leader/preview/outcome"
)

func TestSideEffectThatOnlyCancelsStop(t *testing.T) {
	r := &Reader{CanView: func(core.PathID) bool { return true }}
	effect := &outcome.Effect{Anyway: &outcome.Effect{Stopped: []core.InstanceID{"old.instance-1"}}}

	got := strings.Join(r.DescribeSideEffects([]SideEffect{{Effect: effect, ID: "/old"}}), " ")
	if want := "Also cancels 1 stop of /old."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
