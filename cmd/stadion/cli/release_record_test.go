package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"stadion/marathonapi/types"
)

func TestOnlyUnknownRouteIndicatesOlderServer(t *testing.T) {
	for message, want := range map[string]string{"URI not found": "Upgrade it", "App '/db' does not exist": "does not exist"} {
		b := newBackendOf(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprintf(w, `{"message":%q}`, message)
		}))

		c := &invocation{ctx: t.Context(), api: b.api}
		_, err := c.fetchPreview(change{request: request{method: http.MethodPost, path: types.ReleasesPath}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the response %q gives the error %v, want %q", message, err, want)
		}
	}
}

func TestOneOffCommandAvoidsHaltedVersion(t *testing.T) {
	jobs := make(chan string, 1)
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/v2/status/apps/web":
			fmt.Fprint(w, `{"id": "/web", "kind": "app", "definition": {"id": "/web", "env": {"A": "halted"}}, "halt": {},
				"stable": {"version": "v1", "timestamp": "2024-01-01T00:00:00.000Z"}}`)
		case path == "/v2/apps/web":
			fmt.Fprint(w, `{"app": {"id": "/web"}}`)
		case strings.HasPrefix(path, "/v2/apps/web/versions/2024"):
			fmt.Fprint(w, `{"id": "/web", "env": {"A": "released"}}`)
		case r.Method == http.MethodPost:
			body, _ := io.ReadAll(r.Body)
			jobs <- string(body)
			w.WriteHeader(http.StatusForbidden)
		default:
			http.NotFound(w, r)
		}
	})

	text, _ := run(t, "", "run", "--from", "/web", "--", "true")
	if len(jobs) == 0 || !strings.Contains(<-jobs, "released") || !strings.Contains(text, "stable version v1") {
		t.Errorf("run --from printed %q, want a job with the stable version and a note", text)
	}
}

func TestPromotionReportsMembersOfRerunOnce(t *testing.T) {
	var records []types.ReleaseRecord
	for range 2 {
		records = append(records, types.ReleaseRecord{Deletions: []types.ReleaseMember{{Name: "/shop/old", State: types.MemberPending}}})
	}

	var log strings.Builder
	c := &invocation{log: &stream{Writer: &log}}
	if err := c.reportPromotedReleases(records, &waitOptions{}, nil); err != nil || strings.Count(log.String(), "/shop/old") != 1 {
		t.Errorf("got the error %v and the output %q, want one line", err, log.String())
	}
}
