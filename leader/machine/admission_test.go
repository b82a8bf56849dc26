package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// K-18: a postponed launch is neither overdue nor a failure, and its launch timeout starts when it is admitted.
func TestPostponedLaunchIsNoFailure(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	r.offer("a")
	id := r.ids("/web")[0]
	r.status(id, "TASK_STAGING", reason(offers.LaunchPostponed))
	killed := kills(r.wait(6 * time.Minute))
	r.status(id, "TASK_STAGING")
	killed = append(killed, kills(r.wait(time.Minute))...)
	if len(killed) > 0 {
		t.Errorf("kills = %v, want none", killed)
	}
	r.status(id, "TASK_DROPPED", reason(offers.LaunchPostponed))
	failure, hasFailed := r.m.state.Failure("/web")
	relaunched := launches(r.offer("a"))
	if hasFailed || len(relaunched) != 1 {
		t.Errorf("failure = %v and launches = %v, want an immediate launch without a failure", failure, relaunched)
	}
}

// K-03: an instance without any check is available only while its pod is ready.
func TestPodReadinessDecidesAvailability(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","unreachableStrategy":"disabled"}`)
	r.offer("a")
	id := r.ids("/web")[0]
	r.status(id, "TASK_RUNNING", reason(core.ReasonNotReady))
	r.crash()
	r.wantAvailability("after a failover", id, core.Unproven)
	r.status(id, "TASK_UNREACHABLE")
	r.wantAvailability("on a lost node", id, core.Unproven)
	b := r.status(id, "TASK_RUNNING")
	r.wantAvailability("when the pod is ready", id, core.Available)
	if !hasEvent(b, core.EventInstanceAvailability) || !hasEvent(b, "deployment_success") {
		t.Errorf("events = %v, want the availability and the end of the deployment", eventTypes(b))
	}
	r.status(id, "TASK_RUNNING", reason(core.ReasonNotReady))
	r.wantAvailability("when the pod is no longer ready", id, core.Lapsed)
}

// K-16: only a spec with a higher priority uses the resources of other workloads, and never on an excluded agent.
func TestPreemptionAndExclusion(t *testing.T) {
	for _, c := range []struct {
		policy *offers.Policy
		want   int
	}{
		{nil, 0},
		{&offers.Policy{CanPreempt: true, Priority: -1}, 0},
		{&offers.Policy{CanPreempt: true}, 1},
		{&offers.Policy{CanPreempt: true, Excluded: map[string]bool{newRig(t).agent("a").ID: true}}, 0},
	} {
		r := newRig(t, withPolicy(&c.policy))
		r.put(`{"id":"/ml/train","cpus":1}`)
		o := r.offerOf("a")
		o.Preemptible = []offers.Preemptible{{Priority: -1, Resources: core.Resources{CPUs: o.Resources[0].Value}}}
		got := launches(r.do(EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{o}}}))
		if len(got) != c.want {
			t.Errorf("launches with the policy %+v = %v, want %d", c.policy, got, c.want)
		}
	}
}
