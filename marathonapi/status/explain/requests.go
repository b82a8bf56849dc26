package explain

// This file turns the verdict of package traffic into a diagnosis and notes.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/types"
)

const (
	// briefDoubtMs is the age from which the doubt of a release is reported. The first requests of a good version can cause a
	// shorter doubt.
	briefDoubtMs = 5000
	// maxNamedOutliers limits the instances that a diagnosis describes. The table of instances marks all affected instances.
	maxNamedOutliers = 3
)

// AddRequestNotes adds the parts of the verdict about a spec's requests that are no problem, and that excuse its version.
func (e *Explanation) AddRequestNotes(verdict traffic.Verdict) {
	if verdict.IsOmitted {
		e.Notes = append(e.Notes, "Its requests are not judged, because too many apps have requests.")
	}
	if verdict.IsInMaintenance && verdict.Degradation == nil {
		e.Notes = append(e.Notes, "It responds with a maintenance page (status 503 with Retry-After), which does not count as an error.")
	}

	// A degradation has its own figures.
	for _, f := range verdict.Summary.Figures() {
		if f.Name == types.FigureBlocked {
			e.Notes = append(e.Notes, f.String()+describeRestrictions(e.situation.spec))
		} else if verdict.Degradation == nil {
			e.Notes = append(e.Notes, f.String())
		}
	}

	// A release restarts the wait of an instance, but the users were harmed before, for example because the only suitable agent is lost.
	isOlder := verdict.Degradation != nil && e.situation.predatesRelease(onset{since: verdict.Degradation.Since})
	if isOlder && e.Status == core.StatusWaiting && e.Diagnosis != nil && e.Diagnosis.Onset != nil {
		e.Diagnosis.Onset.BeganWithVersion = false
	}
}

// DescribeRequests returns sentences about a verdict that has a degradation or usual errors.
func DescribeRequests(spec core.RunSpec, verdict traffic.Verdict) string {
	if verdict.Degradation != nil {
		return DescribeDegradation(spec, verdict.Degradation)
	}

	share := format.Share(verdict.Summary.Failed, verdict.Summary.Requests)
	return "It failed " + share + " of its latest requests. Its errors have lasted for a day, so they no longer raise an alert."
}

// describeRestrictions returns a sentence, after a space, for each label with which a spec makes the gateways block requests.
func describeRestrictions(spec core.RunSpec) (sentences string) {
	for _, name := range slices.Sorted(maps.Keys(spec.SpecLabels())) {
		switch {
		case name == core.LabelRateLimit:
			sentences += " Requests beyond its label " + name + " get 429."
		case name == core.LabelMaxBody:
			sentences += " Bodies beyond its label " + name + " get 413."
		case strings.HasSuffix(name, "_BACKEND_NETWORK_ALLOWED_ACL"):
			sentences += " Clients outside its label " + name + " get 403."
		}
	}
	return sentences
}

// asClause converts sentences to the form of Explanation.Text, which has no initial capital and no final period. The argument must
// not be empty.
func asClause(sentences string) string {
	return strings.ToLower(sentences[:1]) + strings.TrimSuffix(sentences[1:], ".")
}

// DiagnoseDegradation returns the diagnosis for a spec whose most urgent problem is a degradation.
func (e *Explanation) DiagnoseDegradation(degradation *traffic.Degradation) *core.Diagnosis {
	s := e.situation
	d := &core.Diagnosis{
		Headline:   degradationHeadline(degradation),
		Sentence:   DescribeDegradation(s.spec, degradation),
		Outlook:    "Stadion does not restart instances because of their requests.",
		Reason:     core.ReasonRequests,
		HasProblem: true,
	}

	// If some instances of the current version serve their requests, the version is not the cause, and a rollback would not help.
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
	s.addOnset(d, o)
	d.Advice = append(d.Advice, s.rollbackAdviceAfter(o)...)
	return d
}

// symptomClauses holds a clause for each symptom, which can describe an app or one of its instances.
var symptomClauses = map[traffic.Symptom]string{
	traffic.Failing:   "requests are failing",
	traffic.Hanging:   "requests get no response",
	traffic.Rejecting: "requests are being rejected",
	traffic.Slow:      "requests have become slow",
}

// degradationHeadline returns a sentence with the symptom of a degradation, and with its extent if that can vary.
func degradationHeadline(d *traffic.Degradation) string {
	isFailing := d.Symptom == traffic.Failing
	isPartial := !d.IsSevere && 2*d.Affected <= d.Counts.Sent

	extent := ""
	switch {
	case isFailing && d.IsSevere && 2*d.Affected > d.Counts.Sent:
		extent = "most "
	case isFailing && d.IsSevere:
		extent = "most of the latest "
	case isFailing, isPartial:
		extent = "some "
	}
	return format.Sentence(extent + symptomClauses[d.Symptom])
}

// DescribeAffectedInstance returns the note of an instance that a degradation affects, such as "requests are failing".
func DescribeAffectedInstance(d *traffic.Degradation, id core.InstanceID) string {
	if o := d.Outlier(id); o != nil {
		return describeOutlier(o)
	}
	return symptomClauses[d.Symptom]
}

// DescribeDegradation returns sentences with the evidence of a degradation. They name no other app, so every user who may view
// the spec may read them.
func DescribeDegradation(spec core.RunSpec, degradation *traffic.Degradation) string {
	var sentences []string
	if degradation.Affected > 0 {
		sentences = append(sentences, "In the last "+format.Duration(degradation.Period)+", "+describeAffected(spec, degradation)+".")
	} else if len(degradation.Outliers) == 0 {
		sentences = append(sentences, "The previous leader has found this problem, and too few requests have followed to show a recovery.")
	}

	for n := range min(len(degradation.Outliers), maxNamedOutliers) {
		o := &degradation.Outliers[n]
		sentences = append(sentences, fmt.Sprintf("Instance %s on %s %s.", format.ShortID(o.Instance.ID), o.Instance.Agent.Host,
			describeOutlier(o)))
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
		return subject + " left " + requests + " without a response"
	case traffic.Rejecting:
		return subject + " rejected " + requests + " with a 4xx status or a redirect loop, and its good responses have become rare"
	case traffic.Slow:
		return subject + " needed more than a second for " + requests + ", and its quick responses have become rare"
	}
	return subject + " failed " + requests
}

// describeOutlier returns a phrase that compares an instance with its peers, such as "failed 30 of 30 requests (100%), while its peers
// failed 0 of 60".
func describeOutlier(o *traffic.Outlier) string {
	if !o.IsCompared {
		return "has been worse than its peers, and has not shown a recovery"
	}
	if o.Symptom == traffic.Slow {
		return fmt.Sprintf("needs %s per request, while its peers need %s",
			format.Latency(o.Own.MeanLatencyMs()), format.Latency(o.Peers.MeanLatencyMs()))
	}
	if o.Symptom == traffic.Rejecting {
		return fmt.Sprintf("rejected %s with a 4xx status, while its peers rejected %s of %s", describeShare(o.Own.Rejected, o.Own.Sent),
			format.Number(float64(o.Peers.Rejected)), format.Number(float64(o.Peers.Sent)))
	}
	return fmt.Sprintf("failed %s, while its peers failed %s of %s", describeShare(o.Own.Failed, o.Own.Sent),
		format.Number(float64(o.Peers.Failed)), format.Number(float64(o.Peers.Sent)))
}

func describeShare(part, requests uint64) string {
	return format.Number(float64(part)) + " of " + format.Count(float64(requests), "request") + " (" + format.Share(part, requests) + ")"
}

// notServing returns a clause if a release waits because its new instances respond worse than the stable version, although they pass
// their checks. It returns "" otherwise.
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
		if id != core.AllInstances && s.hasInstanceWithoutDoubt(doubts) {
			subject = "instance " + format.ShortID(id)
		}
		return "the release waits for more evidence, because " + subject + " " + string(doubts[id].Symptom)
	}
	return ""
}

// hasInstanceWithoutDoubt reports whether a release has a running new instance that looks good. Otherwise, no instance stands out.
func (s *situation) hasInstanceWithoutDoubt(doubts map[core.InstanceID]core.Doubt) bool {
	for i := range s.view.InstancesOf(s.Spec) {
		if _, hasDoubt := doubts[i.ID]; !hasDoubt && i.Condition == core.Running && !s.isOutdated(i) {
			return true
		}
	}
	return false
}
