package store

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
)

// A reservation may have shrunk since the backup, so a restored size must not allow an upgrade to stop the instance.
func TestRecoveryForgetsReservedSizes(t *testing.T) {
	st := state.New()
	id := core.NewInstanceID("/db", "00000000-0000-4000-8000-000000000001")
	st.PutInstance(&core.Instance{ID: id, Spec: "/db", Agent: &core.AgentInfo{ID: "a"},
		Reservation: &core.Reservation{ID: "r", Size: &core.Size{}}})

	forgetReservedSizes(st)
	if i, _ := st.Instance(id); i.Reservation.Size != nil || !i.Reservation.IsResizing || i.Reservation.ID != "r" {
		t.Errorf("reservation = %+v, want the same one with a size that must be measured", i.Reservation)
	}
}
