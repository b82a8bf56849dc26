package watch

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// deploy announces a deployment of the apps /app0, /app1 and so on.
func (api *fakeAPI) deploy(apps int) {
	var actions []object
	for n := range apps {
		actions = append(actions, object{"app": fmt.Sprint("/app", n)})
	}
	api.send("deployment_info", object{"currentStep": object{"actions": actions}})
}

// T-26: The gateway lists all apps only if reading the changed ones would take too many requests.
func TestRequestsForLargeDeployment(t *testing.T) {
	for name, c := range map[string]struct {
		isMarathon             bool
		deployed, existing     int
		wantBatches, wantLists int
	}{
		"a launch":             {deployed: 2 * appsPerBatch, existing: 2 * appsPerBatch, wantBatches: 2},
		"a huge launch":        {deployed: maxBatchedReads + 1, existing: 1, wantLists: 1},
		"a deletion":           {deployed: 2 * appsPerBatch, existing: 1, wantBatches: 2, wantLists: 1},
		"a launch on Marathon": {isMarathon: true, deployed: maxSingleReads + 1, existing: 1, wantLists: 1},
	} {
		t.Run(name, func(t *testing.T) {
			api := newFakeAPI(t)
			initialLists := 1
			if c.isMarathon {
				api.etag = ""
				initialLists = 2
			}
			w := startWatcher(t, api)
			w.waitFor("")
			w.waitUntil("the first lists are read", func() bool { return api.count("/v2/info") == initialLists })

			var apps []object
			for n := range c.existing {
				apps = append(apps, newApp(fmt.Sprint("/app", n)))
			}
			api.setApps(apps...)
			api.deploy(c.deployed)
			w.waitUntil("the apps are routed", func() bool { return len(w.latest.Load().Apps) == c.existing })

			batches, lists, singles := api.count(batchPath), api.count("/v2/apps")-initialLists, api.count("/v2/apps/app0")
			if batches != c.wantBatches || lists != c.wantLists || singles != 0 {
				t.Errorf("read %d batches, %d lists and %d single apps, want %d, %d and 0", batches, lists, singles,
					c.wantBatches, c.wantLists)
			}
		})
	}
}

// T-05: Only the response for a single app shows that the app has been deleted.
func TestUnreliableBatchRemovesNoApp(t *testing.T) {
	for name, response := range map[string]any{
		"empty":      object{"apps": []object{}},
		"partial":    object{"apps": []object{newApp("/app0", 1)}},
		"unfiltered": object{"apps": []object{newApp("/app0", 1), newApp("/x"), newApp("/y"), newApp("/z")}},
		"rejected":   http.StatusRequestURITooLong,
	} {
		t.Run(name, func(t *testing.T) {
			api := newFakeAPI(t, newApp("/app0", 1), newApp("/app1", 2), newApp("/app2", 3))
			api.responses[batchPath] = response
			w := startWatcher(t, api)
			w.waitFor("/app0 1 /app1 2 /app2 3")

			api.setApps(newApp("/app0", 1), newApp("/app1", 2, 4))
			api.deploy(3)
			w.waitFor("/app0 1 /app1 2 4")
			w.checkNeverPublished("/app0 1")
		})
	}
}

// T-26, T-27: Changes are collected between two reads, but a drain does not wait for that.
func TestDrainEndsCollection(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.apps[0]["readinessChecks"] = []object{{}}
	w := startWatcher(t, api, func(w *Watcher) { w.intervals.batch = time.Hour })
	w.waitFor("/a 1")

	api.setApps(newApp("/a", 1, 2), newApp("/app0"))
	api.deploy(1)
	api.sendStatus("/a", 2, "TASK_RUNNING")
	w.waitUntil("the new task is known", func() bool { return len(w.latest.Load().Apps[0].Tasks) == 2 })
	if reads := api.count("/v2/apps/app0") + api.count(batchPath); reads != 0 {
		t.Errorf("%d reads started before the interval had passed", reads)
	}

	api.send("instance_stopping_event", object{"appId": "/a", "instanceId": instanceID(1)})
	w.waitFor("/a 2 /app0")
}
