package marathonlb

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"stadion/core/badreplies"
)

func TestReaderSurvivesBadReplies(t *testing.T) {
	server := fakeServer{backend: "web_80", name: "a_1"}
	healthy := formatStatistics(1, server)
	withoutLastRow, _, _ := strings.Cut(healthy, "web_80,BACKEND")

	badreplies.Play(t, badreplies.Client{
		Healthy: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, healthy) }),
		Partial: withoutLastRow,
		Start: func(t *testing.T, url string) badreplies.Attempt {
			r := newRig(t, strings.TrimPrefix(url, "http://"))
			return func(ctx context.Context) error {
				r.now = r.now.Add(maxSilence)
				r.poll(ctx)
				for _, problem := range r.Problems() {
					if strings.Contains(problem, "unreadable") {
						return errors.New(problem)
					}
				}
				return nil
			}
		},
	})
}

// The parser needs many times the size of a row. A quoted line break does not end the row.
func TestWideRowIsNotRead(t *testing.T) {
	for _, field := range []string{",", "\"\n\","} {
		body := strings.NewReader(minimalHeader + strings.Repeat(field, 1<<20))
		_, err := parseStatistics(body)
		if read := body.Size() - int64(body.Len()); !errors.Is(err, errTooLarge) || read > 128<<10 {
			t.Errorf("parseStatistics(a row of %q) = %v after %d bytes, want it to stop early", field, err, read)
		}
	}
}

func TestLongStatisticsAreRejected(t *testing.T) {
	line := strings.Repeat("x", 32<<10) + strings.Repeat(",", 14) + "\n"
	body := strings.NewReader(minimalHeader + strings.Repeat(line, maxResponseBytes/len(line)+1))
	if _, err := parseStatistics(body); !errors.Is(err, errTooLarge) {
		t.Errorf("parseStatistics() = %v, want %v", err, errTooLarge)
	}
}
