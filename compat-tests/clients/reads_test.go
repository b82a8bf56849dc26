package clients

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// web returns a service with all the fields that proxies read.
func web(id string, instances int) map[string]any {
	return map[string]any{"id": id, "cmd": "exec python3 -m http.server $PORT0", "cpus": 0.1, "mem": 32,
		"instances": instances,
		"labels":    map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.example.com"},
		"portDefinitions": []any{map[string]any{"port": 0, "name": "http", "protocol": "tcp",
			"labels": map[string]string{"VIP_0": "/web:80"}}},
		"healthChecks": []any{map[string]any{"protocol": "HTTP", "path": "/", "portIndex": 0,
			"gracePeriodSeconds": 120, "intervalSeconds": 1,
			"timeoutSeconds": 30, "maxConsecutiveFailures": 5}},
		"readinessChecks": []any{map[string]any{"name": "up", "portName": "http", "path": "/", "intervalSeconds": 2,
			"timeoutSeconds": 1}}}
}

// deploy creates an app and waits for its deployment to finish, as scripts do.
func deploy(t *testing.T, api *harness.API, app map[string]any) {
	t.Helper()
	id := at(api.Must("PUT", "/v2/apps/"+app["id"].(string), app, http.StatusCreated).JSON(), "deploymentId")
	harness.Await(t, waitLimit, fmt.Sprint("the deployment ", id, " disappears"), func() (bool, string) {
		body := string(api.Must("GET", "/v2/deployments", nil).Body)
		return !strings.Contains(body, id.(string)), body
	})
}

// TestReads deploys one service and reads it as each of the clients in http-api.md does.
func TestReads(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t)
	deploy(t, srv.API, web("/prod/web", 2))
	for name, read := range map[string]func(*testing.T, *harness.API){
		"proxies": proxyFields, "double slash": doubleSlash, "marathon-ui": marathonUI,
		"plain text": plainText, "gzip": compressed, "HEAD": head,
	} {
		t.Run(name, func(t *testing.T) { read(t, harness.NewAPI(t, srv.URL)) })
	}
	srv.Must("DELETE", "/v2/groups/prod?force=true", nil)
	harness.AwaitNoProcesses(t, srv.Dir, waitLimit)
}

// typedValueAt returns the value at a path and reports an error unless it has the type V.
func typedValueAt[V any](t *testing.T, v any, path ...any) V {
	t.Helper()
	out, ok := at(v, path...).(V)
	if !ok {
		t.Errorf("%v is %v (%T), want a %T", path, at(v, path...), at(v, path...), out)
	}
	return out
}

// proxyFields checks the JSON that marathon-lb, Traefik and Prometheus read. Their rows in the suite decode it into
// structs, which hides a missing field.
func proxyFields(t *testing.T, api *harness.API) {
	var app any
	for _, query := range []string{"?embed=apps.tasks", "/?embed=apps.tasks",
		"?embed=apps.tasks&embed=apps.deployments&embed=apps.readiness"} {
		app = at(api.Must("GET", "/v2/apps"+query, nil).JSON(), "apps", 0)
		expect := func(want any, path ...any) {
			if got := at(app, path...); got != want {
				t.Errorf("GET /v2/apps%s: %v is %v, want %v", query, path, got, want)
			}
		}

		expect("/prod/web", "id")
		expect("external", "labels", "HAPROXY_GROUP")
		expect("host", "networks", 0, "mode")
		expect("/web:80", "portDefinitions", 0, "labels", "VIP_0")
		expect(nil, "container")
		expect(false, "requirePorts")
		typedValueAt[string](t, app, "versionInfo", "lastScalingAt")
		if port := typedValueAt[float64](t, app, "portDefinitions", 0, "port"); port < 10000 || port > 20000 {
			t.Errorf("service port %v", port)
		}

		expect("HTTP", "healthChecks", 0, "protocol")
		for _, field := range []string{"timeoutSeconds", "intervalSeconds", "gracePeriodSeconds", "maxConsecutiveFailures"} {
			typedValueAt[float64](t, app, "healthChecks", 0, field)
		}

		for n := range 2 {
			expect("TASK_RUNNING", "tasks", n, "state")
			expect(true, "tasks", n, "healthCheckResults", 0, "alive")
			typedValueAt[string](t, app, "tasks", n, "host")
			typedValueAt[float64](t, app, "tasks", n, "ports", 0)
			typedValueAt[[]any](t, app, "tasks", n, "ipAddresses")
		}
		expect(nil, "tasks", 2)
	}

	// Only the last query embeds these lists.
	typedValueAt[[]any](t, app, "readinessCheckResults")
	if n := len(typedValueAt[[]any](t, app, "deployments")); n != 0 {
		t.Errorf("%d deployments", n)
	}
}

func doubleSlash(t *testing.T, api *harness.API) {
	if id := at(api.Must("GET", "/v2/apps//prod/web", nil).JSON(), "app", "id"); id != "/prod/web" {
		t.Errorf("a path with a double slash returned app %v, want /prod/web", id)
	}
	if n := len(typedValueAt[[]any](t, api.Must("GET", "/v2/apps//prod/*", nil).JSON(), "*")); n != 1 {
		t.Errorf("%d apps below /prod", n)
	}
}

func marathonUI(t *testing.T, api *harness.API) {
	root := api.Must("GET", "/v2/groups?embed=group.groups&embed=group.apps&embed=group.pods&embed=group.apps.deployments&embed=group.apps.counts&embed=group.apps.readiness", nil).JSON()
	app := at(root, "groups", 0, "apps", 0)
	if typedValueAt[float64](t, app, "tasksHealthy") != 2 || typedValueAt[float64](t, app, "tasksRunning") != 2 ||
		typedValueAt[float64](t, app, "tasksUnhealthy") != 0 {
		t.Errorf("counts of %v", app)
	}
	typedValueAt[[]any](t, root, "groups", 0, "pods")
	typedValueAt[[]any](t, app, "deployments")
	one := at(api.Must("GET", "/v2/apps//prod/web?embed=app.taskStats&embed=app.readiness", nil).JSON(), "app")
	if n := typedValueAt[float64](t, one, "tasksStats", "totalSummary", "stats", "counts", "healthy"); n != 2 {
		t.Errorf("%v healthy tasks in the statistics", n)
	}
	typedValueAt[float64](t, one, "tasksStats", "withLatestConfig", "stats", "lifeTime", "averageSeconds")
	for path, key := range map[string]string{"/v2/plugins": "plugins", "/v2/queue": "queue",
		"/v2/info": "marathon_config", "/v2/apps//prod/web/versions": "versions"} {
		if at(api.Must("GET", path, nil).JSON(), key) == nil {
			t.Errorf("%s has no %s", path, key)
		}
	}
	if res := api.Do("GET", "/", nil); res.Status != http.StatusFound ||
		!strings.HasSuffix(res.Header.Get("Location"), "/ui/") {
		t.Errorf("GET / returned %d %s, want a redirect to /ui/", res.Status, res.Header.Get("Location"))
	}
}

// requestWithHeader sends a request with one header and with the transport's automatic compression disabled.
func requestWithHeader(t *testing.T, method, url, name, value string) *http.Response {
	t.Helper()
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set(name, value)
	res, err := (&http.Transport{DisableCompression: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

var plainLine = regexp.MustCompile(`^prod_web\t1[0-9]{4}\t127\.0\.0\.1:2[0-9]{4}\t127\.0\.0\.1:2[0-9]{4}\t\n$`)

func plainText(t *testing.T, api *harness.API) {
	for _, path := range []string{"/v2/tasks", "/v2/apps/prod/web/tasks"} {
		res := requestWithHeader(t, "GET", api.URL+path, "Accept", "text/plain")
		text, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != http.StatusOK || !plainLine.Match(text) {
			t.Errorf("GET %s = %d %q, %v; want 200 with a plain-text line", path, res.StatusCode, text, err)
		}
	}
}

func compressed(t *testing.T, api *harness.API) {
	res := requestWithHeader(t, "GET", api.URL+"/v2/apps", "Accept-Encoding", "gzip")
	if got := res.Header.Get("Content-Encoding"); got != "gzip" {
		t.Errorf("content encoding %q", got)
	}
}

func head(t *testing.T, api *harness.API) {
	for _, path := range []string{"/v2/apps", "/v2/pods", "/v2/info", "/ping"} {
		res := requestWithHeader(t, "HEAD", api.URL+path, "Accept", "*/*")
		text := make([]byte, 1)
		if n, _ := res.Body.Read(text); res.StatusCode != http.StatusOK || n != 0 {
			t.Errorf("HEAD %s: %d and a body of %d bytes", path, res.StatusCode, n)
		}
	}
}
