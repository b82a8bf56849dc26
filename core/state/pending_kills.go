package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// KillPendingSince returns the time at which the engine was asked to kill an instance that has not terminated. The time is known
// once the kill has had to be repeated, or the engine has accepted the deletion of the tasks.
func (v *View) KillPendingSince(id core.InstanceID) (core.Timestamp, bool) {
	return ordered.Get(&v.pendingKills, id)
}

// PendingKills iterates over the instances for which KillPendingSince has a result, in order of their IDs.
func (v *View) PendingKills() iter.Seq2[core.InstanceID, core.Timestamp] {
	return entriesWithPrefix(&v.pendingKills, "")
}

// SetKillPending sets the result of KillPendingSince, unless an earlier call has set it. The value is volatile.
func (s *State) SetKillPending(id core.InstanceID, since core.Timestamp) {
	if _, isPending := s.KillPendingSince(id); !isPending {
		ordered.Put(&s.pendingKills, id, since)
	}
}

// DropPendingKill deletes the result of KillPendingSince.
func (s *State) DropPendingKill(id core.InstanceID) {
	// A deletion copies the nodes that a snapshot shares, even if the key is missing.
	if _, isPending := s.KillPendingSince(id); isPending {
		ordered.Delete(&s.pendingKills, id)
	}
}
