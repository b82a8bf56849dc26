package cli

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/deployments"
	"stadion/marathonapi/types"
)

func TestFailedRequestsFailAChangeWithoutWayBack(t *testing.T) {
	for name, c := range map[string]struct {
		rollback, labels string
		later            core.Responses
		wantFailure      bool
	}{
		"keeps failing": {rollback: types.DefaultRollback, later: core.Responses{Failed: 2, Succeeded: 1}, wantFailure: true},
		"clients leave": {rollback: types.DefaultRollback, wantFailure: true},
		"recovers":      {rollback: types.DefaultRollback, later: core.Responses{Succeeded: 1}},
		"flag":          {rollback: "false"},
		"label":         {rollback: types.DefaultRollback, labels: `"STADION_ROLLBACK":"false"`},
		"not a release": {},
	} {
		w := &changeWatcher{changeOptions: &changeOptions{rollback: c.rollback}}
		w.steady = time.Second

		s := &watchedSpec{StatusDetail: &types.StatusDetail{}, needsVerdict: true}
		s.Definition = []byte(`{"labels":{` + c.labels + `}}`)
		s.Diagnosis = &core.Diagnosis{Reason: core.ReasonRequests, Sentence: "v1 failed 9 of 9 requests."}
		w.watchRequests(s, 1)

		s.Diagnosis, s.Traffic = nil, []types.VersionTraffic{{Requests: core.Requests{Responses: c.later}}}
		w.watchRequests(s, 2)

		if got := s.failure.isFinal(1 + deployments.DoubtLimitMs); got != c.wantFailure {
			t.Errorf("%s: the change fails: %t, want %t", name, got, c.wantFailure)
		}
	}
}
