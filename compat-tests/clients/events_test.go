package clients

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const soon = 3 * time.Second // how long to watch for an event that must not arrive

func eventMatcher(kind string, fields ...any) func(harness.Event) bool {
	return func(e harness.Event) bool {
		ok := e.Type == kind && e.Data["eventType"] == kind && e.Data["timestamp"] != nil
		for n := 0; ok && n < len(fields); n += 2 {
			ok = e.Data[fields[n].(string)] == fields[n+1]
		}
		return ok
	}
}

// TestEvents checks the events of an app with health checks, in Marathon's order.
func TestEvents(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t)
	all := srv.OpenEvents("", nil)
	all.Next(waitLimit, "the first event is the stream's own", eventMatcher("event_stream_attached"))
	lb := srv.OpenEvents("?plan-format=light&event_type=status_update_event&event_type=health_status_changed_event&event_type=api_post_event", nil)
	only := srv.OpenEvents("?event_type=app_terminated_event", nil)
	app := srv.Must("POST", "/v2/apps", web("/web", 1), http.StatusCreated)
	deployment := at(app.JSON(), "deployments", 0, "id")
	version := at(app.JSON(), "version")
	all.Next(waitLimit, "start", func(e harness.Event) bool {
		return eventMatcher("deployment_info")(e) && at(e.Data, "plan", "id") == deployment
	})
	all.Next(waitLimit, "started", eventMatcher("deployment_step_success"))
	second, _ := all.Next(waitLimit, "scale", eventMatcher("deployment_info"))
	if action := at(second.Data, "currentStep", "actions", 0, "action"); action != "ScaleApplication" {
		t.Errorf("the second step is %v", action)
	}
	if at(second.Data, "plan", "original") != nil || at(second.Data, "plan", "target") != nil ||
		at(second.Data, "plan", "version") != version {
		t.Errorf("not a light plan: %v", second.Data["plan"])
	}
	all.Next(waitLimit, "running", eventMatcher("instance_changed_event", "runSpecId", "/web", "condition", "Running",
		"runSpecVersion", version, "host", "127.0.0.1"))
	all.Next(waitLimit, "healthy", eventMatcher("health_status_changed_event", "appId", "/web", "alive", true, "version", version))
	last, before := all.Next(waitLimit, "success", eventMatcher("deployment_success", "id", deployment))
	for _, e := range append(before, last) {
		if e.ID == "" {
			t.Errorf("%s has no id (D-33)", e.Type)
		}
	}
	lb.Next(waitLimit, "marathon-lb hears of the app", eventMatcher("api_post_event", "uri", "/v2/apps"))
	up, _ := lb.Next(waitLimit, "marathon-lb hears of the task",
		eventMatcher("status_update_event", "taskStatus", "TASK_RUNNING", "appId", "/web", "host", "127.0.0.1", "version",
			version))
	if n, _ := up.Data["ports"].([]any); len(n) != 1 {
		t.Errorf("ports %v", up.Data["ports"])
	}
	lb.Next(waitLimit, "marathon-lb hears of its health", eventMatcher("health_status_changed_event", "alive", true))
	srv.Must("DELETE", "/v2/apps/web", nil)
	down, _ := lb.Next(waitLimit, "the end of the task", eventMatcher("status_update_event", "taskStatus", "TASK_KILLED"))
	if n, _ := down.Data["ports"].([]any); down.Data["host"] != "127.0.0.1" || len(n) != 1 {
		t.Errorf("the update of a killed task lacks host or ports: %v", down.Data)
	}
	if _, before := only.Next(waitLimit, "termination", eventMatcher("app_terminated_event", "appId", "/web")); len(before) > 0 {
		t.Errorf("the filter let through %v", before)
	}
	replay(t, srv, last.ID)
}

// replay resumes the stream after the event with the given ID (D-33). The replay must omit that event and include the
// termination of the app.
func replay(t *testing.T, srv *harness.Server, id string) {
	t.Helper()
	again := srv.OpenEvents("", map[string]string{"Last-Event-ID": id})
	_, before := again.Next(waitLimit, "the replay goes on to the end of the app",
		eventMatcher("app_terminated_event", "appId", "/web"))
	for _, e := range before {
		if e.ID == id {
			t.Error("the replay repeats the event that was seen last")
		}
		if eventMatcher("deployment_info")(e) && at(e.Data, "currentStep", "actions", 0, "action") == "StartApplication" {
			t.Error("the replay begins before the event that was seen last")
		}
	}
	fresh := srv.OpenEvents("?event_type=app_terminated_event", nil)
	select {
	case e := <-fresh.Events:
		t.Errorf("received %s without Last-Event-ID, want no replayed events", e.Type)
	case <-time.After(soon):
	}
}

// TestUnhealthy checks that a task that starts responding with 404 is killed after the allowed failures and replaced,
// with the events that proxies and operators rely on.
func TestUnhealthy(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t)
	stream := srv.OpenEvents("?event_type=unhealthy_instance_kill_event&event_type=failed_health_check_event&event_type=status_update_event", nil)
	app := web("/ill", 1)
	app["readinessChecks"] = []any{}
	app["cmd"] = "touch here; " + app["cmd"].(string)
	app["healthChecks"] = []any{map[string]any{"protocol": "HTTP", "path": "/here", "portIndex": 0,
		"gracePeriodSeconds": 120, "intervalSeconds": 1,
		// Allow many failures, so that the task is shown as unhealthy for long enough even for a slow poller.
		"timeoutSeconds": 30, "maxConsecutiveFailures": 10}}
	deploy(t, srv.API, app)
	var first struct{ Tasks []struct{ ID string } }
	srv.Get("/v2/apps/ill/tasks", &first)
	if err := os.Remove(filepath.Join(harness.Sandbox(t, srv.Dir, first.Tasks[0].ID, waitLimit), "here")); err != nil {
		t.Fatal(err)
	}
	stream.Next(waitLimit, "a failed check", eventMatcher("failed_health_check_event", "appId", "/ill"))
	harness.Await(t, waitLimit, "the counts show it", func() (bool, string) {
		body := srv.Must("GET", "/v2/apps/ill", nil)
		return at(body.JSON(), "app", "tasksUnhealthy") == 1.0, string(body.Body)
	})
	killed, _ := stream.Next(waitLimit, "a kill for ill health",
		eventMatcher("unhealthy_instance_kill_event", "appId", "/ill", "host", "127.0.0.1"))
	if killed.Data["taskId"] != first.Tasks[0].ID {
		t.Errorf("%v was killed, not %s", killed.Data["taskId"], first.Tasks[0].ID)
	}
	if reason, _ := killed.Data["reason"].(string); reason != "404 File not found" && reason != "404 Not Found" {
		t.Errorf("reason %q", reason)
	}
	again, _ := stream.Next(waitLimit, "another task", eventMatcher("status_update_event", "taskStatus", "TASK_RUNNING"))
	if again.Data["taskId"] == killed.Data["taskId"] {
		t.Errorf("task ID %v was reused, want a new task", again.Data["taskId"])
	}
	srv.Must("DELETE", "/v2/apps/ill?force=true", nil)
	harness.AwaitNoProcesses(t, srv.Dir, waitLimit)
}

// TestReadiness checks that a deployment waits for the readiness check, shows its results, and finishes when the
// service is ready.
func TestReadiness(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t)
	app := web("/slow", 1)
	app["healthChecks"] = []any{}
	app["readinessChecks"] = []any{map[string]any{"name": "up", "portName": "http", "path": "/ready",
		"intervalSeconds": 2, "timeoutSeconds": 1,
		"httpStatusCodesForReady": []int{200}, "preserveLastResponse": true}}
	srv.Must("POST", "/v2/apps", app, http.StatusCreated)
	harness.Await(t, waitLimit, "the result of the check is shown", func() (bool, string) {
		res := srv.Must("GET", "/v2/deployments", nil)
		result := at(res.JSON(), 0, "currentActions", 0, "readinessCheckResults", 0)
		ok := at(result, "name") == "up" && at(result, "ready") == false &&
			at(result, "lastResponse", "status") == 404.0
		shown := srv.Must("GET", "/v2/apps/slow?embed=app.readiness", nil)
		return ok && at(shown.JSON(), "app", "readinessCheckResults", 0, "ready") == false,
			string(res.Body) + string(shown.Body)
	})
	var task struct{ Tasks []struct{ ID string } }
	srv.Get("/v2/apps/slow/tasks", &task)
	if err := os.WriteFile(filepath.Join(harness.Sandbox(t, srv.Dir, task.Tasks[0].ID, waitLimit), "ready"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	srv.AwaitDeployments(t, waitLimit)
	srv.Must("DELETE", "/v2/apps/slow", nil)
	harness.AwaitNoProcesses(t, srv.Dir, waitLimit)
}

// TestDependencies checks that a group is started and stopped in dependency order.
func TestDependencies(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t)
	part := func(id string, needs ...string) map[string]any {
		return map[string]any{"id": id, "cmd": "exec sleep 1000", "cpus": 0.1, "mem": 16, "dependencies": needs}
	}
	group := map[string]any{"id": "/shop", "apps": []any{part("web", "cache", "/shop/db"), part("cache", "db"),
		part("db")}}
	stream := srv.OpenEvents("?event_type=status_update_event", nil)
	running := func(app string) func(harness.Event) bool {
		return eventMatcher("status_update_event", "taskStatus", "TASK_RUNNING", "appId", app)
	}
	srv.Must("PUT", "/v2/groups/shop", group, http.StatusOK, http.StatusCreated)
	for _, id := range []string{"/shop/db", "/shop/cache", "/shop/web"} {
		_, before := stream.Next(waitLimit, id+" starts", running(id))
		for _, e := range before {
			if e.Data["taskStatus"] == "TASK_RUNNING" {
				t.Errorf("%v runs before %s", e.Data["appId"], id)
			}
		}
	}
	srv.AwaitDeployments(t, waitLimit)
	srv.Must("DELETE", "/v2/groups/shop?force=true", nil)
	harness.AwaitNoProcesses(t, srv.Dir, waitLimit)
	if res := srv.Must("GET", "/v2/groups/shop", nil, http.StatusNotFound); at(res.JSON(),
		"message") != "Group '/shop' does not exist" {
		t.Errorf("body = %s, want \"Group '/shop' does not exist\"", res.Body)
	}
}
