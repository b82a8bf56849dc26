package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/deployments"
)

// trafficRig runs a release of /web, whose old instances are on agent a and whose new ones are on agent b.
type trafficRig struct {
	*rig
	last    ReportResponses
	working core.InstanceID // a new instance that fails no request, if any
	idle    core.InstanceID // a new instance that gets no request, if any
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
	r.report(seconds, working, core.InstanceResponses{Sent: 20, Warm: core.Responses{Succeeded: 20 - failed, Failed: failed}})
}

var (
	working  = core.InstanceResponses{Sent: 20, Warm: core.Responses{Succeeded: 20}}
	failing  = core.InstanceResponses{Sent: 20, Warm: core.Responses{Failed: 20}}
	hanging  = core.InstanceResponses{Sent: 20, Overdue: 20}
	refusing = core.InstanceResponses{Unconnected: 20}
)

// report reports the given counts for each running old and new instance once per second. New instances can have several ports.
func (r *trafficRig) report(seconds int, old core.InstanceResponses, newPorts ...core.InstanceResponses) {
	for range seconds {
		r.wait(time.Second)
		reported := SpecResponses{ID: "/web"}
		for i := range r.m.state.InstancesOf("/web") {
			if i.Condition != core.Running || i.Goal != core.GoalRunning || i.ID == r.idle {
				continue
			}

			for port, counts := range newPorts {
				if i.Agent.Host != "b" || i.ID == r.working {
					counts = old
				}
				counts.Instance, counts.Version, counts.Backend = i.ID, i.Version, fmt.Sprint(port)
				reported.Instances = append(reported.Instances, counts)
			}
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

func TestRemedyForWorseCandidateMatchesItsSymptom(t *testing.T) {
	for want, unconnected := range map[string]uint64{"--rollback=false": 0, "check the firewalls": 100} {
		r := newTrafficRig(t, `"instances":2`, protectingPolicy)
		counts := failing
		counts.Unconnected = unconnected

		r.report(4, working, counts)
		if got := r.failure(); !strings.Contains(got, want) {
			t.Errorf("failure = %q, want it to contain %q", got, want)
		}
	}
}

func TestStoppedVersionIsDescribedByItsEarlierRequests(t *testing.T) {
	for want, succeeded := range map[string]uint64{
		"v1 failed 0 of 200 requests before the release": 200,
		"v1 received no requests during the release":     0,
	} {
		r := newTrafficRig(t, `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`, protectingPolicy)
		r.status(r.launchedOnAgent("a")[0], "TASK_KILLED")
		r.launchAndRun("/web", "b")

		counts := failing
		counts.BeforeRelease.Succeeded = succeeded
		r.report(62, working, counts)
		if got := r.failure(); !strings.Contains(got, want) {
			t.Errorf("failure = %q, want it to contain %q", got, want)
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
	if len(r.m.releases.evidence) > 0 || !r.m.state.ReleaseResponses("/web").IsZero() {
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

func TestCandidateThatCompletesNoRequestReplacesNothingAndFails(t *testing.T) {
	hashed := core.InstanceResponses{Sent: 20, Uncompared: core.Responses{Failed: 20}}
	for name, c := range map[string]struct {
		ports []core.InstanceResponses
		want  string
	}{
		"hangs":                 {[]core.InstanceResponses{hanging}, "v2 leaves requests without a response"},
		"refuses":               {[]core.InstanceResponses{refusing}, "v2 does not accept the gateway's connections"},
		"refuses on one port":   {[]core.InstanceResponses{refusing, working}, "v2 does not accept the gateway's connections"},
		"fails hashed requests": {[]core.InstanceResponses{hashed}, "v2 fails requests"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTrafficRig(t, `"instances":2`, protectingPolicy)
			r.report(55, working, c.ports...)
			if r.failure() != "" || r.servingOn("a") != 2 {
				t.Fatalf("during the stall, the failure is %q and %d old instances serve", r.failure(), r.servingOn("a"))
			}

			r.report(8, working, c.ports...)
			if !strings.HasPrefix(r.failure(), c.want) || r.servingOn("a") != 2 || r.servingOn("b") != 0 {
				t.Errorf("after the failure %q, %d old and %d new instances serve", r.failure(), r.servingOn("a"), r.servingOn("b"))
			}
		})
	}
}

func TestHealthyTimeEndsWithTheDoubt(t *testing.T) {
	pinned := core.InstanceResponses{Pinned: core.Responses{Failed: 20}}
	for name, c := range map[string]struct {
		old, new           core.InstanceResponses
		seconds, doneAfter int
	}{
		"slow first request": {working, hanging, 2, 10},
		"late start":         {working, refusing, 20, 24},
		"both versions hang": {hanging, hanging, 9, 10},
		"shared outage":      {failing, failing, 9, 10},
		"pinned visitor":     {working, pinned, 9, 10},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTrafficRig(t, `"instances":2`, protectingPolicy)
			r.report(c.seconds, c.old, c.new)
			r.serve(c.doneAfter-c.seconds-1, 0)
			if r.servingOn("a") != 2 {
				t.Errorf("an old instance has stopped before %d s", c.doneAfter)
			}

			r.serve(1, 0)
			if r.servingOn("a") != 0 || r.failure() != "" {
				t.Errorf("after %d s, %d old instances serve, and the failure is %q", c.doneAfter, r.servingOn("a"), r.failure())
			}
		})
	}
}

func TestErrorsOfTheStableVersionDoNotProveAStalledCandidate(t *testing.T) {
	for seconds, counts := range map[int]core.InstanceResponses{5: hanging, 20: refusing} {
		r := newTrafficRig(t, `"instances":2`, protectingPolicy)
		r.report(20, working, counts)
		r.report(seconds, failing, counts)

		if r.servingOn("a") != 2 {
			t.Errorf("with the counts %+v, %d old instances serve", counts, r.servingOn("a"))
		}
	}
}

// All clients end up waiting for the candidate, so neither version is sent another request.
func TestCandidateThatHangsAfterItsFirstSuccessReplacesNothing(t *testing.T) {
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	r.serve(2, 0)
	r.report(55, core.InstanceResponses{}, core.InstanceResponses{Overdue: 8})

	if r.servingOn("a") != 2 {
		t.Errorf("%d old instances serve", r.servingOn("a"))
	}
}

func TestSlowUploadsToAQuietAppFailNoRelease(t *testing.T) {
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	uploads := core.InstanceResponses{Sent: 3, Overdue: 3, BeforeRelease: working.Judged()}
	r.report(1, uploads, uploads)
	uploads.Sent = 0
	r.report(70, uploads, uploads)

	if r.failure() != "" || r.servingOn("b") != 2 {
		t.Errorf("%d new instances serve, and the failure is %q", r.servingOn("b"), r.failure())
	}
}

const blueGreenFields = `"instances":2,"labels":{"STADION_CANARY":"2","STADION_CANARY_WEIGHT":"100"}`

func TestIdleStableVersionIsComparedByItsLatestRequests(t *testing.T) {
	for failedBefore, wantFailure := range map[uint64]bool{0: true, 100: false} {
		r := newTrafficRig(t, blueGreenFields, protectingPolicy)
		r.report(5, core.InstanceResponses{}, core.InstanceResponses{
			Sent:          20,
			Warm:          core.Responses{Succeeded: 10, Failed: 10},
			BeforeRelease: core.Requests{Sent: 200, Responses: core.Responses{Succeeded: 200 - failedBefore, Failed: failedBefore}},
		})

		if (r.failure() != "") != wantFailure {
			t.Errorf("after %d earlier errors, the failure is %q", failedBefore, r.failure())
		}
	}
}

func TestPromotionOfABrokenCandidateNeedsForce(t *testing.T) {
	for _, counts := range []core.InstanceResponses{failing, hanging} {
		r := newTrafficRig(t, blueGreenFields, core.RollbackPolicy{})
		r.report(2, working, counts)
		d, _ := r.m.state.HolderOf("/web")

		if err := r.m.releases.promote(Promote{ID: d.ID}); err == nil || !strings.Contains(err.Error(), "--force") {
			t.Fatalf("with the counts %+v, the promotion returned %v", counts, err)
		}
		r.mustRequest(Promote{ID: d.ID, Force: true})
	}
}

func TestCanariesWithoutRequestsAreJudgedAfterTheirPromotion(t *testing.T) {
	r := newTrafficRig(t, strings.Replace(blueGreenFields, "100", "0", 1), protectingPolicy)
	r.report(15, working, core.InstanceResponses{})
	d, _ := r.m.state.HolderOf("/web")
	r.mustRequest(Promote{ID: d.ID})
	r.serve(5, 20)

	if r.failure() == "" || r.servingOn("a") != 2 {
		t.Errorf("%d old instances serve, and the failure is %q", r.servingOn("a"), r.failure())
	}
}

func TestRetryOfOneInstanceDoesNotProveAnotherStalledOne(t *testing.T) {
	r := newTrafficRig(t, `"instances":3`, core.RollbackPolicy{Failures: 1, HealthySeconds: 50})
	candidates := r.launchedOnAgent("b")
	r.working, r.idle = candidates[0], candidates[1]
	r.report(40, working, hanging)

	r.idle = ""
	r.report(25, working, hanging)

	if reason := r.get(candidates[2]).KillReason; reason != deployments.KilledForRetry {
		t.Fatalf("kill reason of the first stalled instance = %q, want a retry; failure: %q", reason, r.failure())
	}
	if n := r.servingOn("a"); n != 3 {
		t.Errorf("%d old instances serve beside a candidate that looks worse, want 3", n)
	}
}

// A task that hangs often ignores SIGTERM too. It gets no requests while it is being killed, so nothing shows a stall.
func TestInstanceThatIsKilledForARetryProvesNothing(t *testing.T) {
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	candidates := r.launchedOnAgent("b")
	r.working = candidates[0]
	r.report(62, working, hanging)

	r.idle = candidates[1]
	r.report(25, working, hanging)

	if n := r.servingOn("a"); n != 1 {
		t.Errorf("%d old instances serve beside one working new instance, want 1", n)
	}
}

func TestDoubtIsDecidedWithoutFurtherReports(t *testing.T) {
	for seconds, wantFailure := range map[int]bool{1: false, 3: true} {
		r := newTrafficRig(t, `"instances":1`, protectingPolicy)
		r.report(seconds, working, core.InstanceResponses{Sent: 1, Warm: core.Responses{Failed: 1}})
		r.wait(50 * time.Second)
		if r.servingOn("a") != 1 {
			t.Fatalf("after %d errors, the old instance has stopped during the doubt", seconds)
		}

		r.wait(20 * time.Second)
		if (r.failure() != "") != wantFailure || (r.servingOn("a") == 1) != wantFailure {
			t.Errorf("after %d errors, %d old instances serve, and the failure is %q", seconds, r.servingOn("a"), r.failure())
		}
	}
}

func TestCandidateThatRejectsMostRequestsFails(t *testing.T) {
	rejecting := working
	rejecting.Rejected = rejecting.Sent
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	r.report(7, working, rejecting)

	if got := r.failure(); !strings.Contains(got, "with a 4xx status") || !strings.Contains(got, "--rollback=false") {
		t.Errorf("failure = %q, want the rejections and the way to release them on purpose", got)
	}
}
