package explain

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
)

// minFailedRequests keeps a few errors of an app with little traffic from needing attention.
const minFailedRequests = 3

// briefDoubtMs is the time for which a doubt is not reported, because the first requests of a good version can cause one.
const briefDoubtMs = 5000

// FailingRequests is the evidence that an app or pod fails most of its requests. Statuses and alerts both use it, so that they agree.
type FailingRequests struct {
	Since core.Timestamp // 0 if only the last 10 seconds are known

	requests core.Requests
	period   string // the time that requests covers, such as "10 seconds"
}

// FindFailingRequests returns nil unless the current configuration of a spec fails most of its requests. The recent requests are those
// of the last 10 seconds.
func FindFailingRequests(spec core.RunSpec, recent core.Requests, streak FailureStreak, now core.Timestamp) *FailingRequests {
	switch {
	case streak.showsOutage(spec, now):
		return &FailingRequests{Since: streak.firstAt, requests: streak.requests, period: format.Duration(now.Sub(streak.firstAt))}
	case failsMost(recent):
		return &FailingRequests{requests: recent, period: "10 seconds"}
	}
	return nil
}

// failsMost reports whether most requests have failed. Those without a result have not, because clients abandon long polls routinely.
func failsMost(r core.Requests) bool { return r.Failed >= minFailedRequests && 2*r.Failed > r.Count() }

// Describe returns a sentence with the counts.
func (f *FailingRequests) Describe(spec core.RunSpec) string {
	counts := format.FinishedRequests(format.Version(spec), f.requests)
	return "In the last " + f.period + ", " + counts + ", although its instances are running."
}

// StatusWithRequests returns the status of an app or pod, given its status in the state and its failing requests. The instances of
// a running spec that fails most requests are unhealthy for its users, whatever their checks say.
func StatusWithRequests(status core.Status, failing *FailingRequests) core.Status {
	isRunning := status == core.StatusRunning || status == core.StatusUnstable
	if isRunning && failing != nil {
		return core.StatusUnhealthy
	}
	return status
}

// AddRequests completes the explanation of a spec with its failing requests, which are not part of the state.
func (e *Explanation) AddRequests(v *state.View, spec core.RunSpec, failing *FailingRequests) {
	status := StatusWithRequests(e.Status, failing)
	if status == e.Status {
		return
	}

	if e.Status == core.StatusUnstable { // The new diagnosis would hide the crashes.
		e.Notes = append(e.Notes, e.Cause)
	}

	e.Status = status
	e.Cause = failing.Describe(spec)
	e.Text = format.FinishedRequests("it", failing.requests) + " in the last " + failing.period +
		"; check its logs and the services that it depends on"
	e.Diagnosis = &core.Diagnosis{
		Headline:   "Most requests are failing.",
		Sentence:   e.Cause,
		Outlook:    "Stadion does not restart instances for failed requests. Check the logs and the services that the app depends on.",
		Reason:     core.ReasonRequests,
		HasProblem: true,
	}

	for i := range v.InstancesOf(spec.SpecID()) {
		if i.Condition == core.Running {
			e.Diagnosis.Advice = logAdvice(i)
			break
		}
	}
	s := e.situation
	since := cmp.Or(failing.Since, s.now)
	s.addOnset(e.Diagnosis, since)
	e.Diagnosis.Advice = append(e.Diagnosis.Advice, s.rollbackAdviceSince(since)...)
}

// notServing reports that a release waits for new instances that pass their checks, but look worse than the stable version.
func (s *situation) notServing() string {
	if !s.inCurrentStep || s.next.Waiting != deployments.ForHealth {
		return ""
	}

	doubts := s.view.ReleaseResponses(s.Spec).Doubts
	for _, id := range slices.Sorted(maps.Keys(doubts)) {
		if s.now < doubts[id].Since+briefDoubtMs {
			continue
		}

		subject := format.Version(s.spec)
		if id != core.AllInstances {
			subject = "instance " + format.ShortID(id)
		}
		return "the release waits for more evidence, because " + subject + " " + string(doubts[id].Symptom)
	}
	return ""
}
