package jobs_test

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/machine"
)

func TestLackOfOffersIsNotReportedAtOnce(t *testing.T) {
	r := newRig(t)
	r.create("a", "", "")
	r.start("a")
	r.expectField("/v1/jobs/a/explain", "runs.0.waitsFor", "it is waiting for an agent")
	r.wait(5 * time.Second)
	r.expectContains(r.must(200, "GET /v1/jobs/a/explain", "").Get("runs.0.waitsFor"), "no offers have been received")
}

func TestAppThatKeepsFailingItsCheckNeedsAttention(t *testing.T) {
	r := newRig(t)
	r.must(201, "POST /v2/apps", `{"id":"/web","cmd":"serve","portDefinitions":[],"healthChecks":[{"port":8080}]}`)
	r.sendStatus("RUNNING", r.offer(1)...)
	for i := range r.Snapshot().InstancesOf(core.PathID("/web")) {
		r.step(machine.HealthReport{Instance: i.ID, Task: i.Tasks[0].ID, Outcome: machine.ProbeFailed,
			Cause: "connection refused"})
	}
	r.wait(10 * time.Second)
	r.expectField("/v2/status/apps", "attention", "")
	r.wait(time.Minute)
	r.expectField("/v2/status/apps", "attention.#.status", `["Deploying"]`)
}
