package watch

import (
	"net/http"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func asMember(w *Watcher) {
	w.config.Member = &Member{ID: "edge:80", Draining: func() []core.InstanceID { return nil },
		Problems:            func() []types.GatewayProblem { return nil },
		ExpiringCertificate: func() *types.GatewayCertificate { return nil },
		Certificates:        func() []types.GatewayCertificate { return nil },
		Services:            func() *types.GatewayServices { return nil },
		TakeResponses:       func(map[core.PathID]bool) map[core.PathID][]core.InstanceResponses { return nil },
		Reach:               func() types.GatewayReach { return types.GatewayReach{} },
		Describe:            func(bool) (map[core.PathID][]string, map[core.PathID][]types.VersionTraffic) { return nil, nil }}
}

// The stream of a frozen leader stays open, so only a receipt from another term reveals the failover.
func TestStreamOfReplacedLeaderIsAbandoned(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses[types.GatewaysPath] = object{"expected": "1-0"}
	w := startWatcher(t, api, asMember)
	w.waitUntil("the list is acknowledged", func() bool { return w.Status().Applied == "1-1" && w.Status().IsConnected })
	streams := api.count("/v2/events")
	api.change(func() { api.responses[types.GatewaysPath] = object{"expected": "2-0"} })
	w.waitUntil("the gateway reconnects", func() bool { return api.count("/v2/events") > streams })
}

func TestRejectedCredentialsAreReported(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses[types.GatewaysPath] = http.StatusUnauthorized
	w := startWatcher(t, api, asMember)
	w.waitUntil("the gateway is stale", func() bool { return w.Status().IsRejected && w.Status().IsStale })
	api.change(func() { api.responses[types.GatewaysPath] = object{"expected": "1-0"} })
	w.waitUntil("the gateway recovers", func() bool { return w.Status().Error == "" && !w.Status().IsStale })
}

// A gateway that the leader no longer waits for must not call itself ready, whatever has kept it from catching up.
func TestLateGatewayIsStale(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses[types.GatewaysPath] = object{"expected": "1-0", "late": true}
	w := startWatcher(t, api, asMember)
	w.waitUntil("the gateway is stale", func() bool { return w.Status().IsStale })
	api.change(func() { api.responses[types.GatewaysPath] = object{"expected": "1-0"} })
	w.waitUntil("the gateway recovers", func() bool { return w.Status().Error == "" && !w.Status().IsStale })
}

// A gateway that reaches only a standby gets no events, because the standby redirects the stream to the leader.
func TestKillIsAcknowledgedWithoutStream(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses["/v2/events"] = http.StatusBadGateway
	api.responses[types.GatewaysPath] = object{"expected": "1-0"}
	w := startWatcher(t, api, asMember)
	w.waitFor("/a 1")
	app := newApp("/a", 1, 2)
	taskOf(app, 0)["stopping"] = true
	api.change(func() {
		api.apps = []object{app}
		api.etag = `W/"1-7"`
		api.responses[types.GatewaysPath] = object{"expected": "1-7.1"}
	})
	w.waitUntil("the list is acknowledged", func() bool { return w.Status().Applied == "1-7" })
	got := describe(w.latest.Load())
	if got != "/a 2" {
		t.Errorf("table = %q, want only the new task", got)
	}
}

// If the gateway cannot read whether the replacement is ready, it must keep using the old task, whose kill waits for it.
func TestFailedReadKeepsOldTask(t *testing.T) {
	app := newApp("/a", 1)
	app["readinessChecks"] = []object{{"name": "ready"}}
	api := newFakeAPI(t, app)
	api.responses[types.GatewaysPath] = object{"gateways": 1}
	api.responses["/v2/apps/a"] = http.StatusBadGateway
	w := startWatcher(t, api, asMember)
	w.waitFor("/a 1")
	w.waitUntil("the gateway is registered", func() bool { return api.count(types.GatewaysPath) > 1 })
	api.sendStatus("/a", 2, "TASK_RUNNING")
	api.send("instance_stopping_event", object{"appId": "/a", "instanceId": instanceID(1), "taskIds": []string{taskID(1)}})
	reads := api.count("/v2/apps/a")
	w.waitUntil("further reads have failed", func() bool { return api.count("/v2/apps/a") > reads+3 })
	api.change(func() { api.responses["/v2/apps/a"] = object{"app": newApp("/a", 1, 2)} })
	w.waitFor("/a 2")
	w.checkNeverPublished("/a")
}

// The fake rejects every report, so a second report shows that the gateway has not paused after the one with URLs.
func TestTooLargeReportIsRepeatedWithoutDetails(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses[types.GatewaysPath] = http.StatusRequestEntityTooLarge
	api.responses["/v2/apps"] = http.StatusBadGateway // A stream would trigger reports of its own.
	w := startWatcher(t, api, asMember, func(w *Watcher) {
		w.config.Member.Describe = func(bool) (map[core.PathID][]string, map[core.PathID][]types.VersionTraffic) {
			return map[core.PathID][]string{"/a": {"http://a"}}, nil
		}
	})
	w.waitUntil("the report is repeated", func() bool { return api.count(types.GatewaysPath) == 2 })
}

func TestLostResponsesAreReported(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	w := startWatcher(t, api, asMember, func(w *Watcher) {
		w.config.Member.TakeResponses = func(map[core.PathID]bool) map[core.PathID][]core.InstanceResponses {
			return map[core.PathID][]core.InstanceResponses{"/a": {{Sent: 1}}}
		}
	})

	r := &reporter{watcher: w.Watcher}
	for n, step := range []struct {
		response any
		want     bool
	}{
		{http.StatusBadGateway, true},
		{object{}, false},
		{http.StatusRequestEntityTooLarge, true},
		{object{}, true}, // The reports still omit the responses.
	} {
		api.change(func() { api.responses[types.GatewaysPath] = step.response })
		r.send(t.Context())
		if got := r.build().HasLostResponses; got != step.want {
			t.Errorf("HasLostResponses after report %d = %t, want %t", n, got, step.want)
		}
	}
}
