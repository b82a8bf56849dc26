package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
)

// trafficRig runs a release of /web, whose old instances are on agent a and whose new ones are on agent b.
type trafficRig struct {
	*rig
	last ReportResponses
}

func newTrafficRig(t *testing.T, fields string, policy core.RollbackPolicy) *trafficRig {
	r := &trafficRig{rig: newRig(t)}
	r.catchUp("edge")
	r.deployRunning(`{"id":"/web","cmd":"old",` + fields + `}`)
	r.wait(time.Minute)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/web","cmd":"new",`+fields+`}`)}, RollbackPolicy: &policy})
	r.launchAndRun("/web", "b")
	return r
}

// serve reports 20 responses of each running instance once per second. The new instances fail the given number of them.
func (r *trafficRig) serve(seconds int, failed uint64) {
	for range seconds {
		r.wait(time.Second)
		reported := SpecResponses{ID: "/web"}
		for i := range r.m.state.InstancesOf("/web") {
			if i.Condition != core.Running || i.Goal != core.GoalRunning {
				continue
			}

			counts := core.Responses{Succeeded: 20}
			if i.Agent.Host == "b" {
				counts = core.Responses{Succeeded: 20 - failed, Failed: failed}
			}
			reported.Instances = append(reported.Instances, core.InstanceResponses{Instance: i.ID, Version: i.Version, Warm: counts})
		}

		r.last = ReportResponses{Gateway: "edge", SampledAt: r.now, Specs: []SpecResponses{reported}}
		r.mustRequest(r.last)
	}
}

func (r *trafficRig) failure() string {
	if d, hasFailed := r.m.state.FailedDeploymentOf("/web"); hasFailed {
		return d.Failure
	}
	return ""
}

// servingOn returns the number of running instances on an agent that are not being stopped.
func (r *trafficRig) servingOn(agent string) (n int) {
	for _, id := range r.launchedOnAgent(agent) {
		if i := r.get(id); i.Condition == core.Running && i.Goal == core.GoalRunning {
			n++
		}
	}
	return n
}

var protectingPolicy = core.RollbackPolicy{Failures: 1, HealthySeconds: 10}

func TestFailedRequestsFailOnlyReleasesThatCrashesWouldFail(t *testing.T) {
	for _, c := range []struct {
		policy      core.RollbackPolicy
		wantFailure bool
	}{
		{protectingPolicy, true},
		{core.RollbackPolicy{TimeoutSeconds: 60, HealthySeconds: 10}, false},
	} {
		r := newTrafficRig(t, `"instances":2`, c.policy)
		r.serve(4, 20)

		const reason = "v2 failed 160 of 160 requests, and v1 failed 0 of 160 requests"
		if got := r.failure(); strings.HasPrefix(got, reason) != c.wantFailure {
			t.Errorf("failure with the policy %+v = %q, want %q: %t", c.policy, got, reason, c.wantFailure)
		}
		if r.m.state.ReleaseResponses("/web").IsCandidateWorse == c.wantFailure {
			t.Errorf("with the policy %+v, the responses are %+v", c.policy, r.m.state.ReleaseResponses("/web"))
		}
	}
}

func TestRepeatedReportIsNoEvidence(t *testing.T) {
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	r.serve(1, 20)
	for range 8 {
		r.wait(time.Second)
		r.mustRequest(r.last)
	}

	if got := r.m.state.ReleaseResponses("/web").Candidate; got.Failed != 40 || r.failure() != "" {
		t.Errorf("after one report and its repetitions, the candidate has %+v and the failure %q", got, r.failure())
	}
}

func TestEvidenceEndsWithItsRelease(t *testing.T) {
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	r.serve(3, 20)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/web","cmd":"fix","instances":2}`)}, RollbackPolicy: &protectingPolicy,
		Force: true})

	r.last.SampledAt++ // The report is late instead of repeated.
	r.mustRequest(r.last)
	if got := r.m.state.ReleaseResponses("/web").Candidate; got.Total() > 0 {
		t.Errorf("the fix has the responses %+v of its predecessor", got)
	}

	r.change(core.Change{Remove: []core.PathID{"/web"}, Force: true})
	if len(r.m.evidence) > 0 || r.m.state.ReleaseResponses("/web") != (core.ReleaseResponses{}) {
		t.Error("the evidence remains after the deletion of the app")
	}
}

// In the second half of a rollout, the stable version alone is below the minimum health capacity.
func TestCandidateStopsAtOnceIfItFailsMostRequests(t *testing.T) {
	for failed, wantServing := range map[uint64]bool{20: false, 6: true} {
		t.Run(fmt.Sprint(failed), func(t *testing.T) {
			r := newTrafficRig(t, `"instances":4,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0.5}`, protectingPolicy)
			r.serve(11, 0)
			for n := 0; r.failure() == "" && n < 9; n++ {
				r.serve(1, failed)
			}

			if r.failure() == "" || r.servingOn("a") != 2 || (r.servingOn("b") > 0) != wantServing {
				t.Errorf("after the failure %q, %d old and %d new instances serve; want 2 old ones, and new ones: %t", r.failure(),
					r.servingOn("a"), r.servingOn("b"), wantServing)
			}
		})
	}
}
