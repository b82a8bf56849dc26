package placement

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// awaitBody waits until the response for a path matches a regular expression.
func (c *cluster) awaitBody(path, pattern string) {
	c.Helper()
	harness.Await(c, placeLimit, path+" matches "+pattern, func() (bool, string) {
		body := c.api.Must("GET", path, nil).Body
		return regexp.MustCompile(pattern).Match(body), string(body)
	})
}

// A backlog appears in the webhook, the event, the API, the metrics, explain and the web UI. Both files are
// reloaded, and the webhook's URL appears nowhere.
func TestCapacitySignals(t *testing.T) {
	t.Parallel()
	const secret = "Zk3yOfTheWebh00k"
	var last atomic.Pointer[types.CapacitySignal]
	webhook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signal := &types.CapacitySignal{}
		if err := json.NewDecoder(r.Body).Decode(signal); err != nil || r.URL.Path != "/"+secret+"/new" {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		last.Store(signal)
	}))
	t.Cleanup(webhook.Close)
	awaitWebhook := func(want string) {
		t.Helper()
		harness.Await(t, placeLimit, "the webhook receives "+want, func() (bool, string) {
			s := last.Load()
			return s != nil && fmt.Sprint(s.Value, " ", s.Action, " ", s.Count) == want, fmt.Sprintf("%+v", s)
		})
	}
	rulesFile := filepath.Join(t.TempDir(), "capacity.yaml")
	writeRules := func(rule, path string) {
		harness.WriteFile(t, rulesFile, fmt.Sprintf("{attribute: type, rules: {small: {%s}}, webhookUrl: '%s/%s/%s'}", rule,
			webhook.URL, secret, path))
	}
	writeRules("", "old")
	srv := harness.Dev(t, "--simulated", "--resources", "cpus:2;mem:1024;ports:[31000-31009]", "--attributes", "type:small",
		"--capacity_file", rulesFile)
	c := &cluster{t, srv.API}
	events := c.api.OpenEvents("event_type="+types.EventCapacityChanged, nil)
	c.create(sleeper("/web", 7, object{"cpus": 1}))

	c.awaitBody("/v2/capacity", "unexpected response status 404")
	c.awaitBody("/metrics/prometheus", `(?m)^marathon_stadion_capacity_problems_gauge 1`)
	writeRules("", "new")
	awaitWebhook("small up 3")
	writeRules("minIdle: -1", "new")
	c.awaitBody("/metrics/prometheus", `(?m)^marathon_stadion_files_refused_gauge 1`)

	events.Next(placeLimit, "three agents are recommended", func(e harness.Event) bool { return e.Data["count"] == 3.0 })
	c.awaitBody("/metrics/prometheus", `(?m)^marathon_stadion_capacity_missing_gauge 3`)
	c.awaitBody("/v2/apps/web/explain", `"agentsNeeded":\{"type:small":3\}`)
	c.awaitBody("/ui/apps/web", `It needs 3.{1,6}more agents with type:small`)
	c.awaitBody("/ui/agents", `Add 3`)

	writeRules("maxSize: 2", "new")
	awaitWebhook("small up 1")
	texts := map[string]string{"the log": srv.Stderr()}
	for _, path := range []string{"/v2/capacity", "/v2/info", "/config", "/metrics", "/ui/agents"} {
		texts[path] = string(c.api.Must("GET", path, nil).Body)
	}
	for place, text := range texts {
		if strings.Contains(text, secret) {
			t.Errorf("%s contains the webhook's URL, want it only in its file", place)
		}
	}
}
