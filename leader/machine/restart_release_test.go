package machine

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
)

// restartForSecret restarts /web as the server does after a changed secret, and runs the new instances.
func (r *rig) restartForSecret() {
	r.wait(time.Second)
	r.change(core.Change{Restart: []core.PathID{"/web"}, By: core.Author{User: core.SecretsUser},
		RollbackPolicy: &core.RollbackPolicy{Failures: 1, HealthySeconds: 10}})

	for _, id := range r.ids("/web") {
		if r.get(id).IsTerminating() {
			r.status(id, "TASK_KILLED")
		}
	}
	r.offer("a")
	r.runLaunched("/web")
}

func (r *rig) stayingInstances() []core.InstanceID {
	return slices.DeleteFunc(r.ids("/web"), func(id core.InstanceID) bool { return r.get(id).Goal != core.GoalRunning })
}

// All instances of a restart have the same configuration, but only the old ones have the previous value of a secret.
func TestFailedRestartKeepsOldInstances(t *testing.T) {
	for _, selection := range []string{"YOUNGEST_FIRST", "OLDEST_FIRST"} {
		for _, restarts := range []int{1, 2} {
			r := newRig(t)
			old := r.deployRunning(`{"id":"/web","instances":3,"killSelection":"` + selection + `"}`)
			r.wait(time.Minute)
			for range restarts {
				r.restartForSecret()
			}

			crashing := r.otherInstances("/web", old)[0]
			r.status(crashing, "TASK_FAILED")
			if got := r.stayingInstances(); !slices.Equal(got, old) {
				t.Errorf("instances after %d restarts with %s = %v, want %v", restarts, selection, got, old)
			}
		}
	}
}

func TestProtectedRestartBeginsWithCanaries(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","instances":3,"labels":{"STADION_CANARY":"1"}}`)
	r.wait(time.Minute)
	r.restartForSecret()
	r.restartForSecret()
	if got := r.otherInstances("/web", old); len(got) != 1 {
		t.Fatalf("new instances = %v, want only the canary", got)
	}

	r.wait(11 * time.Second)
	if got := r.otherInstances("/web", old); len(got) == 1 {
		t.Errorf("new instances after the canary's healthy time = %v, want replacements of the stable instances too", got)
	}
}

func TestFailedRestartIsStoppedDuringTrial(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web"}`)
	r.restartForSecret()
	r.status(r.otherInstances("/web", old)[0], "TASK_FAILED")

	if got := r.stayingInstances(); !slices.Equal(got, old) || r.m.state.Release("/web") != nil {
		t.Errorf("instances = %v and release = %+v, want %v and no release", got, r.m.state.Release("/web"), old)
	}
}

func TestFailureOfOldInstanceEndsTrialDuringRestart(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web"}`)
	r.restartForSecret()
	r.status(old[0], "TASK_FAILED")

	if got := r.m.state.Stable("/web"); got.Stable != 0 {
		t.Errorf("stable versions = %+v, want none", got)
	}
}
