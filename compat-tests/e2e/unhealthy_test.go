package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// A task that starts to fail its health check is replaced, and its healthy neighbor keeps running.
func TestOnlyUnhealthyTaskIsReplaced(t *testing.T) {
	t.Parallel()
	const timeout = 3 * time.Minute
	s := harness.Dev(t)
	s.Must("POST", "/v2/apps", map[string]any{
		"id": "/web", "instances": 2, "cpus": 0.01, "mem": 32,
		"cmd": `exec python3 -S -c "$PROGRAM" $PORT0 first`, "env": map[string]any{"PROGRAM": harness.WebService},
		"healthChecks": []map[string]any{{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "maxConsecutiveFailures": 1}},
	})

	awaitHealthyWithout := func(gone types.Task) (tasks []types.Task) {
		harness.Await(t, timeout, "two tasks are healthy", func() (bool, string) {
			var body struct {
				App struct {
					TasksHealthy int
					Tasks        []types.Task
				}
			}
			s.Get("/v2/apps/web", &body)
			tasks = body.App.Tasks
			isListed := slices.ContainsFunc(tasks, func(task types.Task) bool { return task.ID == gone.ID })
			return body.App.TasksHealthy == 2 && len(tasks) == 2 && !isListed, fmt.Sprint(body)
		})
		return tasks
	}
	before := awaitHealthyWithout(types.Task{})
	victim, neighbor := before[0], before[1]

	events := s.OpenEvents("?event_type=unhealthy_instance_kill_event&event_type=unhealthy_task_kill_event", nil)
	harness.NewAPI(t, fmt.Sprintf("http://%s:%d", victim.Host, victim.Ports[0])).Do("POST", "/fall-ill", nil)
	kill, _ := events.Next(timeout, "the task is killed", func(e harness.Event) bool { return e.Data["taskId"] == string(victim.ID) })
	if kill.Data["appId"] != "/web" {
		t.Errorf("event = %+v, want the appId /web", kill)
	}

	after := awaitHealthyWithout(victim)
	if !slices.ContainsFunc(after, func(task types.Task) bool { return task.ID == neighbor.ID }) {
		t.Errorf("tasks = %v, want them to include the healthy task %s", after, neighbor.ID)
	}
}
