package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
)

// newRenameRig starts a protected release that renames /web to /front.
func newRenameRig(t *testing.T, fields string) *rig {
	r := newRig(t)
	r.catchUp("edge")
	r.deployRunning(`{"id":"/web","cmd":"old",` + fields + `}`)
	r.wait(time.Minute)

	r.change(core.Change{
		Put:            []core.RunSpec{testApp(t, `{"id":"/front","cmd":"new",`+fields+`}`)},
		Remove:         []core.PathID{"/web"},
		RollbackPolicy: &core.RollbackPolicy{Failures: 1, HealthySeconds: 10, TimeoutSeconds: 60, IsDefault: true},
	})
	return r
}

func TestRenamedAppIsComparedWithItsPredecessor(t *testing.T) {
	r := newRenameRig(t, `"labels":{"HAPROXY_0_VHOST":"shop.example"}`)
	old, renamed := r.get(r.ids("/web")[0]), r.get(r.launchAndRun("/front", "b")[0])

	responsesOf := func(i *core.Instance, counts core.Responses) SpecResponses {
		return SpecResponses{ID: i.Spec, Instances: []core.InstanceResponses{{Instance: i.ID, Version: i.Version, Warm: counts}}}
	}
	for range 5 {
		r.wait(time.Second)
		r.mustRequest(ReportResponses{Gateway: "edge", SampledAt: r.now, Specs: []SpecResponses{
			responsesOf(renamed, core.Responses{Failed: 20}), responsesOf(old, core.Responses{Succeeded: 20}),
		}})
	}

	var reasons string
	for d := range r.m.state.EndedDeploymentsOf("/front") {
		reasons += d.Reason
	}
	if !strings.Contains(reasons, "/web failed 0 of") {
		t.Errorf("reason = %q, want a comparison with /web", reasons)
	}
	if r.get(old.ID).Goal != core.GoalRunning || r.get(renamed.ID).Goal == core.GoalRunning {
		t.Error("want only the instance of /web to keep running")
	}
}

func TestRenamedSingletonStopsFirstAndReturnsAfterFailure(t *testing.T) {
	r := newRenameRig(t, `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`)
	if len(r.ids("/front")) > 0 {
		t.Fatal("/front starts while /web is running")
	}

	r.status(r.ids("/web")[0], "TASK_KILLED")
	r.crash()
	r.wait(2 * time.Minute)
	r.wantDefinition("/web", "old x1")
	if _, exists := r.m.state.Spec("/front"); exists {
		t.Error("/front remains after its release has failed")
	}
}
