package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status"
)

// wantCrashReport checks the status of /web in the list and in its details, and how often each of them mentions the exit code.
func (r *rig) wantCrashReport(want core.Status, mentions int) {
	r.t.Helper()
	reader := status.Reader{View: &r.m.state.View, Offers: r.cfg.Offers, Now: r.now, Limit: 1,
		CanView: func(core.PathID) bool { return true }}
	list, err := reader.List(status.Query{Group: core.Root, Flat: true})
	if err != nil {
		r.t.Fatal(err)
	}
	detail, err := reader.Detail("/web", "")
	if err != nil {
		r.t.Fatal(err)
	}

	for view, got := range map[string]string{
		"list":    fmt.Sprintln(list.Rows[0].Status, list.Rows[0].Sentence),
		"details": fmt.Sprintln(detail.Status, detail.Sentence, detail.Notes),
	} {
		if !strings.HasPrefix(got, string(want)) || strings.Count(got, "code 1") != mentions {
			r.t.Errorf("%s = %q, want %s with %d mentions of the crash", view, got, want, mentions)
		}
	}
}

func TestViewsAgreeOnRecentFailures(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	r.wantCrashReport(core.StatusRunning, 0)

	for _, want := range []core.Status{core.StatusRunning, core.StatusRunning, core.StatusUnstable, core.StatusUnstable} {
		r.status(id, "TASK_FAILED", exit1)
		r.wait(5 * time.Second)
		r.launchAndRun("/web", "a")
		r.wait(70 * time.Second)
		r.wantCrashReport(want, 1)
	}

	r.wait(9 * time.Minute)
	r.wantCrashReport(core.StatusRunning, 0)
}

// The replacements of tasks that had run for a long time need not run equally long to resolve the alert.
func TestAppIsUnstableUntilItsAlertResolves(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/web","instances":5}`)
	r.wait(time.Hour)
	for _, id := range ids {
		r.status(id, "TASK_FAILED", exit1)
	}
	r.fire(core.AlertAppRestarting, core.SeverityWarning)
	r.wait(5 * time.Second)
	r.launchAndRun("/web", "a")

	r.wait(15 * time.Minute)
	r.wantCondition(core.AlertAppRestarting, "warning")
	r.wantCrashReport(core.StatusUnstable, 1)

	r.wait(6 * time.Minute)
	r.wantCondition(core.AlertAppRestarting, "")
	r.wantCrashReport(core.StatusRunning, 0)
}

func TestLargeAppToleratesMoreFailures(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/web","instances":300,"cpus":0.001,"mem":1,"portDefinitions":[]}`)
	for range 2 { // An offer launches at most 100 instances.
		r.launchAndRun("/web", "a")
	}

	crash := func(ids []core.InstanceID) {
		r.wait(2 * time.Minute)
		for _, id := range ids {
			r.status(id, "TASK_FAILED", exit1)
		}
		r.wait(time.Minute)
		r.launchAndRun("/web", "a")
	}

	crash(ids[:14])
	r.wantCrashReport(core.StatusRunning, 1)
	r.wantCondition(core.AlertAppRestarting, "")

	crash(ids[14:15])
	r.wantCrashReport(core.StatusUnstable, 1)
	r.wantCondition(core.AlertAppRestarting, "warning")
}
