package machine

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/offers"
)

const kubernetes = core.Engine("kubernetes")

// moveChange returns a move with a healthy time of one minute and a timeout of eleven.
func moveChange(id core.PathID, engine string) core.Change {
	policy := &core.RollbackPolicy{Failures: 1, HealthySeconds: 60, TimeoutSeconds: 660, IsDefault: true}
	return core.Change{Engines: map[core.PathID]string{id: engine}, Move: &core.Move{}, RollbackPolicy: policy}
}

// failOnKubernetes fails the instances of a spec on Kubernetes until the release has ended.
func (r moveRig) failOnKubernetes(id core.PathID) {
	for n := 0; n < 10 && r.m.state.Release(id) != nil; n++ {
		for _, instance := range r.liveOn(id, kubernetes) {
			r.status(instance, "TASK_FAILED")
		}
		r.wait(5 * time.Second)
		r.advance()
	}
}

// moveRig is a rig with both engines. Agent a belongs to Mesos, and agent node belongs to Kubernetes.
type moveRig struct{ *rig }

func newMoveRig(t *testing.T) moveRig {
	r := moveRig{newRig(t, func(c *Config) { c.Offers.Engines = append(c.Offers.Engines, offers.Engine{Name: kubernetes}) })}
	r.agent("node").Engine = kubernetes
	r.do(EngineEvent{Engine: kubernetes, Event: offers.Subscribed{FrameworkID: "cluster"}})
	return r
}

// offerBoth sends one offer from each engine.
func (r moveRig) offerBoth() {
	r.offer("a")
	r.do(EngineEvent{Engine: kubernetes, Event: offers.ResourceOffers{Offers: []offers.Offer{r.offerOf("node")}}})
}

// advance launches all waiting instances, reports them as running, and confirms all kills.
func (r moveRig) advance() {
	r.offerBoth()
	for _, i := range slices.Collect(r.m.state.Instances()) {
		if i.Goal != core.GoalRunning && i.IsLaunched() {
			r.status(i.ID, "TASK_KILLED")
		} else if i.Condition == core.Provisioned {
			r.status(i.ID, "TASK_RUNNING")
		}
	}
}

// finishDeployments advances until no deployment is left. It calls check, if it is not nil, after every round.
func (r moveRig) finishDeployments(check func()) {
	r.t.Helper()
	for n := 0; r.m.state.DeploymentCount() > 0; n++ {
		if n == 100 {
			r.t.Fatalf("the deployments have not finished after %d rounds", n)
		}
		r.advance()
		r.wait(10 * time.Second)
		if check != nil {
			check()
		}
	}
}

// liveOn returns the launched instances of a spec on an engine that are not being stopped.
func (r moveRig) liveOn(id core.PathID, engine core.Engine) (ids []core.InstanceID) {
	for i := range r.m.state.InstancesOf(id) {
		if i.Goal == core.GoalRunning && i.IsLaunched() && i.Agent.Engine == engine {
			ids = append(ids, i.ID)
		}
	}
	return ids
}

// expect checks the stored engine of a spec and its number of live instances on each engine.
func (r moveRig) expect(id core.PathID, stored string, onMesos, onKubernetes int) {
	r.t.Helper()
	spec, _ := r.m.state.Spec(id)
	got, mesos, other := spec.SpecVersionInfo().Engine, len(r.liveOn(id, core.Mesos)), len(r.liveOn(id, kubernetes))
	if got != stored || mesos != onMesos || other != onKubernetes {
		r.t.Fatalf("%s has the stored engine %q, %d instances on Mesos and %d on Kubernetes; want %q, %d and %d", id, got,
			mesos, other, stored, onMesos, onKubernetes)
	}
}

func (r moveRig) expectRollbackReason(deployment, want string) {
	r.t.Helper()
	d, ok := r.m.state.EndedDeployment(deployment)
	if !ok || d.Result != core.ResultRolledBack || !strings.Contains(d.Reason, want) {
		r.t.Fatalf("EndedDeployment(%s) = %+v, want a rollback whose reason contains %q", deployment, d, want)
	}
}

// K-39: a move keeps all instances running with any upgrade strategy, and exceeds its capacity by at most one. The
// label for canaries does not apply.
func TestMoveKeepsAllInstancesRunning(t *testing.T) {
	for settings, limit := range map[string]int{
		`"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`:     4,
		`"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0.1}`: 4,
		`"labels":{"STADION_CANARY":"1"}`:                                           6,
		`"labels":{"STADION_ROLLBACK":"false"}`:                                     6,
	} {
		r := newMoveRig(t)
		r.deployRunning(`{"id":"/web","instances":3,` + settings + `}`)
		r.change(moveChange("/web", "kubernetes"))
		r.expect("/web", "kubernetes", 3, 0)
		r.finishDeployments(func() {
			if n := len(r.liveOn("/web", core.Mesos)) + len(r.liveOn("/web", kubernetes)); n < 3 || n > limit {
				t.Fatalf("with %s, %d instances are live during the move, want 3 to %d", settings, n, limit)
			}
		})
		r.expect("/web", "kubernetes", 0, 3)
	}
}

// K-39, K-40: an app that must not run twice is stopped first, is still watched, and returns to Mesos if it fails.
func TestMoveOfSingleInstanceStopsItFirst(t *testing.T) {
	r := newMoveRig(t)
	old := r.deployRunning(`{"id":"/web","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`)
	res, _ := r.change(moveChange("/web", "kubernetes"))
	r.offerBoth()
	r.expect("/web", "kubernetes", 0, 0)
	r.status(old[0], "TASK_KILLED")
	r.advance()
	r.wait(59 * time.Second)
	r.failOnKubernetes("/web")
	r.expectRollbackReason(res.Deployment, "failed")
	r.finishDeployments(nil)
	r.expect("/web", "", 1, 0)
}

// K-40: the instances that start after the first one has stayed healthy are judged too.
func TestMoveWatchesLaterInstances(t *testing.T) {
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/web","instances":2,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0}}`)
	res, _ := r.change(moveChange("/web", "kubernetes"))
	r.advance()
	r.wait(time.Minute)
	for range 3 {
		r.advance()
	}
	r.expect("/web", "kubernetes", 1, 2)
	r.failOnKubernetes("/web")
	r.expectRollbackReason(res.Deployment, "failed")
	r.finishDeployments(nil)
	r.expect("/web", "", 2, 0)
}

// K-40: neither the failure of an old instance nor a launch that never reached its node rolls a move back.
func TestMoveToleratesUnrelatedFailures(t *testing.T) {
	r := newMoveRig(t)
	old := r.deployRunning(`{"id":"/web","instances":2}`)
	r.change(moveChange("/web", "kubernetes"))
	r.offerBoth()
	r.status(old[0], "TASK_FAILED")
	r.status(r.liveOn("/web", kubernetes)[0], "TASK_DROPPED")
	r.finishDeployments(nil)
	r.expect("/web", "kubernetes", 0, 2)
}

// K-40: a move whose instances fit nowhere is rolled back.
func TestMoveTimesOut(t *testing.T) {
	r := newMoveRig(t)
	old := r.deployRunning(`{"id":"/web"}`)
	res, _ := r.change(moveChange("/web", "kubernetes"))
	r.wait(10 * time.Minute)
	r.expect("/web", "kubernetes", 1, 0)
	r.wait(2 * time.Minute)
	r.expectRollbackReason(res.Deployment, "deadline")
	if got := r.ids("/web"); !slices.Equal(got, old) || r.m.state.DeploymentCount() != 0 {
		t.Errorf("after the rollback, the instances are %v with %d deployments, want %v and none", got,
			r.m.state.DeploymentCount(), old)
	}
}

// K-40: every way of canceling the move of a group restores the engines of the group and its members.
func TestCanceledMoveRestoresEngines(t *testing.T) {
	for name, cancel := range map[string]func(r moveRig, deployment string){
		"rollback":      func(r moveRig, id string) { r.mustRequest(CancelDeployment{ID: id}) },
		"forced delete": func(r moveRig, id string) { r.mustRequest(CancelDeployment{ID: id, Force: true}) },
		"forced update of all members": func(r moveRig, _ string) {
			r.change(core.Change{Put: []core.RunSpec{
				testApp(t, `{"id":"/shop/api","cmd":"new"}`), testApp(t, `{"id":"/shop/web","cmd":"new"}`),
			}, Force: true})
			r.force(`{"id":"/shop/api"}`) // back to the definitions that run on Mesos
			r.force(`{"id":"/shop/web"}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMoveRig(t)
			r.deployRunning(`{"id":"/shop/web"}`)
			api := r.deployRunning(`{"id":"/shop/api"}`)
			r.wait(time.Minute)
			ch := moveChange("/shop", "kubernetes")
			maps.Copy(ch.Engines, map[core.PathID]string{"/shop/web": "kubernetes", "/shop/api": "kubernetes"})
			res, _ := r.change(ch)
			r.advance()
			r.expect("/shop/api", "kubernetes", 1, 1)
			cancel(r, res.Deployment)
			r.finishDeployments(nil)
			r.expect("/shop/web", "", 1, 0)
			r.expect("/shop/api", "", 1, 0)
			if g, _ := r.m.state.Group("/shop"); g.Engine != "" || !slices.Equal(r.ids("/shop/api"), api) {
				t.Errorf("the group has the engine %q and /shop/api has the instances %v, want none and %v", g.Engine,
					r.ids("/shop/api"), api)
			}
		})
	}
}

// K-38: storing the engine that an app already runs on replaces nothing, and applies to relaunches.
func TestStoringTheCurrentEngineRestartsNothing(t *testing.T) {
	r := newMoveRig(t)
	ids := r.deployRunning(`{"id":"/web","backoffSeconds":0}`)
	if _, b := r.change(moveChange("/web", "mesos")); len(kills(b)) > 0 || r.m.state.DeploymentCount() > 0 {
		t.Fatalf("the change killed %v and left %d deployments, want neither", kills(b), r.m.state.DeploymentCount())
	}
	r.cfg.Offers.DefaultEngine = kubernetes
	r.crash()
	r.do(EngineEvent{Engine: kubernetes, Event: offers.Subscribed{FrameworkID: "cluster"}})
	r.status(ids[0], "TASK_FAILED")
	r.advance()
	r.expect("/web", "mesos", 1, 0)
}

// K-41: a running task stays on Mesos, and a run that was already waiting starts on the new engine.
func TestMovedJobLaunchesLaterRunsOnTheNewEngine(t *testing.T) {
	r, key := newMoveRig(t), core.Metronome.Key("report")
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
		return jobrunner.JobChange{Put: []*core.Job{{Key: key, Task: &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 32}}}}, nil
	})
	r.mustRequest(JobCommand{Command: edit})
	r.mustRequest(JobCommand{Command: jobrunner.StartRun{Job: key}})
	r.advance()
	r.mustRequest(JobCommand{Command: jobrunner.StartRun{Job: key}})
	r.offer("a", offers.Resource{Name: "cpus", Value: 0.1})
	r.mustRequest(SetJobEngines{Jobs: []core.JobKey{key}, Engine: "kubernetes"})
	r.advance()
	running := map[core.Engine]int{}
	for i := range r.m.state.Instances() {
		if i.Condition == core.Running && i.Goal == core.GoalRunning {
			running[i.Agent.Engine]++
		}
	}
	if want := map[core.Engine]int{core.Mesos: 1, kubernetes: 1}; !maps.Equal(running, want) {
		t.Errorf("running tasks by engine = %v, want %v", running, want)
	}
}

// K-42: a server without Mesos warns about the instances there and keeps them until they are wiped.
func TestInstancesOnADisabledEngineAreKept(t *testing.T) {
	r := newMoveRig(t)
	ids := r.deployRunning(`{"id":"/web","instances":2}`)
	r.cfg.Offers.Engines, r.cfg.Offers.DefaultEngine = []offers.Engine{{Name: kubernetes}}, kubernetes
	for when, run := range map[string]func() *Batch{"at the start": r.reload, "later": func() *Batch {
		r.reload()
		r.do(EngineEvent{Engine: kubernetes, Event: offers.Subscribed{FrameworkID: "cluster"}})
		return r.wait(24 * time.Hour)
	}} {
		const want = "2 instances are still on mesos, but this server runs without --master"
		if !slices.ContainsFunc(run().Logs, func(e LogEntry) bool { return e.Warn && strings.HasPrefix(e.Message, want) }) {
			t.Errorf("%s, no warning begins with %q", when, want)
		}
		r.expect("/web", "", 2, 0)
	}
	r.mustRequest(KillInstances{IDs: ids[:1], Wipe: true})
	if got := r.m.state.Gauges().Stranded; got != 1 || len(r.ids("/web")) != 2 {
		t.Errorf("after wiping one instance, %d are stranded and /web has %v, want 1 and a replacement", got, r.ids("/web"))
	}
}

// K-40, K-47: a move is rolled back after the kill of an unhealthy instance, even if that instance was replaced early.
func TestMoveIsRolledBackAfterEarlyReplacement(t *testing.T) {
	r := newMoveRig(t)
	report := func(id core.InstanceID, state core.TaskState) {
		r.do(EngineEvent{Engine: kubernetes, Event: offers.StatusUpdate{TaskID: r.get(id).Tasks[0].ID, AgentID: "node",
			State: state, IsDeleting: state == core.TaskKilling}})
	}
	r.deployRunning(`{"id":"/web"}`)
	res, _ := r.change(moveChange("/web", "kubernetes"))
	for range 2 { // The first failure may be the fault of the node.
		r.wait(5 * time.Second)
		r.advance()
		failed := r.liveOn("/web", kubernetes)[0]
		unhealthy := r.get(failed).Clone()
		unhealthy.KillReason = core.KilledUnhealthy
		r.m.putInstance(unhealthy)
		report(failed, core.TaskKilling)
		report(failed, core.TaskKilled)
	}
	r.expectRollbackReason(res.Deployment, "failed")
	r.finishDeployments(nil)
	r.expect("/web", "", 1, 0)
}

// K-40: an app whose move a forced change supersedes stays available while it returns to its previous engine.
func TestSupersededMoveKeepsAllInstancesRunning(t *testing.T) {
	const strategy = `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/shop/api","instances":2,` + strategy + `}`)
	r.deployRunning(`{"id":"/shop/web"}`)
	ch := moveChange("/shop/api", "kubernetes")
	ch.Engines["/shop/web"] = "kubernetes"
	r.change(ch)
	r.advance()
	r.wait(time.Minute)
	for range 3 {
		r.advance()
	}
	r.expect("/shop/api", "kubernetes", 1, 2)
	checkAvailable := func() {
		if n := len(r.liveOn("/shop/api", core.Mesos)) + len(r.liveOn("/shop/api", kubernetes)); n < 2 {
			t.Fatalf("/shop/api has %d live instances after its forced change, want at least 2", n)
		}
	}
	r.force(`{"id":"/shop/api","instances":2,"cmd":"new",` + strategy + `}`)
	checkAvailable()
	r.finishDeployments(checkAvailable)
	r.expect("/shop/api", "", 2, 0)
}

// K-40: a move does not lock the members that have no instance to replace. Its rollback keeps later changes to them.
func TestRolledBackMoveKeepsLaterChanges(t *testing.T) {
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/shop/web"}`)
	ch := moveChange("/shop/web", "kubernetes")
	for _, id := range []core.PathID{"/shop/changed", "/shop/deleted", "/shop/moved"} {
		r.force(`{"id":"` + string(id) + `","instances":0}`)
		ch.Engines[id] = "kubernetes"
	}
	r.finishDeployments(nil)
	move, _ := r.change(ch)
	r.force(`{"id":"/shop/changed","instances":0,"cmd":"new"}`)
	r.change(core.Change{Remove: []core.PathID{"/shop/deleted"}})
	r.change(moveChange("/shop/moved", "mesos"))
	r.mustRequest(CancelDeployment{ID: move.Deployment})
	r.finishDeployments(nil)

	r.expect("/shop/web", "", 1, 0)
	r.expect("/shop/changed", "", 0, 0)
	if changed, _ := r.m.state.Spec("/shop/changed"); *changed.(*core.App).Cmd != "new" {
		t.Errorf("after the rollback, /shop/changed has the command %q, want %q", *changed.(*core.App).Cmd, "new")
	}
	if _, exists := r.m.state.Spec("/shop/deleted"); exists {
		t.Error("the rollback has restored /shop/deleted, want it to stay deleted")
	}
	r.expect("/shop/moved", "mesos", 0, 0)
}

func TestMovedAppIsMaintainedWhileTheMoveContinues(t *testing.T) {
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/web"}`)
	r.deployRunning(`{"id":"/stuck","constraints":[["hostname","IS","a"]]}`)
	ch := moveChange("/web", "kubernetes")
	ch.Engines["/stuck"] = "kubernetes"
	r.change(ch)
	for range 10 {
		r.advance()
		r.wait(10 * time.Second)
	}
	r.expect("/web", "kubernetes", 0, 1)
	r.mustRequest(KillInstances{IDs: r.liveOn("/web", kubernetes), Wipe: true})
	r.advance()
	r.wait(10 * time.Second)
	r.advance()
	r.expect("/web", "kubernetes", 0, 1)
	r.expect("/stuck", "kubernetes", 1, 0)
}

// K-40: a move is judged by its responses, even if the app's releases are not.
func TestMoveIsJudgedByResponses(t *testing.T) {
	r := newMoveRig(t)
	r.catchUp("edge")
	old := r.get(r.deployRunning(`{"id":"/web","labels":{"STADION_ROLLBACK":"false"}}`)[0])
	res, _ := r.change(moveChange("/web", "kubernetes"))
	r.advance()

	moved := r.get(r.liveOn("/web", kubernetes)[0])
	for range 5 {
		r.wait(time.Second)
		r.mustRequest(ReportResponses{Gateway: "edge", SampledAt: r.now, Specs: []SpecResponses{{ID: "/web",
			Instances: []core.InstanceResponses{
				{Instance: moved.ID, Version: moved.Version, Warm: core.Responses{Failed: 20}},
				{Instance: old.ID, Version: old.Version, Warm: core.Responses{Succeeded: 20}},
			}}}})
	}

	r.expectRollbackReason(res.Deployment, "requests")
	r.expect("/web", "", 1, 0)
}

// A move keeps the instances that already run on its engine, and so does its rollback. Stopping them would leave one instance.
func TestRollbackForResponsesKeepsTheInstancesThatAMoveHasKept(t *testing.T) {
	r := newMoveRig(t)
	r.catchUp("edge")
	r.deployRunning(`{"id":"/web","instances":3}`)
	away, _ := r.change(moveChange("/web", "kubernetes"))
	r.advance()
	r.mustRequest(CancelDeployment{ID: away.Deployment})

	back := moveChange("/web", "mesos")
	back.Force = true
	res, _ := r.change(back)

	for range 5 {
		r.wait(time.Second)
		reported := SpecResponses{ID: "/web"}
		for i := range r.m.state.InstancesOf("/web") {
			counts := working
			if i.Agent != nil && i.Agent.Engine == core.Mesos {
				counts = failing
			}
			counts.Instance, counts.Version = i.ID, i.Version
			reported.Instances = append(reported.Instances, counts)
		}
		r.mustRequest(ReportResponses{Gateway: "edge", SampledAt: r.now, Specs: []SpecResponses{reported}})
	}

	r.expectRollbackReason(res.Deployment, "requests")
	if live := r.liveOn("/web", core.Mesos); len(live) < 2 {
		t.Errorf("%d instances still run on Mesos, want at least 2", len(live))
	}
}

func TestMoveCanceledBetweenInstancesLeavesNoRelease(t *testing.T) {
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/web","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`)
	res, _ := r.change(moveChange("/web", "kubernetes"))
	r.mustRequest(CancelDeployment{ID: res.Deployment})
	r.finishDeployments(nil)

	r.expect("/web", "", 1, 0)
	if release := r.m.state.Release("/web"); release != nil {
		t.Errorf("release = %+v, want none", release)
	}
}

// K-40: the rollback of a move does not end a release that an unlocked member has begun meanwhile.
func TestRolledBackMoveKeepsLaterRelease(t *testing.T) {
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/shop/web"}`)
	r.force(`{"id":"/shop/idle","instances":0}`)
	r.finishDeployments(nil)
	ch := moveChange("/shop/web", "kubernetes")
	ch.Engines["/shop/idle"] = "kubernetes"
	move, _ := r.change(ch)

	r.force(`{"id":"/shop/idle","instances":1}`)
	r.advance()
	policy := &core.RollbackPolicy{Failures: 1, HealthySeconds: 60}
	release, _ := r.change(core.Change{Restart: []core.PathID{"/shop/idle"}, RollbackPolicy: policy})
	r.failOnKubernetes("/shop/web")
	r.finishDeployments(nil)

	r.expectRollbackReason(move.Deployment, "new instances failed")
	if ended, _ := r.m.state.EndedDeployment(release.Deployment); ended.Result != core.ResultDone {
		t.Errorf("the later release has the result %q, want %q", ended.Result, core.ResultDone)
	}
	r.expect("/shop/web", "", 1, 0)
	r.expect("/shop/idle", "kubernetes", 0, 1)
}
