package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

func replaceFile(t *testing.T, name, contents string) {
	t.Helper()
	if err := os.WriteFile(name+".new", []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(name+".new", name); err != nil {
		t.Fatal(err)
	}
}

// startScrapingPrometheus starts a Prometheus that scrapes the text that metrics returns. It returns the URL of Prometheus and
// a function that stops it.
func startScrapingPrometheus(t *testing.T, metrics func() string) (url string, stop func()) {
	harness.RequireProgram(t, "prometheus")
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, metrics()) }))
	t.Cleanup(exporter.Close)
	dir, address := t.TempDir(), fmt.Sprintf("127.0.0.1:%d", harness.NewPorts(t).Next(t))
	config := filepath.Join(dir, "prometheus.yml")
	replaceFile(t, config, fmt.Sprintf(
		`scrape_configs: [{job_name: test, scrape_interval: 1s, static_configs: [{targets: [%q]}]}]`,
		exporter.Listener.Addr()))
	cmd := exec.Command("prometheus", "--config.file", config, "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", address)
	if err := cmd.Start(); err != nil {
		t.Fatalf("start prometheus: %v", err)
	}
	stop = func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // both fail harmlessly on the second call
	t.Cleanup(stop)
	return "http://" + address, stop
}

func autoscaledApp(id, cmd, policy string) map[string]any {
	return map[string]any{"id": id, "cmd": cmd, "cpus": 0.05, "mem": 32, "portDefinitions": []any{},
		"labels": map[string]string{"STADION_AUTOSCALE": policy}}
}

// A query in a real Prometheus scales an app, and the queries file is reloaded.
func TestAutoscalingByPrometheusQuery(t *testing.T) {
	var backlog atomic.Int32
	backlog.Store(250)
	// If the dot in the app's ID were not escaped, the query would also match the second series.
	url, stopPrometheus := startScrapingPrometheus(t, func() string {
		return fmt.Sprintf("backlog{app=\"/shop/a.b\"} %d\nbacklog{app=\"/shop/axb\"} 5000\n", backlog.Load())
	})
	file := filepath.Join(t.TempDir(), "queries.yaml")
	queries := "url: " + url + "\nqueries:\n  backlog: sum(backlog{app=~\"$APP_ID\"})\n"
	replaceFile(t, file, queries)
	s := harness.Dev(t, "--simulated", "--autoscale_queries_file", file, "--autoscale_interval", "200ms")
	events := s.OpenEvents("?event_type=autoscale_decided", nil)
	s.Must("POST", "/v2/apps", autoscaledApp("/shop/a.b", "sleep 1000", "1-10 query:backlog=100"))
	event, _ := events.Next(2*time.Minute, "a decision", func(e harness.Event) bool { return e.Type == "autoscale_decided" })
	if d := event.Data; d["appId"] != "/shop/a.b" || d["from"] != 1.0 || d["to"] != 3.0 {
		t.Errorf("autoscale_decided = %v, want /shop/a.b from 1 to 3", d)
	}
	s.RunningTasks(t, "/shop/a.b", 3)
	wantAudited(t, s, `"user":"stadion:autoscale".*"status":200,.*"reason":"The query backlog returns 250 per instance`)
	awaitResponse(t, s, "/v2/apps/shop/a.b/explain", `"lastDecision":\{[^}]*"from":1,"to":3,"reason":"The query backlog`)
	awaitResponse(t, s, "/ui/apps/shop/a.b", `3 now, 3 recommended`)
	awaitResponse(t, s, "/metrics", `autoscale.changes.counter":\{"count":1\b`)

	replaceFile(t, file, "queries: [")
	awaitResponse(t, s, "/metrics", `files.refused.gauge":\{"value":1\b`)
	backlog.Store(400)
	s.RunningTasks(t, "/shop/a.b", 4)

	broken := autoscaledApp("/broken", "sleep 1000", "1-10 query:broken=1")
	s.Must("POST", "/v2/apps", broken, http.StatusUnprocessableEntity)
	replaceFile(t, file, queries+"  broken: sum(\n")
	awaitResponse(t, s, "/metrics", `files.refused.gauge":\{"value":0\b`)
	s.Must("POST", "/v2/apps", broken)
	awaitResponse(t, s, "/v2/apps/broken/explain", `"cause":"measurements","message":"[^}]*parse error`)

	stopPrometheus()
	awaitResponse(t, s, "/v2/apps/shop/a.b/explain", `"cause":"measurements","message":"[^}]*connection refused`)
	awaitResponse(t, s, "/metrics", `autoscale.blocked.gauge":\{"value":2\b`)
	s.RunningTasks(t, "/shop/a.b", 4)
}

// An invalid queries file prevents the start.
func TestInvalidAutoscaleQueriesFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "queries.yaml")
	replaceFile(t, file, "url: prometheus")
	ports := harness.NewPorts(t)
	p := harness.Start(t, "server", "--master", "127.0.0.1:1", "--etcd_endpoints", "127.0.0.1:1",
		"--http_address", "127.0.0.1", "--http_port", fmt.Sprint(ports.Next(t)), "--autoscale_queries_file", file)
	code := p.AwaitExit(2 * time.Minute)
	if code == 0 || !strings.Contains(p.Stderr(), "url must be the address of Prometheus") {
		t.Errorf("stadion server exited with %d and %q, want an error about the url", code, p.Stderr())
	}
}

// Measured CPU usage scales a real app. A release keeps the count, and a user's pause survives a failover.
func TestAutoscalingByMeasuredUsage(t *testing.T) {
	leader, s := leaderAndStandby(t, "--usage_interval", "300ms", "--autoscale_interval", "200ms")
	// The first instance creates the directory and uses a core. The others are idle.
	cmd := fmt.Sprintf("mkdir %s/busy && while :; do :; done; exec sleep 1000", t.TempDir())
	s.Must("POST", "/v2/apps", autoscaledApp("/web", cmd, "1-3 cpu=10%"))
	s.RunningTasks(t, "/web", 3)
	released := autoscaledApp("/web", "exec sleep 1000", "1-3 cpu=10%")
	released["instances"] = 1
	s.Must("PUT", "/v2/apps/web", released)
	awaitAutoscaler := func(description string, isWanted func(types.Autoscaler) bool) {
		t.Helper()
		harness.Await(t, 2*time.Minute, description, func() (bool, string) {
			list, err := s.Client().Autoscalers(t.Context())
			return len(list) == 1 && isWanted(list[0]), fmt.Sprintf("%+v %v", list, err)
		})
	}
	awaitAutoscaler("the idle release keeps 3 instances", func(a types.Autoscaler) bool {
		return a.Deployment == "" && a.Instances == 3 && a.Recommended == 1
	})
	s.Must("DELETE", "/v2/apps/web/tasks/"+s.RunningTasks(t, "/web", 3)[0].ID+"?scale=true", nil)
	s.RunningTasks(t, "/web", 2)
	leader.Stop()
	awaitAutoscaler("the new leader keeps the pause", func(a types.Autoscaler) bool {
		return a.PausedUntil != 0 && a.Instances == 2 && a.Recommended == 1 && a.LastDecision == nil
	})
}
