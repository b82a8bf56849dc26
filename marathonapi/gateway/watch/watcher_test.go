package watch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/core"
)

// T-01, T-06, T-26, T-27: The stream resumes at the list, and task events need no further request.
func TestTaskEvents(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1), newApp("/b", 9))
	w := startWatcher(t, api)
	w.waitFor("/a 1 /b 9")
	other := w.latest.Load().Apps[1]

	api.sendStatus("/a", 2, "TASK_RUNNING")
	w.waitFor("/a 1 2 /b 9")
	api.send("instance_stopping_event", object{"appId": "/a", "instanceId": instanceID(1),
		"taskIds": []string{taskID(1)}})
	w.waitFor("/a 2 /b 9")
	api.sendStatus("/a", 1, "TASK_KILLED")
	api.sendStatus("/a", 1, "TASK_RUNNING") // stale
	api.sendStatus("/a", 2, "TASK_STAGING") // stale
	api.sendStatus("/a", 3, "TASK_RUNNING")
	w.waitFor("/a 2 3 /b 9")

	api.change(func() {
		if api.lastID != "1-1" || api.requests["/v2/apps"] != 1 || api.requests["/v2/apps/a"] != 0 {
			t.Errorf("Last-Event-ID = %q, requests = %v, want 1-1 and a single list", api.lastID, api.requests)
		}
	})
	if w.latest.Load().Apps[1] != other {
		t.Error("the unchanged app /b was rebuilt")
	}
}

// T-03: A task without checks serves as soon as it runs, unless its engine reports that it is not ready.
func TestUnreadyPodReceivesNoTraffic(t *testing.T) {
	app := newApp("/a")
	app["serving"] = object{}
	api := newFakeAPI(t, app)
	w := startWatcher(t, api)
	w.waitFor("/a")

	api.send("status_update_event", object{"appId": "/a", "taskId": taskID(1), "taskStatus": "TASK_RUNNING",
		"host": "127.0.0.1", "ports": []int{1}, "version": version, "message": core.NotReadyPrefix})
	api.sendStatus("/a", 2, "TASK_RUNNING")
	w.waitUntil("both tasks are known", func() bool { return len(w.latest.Load().Apps[0].Tasks) == 2 })
	if got := describe(w.latest.Load()); got != "/a 2" {
		t.Errorf("table = %q, want /a 2", got)
	}
}

// T-06: With Marathon, the list is read after the stream has opened, and events in between are not lost.
func TestMarathonEventsDuringList(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1, 2))
	api.etag = ""
	w := startWatcher(t, api)
	w.waitUntil("the list is read twice", func() bool { return api.count("/v2/info") == 2 })

	gate := make(chan struct{})
	api.change(func() { api.gate, api.apps = gate, []object{newApp("/a", 1, 2), newApp("/b")} })
	requests := func() int { return api.count("/v2/apps") + api.count("/v2/info") }
	w.Refresh()
	w.waitUntil("the list is requested", func() bool { return requests() == 5 })
	api.sendStatus("/a", 1, "TASK_FAILED")
	api.sendStatus("/a", 3, "TASK_RUNNING")
	w.waitFor("/a 2 3")
	close(gate)
	w.waitFor("/a 2 3 /b")
	w.checkNeverPublished("/a 1 2 /b")
}

// T-26: Events about definitions make the watcher read the named apps.
func TestDefinitionEvents(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	w := startWatcher(t, api)
	w.waitFor("/a 1")

	api.setApps(newApp("/a", 1), newApp("/b", 2))
	api.send("api_post_event", object{"appDefinition": object{"id": "/b"}})
	w.waitFor("/a 1 /b 2")

	api.setApps(newApp("/b", 2))
	api.send("deployment_info", object{"currentStep": object{"actions": []object{{"app": "/a"}}}})
	w.waitFor("/b 2")
	if lists := api.count("/v2/apps"); lists != 1 {
		t.Errorf("the list was read %d times, want once", lists)
	}

	api.setApps(newApp("/b", 2), newApp("/c"))
	api.send("group_change_success", object{"groupId": "/", "version": version})
	w.waitFor("/b 2 /c")
}

// T-03, T-26: One passing check does not make a task healthy while another fails.
func TestHealthEvents(t *testing.T) {
	app := func(isAlive bool) object {
		app := newApp("/a", 1, 2)
		app["healthChecks"] = []object{{}, {}}
		taskOf(app, 0)["healthCheckResults"] = []object{{"alive": true}, {"alive": true}}
		taskOf(app, 1)["healthCheckResults"] = []object{{"alive": true}, {"alive": isAlive}}
		return app
	}
	api := newFakeAPI(t, app(false))
	w := startWatcher(t, api)
	event := object{"appId": "/a", "instanceId": instanceID(2), "alive": true}
	api.send("health_status_changed_event", event)
	w.waitUntil("the app is read", func() bool { return api.count("/v2/apps/a") > 0 })
	w.checkNeverPublished("/a 1 2")
	api.setApps(app(true))
	api.send("health_status_changed_event", event)
	w.waitFor("/a 1 2")
}

// T-03, T-27: The successor's readiness and the draining of its predecessor take effect together. Without an
// announcement, the kill makes the watcher read the readiness at once.
func TestReadinessHandover(t *testing.T) {
	app := func(isReady bool) object {
		app := newApp("/a", 1, 2)
		app["readinessChecks"], app["deployments"] = []object{{}}, []object{{"id": "d"}}
		app["readinessCheckResults"] = []object{{"taskId": taskID(2), "ready": isReady}}
		taskOf(app, 0)["version"] = oldVersion
		return app
	}
	for _, isAnnounced := range []bool{true, false} {
		api := newFakeAPI(t, app(false))
		w := startWatcher(t, api)
		w.waitFor("/a 1")
		w.waitUntil("the first poll has finished", func() bool { return api.count("/v2/deployments") == 2 })
		api.setApps(app(true))
		if !isAnnounced {
			api.sendStatus("/a", 1, "TASK_KILLED")
			w.waitFor("/a 2")
			continue
		}
		api.send("instance_stopping_event", object{"appId": "/a", "instanceId": instanceID(1)})
		w.waitFor("/a 2")
		w.checkNeverPublished("/a")
	}
}

// T-04: Old versions are read once, and host names are resolved before the first table.
func TestOldVersionsAndHostNames(t *testing.T) {
	app := newApp("/a", 1, 2)
	taskOf(app, 0)["version"], taskOf(app, 0)["ipAddresses"] = oldVersion, []object{{"ipAddress": "9.0.0.1"}}
	taskOf(app, 1)["host"] = "agent"
	api := newFakeAPI(t, app)
	path := "/v2/apps/a/versions/" + oldVersion
	api.responses[path] = object{"networks": []object{{"mode": "container"}},
		"container": object{"portMappings": []object{{"containerPort": 80}}}}
	var lookups atomic.Int32
	w := startWatcher(t, api, func(w *Watcher) {
		w.config.LookupHost = func(context.Context, string) ([]netip.Addr, error) {
			if lookups.Add(1) > 1 {
				return nil, errors.New("the DNS server is down")
			}
			return []netip.Addr{netip.MustParseAddr("10.0.0.2")}, nil
		}
	})
	w.waitUntil("lookups have failed", func() bool { return lookups.Load() > 2 })
	api.setApps(app, newApp("/b"))
	w.Refresh()
	w.waitFor("/a 80 2 /b")
	w.checkNeverPublished("/a 80")
	if reads := api.count(path); reads != 1 {
		t.Errorf("the old version was read %d times, want once", reads)
	}
}

// T-20: A weight event updates the canary's share.
func TestWeightEvent(t *testing.T) {
	app := newApp("/a", 1)
	app["deployments"] = []object{{"id": "d"}}
	api := newFakeAPI(t, app)
	w := startWatcher(t, api)
	w.waitFor("/a 1")
	api.change(func() { api.responses["/v2/deployments"] = []object{{"id": "d", "weights": object{"/a": 5}}} })
	api.send("deployment_weight_event", object{"id": "d", "weights": object{"/a": 5}})
	w.waitUntil("the canary gets 5%", func() bool {
		canary := w.latest.Load().Routes[0].Backend.Canary
		return canary != nil && canary.Percent == 5
	})
}

// T-65: The address of a new VIP does not wait for the regular poll.
func TestNewVIPGetsItsClusterIP(t *testing.T) {
	app := newApp("/a", 1)
	app["portDefinitions"] = []object{{"port": 0, "labels": object{"VIP_0": "/a:80"}}}
	api := newFakeAPI(t, app)
	w := startWatcher(t, api, func(w *Watcher) {
		w.config.InCluster = true
		w.intervals.services = time.Hour
		w.intervals.readiness = w.intervals.tick
		w.reads.servicesAt = time.Now().Add(time.Hour)
	})
	w.waitFor("/a 1")

	api.change(func() {
		api.responses["/v2/services"] = object{"services": []object{{"id": "/a", "clusterIPs": []string{"10.96.0.1"}}}}
	})
	w.waitUntil("the app has a cluster IP", func() bool { return len(w.latest.Load().Apps[0].ClusterIPs) == 1 })
}

// T-65: In a cluster, the addresses of Services are polled.
func TestClusterIPs(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	w := startWatcher(t, api, func(w *Watcher) { w.config.InCluster = true })
	w.waitFor("/a 1")
	api.change(func() {
		api.responses["/v2/services"] = object{"services": []object{{"id": "/a", "clusterIPs": []string{"10.96.0.1"}}}}
	})
	w.waitUntil("the app has a cluster IP", func() bool { return len(w.latest.Load().Apps[0].ClusterIPs) == 1 })
}

// T-05: Errors and lists that are older than the known state change nothing.
func TestUnreliableLists(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.etag = `W/"2-5"`
	w := startWatcher(t, api)
	w.waitFor("/a 1")
	api.change(func() { api.responses["/v2/apps"] = http.StatusServiceUnavailable })
	w.Refresh()
	w.waitUntil("an error is reported", func() bool { return w.Status().Error != "" })
	api.change(func() {
		api.apps, api.etag = []object{newApp("/a", 1), newApp("/stale")}, `W/"1-9"`
		delete(api.responses, "/v2/apps")
	})
	w.waitUntil("a stale list is reported", func() bool { return w.Status().StaleLists > 0 })
	api.change(func() { api.apps, api.etag = []object{newApp("/a", 1), newApp("/b")}, `W/"2-5"` })
	w.waitFor("/a 1 /b")
	w.waitUntil("the error is cleared", func() bool { return w.Status().Error == "" })
	w.checkNeverPublished("/a 1 /stale")
}

// T-05: Targets that vanish together stay while they accept connections and no other task has their address.
func TestMassOmission(t *testing.T) {
	var listeners [3]net.Listener
	var ports [3]int
	for n := range listeners {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		listeners[n], ports[n] = l, l.Addr().(*net.TCPAddr).Port
	}
	api := newFakeAPI(t, newApp("/a", ports[0]), newApp("/b", ports[1]), newApp("/c", ports[2]))
	w := startWatcher(t, api)
	w.waitFor(fmt.Sprintf("/a %d /b %d /c %d", ports[0], ports[1], ports[2]))

	successor := newApp("/d", ports[2])
	taskOf(successor, 0)["id"] = taskID(1)
	api.setApps(successor)
	w.Refresh()
	w.waitFor(fmt.Sprintf("/a %d /b %d /c /d %d", ports[0], ports[1], ports[2]))
	w.waitUntil("the status has 2 retained targets and an error", func() bool {
		status := w.Status()
		return status.RetainedTargets == 2 && status.Error != ""
	})
	listeners[0].Close()
	w.waitFor(fmt.Sprintf("/a /b %d /c /d %d", ports[1], ports[2]))
	listeners[1].Close()
	w.waitFor(fmt.Sprintf("/d %d", ports[2]))
}

// T-06: The list is read again after a reconnect. Half of the targets can disappear at once.
func TestReconnect(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1), newApp("/b", 2))
	w := startWatcher(t, api, func(w *Watcher) { w.intervals.probe = time.Hour })
	api.events <- "id: 1-1.7\nevent: event_stream_attached\ndata: {}\n\n"
	api.setApps(newApp("/a", 1))
	api.events <- ""
	w.waitFor("/a 1")
	api.change(func() {
		if api.lastID != "1-1.7" {
			t.Errorf("Last-Event-ID = %q, want 1-1.7", api.lastID)
		}
	})
}

// T-09: A new leader's events apply at once, but the list is postponed.
func TestLeaderChange(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	w := startWatcher(t, api, func(w *Watcher) {
		w.intervals.reconnect, w.intervals.newLeader = time.Hour, 1e6*time.Hour
	})
	api.events <- ""
	api.events <- "id: 2-0\nevent: scheduler_reregistered_event\ndata: {}\n\n"
	api.sendStatus("/a", 2, "TASK_RUNNING")
	w.waitFor("/a 1 2")
	w.stop()
	if delay := time.Until(w.reads.listAt); delay < 3*time.Hour || api.count("/v2/apps") != 1 {
		t.Errorf("the list is due in %s after %d reads, want the delay for a new leader", delay, api.count("/v2/apps"))
	}
}

// T-07: The saved state is served while the API is down. Without a valid one, there is no table.
func TestSavedState(t *testing.T) {
	dir := t.TempDir()
	withDir := func(w *Watcher) { w.config.StateDir = dir }
	api := newFakeAPI(t, newApp("/a", 1))
	w := startWatcher(t, api, withDir)
	api.sendStatus("/a", 2, "TASK_RUNNING")
	w.waitFor("/a 1 2")
	w.stop()
	api.Close()

	w = startWatcher(t, api, withDir, func(w *Watcher) { w.intervals.firstList = time.Millisecond })
	w.waitFor("/a 1 2")
	w.stop()

	if err := os.WriteFile(filepath.Join(dir, stateFile), []byte(`{"Format": 1, "Apps": [{}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	w = startWatcher(t, api, withDir, func(w *Watcher) { w.intervals.firstList = time.Millisecond })
	w.waitUntil("reads have failed", func() bool { return w.Status().Failures > 1 })
	w.waitFor("no table")
}

// After a reboot, the first read can fail because the machine's server is still starting. The saved targets may be gone by then.
func TestSavedStateWaitsForRetry(t *testing.T) {
	dir := t.TempDir()
	withDir := func(w *Watcher) { w.config.StateDir = dir }
	w := startWatcher(t, newFakeAPI(t, newApp("/a", 1)), withDir)
	w.waitFor("/a 1")
	w.stop()

	api := newFakeAPI(t, newApp("/a", 2))
	api.change(func() { api.responses["/v2/apps"] = http.StatusInternalServerError })
	w = startWatcher(t, api, withDir)
	w.waitUntil("reads have failed", func() bool { return w.Status().Failures > 1 })
	api.change(func() { delete(api.responses, "/v2/apps") })

	w.waitUntil("the new table is published", func() bool { return strings.Contains(describe(w.latest.Load()), "2") })
	w.checkNeverPublished("/a 1")
}

func TestLimits(t *testing.T) {
	w := New(Config{})
	w.reads.isRunning = true
	for n := range maxReplayEvents + 1 {
		w.onStatusUpdate(&core.StatusUpdated{TaskID: core.TaskID(fmt.Sprint(n)), TaskStatus: core.TaskFailed})
		w.applyTaskEvent("/a", func() {})
	}
	if len(w.reads.eventsToReplay) != maxReplayEvents || !w.reads.overflow {
		t.Errorf("%d events are kept, overflow = %v, want the limit and true", len(w.reads.eventsToReplay), w.reads.overflow)
	}
	if w.terminated.has("0") || !w.terminated.has(fmt.Sprint(maxReplayEvents-maxRecent)) {
		t.Error("the set of terminated tasks does not hold the most recent ones only")
	}
}

// T-03: The server's verdicts decide which tasks serve, and a new version's routes arrive together with its first task.
func TestVerdicts(t *testing.T) {
	app := func(second string) object {
		app := newApp("/a", 1, 2, 3)
		taskOf(app, 0)["version"] = oldVersion
		app["serving"] = object{"instances": []object{{"id": instanceID(1), "availability": "available"},
			{"id": instanceID(2), "availability": second}, {"id": instanceID(3), "availability": "available", "withheld": true}}}
		return app
	}
	stable := newApp("/a")
	stable["version"] = oldVersion
	stable["labels"] = object{"HAPROXY_0_VHOST": "stable"}
	pending := app("unproven")
	pending["serving"].(object)["routeApp"] = stable
	api := newFakeAPI(t, pending)
	w := startWatcher(t, api)
	w.waitFor("/a 1")
	if host := w.latest.Load().Routes[0].Host; host != "stable" {
		t.Errorf("host before the release is available = %q, want stable", host)
	}
	api.setApps(app("available"))
	api.send("instance_availability_event", object{"appId": "/a", "taskId": taskID(2), "availability": "available"})
	api.send("instance_stopping_event", object{"appId": "/a", "instanceId": instanceID(1)})
	w.waitFor("/a 2")
	w.checkNeverPublished("/a")
	if w.latest.Load().Routes[0].Host == "stable" {
		t.Error("the new task serves under the host of the previous version")
	}
}
