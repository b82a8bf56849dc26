package machine

import (
	"errors"
	"fmt"
	"testing"

	"stadion/core"
)

// putAs submits an app as a restricted user whose scope is the top-level group with the user's name.
func (r *rig) putAs(user, text string) error {
	ch := core.Change{Put: []core.RunSpec{testApp(r.t, text)}, By: core.Author{User: user}, IsRestricted: true}
	_, _, err := r.request(Scoped{Command: UpdateTree{Change: ch}, Scope: core.Scope("/" + user)})
	return err
}

func (r *rig) mustPutAs(user, text string) {
	r.t.Helper()
	if err := r.putAs(user, text); err != nil {
		r.t.Fatal(err)
	}
}

// autoscaleTo changes the instance count of an app as the autoscaler does.
func (r *rig) autoscaleTo(id core.PathID, count int) error {
	spec, _ := r.m.state.Spec(id)
	_, _, err := r.request(UpdateTree{Change: core.Change{Put: []core.RunSpec{spec.WithInstances(count)},
		By: core.Author{User: core.AutoscaleUser}, IsRestricted: true}})
	return err
}

func (r *rig) wantErrorKind(err error, want core.ErrorKind) {
	r.t.Helper()
	if e, ok := errors.AsType[*core.Error](err); !ok || e.Kind != want {
		r.t.Fatalf("error = %v, want kind %v", err, want)
	}
}

func TestOwnerSurvivesOtherChanges(t *testing.T) {
	r := newRig(t)
	r.mustPutAs("alice", `{"id":"/alice/web","instances":0}`)
	wantAlice := func(after string) {
		t.Helper()
		spec, _ := r.m.state.Spec("/alice/web")
		if got := spec.SpecVersionInfo().Owner; got != (core.Owner{User: "alice", Scope: "/alice"}) {
			t.Fatalf("owner after %s = %+v", after, got)
		}
	}
	r.change(core.Change{Restart: []core.PathID{"/alice/web"}, By: core.Author{User: "stadion:secrets"}, IsRestricted: true})
	wantAlice("a secret rotation")
	if err := r.autoscaleTo("/alice/web", 1); err != nil {
		t.Fatal(err)
	}
	wantAlice("autoscaling")
	res, _ := r.force(`{"id":"/alice/web","cmd":"other"}`)
	wantAlice("an operator's change")
	r.mustRequest(CancelDeployment{ID: res.Deployment})
	wantAlice("a rollback")
}

func TestAutomaticWorkUsesOwnersBudget(t *testing.T) {
	r := newRig(t)
	r.do(CapacityReport{Budget: 10 << 20, UserBudget: 1 << 20})
	r.mustPutAs("alice", `{"id":"/alice/web","instances":0}`)
	r.crash()
	r.do(CapacityReport{Budget: 10 << 20, UserBudget: 1 << 20})
	r.wantErrorKind(r.autoscaleTo("/alice/web", 4000), core.NoStorage)
	if err := r.autoscaleTo("/alice/web", 10); err != nil {
		t.Fatal(err)
	}
}

func TestStuckAutoscalingLeavesRoomForOthers(t *testing.T) {
	for _, hasOwners := range []bool{true, false} {
		r := newRig(t, func(c *Config) { c.MaxRunningDeployments = 16 })
		create := func(user string, n int) core.PathID {
			id := fmt.Sprintf("/%s/app%d", user, n)
			if text := `{"id":"` + id + `","instances":0}`; hasOwners {
				r.mustPutAs(user, text)
			} else {
				r.put(text)
			}
			return core.PathID(id)
		}
		var ids []core.PathID
		for n := range 13 {
			ids = append(ids, create("alice", n))
		}
		bobs := create("bob", 0)
		for _, id := range ids[:12] {
			if err := r.autoscaleTo(id, 1); err != nil {
				t.Fatal(err)
			}
		}
		r.crash()
		r.wantErrorKind(r.autoscaleTo(ids[12], 1), core.LimitReached)
		if hasOwners {
			r.wantErrorKind(r.putAs("alice", `{"id":"/alice/new"}`), core.LimitReached)
			r.mustPutAs("alice", `{"id":"/alice/app0","cmd":"fixed"}`) // replaces the autoscaler's deployment
		}
		if err := r.autoscaleTo(bobs, 1); err != nil {
			t.Errorf("with owners %v: %v", hasOwners, err)
		}
	}
}

func TestAutomaticWorkCannotReachTheDeploymentLimit(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRunningDeployments = 16 })
	for n := range 16 {
		id := fmt.Sprintf("/team%d/web", n)
		r.put(`{"id":"` + id + `","instances":0}`)
		if err := r.autoscaleTo(core.PathID(id), 1); (err != nil) != (n >= 14) {
			t.Fatalf("autoscaling %s: %v", id, err)
		}
	}
}

func TestAutomaticRollbackUsesOwnersShare(t *testing.T) {
	r := newRig(t)
	r.mustPutAs("alice", `{"id":"/alice/web","cmd":"old"}`)
	r.launchAndRun("/alice/web", "a")
	r.mustPutAs("alice", `{"id":"/alice/web","cmd":"new","instances":2,"labels":{"STADION_ROLLBACK":"failures=1"}}`)
	for _, task := range launches(r.offer("a"))[:1] {
		r.report([]core.TaskID{task}, "TASK_FAILED")
	}
	d, _ := r.m.state.DeploymentOf("/alice/web")
	if d == nil || !d.By.IsAutomatic() || accountOf(d) != "alice" {
		t.Fatalf("deployment = %+v, want a rollback that is charged to alice", d)
	}
}
