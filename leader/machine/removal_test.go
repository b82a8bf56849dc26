package machine

import (
	"errors"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
)

// newRenameRig starts a protected release that renames /web to /front.
func newRenameRig(t *testing.T, fields string) *rig {
	r := newRig(t, func(c *Config) {
		c.Plan.RoutesOf = func(s core.RunSpec) []string { return strings.Fields(s.SpecLabels()["HAPROXY_0_VHOST"]) }
	})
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
		if d.Failure != nil {
			reasons += explain.DescribeRollback(d)
		}
	}
	if !strings.HasPrefix(reasons, "/front failed") {
		t.Errorf("reason = %q, want it to name /front once", reasons)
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

func TestStoppedRenameKeepsOneName(t *testing.T) {
	for fields, wantNewName := range map[string]bool{
		routed: false,
		`"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`: true,
	} {
		r := newRenameRig(t, fields)
		if wantNewName {
			r.status(r.ids("/web")[0], "TASK_KILLED")
		}
		d, _ := r.m.state.DeploymentOf("/front")
		r.mustRequest(CancelDeployment{ID: d.ID, Force: true})

		_, hasOldName := r.m.state.Spec("/web")
		_, hasNewName := r.m.state.Spec("/front")
		if hasNewName != wantNewName || hasOldName == wantNewName {
			t.Errorf("%s: /web exists = %t and /front exists = %t", fields, hasOldName, hasNewName)
		}
	}
}

func TestForcedChangeCannotSplitRename(t *testing.T) {
	fixed := []core.RunSpec{testApp(t, `{"id":"/front","cmd":"fixed"}`)}
	for name, c := range map[string]struct {
		change     core.Change
		isRejected bool
	}{
		"change the new name": {core.Change{Put: fixed}, true},
		"delete the old name": {deletion("/web"), true},
		"delete the new name": {deletion("/front"), false},
		"delete both names":   {deletion("/front", "/web"), false},
		"correct the file":    {core.Change{Put: fixed, Remove: []core.PathID{"/web"}}, false},
	} {
		r := newRenameRig(t, routed)
		c.change.Force = true
		_, _, err := r.request(UpdateTree{Change: c.change})
		if (err != nil) != c.isRejected {
			t.Errorf("%s: error = %v, want a rejection = %t", name, err, c.isRejected)
		}
		if e, isKnown := errors.AsType[*core.Error](err); isKnown && len(e.Deployments) != 1 {
			t.Errorf("%s: the rejection lists the deployments %q, want the rename", name, e.Deployments)
		}
	}
}

func TestReleaseKeepsResidentAppWithFixedPort(t *testing.T) {
	withPort := func(id, port string) string {
		return `{"id":"` + id + `",` + volume + `,"requirePorts":true,"portDefinitions":[{"port":` + port + `}]}`
	}

	for port, isRejected := range map[string]bool{"31000": true, "31001": false} {
		r := newRig(t)
		r.deployRunning(`{"id":"/web","cmd":"old"}`)
		r.put(withPort("/db", "31000"))
		r.wait(time.Minute)

		ch := deletion("/db")
		ch.Put = []core.RunSpec{testApp(t, withPort("/store", port)), testApp(t, `{"id":"/web","cmd":"new"}`)}
		ch.RollbackPolicy = &core.RollbackPolicy{Failures: 1}
		ch.Force = true
		if _, _, err := r.request(UpdateTree{Change: ch}); (err != nil) != isRejected {
			t.Errorf("port %s: error = %v, want a rejection = %t", port, err, isRejected)
		}
		if _, exists := r.m.state.Spec("/db"); !exists {
			t.Errorf("port %s: /db is deleted before the release has succeeded", port)
		}
	}
}
