package migration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// stuckUpgrades describes two upgrades whose new instances do not become ready.
type stuckUpgrades struct {
	appDeployment, podDeployment string
	oldTasks, allTasks           map[string][]int
	podGate                      string // the new pod instance becomes healthy when this file exists
}

// startStuckUpgrades leaves an app with three ready old tasks and three new ones that never become ready, and a pod
// with one old and one unhealthy new instance. A scale check would kill the app's old tasks first.
func (c *cluster) startStuckUpgrades(api *harness.API) stuckUpgrades {
	u := stuckUpgrades{podGate: filepath.Join(c.TempDir(), "gate")}
	strategy := object{"minimumHealthCapacity": 1, "maximumOverCapacity": 1}
	api.Must(http.MethodPost, "/v2/apps", sleeper("/web", 3, object{"killSelection": "OLDEST_FIRST",
		"upgradeStrategy": strategy, "portDefinitions": []any{object{"port": 0, "name": "http"}}}))
	pod := sleepingPod("/pod")
	pod["scheduling"] = object{"upgrade": strategy, "killSelection": "OLDEST_FIRST"}
	api.Must(http.MethodPost, "/v2/pods", pod)
	api.AwaitDeployments(c.T, limit)
	u.oldTasks = c.processes(4)

	api.Must(http.MethodPut, "/v2/apps/web", object{"env": object{"RELEASE": "broken"},
		"readinessChecks": []any{object{"name": "ready", "portName": "http", "intervalSeconds": 2, "timeoutSeconds": 1}}})
	pod["containers"].([]any)[0].(object)["healthCheck"] = object{"gracePeriodSeconds": 3600, "intervalSeconds": 2,
		"timeoutSeconds": 1, "delaySeconds": 0, "exec": object{"command": object{"shell": "test -e " + u.podGate}}}
	api.Must(http.MethodPut, "/v2/pods/pod", pod)
	u.allTasks = c.processes(8)
	harness.Await(c, limit, "the new tasks are running", func() (bool, string) {
		body := string(api.Must(http.MethodGet, "/v2/tasks", nil).Body)
		return strings.Count(body, `"TASK_RUNNING"`) >= 6, body
	})
	u.appDeployment, u.podDeployment = deploymentIDs(api)
	return u
}

// deploymentIDs returns the IDs of the running deployments of an app and of a pod.
func deploymentIDs(api *harness.API) (app, pod string) {
	var running []struct {
		ID           string
		AffectedPods []string
	}
	api.Get("/v2/deployments", &running)
	for _, d := range running {
		if len(d.AffectedPods) > 0 {
			pod = d.ID
		} else {
			app = d.ID
		}
	}
	return app, pod
}

// expectUpgradesContinue lets the pod's upgrade finish, and then rolls the app's upgrade back.
func (c *cluster) expectUpgradesContinue(api *harness.API, u stuckUpgrades) {
	c.Helper()
	if app, pod := deploymentIDs(api); app != u.appDeployment || pod != u.podDeployment {
		c.Fatalf("the deployments are %q and %q, want %q and %q", app, pod, u.appDeployment, u.podDeployment)
	}
	api.Must(http.MethodPut, "/v2/apps/web", object{"instances": 4}, http.StatusConflict)

	harness.NoError(c, os.WriteFile(u.podGate, nil, 0o644))
	harness.Await(c, limit, "the pod's upgrade has finished", func() (bool, string) {
		_, pod := deploymentIDs(api)
		return pod == "", pod
	})
	remaining := map[string][]int{}
	for id, pids := range u.allTasks {
		if !strings.HasPrefix(id, "pod.") || u.oldTasks[id] == nil {
			remaining[id] = pids
		}
	}
	c.expectTasksSurvive(remaining, 7)

	api.Must(http.MethodDelete, "/v2/deployments/"+u.appDeployment, nil)
	api.AwaitDeployments(c.T, limit)
	for id := range remaining {
		if strings.HasPrefix(id, "web.") && u.oldTasks[id] == nil {
			delete(remaining, id)
		}
	}
	c.expectTasksSurvive(remaining, 4)
	if body := string(api.Must(http.MethodGet, "/v2/apps/web", nil).Body); strings.Contains(body, "broken") {
		c.Errorf("the rollback has kept the new definition: %s", body)
	}
}

func testDeploymentThatNeverFinishes(c *cluster) {
	m := c.startMarathon()
	u := c.startStuckUpgrades(m.API)
	c.expectExit(0, []string{"takeover", "rehearse", "--from", "http://" + m.address},
		"Running deployments (2)", u.appDeployment, "a revert would resume", "found no problems")
	c.expectUpgradesContinue(c.takeOverAsRehearsed(m), u)
}

func TestImportContinuesDeployments(t *testing.T) {
	t.Parallel()
	c := (&cluster{T: t}).start()
	marathon, old := c.startPlainMarathon(c.ports.Next(t))
	u := c.startStuckUpgrades(old)
	file := filepath.Join(t.TempDir(), "state.tar.gz")
	c.expectExit(0, []string{"import", "--from", old.URL, file}, "deployment "+u.appDeployment+": kept")
	marathon.Stop()
	c.expectExit(0, []string{"recover", "--etcd_endpoints", c.etcd.Endpoint, file})
	c.expectUpgradesContinue(harness.NewAPI(t, harness.Start(t, c.serverArgs(c.ports.Next(t))...).Ready()), u)
}

// A real agent aborts if it gets the ID of a task that has just terminated. The backup is restored into an empty store,
// so nothing but Mesos knows the task that was launched after the backup.
func TestRestoreRepeatsNoTaskID(t *testing.T) {
	t.Parallel()
	c := (&cluster{T: t}).start()
	log := filepath.Join(t.TempDir(), "launches")
	awaitLaunches := func(n int) (ids []string) {
		harness.Await(t, limit, fmt.Sprint(n, " tasks have been launched"), func() (bool, string) {
			text, _ := os.ReadFile(log) // The first task creates the file.
			ids = strings.Fields(string(text))
			return len(ids) >= n, string(text)
		})
		return ids
	}
	server, api := c.startPlainMarathon(c.ports.Next(t))
	api.Must(http.MethodPost, "/v2/apps", sleeper("/web", 1, object{"cmd": "echo $MESOS_TASK_ID >> " + log + "; exec sleep 1000"}))
	api.AwaitDeployments(t, limit)
	file := filepath.Join(t.TempDir(), "state.tar.gz")
	c.expectExit(0, []string{"backup", "--etcd_endpoints", c.etcd.Endpoint, "--etcd_prefix", "/marathons-state", file})
	api.Must(http.MethodPost, "/v2/tasks/delete", object{"ids": awaitLaunches(1)})
	awaitLaunches(2)

	for n, prefix := range []string{"/first-restore", "/second-restore"} {
		server.Stop()
		harness.KillTask(c, c.workDir, awaitLaunches(2 + n)[1+n]) // A running task would be adopted.
		c.expectExit(0, []string{"recover", "--etcd_endpoints", c.etcd.Endpoint, "--etcd_prefix", prefix, file})
		server = harness.Start(t, c.serverArgs(c.ports.Next(t), "--etcd_prefix", prefix, "--reconciliation_initial_delay", "100")...)
		ids := awaitLaunches(3 + n)
		if slices.Index(ids, ids[2+n]) != 2+n {
			t.Fatalf("a task ID was launched twice: %q", ids)
		}
	}
}
