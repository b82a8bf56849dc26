package kubernetes

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// metricsResolution is the shortest interval at which metrics-server can query the kubelets.
const metricsResolution = 10 * time.Second

// startMetricsServer runs metrics-server outside the cluster and registers it as the metrics API until the test finishes.
func startMetricsServer(t *testing.T) {
	t.Helper()
	dir, config, port := t.TempDir(), os.Getenv("KUBECONFIG"), harness.NewPorts(t).Next(t)
	harness.StartBinary(t, "metrics-server", nil, "--kubeconfig", config, "--authentication-kubeconfig", config,
		"--authorization-kubeconfig", config, "--bind-address", "127.0.0.1", "--secure-port", strconv.Itoa(port),
		"--cert-dir", dir, "--kubelet-insecure-tls", "--kubelet-preferred-address-types", "InternalIP",
		"--metric-resolution", metricsResolution.String(), "--kubelet-request-timeout", "8s")
	registration := writeFile(t, dir, "metrics.yaml", fmt.Sprintf(`
apiVersion: v1
kind: Service
metadata: {name: metrics-server, namespace: kube-system}
spec: {type: ExternalName, externalName: 127.0.0.1}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.metrics.k8s.io}
spec:
  service: {name: metrics-server, namespace: kube-system, port: %d}
  group: metrics.k8s.io
  version: v1beta1
  insecureSkipTLSVerify: true
  groupPriorityMinimum: 100
  versionPriority: 100
`, port))
	kubectl(t, "apply", "-f", registration)
	t.Cleanup(func() { kubectl(t, "delete", "-f", registration) })
	kubectl(t, "wait", "--for=condition=Available", "--timeout=3m", "apiservice/v1beta1.metrics.k8s.io")
}

// With a real metrics-server, a task that uses one core and 200 MiB is reported within 20%.
func TestLongUsageFromMetricsServer(t *testing.T) {
	needLong(t)
	s := dev(t, "--usage_interval", "1s")
	harness.RequireProgram(t, "metrics-server")
	startMetricsServer(t)
	harness.CheckUsage(t, s, nil, metricsResolution)
}
