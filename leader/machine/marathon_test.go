package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// startUpgrade runs one old and one new instance of /web. The new one never becomes healthy.
func startUpgrade(r *rig) (deployment string, old core.InstanceID) {
	old = r.deployRunning(`{"id":"/web"}`)[0]
	res, _ := r.put(`{"id":"/web","cmd":"new","healthChecks":[{"protocol":"MESOS_TCP","portIndex":0}]}`)
	r.launchAndRun("/web", "b")
	return res.Deployment, old
}

func TestForcedDeploymentDeletionKeepsInstancesForOneScaleInterval(t *testing.T) {
	r := newRig(t)
	deployment, _ := startUpgrade(r)
	_, b, _ := r.request(CancelDeployment{ID: deployment, Force: true})
	b.add(r.wait(ms(r.cfg.ScaleIntervalMs) - time.Second))
	if got := kills(b); len(got) > 0 {
		t.Fatalf("killed %v before the interval had passed", got)
	}
	if got := kills(r.wait(2 * time.Second)); len(got) != 1 || len(r.m.specs.surplusKeptUntil) > 0 {
		t.Errorf("killed %v after the interval, want one task; still kept: %v", got, r.m.specs.surplusKeptUntil)
	}
}

func TestExitRemovesTheUnprovenSurplusAfterForcedDeploymentDeletion(t *testing.T) {
	r := newRig(t)
	deployment, old := startUpgrade(r)
	r.mustRequest(CancelDeployment{ID: deployment, Force: true})
	killed := kills(r.status(old, "TASK_FAILED"))
	if len(killed) != 1 || !r.get(old).IsScheduled() {
		t.Errorf("killed %v, want the new task killed and the old instance relaunched", killed)
	}
}

func TestTerminatedTaskKeepsOnlyFailedHealthChecks(t *testing.T) {
	for last, wantResult := range map[core.Health]bool{core.Healthy: false, core.Unhealthy: true} {
		r := newRig(t)
		id := r.deployRunning(`{"id":"/web","backoffSeconds":0,` +
			`"healthChecks":[{"protocol":"MESOS_TCP","portIndex":0,"gracePeriodSeconds":0}]}`)[0]
		r.status(id, "TASK_RUNNING", health(last))
		b := r.status(id, "TASK_FAILED")
		if some, alive := r.m.state.Health(id).Summary(); some != wantResult || some && alive {
			t.Errorf("last health %d: has a result: %v, alive: %v", last, some, alive)
		}
		if !hasEvent(b, "instance_health_changed_event") {
			t.Errorf("last health %d: events are %v", last, eventTypes(b))
		}
		r.offer("a")
		if results := r.m.state.Health(id); r.get(id).Incarnation != 2 || results != nil {
			t.Errorf("last health %d: incarnation %d has the results %+v", last, r.get(id).Incarnation, results)
		}
	}
}

func TestHealthChangeIsPublishedOnce(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web","healthChecks":[{"protocol":"MESOS_TCP","portIndex":0}]}`)[0]
	count := 0
	for _, kind := range eventTypes(r.status(id, "TASK_RUNNING", health(core.Healthy))) {
		if kind == "instance_health_changed_event" {
			count++
		}
	}
	if count != 1 {
		t.Errorf("published %d events, want 1", count)
	}
}

func TestUnreachableTaskHidesItsAddressesUntilItReturns(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web","unreachableStrategy":{"inactiveAfterSeconds":300,"expungeAfterSeconds":600}}`)[0]
	r.status(id, "TASK_RUNNING", func(u *offers.StatusUpdate) { u.IPs = []core.IPAddress{{Address: "10.0.0.1"}} })
	for _, step := range []struct {
		state string
		want  int
	}{{"TASK_UNREACHABLE", 0}, {"TASK_RUNNING", 1}, {"TASK_UNREACHABLE", 0}, {"TASK_GONE", 0}} {
		r.status(id, step.state)
		if got := r.get(id).Tasks[0].Addresses(); len(got) != step.want {
			t.Errorf("after %s the addresses are %v, want %d", step.state, got, step.want)
		}
	}
}
