package types

import (
	"math"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
)

// VersionTraffic is the traffic of one version of an app or pod in about the last 10 seconds, or in a report since the previous
// one. A TCP connection or UDP session counts as a request.
//
// Errors are server errors in HTTP and gRPC, incomplete responses and failed connections. A request has no result if its client has
// left before the response began, or before a body of known length was complete.
type VersionTraffic struct {
	// Version is 0 for the requests that reached no instance, such as redirects and requests for an app that is down.
	Version           core.Timestamp `json:"version,omitzero"`
	Name              string         `json:"name,omitempty"` // the version's number, such as v3; set only by the server
	Requests          core.Requests  `json:"requests"`
	RequestsPerSecond float64        `json:"requestsPerSecond"`
	ErrorsPerSecond   float64        `json:"errorsPerSecond"`
	MeanLatencyMs     float64        `json:"meanLatencyMillis"` // time until the response headers arrive
	Slow              SlowRequests   `json:"slow,omitzero"`
	// Maintenance counts the failed requests to which the app has responded with a maintenance page: the status 503, and a
	// Retry-After header of at least a minute.
	Maintenance uint64 `json:"maintenance,omitempty"`
	// Pinned counts the requests whose client has chosen the instance, with a sticky cookie or a private connection. PinnedErrors
	// counts those that have failed.
	Pinned       uint64 `json:"pinned,omitempty"`
	PinnedErrors uint64 `json:"pinnedErrors,omitempty"`
	// Instances holds the part of each instance that had requests. Only a source's report has it, and a large report may omit it.
	Instances []InstanceTraffic `json:"instances,omitempty"`
}

// InstanceTraffic is the part of a VersionTraffic that one instance has received.
type InstanceTraffic struct {
	Instance      core.InstanceID `json:"instance"`
	Requests      core.Requests   `json:"requests"`
	MeanLatencyMs float64         `json:"meanLatencyMillis"`
	Slow          SlowRequests    `json:"slow,omitzero"`
	Maintenance   uint64          `json:"maintenance,omitempty"`
}

// SlowBounds holds the latencies that SlowRequests distinguishes.
var SlowBounds = [...]time.Duration{100 * time.Millisecond, 250 * time.Millisecond, time.Second, 2500 * time.Millisecond, 10 * time.Second}

// SlowRequests counts, for each of SlowBounds, the requests whose clients have waited longer than that for a response. It includes
// the clients that have left.
type SlowRequests [len(SlowBounds)]uint64

// Plus returns the sum of s and other.
func (s SlowRequests) Plus(other SlowRequests) SlowRequests {
	for n := range s {
		s[n] += other[n]
	}
	return s
}

// Add adds the traffic of other to t, without that of single instances.
func (t *VersionTraffic) Add(other VersionTraffic) {
	rate := t.RequestsPerSecond + other.RequestsPerSecond
	if rate > 0 {
		t.MeanLatencyMs = (t.MeanLatencyMs*t.RequestsPerSecond + other.MeanLatencyMs*other.RequestsPerSecond) / rate
	}

	t.Requests = t.Requests.Plus(other.Requests)
	t.RequestsPerSecond = rate
	t.ErrorsPerSecond += other.ErrorsPerSecond
	t.Slow = t.Slow.Plus(other.Slow)
	t.Maintenance += other.Maintenance
	t.Pinned += other.Pinned
	t.PinnedErrors += other.PinnedErrors
}

// RequestSummary describes the requests of the last minute, or of up to five minutes if there were few.
type RequestSummary struct {
	Requests  uint64  `json:"requests"`
	Failed    uint64  `json:"failed"`
	PerSecond float64 `json:"perSecond"`
	// Unanswered counts the requests whose clients have left without a response. They are not among the failed ones.
	Unanswered uint64 `json:"unanswered,omitempty"`
	// Slow counts the requests whose clients have waited for more than a second, including the clients that have left.
	Slow uint64 `json:"slow,omitempty"`
	// Rejected counts the app's responses with a 4xx status, and its redirect loops.
	Rejected uint64 `json:"rejected,omitempty"`
	// Blocked counts the requests that a gateway has rejected itself, as with a rate limit. They are not among Requests.
	Blocked uint64 `json:"blocked,omitempty"`
}

// Plus returns the sum of s and other.
func (s RequestSummary) Plus(other RequestSummary) RequestSummary {
	return RequestSummary{
		Requests:   s.Requests + other.Requests,
		Failed:     s.Failed + other.Failed,
		PerSecond:  s.PerSecond + other.PerSecond,
		Unanswered: s.Unanswered + other.Unanswered,
		Slow:       s.Slow + other.Slow,
		Rejected:   s.Rejected + other.Rejected,
		Blocked:    s.Blocked + other.Blocked,
	}
}

// DescribeRate returns a string such as "12/s" or "3/min", or "" if no requests are known.
func (s RequestSummary) DescribeRate() string {
	switch {
	case s.Requests == 0:
		return ""
	case s.PerSecond < 1:
		return format.Number(max(1, math.Round(60*s.PerSecond))) + "/min"
	}
	return format.Number(math.Round(s.PerSecond)) + "/s"
}

// DescribeErrors returns the share of failed requests, such as "5%", or "" if no requests are known.
func (s RequestSummary) DescribeErrors() string {
	if s.Requests == 0 {
		return ""
	}
	return format.Share(s.Failed, s.Requests)
}

// DescribeUnanswered returns the share of the requests without a response, such as "40%". It returns "" for less than 1%, because a few
// visitors always leave.
func (s RequestSummary) DescribeUnanswered() string {
	if s.Unanswered == 0 || 100*s.Unanswered < s.Requests {
		return ""
	}
	return format.Share(s.Unanswered, s.Requests)
}

// RequestFigure is the share of the requests that are slow, rejected or blocked. It implies no verdict.
type RequestFigure struct {
	Share  string // such as "40%"
	Name   string // one word for lists
	Clause string // completes "40% of the recent requests"
}

// String returns a sentence such as "40% of the recent requests were slow and took more than a second.".
func (f RequestFigure) String() string { return f.Share + " of the recent requests " + f.Clause + "." }

// Figures returns the shares of the slow, rejected and blocked requests that reach 10%. Most sites always have a few of them.
func (s RequestSummary) Figures() (figures []RequestFigure) {
	isNotable := func(part, all uint64) bool { return part > 0 && 10*part >= all }

	// Requests without a response are usually slow too, and have their own figure.
	if isNotable(s.Slow-min(s.Slow, s.Unanswered), s.Requests) {
		figures = append(figures, RequestFigure{format.Share(s.Slow, s.Requests), "slow", "were slow and took more than a second"})
	}
	if isNotable(s.Rejected, s.Requests) {
		figures = append(figures, RequestFigure{format.Share(s.Rejected, s.Requests), "rejected", "got a 4xx status or a redirect loop"})
	}
	if all := s.Requests + s.Blocked; isNotable(s.Blocked, all) {
		figures = append(figures, RequestFigure{format.Share(s.Blocked, all), FigureBlocked, "were blocked by a gateway with a 4xx status"})
	}
	return figures
}

// FigureBlocked is the name of the figure for RequestSummary.Blocked.
const FigureBlocked = "blocked"

// DescribeFailures is like DescribeErrors, but adds the requests without a response and the figures, as in "0%, 40% unanswered".
func (s RequestSummary) DescribeFailures() string {
	parts := []string{s.DescribeErrors()}
	if share := s.DescribeUnanswered(); share != "" {
		parts = append(parts, share+" unanswered")
	}
	for _, f := range s.Figures() {
		parts = append(parts, f.Share+" "+f.Name)
	}
	return strings.Join(parts, ", ")
}

// RequestDegradation says that the requests of an app or pod show that its users are harmed.
type RequestDegradation struct {
	Since    core.Timestamp `json:"since"`
	Sentence string         `json:"sentence"` // the evidence
	// HasVersionFailed is set if the degradation has begun with the current version, and the latest requests still have it. A command that
	// waits for that version, or for the Deployment that has released it, must not succeed.
	HasVersionFailed bool   `json:"versionFailed,omitempty"`
	Deployment       string `json:"deployment,omitempty"`
	// IsFinal is set if the version has failed for longer than a slow start explains, and the server does not roll it back.
	IsFinal bool `json:"final,omitempty"`
}

// ReleaseResponses counts the responses that both versions have sent during a release, under the current leader.
type ReleaseResponses struct {
	Candidate VersionResponses `json:"candidate"`
	Stable    VersionResponses `json:"stable"`
	// HasComparison is set once the candidate has been compared with the stable version for several seconds.
	HasComparison bool `json:"compared,omitempty"`
	// IsCandidateWorse is set if the candidate clearly and persistently fails more requests than the stable version.
	IsCandidateWorse bool `json:"candidateIsWorse,omitempty"`
	// IsCandidateBroken is set if the candidate does not serve most of its latest requests. A promotion then needs force.
	IsCandidateBroken bool `json:"candidateIsBroken,omitempty"`
}

// VersionResponses counts the responses of one version.
type VersionResponses struct {
	Version string `json:"version"` // display name
	core.Requests
}

// String returns a sentence such as "In this release, v2 failed 3 of 120 requests, and v1 failed 0 of 118 requests.".
func (r *ReleaseResponses) String() string {
	text := "In this release, " + format.Requests(r.Candidate.Version, r.Candidate.Requests) + ", and " +
		format.Requests(r.Stable.Version, r.Stable.Requests) + "."
	if r.IsCandidateWorse {
		text += " The new version is clearly worse."
	}
	if !r.HasComparison && r.Candidate.Failed > 0 {
		text += " The versions have not had enough similar requests for a comparison."
	}
	return text
}
