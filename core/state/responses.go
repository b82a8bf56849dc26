package state

import (
	"stadion/core"
	"stadion/core/ordered"
)

// ReleaseResponses returns the responses during the unfinished release of a spec. The result is zero if there were none.
func (v *View) ReleaseResponses(id core.PathID) core.ReleaseResponses {
	r, _ := ordered.Get(&v.responses, id)
	return r
}

// SetReleaseResponses records the responses during the release of a spec. The value is volatile, and the zero value deletes it.
func (s *State) SetReleaseResponses(id core.PathID, r core.ReleaseResponses) {
	if r.IsZero() {
		ordered.Delete(&s.responses, id)
		return
	}
	ordered.Put(&s.responses, id, r)
}
