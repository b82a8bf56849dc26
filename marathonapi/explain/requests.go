package explain

// This file puts the verdict of package traffic into words.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/marathonapi/traffic"
)

const (
	// briefDoubtMs is the time for which a doubt is not reported, because the first requests of a good version can cause one.
	briefDoubtMs = 5000
	// maxNamedOutliers limits the instances that a diagnosis describes. The table of instances has all of them.
	maxNamedOutliers = 3
)

// StatusWithRequests returns the status of an app or pod, given its status in the state and the verdict about its requests. A running
// spec whose requests are degraded is unhealthy for its users, whatever its checks say.
func StatusWithRequests(status core.Status, verdict traffic.Verdict) core.Status {
	isRunning := status == core.StatusRunning || status == core.StatusUnstable
	switch {
	case isRunning && verdict.Degradation != nil:
		return core.StatusUnhealthy
	case status == core.StatusRunning && verdict.IsInMaintenance:
		return core.StatusMaintenance
	}
	return status
}

// AddRequests completes the explanation of a spec with the verdict about its requests, which is not part of the state.
func (e *Explanation) AddRequests(verdict traffic.Verdict) {
	s, degradation := e.situation, verdict.Degradation
	earlierStatus := e.Status
	e.Status = StatusWithRequests(e.Status, verdict)

	if verdict.IsOmitted {
		e.Notes = append(e.Notes, "Its requests are not judged, because too many apps have requests.")
	}
	if verdict.IsInMaintenance && degradation == nil {
		e.Notes = append(e.Notes, "It responds with a maintenance page (status 503 with Retry-After), which does not count as an error.")
	}
	if degradation == nil {
		return
	}

	// Another problem or a deployment keeps its diagnosis, but must not hide what happens to users meanwhile.
	evidence := DescribeDegradation(s.spec, degradation)
	if e.Status == earlierStatus {
		e.Notes = append(e.Notes, evidence)
		return
	}
	if earlierStatus == core.StatusUnstable { // The new diagnosis would hide the crashes.
		e.Notes = append(e.Notes, e.Cause)
	}

	e.Cause = evidence
	e.Text = asClause(evidence)
	e.Diagnosis = s.diagnoseDegradation(degradation, evidence)
}

// asClause returns sentences in the form of Explanation.Text. They must not be empty.
func asClause(sentences string) string {
	return strings.ToLower(sentences[:1]) + strings.TrimSuffix(sentences[1:], ".")
}

func (s *situation) diagnoseDegradation(degradation *traffic.Degradation, evidence string) *core.Diagnosis {
	d := &core.Diagnosis{
		Headline:   degradationHeadline(degradation),
		Sentence:   evidence,
		Outlook:    "Stadion does not restart instances because of their requests.",
		Reason:     core.ReasonRequests,
		HasProblem: true,
	}

	// A version that works on some of its instances is not what fails on the others.
	hasWorkingInstance := false
	for i := range s.view.InstancesOf(s.Spec) {
		if i.Condition != core.Running || i.Goal != core.GoalRunning {
			continue
		}

		isAffected := degradation.Affects(i.ID)
		if isAffected && d.Advice == nil {
			d.Advice = logAdvice(i)
		}
		if !isAffected && len(degradation.Outliers) > 0 && !s.isOutdated(i) {
			hasWorkingInstance = true
		}
	}

	o := onset{since: degradation.Since, earliest: degradation.Earliest}
	o.hasOtherCause = hasWorkingInstance || !degradation.HasBegunWithVersion
	s.describeOnset(d, o)
	d.Advice = append(d.Advice, s.rollbackAdviceAfter(o)...)
	return d
}

func degradationHeadline(degradation *traffic.Degradation) string {
	switch {
	case degradation.Symptom == traffic.Hanging:
		return "Requests get no response."
	case degradation.Symptom == traffic.Rejecting:
		return "Requests are being rejected."
	case degradation.Symptom == traffic.Slow && degradation.Affected == 0:
		return "Some requests are slow."
	case degradation.Symptom == traffic.Slow:
		return "Requests have become slow."
	case degradation.IsSevere && 2*degradation.Affected > degradation.Counts.Sent:
		return "Most requests are failing."
	case degradation.IsSevere:
		return "Most of the latest requests are failing."
	}
	return "Some requests are failing."
}

// DescribeDegradation returns sentences with the evidence of a degradation. They name no other app.
func DescribeDegradation(spec core.RunSpec, degradation *traffic.Degradation) string {
	var sentences []string
	if degradation.Affected > 0 {
		sentences = append(sentences, "In the last "+format.Duration(degradation.Period)+", "+describeAffected(spec, degradation)+".")
	}

	for n := range min(len(degradation.Outliers), maxNamedOutliers) {
		o := &degradation.Outliers[n]
		sentences = append(sentences, fmt.Sprintf("Instance %s on %s %s.", format.ShortID(o.Instance.ID), o.Instance.Agent.Host,
			DescribeOutlier(o)))
	}
	if more := len(degradation.Outliers) - maxNamedOutliers; more > 0 {
		sentences = append(sentences, format.Count(more, "more instance")+" "+format.IsAre(more)+" affected.")
	}
	return strings.Join(sentences, " ")
}

// describeAffected returns a clause such as "v2 failed 30 of 90 requests (33%)".
func describeAffected(spec core.RunSpec, degradation *traffic.Degradation) string {
	subject := "it"
	if degradation.IsOfCurrentVersion {
		subject = format.Version(spec)
	}

	requests := describeShare(degradation.Affected, degradation.Counts.Sent)
	switch degradation.Symptom {
	case traffic.Hanging:
		return subject + " left " + requests + " without a response, and its good responses have become rare"
	case traffic.Rejecting:
		return subject + " rejected " + requests + " with a 4xx status or a redirect loop, and its good responses have become rare"
	case traffic.Slow:
		return subject + " needed more than a second for " + requests + ", and its quick responses have become rare"
	}
	return subject + " failed " + requests
}

// DescribeOutlier returns a phrase that compares an instance with its peers, such as "failed 30 of 30 requests (100%), while its peers
// failed 0 of 60".
func DescribeOutlier(o *traffic.Outlier) string {
	if o.Symptom == traffic.Slow {
		return fmt.Sprintf("needs %s per request, while its peers need %s", formatLatency(o.Own), formatLatency(o.Peers))
	}
	return fmt.Sprintf("failed %s, while its peers failed %s of %s", describeShare(o.Own.Failed, o.Own.Sent),
		format.Number(float64(o.Peers.Failed)), format.Number(float64(o.Peers.Sent)))
}

func describeShare(part, requests uint64) string {
	return format.Number(float64(part)) + " of " + format.Count(float64(requests), "request") + " (" + format.Share(part, requests) + ")"
}

func formatLatency(c traffic.Counts) string {
	ms := c.MeanLatencyMs()
	if ms >= 1000 {
		return fmt.Sprintf("%.1f s", ms/1000)
	}
	return fmt.Sprintf("%.0f ms", max(ms, 1))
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
