package cli

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// printRequests prints how many requests each version of an app or pod has failed during its release, or else recently.
func (c *invocation) printRequests(d *types.StatusDetail) {
	if d.Release != nil && d.Release.Responses != nil {
		c.out.PrintLine("%s", d.Release.Responses)
		return
	}

	var clauses []string
	for _, v := range d.Traffic {
		if v.Version != 0 {
			clauses = append(clauses, format.FinishedRequests(v.Name, v.Requests))
		}
	}

	// The diagnosis or a note has the counts of a degradation, and a maintenance page is not a failure.
	if len(clauses) > 0 && d.Degradation == nil && d.Status != core.StatusMaintenance {
		c.out.PrintLine("In about the last 10 seconds, %s.", strings.Join(clauses, ", and "))
	}
}

// printResponses compares the versions of the watched releases in which requests have failed. It warns about errors
// that the server has not acted on, because it had no comparison or the release has no rollback policy.
func (w *changeWatcher) printResponses() {
	for _, id := range w.ids() {
		r := w.specs[id].responses
		if r == nil {
			continue
		}

		isUnanswered := r.Candidate.Sent > 0 && r.Candidate.Total() == 0
		if r.Candidate.Failed+r.Stable.Failed > 0 || r.IsCandidateWorse || isUnanswered {
			w.log.PrintLine("%s: %s", id, r)
		}

		hasUnjudgedErrors := !r.HasComparison && r.Candidate.Failed > 0
		if !hasUnjudgedErrors && !r.IsCandidateWorse && !r.Candidate.HaveMostlyFailed() {
			continue
		}

		// The errors may have another cause, such as an incident that the release is meant to fix.
		rollbackHint := ""
		if d := w.specs[id].StatusDetail; r.IsCandidateWorse || (d != nil && d.Diagnosis.FindAdvice(core.AdviceRollback) != nil) {
			rollbackHint = ". To undo the release: " + w.commandf("rollback %s", id)
		}
		w.log.PrintLine("warning: %s of %s has failed %s and was not rolled back. Details: %s%s",
			r.Candidate.Version, id, format.Count(float64(r.Candidate.Failed), "request"), w.commandf("why %s", id), rollbackHint)
	}
}

// testedRequests returns requests that the new version has received. The server counts them only during a release that has a
// stable version, so the recent traffic serves for a first deployment, and for a release that ends before the command does.
func (s *watchedSpec) testedRequests() (counted core.Requests) {
	if s.responses != nil {
		counted = s.responses.Candidate.Requests
	}

	// The two periods can overlap, so they cannot be added. The one with more failures must not be hidden.
	for _, v := range s.Traffic {
		if v.Maintenance > 0 { // Such a version is not meant to serve.
			continue
		}

		saysMore := cmp.Or(
			cmp.Compare(v.Requests.Failed, counted.Failed),
			cmp.Compare(v.Requests.Total(), counted.Total()),
			cmp.Compare(v.Requests.Sent, counted.Sent)) > 0
		if v.Name == s.Version && saysMore {
			counted.Sent, counted.Responses = v.Requests.Sent, v.Requests.Responses
		}
	}

	// On a quiet site, the recent traffic can lack the failures again by the end of the wait.
	if counted.Failed == 0 {
		return counted.Plus(s.mostFailed)
	}
	return counted
}

func (s *watchedSpec) expectsRequests() bool {
	return s.Wiring.HasRoutes || s.responses != nil || schemeFromHealthChecks(s.Definition) != ""
}

// describeProof says how many requests have tested the released versions, and which versions lack such a test although
// they need it. The checks suffice for a version that has received no requests, such as a database or a quiet site. The result
// ends with the reports that the server has missed.
func describeProof(specs map[core.PathID]*watchedSpec) string {
	var tried, untried, unchecked, unobserved []string
	var sum core.Requests
	for _, id := range slices.Sorted(maps.Keys(specs)) {
		s := specs[id]
		if s.StatusDetail == nil || s.Desired == 0 {
			continue
		}

		// The missing reports also matter to a command that has started to wait after the end of the release.
		unobserved = append(unobserved, s.Unobserved...)
		if !s.isReleased {
			continue
		}

		switch requests := s.testedRequests(); {
		case requests.Total() > 0:
			tried = append(tried, string(id))
			sum = sum.Plus(requests)
		case !s.expectsRequests():
		case hasHealthCheck(s.Definition) || gjson.GetBytes(s.Definition, "readinessChecks.0").Exists():
			if requests.Sent > 0 {
				untried = append(untried, string(id))
			}
		default:
			unchecked = append(unchecked, string(id))
		}
	}

	subjectOf := func(ids []string) string {
		if len(specs) == 1 {
			return "new version"
		}
		return "release of " + format.List(ids, 3)
	}

	var sentences []string
	if len(tried) > 0 {
		sentences = append(sentences, format.Requests("The "+subjectOf(tried), sum)+".")
	}
	if len(untried) > 0 {
		sentences = append(sentences, "No gateway saw the "+subjectOf(untried)+" serve a request, so only its checks show that it works.")
	}
	if len(unchecked) > 0 {
		sentences = append(sentences, "No gateway saw the "+subjectOf(unchecked)+" serve a request, and no check has tested it.")
	}

	slices.Sort(unobserved)
	return strings.Join(append(sentences, slices.Compact(unobserved)...), " ")
}
