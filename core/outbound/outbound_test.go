package outbound

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core/badreplies"
	"stadion/core/dial"
)

// service responds to every request in the same way.
type service struct {
	status     int
	retryAfter string
	requests   int
}

func (s *service) RoundTrip(*http.Request) (*http.Response, error) {
	s.requests++
	return &http.Response{StatusCode: s.status, Header: http.Header{"Retry-After": {s.retryAfter}}, Body: http.NoBody}, nil
}

func get(transport *Transport, path string) {
	if response, err := transport.RoundTrip(httptest.NewRequest(http.MethodGet, path, nil)); err == nil {
		_ = response.Body.Close()
	}
}

func TestPauseLastsAsRequested(t *testing.T) {
	for s, want := range map[service]time.Duration{
		{status: 429, retryAfter: "30"}: 30 * time.Second, {status: 503, retryAfter: "86400"}: maxDelay,
		{status: 429, retryAfter: "Sat, 01 Jan 2000 00:01:00 GMT"}: time.Minute,
		{status: 429, retryAfter: "Fri, 01 Jan 1999 00:00:00 GMT"}: time.Second,
		{status: 429, retryAfter: "soon"}:                          time.Second,
		{status: 429}:                                              time.Second,
		{status: 200, retryAfter: "30"}:                            time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			transport, start := &Transport{Next: &s}, time.Now()
			for get(transport, "/a"); s.requests == 1; get(transport, "/b") {
				time.Sleep(time.Second)
			}
			if got := time.Since(start); got != want {
				t.Errorf("%+v: the second request was sent after %v, want %v", s, got, want)
			}
		})
	}
}

func TestPausesPerURLAreLimited(t *testing.T) {
	s := &service{status: 429, retryAfter: "300"}
	transport := &Transport{Next: s, IsPerURL: true}
	for n := range 2 * (maxPauses + 1) {
		get(transport, fmt.Sprint("/", n/2))
	}
	if s.requests != maxPauses+1 || len(transport.pauses) > maxPauses {
		t.Errorf("%d requests left %d pauses, want one request per URL and at most %d pauses", s.requests, len(transport.pauses), maxPauses)
	}
}

// Unlike HTTP/1, HTTP/2 keeps using a connection after a request has timed out. Most services speak it over TLS.
func TestHTTP2SurvivesBadReplies(t *testing.T) {
	badreplies.Play(t, badreplies.Client{
		Healthy: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) }),
		Start: func(_ *testing.T, url string) badreplies.Attempt {
			base := &http.Transport{DialContext: dial.Dialer{}.DialContext, Protocols: new(http.Protocols)}
			base.Protocols.SetUnencryptedHTTP2(true)
			client := &http.Client{Transport: &Transport{Next: base, MaxBytes: 100}, Timeout: 10 * time.Second}

			return func(context.Context) error {
				response, err := client.Get(url)
				if err != nil {
					return err
				}
				defer response.Body.Close()
				if body, _ := io.ReadAll(response.Body); string(body) != "HTTP/2.0" {
					return errors.New("unexpected response")
				}
				return nil
			}
		},
	})
}

// countingService counts how often its connections are closed.
type countingService struct {
	service
	closes int
}

func (s *countingService) CloseIdleConnections() { s.closes++ }

func TestOnlyFailuresReplaceConnections(t *testing.T) {
	for status, want := range map[int]int{200: 0, 304: 0, 502: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := &countingService{service: service{status: status}}
			transport := &Transport{Next: s}
			for range 60 {
				get(transport, "/")
				time.Sleep(time.Second)
			}
			if s.closes != want {
				t.Errorf("a minute with the status %d replaced the connections %d times, want %d", status, s.closes, want)
			}
		})
	}
}
