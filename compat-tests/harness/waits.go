package harness

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"
)

// Task is a task as Marathon's API lists it. It does not use the product's type, so that a renamed field fails the tests.
type Task struct {
	ID, AppID, State, Role string
	Host, SlaveID          string
	StartedAt, Version     string
	Ports                  []int
	LocalVolumes           []struct{ PersistenceID string }
}

// IsRunning reports whether the task has the state TASK_RUNNING.
func (t Task) IsRunning() bool { return t.State == "TASK_RUNNING" }

// areRunning reports whether there are exactly n tasks, all of them running.
func areRunning(tasks []Task, n int) bool {
	return len(tasks) == n && !slices.ContainsFunc(tasks, func(t Task) bool { return !t.IsRunning() })
}

// Tasks returns the tasks of an app in any state. The app's ID must be absolute.
func (a *API) Tasks(app string) []Task {
	a.t.Helper()
	var list struct{ Tasks []Task }
	a.Get("/v2/apps"+app+"/tasks", &list)
	return list.Tasks
}

// AwaitRunning waits until an app has exactly n tasks, all of them running, and returns them. A failed request fails the test.
func (a *API) AwaitRunning(t testing.TB, timeout time.Duration, app string, n int) (tasks []Task) {
	t.Helper()
	Await(t, timeout, fmt.Sprintf("%d tasks of %s run", n, app), func() (bool, string) {
		tasks = a.Tasks(app)
		return areRunning(tasks, n), fmt.Sprintf("%+v", tasks)
	})
	return tasks
}

// AwaitProcesses is like AwaitRunning, but also requires that each task has one process, and that no other task has a process in the
// work directory dir. It returns the PID of each task.
func (a *API) AwaitProcesses(t testing.TB, timeout time.Duration, dir, app string, n int) map[string]int {
	t.Helper()
	found := map[string]int{}
	Await(t, timeout, fmt.Sprintf("%s runs as %d processes", app, n), func() (bool, string) {
		tasks, pids := a.Tasks(app), TaskPids(t, dir)

		clear(found)
		for _, task := range tasks {
			if len(pids[task.ID]) == 1 {
				found[task.ID] = pids[task.ID][0]
			}
		}
		return areRunning(tasks, n) && len(found) == n && len(pids) == n, fmt.Sprintf("tasks %+v, processes %v", tasks, pids)
	})
	return found
}

// AwaitDeployments waits until all deployments have finished. A failed request fails the test.
func (a *API) AwaitDeployments(t testing.TB, timeout time.Duration) {
	t.Helper()
	Await(t, timeout, "all deployments finish", func() (bool, string) {
		list := a.Must(http.MethodGet, "/v2/deployments", nil, http.StatusOK).Body
		return string(list) == "[]", fmt.Sprintf("%.2000s", list)
	})
}

// AwaitLeader waits until a server names itself as the leader, and returns that server.
func (c *Cluster) AwaitLeader(t testing.TB, timeout time.Duration) (leader *Node) {
	t.Helper()
	Await(t, timeout, "a server leads", func() (bool, string) {
		leader = c.FindLeader()
		return leader != nil, "no server names itself"
	})
	return leader
}
