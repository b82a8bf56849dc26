package cli

import (
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// printRequests prints how many requests each version of an app or pod has failed during its release, or else recently.
func (c *invocation) printRequests(d *types.StatusDetail) {
	if d.Release != nil && d.Release.Responses != nil {
		c.out.printLine("%s", d.Release.Responses)
		return
	}

	var clauses []string
	for _, v := range d.Traffic {
		if v.Version != 0 {
			clauses = append(clauses, format.Responses(v.Name, v.Requests))
		}
	}

	isInDiagnosis := d.Diagnosis != nil && d.Diagnosis.Reason == core.ReasonRequests
	if len(clauses) > 0 && !isInDiagnosis {
		c.out.printLine("In the last 10 seconds, %s.", strings.Join(clauses, ", and "))
	}
}

// printResponses prints the responses that were last seen during the watched releases. It warns about errors that the server has
// not acted on, because it had no comparison or the release has no rollback policy.
func (w *changeWatcher) printResponses() {
	for _, id := range w.ids() {
		r := w.specs[id].responses
		if r == nil {
			continue
		}

		w.log.printLine("%s: %s", id, r)

		hasUnjudgedErrors := !r.HasComparison && r.Candidate.Failed > 0
		if hasUnjudgedErrors || r.IsCandidateWorse || r.Candidate.HaveMostlyFailed() {
			w.log.printLine("warning: %s of %s has failed %s and was not rolled back. Details: stadion why %[2]s. To undo the release: "+
				"stadion rollback %[2]s", r.Candidate.Version, id, format.Count(float64(r.Candidate.Failed), "request"))
		}
	}
}

// describeProof says how many requests have tested the released versions, and which versions only their checks have tested. It
// returns "" if none of them is meant to get requests.
func describeProof(specs map[core.PathID]*watchedSpec) string {
	var tried, untried []string
	var sum core.Requests
	for _, id := range slices.Sorted(maps.Keys(specs)) {
		switch s := specs[id]; {
		case s.responses != nil && s.responses.Candidate.Total() > 0:
			tried = append(tried, string(id))
			sum = sum.Plus(s.responses.Candidate.Requests)
		case s.expectsRequests:
			untried = append(untried, string(id))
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
	return strings.Join(sentences, " ")
}
