package takeover

import (
	"compress/gzip"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"stadion/marathonapi"
)

// serveRecording starts a Marathon that gives the responses of a recording, and returns its URL.
func serveRecording(t *testing.T, name string) string {
	t.Helper()
	file, err := os.Open("../../../compat-tests/recorded/takeover/" + name + ".json.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var recording struct{ Answers map[string]json.RawMessage }
	text, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(text).Decode(&recording)
	}
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, ok := recording.Answers[r.URL.Path]; ok {
			_, _ = w.Write(body)
		} else {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestRehearsalShowsHealthyAppsAndPodsAsHealthy(t *testing.T) {
	url := serveRecording(t, "1.11-processes")
	// The invalid ZooKeeper URL spares the test the connection timeout.
	r, err := Rehearse(t.Context(), Source{URL: url, MesosURL: url, ZooKeeper: "none"}, "")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := r.PrintComparison(t.Context(), &out, marathonapi.Config{}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "GET /v2/apps: identical") || strings.Contains(got, "DEGRADED") {
		t.Errorf("the comparison reports a loss of health:\n%s", got)
	}
}
