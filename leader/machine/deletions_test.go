package machine

import (
	"testing"

	"stadion/core"
	"stadion/offers"
)

func deleting(u *offers.StatusUpdate) { u.IsDeleting = true }

func serving(u *offers.StatusUpdate) { u.Healthy, u.IsServing = core.Healthy, true }

// overlapCases lists app fields together with whether they allow a replacement to overlap with a deleted instance.
var overlapCases = []struct {
	name, fields string
	want         bool
}{
	{"default", `"cpus":1`, true},
	{"read-only host path", `"container":{"volumes":[{"containerPath":"/a","hostPath":"/a","mode":"RO"}]}`, true},
	{"constraint on the agent", `"constraints":[["hostname","LIKE",".*"]]`, true},
	{"no over-capacity", `"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0}`, false},
	{"over-capacity that rounds to 0", `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0.5}`, false},
	{"writable host path", `"container":{"volumes":[{"containerPath":"/a","hostPath":"/a","mode":"RW"}]}`, false},
	{"external volume", `"container":{"volumes":[{"containerPath":"a","external":{"name":"a"},"mode":"RW"}]}`, false},
	{"Docker volume", `"container":{"docker":{"image":"a","parameters":[{"key":"volume","value":"a:/a"}]}}`, false},
	{"Docker volume in another spelling",
		`"container":{"docker":{"image":"a","parameters":[{"key":"--Volume=a:/a","value":""}]}}`, false},
	{"UNIQUE", `"constraints":[["hostname","UNIQUE"]]`, false},
	{"GROUP_BY", `"constraints":[["hostname","GROUP_BY"]]`, false},
	{"fixed host port", `"requirePorts":true,"portDefinitions":[{"port":31500}]`, false},
}

// K-47: an instance that another client deletes is replaced at once, unless its definition forbids the overlap.
func TestDeletedInstanceIsReplaced(t *testing.T) {
	for _, c := range overlapCases {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			id := r.deployRunning(`{"id":"/web",` + c.fields + `}`)[0]
			r.status(id, "TASK_KILLING", deleting)
			early := launches(r.offer("b"))
			if got := len(early) > 0; got != c.want {
				t.Errorf("launches while the instance is terminating = %v, want a launch: %v", early, c.want)
			}
			r.status(id, "TASK_KILLED")
			if all := append(early, launches(r.offer("b"))...); len(all) != 1 || len(r.ids("/web")) != 1 {
				t.Errorf("launches = %v and instances = %v, want one of each", all, r.ids("/web"))
			}
		})
	}
}

// R6: Stadion gives no reason for another client's deletion, but does for its own kill of a pod that a restore has revived.
func TestRevivedInstanceIsKilledWithReason(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	r.status(id, "TASK_KILLING", deleting)
	if reason := r.get(id).KillReason; reason != "" {
		t.Errorf("reason during the deletion = %q, want none", reason)
	}

	sent := kills(r.status(id, "TASK_RUNNING", func(u *offers.StatusUpdate) { u.Timestamp += 1000 }))
	if reason := r.get(id).KillReason; len(sent) != 1 || reason != "OverCapacity" {
		t.Errorf("kills = %v with the reason %q, want one with OverCapacity", sent, reason)
	}
}

// K-47: an upgrade finishes only after a deleted instance has terminated, even if it was replaced early.
func TestUpgradeAwaitsDeletedInstance(t *testing.T) {
	for _, c := range overlapCases {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			old := r.deployRunning(`{"id":"/web","backoffSeconds":0,` + c.fields + `}`)[0]
			r.change(core.Change{Restart: []core.PathID{"/web"}})
			r.launchAndRun("/web", "b")
			r.status(old, "TASK_KILLING", deleting)
			r.launchAndRun("/web", "b")
			if r.m.state.DeploymentCount() != 1 || len(r.ids("/web")) > 2 {
				t.Errorf("the deployment has finished, or has started an extra instance: %v", r.ids("/web"))
			}
		})
	}
}

// A kill that the engine has accepted no longer counts against MaxKillsInFlight.
func TestDeletedInstanceIsNotInFlight(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxKillsInFlight = 1 })
	ids := r.deployRunning(`{"id":"/web","instances":2}`)
	r.mustRequest(KillInstances{IDs: ids})
	got, want := kills(r.status(ids[0], "TASK_KILLING", deleting)), r.get(ids[1]).Tasks[0].ID
	if len(got) != 1 || got[0] != want {
		t.Errorf("kills after the first deletion = %v, want %s", got, want)
	}
}

const checkedApp = `{"id":"/web","healthChecks":[{"path":"/","gracePeriodSeconds":300}]}`

// K-48: the server's health check runs as soon as the engine's probe has passed.
func TestServingInstanceIsProbedAtOnce(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(checkedApp)[0]
	if got := r.status(id, "TASK_RUNNING", serving).Probes; len(got) != 1 || got[0].Stop || got[0].InitialDelayMs != 0 {
		t.Errorf("probes after the engine's probe passed = %+v, want one without a delay", got)
	}
}

// K-11: a deployment waits for the engine's probe, even if the server's health check has passed.
func TestDeploymentWaitsUntilServing(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(checkedApp)[0]
	r.status(id, "TASK_RUNNING", health(core.Unhealthy))
	passed := HealthReport{Instance: id, Task: r.get(id).Tasks[0].ID, Outcome: ProbeHealthy}
	if b := r.do(passed); hasEvent(b, "deployment_success") {
		t.Errorf("events before the engine's probe passed = %v, want no deployment_success", eventTypes(b))
	}
	if b := r.status(id, "TASK_RUNNING", serving); !hasEvent(b, "deployment_success") {
		t.Errorf("events after the engine's probe passed = %v, want deployment_success", eventTypes(b))
	}
}
