package state

import "stadion/core"

// ReleaseResponses returns the responses during the unfinished release of a spec. The result is zero if there were none.
func (v *View) ReleaseResponses(id core.PathID) core.ReleaseResponses {
	r, _ := v.responses.Get(id)
	return r
}

// SetReleaseResponses records the responses during the release of a spec. The value is volatile, and the zero value deletes it.
func (s *State) SetReleaseResponses(id core.PathID, r core.ReleaseResponses) {
	if r.IsZero() {
		s.responses.Delete(id)
		return
	}
	s.responses.Set(id, r)
}
