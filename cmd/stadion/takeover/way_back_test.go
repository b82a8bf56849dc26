package takeover

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	dataVolume = `{"containerPath":"d","mode":"RW","persistent":{"size":1}}`
	fileVolume = `{"containerPath":"f","mode":"RO","content":"x"}`
)

func withVolumes(volumes ...string) string {
	return `,"container":{"type":"MESOS","volumes":[` + strings.Join(volumes, ",") + `]}`
}

func TestWayBackNamesObstacles(t *testing.T) {
	database := oldRelease + withVolumes(dataVolume)
	for name, test := range map[string]struct{ before, after, want string }{
		"release":          {oldRelease, newRelease, ""},
		"file":             {oldRelease, oldRelease + withVolumes(fileVolume), "container.volumes.content"},
		"secret":           {oldRelease, oldRelease + `,"secrets":{"a":{"source":"vault:b"}}`, "cannot read the secret vault:b"},
		"larger database":  {database, database + `,"mem":256`, ""},
		"smaller database": {database, database + `,"mem":64`, ""},
		"newer database":   {database, database + `,"env":{"VERSION":"2"}`, "old version on newer data"},
		"second volume":    {database, `"instances":2` + withVolumes(dataVolume), "would destroy"},
	} {
		r := &record{Version: core.CompatNewest}
		known := planForApp(t, r, test.before, "").known
		known.Volumes["first"] = "/a"
		after, err := r.parseDefinition(item{kindApp, "/a"}, []byte(`{"id":"/a",`+test.after+`}`))
		expectError(t, name, err, "")

		got := strings.Join(newWayBack(known, r).Obstacles(&state.New().View, &offers.Config{}, after.Spec), "\n")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: obstacles = %q, want %q", name, got, test.want)
		}
	}
}

func TestWayBackAgreesWithThePlan(t *testing.T) {
	r := &record{Version: core.CompatNewest}
	for _, launches := range [][2]string{{"1", "2"}, {"1", "1-"}, {"11", "1-"}, {"11", "2-"}, {"1-", "-2"}} {
		known, after := baselineOf(&stateWithTasks(t, true, 1, launches[0]).View), stateWithTasks(t, true, 1, launches[1])
		spec, _ := after.Spec("/a")

		obstacles := newWayBack(known, r).Obstacles(&after.View, &offers.Config{}, spec)
		if err := planRevert(known, &after.View, r).check(); (err == nil) != (len(obstacles) == 0) {
			t.Errorf("%q: the obstacles are %q, but the revert returns %v", launches, obstacles, err)
		}
	}
}

func TestPlanNamesVersionsWithoutAnImage(t *testing.T) {
	r := &record{Version: core.CompatNewest}
	for want, fields := range map[string]string{"app /a: v7\n": newRelease, "instead of v7\n": newRelease + withVolumes(fileVolume)} {
		app, err := r.parseDefinition(item{kindApp, "/a"}, []byte(`{"id":"/a",`+fields+`}`))
		expectError(t, fields, err, "")
		s := state.New()
		s.PutSpec(app.Spec.WithVersion(2, core.VersionInfo{Number: 7}))

		var plan strings.Builder
		planRevert(planForApp(t, r, oldRelease, "").known, &s.View, r).print(&plan)
		if !strings.Contains(plan.String(), want) {
			t.Errorf("the plan lacks %q:\n%s", want, &plan)
		}
	}
}

func TestResizedDatabaseKeepsItsRelease(t *testing.T) {
	volume := withVolumes(dataVolume)
	p := planForApp(t, &record{Version: core.CompatNewest}, oldRelease+volume, newRelease+`,"mem":256`+volume)

	if app := p.wanted[item{kindApp, "/a"}].(*core.App); *app.Cmd != "v2" || app.Mem != 128 || len(p.resized) != 1 {
		t.Errorf("Marathon gets %s with %v MiB, and the plan names %q; want v2 with the old size", *app.Cmd, app.Mem, p.resized)
	}
}

func TestForcedRevertDoesNotSendRejectedDefinitions(t *testing.T) {
	database := oldRelease + withVolumes(dataVolume)
	for name, test := range map[string]struct{ before, announcement string }{
		"database": {database, "on the current data"},
		"new app":  {"", "will not run"},
	} {
		m := &fakeMarathon{app: test.before, version: 1}
		rv := newTestReverter(t, m, test.before, newRelease+withVolumes(dataVolume, fileVolume))

		var plan strings.Builder
		rv.plan.print(&plan)
		if !strings.Contains(plan.String(), test.announcement) || strings.Contains(plan.String(), "will be reapplied") {
			t.Errorf("%s: the plan does not say only %q:\n%s", name, test.announcement, &plan)
		}

		_, failures := runRounds(t, rv, 2)
		if failures != nil || len(m.writes) > 0 || !rv.record.isHandedBack() {
			t.Errorf("%s: the revert sent %q and failed with %v, want it to allow another takeover", name, m.writes, failures)
		}
	}
}

// The plan cannot know the rules of Marathon's plugins.
func TestForcedRevertFinishesAfterAnUnexpectedRejection(t *testing.T) {
	m := &fakeMarathon{app: oldRelease, version: 1, status: http.StatusUnprocessableEntity}
	rv := newTestReverter(t, m, oldRelease, newRelease)
	rv.Force = true

	_, failures := runRounds(t, rv, 2)
	expectError(t, "first run", failures, "--force")

	_, failures = runRounds(t, rv, 2)
	if failures != nil || !rv.record.isHandedBack() {
		t.Errorf("the second run failed with %v, want it to allow another takeover", failures)
	}
}

func TestSingletonMustRunOnce(t *testing.T) {
	for instances, want := range map[int]bool{1: true, 2: false} {
		fields := fmt.Sprintf(`"instances":%d,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`, instances)
		if got := mustRunOnce(planForApp(t, &record{Version: core.CompatNewest}, fields, "").known.Apps[0]); got != want {
			t.Errorf("mustRunOnce(%s) = %t, want %t", fields, got, want)
		}
	}
}

func TestRevertKeepsTheNameServerOfCallers(t *testing.T) {
	for host, want := range map[string]string{"db.marathon.l4lb.thisdcos.directory": "[{dns 247.0.0.0}]", "db.example": "[]"} {
		it, r := item{kindApp, "/a"}, &record{Version: core.CompatNewest}
		app, err := r.parseDefinition(it, []byte(`{"id":"/a","env":{"DB":"`+host+`"},"container":{"type":"DOCKER","docker":{"image":"x"}}}`))
		expectError(t, host, err, "")

		s := state.New()
		s.PutSpec(app.Spec)
		s.PutAgentGateway(&core.AgentGateway{ID: "a", AgentHost: "a", AgentNames: core.AgentNames{Resolver: "247.0.0.0"}})

		sent := planRevert(baseline{}, &s.View, r).wanted[it].(*core.App)
		if got := fmt.Sprint(sent.Container.Docker.Parameters); got != want {
			t.Errorf("the parameters of a caller of %s are %s, want %s", host, got, want)
		}
	}
}
