package status

import (
	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/explain"
	"stadion/marathonapi/types"
)

// releaseResponses returns the responses of both versions during the release of a spec, or nil if there were none.
func (r *Reader) releaseResponses(spec core.RunSpec) *types.ReleaseResponses {
	counts := r.View.ReleaseResponses(spec.SpecID())
	stable := observed.ComparedVersion(r.View, spec.SpecID())
	if stable == nil || counts.IsZero() {
		return nil
	}

	return &types.ReleaseResponses{
		Candidate:         types.VersionResponses{Version: format.Version(spec), Requests: counts.Candidate},
		Stable:            types.VersionResponses{Version: format.ComparedVersion(stable, spec), Requests: counts.Stable},
		HasComparison:     counts.HasComparison,
		IsCandidateWorse:  counts.IsCandidateWorse,
		IsCandidateBroken: counts.IsCandidateBroken(),
	}
}

// FailingRequests returns the evidence that a spec fails most of its requests, or nil if it does not.
func (r *Reader) FailingRequests(spec core.RunSpec) *explain.FailingRequests {
	id := spec.SpecID()
	return explain.FindFailingRequests(spec, CurrentRequests(spec, r.Traffic[id]), r.FailureStreaks[id], r.Now)
}

// CurrentRequests returns the requests that the current configuration of a spec has served. Those of earlier
// configurations do not count, so that a fix or a rollback takes effect at once.
func CurrentRequests(spec core.RunSpec, traffic []types.VersionTraffic) (sum core.Requests) {
	for _, v := range traffic {
		if v.Version != 0 && spec.SpecVersionInfo().IsUpToDate(v.Version) {
			sum = sum.Plus(v.Requests)
		}
	}
	return sum
}
