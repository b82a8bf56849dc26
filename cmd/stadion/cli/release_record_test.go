package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"stadion/core"
)

func TestInterruptedRenameIsAConflict(t *testing.T) {
	rejection := &core.Error{Kind: core.Conflict, Message: "The change would interrupt a release that replaces apps with new ones."}
	if code := fromAPIError(rejection).Code; code != exitConflict {
		t.Errorf("exit code = %d, want %d", code, exitConflict)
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
