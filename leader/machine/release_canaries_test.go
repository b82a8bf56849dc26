package machine

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
)

// converge lets the cluster carry out all decisions about the given apps. New instances run on the given agent.
func (r *rig) converge(agent string, specs ...core.PathID) {
	r.t.Helper()
	for range 12 {
		for _, spec := range specs {
			for _, id := range r.ids(spec) {
				if i := r.get(id); i.Goal != core.GoalRunning && i.IsLaunched() {
					r.status(id, "TASK_KILLED")
				}
			}
			r.launchAndRun(spec, agent)
		}
		r.wait(2 * time.Second)
	}
}

// runningCommands returns the number of running instances of an app by command, as in "map[new:1 old:3]".
func (r *rig) runningCommands(spec core.PathID) string {
	counts := map[string]int{}
	for i := range r.m.state.InstancesOf(spec) {
		if app, ok := r.m.health.appFor(i); ok && i.Goal == core.GoalRunning && i.Condition == core.Running {
			counts[*app.Cmd]++
		}
	}
	return fmt.Sprint(counts)
}

func (r *rig) wantCommands(when string, spec core.PathID, want string) {
	r.t.Helper()
	if got := r.runningCommands(spec); got != want {
		r.t.Fatalf("%s: instances of %s = %s, want %s", when, spec, got, want)
	}
}

func (r *rig) deploymentOf(spec core.PathID) *core.Deployment {
	r.t.Helper()
	d, ok := r.m.state.DeploymentOf(spec)
	if !ok {
		r.t.Fatalf("%s has no deployment", spec)
	}
	return d
}

// newCanaryRig returns a rig in which /web has three instances of the command "old" on agent a, and a canary of the
// command "new" on agent b. The canary was requested without a label. Its weight was lowered from 50 to 5.
func newCanaryRig(t *testing.T) (r *rig, old []core.InstanceID) {
	r = newRig(t)
	old = r.deployRunning(`{"id":"/web","cmd":"old","instances":3}`)
	r.wait(time.Second)
	candidate := testApp(t, `{"id":"/web","cmd":"new","instances":3,"labels":{"STADION_CANARY_WEIGHT":"50"}}`)
	res, _ := r.change(core.Change{Put: []core.RunSpec{candidate}, Canaries: 1})
	r.converge("b", "/web")
	r.mustRequest(SetCanaryWeight{ID: res.Deployment, Percent: 5})
	r.wantCommands("at first", "/web", "map[new:1 old:3]")
	return r, old
}

func (r *rig) scale(spec core.PathID, n int, by core.Author) UpdateResult {
	r.t.Helper()
	res, _ := r.change(core.Change{Put: []core.RunSpec{r.currentApp(spec).WithInstances(n)}, By: by})
	return res
}

func (r *rig) withWeightLabel(value string) core.RunSpec {
	app := *r.currentApp("/web")
	app.Labels = maps.Clone(app.Labels)
	app.Labels[core.LabelCanaryWeight] = value
	return &app
}

// TestOnlyPromotionReleasesCanary applies each operation to a waiting canary. Afterwards, the app must run both versions
// at their desired counts, keep its weight and wait for promotion, and both a promotion and a rollback must work.
func TestOnlyPromotionReleasesCanary(t *testing.T) {
	restart := core.Change{Restart: []core.PathID{"/web"}}
	for name, c := range map[string]struct {
		apply       func(r *rig, old []core.InstanceID)
		candidate   string // "new" if empty
		instances   int
		weight      int
		replacesOld bool
	}{
		"scale up": {instances: 6, weight: 5, apply: func(r *rig, _ []core.InstanceID) {
			id := r.deploymentOf("/web").ID
			if res := r.scale("/web", 6, core.Author{}); res.Deployment == id {
				r.t.Errorf("deployment of the scaling = %s, want one of its own", id)
			}
		}},
		"autoscale down": {instances: 1, weight: 5, apply: func(r *rig, _ []core.InstanceID) {
			r.scale("/web", 1, core.Author{User: core.AutoscaleUser})
		}},
		"suspend, collect versions and resume": {instances: 2, weight: 5, replacesOld: true, apply: func(r *rig, _ []core.InstanceID) {
			r.change(restart)
			r.scale("/web", 0, core.Author{})
			r.converge("c", "/web")
			r.wantCommands("suspended", "/web", "map[]")
			r.cfg.MaxVersions = 1
			r.crash()
			r.wait(2 * time.Hour)
			r.scale("/web", 2, core.Author{})
		}},
		"kill and scale": {instances: 2, weight: 5, apply: func(r *rig, old []core.InstanceID) {
			r.change(core.Change{Put: []core.RunSpec{r.currentApp("/web").WithInstances(2)}, KillRequested: old[1:2]})
			if r.get(old[1]).Goal == core.GoalRunning {
				r.t.Errorf("instance %s is not being stopped", old[1])
			}
		}},
		"restart": {instances: 3, weight: 5, replacesOld: true, apply: func(r *rig, _ []core.InstanceID) {
			r.change(restart)
		}},
		"restart and failover": {instances: 3, weight: 5, replacesOld: true, apply: func(r *rig, _ []core.InstanceID) {
			r.change(restart)
			r.crash()
		}},
		"weight label": {instances: 3, weight: 20, apply: func(r *rig, _ []core.InstanceID) {
			if _, b := r.change(core.Change{Put: []core.RunSpec{r.withWeightLabel("20")}}); !hasEvent(b, core.EventDeploymentWeight) {
				r.t.Errorf("events = %v, want a weight event", eventTypes(b))
			}
		}},
		"old instances are killed": {instances: 3, weight: 5, apply: func(r *rig, old []core.InstanceID) {
			for _, id := range old {
				r.status(id, "TASK_KILLED")
			}
		}},
		"old instances are lost": {instances: 3, weight: 5, replacesOld: true, apply: func(r *rig, old []core.InstanceID) {
			for _, id := range old {
				r.status(id, "TASK_UNREACHABLE")
				r.wait(time.Hour)
			}
		}},
		"drain of the old instances": {instances: 3, weight: 5, replacesOld: true, apply: func(r *rig, _ []core.InstanceID) {
			r.mustRequest(BeginDrain{core.Drain{AgentID: "S-a", Host: "a"}})
			r.wantCommands("before the replacements run", "/web", "map[new:1 old:3]")
		}},
		"drain of the canary": {instances: 3, weight: 5, apply: func(r *rig, old []core.InstanceID) {
			canary := r.otherInstances("/web", old)[0]
			r.mustRequest(BeginDrain{core.Drain{AgentID: "S-b", Host: "b"}})
			if r.converge("c", "/web"); !r.isExpunged(canary) {
				r.t.Error("the canary has stayed on its drained agent")
			}
		}},
		"newer definition": {candidate: "newer", instances: 3, weight: 5, apply: func(r *rig, _ []core.InstanceID) {
			r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", "newer")}, Force: true})
		}},
		"rollback to an earlier candidate": {instances: 3, weight: 5, apply: func(r *rig, _ []core.InstanceID) {
			first := r.currentApp("/web")
			res, _ := r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", "newer")}, Force: true})
			r.converge("c", "/web")
			r.change(core.Change{Put: []core.RunSpec{first}, Kind: core.ChangeRollback, Replaces: []string{res.Deployment}})
		}},
		"rollback of the rollback": {instances: 3, weight: 50, apply: func(r *rig, _ []core.InstanceID) {
			candidate := r.currentApp("/web")
			r.mustRequest(CancelDeployment{ID: r.deploymentOf("/web").ID})
			r.converge("c", "/web")
			r.change(core.Change{Put: []core.RunSpec{candidate}, Kind: core.ChangeRollback})
		}},
	} {
		for _, ending := range []string{"promote", "roll back"} {
			t.Run(name+", "+ending, func(t *testing.T) {
				r, old := newCanaryRig(t)
				candidate := "new"
				if c.candidate != "" {
					candidate = c.candidate
				}
				c.apply(r, old)
				r.converge("c", "/web")
				r.wantCommands("afterwards", "/web", fmt.Sprintf("map[%s:1 old:%d]", candidate, c.instances))
				if c.replacesOld && slices.ContainsFunc(old, func(id core.InstanceID) bool { return !r.isExpunged(id) }) {
					t.Errorf("instances = %v, want none of %v", r.ids("/web"), old)
				}
				d := r.deploymentOf("/web")
				if got := observed.CanaryWeights(&r.m.state.View, d)["/web"]; got != c.weight {
					t.Errorf("weight = %d, want %d", got, c.weight)
				}
				if e := r.explain("/web"); e.Status != core.StatusCanary {
					t.Errorf("status = %s (%s), want Canary", e.Status, e.Text)
				}
				if good, _ := explain.LastGoodVersion(&r.m.state.View, r.currentApp("/web")); *good.(*core.App).Cmd != "old" {
					t.Errorf("the last good version has the command %q, want old", *good.(*core.App).Cmd)
				}

				want := candidate
				if ending == "promote" {
					r.mustRequest(Promote{ID: d.ID})
				} else {
					want = "old"
					r.mustRequest(CancelDeployment{ID: d.ID})
				}
				r.crash()
				r.converge("c", "/web")
				r.wantCommands("at the end", "/web", fmt.Sprintf("map[%s:%d]", want, c.instances))
				if n := r.m.state.DeploymentCount(); n != 0 {
					t.Errorf("%d deployments are running, want 0", n)
				}
			})
		}
	}
}

func TestDeployingStableDefinitionEndsCanaries(t *testing.T) {
	r, _ := newCanaryRig(t)
	r.change(core.Change{Restart: []core.PathID{"/web"}})
	r.converge("c", "/web")
	info := r.currentApp("/web").SpecVersionInfo()
	old := slices.DeleteFunc(r.ids("/web"), func(id core.InstanceID) bool { return info.IsUpToDate(r.get(id).Version) })
	r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", "old")}, Force: true})
	r.converge("c", "/web")
	if got := r.ids("/web"); !slices.Equal(got, old) || r.m.state.DeploymentCount() != 0 {
		t.Errorf("instances = %v with %d deployments, want %v and no deployment", got, r.m.state.DeploymentCount(), old)
	}
}

// After a rollback, the gateway would give the canaries an equal share, so they cannot wait for missing stable instances.
func TestRollbackStopsWeightedCanariesAtOnce(t *testing.T) {
	for weight, want := range map[int]string{0: "map[old:3]", 5: "map[old:3]", 50: "map[new:1 old:3]"} {
		r, _ := newCanaryRig(t)
		id := r.deploymentOf("/web").ID
		r.scale("/web", 6, core.Author{})
		r.mustRequest(SetCanaryWeight{ID: id, Percent: weight})
		r.mustRequest(CancelDeployment{ID: id})
		r.wantCommands(fmt.Sprint("with weight ", weight), "/web", want)
	}
}

func TestUnfinishedReleaseIsNotTheStableVersion(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"old","instances":2}`)
	r.put(`{"id":"/web","cmd":"broken","instances":2}`)
	res, _ := r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", "fix")}, Canaries: 1, Force: true})
	r.scale("/web", 3, core.Author{})
	r.converge("b", "/web")
	r.wantCommands("before the rollback", "/web", "map[fix:1 old:3]")
	if good, _ := explain.LastGoodVersion(&r.m.state.View, r.currentApp("/web")); *good.(*core.App).Cmd != "old" {
		t.Errorf("the last good version has the command %q, want old", *good.(*core.App).Cmd)
	}
	r.mustRequest(CancelDeployment{ID: res.Deployment})
	r.converge("b", "/web")
	r.wantCommands("after the rollback", "/web", "map[old:3]")
}

func TestRollbackOfDeletionRestoresStableVersion(t *testing.T) {
	r, _ := newCanaryRig(t)
	res, _ := r.change(core.Change{Remove: []core.PathID{"/web"}, Force: true})
	r.mustRequest(CancelDeployment{ID: res.Deployment})
	r.converge("c", "/web")
	r.wantCommands("after the rollback", "/web", "map[old:3]")
}

// Blue/green: there are as many canaries as instances, so the deployment has nothing left to start.
func TestFullSetOfCanariesWaitsForPromotion(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old","instances":2}`)
	r.put(`{"id":"/web","cmd":"new","instances":2,"labels":{"STADION_CANARY":"2"}}`)
	r.converge("b", "/web")
	for _, id := range old {
		r.status(id, "TASK_UNREACHABLE")
		r.wait(time.Hour)
	}
	r.converge("c", "/web")
	r.wantCommands("after the loss", "/web", "map[new:2 old:2]")
	r.deploymentOf("/web")
}

func TestCanariesNeverReplaceAllInstances(t *testing.T) {
	r := newRig(t)
	const settings = `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0},"labels":{"STADION_CANARY":"3"}`
	r.deployRunning(`{"id":"/web","cmd":"old","instances":3,` + settings + `}`)
	r.put(`{"id":"/web","cmd":"new","instances":3,` + settings + `}`)
	r.converge("b", "/web")
	r.wantCommands("at first", "/web", "map[new:2 old:1]")
	r.scale("/web", 1, core.Author{})
	r.converge("b", "/web")
	r.wantCommands("after scaling", "/web", "map[old:1]")
	r.mustRequest(Promote{ID: r.deploymentOf("/web").ID})
	r.converge("b", "/web")
	r.wantCommands("after the promotion", "/web", "map[new:1]")
}

func TestMoveWithWaitingCanariesIsRejected(t *testing.T) {
	r, _ := newCanaryRig(t)
	ch := core.Change{Engines: map[core.PathID]string{"/web": "kubernetes"}, Move: &core.Move{}, Force: true}
	_, _, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(), Change: ch})
	r.wantErrorKind(err, core.Conflict)
}

// R7: a restart replaces both the canaries and the stable instances. The minimum health capacity applies to their sum.
func TestRestartOfBothVersionsKeepsTheMinimum(t *testing.T) {
	const fields = `"id":"/web","instances":3,"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0}`
	r := newRig(t)
	r.deployRunning(`{"cmd":"old",` + fields + `}`)
	r.wait(time.Second)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"cmd":"new",`+fields+`}`)}, Canaries: 1})
	r.converge("b", "/web")
	r.wantCommands("before the restart", "/web", "map[new:1 old:2]")

	r.change(core.Change{Restart: []core.PathID{"/web"}})
	r.wantCommands("at the start of the restart", "/web", "map[old:2]")
	r.converge("c", "/web")
	r.wantCommands("after the restart", "/web", "map[new:1 old:2]")
	if got := r.byHost("/web"); got["c"] != 3 {
		t.Errorf("instances by agent after the restart = %v, want 3 on c", got)
	}
}

// R7: the gateway recognizes a canary on a drained agent, so its weight is no reason to stop it before it is replaced.
func TestDrainOfWeightedCanaryKeepsTheMinimum(t *testing.T) {
	const fields = `"id":"/web","instances":3,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0.2}`
	r := newRig(t)
	r.deployRunning(`{"cmd":"old",` + fields + `}`)
	r.wait(time.Second)
	candidate := testApp(t, `{"cmd":"new","labels":{"STADION_CANARY_WEIGHT":"10"},`+fields+`}`)
	r.change(core.Change{Put: []core.RunSpec{candidate}, Canaries: 1})
	r.converge("b", "/web")

	r.drain("b")
	r.wantCommands("at the start of the drain", "/web", "map[new:1 old:2]")
	r.converge("c", "/web")
	r.wantCommands("after the drain", "/web", "map[new:1 old:2]")
	if got := r.byHost("/web"); got["b"] != 0 {
		t.Errorf("instances by agent after the drain = %v, want none on b", got)
	}
}

func TestWaitingCandidateDoesNotLowerTheMinimumHealthCapacity(t *testing.T) {
	r, _ := newReleaseRig(t, 2)
	r.force(`{"id":"/web","cmd":"new","instances":2,"labels":{"STADION_CANARY":"1"},"upgradeStrategy":{"maximumOverCapacity":0}}`)
	r.converge("a", "/web")
	r.wantCommands("at first", "/web", "map[new:1 old:1]")
	r.change(core.Change{Force: true, Put: []core.RunSpec{testApp(t, `{"id":"/db"}`),
		testApp(t, `{"id":"/web","cmd":"next","instances":2,"dependencies":["/db"],"upgradeStrategy":{"minimumHealthCapacity":0}}`)}})
	r.wait(time.Second)
	r.wantCommands("before the replacement runs", "/web", "map[new:1 old:1]")
	r.converge("a", "/web")
	r.wantCommands("while waiting", "/web", "map[old:2]")
}
