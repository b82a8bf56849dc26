package kubernetes

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// K-34, K-35: translated parameters take effect in a real pod. A published port from 30000 up is used as soon as no Service
// has it as a node port.
func TestPublishedPortWaitsForNodePort_Slow(t *testing.T) {
	s := dev(t)
	kubectl(t, "create", "service", "nodeport", "holder", "--tcp=80", "--node-port=31555")
	t.Cleanup(func() { kubectl(t, "delete", "service", "holder", "--ignore-not-found") })
	var parameters []object
	for key, value := range map[string]string{"publish": "31555:8080", "hostname": "web.weave.local", "user": "nobody",
		"ulimit": "nofile=1024", "pid": "host", "init": "true", "memory": "64m", "tmpfs": "/www:size=1m"} {
		parameters = append(parameters, object{"key": key, "value": value})
	}
	app := object{"id": "/web", "cpus": 0.01, "mem": 32, "networks": []object{{"mode": "container/bridge"}},
		"cmd":       "echo $(hostname) $(id -u) >/www/index.html; exec httpd -f -p 8080 -h /www",
		"container": object{"type": "DOCKER", "docker": object{"image": "busybox", "parameters": parameters}}}
	const reason = "node port of the Service default/holder"
	if got := string(s.Must("POST", "/v2/apps?dryRun=true", app).Body); !strings.Contains(got, reason) {
		t.Errorf("the dry run returned %s, want the reason %q", got, reason)
	}
	s.Must("POST", "/v2/apps", app, 201)
	harness.Await(t, quietLimit, "the app waits for its port", func() (bool, string) {
		body := string(s.Must("GET", "/v2/apps/web/explain", nil).Body)
		return strings.Contains(body, `{"reason":"InsufficientPorts","declined":1`), body
	})
	kubectl(t, "delete", "service", "holder")
	harness.Await(t, quietLimit, "the app responds on the published port", func() (bool, string) {
		client := http.Client{Timeout: 5 * time.Second}
		response, err := client.Get("http://10.89.0.1:31555/")
		if err != nil {
			return false, err.Error()
		}
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		return string(body) == "web 65534\n", fmt.Sprint(string(body), err)
	})
}
