package cli

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestForEachLineSplitsOnlyAboveTheLimit(t *testing.T) {
	var lengths []int
	text := strings.Repeat("x", maxLineBytes-1) + "\n" + strings.Repeat("y", maxLineBytes+5) + "\r\n\nlast"
	err := forEachLine(strings.NewReader(text), func(line []byte) error {
		lengths = append(lengths, len(line))
		return nil
	})
	if want := []int{maxLineBytes - 1, maxLineBytes, 5, 0, 4}; err != nil || !slices.Equal(lengths, want) {
		t.Errorf("forEachLine() = %v with line lengths %v, want nil and %v", err, lengths, want)
	}
}

func TestSinceSelectsAllLinesOfThePeriod(t *testing.T) {
	var query url.Values
	startFakeServer(t, `{"now": "2026-01-31T12:10:00.000Z"}`, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/logs"):
			query = r.URL.Query()
		case strings.HasSuffix(r.URL.Path, "/instances"):
			fmt.Fprint(w, `{"rows": [{"id": "i", "host": "a", "tasks": ["t"]}]}`)
		case r.URL.Path == "/v2/jobs":
			fmt.Fprint(w, `{}`)
		case r.URL.Path == "/v2/status/apps/web":
			fmt.Fprint(w, webStatus)
		default:
			http.NotFound(w, r)
		}
	})

	expectOutput(t, "", "logs /web --since 2026-01-31T13:00:00+01:00", 0, "no lines in that period")
	if query.Get("since") != "2026-01-31T12:00:00.000Z" || query.Has("tail") {
		t.Errorf("query = %v, want the time in UTC and no limit of lines", query)
	}

	expectOutput(t, "", "logs /web --since 10m --tail 5", 0, "no lines in that period")
	if !strings.HasPrefix(query.Get("since"), "2026-01-31T12:00:") || query.Get("tail") != "5" {
		t.Errorf("query = %v, want 5 lines of the last 10 minutes on the server's clock", query)
	}

	expectOutput(t, "", "logs /web --since 10", exitUsage, "must be a duration such as")
}
