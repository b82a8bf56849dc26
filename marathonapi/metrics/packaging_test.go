package metrics

import (
	"bufio"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The packaged dashboard and alerts must refer only to series that exist.
func TestPackagingNames(t *testing.T) {
	r := New("marathon", "kubernetes")
	there := map[string]bool{}
	for lines := bufio.NewScanner(strings.NewReader(text(t, r))); lines.Scan(); {
		if name, _, ok := strings.Cut(lines.Text(), " "); ok && !strings.HasPrefix(name, "#") {
			name, _, _ = strings.Cut(name, "{")
			there[name] = true
		}
	}
	for _, family := range r.Families() {
		there[family.Name] = true
	}

	for _, file := range []string{"grafana-dashboard.json", "chart/alerts.yaml"} {
		b, err := os.ReadFile(filepath.Join("..", "..", "cmd", "stadion", "packaging", file))
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\bmarathon_[a-zA-Z0-9_]+`).FindAllString(string(b), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metric", file)
		}
		for _, name := range names {
			if !there[name] {
				t.Errorf("%s mentions %s, which is not a known series", file, name)
			}
		}
	}
}

// TestReset checks that a reset clears distributions but keeps counts.
func TestReset(t *testing.T) {
	r := New("marathon")
	r.Time("http.requests.duration.timer.seconds", 1e9)
	r.Observe("stadion.batch.rows.histogram", 7)
	r.clearSamples()
	out := text(t, r)
	for _, line := range []string{"marathon_http_requests_duration_timer_seconds_count 1",
		"marathon_http_requests_duration_timer_seconds_max 0",
		"marathon_stadion_batch_rows_histogram_count 1", `marathon_stadion_batch_rows_histogram{quantile="0.99"} 0`} {
		if !strings.Contains(out, "\n"+line+"\n") {
			t.Errorf("%q is missing", line)
		}
	}
}

// The Mesos counter stays at 0 on a cluster that uses only Kubernetes, so the alert must not rely on it alone.
func TestNoOffersAlertCountsEveryEngine(t *testing.T) {
	rules, err := os.ReadFile(filepath.Join("..", "..", "cmd", "stadion", "packaging", "chart", "alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	_, rule, _ := strings.Cut(string(rules), "alert: StadionNoOffers")
	rule, _, _ = strings.Cut(rule, "annotations:")
	for _, engine := range []string{"mesos", "kubernetes"} {
		if want := "marathon_" + engine + "_offers_incoming_counter"; !strings.Contains(rule, want) {
			t.Errorf("rule StadionNoOffers = %s, want it to use %s", rule, want)
		}
	}
}
