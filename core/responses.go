package core

// Responses counts the results of HTTP requests. A request has failed unless its response was complete and was not a server error.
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

// Requests counts the requests that were sent in some period, and the results that arrived in that period. The two numbers
// differ, because a request can outlast the period or end without a result.
type Requests struct {
	Sent uint64 `json:"sent,omitempty"`
	Responses
	// Rejected counts the successes with a status from 400 to 499, and the redirects to the same URL. It omits the requests that a
	// client could aim at a version.
	Rejected uint64 `json:"rejected,omitempty"`
}

// Count returns the number of requests, including those without a result.
func (r Requests) Count() uint64 { return max(r.Sent, r.Total()) }

// Plus returns the sum of r and other.
func (r Requests) Plus(other Requests) Requests {
	return Requests{Sent: r.Sent + other.Sent, Responses: r.Responses.Plus(other.Responses), Rejected: r.Rejected + other.Rejected}
}

// LatestRequests is a sliding window over requests. It slides by their number instead of by time, so an idle version keeps its
// evidence. The zero value is empty.
type LatestRequests struct{ older, newer Requests }

// Add adds requests to the window. It forgets earlier requests, but keeps at least the given number.
func (l *LatestRequests) Add(r Requests, keep uint64) {
	l.newer = l.newer.Plus(r)
	if l.newer.Count() >= keep {
		l.older, l.newer = l.newer, Requests{}
	}
}

// Sum returns the requests in the window.
func (l *LatestRequests) Sum() Requests { return l.older.Plus(l.newer) }

// BaselineRequests is the number of requests that describe how well a version usually works.
const BaselineRequests = 200

// InstanceResponses describes the requests that a gateway has sent to one port of an instance since its previous report. Each
// result is counted once, in Cold, Warm, Uncompared, Slow or Pinned. A TCP connection is a request that succeeds by opening.
type InstanceResponses struct {
	Instance InstanceID `json:"instance"`
	Version  Timestamp  `json:"version"`
	Backend  string     `json:"backend,omitempty"` // the gateway's name for the port, which all instances share

	// Sent counts the requests that the gateway has assigned to the instance. It omits those that a client has pinned.
	Sent uint64 `json:"sent,omitempty"`
	// Overdue is the number of such requests that have been waiting unusually long, including those of earlier reports.
	Overdue uint64 `json:"overdue,omitempty"`
	// Unconnected estimates the requests that the instance has missed, because the gateway cannot connect to it.
	Unconnected uint64 `json:"unconnected,omitempty"`
	Rejected    uint64 `json:"rejected,omitempty"` // see Requests

	// Cold and Warm count the requests that any version could equally have received. Cold counts those from the first moments
	// after the instance has entered the routes.
	Cold Responses `json:"cold,omitzero"`
	Warm Responses `json:"warm,omitzero"`
	// Uncompared counts the requests that show whether the instance works, but are not a fair sample of the traffic.
	Uncompared Responses `json:"uncompared,omitzero"`
	// Slow counts the successes that took so long that a release cannot wait for the new version to repeat them.
	Slow Responses `json:"slow,omitzero"`
	// Pinned counts the requests whose client has chosen the instance.
	Pinned Responses `json:"pinned,omitzero"`

	// BeforeRelease holds the latest judged requests that all instances received on this port before the release.
	BeforeRelease Requests `json:"beforeRelease,omitzero"`
}

// Compared returns the responses that can be compared with those of another version.
func (r *InstanceResponses) Compared() Responses { return r.Cold.Plus(r.Warm) }

// Judged returns the requests that can decide a rollback.
func (r *InstanceResponses) Judged() Requests {
	return Requests{Sent: r.Sent, Responses: r.Compared().Plus(r.Uncompared), Rejected: r.Rejected}
}

// All returns all requests.
func (r *InstanceResponses) All() Requests {
	return r.Judged().Plus(Requests{Responses: r.Slow.Plus(r.Pinned)})
}

// ReleaseResponses summarizes the responses that the current leader has seen during a release. It is immutable once published.
type ReleaseResponses struct {
	Candidate, Stable Requests
	HasComparison     bool // the candidate has been compared with the stable version for several seconds
	IsCandidateWorse  bool // the candidate clearly and persistently fails more requests than the stable version
	IsMostlyFailing   bool // the candidate has failed most of its latest requests

	// Doubts lists the candidate's instances that look worse than the stable version. The key AllInstances represents the candidate
	// as a whole.
	Doubts map[InstanceID]Doubt
	// HealthyFrom is the earliest start of the minimum healthy time, or 0.
	HealthyFrom Timestamp
}

// AllInstances is the key in ReleaseResponses.Doubts for the candidate as a whole.
const AllInstances InstanceID = ""

// Doubt describes a time in which a candidate looks worse than the stable version. The minimum healthy time does not end during it.
type Doubt struct {
	Since       Timestamp
	Symptom     Symptom
	IsSevere    bool // most of the latest requests are affected
	IsConfirmed bool // the requests since then have been clearly worse too
}

// Symptom is a way in which a candidate looks worse. It completes a sentence whose subject is a version or an instance.
type Symptom string

// The values of Symptom.
const (
	SymptomFailing     Symptom = "fails requests"
	SymptomHanging     Symptom = "leaves requests without a response"
	SymptomUnconnected Symptom = "does not accept the gateway's connections"
	SymptomRejecting   Symptom = "rejects requests with a 4xx status or a redirect loop"
)

// IsZero reports whether nothing is known about the requests of the release.
func (r ReleaseResponses) IsZero() bool {
	return r.Candidate.Count()+r.Stable.Count() == 0 && len(r.Doubts) == 0 && r.HealthyFrom == 0
}

// IsInDoubtSince reports whether an instance of the candidate has looked worse from the given time until now.
func (r ReleaseResponses) IsInDoubtSince(id InstanceID, at Timestamp) bool {
	hasBegun := func(d Doubt) bool { return d.Since != 0 && d.Since <= at }
	return hasBegun(r.Doubts[id]) || hasBegun(r.Doubts[AllInstances])
}

// IsCandidateBroken reports whether the candidate does not serve most of its requests.
func (r ReleaseResponses) IsCandidateBroken() bool {
	return r.IsMostlyFailing || r.Doubts[AllInstances].IsSevere
}
