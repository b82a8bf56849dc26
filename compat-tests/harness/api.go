package harness

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"stadion/marathonapi/client"
)

const (
	requestTimeout  = time.Minute
	pollInterval    = 25 * time.Millisecond  // polling interval
	maxPollInterval = 500 * time.Millisecond // longest pause after an expensive poll
)

// API is a test client for one server.
type API struct {
	URL    string
	t      testing.TB
	client *client.Client
}

// NewAPI returns a client for the server at url. The client does not follow redirects.
func NewAPI(t testing.TB, url string) *API {
	t.Helper()
	c, err := client.New([]string{url}, client.Options{HTTP: &http.Client{Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}})
	if err != nil {
		t.Fatal(err)
	}
	return &API{URL: url, t: t, client: c}
}

// Response is an HTTP response of any status, with its complete body.
type Response client.Response

// JSON returns the decoded body, or nil if the body is not valid JSON.
func (a Response) JSON() any {
	var v any
	if json.Unmarshal(a.Body, &v) != nil {
		return nil
	}
	return v
}

// Try sends a request and returns the response or the transport error. A string or byte slice body is sent unchanged, a
// nil body is omitted, and any other body is encoded as JSON.
func (a *API) Try(method, path string, body any) (Response, error) {
	res, err := a.client.Send(context.Background(), method, path, body)
	if err != nil {
		return Response{}, err
	}
	return Response(*res), nil
}

// Do is like Try, but fails the test if there is no response. It skips the test if the request injects a fault that
// only the Mesos emulator supports.
func (a *API) Do(method, path string, body any) Response {
	a.t.Helper()
	res, err := a.Try(method, path, body)
	if err != nil {
		a.t.Fatalf("%s %s: %v", method, path, err)
	}
	if res.Header.Get(emulatorOnlyHeader) != "" {
		a.t.Skipf("needs the Mesos emulator: %s", path)
	}
	return res
}

// Must is like Do, but also fails the test unless the status is in want. If want is empty, any 2xx status is accepted.
func (a *API) Must(method, path string, body any, want ...int) Response {
	a.t.Helper()
	res := a.Do(method, path, body)
	ok := len(want) == 0 && res.Status/100 == 2
	for _, w := range want {
		ok = ok || res.Status == w
	}
	if !ok {
		a.t.Fatalf("%s %s: status %d, want %v: %s", method, path, res.Status, want, res.Body)
	}
	return res
}

// Get sends a GET request and decodes the response into out. Any status other than 200 fails the test.
func (a *API) Get(path string, out any) {
	a.t.Helper()
	res := a.Must(http.MethodGet, path, nil, http.StatusOK)
	if err := json.Unmarshal(res.Body, out); err != nil {
		a.t.Fatalf("GET %s: %v in %s", path, err, res.Body)
	}
}

// Await polls done until it returns true. If timeout elapses first, Await fails the test and prints the state that done
// reported last.
func Await(t testing.TB, timeout time.Duration, description string, done func() (ok bool, seen string)) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for {
		began := time.Now()
		ok, seen := done()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: timed out after %s; last seen: %s", description, timeout, seen)
		}

		// An expensive poll, such as one that starts a process, must leave CPU time for the work that it waits for.
		time.Sleep(min(max(time.Since(began), pollInterval), maxPollInterval))
	}
}
