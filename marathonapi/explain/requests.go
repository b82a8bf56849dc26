package explain

import (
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

// StatusWithRequests returns the status of an app or pod, given its status in the state and its recent requests. The instances of
// a running spec that fails most requests are unhealthy for its users, whatever their checks say.
func StatusWithRequests(status core.Status, recent core.Requests) core.Status {
	isRunning := status == core.StatusRunning || status == core.StatusUnstable

	// Requests without a result count in the spec's favor, because clients abandon long polls routinely.
	failsMost := recent.Failed >= minFailedRequests && 2*recent.Failed > recent.Count()
	if isRunning && failsMost {
		return core.StatusUnhealthy
	}
	return status
}

// AddRequests completes the explanation of a spec with its recent requests, which are not part of the state.
func (e *Explanation) AddRequests(v *state.View, spec core.RunSpec, recent core.Requests) {
	status := StatusWithRequests(e.Status, recent)
	if status == e.Status {
		return
	}

	if e.Status == core.StatusUnstable { // The new diagnosis would hide the crashes.
		e.Notes = append(e.Notes, e.Cause)
	}

	e.Status = status
	e.Cause = "In the last 10 seconds, " + format.Requests(format.Version(spec), recent) + ", although its instances are running."
	e.Text = format.Requests("it", recent) + " in the last 10 seconds; check its logs and the services that it depends on"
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
	s := situation{Explanation: e, view: v, spec: spec}
	e.Diagnosis.Advice = append(e.Diagnosis.Advice, s.rollbackAdvice()...)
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
