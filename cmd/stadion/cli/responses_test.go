package cli

import (
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestDescribeProof(t *testing.T) {
	tried := &watchedSpec{responses: &types.ReleaseResponses{}}
	tried.responses.Candidate.Succeeded = 48
	untried, worker := &watchedSpec{expectsRequests: true}, &watchedSpec{}

	const checksOnly = " serve a request, so only its checks show that it works."
	for want, specs := range map[string]map[core.PathID]*watchedSpec{
		"": {"/a": worker},
		"The new version failed 0 of 48 requests.":    {"/a": tried},
		"No gateway saw the new version" + checksOnly: {"/a": untried},

		"The release of /a failed 0 of 48 requests. No gateway saw the release of /b" + checksOnly: {"/a": tried, "/b": untried},
	} {
		if got := describeProof(specs); got != want {
			t.Errorf("describeProof() = %q, want %q", got, want)
		}
	}
}
