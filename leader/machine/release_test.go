package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
)

// newReleaseRig returns a rig in which /web has the given number of stable instances of the command "old" on agent a.
func newReleaseRig(t *testing.T, instances int) (r *rig, old []core.InstanceID) {
	r = newRig(t)
	old = r.deployRunning(fmt.Sprintf(`{"id":"/web","cmd":"old","instances":%d}`, instances))
	r.wait(time.Minute)
	return r, old
}

// releaseSick starts a protected release of /web whose instances run, but are not healthy until they are probed.
func (r *rig) releaseSick(instances int) (deployment string) {
	res, _ := r.force(fmt.Sprintf(`{"id":"/web","cmd":"sick","instances":%d,"healthChecks":[{}],%s}`, instances, rollbackLabel))
	r.converge("a", "/web")
	return res.Deployment
}

func (r *rig) wantDefinition(id core.PathID, want string) {
	r.t.Helper()
	if got := fmt.Sprint(*r.currentApp(id).Cmd, " x", r.currentApp(id).Instances); got != want {
		r.t.Fatalf("definition of %s = %s, want %s", id, got, want)
	}
}

func TestFailedReleaseRestoresTheCountAndStaysListed(t *testing.T) {
	r, _ := newReleaseRig(t, 10)
	id := r.releaseSick(2)
	r.wait(6 * time.Minute)
	r.crash()
	r.converge("a", "/web")
	r.wantCommands("after the deadline", "/web", "map[old:10]")
	r.change(core.Change{Put: []core.RunSpec{r.currentApp("/web").WithInstances(9)}, Kind: core.ChangeScaling})
	r.converge("a", "/web")
	if listed := r.m.state.ListedDeployments(); len(listed) != 1 || listed[0].ID != id {
		t.Fatalf("listed deployments = %v, want only %s", listed, id)
	}
	r.mustRequest(CancelDeployment{ID: id})
	r.wantDefinition("/web", "old x9")
	if listed := r.m.state.ListedDeployments(); len(listed) > 0 {
		t.Errorf("listed deployments after the cancellation = %v, want none", listed)
	}
}

func TestStableVersionFillsTheGapAfterScaling(t *testing.T) {
	r, old := newReleaseRig(t, 2)
	r.releaseSick(2)
	r.scale("/web", 4, core.Author{})
	r.converge("a", "/web")
	r.wantCommands("after scaling", "/web", "map[old:4 sick:4]")
	r.mustRequest(KillInstances{IDs: old[:1]})
	r.status(old[0], "TASK_KILLED")
	r.converge("a", "/web")
	r.wantCommands("after a requested kill", "/web", "map[old:3 sick:4]")
	r.wait(6 * time.Minute)
	r.wantDefinition("/web", "old x4")
}

func TestSlowReleaseThatProgressesSucceeds(t *testing.T) {
	r, old := newReleaseRig(t, 3)
	r.releaseSick(3)
	for _, id := range r.otherInstances("/web", old) {
		r.wait(4 * time.Minute)
		r.probe(id, ProbeHealthy)
		r.wait(10 * time.Second)
		r.probe(id, ProbeHealthy)
		r.converge("a", "/web")
	}
	r.wait(time.Hour)
	r.wantDefinition("/web", "sick x3")
}

func TestSlowShutdownDoesNotFailARelease(t *testing.T) {
	r, _ := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"new","labels":{"STADION_ROLLBACK":"timeout=30s"}}`)
	r.launchAndRun("/web", "a")
	r.wait(time.Hour)
	r.wantDefinition("/web", "new x1")
}

func TestVersionThatFailsItsTrialIsNotStable(t *testing.T) {
	r, old := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"crash"}`)
	r.launchAndRun("/web", "a")
	r.wait(5 * time.Second)
	r.status(old[0], "TASK_KILLED")
	r.status(r.ids("/web")[0], "TASK_FAILED")
	r.cfg.MaxVersions = 1
	r.scale("/web", 0, core.Author{})
	r.crash()
	r.wait(time.Hour)
	if stable, _ := r.m.state.StableSpec("/web"); stable == nil || *stable.(*core.App).Cmd != "old" {
		t.Errorf("stable version = %+v, want the command old", stable)
	}
}

func TestSecondRollbackDoesNotReturn(t *testing.T) {
	r, _ := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"bug"}`)
	r.converge("a", "/web")
	good, _ := explain.LastGoodVersion(&r.m.state.View, r.currentApp("/web"))
	r.change(core.Change{Put: []core.RunSpec{good}, Kind: core.ChangeRollback})
	r.wantDefinition("/web", "old x1")
	if next, exists := explain.LastGoodVersion(&r.m.state.View, r.currentApp("/web")); exists {
		t.Errorf("a second rollback restores %+v, want nothing", next)
	}
}

func TestDependentFollowsAReplacedCandidate(t *testing.T) {
	for ending, want := range map[string]string{"promote": "map[new:3]", "cancel": "map[old:3]", "stop": "map[old:3]"} {
		r, _ := newReleaseRig(t, 2)
		r.deployRunning(`{"id":"/ui","cmd":"old","dependencies":["/web"]}`)
		r.change(core.Change{Put: []core.RunSpec{core.WithLabel(r.withCmd("/web", "new"), "STADION_CANARY", "1"), r.withCmd("/ui", "new")}})
		fix, _ := r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", "fix")}, Force: true})
		r.scale("/ui", 3, core.Author{})
		r.converge("a", "/web", "/ui")
		r.wantCommands("while waiting", "/ui", "map[old:3]")
		if e := r.explain("/ui"); !strings.Contains(e.Diagnosis.Sentence, "Waiting for /web") {
			t.Errorf("diagnosis = %q, want the dependency", e.Diagnosis.Sentence)
		}
		if ending == "promote" {
			r.mustRequest(Promote{ID: fix.Deployment})
		} else {
			r.mustRequest(CancelDeployment{ID: fix.Deployment, Force: ending == "stop"})
		}
		r.converge("a", "/web", "/ui")
		r.wantCommands(ending, "/ui", want)
		if listed := r.m.state.ListedDeployments(); len(listed) > 0 {
			t.Errorf("%s: listed deployments = %v, want none", ending, listed)
		}
	}
}

func TestDrainMovesAnInstanceThatNeverServed(t *testing.T) {
	r, old := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"new","healthChecks":[{}]}`)
	r.launchAndRun("/web", "b")
	r.drain("b")
	r.converge("c", "/web")
	r.wantKept("after the drain", old[0], true)
	if got := r.byHost("/web"); got["b"] != 0 || got["c"] != 1 {
		t.Errorf("instances by agent = %v, want the new one on c", got)
	}
}

func TestDefaultPolicyYieldsToTheLabel(t *testing.T) {
	for labels, want := range map[string]bool{``: true, `"STADION_ROLLBACK":"false"`: false} {
		r, _ := newReleaseRig(t, 1)
		r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/web","labels":{`+labels+`}}`)},
			RollbackPolicy: &core.RollbackPolicy{Failures: 1, IsDefault: true}})
		if got := r.m.state.Release("/web") != nil; got != want {
			t.Errorf("labels {%s}: has a release = %t, want %t", labels, got, want)
		}
	}
}

func TestRequestDisablesTheRollback(t *testing.T) {
	for name, labels := range map[string]string{"of the label": `,"STADION_ROLLBACK":"true"`, "of the replaced canary": ``} {
		t.Run(name, func(t *testing.T) {
			r, _ := newReleaseRig(t, 2)
			r.put(`{"id":"/web","cmd":"first","instances":2,"labels":{"STADION_CANARY":"1","STADION_ROLLBACK":"true"}}`)

			next := testApp(t, `{"id":"/web","cmd":"second","instances":2,"labels":{"STADION_CANARY":"1"`+labels+`}}`)
			r.change(core.Change{Put: []core.RunSpec{next}, Force: true, RollbackPolicy: &core.RollbackPolicy{}})
			if got := r.m.state.Release("/web").Policy; got.IsEnabled() {
				t.Errorf("policy = %+v, want none", got)
			}
		})
	}
}

func TestFailureOnOneAgentIsRetried(t *testing.T) {
	r, old := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"new","labels":{"STADION_ROLLBACK":"failures=1"}}`)
	for _, attempt := range [][2]string{{"b", "new x1"}, {"c", "old x1"}} {
		r.wait(5 * time.Second)
		r.launchAndRun("/web", attempt[0])
		r.status(r.otherInstances("/web", old)[0], "TASK_FAILED")
		r.wantDefinition("/web", attempt[1])
	}
}
