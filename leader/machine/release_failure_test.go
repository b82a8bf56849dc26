package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
)

const (
	healthCheckField    = `"healthChecks":[{"path":"/health","gracePeriodSeconds":300}]`
	readinessCheckField = `"portDefinitions":[{"name":"http"}],"readinessChecks":[{"path":"/ready","portName":"http"}]`
	unavailableCause    = "503 Service Unavailable"
)

// releaseWith starts a release of /web as the command line does.
func (r *rig) releaseWith(fields string, timeoutSeconds int) {
	r.change(core.Change{Put: []core.RunSpec{testApp(r.t, `{"id":"/web","cmd":"new",`+fields+`}`)}, IsNative: true,
		RollbackPolicy: &core.RollbackPolicy{Failures: 1, HealthySeconds: 10, TimeoutSeconds: timeoutSeconds}})
}

// The stable instance runs on agent a and the new one on agent b, so the server could blame the agent.
func TestFailureIsExplainedAfterFailover(t *testing.T) {
	respond := func(r *rig, id core.InstanceID) {
		r.status(id, "TASK_RUNNING")
		r.probe(id, ProbeFailed, unavailableCause)
	}

	for name, c := range map[string]struct {
		fields  string
		timeout int
		fail    func(*rig, core.InstanceID)
		want    string
	}{
		"no progress": {healthCheckField, 0, respond, "the health check (GET /health) returns 503"},
		"timeout":     {healthCheckField, 30, respond, "the health check (GET /health) returns 503"},
		"short grace period": {`"healthChecks":[{"gracePeriodSeconds":0,"maxConsecutiveFailures":0}]`, 0, respond,
			"grace period. The health check (GET /) returns 503"},
		"killed by its check": {`"healthChecks":[{"maxConsecutiveFailures":1}]`, 0,
			func(r *rig, id core.InstanceID) {
				respond(r, id)
				r.wait(10 * time.Second)
				r.probe(id, ProbeFailed, unavailableCause)
				r.status(id, "TASK_KILLED")
			}, "An instance was killed for failing its health check after 10 s, and the health check (GET /) returns 503"},
		"not ready": {readinessCheckField, 0, func(r *rig, id core.InstanceID) {
			r.status(id, "TASK_RUNNING")
			r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Cause: unavailableCause})
		}, "the readiness check (GET /ready) returns 503"},
		"does not start": {healthCheckField, 30, func(r *rig, id core.InstanceID) { r.status(id, "TASK_STARTING") },
			"waiting for an instance to start on b"},
		"crash before the timeout": {healthCheckField, 30, func(r *rig, _ core.InstanceID) { r.failAllOn("b") }, "an instance terminated"},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newReleaseRig(t, 1)
			r.releaseWith(c.fields, c.timeout)
			r.offerAgents("b")
			id := r.launchedOnAgent("b")[0]
			task := r.get(id).Tasks[0].ID

			c.fail(r, id)
			r.wait(311 * time.Second)
			r.wantDefinition("/web", "old x1")

			r.crash()
			r.wantNote("/web", c.want)
			if got := r.explain("/web").RolledBackTask; got != task {
				t.Errorf("task of the failure = %q, want %q", got, task)
			}
			if r.failureOf("/web") != "" {
				t.Error("the failed deployment is listed, although no Marathon client has started it")
			}
		})
	}
}

func TestFailureNamesTheMissingResource(t *testing.T) {
	r, _ := newReleaseRig(t, 1)
	r.releaseWith(`"cpus":30`, 0)
	r.offerCPUs("a", 0.5, 11)
	r.crash()
	r.wantNote("/web", "no agent can take 1 new instance. It was waiting for an agent with enough CPUs.")
}

func TestFailureForRequestsNamesATaskThatFailedThem(t *testing.T) {
	r := newTrafficRig(t, `"instances":2`, protectingPolicy)
	candidates := r.launchedOnAgent("b")
	r.working = candidates[0]
	r.serve(8, 20)
	r.crash()

	r.wantNote("/web", "v2 failed")
	if launch, exists := r.m.state.RolledBackLaunch(r.explain("/web").RolledBackTask); !exists || launch.ID != candidates[1] {
		t.Errorf("launch of the failure = %+v, want %s", launch, candidates[1])
	}
}

func TestPublishedDeadlineIsKept(t *testing.T) {
	for cause, wantRetry := range map[string]bool{unavailableCause: false, "i/o timeout": true} {
		r, _ := newReleaseRig(t, 1)
		r.releaseWith(healthCheckField, 0)
		r.launchAndRun("/web", "b")
		id := r.launchedOnAgent("b")[0]
		r.probe(id, ProbeFailed, cause)
		r.wait(time.Minute)

		deadline := r.m.state.ReleaseDeadline("/web")
		r.wait(deadline.At.Sub(r.now) - time.Second)
		if r.get(id).KillReason != "" {
			t.Errorf("%s: the instance is killed before the deadline", cause)
		}

		r.wait(2 * time.Second)
		isRetried := r.m.state.Release("/web") != nil
		if r.get(id).KillReason == "" || isRetried != wantRetry || deadline.WillRetry != wantRetry {
			t.Errorf("%s: deadline = %+v and kill reason = %q, want a kill with retry = %t",
				cause, deadline, r.get(id).KillReason, wantRetry)
		}
	}
}

func TestRollbackAfterAutomaticRollbackChangesNothing(t *testing.T) {
	for name, ch := range map[string]core.Change{
		"upgrade": {Put: []core.RunSpec{testApp(t, `{"id":"/web","cmd":"bad"}`)}},
		"restart": {Restart: []core.PathID{"/web"}},
		"rename":  {Put: []core.RunSpec{testApp(t, `{"id":"/front"}`)}, Remove: []core.PathID{"/web"}},
	} {
		r, _ := newReleaseRig(t, 1)
		r.put(`{"id":"/web","cmd":"good"}`)
		r.converge("a", "/web")
		r.wait(time.Minute)

		ch.IsNative = true
		ch.RollbackPolicy = &core.RollbackPolicy{TimeoutSeconds: 30}
		r.change(ch)
		r.wait(time.Minute)
		r.crash()

		target, _ := explain.LastGoodVersion(&r.m.state.View, r.currentApp("/web"))
		if got := *target.(*core.App).Cmd; got != "good" {
			t.Errorf("%s: a rollback restores %q, want good", name, got)
		}
	}
}
