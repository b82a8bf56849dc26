package migration

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/compat-tests/harness"
)

// tasksOf returns the IDs of the running tasks of the app or pod with the given name, which has no slash.
func (c *cluster) tasksOf(name string) []string {
	ids := slices.Sorted(maps.Keys(harness.TaskPids(c, c.workDir)))
	return slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, name+".") })
}

// awaitNewTask waits until an app or pod runs a task that is not in old, and returns its ID.
func (c *cluster) awaitNewTask(name string, old ...string) string {
	c.Helper()
	var ids []string
	harness.Await(c, limit, name+" has a new task", func() (bool, string) {
		ids = slices.DeleteFunc(c.tasksOf(name), func(id string) bool { return slices.Contains(old, id) })
		return len(ids) > 0, fmt.Sprint(c.tasksOf(name))
	})
	return ids[0]
}

// relaunch kills the only task of an app or pod, and returns the ID of its replacement.
func (c *cluster) relaunch(name string) string {
	c.Helper()
	old := c.awaitNewTask(name)
	harness.KillTask(c, c.workDir, old)
	return c.awaitNewTask(name, old)
}

// testRevertWithoutOutage reproduces two recorded failures: Marathon killed Stadion's tasks before it had started their
// replacements, and the revert had already reported success. It also interrupts the revert and runs it again.
func testRevertWithoutOutage(c *cluster) {
	reconciler := c.startReconciler()
	m, args, _ := c.prepareTakeover()
	m.Must(http.MethodPost, "/v2/pods", sleepingPod("/pod"))
	m.Must(http.MethodPost, "/v2/apps", sleeper("/upgraded", 1, nil))
	m.Must(http.MethodPost, "/v2/apps", sleeper("/scaled", 1, nil))
	m.API.AwaitDeployments(c.T, limit)
	api := harness.NewAPI(c, harness.Start(c, args...).Ready())
	reconciler.delay()
	api.Must(http.MethodPost, "/v2/apps/first/restart", nil)
	api.Must(http.MethodPost, "/v2/apps/scaled/restart", nil)
	pod := sleepingPod("/pod")
	pod["environment"] = object{"RELEASE": "2"}
	api.Must(http.MethodPut, "/v2/pods/pod", pod)
	api.AwaitDeployments(c.T, limit)
	api.Must(http.MethodPut, "/v2/apps/upgraded", object{"cmd": "exec sleep 2000"})
	api.Must(http.MethodPut, "/v2/apps/scaled", object{"instances": 2})
	api.AwaitDeployments(c.T, limit)
	stadions := c.processes(5)

	c.expectExit(0, c.revertArgs("--dry_run"), "will be interrupted unless", "app /first: 1 of 1 instances",
		"pod /pod: 1 of 1 instances", "app /scaled: 2 of 2 instances", "--reconciliation_initial_delay 6")
	revert := harness.Start(c, c.revertArgs()...)
	both := c.processes(10)
	for id, pids := range stadions {
		if !slices.Equal(both[id], pids) {
			c.Errorf("task %s was stopped before Marathon's first reconciliation", id)
		}
	}
	m.API.AwaitDeployments(c.T, limit)
	if revert.HasExited() {
		c.Fatal("the revert has finished while Stadion's tasks are running")
	}

	// The second run must neither kill the replacements nor undo a change that has been made in Marathon.
	revert.Kill()
	m.Must(http.MethodPut, "/v2/apps/scaled", object{"instances": 3})
	marathons := c.processes(11)
	maps.DeleteFunc(marathons, func(id string, _ []int) bool { return stadions[id] != nil })
	reconciler.reconcile()
	c.expectExit(0, c.revertArgs(), "Marathon is in charge again")
	if now := harness.TaskPids(c, c.workDir); !maps.EqualFunc(now, marathons, slices.Equal) {
		c.Errorf("after the revert the tasks are %v, want %v", now, marathons)
	}
}

// testRevertOfResidentTask reproduces two recorded failures: Marathon 1.4 left a relaunched resident task running
// forever, and later versions launched the ID of a task that they had just killed, which aborted the agent.
func testRevertOfResidentTask(c *cluster) {
	reconciler := c.startReconciler()
	m, args, _ := c.prepareTakeover()
	m.Must(http.MethodDelete, "/v2/apps/first", nil)
	m.Must(http.MethodPost, "/v2/apps", database("/resident", 1, ".*"))
	databases := 1
	if c.version != oldVersion { // Marathon 1.4 has no resident pods.
		m.Must(http.MethodPost, "/v2/pods", databasePod(1, ".*"))
		databases++
	}
	m.API.AwaitDeployments(c.T, limit)
	data := databaseContents(c.T, m.API, c.workDir, databases)
	api := harness.NewAPI(c, harness.Start(c, args...).Ready())
	reconciler.delay()

	// The revert exits with 3 if Stadion does not know yet that a replacement runs.
	stadions := c.relaunch("resident")
	c.awaitResponse(api, "/v2/apps/resident", `"tasksRunning":1`)
	if databases > 1 {
		c.relaunch("pod")
		c.awaitResponse(api, "/v2/pods/pod::status", `"status":"STABLE"`)
	}

	c.expectExit(0, c.revertArgs(), fmt.Sprintf("cannot run twice (%d)", databases), "app /resident",
		"Marathon is in charge again")
	if slices.Contains(c.tasksOf("resident"), stadions) {
		c.Fatalf("Stadion's task %s is still running", stadions)
	}
	c.awaitNewTask("resident", stadions)
	if now := databaseContents(c.T, m.API, c.workDir, databases); !maps.Equal(now, data) {
		c.Errorf("the volumes contain %v, want %v", now, data)
	}
	var history struct{ Tasks []struct{ ID, State string } }
	harness.NewAPI(c, "http://"+c.master).Get("/master/tasks", &history)
	seen := map[string]bool{}
	for _, task := range history.Tasks {
		if seen[task.ID] {
			c.Errorf("the task ID %s has been launched twice: %v", task.ID, history.Tasks)
		}
		seen[task.ID] = true
	}
}

// testRevertOfExtensions reverts a cluster with features that Marathon lacks: a waiting canary and a job.
func testRevertOfExtensions(c *cluster) {
	c.startReconciler() // Without it, the stand-in would inherit the canary, which Marathon kills.
	m, args, _ := c.prepareTakeover()
	stable := c.processes(1)
	api := harness.NewAPI(c, harness.Start(c, args...).Ready())
	api.Must(http.MethodPut, "/v2/apps/first", object{"cmd": "exec sleep 2000", "labels": object{"STADION_CANARY": "1"}})
	api.Must(http.MethodPost, "/v2/apps", sleeper("/added", 1, nil))
	api.Must(http.MethodPost, "/v1/jobs", object{"id": "report",
		"run": object{"cmd": "exec sleep 1000", "cpus": 0.1, "mem": 32, "disk": 0}})
	api.Must(http.MethodPost, "/v1/jobs/report/runs", nil)
	c.processes(4)
	added := c.awaitNewTask("added")

	c.expectExit(0, c.revertArgs(), "keep them) (1):\n  app /first", "Job runs that will be killed",
		"Marathon is in charge again")
	c.awaitNewTask("added", added)
	c.expectNoRestart(m.API, stable, 2)
}

// testRevertAfterFailover reproduces a recorded failure: Marathon 1.4 never became the leader again once Stadion had
// changed the address in the fence.
func testRevertAfterFailover(c *cluster) {
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	first := harness.Start(c, args...)
	first.Ready()
	c.awaitLeader(m.API, address)
	first.Stop()
	second := harness.Start(c, c.serverArgs(c.ports.Next(c))...)
	c.awaitLeader(m.API, strings.TrimPrefix(second.Ready(), "http://"))

	c.expectExit(0, c.revertArgs(), "Marathon is in charge again")
	c.expectNoRestart(m.API, before, 1)
}

// testSecondTakeover reverts to a busy Marathon, and then takes over again with the same store.
func testSecondTakeover(c *cluster) {
	m, args, _ := c.prepareTakeover()
	first := harness.Start(c, args...)
	api := harness.NewAPI(c, first.Ready())
	api.Must(http.MethodPost, "/v1/jobs", object{"id": "report", "run": object{"cmd": "true", "cpus": 0.1, "mem": 32, "disk": 0}})
	api.Must(http.MethodPut, "/v2/apps/first", object{"cmd": "exec sleep 2000"})
	api.AwaitDeployments(c.T, limit)
	m.busyWrites.Store(2)
	c.expectExit(0, c.revertArgs(), "Ask timed out", "Marathon is in charge again")
	first.AwaitExit(limit)
	before := c.processes(1)

	confirm := func() *harness.Process {
		p := harness.Start(c, "takeover", "start", "--yes", "--etcd_endpoints", c.etcd.Endpoint)
		harness.Await(c, limit, "the takeover is confirmed", func() (bool, string) {
			keys, err := c.etcd.Client.Get(c.Context(), "/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
			return err == nil && strings.Contains(fmt.Sprint(keys.Kvs), "takeover-confirmed"), p.Stderr()
		})
		return p
	}
	withdrawn := confirm()
	c.expectExit(0, c.revertArgs())
	if withdrawn.AwaitExit(limit) == 0 {
		c.Error("the withdrawn takeover reports success")
	}
	c.expectExit(exitFlag, args, "no takeover is confirmed")

	start := confirm()
	harness.Start(c, args...).Ready()
	if code := start.AwaitExit(limit); code != 0 {
		c.Fatalf("the second takeover exited with code %d", code)
	}
	api.Must(http.MethodGet, "/v1/jobs/report", nil)
	c.expectNoRestart(api, before, 1)
}
