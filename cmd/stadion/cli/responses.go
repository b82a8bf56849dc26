package cli

import (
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
// not acted on, because it had no comparison or the release has no rollback policy. It also warns about an untried version.
func (w *changeWatcher) printResponses() {
	for _, id := range w.ids() {
		r := w.specs[id].responses
		if r == nil {
			continue
		}

		w.log.printLine("%s: %s", id, r)
		if r.Stable.Count() > 0 && r.Candidate.Count() == 0 {
			w.log.printLine("warning: %s had traffic, but %s received none of it, so only its checks show that it works.", id,
				r.Candidate.Version)
		}

		hasUnjudgedErrors := !r.HasComparison && r.Candidate.Failed > 0
		if hasUnjudgedErrors || r.IsCandidateWorse || r.Candidate.HaveMostlyFailed() {
			w.log.printLine("warning: %s of %s has failed %s and was not rolled back. Details: stadion why %[2]s. To undo the release: "+
				"stadion rollback %[2]s", r.Candidate.Version, id, format.Count(float64(r.Candidate.Failed), "request"))
		}
	}
}
