package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

const rollbackLabel = `"labels":{"STADION_ROLLBACK":"failures=3"}`

func (r *rig) wantKept(when string, id core.InstanceID, want bool) {
	r.t.Helper()
	if got := r.get(id).Goal == core.GoalRunning; got != want {
		r.t.Fatalf("%s: the old instance is kept = %t, want %t", when, got, want)
	}
}

// crashEarly lets the new instances of /web fail three times, each time shortly before the minimum healthy time ends.
func (r *rig) crashEarly(old []core.InstanceID) {
	for range 3 {
		r.launchAndRun("/web", "b")
		r.wait(9 * time.Second)
		for _, id := range r.otherInstances("/web", old) {
			if r.get(id).IsLaunched() {
				r.status(id, "TASK_FAILED")
			}
		}
		r.wait(5 * time.Second)
	}
}

func TestEarlyCrashIsRolledBackWithoutOutage(t *testing.T) {
	for name, define := range map[string]func(fields string) core.RunSpec{
		"app": func(fields string) core.RunSpec { return testApp(t, `{"id":"/web",`+fields+`}`) },
		"pod": func(fields string) core.RunSpec {
			return testPod(t, `{"id":"/web","containers":[{"name":"c","resources":{"cpus":1,"mem":32}}],`+fields+`}`)
		},
	} {
		r := newRig(t)
		r.change(core.Change{Put: []core.RunSpec{define(`"labels":{}`)}})
		old := r.launchAndRun("/web", "a")
		r.change(core.Change{Put: []core.RunSpec{define(`"user":"new",` + rollbackLabel)}})
		r.crashEarly(old)
		r.wantKept(name, old[0], true)
		if spec, _ := r.m.state.Spec("/web"); len(spec.SpecLabels()) > 0 || r.m.state.DeploymentCount() > 0 {
			t.Errorf("%s: the rollback has not finished", name)
		}
	}
}

func TestReplacedReleaseStaysProtected(t *testing.T) {
	policy := core.RollbackPolicy{Failures: 3, HealthySeconds: 10}
	define := func(cmd string) core.RunSpec {
		return testApp(t, `{"id":"/web","killSelection":"OLDEST_FIRST","cmd":"`+cmd+`"}`)
	}
	for name, change := range map[string]core.Change{
		"by scaling":         {Put: []core.RunSpec{define("bad").WithInstances(2)}, Force: true},
		"by another release": {Put: []core.RunSpec{define("worse")}, Force: true, RollbackPolicy: &policy},
	} {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web","cmd":"good"}`)
		r.wait(time.Second)
		r.change(core.Change{Put: []core.RunSpec{define("bad")}, RollbackPolicy: &policy})
		r.launchAndRun("/web", "b")
		r.change(change)
		r.crashEarly(old)
		r.crashEarly(old)
		r.wantKept(name, old[0], true)
		if got := *r.currentApp("/web").Cmd; got != "good" {
			t.Errorf("%s: command = %s, want good", name, got)
		}
	}
}

func TestHealthyTimeCountsOnlyObservedTime(t *testing.T) {
	for name, interrupt := range map[string]func(*rig){
		"failover": func(r *rig) { r.crash() },
		"disconnection": func(r *rig) {
			r.do(EngineEvent{Event: offers.Disconnected{}})
			r.wait(time.Minute)
			r.subscribe()
		},
		"jump of the clock": func(r *rig) {
			r.now = r.now.Add(time.Hour)
			r.do(Tick{})
		},
	} {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web"}`)
		r.put(`{"id":"/web","cmd":"new",` + rollbackLabel + `}`)
		r.launchAndRun("/web", "b")
		r.wait(8 * time.Second)
		interrupt(r)
		r.wait(9 * time.Second)
		r.wantKept("9 s after the "+name, old[0], true)
		r.wait(time.Second)
		r.wantKept("10 s after the "+name, old[0], false)
	}
}

func TestHealthyTimeNeedsConsecutiveSuccesses(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web"}`)
	r.put(`{"id":"/web","cmd":"new","healthChecks":[{}],"labels":{"STADION_ROLLBACK":"healthy=4s"}}`)
	r.launchAndRun("/web", "b")
	id := r.otherInstances("/web", old)[0]
	probes := r.probe(id, ProbeHealthy).Probes
	if len(probes) != 1 || probes[0].InitialDelayMs != 4000 {
		t.Errorf("probes = %+v, want one at the end of the healthy time", probes)
	}
	r.wait(20 * time.Second)
	r.wantKept("after a single result", old[0], true)
	r.probe(id, ProbeFailed)
	r.probe(id, ProbeHealthy)
	r.wantKept("after a failure", old[0], true)
	r.wait(4 * time.Second)
	r.probe(id, ProbeHealthy)
	r.wantKept("after the healthy time", old[0], false)
}

func TestProtectedReleaseGovernsRoutesOnlyAfterReplacingTheOldVersion(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"old"}`)
	r.put(`{"id":"/web","cmd":"new",` + rollbackLabel + `}`)
	r.launchAndRun("/web", "b")
	r.wait(9 * time.Second)
	r.wantRoutesOf("during the healthy time", "old")
	r.wait(time.Second)
	r.wantRoutesOf("after the healthy time", "new")
}

func TestCrashingVersionGovernsNoRouteAfterItsDeploymentIsCanceled(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old"}`)
	r.put(`{"id":"/web","cmd":"new","instances":2,"labels":{"STADION_ROLLBACK":"failures=99"}}`)
	r.crashEarly(old)
	r.launchAndRun("/web", "b")
	r.mustRequest(CancelDeployment{ID: r.deploymentOf("/web").ID, Force: true})
	r.wantRoutesOf("after the cancellation", "old")
}

func TestReleaseStaysProtectedWhenItsSiblingChanges(t *testing.T) {
	for _, name := range []string{"forced change", "rollback"} {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web","cmd":"good"}`)
		r.deployRunning(`{"id":"/api","cmd":"good"}`)
		r.wait(time.Second)
		r.change(core.Change{RollbackPolicy: &core.RollbackPolicy{Failures: 3, HealthySeconds: 10},
			Put: []core.RunSpec{testApp(t, `{"id":"/api","cmd":"new"}`), testApp(t, `{"id":"/web","cmd":"bad"}`)}})
		change := core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/api","cmd":"good"}`)}, Force: name == "forced change"}
		if name == "rollback" {
			change.Kind = core.ChangeRollback
			change.Replaces = []string{r.deploymentOf("/api").ID}
		}
		r.change(change)
		r.crashEarly(old)
		r.wantKept(name, old[0], true)
		for _, id := range []core.PathID{"/web", "/api"} {
			if got := *r.currentApp(id).Cmd; got != "good" {
				t.Errorf("%s: command of %s = %s, want good", name, id, got)
			}
		}
	}
}

func TestOldInstanceIsRelaunchedWhileTheReleaseDoesNotWork(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old"}`)
	r.put(`{"id":"/web","cmd":"new","healthChecks":[{}]}`)
	r.launchAndRun("/web", "b")
	r.wait(time.Minute)
	r.status(old[0], "TASK_FAILED")
	r.wait(5 * time.Second)
	r.launchAndRun("/web", "a")
	r.wantAvailability("after the crash", old[0], core.Available)
	r.wantRoutesOf("after the crash", "old")
	r.probe(r.otherInstances("/web", old)[0], ProbeHealthy)
	r.wantKept("after the release became healthy", old[0], false)
}

func TestOldInstanceSurvivesAPartitionDuringARelease(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old","unreachableStrategy":{"inactiveAfterSeconds":300,"expungeAfterSeconds":600}}`)
	r.put(`{"id":"/web","cmd":"new","healthChecks":[{}]}`)
	r.launchAndRun("/web", "b")
	tasks := r.makeUnreachable(old)
	r.wait(10 * time.Second)
	r.report(tasks, "TASK_RUNNING")
	r.wantKept("after the partition", old[0], true)
	r.makeUnreachable(old)
	r.probe(r.otherInstances("/web", old)[0], ProbeHealthy)
	r.wantKept("after the release became healthy", old[0], false)
}

func TestLostOldInstanceIsReplacedWhileTheReleaseDoesNotWork(t *testing.T) {
	const strategy = `"unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":0}`
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old",` + strategy + `}`)
	version := r.get(old[0]).Version
	r.put(`{"id":"/web","cmd":"new","healthChecks":[{}],` + strategy + `}`)
	r.launchAndRun("/web", "a")
	r.wait(time.Minute)
	r.makeUnreachable(r.ids("/web"))
	r.launchAndRun("/web", "b")
	ids := r.ids("/web")
	if len(ids) != 2 || (r.get(ids[0]).Version == version) == (r.get(ids[1]).Version == version) {
		t.Errorf("instances = %v, want one of each version", ids)
	}
}

func TestStoppedReleaseDoesNotReplaceALostInstance(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old","unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":0}}`)
	version := r.get(old[0]).Version
	r.put(`{"id":"/web","cmd":"new"}`)
	d, _ := r.m.state.DeploymentOf("/web")
	r.mustRequest(CancelDeployment{ID: d.ID, Force: true})
	r.wait(10 * time.Minute)
	r.makeUnreachable(old)
	if ids := r.ids("/web"); len(ids) != 1 || r.get(ids[0]).Version != version {
		t.Errorf("instances = %v, want one of the old version", ids)
	}
}

func TestAutomaticRollbackKeepsAForcedScaleUp(t *testing.T) {
	const release = `{"id":"/web","cmd":"new","labels":{"STADION_ROLLBACK":"timeout=1m"}`
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"old"}`)
	r.put(release + `}`)
	r.force(release + `,"instances":3}`)
	r.wait(2 * time.Minute)
	spec, _ := r.m.state.Spec("/web")
	if spec.InstanceCount() != 3 || len(spec.SpecLabels()) > 0 {
		t.Errorf("definition = %+v, want the old version with 3 instances", spec)
	}
}
