package machine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/deployments"
	"stadion/marathonapi/status/explain"
)

// deploymentEvents returns the types of a batch's deployment events, each with its step if it has one.
func deploymentEvents(b *Batch) (out []string) {
	for _, n := range b.Events {
		switch x := n.Body.(type) {
		case core.DeploymentStep:
			var acts []string
			for _, a := range x.CurrentStep.Actions {
				acts = append(acts, a.Action)
			}
			out = append(out, n.Type+" "+strings.Join(acts, ","))
		case core.DeploymentEnd:
			out = append(out, strings.TrimSpace(n.Type+" "+x.Reason))
		case core.GroupChanged:
			out = append(out, n.Type)
		}
	}
	return out
}

// TestEventOrder checks the order of the events of a deployment. As in Marathon, group_change_success follows its
// start.
func TestEventOrder(t *testing.T) {
	r := newRig(t)
	_, b := r.put(`{"id":"/g/web"}`)
	got := deploymentEvents(b)
	b = r.offer("a")
	got = append(got, deploymentEvents(b)...)
	got = append(got, deploymentEvents(r.status(r.ids("/g/web")[0], "TASK_RUNNING"))...)
	want := []string{"deployment_info StartApplication", "group_change_success",
		"deployment_step_success StartApplication",
		"deployment_info ScaleApplication", "deployment_step_success ScaleApplication", "deployment_success"}
	if !slices.Equal(got, want) {
		t.Errorf("events = %v, want the full sequence of a successful deployment", got)
	}
	for _, n := range b.Events {
		if strings.HasPrefix(n.Type, "deployment") && n.Deployment == "" {
			t.Errorf("%s names no deployment", n.Type)
		}
	}
	t.Run("a change without difference succeeds at once and has an id (2.6.5)", func(t *testing.T) {
		res, b := r.put(`{"id":"/g/web"}`)
		if got := deploymentEvents(b); !slices.Equal(got, []string{"deployment_success", "group_change_success"}) ||
			res.Deployment == "" || r.m.state.DeploymentCount() != 0 {
			t.Errorf("events = %v, result = %+v; want a deployment that succeeds immediately", got, res)
		}
	})
}

// TestConflicts checks conflicting deployments (D-21, D-24, D-26).
func TestConflicts(t *testing.T) {
	busy := func(t *testing.T) (*rig, UpdateResult) { // starts a deployment of /a and /b that cannot progress
		r := newRig(t)
		res, _ := r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/a"}`), testApp(t, `{"id":"/b"}`)}})
		return r, res
	}
	t.Run("disjoint: both run", func(t *testing.T) {
		r, _ := busy(t)
		r.put(`{"id":"/c"}`)
		if r.m.state.DeploymentCount() != 2 {
			t.Errorf("deployment count = %v, want 2", r.m.state.DeploymentCount())
		}
	})
	t.Run("overlap: refused with the id; nothing is stored, no lock is touched (D-21, D-24)", func(t *testing.T) {
		r, first := busy(t)
		stamp := r.m.state.TreeVersion()
		_, b, err := r.request(UpdateTree{Base: stamp,
			Change: core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/b","cmd":"x"}`)}}})
		e, ok := errors.AsType[*core.Error](err)
		if !ok || e.Kind != core.Locked || e.Message != core.LockedMessage ||
			!slices.Equal(e.Deployments, []string{first.Deployment}) {
			t.Fatalf("error = %v, want a Locked error that names the first deployment", err)
		}
		if got := deploymentEvents(b); !slices.Equal(got, []string{"deployment_failed " + core.LockedMessage,
			"group_change_failed"}) {
			t.Errorf("events = %v, want deployment_failed because of the lock, then group_change_failed", got)
		}
		if len(b.Writes) > 0 || r.m.state.TreeVersion() != stamp {
			t.Errorf("stored %+v", b.Writes)
		}
		if d, ok := r.m.state.DeploymentOf("/b"); !ok || d.ID != first.Deployment {
			t.Error("the lock is gone")
		}
	})
	t.Run("forced: the first is canceled, the other spec stays as it is", func(t *testing.T) {
		r, first := busy(t)
		second, b := r.force(`{"id":"/b","cmd":"x"}`)
		if got := deploymentEvents(b); got[0] != "deployment_failed "+cancelledReason || got[2] != "group_change_success" {
			t.Errorf("events = %v, want the cancellation first and group_change_success third", got)
		}
		if _, ok := r.m.state.Deployment(first.Deployment); ok {
			t.Error("the first deployment still exists")
		}
		if d, ok := r.m.state.DeploymentOf("/b"); !ok || d.ID != second.Deployment {
			t.Error("the new one does not hold /b")
		}
		if _, held := r.m.state.DeploymentOf("/a"); held || len(r.ids("/a")) != 1 {
			t.Error("/a")
		}
	})
	t.Run("DELETE: a forced deployment that takes it back", func(t *testing.T) {
		r, first := busy(t)
		res, _, err := r.request(CancelDeployment{ID: first.Deployment})
		if err != nil || res.(UpdateResult).Deployment == "" || res.(UpdateResult).Deployment == first.Deployment {
			t.Fatalf("CancelDeployment = %+v, %v; want a new deployment", res, err)
		}
		if _, ok := r.m.state.Spec("/a"); ok || r.m.state.DeploymentCount() != 0 || len(r.ids("/a")) > 0 {
			t.Error("/a is left")
		}
	})
	t.Run("DELETE with force: the record goes, the tree keeps the target", func(t *testing.T) {
		r, first := busy(t)
		res, b, err := r.request(CancelDeployment{ID: first.Deployment, Force: true})
		if err != nil || res.(UpdateResult).Deployment != "" {
			t.Fatalf("forced CancelDeployment = %+v, %v; want success without a new deployment", res, err)
		}
		if got := deploymentEvents(b); !slices.Equal(got, []string{"deployment_failed " + cancelledReason}) {
			t.Errorf("events = %v, want only deployment_failed for the cancellation", got)
		}
		if s, ok := r.m.state.Spec("/a"); !ok || s.InstanceCount() != 1 || len(r.ids("/a")) != 1 {
			t.Error("/a")
		}
	})
	t.Run("unknown", func(t *testing.T) {
		r, _ := busy(t)
		if _, _, err := r.request(CancelDeployment{ID: "x"}); err == nil ||
			err.Error() != "DeploymentPlan x does not exist" {
			t.Errorf("error = %v, want \"DeploymentPlan x does not exist\"", err)
		}
	})
	t.Run("stored means listed, also right after a failover (D-26, D-56)", func(t *testing.T) {
		r, first := busy(t)
		r.reload()
		if _, ok := r.m.state.Deployment(first.Deployment); !ok {
			t.Error("not listed")
		}
	})
}

// TestLimitOfDeployments checks the limit on running deployments (D-29).
func TestLimitOfDeployments(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRunningDeployments = 2 })
	first, _ := r.put(`{"id":"/a"}`)
	r.put(`{"id":"/b"}`)
	refused := func(ch core.Change) bool {
		_, _, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(), Change: ch})
		e, ok := errors.AsType[*core.Error](err)
		return ok && e.Kind == core.LimitReached
	}
	if !refused(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/c"}`)}}) ||
		!refused(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/c"}`)}, Force: true, IsRestricted: true}) {
		t.Error("a third one is admitted")
	}
	if refused(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/a","cmd":"x"}`)}, Force: true, IsRestricted: true}) {
		t.Error("a change that replaces another deployment was rejected")
	}
	if refused(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/c"}`)}, Force: true}) {
		t.Error("an operator's forced change is rejected")
	}
	d, _ := r.m.state.DeploymentOf("/a")
	if _, _, err := r.request(CancelDeployment{ID: d.ID}); err != nil || d.ID == first.Deployment {
		t.Errorf("CancelDeployment error = %v, want a rollback", err)
	}
}

func TestOneUserCannotTakeAllDeployments(t *testing.T) {
	r := newRig(t)
	deployUntilRejected := func(user string) (admitted int) {
		for ; ; admitted++ {
			app := testApp(t, fmt.Sprintf(`{"id":"/%s/app%d"}`, user, admitted))
			ch := core.Change{Put: []core.RunSpec{app}, Force: true, IsRestricted: true, By: core.Author{User: user}}
			if _, _, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(), Change: ch}); err != nil {
				return admitted
			}
		}
	}
	if alice, bob := deployUntilRejected("alice"), deployUntilRejected("bob"); alice != 75 || bob != 3 {
		t.Errorf("of 100 deployments, alice started %d and bob %d, want 75 and 3", alice, bob)
	}
}

// TestVersionTimestamps checks that versions always increase, even if the clock goes back (D-20, D-19).
func TestVersionTimestamps(t *testing.T) {
	r := newRig(t)
	a, _ := r.put(`{"id":"/a"}`)
	b, _ := r.put(`{"id":"/b"}`)
	r.now -= 3_600_000
	c, _ := r.put(`{"id":"/c"}`)
	res, _, err := r.request(CancelDeployment{ID: c.Deployment})
	if err != nil || a.Version >= b.Version || b.Version >= c.Version || c.Version >= res.(UpdateResult).Version {
		t.Errorf("versions = %v, %v, %v, then result %v; want strictly increasing versions",
			a.Version, b.Version, c.Version, res)
	}
}

// TestScaleCheck checks that an unlocked spec is scaled to its instance count without waiting (D-06).
func TestScaleCheck(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","instances":3}`)
	app, _ := r.m.state.Spec("/web")
	r.m.state.PutSpec(app.WithInstances(2))
	if b := r.wait(16 * time.Second); len(kills(b)) != 1 {
		t.Errorf("kills %v", kills(b))
	}
	r.m.state.PutSpec(app.WithInstances(4)) // the next check does not wait for that kill
	r.wait(301 * time.Second)
	if c := r.m.state.Counts("/web"); c.Waiting != 2 {
		t.Errorf("counts = %+v, want 2 waiting instances", c)
	}
}

// TestOutdated checks that instances left behind by a stopped rollout count as outdated until a deployment replaces
// them (D-58).
func TestOutdated(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","instances":2}`)
	r.deployRunning(`{"id":"/db"}`)
	res, _ := r.put(`{"id":"/web","instances":2,"cmd":"new"}`)
	if n := r.m.state.OutdatedTotal(); n != 0 {
		t.Errorf("%d are outdated while a deployment replaces them", n)
	}
	r.mustRequest(CancelDeployment{ID: res.Deployment, Force: true})
	if n := r.m.state.OutdatedCount("/web"); n != 2 || r.m.state.OutdatedTotal() != 2 {
		t.Errorf("%d outdated after the rollout was stopped", n)
	}
	r.m = New(r.cfg, r.m.state) // a new leader must count them too
	r.m.state.SetOutdated("/web", 0)
	r.do(Begin{Seed: 1})
	r.subscribe()
	r.wait(20 * time.Second)
	if n := r.m.state.OutdatedCount("/web"); n != 2 {
		t.Errorf("%d outdated for the next leader", n)
	}
	_, b := r.put(`{"id":"/web","instances":2,"cmd":"new"}`)
	if got := deploymentEvents(b); got[0] != "deployment_info RestartApplication" || r.m.state.OutdatedTotal() != 0 {
		t.Errorf("%v, %d outdated", got, r.m.state.OutdatedTotal())
	}
}

// TestStall checks that a deployment is reported as stalled after 5 minutes without new progress (D-02, D-54, D-57).
func TestStall(t *testing.T) {
	stall := func(r *rig, id string) string {
		s, ok := r.m.state.Stall(id)
		if !ok {
			return ""
		}
		return fmt.Sprintf("%s %s %d", s.Spec, r.stallReason(id), s.Missing)
	}
	const sick = `{"id":"/web","healthChecks":[{"gracePeriodSeconds":30,"maxConsecutiveFailures":3}]}`
	t.Run("offers, only after 5 min, gone when it moves", func(t *testing.T) {
		r := newRig(t)
		res, _ := r.put(`{"id":"/web","instances":2}`)
		r.wait(299 * time.Second)
		if got := stall(r, res.Deployment); got != "" {
			t.Errorf("too early: %s", got)
		}
		r.wait(10 * time.Second)
		if got := stall(r, res.Deployment); got != "/web offers 2" {
			t.Errorf("stall = %q, want \"/web offers 2\"", got)
		}
		if s, _ := r.m.state.Stall(res.Deployment); s.Since != rigStart {
			t.Errorf("since %v", s.Since)
		}
		r.offer("a")
		r.status(r.ids("/web")[0], "TASK_RUNNING")
		if got := stall(r, res.Deployment); got != "" {
			t.Errorf("it moves: %s", got)
		}
	})
	t.Run("a crash loop is no progress; delay (D-54)", func(t *testing.T) {
		r := newRig(t)
		res, _ := r.put(strings.Replace(sick, `"id"`, `"backoffSeconds":20,"id"`, 1))
		id := r.ids("/web")[0]
		for range 20 {
			r.wait(30 * time.Second)
			r.offer("a")
			if r.get(id).Condition == core.Provisioned {
				r.status(id, "TASK_RUNNING")
				r.status(id, "TASK_FAILED")
			}
		}
		r.wait(6 * time.Second)
		if got := stall(r, res.Deployment); got != "/web delay 1" {
			t.Errorf("stall = %q, want \"/web delay 1\"", got)
		}
	})
	t.Run("of several specs the one that is stuck is named (D-57)", func(t *testing.T) {
		r := newRig(t)
		res, _ := r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/a"}`),
			testApp(t, `{"id":"/b","cpus":100}`), testApp(t, `{"id":"/c"}`)}})
		r.offer("a")
		for _, id := range []core.PathID{"/a", "/c"} {
			r.status(r.ids(id)[0], "TASK_RUNNING")
		}
		for range 40 { // the other app keeps changing
			r.wait(10 * time.Second)
			r.status(r.ids("/a")[0], "TASK_FAILED")
			r.wait(2 * time.Second)
			r.launchAndRun("/a", "a")
		}
		if got := stall(r, res.Deployment); got != "/b resources 1" {
			t.Errorf("stall = %q, want \"/b resources 1\"", got)
		}
		if _, _, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(),
			Change: core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/a","cmd":"x"}`)}}}); err == nil {
			t.Error("the finished specs of the plan are free")
		}
	})
	t.Run("health and kill", func(t *testing.T) {
		r := newRig(t)
		res, _ := r.put(sick)
		id := r.launchAndRun("/web", "a")[0]
		r.wait(6 * time.Minute)
		if got := stall(r, res.Deployment); got != "/web health 1" {
			t.Errorf("stall = %q, want \"/web health 1\"", got)
		}
		r.probe(id, ProbeHealthy)
		res, _ = r.change(core.Change{Remove: []core.PathID{"/web"}})
		r.wait(6 * time.Minute)
		if got := stall(r, res.Deployment); got != "/web kill 1" {
			t.Errorf("stall = %q, want \"/web kill 1\"", got)
		}
	})
}

// otherInstances returns the instances of a spec, except the given ones.
func (r *rig) otherInstances(spec core.PathID, than []core.InstanceID) (out []core.InstanceID) {
	for _, id := range r.ids(spec) {
		if !slices.Contains(than, id) {
			out = append(out, id)
		}
	}
	return out
}

// TestUpgradeKeepsMinimumHealthy checks that a rolling upgrade with server-run health checks replaces one instance at a time
// (D-01, D-03, D-04, D-07).
func TestUpgradeKeepsMinimumHealthy(t *testing.T) {
	r := newRig(t)
	const app = `{"id":"/web","instances":2,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0},"healthChecks":[{"gracePeriodSeconds":30,"maxConsecutiveFailures":3}]}`
	old := r.deployRunning(app)
	for _, id := range old {
		r.probe(id, ProbeHealthy)
	}
	if r.m.state.DeploymentCount() != 0 {
		t.Fatal("not done")
	}
	_, b := r.put(strings.Replace(app, `"id"`, `"cmd":"new","id"`, 1))
	// server-run checks count toward the healthy minimum (D-01), and only one extra instance starts at a time
	if len(kills(b)) > 0 || len(r.ids("/web")) != 3 {
		t.Fatalf("kills %v, %d instances", kills(b), len(r.ids("/web")))
	}
	r.crash() // a waiting instance does not count as done (D-04)
	r.launchAndRun("/web", "b")
	first := r.otherInstances("/web", old)[0]
	b = r.probe(first, ProbeHealthy)
	if len(kills(b)) != 1 {
		t.Fatalf("kills %v", kills(b))
	}
	r.probe(first, ProbeFailed, "x")
	if b = r.probe(first, ProbeHealthy); len(kills(b)) > 0 {
		t.Errorf("a flap kills another one (D-07): %v", kills(b))
	}
	if r.m.state.DeploymentCount() != 1 {
		t.Error("done too early")
	}
}

// TestCanary checks that the canary label stops a rolling upgrade after the given number of new instances until it is
// promoted.
func TestCanary(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","instances":4}`)
	res, _ := r.put(`{"id":"/web","instances":4,"cmd":"new","labels":{"STADION_CANARY":"1"}}`)
	r.launchAndRun("/web", "b")
	r.wait(2 * time.Second) // the canary has run long enough to count
	bury := func() {        // terminates the old instances that are being killed
		for _, id := range old {
			if !r.isExpunged(id) && r.get(id).Goal == core.GoalDecommissioned {
				r.status(id, "TASK_KILLED")
			}
		}
	}
	bury()
	fresh := func() int { return len(r.otherInstances("/web", old)) }
	if r.wait(time.Minute); fresh() != 1 {
		t.Fatalf("%d new instances", fresh())
	}
	waiting := func() explain.WaitingFor { return r.stallReason(res.Deployment) }
	if waiting() != "promotion" { // reported immediately, because only an operator can promote
		t.Errorf("waiting reason = %q, want promotion", waiting())
	}
	r.crash()
	if r.launchAndRun("/web", "b"); fresh() != 1 {
		t.Errorf("a failover promotes: %d", fresh())
	}
	_, _, err := r.request(Promote{ID: res.Deployment})
	if err != nil || fresh() < 2 {
		t.Errorf("%d new instances after the promotion: %v", fresh(), err)
	}
	for n := 0; n < 10 && r.m.state.DeploymentCount() > 0; n++ {
		bury()
		r.launchAndRun("/web", "c")
	}
	if r.m.state.DeploymentCount() != 0 || fresh() != 4 || len(r.ids("/web")) != 4 {
		t.Errorf("%d deployments, %d new", r.m.state.DeploymentCount(), fresh())
	}
	if _, _, err := r.request(Promote{ID: "x"}); err == nil {
		t.Error("an unknown one is steered")
	}
}

// TestExistingInstancesAreNotCanaries checks that instances that already ran the target definition do not count as canaries. The
// previous definition therefore replaces a canary without promotion, while a definition that was never promoted still
// stops at its canary.
func TestExistingInstancesAreNotCanaries(t *testing.T) {
	for _, row := range []struct {
		cmds    []string
		running int // instances that run the last command
		waiting explain.WaitingFor
	}{
		{[]string{"bad", "good"}, 4, ""},
		{[]string{"bad", "bad"}, 1, "promotion"},
		{[]string{"bad", "worse", "bad"}, 1, "promotion"},
	} {
		r := newRig(t)
		app := func(cmd string) string {
			return `{"id":"/web","instances":4,"cmd":"` + cmd +
				`","killSelection":"OLDEST_FIRST","labels":{"STADION_CANARY":"1"}}`
		}
		r.deployRunning(app("good"))
		r.wait(time.Second) // makes these instances the oldest
		for _, cmd := range row.cmds {
			r.force(app(cmd))
			for range 3 {
				r.launchAndRun("/web", "b")
				r.wait(2 * time.Second) // the new instances have run long enough to count
				for _, id := range r.ids("/web") {
					if r.get(id).Goal == core.GoalDecommissioned {
						r.status(id, "TASK_KILLED")
					}
				}
			}
		}
		spec, _ := r.m.state.Spec("/web")
		running := len(r.ids("/web")) - deployments.CountOutdated(spec, r.m.state.InstancesOf("/web"))
		waiting := r.explain("/web").WaitingFor
		if running != row.running || waiting != row.waiting {
			t.Errorf("%v: %d run it and it waits for %q, want %d and %q", row.cmds, running, waiting, row.running,
				row.waiting)
		}
	}
}

// TestAutomaticRollback checks that a deadline or a failure limit rolls a deployment back once, and only if a label requests
// it.
func TestAutomaticRollback(t *testing.T) {
	command := func(r *rig) string {
		s, _ := r.m.state.Spec("/web")
		return *s.(*core.App).Cmd
	}
	labels := func(l string) string { return `{"id":"/web","cmd":"new","labels":{` + l + `}}` }
	t.Run("deadline", func(t *testing.T) {
		r := newRig(t)
		r.deployRunning(`{"id":"/web","labels":{"STADION_ROLLBACK":"failures=0 timeout=600s"}}`)
		r.put(labels(`"STADION_ROLLBACK":"failures=0 timeout=600s"`))
		r.wait(300 * time.Second)
		r.crash() // the new leader restarts the deadline
		if r.wait(599 * time.Second); command(r) != "new" {
			t.Fatal("too early")
		}
		b := r.wait(2 * time.Second)
		if got := deploymentEvents(b); command(r) != "sleep 1" || got[0] != "deployment_failed "+cancelledReason {
			t.Errorf("command = %s, events = %v; want sleep 1 and a canceled deployment", command(r), got)
		}
		stamp, running := r.m.state.TreeVersion(), r.m.state.DeploymentCount()
		if running != 0 {
			t.Error("a deployment is running after the rollback, want none")
		}
		if r.wait(time.Hour); command(r) != "sleep 1" || r.m.state.TreeVersion() != stamp {
			t.Error("the rollback was itself rolled back")
		}
	})
	t.Run("failures, over a failover", func(t *testing.T) {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web"}`)
		r.put(labels(`"STADION_ROLLBACK":"failures=3"`))
		for n := range 3 {
			if command(r) != "new" {
				t.Fatalf("after %d", n)
			}
			r.offer("b")
			for _, id := range r.otherInstances("/web", old) {
				r.status(id, "TASK_FAILED")
			}
			r.crash()
		}
		if command(r) != "sleep 1" || r.get(old[0]).Goal != core.GoalRunning {
			t.Errorf("command = %s, want sleep 1 and the old instance with goal Running", command(r))
		}
	})
	t.Run("kills for failed health checks", func(t *testing.T) {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web"}`)
		r.put(`{"id":"/web","cmd":"new","labels":{"STADION_ROLLBACK":"failures=1"},
			"healthChecks":[{"gracePeriodSeconds":0,"maxConsecutiveFailures":1}]}`)
		r.offer("a")
		ids := r.otherInstances("/web", old)
		r.status(ids[0], "TASK_RUNNING")
		r.wantKills(r.probeRounds(2, ids, ProbeFailed), 1)
		if r.status(ids[0], "TASK_KILLED"); command(r) != "sleep 1" {
			t.Errorf("command = %s, want sleep 1", command(r))
		}
	})
	t.Run("a launch that never reached an agent does not count", func(t *testing.T) {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web"}`)
		r.put(labels(`"STADION_ROLLBACK":"failures=1 timeout=1h"`))
		r.offer("a")
		id := r.otherInstances("/web", old)[0]
		if r.wait(ms(r.m.cfg.LaunchConfirmMs + 2*overdueIntervalMs)); r.get(id).KillReason != core.KilledOverdue {
			t.Fatalf("kill reason = %q, want %q", r.get(id).KillReason, core.KilledOverdue)
		}
		if r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION")); command(r) != "new" {
			t.Errorf("command = %s, want new", command(r))
		}
	})
	t.Run("the old ones do not count, nor does anything without a label", func(t *testing.T) {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web","instances":2}`)
		r.put(`{"id":"/web","instances":2,"cmd":"new","labels":{"STADION_ROLLBACK":"failures=1"}}`)
		r.status(old[0], "TASK_FAILED")
		if command(r) != "new" {
			t.Error("the deployment was rolled back because of an old instance")
		}
		for _, unreadable := range []string{"soon", "-1", "9223372036854775807"} { // older releases stored such values
			r = newRig(t)
			r.deployRunning(`{"id":"/web"}`)
			r.put(labels(`"STADION_ROLLBACK":"timeout=` + unreadable + `"`))
			if r.wait(3 * time.Hour); command(r) != "new" {
				t.Errorf("%s: the deployment was rolled back although it has no deadline", unreadable)
			}
		}
	})
}

// TestConsecutiveForcedChanges checks that each forced change replaces the previous deployment. Every canceled deployment
// reports its cancellation, and the last one completes.
func TestConsecutiveForcedChanges(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","instances":2}`)
	var given []string
	b := &Batch{}
	for _, cmd := range []string{"two", "three", "four"} {
		res, more := r.force(`{"id":"/web","instances":2,"cmd":"` + cmd + `"}`)
		given = append(given, res.Deployment)
		b.add(more)
		b.add(r.offer("b"))
	}
	ends := map[string]string{}
	for _, n := range b.Events {
		if x, ok := n.Body.(core.DeploymentEnd); ok {
			ends[x.ID] = n.Type + " " + x.Reason
		}
	}
	if d, ok := r.m.state.DeploymentOf("/web"); !ok || d.ID != given[2] || r.m.state.DeploymentCount() != 1 ||
		len(ends) != 2 ||
		ends[given[0]] != "deployment_failed "+cancelledReason ||
		ends[given[1]] != "deployment_failed "+cancelledReason {
		t.Fatalf("%v of %v", ends, given)
	}
	for n := 0; n < 20 && r.m.state.DeploymentCount() > 0; n++ {
		for _, id := range r.ids("/web") {
			switch i := r.get(id); {
			case i.Goal != core.GoalRunning && i.Condition.IsActive():
				r.status(id, "TASK_KILLED")
			case i.Condition == core.Provisioned:
				r.status(id, "TASK_RUNNING")
			}
		}
		r.offer("b")
		r.wait(2 * time.Second)
	}
	for _, id := range r.ids("/web") {
		s, _ := r.m.specFor(r.get(id))
		if slices.Contains(old, id) || *s.(*core.App).Cmd != "four" {
			t.Errorf("%s runs %s", id, *s.(*core.App).Cmd)
		}
	}
	if r.m.state.DeploymentCount() != 0 || len(r.ids("/web")) != 2 {
		t.Errorf("%d deployments, instances %v", r.m.state.DeploymentCount(), r.ids("/web"))
	}
}

// TestAppWaitsForHealthyDependency checks that an app starts only once its dependency is healthy, even across a failover (R9).
func TestAppWaitsForHealthyDependency(t *testing.T) {
	r := newRig(t)
	res, _ := r.change(core.Change{Put: []core.RunSpec{testApp(t,
		`{"id":"/g/db","healthChecks":[{"gracePeriodSeconds":30,"maxConsecutiveFailures":0}]}`),
		testApp(t, `{"id":"/g/api","dependencies":["/g/db"]}`), testApp(t, `{"id":"/g/alone"}`)}})
	db := r.launchAndRun("/g/db", "a")[0]
	r.launchAndRun("/g/alone", "a")
	for range 2 {
		r.wait(6 * time.Minute)
		r.probe(db, ProbeFailed, "refused")
		if n := len(r.ids("/g/api")); n != 0 {
			t.Fatalf("the dependent app has %d instances, want 0", n)
		}
		if s, ok := r.m.state.Stall(res.Deployment); !ok || s.Spec != "/g/db" || r.stallReason(res.Deployment) != "health" {
			t.Errorf("stall = %+v, want /g/db waiting for health", s)
		}
		r.crash()
		r.wait(6 * time.Minute)
	}
	r.probe(db, ProbeHealthy)
	if n := len(r.ids("/g/api")); n != 1 {
		t.Fatalf("%d instances once it is healthy", n)
	}
	if r.launchAndRun("/g/api", "a"); r.m.state.DeploymentCount() != 0 {
		t.Error("not done")
	}
}

// TestIDsWithSharedPrefix checks that /db and /db.instance-1 are kept apart, although their instance IDs share a
// prefix.
func TestIDsWithSharedPrefix(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/db.instance-1","instances":2}`)
	if _, b := r.put(`{"id":"/db"}`); len(kills(b)) > 0 || r.m.state.Counts("/db").Waiting != 1 {
		t.Errorf("kills %v; /db has %+v", kills(b), r.m.state.Counts("/db"))
	}
	if _, b := r.change(core.Change{Remove: []core.PathID{"/db"}, Force: true}); len(kills(b)) > 0 {
		t.Errorf("its removal kills %v", kills(b))
	}
}
