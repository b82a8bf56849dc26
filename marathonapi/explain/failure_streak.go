package explain

import (
	"time"

	"stadion/core"
)

const (
	// minStreakDuration is long enough for every gateway to have reported its share of the requests.
	minStreakDuration = core.GatewayTimeout
	// maxStreakGap is the time without a failure that ends a streak.
	maxStreakGap = 15 * time.Minute
	// recoveryRequests is the number of good requests that end any streak. One is too few, because a site that has lost its database
	// still serves some files.
	recoveryRequests = 5
)

// FailureStreak describes a time in which an app or pod has failed most of its requests. It bridges the gaps between the requests of
// a quiet site. The zero value means that there is no streak.
type FailureStreak struct {
	config          core.ConfigRef
	firstAt, lastAt core.Timestamp // when the first and the latest failure were reported
	requests        core.Requests
	lead            uint64 // the number of good requests that would end the streak
}

// Plus returns the streak after a gateway has reported further requests of a spec's current configuration.
func (s FailureStreak) Plus(spec core.RunSpec, r core.Requests, now core.Timestamp) FailureStreak {
	if config := core.ConfigRefOf(spec); s.config != config || s.IsOver(now) {
		s = FailureStreak{config: config, firstAt: now}
	}

	good := r.Count() - r.Failed
	if good >= s.lead+r.Failed {
		return FailureStreak{}
	}

	s.lead = min(s.lead+r.Failed-good, recoveryRequests)
	s.requests = s.requests.Plus(r)
	if r.Failed > 0 {
		s.lastAt = now
	}
	return s
}

// IsOver reports whether a further failure would begin a new streak.
func (s FailureStreak) IsOver(now core.Timestamp) bool {
	return s.lead == 0 || now.Sub(s.lastAt) > maxStreakGap
}

// showsOutage reports whether the spec is probably still failing. Without further failures, a streak counts for as long again as it
// has lasted, so a burst of errors expires quickly even if no other request follows.
func (s FailureStreak) showsOutage(spec core.RunSpec, now core.Timestamp) bool {
	if s.IsOver(now) || s.config != core.ConfigRefOf(spec) {
		return false
	}

	duration := s.lastAt.Sub(s.firstAt)
	return duration >= minStreakDuration && now.Sub(s.lastAt) <= duration && failsMost(s.requests)
}
