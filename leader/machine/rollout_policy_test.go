package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/deployments"
)

// A rollback policy means the same in a request and in a label, also after a failover.
func TestRollbackPolicyOfRequestAndLabel(t *testing.T) {
	for _, isLabel := range []bool{false, true} {
		release := func(r *rig, policy string) {
			ch := core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/web","cmd":"new"}`)}}
			if isLabel {
				ch.Put[0] = core.WithLabel(ch.Put[0], deployments.LabelRollback, policy)
			} else {
				parsed, _ := deployments.ParseRollbackPolicy(policy)
				ch.RollbackPolicy = &parsed
			}
			r.change(ch)
			r.crash()
		}
		expectNewVersion := func(r *rig, situation string, want bool) {
			t.Helper()
			spec, exists := r.m.state.Spec("/web")
			if got := exists && *spec.(*core.App).Cmd == "new"; got != want {
				t.Errorf("label %t, %s: the new version is current = %t, want %t", isLabel, situation, got, want)
			}
		}

		r := newRig(t)
		old := r.deployRunning(`{"id":"/web"}`)
		release(r, "failures=2")
		for range 2 {
			expectNewVersion(r, "before the second failure", true)
			r.offer("b")
			for _, id := range r.otherInstances("/web", old) {
				r.status(id, "TASK_FAILED")
			}
			r.crash()
		}
		expectNewVersion(r, "after two failures", false)

		r = newRig(t)
		r.deployRunning(`{"id":"/web"}`)
		release(r, "timeout=10m")
		r.wait(9 * time.Minute)
		expectNewVersion(r, "before the timeout", true)
		r.wait(2 * time.Minute)
		expectNewVersion(r, "after the timeout", false)

		r = newRig(t)
		release(r, "timeout=10m")
		r.wait(time.Hour)
		expectNewVersion(r, "after the timeout of a first release", true)
	}
}
