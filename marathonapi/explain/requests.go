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
// spec whose requests have a trouble is unhealthy for its users, whatever its checks say.
func StatusWithRequests(status core.Status, verdict traffic.Verdict) core.Status {
	isRunning := status == core.StatusRunning || status == core.StatusUnstable
	switch {
	case isRunning && verdict.Trouble != nil:
		return core.StatusUnhealthy
	case status == core.StatusRunning && verdict.IsInMaintenance:
		return core.StatusMaintenance
	}
	return status
}

// AddRequests completes the explanation of a spec with the verdict about its requests, which is not part of the state.
func (e *Explanation) AddRequests(verdict traffic.Verdict) {
	s, trouble := e.situation, verdict.Trouble
	earlierStatus := e.Status
	e.Status = StatusWithRequests(e.Status, verdict)

	if verdict.IsOmitted {
		e.Notes = append(e.Notes, "Its requests are not judged, because too many apps have requests.")
	}
	if verdict.IsInMaintenance {
		e.Notes = append(e.Notes, "It responds with a maintenance page (status 503 with Retry-After), which does not count as an error.")
	}
	if trouble == nil {
		return
	}

	// Another problem or a deployment keeps its diagnosis, but must not hide what happens to users meanwhile.
	evidence := DescribeTrouble(s.spec, trouble)
	if e.Status == earlierStatus {
		e.Notes = append(e.Notes, evidence)
		return
	}
	if earlierStatus == core.StatusUnstable { // The new diagnosis would hide the crashes.
		e.Notes = append(e.Notes, e.Cause)
	}

	e.Cause = evidence
	e.Text = asClause(evidence)
	e.Diagnosis = s.diagnoseTrouble(trouble, evidence)
}

// asClause returns sentences in the form of Explanation.Text. They must not be empty.
func asClause(sentences string) string {
	return strings.ToLower(sentences[:1]) + strings.TrimSuffix(sentences[1:], ".")
}

func (s *situation) diagnoseTrouble(trouble *traffic.Trouble, evidence string) *core.Diagnosis {
	d := &core.Diagnosis{
		Headline:   troubleHeadline(trouble),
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

		isAffected := trouble.Affects(i.ID)
		if isAffected && d.Advice == nil {
			d.Advice = logAdvice(i)
		}
		if !isAffected && len(trouble.Outliers) > 0 && !s.isOutdated(i) {
			hasWorkingInstance = true
		}
	}

	o := onset{since: trouble.Since, hasOtherCause: hasWorkingInstance || !trouble.HasBegunWithVersion}
	s.describeOnset(d, o)
	d.Advice = append(d.Advice, s.rollbackAdviceAfter(o)...)
	return d
}

func troubleHeadline(trouble *traffic.Trouble) string {
	switch {
	case trouble.Symptom == traffic.Hanging:
		return "Requests get no response."
	case trouble.Symptom == traffic.Rejecting:
		return "Requests are being rejected."
	case trouble.Symptom == traffic.Slow && trouble.Affected == 0:
		return "Some requests are slow."
	case trouble.Symptom == traffic.Slow:
		return "Requests have become slow."
	case trouble.IsSevere && 2*trouble.Affected > trouble.Counts.Sent:
		return "Most requests are failing."
	case trouble.IsSevere:
		return "Most of the latest requests are failing."
	}
	return "Some requests are failing."
}

// DescribeTrouble returns sentences with the evidence of a trouble. They name no other app.
func DescribeTrouble(spec core.RunSpec, trouble *traffic.Trouble) string {
	var sentences []string
	if trouble.Affected > 0 {
		sentences = append(sentences, "In the last "+format.Duration(trouble.Period)+", "+describeAffected(spec, trouble)+".")
	}

	for n := range min(len(trouble.Outliers), maxNamedOutliers) {
		o := &trouble.Outliers[n]
		sentences = append(sentences, fmt.Sprintf("Instance %s on %s %s.", format.ShortID(o.Instance.ID), o.Instance.Agent.Host,
			DescribeOutlier(o)))
	}
	if more := len(trouble.Outliers) - maxNamedOutliers; more > 0 {
		sentences = append(sentences, format.Count(more, "more instance")+" "+format.IsAre(more)+" affected.")
	}
	return strings.Join(sentences, " ")
}

// describeAffected returns a clause such as "v2 failed 30 of 90 requests (33%)".
func describeAffected(spec core.RunSpec, trouble *traffic.Trouble) string {
	// The counts include earlier versions if the trouble is older than the current one.
	subject := "it"
	if spec.SpecVersionInfo().LastConfigChangeAt <= trouble.Since {
		subject = format.Version(spec)
	}

	requests := describeShare(trouble.Affected, trouble.Counts.Sent)
	switch trouble.Symptom {
	case traffic.Hanging:
		return subject + " left " + requests + " without a response, which it did not do before"
	case traffic.Rejecting:
		return subject + " rejected " + requests + " with a 4xx status or a redirect loop, and its good requests have become rare"
	case traffic.Slow:
		return subject + " needed more than a second for " + requests + ", which it did not do before"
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
