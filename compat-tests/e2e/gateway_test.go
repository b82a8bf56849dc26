package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"stadion/compat-tests/harness"
)

// slowServer responds with its version after 100 ms. On SIGTERM it exits at once and drops its running requests.
const slowServer = `
import http.server, os, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(0.1)
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(os.environ["VERSION"].encode())
    do_POST = do_GET
    def log_message(self, *args): pass
http.server.ThreadingHTTPServer.request_queue_size = 64
http.server.ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()
`

// gatewayApp is the app /web behind the gateway of stadion dev.
type gatewayApp struct {
	*harness.Server
	t       *testing.T
	address string // of the gateway
}

// startGatewayApp deploys the version v1 and waits until the gateway serves it.
func startGatewayApp(t *testing.T) *gatewayApp {
	address := fmt.Sprintf("127.0.0.1:%d", harness.NewPorts(t).Next(t))
	a := &gatewayApp{Server: harness.Dev(t, "--gateway_http", address), t: t, address: address}
	a.deploy("v1", map[string]string{"STADION_KILL_DELAY_SECONDS": "3"})
	a.AwaitDeployments(a.t, deployLimit)
	a.awaitOnly("v1")
	return a
}

// deploy starts the deployment of a version and returns the deployment's ID.
func (a *gatewayApp) deploy(version string, labels map[string]string) string {
	response := a.Must("PUT", "/v2/apps/web", map[string]any{"cmd": `exec python3 -c "$SERVER"`, "instances": 2,
		"cpus": 0.1, "mem": 32, "env": map[string]string{"SERVER": slowServer, "VERSION": version}, "labels": labels,
		"portDefinitions": []any{map[string]any{"port": 0}},
		"healthChecks":    []any{map[string]any{"protocol": "HTTP", "intervalSeconds": 1}}}, 200, 201)
	id, _ := response.JSON().(map[string]any)["deploymentId"].(string)
	return id
}

func (a *gatewayApp) read(path string) string {
	var body json.RawMessage
	a.Get(path, &body)
	return string(body)
}

// awaitOnly waits until one version responds to ten consecutive requests.
func (a *gatewayApp) awaitOnly(version string) {
	harness.Await(a.t, deployLimit, "only "+version+" responds", func() (bool, string) {
		for range 10 {
			if got, err := a.send("GET"); got != version {
				return false, fmt.Sprint(got, err)
			}
		}
		return true, ""
	})
}

// send sends a request through the gateway and returns the version that responded.
func (a *gatewayApp) send(method string) (string, error) {
	var body io.Reader
	if method == "POST" {
		body = strings.NewReader("order")
	}
	request, err := http.NewRequest(method, "http://"+a.address, body)
	if err != nil {
		return "", err
	}
	request.Host = "web.localhost"
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d: %s", response.StatusCode, data)
	}
	return string(data), err
}

// TestUpgradeBehindGateway checks T-02: a rolling upgrade loses no request, although the app does not shut down
// gracefully.
func TestUpgradeBehindGateway(t *testing.T) {
	t.Parallel()
	a := startGatewayApp(t)
	announcements := a.OpenEvents("event_type=instance_stopping_event", nil)
	all := a.OpenEvents("", nil)
	var clients sync.WaitGroup
	var isDone atomic.Bool
	var sent atomic.Int64
	defer func() {
		isDone.Store(true)
		clients.Wait()
		t.Logf("sent %d requests", sent.Load())
	}()
	for n := range 8 {
		clients.Go(func() {
			for method := []string{"GET", "POST"}[n%2]; !isDone.Load(); sent.Add(1) {
				if _, err := a.send(method); err != nil {
					t.Errorf("%s during the upgrade: %v, want status 200", method, err)
					return
				}
			}
		})
	}
	a.deploy("v2", map[string]string{})
	announcements.Next(deployLimit, "an announcement", func(e harness.Event) bool {
		return e.Type == "instance_stopping_event"
	})
	harness.Await(t, deployLimit, "a task is marked as stopping", func() (bool, string) {
		if plain := a.read("/v2/apps?embed=apps.tasks"); strings.Contains(plain, `"stopping"`) {
			t.Fatalf("apps without embed=apps.stopping = %s, want no field stopping", plain)
		}
		list := a.read("/v2/apps?embed=apps.tasks&embed=apps.stopping")
		return strings.Contains(list, `"stopping":true`), list
	})
	all.Next(deployLimit, "the end of the upgrade", func(e harness.Event) bool {
		if e.Type == "instance_stopping_event" {
			t.Errorf("a stream without event_type received %s, want only Marathon's events", e.Type)
		}
		return e.Type == "deployment_success"
	})
	a.awaitOnly("v2")
}

// TestCanaryWeight checks T-20: the label and the endpoint set the canary's share of the traffic until it is promoted.
func TestCanaryWeight(t *testing.T) {
	t.Parallel()
	a := startGatewayApp(t)
	for label, value := range map[string]string{"STADION_CANARY_WEIGHT": "101", "STADION_KILL_DELAY_SECONDS": "301",
		"STADION_RATE_LIMIT": "NaN", "STADION_MAX_BODY": "10 MB"} {
		a.Must("PUT", "/v2/apps/web", map[string]any{"labels": map[string]string{label: value}}, 422)
	}
	path := "/v2/deployments/" + a.deploy("v2", map[string]string{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "100"})
	a.awaitOnly("v2")
	if list := a.read("/v2/deployments"); strings.Contains(list, "weights") {
		t.Errorf("deployments without embed=weight = %s, want no weights", list)
	}
	for _, body := range []map[string]any{{}, {"percent": -1}, {"percent": 101}, {"percent": 0.5}, {"percent": "5"}} {
		a.Must("POST", path+"/weight", body, 422)
	}
	zero := map[string]int{"percent": 0}
	a.Must("POST", "/v2/deployments/unknown/weight", zero, 404)
	a.Must("POST", path+"/weight", zero, 200)
	if list := a.read("/v2/deployments?embed=weight"); !strings.Contains(list, `"weights":{"/web":0}`) {
		t.Errorf("deployments with embed=weight = %s, want the weight 0 for /web", list)
	}
	a.awaitOnly("v1")
	a.Must("POST", path+"/promote", nil, 200)
	a.Must("POST", path+"/weight", zero, 409, 404) // the deployment may have finished
	a.AwaitDeployments(a.t, deployLimit)
	a.awaitOnly("v2")
}
