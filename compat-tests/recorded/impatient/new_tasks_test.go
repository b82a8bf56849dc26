package impatient

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// Load balancers read the list of all apps. Scripts and peers read one app or a task list, and must see what Marathon shows.
func TestOnlyLoadBalancersSeeNewTasksAsStarting(t *testing.T) {
	s := script{name: "broken", check: httpCheck, isUp: isFirstRelease}
	cluster := startCluster(t, time.Millisecond, []script{s})
	steadyState(cluster, func() { cluster.deploy([]script{s}) })

	c := newClient(t, cluster, s)
	harness.NoError(t, update(c))
	harness.Await(t, patience, "both releases run", func() (bool, string) {
		a := c.readApp()
		return a.TasksRunning == 2*instances, fmt.Sprint(a)
	})

	for path, want := range map[string]int{
		"/v2/apps?embed=apps.tasks":                    instances,
		"/v2/apps?embed=apps.tasks&embed=apps.serving": 0,
		"/v2/apps/broken/web":                          0,
		"/v2/apps/broken/web/tasks":                    0,
		"/v2/tasks":                                    0,
	} {
		body := string(c.api.Must(http.MethodGet, path, nil).Body)
		starting, running := strings.Count(body, `"TASK_STARTING"`), strings.Count(body, `"TASK_RUNNING"`)
		if starting != want || running != 2*instances-want {
			t.Errorf("%s shows %d starting and %d running tasks, want %d and %d", path, starting, running, want, 2*instances-want)
		}
	}
}
