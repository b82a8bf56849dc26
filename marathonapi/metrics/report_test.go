package metrics

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"stadion/core/badreplies"
)

func TestReportAnnouncesEachOutageOnce(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	statuses := make(chan int, 6)
	for _, status := range []int{500, 501, 200, 502, 503, 200} {
		statuses <- status
	}
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case status := <-statuses:
			w.WriteHeader(status)
		default:
			cancel()
		}
	}))
	defer target.Close()
	var remaining []int
	New("").Report(ctx, Target{APIURL: target.URL, Interval: time.Millisecond}, func(error) {
		remaining = append(remaining, len(statuses))
	})
	if want := []int{5, 2}; !slices.Equal(remaining, want) {
		t.Errorf("Report called onFailure with %v responses remaining, want %v", remaining, want)
	}
}

func TestDatadogSurvivesBadReplies(t *testing.T) {
	badreplies.Play(t, badreplies.Client{
		Healthy:     http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		IgnoresBody: true,
		Start: func(_ *testing.T, url string) badreplies.Attempt {
			r := New("")
			return func(ctx context.Context) error { return r.sendAPI(ctx, Target{APIURL: url}) }
		},
	})
}
