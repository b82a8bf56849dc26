package watch

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// shrinkingApp returns the new app /a while it is scaled down to the tasks with the ports 1 and 2. The surplus tasks have
// the following ports.
func shrinkingApp(surplus int) object {
	var ports []int
	var verdicts []object
	for port := 1; port <= 2+surplus; port++ {
		ports = append(ports, port)
		verdicts = append(verdicts, object{"id": instanceID(port), "availability": "available"})
	}

	app := newApp("/a", ports...)
	app["instances"] = 2
	app["deployments"] = []object{{"id": "scale"}}
	app["serving"] = object{"mayBeNewUntil": "2100-01-01", "instances": verdicts}
	for n := range surplus {
		taskOf(app, 2+n)["stopping"] = true
	}
	return app
}

func (w *testWatcher) waitForTaskCount(want int) {
	w.t.Helper()
	w.waitUntil("the terminated tasks have left the table", func() bool { return len(w.latest.Load().Apps[0].Tasks) == want })
}

func TestScaleDownReadsNewAppOnlyAtTheEnd(t *testing.T) {
	const surplus = 10
	api := newFakeAPI(t, shrinkingApp(surplus))
	w := startWatcher(t, api, func(w *Watcher) { w.intervals.prune = time.Hour })
	w.waitFor("/a 1 2")

	for port := 2 + surplus; port > 3; port-- {
		api.sendStatus("/a", port, "TASK_KILLED")
		w.waitForTaskCount(port - 1)
	}
	if reads := api.count("/v2/apps/a"); reads != 0 {
		t.Errorf("the app was read %d times while surplus tasks remained", reads)
	}

	api.sendStatus("/a", 3, "TASK_KILLED")
	w.waitUntil("the app is read", func() bool { return api.count("/v2/apps/a") > 0 })
}

func TestLargeScaleDownDelaysNoChangeOfServingTasks(t *testing.T) {
	api := newFakeAPI(t, shrinkingApp(2*largeSurplus))
	w := startWatcher(t, api, func(w *Watcher) { w.intervals.prune = time.Hour })
	w.waitFor("/a 1 2")

	api.sendStatus("/a", 3, "TASK_KILLED")
	api.sendStatus("/a", 2, "TASK_KILLING")
	w.waitFor("/a 1")

	api.sendStatus("/a", 1, "TASK_KILLED")
	w.waitFor("/a")

	api.sendStatus("/a", 2, "TASK_FAILED")
	w.waitUntil("the failure causes a read", func() bool { return api.count("/v2/apps/a") > 0 })
}

func TestStalledScaleDownIsPruned(t *testing.T) {
	api := newFakeAPI(t, shrinkingApp(2*largeSurplus))
	w := startWatcher(t, api, func(w *Watcher) { w.intervals.prune = 10 * time.Millisecond })
	w.waitFor("/a 1 2")

	api.sendStatus("/a", 3, "TASK_KILLED")
	w.waitForTaskCount(2*largeSurplus + 1)
}

// newWatcherOfLargeApp returns a Watcher that is not running, and the state of its only app.
func newWatcherOfLargeApp(t *testing.T) (*Watcher, *routing.AppState) {
	state := &routing.AppState{ID: "/a", Instances: 5000, HasVerdicts: true, Definition: &routing.Definition{}}
	state.Definition.Ports = []routing.PortDefinition{{TCP: true, HasHostPort: true}}
	for n := range state.Instances {
		state.Tasks = append(state.Tasks, routing.TaskState{ID: taskID(n), InstanceID: core.InstanceID(instanceID(n)),
			State: core.TaskRunning, Availability: core.Available, IsReady: true, HostPorts: []int{n + 1}})
	}

	w := New(Config{Log: zap.NewNop(), Publish: func(*routing.Table) {}})
	w.hasState, w.hasPublished, w.reads.isStreaming = true, true, true
	w.setApp(state)
	w.publish(t.Context())
	return w, state
}

func TestLargeScaleDownStartsWithoutARead(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*Watcher, *appPosted)
		wantRead bool
	}{
		"only the size changes": {func(*Watcher, *appPosted) {}, false},
		"the app grows":         {func(_ *Watcher, e *appPosted) { e.App.Instances = 6000 }, true},
		"its labels change":     {func(_ *Watcher, e *appPosted) { e.App.VersionInfo.LastConfigChangeAt = 1 }, true},
		"the event is old":      {func(_ *Watcher, e *appPosted) { e.App.Version = 0 }, true},
		"the app has no event":  {func(_ *Watcher, e *appPosted) { e.App.ID = "/b" }, true},
		"a read is running":     {func(w *Watcher, _ *appPosted) { w.reads.isRunning = true }, true},
		"a release is running":  {func(w *Watcher, _ *appPosted) { w.builder.App("/a").HasDeployment = true }, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := newWatcherOfLargeApp(t)
			var posted appPosted
			posted.App.ID, posted.App.Instances, posted.App.Version = "/a", 2, 1
			c.change(w, &posted)

			step := core.WireStep{Actions: []core.WireAction{{Action: "ScaleApplication", App: "/a"}}}
			w.onDeploymentStep(&core.DeploymentStep{Plan: core.Plan{Steps: []core.WireStep{step}}, CurrentStep: step})
			w.stream.received.eventID = "1-2"
			if w.acknowledge(time.Now()); w.applied.eventID != "" {
				t.Error("the deployment was acknowledged before the app's size was known")
			}

			w.onAppPosted(&posted)
			w.schedulePolls(time.Now())

			isRead, isScaled := w.reads.pending.apps["/a"], w.builder.App("/a").Instances == 2
			if isRead != c.wantRead || isScaled == c.wantRead {
				t.Errorf("isRead = %t, isScaled = %t, want %t and the opposite", isRead, isScaled, c.wantRead)
			}
		})
	}
}

func TestPostponedStopIsNotAcknowledged(t *testing.T) {
	for name, c := range map[string]struct {
		gateways     int
		areAllLate   bool
		hasNoPorts   bool
		status       core.TaskState
		wantNewTable bool
	}{
		"the kill waits":         {gateways: 1},
		"the kill does not wait": {wantNewTable: true},
		"all gateways are late":  {gateways: 1, areAllLate: true, wantNewTable: true},
		"the app has no ports":   {gateways: 1, hasNoPorts: true, wantNewTable: true},
		"the task is evicted":    {gateways: 1, status: core.TaskKilling, wantNewTable: true},
		"the task crashes":       {gateways: 1, status: core.TaskFailed, wantNewTable: true},
	} {
		t.Run(name, func(t *testing.T) {
			w, state := newWatcherOfLargeApp(t)
			state.Instances = 0
			if c.hasNoPorts {
				state.Definition.Ports = nil
			}
			w.reports = reportState{gateways: c.gateways, isLate: c.areAllLate, areAllLate: c.areAllLate}

			w.stream.received.eventID = "1-2"
			w.onInstanceStopping(&core.InstanceStopping{AppID: "/a", InstanceID: state.Tasks[0].InstanceID})
			if c.status != "" {
				w.onStatusUpdate(&core.StatusUpdated{AppID: "/a", TaskID: core.TaskID(taskID(0)), TaskStatus: c.status})
			}

			w.acknowledge(time.Now())
			if w.applied.eventID != "" || w.isChanged != c.wantNewTable {
				t.Fatalf("applied = %q, isChanged = %t, want no event and %t", w.applied.eventID, w.isChanged, c.wantNewTable)
			}

			time.Sleep(max(time.Until(w.rebuildAt), time.Until(w.postponed.dueAt)))
			w.publish(t.Context())
			first := w.table.Apps[0].Tasks[0]
			isServing := first.ID == taskID(0) && !first.Draining
			if w.applied.eventID != "1-2" || isServing {
				t.Errorf("applied = %q, isServing = %t, want 1-2 and false", w.applied.eventID, isServing)
			}
		})
	}
}

func TestLateGatewayPublishesPostponedStops(t *testing.T) {
	w, state := newWatcherOfLargeApp(t)
	state.Instances = 0
	w.reports.gateways = 1
	w.onInstanceStopping(&core.InstanceStopping{AppID: "/a", InstanceID: state.Tasks[0].InstanceID})

	for _, isLate := range []bool{false, true} {
		w.onReceipt(types.GatewayReceipt{Gateways: 1, IsLate: isLate}, time.Now())
		if w.isChanged != isLate {
			t.Errorf("isChanged = %t after a receipt with IsLate = %t", w.isChanged, isLate)
		}
	}
}
