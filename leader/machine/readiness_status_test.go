package machine

import (
	"testing"
	"time"

	"stadion/core"
)

// An instance that fails its readiness check must not be reported as available while the deployment waits for it.
func TestInstanceIsStartingUntilItIsReady(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(gated)[0]
	report := ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Name: "gate", Status: 503}
	r.do(report)
	r.wait(2 * time.Second)
	if got, want := r.explain("/web").Diagnosis.Headline, "No instances are available yet."; got != want {
		t.Errorf("headline of explain(/web) after a failed readiness check = %q, want %q", got, want)
	}

	report.Status, report.Ready = 200, true
	r.do(report)
	r.wait(2 * time.Second)
	if got := r.explain("/web").Status; got != core.StatusRunning {
		t.Errorf("status of explain(/web) after a passed readiness check = %s, want %s", got, core.StatusRunning)
	}
}

// Without preserveLastResponse, the report of a failed readiness check has no status code.
func TestFailedReadinessCheckWithoutResponseIsAProblem(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(gated)[0]
	r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Name: "gate"})
	r.wait(time.Minute)
	if d := r.explain("/web").Diagnosis; !d.HasProblem || d.Reason != "readiness" {
		t.Errorf("diagnosis of explain(/web) = %+v, want a problem with the reason readiness", d)
	}
}
