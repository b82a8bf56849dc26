package handlers

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// The number of pods is cached between scrapes.
func TestGaugesFollowAppsAndPods(t *testing.T) {
	r := newRigWithFeatures(t)
	expectGauges := func(apps, pods int) {
		t.Helper()
		body := r.must(http.StatusOK, "GET", "/metrics/prometheus", "").body
		for kind, count := range map[string]int{"apps": apps, "pods": pods} {
			if want := fmt.Sprintf("\nmarathon_%s_active_gauge %d\n", kind, count); !strings.Contains(body, want) {
				t.Errorf("the metrics lack %q", want)
			}
		}
	}

	r.must(http.StatusCreated, "POST", "/v2/apps", `{"id":"/web","cmd":"run"}`)
	expectGauges(1, 0)

	r.must(http.StatusCreated, "POST", "/v2/pods", oldPod)
	expectGauges(1, 1)

	r.must(http.StatusAccepted, "DELETE", "/v2/pods/g/a?force=true", "")
	expectGauges(1, 0)
}
