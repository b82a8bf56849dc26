package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
)

// warmingApp returns an app with a readiness check whose kill selection prefers the instances that work.
func warmingApp(cmd string) string {
	return fmt.Sprintf(`{"id":"/web","cmd":%q,"instances":2,"killSelection":"OLDEST_FIRST",
		"portDefinitions":[{"port":0,"name":"http"}],"readinessChecks":[{"portName":"http"}]}`, cmd)
}

func (r *rig) reportReady(ids ...core.InstanceID) {
	for _, id := range ids {
		r.do(ReadinessReport{Instance: id, Task: r.taskOf(id), Ready: true})
	}
}

func (r *rig) wantAvailability(when string, id core.InstanceID, want core.Availability) {
	r.t.Helper()
	if got := r.m.availabilityOf(r.get(id)); got != want {
		r.t.Errorf("%s: availability = %s, want %s", when, got, want)
	}
}

func (r *rig) wantRoutesOf(when, want string) {
	r.t.Helper()
	if got := *observed.RouteDefinition(&r.m.state.View, r.currentApp("/web")).(*core.App).Cmd; got != want {
		r.t.Errorf("%s: RouteDefinition has the command %q, want %q", when, got, want)
	}
}

func TestUnreadyReleaseNeitherServesNorDisplaces(t *testing.T) {
	cancel := func(r *rig) { r.mustRequest(CancelDeployment{ID: r.deploymentOf("/web").ID, Force: true}) }
	for name, disturb := range map[string]func(*rig){
		"replaced":    func(r *rig) { r.force(warmingApp("worse")) },
		"canceled":    cancel,
		"failover":    func(r *rig) { cancel(r); r.crash() },
		"scaled":      func(r *rig) { cancel(r); r.scale("/web", 3, core.Author{}) },
		"restored":    func(r *rig) { r.continueFrom(r.m.state.DurableRows(), r.m.state) },
		"rolled back": func(r *rig) { r.mustRequest(CancelDeployment{ID: r.deploymentOf("/web").ID}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			good := r.deployRunning(warmingApp("good"))
			r.reportReady(good...)
			r.wait(time.Minute)
			r.put(warmingApp("bad"))
			r.converge("b", "/web")
			disturb(r)
			r.wait(10 * time.Minute)
			r.converge("c", "/web")
			var serving []core.InstanceID
			for i, verdict := range observed.Verdicts(&r.m.state.View, "/web") {
				if verdict.Availability != core.Unproven && !i.IsTerminating() {
					serving = append(serving, i.ID)
				}
			}
			if !slices.Equal(serving, good) {
				t.Errorf("serving instances = %v, want %v", serving, good)
			}
			r.wantRoutesOf("at the end", "good")
		})
	}
}

func TestEachLaunchMustBecomeReady(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(gated)[0]
	backup := r.loadRows(r.m.state.DurableRows())
	r.reportReady(id)
	r.mustRequest(Restore{Backup: &backup.View})
	r.wantAvailability("after the restore of an earlier backup", id, core.Available)
	r.relaunchTasks(id)
	r.wantAvailability("after a relaunch without a deployment", id, core.Unproven)
	r.reportReady(id)
	r.wantAvailability("after its readiness check", id, core.Available)
}

func TestAvailabilitySurvivesFailovers(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web","healthChecks":[{"path":"/a"},{"path":"/b"}]}`)[0]
	for _, step := range []struct {
		passing, failing []int
		want             core.Availability
	}{{[]int{0}, nil, core.Unproven}, {[]int{0, 1}, nil, core.Available}, {nil, []int{1}, core.Lapsed}} {
		b := &Batch{}
		for _, check := range step.passing {
			b.add(r.do(HealthReport{Instance: id, Task: r.taskOf(id), Check: check, Outcome: ProbeHealthy}))
		}
		for _, check := range step.failing {
			b.add(r.do(HealthReport{Instance: id, Task: r.taskOf(id), Check: check, Outcome: ProbeFailed}))
		}
		if hasEvent(b, core.EventInstanceAvailability) != (step.want != core.Unproven) {
			t.Errorf("events of step %v = %v, want an availability event exactly for a change", step, eventTypes(b))
		}
		r.crash()
		r.wantAvailability("after a failover", id, step.want)
	}
}

func TestReleaseGovernsRoutesOnceItIsAvailable(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(warmingApp("old"))
	r.reportReady(old...)
	r.put(warmingApp("new"))
	r.converge("b", "/web")
	r.wantRoutesOf("before the readiness check", "old")
	r.reportReady(r.otherInstances("/web", old)[0])
	r.wantRoutesOf("after the readiness check", "new")
	r.continueFrom(r.m.state.DurableRows(), r.m.state)
	r.wantRoutesOf("after a restore", "new")
}

func TestCandidateIsNeitherRouteNorTarget(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old"}`)
	r.put(`{"id":"/web","cmd":"new","labels":{"STADION_CANARY":"1","STADION_CANARY_WEIGHT":"0"}}`)
	r.converge("b", "/web")
	r.wantRoutesOf("before the promotion", "old")
	r.wantEndpoints("before the promotion", "eligible", "ineligible")
	for i := range observed.AvailableTargets(&r.m.state.View, "/web") {
		if i.ID != old[0] {
			t.Errorf("AvailableTargets yields the canary %s", i.ID)
		}
	}
}

func TestCandidateWithoutPolicyKeepsAutoscaledCount(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"old","instances":3,"labels":{"STADION_AUTOSCALE":"3-9 cpu=70%"}}`)
	r.put(`{"id":"/web","cmd":"new","instances":1,"labels":{"STADION_CANARY":"1"}}`)
	r.converge("b", "/web")
	r.wantCommands("before the promotion", "/web", "map[new:1 old:3]")
}
