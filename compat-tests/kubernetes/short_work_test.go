package kubernetes

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/types"
)

// A node label dedicates the node to runs, and changing the label takes effect without a restart.
func TestDedicatedNodes_Slow(t *testing.T) {
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-long LONG=slow-kubernetes")
	}
	namespace := fmt.Sprintf("dedicated-%d", time.Now().UnixNano())
	kubectl(t, "create", "namespace", namespace)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", namespace, "--wait=false") })
	dev := harness.Dev(t, "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", namespace,
		"--kubernetes_default_image", "busybox", "--short_work_agents", "example.com/pool:batch")
	s := &server{t: t, API: dev.API, namespace: namespace, deployed: make(map[string]object)}

	s.Must("POST", "/v1/jobs", object{"id": "report", "run": object{"cpus": 0.01, "mem": 32, "disk": 0, "cmd": "true"}})
	s.Must("POST", "/v1/jobs/report/runs", nil)
	s.awaitRun("metronome/report", "waits for a dedicated node", func(r types.Run) bool {
		return strings.Contains(r.WaitsFor, "it is not dedicated to jobs")
	})
	kubectl(t, "label", "nodes", "--all", "example.com/pool=batch")
	t.Cleanup(func() { kubectl(t, "label", "nodes", "--all", "example.com/pool-") })
	s.awaitRun("metronome/report", "succeeds", func(r types.Run) bool { return r.State == core.StateSucceeded })

	s.deploy("/web", object{"instances": 1, "cmd": "trap exit TERM; sleep 1000 & wait"})
	harness.Await(t, quietLimit, "/web avoids the dedicated node", func() (bool, string) {
		body := string(s.Must("GET", "/v2/apps/web/explain", nil).Body)
		return strings.Contains(body, "it is dedicated to jobs"), body
	})
	kubectl(t, "label", "nodes", "--all", "--overwrite", "example.com/pool=services")
	s.awaitDesiredState()
}
