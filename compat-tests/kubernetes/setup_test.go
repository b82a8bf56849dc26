package kubernetes

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// A dry run has the same checks as a real one, and leaves the machine of the test alone.
func TestSetupRejectsAnUnusableCluster(t *testing.T) {
	s := startServer(t)
	s.Must("POST", "/v2/apps", object{"id": "/web", "cmd": "sleep 1000", "cpus": 0.01, "mem": 32})
	harness.Await(t, quietLimit, "the app has a pod", func() (bool, string) {
		pods, err := exec.Command("kubectl", "get", "pods", "-n", s.namespace, "-o", "name").Output()
		return err == nil && len(pods) > 0, string(pods)
	})
	valid := os.Getenv("KUBECONFIG")
	contents, err := os.ReadFile(valid)
	if err != nil {
		t.Fatal(err)
	}
	wrongToken := writeFile(t, t.TempDir(), "kubeconfig", strings.Replace(string(contents), "token: admin", "token: wrong", 1))
	const credential = `{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "admin"}}`
	plugin := writeFile(t, t.TempDir(), "kubeconfig", strings.Replace(string(contents), "token: admin",
		"exec: {apiVersion: client.authentication.k8s.io/v1, interactiveMode: IfAvailable, command: echo, args: ['"+credential+"']}", 1))
	// The dry run may fail after the check of Kubernetes, because the test cluster's etcd occupies a port that setup needs.
	preview, _ := exec.Command(harness.Binary(t), "setup", "--dry-run", "--hostname", "127.0.0.1", "--kubeconfig", plugin,
		"--kubernetes_namespace", "unused").CombinedOutput()
	if !strings.Contains(string(preview), "/echo on every server") {
		t.Errorf("setup does not name the exec plugin:\n%s", preview)
	}
	const occupied = "has pods of another Stadion cluster"
	for kubeconfig, want := range map[string]string{valid: occupied, plugin: occupied, wrongToken: "Unauthorized"} {
		output, err := exec.Command(harness.Binary(t), "setup", "--dry-run", "--hostname", "127.0.0.1", "--kubeconfig", kubeconfig,
			"--kubernetes_namespace", s.namespace).CombinedOutput()
		if err == nil || !strings.Contains(string(output), want) {
			t.Errorf("setup returned %v, want a failure with %q:\n%s", err, want, output)
		}
	}
}
