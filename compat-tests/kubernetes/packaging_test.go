package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	chart = "../../cmd/stadion/packaging/chart"
	// onlyRoles holds the values with which the chart grants servers outside the cluster access to an existing namespace.
	onlyRoles = "replicas=0,gateway.enabled=false,apps.createNamespace=false"
)

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "", "kubectl", args...)
}

var run = harness.Run

// K-14: a server with only the permissions that the chart grants can run an app with all its related objects, and can delete
// them again.
func TestLeastPrivilege(t *testing.T) {
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-e2e E2E=kubernetes")
	}
	// The tests of the driver share this cluster and may have created the namespace.
	runKubectl(t, `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "marathon"}}`, "apply -f -")
	run(t, "", "helm", "install", "stadion", chart, "-n", "stadion", "--create-namespace", "--set", onlyRoles)
	t.Cleanup(func() {
		run(t, "", "helm", "uninstall", "stadion", "-n", "stadion")
		phase := kubectl(t, "get", "namespace", "marathon", "-o", "jsonpath={.status.phase}")
		if phase != "Active" {
			t.Errorf("after the uninstallation, the namespace of the apps is %s, want Active", phase)
		}
		kubectl(t, "delete", "namespace", "marathon", "stadion", "stadion-waiting", "--wait=false")
	})
	config := filepath.Join(t.TempDir(), "kubeconfig")
	cluster := kubectl(t, "config", "view", "--raw", "--minify", "-o", "jsonpath={.clusters[0].cluster.server}")
	authority := kubectl(t, "config", "view", "--raw", "--minify", "-o",
		"jsonpath={.clusters[0].cluster.certificate-authority}")
	for _, args := range [][]string{{"set-cluster", "c", "--server", cluster, "--certificate-authority", authority},
		{"set-credentials", "u", "--token", kubectl(t, "create", "token", "stadion", "-n", "stadion")},
		{"set-context", "c", "--cluster", "c", "--user", "u"}, {"use-context", "c"}} {
		kubectl(t, append([]string{"config", "--kubeconfig", config}, args...)...)
	}
	// The release's namespace has no Pod Security level, so a pod there could be privileged.
	if allowed := kubectl(t, "--kubeconfig", config, "auth", "can-i", "--list", "-n", "stadion"); regexp.MustCompile(
		`(?m)^pods .*create`).MatchString(allowed) {
		t.Errorf("kubectl auth can-i --list = %s, want no permission to create pods", allowed)
	}
	// The server can pass on a secret, but it cannot get or list Secrets.
	secrets := harness.NewSecretStore(t)
	if allowed := kubectl(t, "--kubeconfig", config, "auth", "can-i", "--list", "-n", "marathon"); !regexp.MustCompile(
		`(?m)^secrets .*\[create patch delete\]$`).MatchString(allowed) {
		t.Errorf("kubectl auth can-i --list = %s, want only create, patch and delete on secrets", allowed)
	}
	s := harness.Dev(t, append(secrets.Flags(), "--kubeconfig", config, "--kubernetes_default_image", "busybox",
		"--default_engine", "kubernetes", "--kubernetes_waiting_namespace", "stadion-waiting", "--agent_hostname", nodeAddress,
		"--usage_interval", "1s")...)
	checkMesosEndpoint(t, s)
	secrets.Put("key")
	s.Must("POST", "/v2/apps", object{"id": "/web", "cmd": "exec sleep 1000", "cpus": 0.01, "mem": 16, "instances": 2,
		"secrets": object{"key": object{"source": "file:key"}}, "env": object{"KEY": object{"secret": "key"}}}, 201)
	found := func() string {
		return kubectl(t, "get", "pods,podtemplates,services,poddisruptionbudgets,secrets", "-n", "marathon", "-o",
			"jsonpath={range .items[*]}{.kind}{.status.phase} {end}")
	}
	for _, want := range []string{"PodRunning PodRunning PodTemplate Service PodDisruptionBudget Secret", ""} {
		harness.Await(t, 3*time.Minute, fmt.Sprintf("there is %q", want), func() (bool, string) {
			now := found()
			return strings.TrimSpace(now) == want, now
		})
		if want != "" {
			// The Role allows the request for metrics, which fails only because metrics-server is not installed.
			s.AwaitUnknownUsage(t, "/web", "install metrics-server")
			s.Must("DELETE", "/v2/apps/web", nil, 200)
		}
	}
	// K-17: instances that fit on no node have placeholder pods for the autoscaler while they wait.
	s.Must("POST", "/v2/apps", object{"id": "/huge", "cmd": "true", "cpus": 5000, "mem": 16, "instances": 3,
		"constraints": []any{[]any{"@zone", "IS", "b"}}}, 201)
	waiting := func() string {
		return kubectl(t, "get", "pods", "-n", "stadion-waiting", "-l", "stadion.io/waiting", "-o",
			"jsonpath={range .items[*]}"+
				"{.spec.containers[0].resources.requests.cpu} {.spec.affinity..matchExpressions[0].values[0]} "+
				"{.status.conditions[0].reason},{end}")
	}
	for _, want := range []string{strings.Repeat("5k b Unschedulable,", 3), ""} {
		harness.Await(t, 2*time.Minute, fmt.Sprintf("pods stand for what waits: %q", want), func() (bool, string) {
			now := waiting()
			return now == want, now
		})
		if want != "" {
			s.Must("DELETE", "/v2/apps/huge?force=true", nil, 200)
		}
	}
	if log := s.Stderr(); strings.Contains(log, "forbidden") {
		t.Errorf("the server lacks a Kubernetes permission: %s", log)
	}
}

// checkMesosEndpoint checks T-64: the server creates and deletes the EndpointSlice of a Mesos task. It then deletes the
// task's app.
func checkMesosEndpoint(t *testing.T, s *harness.Server) {
	t.Helper()
	for _, step := range []struct {
		instances int
		want      string
	}{{1, nodeAddress}, {0, ""}} {
		s.Must("PUT", "/v2/apps/legacy?force=true", object{"cmd": "exec sleep 1000", "cpus": 0.01, "mem": 16,
			"instances": step.instances, "labels": object{"STADION_ENGINE": "mesos"}}, 200, 201)
		harness.Await(t, 2*time.Minute, fmt.Sprintf("the endpoints of /legacy are %q", step.want), func() (bool, string) {
			got := kubectl(t, "get", "endpointslices", "-n", "marathon", "-l", "kubernetes.io/service-name=legacy", "-o",
				"jsonpath={.items[*].endpoints[*].addresses[*]}")
			return got == step.want, got
		})
	}
	s.Must("DELETE", "/v2/apps/legacy?force=true", nil, 200)
}
