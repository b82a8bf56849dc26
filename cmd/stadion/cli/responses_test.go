package cli

import (
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestDescribeProof(t *testing.T) {
	released := func(hasRoutes bool, definition string, traffic ...types.VersionTraffic) *watchedSpec {
		d := &types.StatusDetail{Wiring: types.Wiring{HasRoutes: hasRoutes}, Definition: []byte(definition), Traffic: traffic}
		d.Version, d.Desired = "v2", 1
		return &watchedSpec{StatusDetail: d, isReleased: true}
	}
	old := types.VersionTraffic{Name: "v1", Requests: core.Requests{Responses: core.Responses{Succeeded: 99}}}
	recent := types.VersionTraffic{Name: "v2", Requests: core.Requests{Responses: core.Responses{Succeeded: 5, Failed: 2}}}

	tried, untried, worker := released(true, ""), released(true, `{"healthChecks":[{}]}`, old), released(false, "")
	hanging := released(true, `{"healthChecks":[{}]}`, types.VersionTraffic{Name: "v2", Requests: core.Requests{Sent: 9}})
	tried.responses = &types.ReleaseResponses{}
	tried.responses.Candidate.Succeeded = 48

	unobserved := released(true, `{"healthChecks":[{}]}`)
	unobserved.Unobserved = []string{"Reports are missing."}

	// "stadion deployment wait" can start after the release has finished.
	finished := &watchedSpec{StatusDetail: &types.StatusDetail{Unobserved: []string{"Reports were missing."}}}
	finished.Desired = 1

	const checksOnly = " serve a request, so only its checks show that it works."
	for want, specs := range map[string]map[core.PathID]*watchedSpec{
		"":                      {"/a": worker, "/b": untried},
		"Reports are missing.":  {"/a": unobserved, "/b": unobserved},
		"Reports were missing.": {"/a": finished},
		"The new version failed 0 of 48 requests.":    {"/a": tried},
		"No gateway saw the new version" + checksOnly: {"/a": hanging},
		"The new version failed 2 of 7 requests.":     {"/a": released(true, "", recent, old)},

		"No gateway saw the new version serve a request, and no check has tested it.": {"/a": released(true, "")},

		"The release of /a failed 0 of 48 requests. No gateway saw the release of /b" + checksOnly: {"/a": tried, "/b": hanging},
	} {
		if got := describeProof(specs); got != want {
			t.Errorf("describeProof() = %q, want %q", got, want)
		}
	}
}
