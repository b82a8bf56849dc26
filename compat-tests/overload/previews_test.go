package overload

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var previews = flag.Int("overload.previews", 150, "number of simultaneous previews")

const (
	previewedApps = 450
	visitedApps   = 6
	// promptLimit is the time in which another client's request must succeed during the previews.
	promptLimit = 2 * time.Second
)

// TestPreviewFlood_Slow lets one team repeat expensive previews on a leader with one core. The instances of another team must stay
// healthy and serve their visitors, and its reads and writes must stay prompt, even if the server cannot tell the teams apart.
func TestPreviewFlood_Slow(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1")
	t.Run("two users", func(t *testing.T) { testPreviewFlood(t, true) })
	t.Run("no authentication", func(t *testing.T) { testPreviewFlood(t, false) })
}

func testPreviewFlood(t *testing.T, hasUsers bool) {
	options := harness.ClusterOptions{MesosFlags: []string{"--simulated", "--agents", "100", "--agent_hostname", "127.0.0.1",
		"--resources", "cpus:32;mem:64000;disk:10000;ports:[1024-65535]"}}
	if hasUsers {
		users := filepath.Join(t.TempDir(), "users")
		if err := os.WriteFile(users, fmt.Appendf(nil, "alice:%[1]s\nbob:%[1]s\n", passwordHash), 0o600); err != nil {
			t.Fatal(err)
		}
		options.ServerFlags = []string{"--http_credentials_file", users}
	}
	cluster := harness.StartCluster(t, options)
	c := &teams{T: t, server: cluster.Nodes[0].Process()}
	c.url = c.server.Ready()
	gateway := cluster.StartGateway(t, "--auth_credentials", "bob:pw")
	c.deployPreviewedAndVisitedApps()
	harness.Await(t, patience, "the gateway serves all apps", func() (bool, string) {
		err := visitApps(t.Context(), gateway.URL)
		return err == nil, fmt.Sprint(err)
	})

	events := harness.NewAPI(t, c.url).OpenEvents("?event_type=failed_health_check_event", map[string]string{
		"Authorization": "Basic Ym9iOnB3", // bob:pw
	})
	flood, stop := context.WithTimeout(t.Context(), *duration)
	defer stop()

	var clients sync.WaitGroup
	for range *previews {
		clients.Go(func() {
			for flood.Err() == nil {
				c.send(flood, "alice", "POST /v2/changes?dryRun=true&embed=plan", io.Discard, `{"verb":"restart","ids":["/shop"]}`)
			}
		})
	}
	repeat := func(name string, do func(n int) error) { clients.Go(func() { expectPrompt(flood, t, name, do) }) }
	request := func(request string, body ...string) error {
		if status := c.send(t.Context(), "bob", request, io.Discard, body...); status != http.StatusOK {
			return fmt.Errorf("status %d", status)
		}
		return nil
	}
	repeat("visits", func(int) error { return visitApps(t.Context(), gateway.URL) })
	repeat("reads", func(int) error { return request("GET /v2/apps?embed=apps.tasks") })
	repeat("writes", func(n int) error {
		return request("PUT /v2/apps/team/poke?force=true", fmt.Sprintf(`{"labels":{"n":"%d"}}`, n))
	})
	clients.Wait()

	// The clients have left, so a new preview must not wait behind theirs.
	start := time.Now()
	c.must("alice", "POST /v2/changes?dryRun=true&embed=plan", `{"verb":"restart","ids":["/shop"]}`)
	if took := time.Since(start); took > 5*promptLimit {
		t.Errorf("a preview after the flood took %v", took)
	}
	if failed := len(events.Events); failed > 0 {
		t.Errorf("%d health checks have failed, although all apps respond", failed)
	}
}

// deployPreviewedAndVisitedApps deploys the apps of both teams. The test serves the ports of the visited apps' simulated tasks.
func (c *teams) deployPreviewedAndVisitedApps() {
	const fields = `"cmd":"sleep 100000","cpus":0.01,"mem":1`
	apps := []string{`{"id":"/team/poke","instances":0,` + fields + `}`}
	for n := range previewedApps {
		apps = append(apps, fmt.Sprintf(`{"id":"/shop/service-%d","instances":2,"portDefinitions":[],%s}`, n, fields))
	}

	for n := range visitedApps {
		task := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		c.Cleanup(task.Close)
		apps = append(apps, fmt.Sprintf(`{"id":"/team/web-%d",%s,"requirePorts":true,"portDefinitions":[{"port":%d}],
			"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"web-%[1]d.example"},
			"healthChecks":[{"protocol":"HTTP","path":"/","intervalSeconds":2,"timeoutSeconds":1}]}`,
			n, fields, task.Listener.Addr().(*net.TCPAddr).Port))
	}

	c.must("bob", "PUT /v2/apps", "["+strings.Join(apps, ",")+"]")
	harness.Await(c, patience, "the apps are deployed", func() (bool, string) {
		deployments := strings.TrimSpace(string(c.must("bob", "GET /v2/deployments")))
		return deployments == "[]", fmt.Sprintf("%.300s", deployments)
	})
}

// visitApps requests each visited app through the gateway.
func visitApps(ctx context.Context, gatewayURL string) error {
	for n := range visitedApps {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, gatewayURL, nil)
		if err != nil {
			return err
		}
		r.Host = "web-" + strconv.Itoa(n) + ".example"

		res, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		_ = res.Body.Close()
		if res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", r.Host, res.Status)
		}
	}
	return nil
}

// expectPrompt calls do until ctx is done. It fails the test if a call fails or exceeds promptLimit.
func expectPrompt(ctx context.Context, t *testing.T, name string, do func(n int) error) {
	var took []time.Duration
	var failures []error
	for n := 0; ctx.Err() == nil; n++ {
		start := time.Now()
		if err := do(n); err != nil {
			failures = append(failures, err)
		}
		took = append(took, time.Since(start))
		time.Sleep(10 * pace)
	}

	t.Logf("%s: %s", name, formatPercentiles(took))
	if len(failures) > 0 {
		t.Errorf("%d of %d %s failed, the first with: %v", len(failures), len(took), name, failures[0])
	}
	if len(took) == 0 || slices.Max(took) >= promptLimit {
		t.Errorf("not all %s finished within %v", name, promptLimit)
	}
}
