package watch

import (
	"testing"
	"time"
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
