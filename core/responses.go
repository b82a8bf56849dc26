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
}

// Count returns the number of requests, including those without a result.
func (r Requests) Count() uint64 { return max(r.Sent, r.Total()) }

// Plus returns the sum of r and other.
func (r Requests) Plus(other Requests) Requests {
	return Requests{Sent: r.Sent + other.Sent, Responses: r.Responses.Plus(other.Responses)}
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
// result is counted once, in Cold, Warm, Uncompared, Slow or Pinned.
type InstanceResponses struct {
	Instance InstanceID `json:"instance"`
	Version  Timestamp  `json:"version"`
	Backend  string     `json:"backend,omitempty"` // the gateway's name for the port, which all instances share

	// Sent counts the requests that the gateway has assigned to the instance. It omits those that a client has pinned.
	Sent uint64 `json:"sent,omitempty"`
	// Waiting is the number of such requests that are still waiting for their responses, including those of earlier reports.
	Waiting uint64 `json:"waiting,omitempty"`
	// IsRefusing is set if the gateway skips the instance, because it cannot connect to it. Sent is then at least 1.
	IsRefusing bool `json:"refusing,omitempty"`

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
	return Requests{Sent: r.Sent, Responses: r.Compared().Plus(r.Uncompared)}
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

	// Stalls lists the candidate's instances that are sent requests and complete none, although the stable version does. The key
	// AllInstances represents the candidate as a whole.
	Stalls map[InstanceID]RequestStall
}

// AllInstances is the key in ReleaseResponses.Stalls for the candidate as a whole.
const AllInstances InstanceID = ""

// RequestStall describes a time in which an instance has completed no request.
type RequestStall struct {
	Since      Timestamp // the first report that showed the stall
	SeenAt     Timestamp // the latest report that showed the stall; the minimum healthy time starts then
	IsRefusing bool      // the gateway could not connect
	IsOver     bool      // a request has succeeded since
}

// StallMemoryMs is the time without a report after which evidence about a stall no longer describes the present.
const StallMemoryMs = 10000

// IsOngoing reports whether the stall lasts at the given time. It returns false for the zero value.
func (s RequestStall) IsOngoing(now Timestamp) bool {
	return s.SeenAt != 0 && !s.IsOver && now <= s.SeenAt+StallMemoryMs
}

// IsZero reports whether the release has had no requests.
func (r ReleaseResponses) IsZero() bool {
	return r.Candidate.Count()+r.Stable.Count() == 0 && len(r.Stalls) == 0
}

// StalledAt returns the latest time at which an instance of the candidate was seen to complete no request, or 0.
func (r ReleaseResponses) StalledAt(id InstanceID) Timestamp {
	return max(r.Stalls[id].SeenAt, r.Stalls[AllInstances].SeenAt)
}

// IsCandidateBroken reports whether the candidate fails most of its requests or completes none.
func (r ReleaseResponses) IsCandidateBroken(now Timestamp) bool {
	return r.IsMostlyFailing || r.Stalls[AllInstances].IsOngoing(now)
}
