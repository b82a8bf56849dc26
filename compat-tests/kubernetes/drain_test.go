package kubernetes

import (
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// K-19: "kubectl cordon" moves the only instance of an app without a failed request, although the app needs longer to
// start than an evicted pod keeps serving.
func TestLongDrainOfOnlyInstance(t *testing.T) {
	needLong(t)
	s := startBothSides(t)
	dir := t.TempDir()
	script := filepath.Join(dir, "web.py")
	harness.WriteWebService(t, script)
	app := webService(dir)
	app["id"] = "/shop/web"
	app["instances"] = 1
	app["cmd"] = "sleep 15; exec python3 " + script + " $PORT0 $HOST"
	app["labels"] = object{"STADION_ENGINE": "kubernetes"}
	app["requirePorts"] = true
	app["portDefinitions"] = []object{{"port": 8088, "labels": object{"VIP_0": "/shop:80"}}}
	s.Must("POST", "/v2/apps", app, 201)
	callers := []caller{deployCaller(t, s, dir, "kubernetes", mesosTarget, vipTarget, serviceTarget),
		deployCaller(t, s, dir, "mesos", mesosTarget, vipTarget)}
	for _, c := range callers {
		c.awaitResponsesFrom(t, nodeAddress)
	}

	startSecondNode(t)
	t.Cleanup(func() { kubectl(t, "uncordon", "node1") })
	kubectl(t, "cordon", "node1")
	for _, c := range callers {
		c.awaitResponsesFrom(t, secondNodeAddress)
	}
	t.Log(kubectl(t, "drain", "node1", "--delete-emptydir-data", "--pod-selector=stadion.io/framework", "--timeout=4m"))
	for _, c := range callers {
		c.awaitResponsesFrom(t, secondNodeAddress)
		log := c.readLog(t)
		t.Logf("the caller on %s received %d responses", c.engine, strings.Count(log, " ok "))
		if at := strings.Index(log, "FAILED"); at >= 0 {
			t.Errorf("%d requests from %s failed, want 0; the first: %.200s", strings.Count(log, "FAILED"), c.engine, log[at:])
		}
	}

	// The callers must stop writing before their directory is removed.
	s.Must("DELETE", "/v2/groups/caller", nil, 200)
	harness.Await(t, moveLimit, "the callers have stopped", func() (bool, string) {
		pods := kubectl(t, "get", "pods", "-A", "-o", "name")
		return !strings.Contains(pods, "caller"), pods
	})
}
