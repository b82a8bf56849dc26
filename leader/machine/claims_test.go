package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// wantLaunchesWithCPUs offers CPUs of an agent, with ample other resources, and checks the number of launches.
func (r *rig) wantLaunchesWithCPUs(agent string, cpus float64, want int) *Batch {
	r.t.Helper()
	resources := ampleResources()
	resources[0].Value = cpus
	b := r.offer(agent, resources...)
	if got := launches(b); len(got) != want {
		r.t.Fatalf("%v CPUs on %s launched %v, want %d tasks", cpus, agent, got, want)
	}
	return b
}

// newBusyRig returns a rig with four runs of one CPU each on agent a, and more such runs in the queue.
func newBusyRig(t *testing.T) *rig {
	r := newRig(t)
	r.startBatchRuns(12, nil)
	r.wantLaunchesWithCPUs("a", 4, 4)
	return r
}

func (r *rig) findRun(matches func(*core.Instance) bool) *core.Instance {
	r.t.Helper()
	for i := range r.m.state.Instances() {
		if i.Spec.IsRun() && matches(i) {
			return i
		}
	}
	r.t.Fatal("found no matching run")
	return nil
}

func TestCrashedServiceKeepsItsRoomDuringShortDelay(t *testing.T) {
	for backoff, wantRuns := range map[string]int{"1": 1, "200": 5} {
		r := newBusyRig(t)
		r.put(`{"id":"/web","cpus":4,"backoffSeconds":` + backoff + "}")
		r.wantLaunchesWithCPUs("a", 4, 1)
		r.status(r.ids("/web")[0], "TASK_FAILED")
		r.wantLaunchesWithCPUs("a", 5, wantRuns)
		r.wantLaunchesWithCPUs("b", 2, 2)
	}
}

func TestRunsYieldOnlyToServiceThatWillFit(t *testing.T) {
	for fields, wantRuns := range map[string]int{
		`"cpus":5`:                0,
		`"cpus":5,"role":"other"`: 0,
		`"cpus":6`:                1,
		`"cpus":5,"gpus":1`:       1,
		`"cpus":5,"constraints":[["hostname","IS","b"]]`:               1,
		`"cpus":5,"requirePorts":true,"portDefinitions":[{"port":80}]`: 1,
	} {
		t.Run(fields, func(t *testing.T) {
			r := newBusyRig(t)
			r.put(`{"id":"/web",` + fields + "}")
			r.crash()
			r.wantLaunchesWithCPUs("a", 1, wantRuns)
		})
	}
}

func TestClaimWaitsOnlyForRunsThatFinish(t *testing.T) {
	r := newBusyRig(t)
	r.put(`{"id":"/web","cpus":4}`)
	b := r.wantLaunchesWithCPUs("a", 1, 0)
	if seconds := *calls[offers.Decline](b)[0].RefuseSeconds; seconds > 5 {
		t.Errorf("the offer was declined for %v s, want a short filter", seconds)
	}
	r.wait(time.Minute)
	run := r.m.state.RequirementsOfRun(r.findRun((*core.Instance).IsScheduled))
	if e := explain.Explain(&r.m.state.View, r.cfg.Offers, run, r.now, nil); !strings.Contains(e.Text, "instance of /web") {
		t.Errorf("explanation of the run = %q, want it to name /web", e.Text)
	}
	first := r.findRun((*core.Instance).IsLaunched)
	r.wantLaunchesWithCPUs("a", 1, 1)
	r.status(first.ID, "TASK_FINISHED")
	r.wantLaunchesWithCPUs("a", 1, 0)
}

func TestUnusedClaimIsPaused(t *testing.T) {
	r := newBusyRig(t)
	r.put(`{"id":"/web","role":"without-offers"}`)
	r.wantLaunchesWithCPUs("a", 1, 0)
	r.wait(20 * time.Second)
	r.wantLaunchesWithCPUs("a", 1, 0)
	r.wantLaunchesWithCPUs("a", 1, 1)
}
