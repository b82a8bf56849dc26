package cli

// This file keeps a command from reporting success for a version that fails its requests, but that the server cannot roll back.
// The server finishes such a deployment, because waiting would only lock the app against a fix.

import (
	"slices"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/marathonapi/types"
)

// requestFailure describes a time in which a version fails its requests. It is zero if there is none.
type requestFailure struct {
	since    core.Timestamp
	evidence string // a sentence with the latest counts
}

// isFinal reports whether the failure has lasted for as long as a release would wait for a slow start.
func (f requestFailure) isFinal(now core.Timestamp) bool {
	return f.since != 0 && now >= f.since+deployments.DoubtLimitMs
}

// watchRequests updates s.failure from the last poll.
func (w *changeWatcher) watchRequests(s *watchedSpec, now core.Timestamp) {
	if !s.needsVerdict || w.toleratesErrors(s.StatusDetail) {
		return
	}

	evidence := s.describeFailedRequests()
	switch {
	case evidence != "" && s.failure.since == 0:
		s.failure = requestFailure{since: now, evidence: evidence}
	case evidence != "":
		s.failure.evidence = evidence
	case servesMostRequests(s.StatusDetail): // Clients that have left prove no recovery.
		s.failure = requestFailure{}
	}
}

// toleratesErrors reports whether the rollback policy of the command or of the definition accepts failed requests.
func (w *changeWatcher) toleratesErrors(d *types.StatusDetail) bool {
	// An invalid policy is disabled, as on the server.
	policy, _ := deployments.ParseRollbackPolicy(w.changeOptions.rollback)
	if label := gjson.GetBytes(d.Definition, "labels."+deployments.LabelRollback); label.Exists() && policy.IsDefault {
		policy, _ = deployments.ParseRollbackPolicy(label.Str)
	}
	return policy.Failures == 0 || w.steady == 0
}

// describeFailedRequests returns the server's evidence that the current version fails its requests, or "" if it has none.
func (s *watchedSpec) describeFailedRequests() string {
	// The status of a quiet app needs several requests to recover, which can take longer than the command waits.
	if failsMostRequests(s.StatusDetail) && !servesMostRequests(s.StatusDetail) {
		return s.Diagnosis.Sentence
	}

	r := s.responses
	if r == nil {
		return ""
	}

	// A version that is only starting slowly looks broken too, so that finding expires with the release.
	isBroken := r.IsCandidateBroken && s.Release != nil
	if r.IsCandidateWorse || isBroken {
		return "In this release, " + format.Requests(r.Candidate.Version, r.Candidate.Requests) + "."
	}
	return ""
}

func failsMostRequests(d *types.StatusDetail) bool {
	return d.Diagnosis != nil && d.Diagnosis.Reason == core.ReasonRequests
}

func servesMostRequests(d *types.StatusDetail) bool {
	return slices.ContainsFunc(d.Traffic, func(v types.VersionTraffic) bool {
		return v.Name == d.Version && v.Requests.Succeeded > 0 && !v.Requests.HaveMostlyFailed()
	})
}
