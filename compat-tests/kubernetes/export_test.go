package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// K-23: the API server accepts the exported manifests unchanged, and the workloads in them run.
func TestExport(t *testing.T) {
	s := dev(t, "--default_engine", "mesos")
	s.Must("PUT", "/v2/groups", object{"id": "/shop", "apps": []any{
		object{"id": "/shop/web", "cmd": "echo ok > index.html; exec httpd -f -p $PORT0", "cpus": 0.01, "mem": 16,
			"instances":    1,
			"healthChecks": []any{object{"protocol": "HTTP", "path": "/", "portIndex": 0, "intervalSeconds": 1}}},
		object{"id": "/shop/db", "role": "shop", "cmd": "sleep 1000", "cpus": 0.01, "mem": 16, "instances": 0,
			"container": object{
				"type": "MESOS", "volumes": []any{object{"containerPath": "data", "mode": "RW",
					"persistent": object{"size": 1}}}}},
	}})
	manifests, err := exec.Command(harness.Binary(t), "export", "kubernetes", "--server", s.URL).Output()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "all.yaml")
	if err := os.WriteFile(file, manifests, 0o600); err != nil {
		t.Fatal(err)
	}
	kubectl := func(args ...string) string {
		t.Helper()
		out, err := exec.Command("kubectl", append([]string{"--namespace", "default"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("kubectl %v: %v: %s", args, err, out)
		}
		return string(out)
	}
	t.Cleanup(func() { kubectl("delete", "--wait=false", "-f", file) })
	out := kubectl("apply", "-f", file)
	for _, made := range []string{"deployment.apps/shop-web", "service/shop-web", "statefulset.apps/shop-db"} {
		if !strings.Contains(out, made+" created") {
			t.Errorf("%s is not made: %s", made, out)
		}
	}
	kubectl("rollout", "status", "deployment/shop-web", "--timeout=60s")
}
