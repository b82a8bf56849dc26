package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestVersionOfGroupOmitsTheAppsThatItsReleaseHasDeleted(t *testing.T) {
	const version = "2024-01-01T00:00:00.000Z"
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v2/status/apps/shop":
			fmt.Fprintf(w, `{"id": "/shop", "kind": "group", "timestamp": %q}`, version)
		case "/v2/groups/shop/versions/" + version:
			fmt.Fprint(w, `{"id": "/shop", "apps": [{"id": "/shop/kept"}, {"id": "/shop/old"}]}`)
		case "/v2/releases/" + version:
			fmt.Fprint(w, `{"deletions": [{"name": "/shop/kept", "state": "skipped"}, {"name": "/shop/old", "state": "applied"}]}`)
		default:
			http.NotFound(w, r)
		}
	})

	if text, _ := run(t, "", "show", "/shop@"+version); !strings.Contains(text, "/shop/kept") || strings.Contains(text, "/shop/old") {
		t.Errorf("output = %q, want only /shop/kept", text)
	}
}
