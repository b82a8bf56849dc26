package kubernetes

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"stadion/core"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

// measureWithResponse calls Usage on a driver whose metrics API returns a fixed response.
func measureWithResponse(t *testing.T, status int, body string, instances ...*core.Instance) (report inspect.UsageReport) {
	t.Helper()
	d := New(*testConfig(), nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if want := "/apis/metrics.k8s.io/v1beta1/namespaces/" + d.cfg.Namespace + "/pods"; r.URL.Path != want {
			t.Errorf("Usage() requested %s, want %s", r.URL.Path, want)
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	defer server.Close()
	d.api = mustClientset(&rest.Config{Host: server.URL})
	d.online.Store(true)
	d.Usage(t.Context(), instances, func(r inspect.UsageReport) { report = r })
	return report
}

// A pod reports the total of its containers, and a pod without metrics is not reported as zero.
func TestUsageAddsUpContainers(t *testing.T) {
	instance := func(id string) *core.Instance {
		return &core.Instance{ID: core.InstanceID(id), Tasks: []core.Task{{ID: core.TaskID(id)}}}
	}
	report := measureWithResponse(t, http.StatusOK, fmt.Sprintf(`{"items": [
		{"metadata": {"name": %q}, "timestamp": "2999-01-01T00:00:00Z", "window": "12s", "containers": [
			{"name": "a", "usage": {"cpu": "250000000n", "memory": "1024Ki"}}, {"name": "b", "usage": {"cpu": "1", "memory": "2Mi"}}]},
		{"metadata": {"name": %q}, "timestamp": "2026-01-01T00:00:00Z", "window": "12s", "containers": []}]}`,
		translate.PodName("measured"), translate.PodName("empty")), instance("measured"), instance("empty"), instance("absent"))
	got := report.Usage["measured"]
	if len(report.Usage) != 1 || math.Abs(got.CPUs-1.25) > 1e-9 || got.MemoryBytes != 3<<20 || got.At.After(time.Now()) {
		t.Errorf("Usage() = %+v, want only one instance, with 1.25 cores, 3 MiB and a time that is not in the future", report)
	}
}

// The reason for unknown usage names the remedy.
func TestUsageErrorsNameTheRemedy(t *testing.T) {
	for status, want := range map[int]string{http.StatusNotFound: "install metrics-server", http.StatusForbidden: "Role",
		http.StatusServiceUnavailable: "metrics-server is running", http.StatusOK: "decode"} {
		if err := measureWithResponse(t, status, "error").Err; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("status %d: Usage() reported the error %v, want one that contains %q", status, err, want)
		}
	}
}
