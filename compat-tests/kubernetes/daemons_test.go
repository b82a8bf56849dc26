package kubernetes

import (
	"bytes"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// A daemon moves from two Mesos agents to the Kubernetes node, is upgraded and relaunched there, and is
// exported as a DaemonSet that runs.
func TestDaemonApp(t *testing.T) {
	s := dev(t, "--default_engine", "mesos", "--agents", "2")
	awaitTasks := func(runsOn map[string]int, replaced []string) (ids []string) {
		t.Helper()
		harness.Await(t, moveLimit, fmt.Sprint("the daemon runs on ", runsOn), func() (bool, string) {
			var e struct {
				Status, Text string
				RunsOn       map[string]int
			}
			s.Get("/v2/apps/shipper/explain", &e)
			if e.RunsOn["kubernetes"] > 1 {
				t.Fatalf("instances by engine = %v, want at most one on the only node", e.RunsOn)
			}
			if e.Status != "Running" || !maps.Equal(e.RunsOn, runsOn) {
				return false, fmt.Sprint(e)
			}
			ids = nil
			for _, task := range s.RunningTasks(t, "/shipper", runsOn["mesos"]+runsOn["kubernetes"]) {
				ids = append(ids, task.ID)
			}
			return !slices.Equal(ids, replaced), fmt.Sprint(ids)
		})
		return ids
	}
	run := func(stdin []byte, name string, args ...string) []byte {
		t.Helper()
		var stderr bytes.Buffer
		command := exec.Command(name, args...)
		command.Stdin, command.Stderr = bytes.NewReader(stdin), &stderr
		out, err := command.Output()
		if err != nil {
			t.Fatalf("%s %v: %v: %s%s", name, args, err, out, &stderr)
		}
		return out
	}
	s.Must("POST", "/v2/apps", object{"id": "/shipper", "cmd": "sleep 1000", "cpus": 0.01, "mem": 32,
		"taskKillGracePeriodSeconds": 1, "portDefinitions": []any{}, "labels": object{"STADION_DAEMON": "true"}})
	awaitTasks(map[string]int{"mesos": 2}, nil)

	onNode := map[string]int{"kubernetes": 1}
	run(nil, harness.Binary(t), "move", "/shipper", "--to", "kubernetes", "--watch", "1s", "--yes", "--anyway",
		"--server", s.URL)
	moved := awaitTasks(onNode, nil)
	s.Must("PATCH", "/v2/apps/shipper", object{"cmd": "sleep 2000"})
	upgraded := awaitTasks(onNode, moved)
	s.Must("DELETE", "/v2/apps/shipper/tasks/"+upgraded[0], nil)
	awaitTasks(onNode, upgraded)

	manifests := run(nil, harness.Binary(t), "export", "kubernetes", "--server", s.URL)
	out := run(manifests, "kubectl", "--namespace", "default", "apply", "-f", "-")
	t.Cleanup(func() { run(manifests, "kubectl", "--namespace", "default", "delete", "--wait=false", "-f", "-") })
	if !strings.Contains(string(out), "daemonset.apps/shipper created") {
		t.Fatalf("kubectl apply = %s, want a DaemonSet", out)
	}
	run(nil, "kubectl", "--namespace", "default", "rollout", "status", "daemonset/shipper", "--timeout=120s")
}
