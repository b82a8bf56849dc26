package takeover

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/marathonapi/handlers"
	"stadion/offers/mesos"
)

func readRecording(t *testing.T, name string) *estate {
	t.Helper()
	file, err := os.Open("../../../compat-tests/recorded/takeover/" + name + ".json.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var recording estate
	text, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(text).Decode(&recording)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &recording
}

func TestRehearsalShowsHealthyAppsAndPodsAsHealthy(t *testing.T) {
	server := httptest.NewServer(readRecording(t, "1.11-processes"))
	defer server.Close()
	url := server.URL
	// The invalid ZooKeeper URL spares the test the connection timeout.
	r, err := Rehearse(t.Context(), Source{URL: url, ZooKeeper: "none"}, mesos.Config{Master: url})
	if err != nil {
		t.Fatal(err)
	}
	r.IsVerbose = true
	var out strings.Builder
	if err := r.PrintComparison(t.Context(), &out, handlers.Config{}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "GET /v2/apps: identical") || strings.Contains(got, "[].status (") {
		t.Errorf("the comparison reports a loss of health:\n%s", got)
	}
	if got := out.String(); strings.Contains(got, "lastSuccess") || strings.Contains(got, "a string in Marathon and a string") {
		t.Errorf("the comparison reports differences that mean nothing:\n%s", got)
	}
}

func TestRootOpensNoFileThatMarathonReports(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}

	marathon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"version": "1.11.24", "frameworkId": "f", "marathon_config": {"master": "file:///etc/shadow"}}`)
	}))
	defer marathon.Close()

	_, err := Rehearse(t.Context(), Source{URL: marathon.URL, ZooKeeper: "none"}, mesos.Config{})
	expectError(t, "rehearsal", err, "pass --master")
}

func TestRehearsalOfALargeClusterIsShort(t *testing.T) {
	report := &importer.Report{}
	r := &Rehearsal{snapshot: &marathonSnapshot{report: report}}
	for n := range 1000 {
		id := fmt.Sprint("/app-", n)
		report.Items = append(report.Items, importer.Item{Kind: importer.KindApp, ID: id, Outcome: importer.Kept})
		report.Warnings = append(report.Warnings, "warning about "+id)
		r.risks = errors.Join(r.risks, errors.New("problem with "+id))
	}
	output := func() string {
		var out strings.Builder
		r.PrintSummary(&out)
		r.PrintProblems(&out)
		return out.String()
	}
	got := output()
	if strings.Count(got, "\n") > 70 || !strings.Contains(got, " apps") || !strings.Contains(got, "problem with /app-0") ||
		!strings.Contains(got, "975 more; add --verbose") {
		t.Errorf("the summary is\n%s", got)
	}
	r.IsVerbose = true
	if n := strings.Count(output(), "/app-999"); n != 3 {
		t.Errorf("the verbose output names the last app %d times, want once each as an item, a warning and a problem", n)
	}
}
