package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/offers"
)

var shopJob = core.Metronome.Key("shop.report")

// startShopMove starts to move a group in one deployment, and waits until /shop/db has moved. /shop/api and /shop/web
// then have an instance on each engine, and /shop/cache has not started to move.
func startShopMove(t *testing.T) (r moveRig, deployment string) {
	r = newMoveRig(t)
	r.deployRunning(`{"id":"/shop/db"}`)
	r.deployRunning(`{"id":"/shop/api","dependencies":["/shop/db"]}`)
	r.deployRunning(`{"id":"/shop/web","dependencies":["/shop/db"]}`)
	r.deployRunning(`{"id":"/shop/cache","dependencies":["/shop/api"]}`)
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
		return jobrunner.JobChange{Put: []*core.Job{{Key: shopJob, Task: &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 32}}}}, nil
	})
	r.mustRequest(JobCommand{Command: edit})
	ch := moveChange("/shop", "kubernetes")
	ch.Move.Jobs, ch.Move.JobEngine = []core.JobKey{shopJob}, "kubernetes"
	for _, id := range []core.PathID{"/shop/db", "/shop/api", "/shop/web", "/shop/cache"} {
		ch.Engines[id] = "kubernetes"
	}
	res, _ := r.change(ch)
	r.advance()
	r.wait(time.Minute)
	for range 3 {
		r.advance()
	}
	r.expect("/shop/db", "kubernetes", 0, 1)
	r.expect("/shop/api", "kubernetes", 1, 1)
	r.expect("/shop/cache", "kubernetes", 1, 0)
	return r, res.Deployment
}

// K-40: a forced change cancels only the moves of the apps that it changes. The group and its jobs keep their engine.
func TestForcedChangeLetsOtherMovesContinue(t *testing.T) {
	for name, c := range map[string]struct {
		id     core.PathID
		change func(r moveRig, deployment string)
	}{
		"moved app":   {"/shop/db", func(r moveRig, _ string) { r.force(`{"id":"/shop/db","cmd":"new"}`) }},
		"moving app":  {"/shop/web", func(r moveRig, _ string) { r.force(`{"id":"/shop/web","cmd":"new"}`) }},
		"waiting app": {"/shop/cache", func(r moveRig, _ string) { r.force(`{"id":"/shop/cache","cmd":"new"}`) }},
		"rollback of an app": {"/shop/web", func(r moveRig, deployment string) {
			r.change(core.Change{Restart: []core.PathID{"/shop/web"}, Replaces: []string{deployment}})
		}},
		"failover": {"/shop/web", func(r moveRig, _ string) {
			r.force(`{"id":"/shop/web","cmd":"new"}`)
			r.crash()
			r.do(EngineEvent{Engine: kubernetes, Event: offers.Subscribed{FrameworkID: "cluster"}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, deployment := startShopMove(t)
			started := r.liveOn("/shop/api", kubernetes)
			c.change(r, deployment)
			rest, ok := r.m.state.DeploymentOf("/shop/api")
			ended, _ := r.m.state.EndedDeployment(deployment)
			if !ok || !rest.IsMove() || ended.Result != core.ResultReplaced || !strings.Contains(ended.Reason, rest.ID) {
				t.Fatalf("/shop/api is in the deployment %+v after %+v, want a move that the replaced move names", rest, ended)
			}
			r.expect("/shop/api", "kubernetes", 1, 1)
			r.finishDeployments(nil)
			for _, id := range []core.PathID{"/shop/db", "/shop/api", "/shop/web", "/shop/cache"} {
				if id == c.id {
					r.expect(id, "", 1, 0)
				} else {
					r.expect(id, "kubernetes", 0, 1)
				}
			}
			if got := r.ids("/shop/api"); !slices.Equal(got, started) {
				t.Errorf("/shop/api has the instances %v, want %v, which the move had already started", got, started)
			}
			group, _ := r.m.state.Group("/shop")
			if job, _ := r.m.state.Job(shopJob); group.Engine != "" || job.State.Engine != "" {
				t.Errorf("the group has the engine %q and its job %q, want none", group.Engine, job.State.Engine)
			}
		})
	}
}

// K-40: the remaining moves are still watched, and their rollback does not undo the forced change.
func TestRemainingMovesAreRolledBack(t *testing.T) {
	r, _ := startShopMove(t)
	r.change(core.Change{Remove: []core.PathID{"/shop/web"}, Force: true})
	rest, _ := r.m.state.DeploymentOf("/shop/api")
	r.failOnKubernetes("/shop/api")
	r.expectRollbackReason(rest.ID, "failed")
	r.finishDeployments(nil)
	for _, id := range []core.PathID{"/shop/db", "/shop/api", "/shop/cache"} {
		r.expect(id, "", 1, 0)
	}
	if _, exists := r.m.state.Spec("/shop/web"); exists {
		t.Error("the rollback has restored /shop/web, want it to stay deleted")
	}
}

// K-40: as in any release, scaling and suspending need no force.
func TestScalingDuringMove(t *testing.T) {
	r, _ := startShopMove(t)
	for id, count := range map[core.PathID]int{"/shop/api": 2, "/shop/web": 0} {
		spec, _ := r.m.state.Spec(id)
		r.change(core.Change{Kind: core.ChangeScaling, Put: []core.RunSpec{spec.WithInstances(count)}})
	}
	r.finishDeployments(nil)

	r.expect("/shop/api", "kubernetes", 0, 2)
	r.expect("/shop/web", "", 0, 0)
	r.expect("/shop/cache", "kubernetes", 0, 1)
}
