package migration

import (
	"net/http"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// A server with the flags of an old Marathon has its metrics, but not its secrets plugin.
func TestSettingsOfAnOldMarathon(t *testing.T) {
	t.Parallel()
	c := (&cluster{T: t}).start()
	api := harness.NewAPI(t, harness.Start(t, c.serverArgs(c.ports.Next(t), "--initial_compat_version", "1.6",
		"--enable_features", "secrets,maintenance_mode", "--gpu_scheduling_behavior", "undefined")...).Ready())
	api.Must(http.MethodPost, "/v2/apps", sleeper("/locked", 1,
		object{"env": object{"PASSWORD": object{"secret": "db"}}, "secrets": object{"db": object{"source": "db"}}}))
	api.Must(http.MethodPost, "/v2/apps", sleeper("/plain", 1, nil))
	c.processes(1)
	tasks := string(api.Must(http.MethodGet, "/v2/tasks", nil).Body)
	if strings.Contains(tasks, "locked") {
		t.Errorf("a task has started without its secret: %s", tasks)
	}
	c.expectPhrases(string(api.Must(http.MethodGet, "/v2/apps/locked/explain", nil).Body), "--secrets_dir")

	var metrics struct {
		Gauges map[string]struct{ Value, Max float64 }
	}
	api.Get("/metrics", &metrics)
	apps := metrics.Gauges["service.mesosphere.marathon.app.count"]
	if apps.Value != 2 || apps.Max != 2 {
		t.Errorf("the old gauge of apps is %+v, want 2", apps)
	}
}
