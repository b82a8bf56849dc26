package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// TestExecutorHealthSurvivesFailover checks that health reported by the executor survives a failover. Otherwise an upgrade
// would kill the only healthy instance (R7, D-45).
func TestExecutorHealthSurvivesFailover(t *testing.T) {
	r := newRig(t)
	app := func(cmd string) *core.App {
		a := testApp(t, `{"id":"/a","cmd":"`+cmd+
			`","upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":1}}`)
		a.HealthChecks = []core.HealthCheck{{Protocol: "MESOS_TCP", IntervalSeconds: 5, TimeoutSeconds: 2,
			MaxConsecutiveFailures: 3}}
		return a
	}
	r.change(core.Change{Put: []core.RunSpec{app("old")}})
	ids := r.launchAndRun("/a", "a")
	r.status(ids[0], "TASK_RUNNING", health(core.Healthy))
	r.crash()
	if c := r.m.state.Counts("/a"); c.Healthy != 1 {
		t.Fatalf("counts of the new term: %+v", c)
	}
	_, b := r.change(core.Change{Put: []core.RunSpec{app("new")}})
	if len(kills(b)) > 0 {
		t.Errorf("the upgrade begins with killing %v", kills(b))
	}
}

// TestKillSurvivesFailover checks that an acknowledged kill request is carried out after a failover (R1).
func TestKillSurvivesFailover(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/a"}`)
	r.mustRequest(KillInstances{IDs: ids})
	if got := kills(r.crash()); len(got) != 1 || got[0] != r.get(ids[0]).Tasks[0].ID {
		t.Fatalf("the next term kills %v", got)
	}
	r.status(ids[0], "TASK_KILLED")
	if got := kills(r.relaunch(ids[0])); len(got) != 0 {
		t.Errorf("the new task is killed too: %v", got)
	}
	if got := kills(r.crash()); len(got) != 0 {
		t.Errorf("a term after it kills %v", got)
	}
}

// relaunch launches an instance again.
func (r *rig) relaunch(id core.InstanceID) *Batch {
	r.t.Helper()
	b := r.offer("a")
	b.add(r.status(id, "TASK_RUNNING"))
	return b
}

// TestOutOfOrderUpdateIsIgnored checks that a late update for an earlier stage is ignored (F20), unless its timestamp is newer.
func TestOutOfOrderUpdateIsIgnored(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/a"}`)
	ran := r.get(ids[0]).Tasks[0].Status.At
	r.wait(time.Second)
	for _, at := range []core.Timestamp{ran - 1, ran} { // a fast task starts and runs within a millisecond
		b := r.status(ids[0], "TASK_STARTING", func(u *offers.StatusUpdate) { u.Timestamp = at })
		if c := r.get(ids[0]).Condition; c != core.Running || acks(b) != 1 {
			t.Errorf("%d ms after it ran: condition %s, %d acknowledgements", at-ran, c, acks(b))
		}
	}
	r.status(ids[0], "TASK_STARTING")
	if c := r.get(ids[0]).Condition; c != core.Starting {
		t.Errorf("a newer update leaves %s", c)
	}
}

// TestClockBehind checks that timeouts are not extended when the new leader's clock is an hour behind its predecessor's
// (F4).
func TestClockBehind(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/a"}`)
	r.offer("a")
	stuck := r.ids("/a")[0]
	r.status(stuck, "TASK_STARTING")
	lost := r.deployRunning(`{"id":"/b","unreachableStrategy":{"inactiveAfterSeconds":60,"expungeAfterSeconds":120}}`)[0]
	r.status(lost, "TASK_UNREACHABLE", reason("AGENT_REMOVED"))
	r.now -= core.Timestamp(time.Hour.Milliseconds())
	r.crash()
	var killed bool
	for _, id := range kills(r.wait(6 * time.Minute)) {
		name, err := core.ParseTaskID(id)
		killed = killed || err == nil && name.Instance == stuck
	}
	if !killed {
		t.Error("the overdue launch is not killed")
	}
	if !r.isExpunged(lost) {
		t.Errorf("the lost instance is still %s", r.get(lost).Condition)
	}
}

// TestMasterClockAhead checks that expunging an instance is not delayed when the master's clock is ahead (F4).
func TestMasterClockAhead(t *testing.T) {
	r := newRig(t)
	lost := r.deployRunning(`{"id":"/b","unreachableStrategy":{"inactiveAfterSeconds":60,"expungeAfterSeconds":120}}`)[0]
	r.status(lost, "TASK_UNREACHABLE", reason("AGENT_REMOVED"), func(u *offers.StatusUpdate) {
		u.Timestamp = r.now.Add(time.Hour)
	})
	r.wait(3 * time.Minute)
	if !r.isExpunged(lost) {
		t.Errorf("the lost instance is still %s", r.get(lost).Condition)
	}
}
