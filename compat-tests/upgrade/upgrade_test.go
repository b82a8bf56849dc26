package upgrade

import (
	"fmt"
	"slices"
	"testing"

	"stadion/compat-tests/harness"
)

// wide replaces more tasks at once, which speeds up the tests that are not about the upgrade strategy.
var wide = object{"upgradeStrategy": object{"minimumHealthCapacity": 1, "maximumOverCapacity": 0.5}}

// TestRollingUpgrade replaces 20 tasks, starting four at a time alongside the old ones. No request may fail (R7, I5).
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	const n = 20
	w := newWorld(t)
	w.put(w.web("first", n, nil), "")
	w.awaitIdle()
	w.awaitHealthy(n)
	load := w.load(false)
	stop := w.watch(n, n+n/5)
	w.put(w.web("second", n, nil), "")
	w.awaitIdle()
	stop()
	w.awaitHealthy(n)
	w.expectResponses("second")
	load.Verify(t, "first", "second")
}

// TestCrashingVersion rolls back a version that never runs, either manually or through a label. The old version keeps
// serving and has all its instances again at the end. The rollback creates a new version with the old configuration, so
// the old tasks are replaced too.
func TestCrashingVersion(t *testing.T) {
	const n = 5
	t.Run("by hand", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		w.put(w.web("first", n, wide), "")
		w.awaitIdle()
		w.awaitHealthy(n)
		load := w.load(true)
		id := w.put(w.crashing(n, nil), "")
		w.awaitFailure()
		var back deployed
		w.decode(w.Must("DELETE", "/v2/deployments/"+id, nil, 200), &back)
		if back.DeploymentID == id || back.DeploymentID == "" {
			t.Errorf("rollback = %+v, want a new deployment ID", back)
		}
		w.awaitIdle()
		w.awaitHealthy(n)
		w.expectResponses("first")
		load.Verify(t, "first")
	})
	t.Run("by label", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t)
		w.put(w.web("first", n, wide), "")
		w.awaitIdle()
		w.awaitHealthy(n)
		load := w.load(true)
		id := w.put(w.crashing(n, object{"labels": object{"STADION_ROLLBACK": "failures=2"}}), "")
		w.awaitFailure()
		w.removeFailedRelease(id)
		w.awaitIdle()
		w.awaitHealthy(n)
		w.expectResponses("first")
		load.Verify(t, "first")
	})
}

// TestForcedOverride forces another version halfway through an upgrade, and then scales the service while that
// deployment is still running.
func TestForcedOverride(t *testing.T) {
	t.Parallel()
	const n = 6
	w := newWorld(t)
	w.put(w.web("first", n, wide), "")
	w.awaitIdle()
	w.awaitHealthy(n)
	load := w.load(false)
	gate := object{"upgradeStrategy": wide["upgradeStrategy"],
		"readinessChecks": []any{object{"name": "gate", "protocol": "HTTP", "path": "/ready", "portName": "http"}}}
	second := w.put(w.web("second", n, gate), "") // stalls after the two tasks that are marked ready
	w.markReady("second", 2)
	harness.Await(t, deployLimit, "the second version answers", func() (bool, string) {
		return load.ResponseCount("second") > 0, w.counts()
	})
	open := object{"upgradeStrategy": wide["upgradeStrategy"], "readinessChecks": []any{}}
	w.Must("PUT", "/v2/apps"+service, w.web("third", n, open), 409)
	third := w.put(w.web("third", n, open), "?force=true")
	harness.Await(t, deployLimit, "the third version answers", func() (bool, string) {
		return load.ResponseCount("third") > 0, w.counts()
	})
	if list := w.deployments(); slices.ContainsFunc(list, func(d deployment) bool { return d.ID == second }) {
		t.Errorf("an overridden deployment is still listed along with %s: %+v", third, list)
	}
	w.put(object{"instances": n + 2}, "?force=true")
	w.awaitIdle()
	w.awaitHealthy(n + 2)
	w.put(w.web("third", n+2, open), "") // As in Marathon, forced scaling has ended the upgrade.
	w.awaitIdle()
	w.awaitHealthy(n + 2)
	w.expectResponses("third")
	load.Verify(t, "first", "second", "third")
}

// TestUnhealthy checks that a task that responds with 500 fails its health check and is replaced.
func TestUnhealthy(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	check := object{"protocol": "HTTP", "path": "/health", "portIndex": 0, "gracePeriodSeconds": 120,
		"intervalSeconds": 1, "timeoutSeconds": 30, "maxConsecutiveFailures": 1}
	w.put(w.web("first", 2, object{"healthChecks": []any{check}}), "")
	w.awaitIdle()
	before := w.awaitHealthy(2)
	news := w.OpenEvents("?event_type=unhealthy_instance_kill_event&event_type=unhealthy_task_kill_event", nil)
	victim := w.app().App.Tasks[0]
	harness.NewAPI(t, fmt.Sprintf("http://%s:%d", victim.Host, victim.Ports[0])).Do("POST", "/fall-ill", nil)
	kill, _ := news.Next(deployLimit, "the ill task is killed", func(e harness.Event) bool {
		return e.Data["taskId"] == victim.ID
	})
	if kill.Data["appId"] != service {
		t.Errorf("the event: %+v", kill)
	}
	harness.Await(t, deployLimit, "the ill task is replaced", func() (bool, string) {
		return !slices.Contains(w.awaitHealthy(2), victim.ID), w.counts()
	})
	kept := slices.DeleteFunc(before, func(id string) bool { return id == victim.ID })
	if now := w.awaitHealthy(2); len(kept) != 1 || !slices.Contains(now, kept[0]) {
		t.Errorf("the healthy task %v was touched: %v", kept, now)
	}
}

// TestReadiness checks that a new task that is not ready blocks the upgrade, and that an old task is stopped only once
// the new one is ready (behaviour.md 8.8). A server that starts during the upgrade repeats the check and continues with
// the same task, as in Marathon's RestartIntegrationTest.
func TestReadiness(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	gate := object{"healthChecks": []any{}, "upgradeStrategy": object{"minimumHealthCapacity": 1,
		"maximumOverCapacity": 0.5},
		"readinessChecks": []any{object{"name": "gate", "protocol": "HTTP", "path": "/ready", "portName": "http",
			"intervalSeconds": 2, "timeoutSeconds": 1,
			"httpStatusCodesForReady": []int{200}, "preserveLastResponse": true}}}
	w.put(w.web("first", 2, gate), "")
	w.markReady("first", 2)
	w.awaitIdle()
	old := w.ids()
	w.put(w.web("second", 2, gate), "")
	w.awaitNotReady(old)
	halfway := w.ids()
	w.crash()
	w.awaitNotReady(old)
	if now := w.ids(); !slices.Equal(now, halfway) {
		t.Errorf("tasks %v after the crash, were %v", now, halfway)
	}
	w.markReady("second", 2)
	w.awaitIdle()
	now := w.ids()
	for _, id := range halfway {
		if slices.Contains(now, id) == slices.Contains(old, id) {
			t.Errorf("of %v the old ones %v should be gone and the new one kept: %v", halfway, old, now)
		}
	}
}

// awaitNotReady waits until one new task is running alongside the old ones and is reported as not ready.
func (w *world) awaitNotReady(old []string) {
	w.Helper()
	harness.Await(w, deployLimit, "one new task runs and is seen as not ready", func() (bool, string) {
		list := w.deployments()
		seen := false
		for _, d := range list {
			for _, a := range d.CurrentActions {
				for _, r := range a.ReadinessCheckResults {
					seen = seen || !r.Ready && !slices.Contains(old, r.TaskID)
				}
			}
		}
		return seen && len(w.ids()) == 3, fmt.Sprintf("%+v", list)
	})
	for _, id := range old {
		if !slices.Contains(w.ids(), id) {
			w.Errorf("old task %s was killed before a new task was ready: %v", id, w.ids())
		}
	}
}
