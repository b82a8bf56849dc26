package machine

import (
	"fmt"
	"testing"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

const autoscaledAPI = `{"id":"/api","cmd":%q,"labels":{"STADION_AUTOSCALE":"1-9 cpu=50%%"}}`

// withStuckRelease returns a rig in which /api has finished its part of a deployment that waits for /huge.
func withStuckRelease(t *testing.T, huge string) (r *rig, deployment string) {
	r = newRig(t)
	old := r.deployRunning(fmt.Sprintf(autoscaledAPI, "old"))
	res, _ := r.change(core.Change{Put: []core.RunSpec{testApp(t, fmt.Sprintf(autoscaledAPI, "new")), testApp(t, huge)}})
	r.wantErrorKind(r.autoscaleTo("/api", 3), core.Locked)
	r.launchAndRun("/api", "a")
	r.status(old[0], "TASK_KILLED")
	return r, res.Deployment
}

func (r *rig) wantAPI(cmd string, running int) {
	r.t.Helper()
	app, _ := core.Lookup[*core.App](&r.m.state.View, "/api")
	status, _ := explain.StatusOf(&r.m.state.View, &r.cfg.Offers, app, r.now)
	if counts := r.m.state.Counts("/api"); *app.Cmd != cmd || status != core.StatusRunning || counts.Running != running {
		r.t.Fatalf("/api is %v with %q and %+v, want Running with %q and %d instances", status, *app.Cmd, counts, cmd, running)
	}
}

func TestFinishedAppIsAutoscaled(t *testing.T) {
	for name, huge := range map[string]string{
		"same step":    `{"id":"/huge","cpus":99}`,
		"earlier step": `{"id":"/huge","cpus":99,"dependencies":["/api"]}`,
	} {
		t.Run(name, func(t *testing.T) {
			r, id := withStuckRelease(t, huge)
			r.wantAPI("new", 1)
			r.crash()
			if err := r.autoscaleTo("/api", 3); err != nil {
				t.Fatal(err)
			}
			r.crash()
			r.launchAndRun("/api", "a")
			r.wantKills(len(kills(r.crash())), 0)
			r.wantAPI("new", 3)
			_, _, err := r.request(UpdateTree{Change: core.Change{Restart: []core.PathID{"/api"}}})
			r.wantErrorKind(err, core.Locked)

			r.offer("big", offers.Resource{Name: "cpus", Value: 100}, ampleResources()[1], ampleResources()[2], ampleResources()[3])
			r.status(r.ids("/huge")[0], "TASK_RUNNING")
			if _, isRunning := r.m.state.Deployment(id); isRunning {
				t.Error("the deployment did not finish")
			}
			r.wantAPI("new", 3)
		})
	}
}

func TestRollbackOfAutoscaledFinishedApp(t *testing.T) {
	r, id := withStuckRelease(t, `{"id":"/huge","cpus":99}`)
	if err := r.autoscaleTo("/api", 3); err != nil {
		t.Fatal(err)
	}
	r.mustRequest(CancelDeployment{ID: id})
	app, _ := core.Lookup[*core.App](&r.m.state.View, "/api")
	if *app.Cmd != "old" || app.Instances != 3 || r.m.state.DeploymentCount() != 1 {
		t.Errorf("%d instances of %q and %d deployments, want 3 of the old version and only the rollback", app.Instances,
			*app.Cmd, r.m.state.DeploymentCount())
	}
}

func TestFinishedAppLeavesDrainedAgent(t *testing.T) {
	r, _ := withStuckRelease(t, `{"id":"/huge","cpus":99}`)
	r.drain("a")
	r.wantLaunches(1)
}

// Load balancers require a readiness result for every new task while a deployment's step has an action on the app.
func TestFinishedAppKeepsReadinessResults(t *testing.T) {
	r := newRig(t)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/huge","cpus":99}`), testApp(t, `{"id":"/api",
		"portDefinitions":[{"name":"http","protocol":"tcp"}],"readinessChecks":[{"name":"gate","portName":"http"}]}`)}})
	answerProbes := func(want int) {
		t.Helper()
		for _, id := range r.launchAndRun("/api", "a") {
			r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Name: "gate", Ready: true})
		}
		if got := len(observed.ReadinessResults(&r.m.state.View, "/api")); got != want {
			t.Fatalf("%d readiness results, want %d", got, want)
		}
	}
	answerProbes(1)
	if err := r.autoscaleTo("/api", 3); err != nil {
		t.Fatal(err)
	}
	answerProbes(3)
	r.crash()
	answerProbes(3)
}
