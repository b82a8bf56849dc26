package core

// Responses counts the results of HTTP requests. A request has failed if its status is 500 or higher, or if it got no response.
type Responses struct {
	Succeeded uint64 `json:"succeeded,omitempty"`
	Failed    uint64 `json:"failed,omitempty"`
}

// Total returns the number of all responses.
func (r Responses) Total() uint64 { return r.Succeeded + r.Failed }

// HaveMostlyFailed reports whether more than half of the responses have failed.
func (r Responses) HaveMostlyFailed() bool { return r.Failed > r.Succeeded }

// Plus returns the sum of r and other.
func (r Responses) Plus(other Responses) Responses {
	return Responses{Succeeded: r.Succeeded + other.Succeeded, Failed: r.Failed + other.Failed}
}

// InstanceResponses counts the results of the requests that a gateway has sent to one instance since its previous report. It omits
// the requests that could not reach the instance, and those that the client has abandoned.
type InstanceResponses struct {
	Instance InstanceID `json:"instance"`
	Version  Timestamp  `json:"version"`
	// Cold counts the responses in the first moments after the instance has entered the routes, and Warm counts the later ones.
	Cold Responses `json:"cold,omitzero"`
	Warm Responses `json:"warm,omitzero"`
}

// ReleaseResponses summarizes the responses that the current leader has seen during a release.
type ReleaseResponses struct {
	Candidate, Stable Responses
	HasComparison     bool // both versions have served together for long enough to be compared
	IsCandidateWorse  bool // the candidate clearly and persistently fails more requests than the stable version
}
