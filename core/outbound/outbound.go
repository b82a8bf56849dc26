// Package outbound holds the HTTP transport for outside services. It limits the size of responses, respects the header Retry-After,
// and follows a service to a new address.
package outbound

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	"stadion/core/ctxtime"
)

const (
	// maxDelay limits a pause, so that one wrong header cannot disable a client for long.
	maxDelay = 5 * time.Minute
	// maxPauses limits the pauses that one Transport remembers.
	maxPauses = 1000
	// reconnectInterval is the minimum time between two replacements of the connections, so that failures cause few handshakes.
	reconnectInterval = 30 * time.Second
)

// PauseError is the result of a request that started a pause, or that was attempted during one.
type PauseError struct {
	Status  int           // of the response that started the pause
	Delay   time.Duration // remaining time of the pause
	WasSent bool          // false if the pause had started earlier
}

// Error omits the delay, so that a problem that quotes the error stays the same during the pause.
func (e *PauseError) Error() string {
	return fmt.Sprintf("the service has responded with %d %s and requested a pause", e.Status, http.StatusText(e.Status))
}

// Transport wraps the transport of a client. It never repeats a request, and it is safe for concurrent use.
//
// A response with the status 429 or 503 and a Retry-After header starts a pause. That request and the following ones fail with a
// *PauseError, and no request is sent until the pause is over.
type Transport struct {
	Next http.RoundTripper
	// MaxBytes limits the body of a response. With 0, there is no limit.
	MaxBytes int64
	// IsPerURL restricts a pause to the URL that has requested it. Otherwise, it applies to all requests.
	IsPerURL bool
	// AwaitsPauses makes a request wait for the end of a pause instead of failing. It is for a library that retries by itself.
	AwaitsPauses bool
	// IgnoresPauses passes on a response that requests a pause, for a client that shows it to a user.
	IgnoresPauses bool

	mu            sync.Mutex
	pauses        map[string]pause // by URL, or under the empty string
	hasFailed     bool             // a request has failed since reconnectedAt
	reconnectedAt time.Time
}

type pause struct {
	status int
	end    time.Time
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	key := ""
	if t.IsPerURL {
		key = request.URL.String()
	}
	if err := t.checkPause(request.Context(), key); err != nil {
		if request.Body != nil {
			_ = request.Body.Close()
		}
		return nil, err
	}

	response, err := t.send(request)
	if err != nil {
		return nil, err
	}
	if delay := requestedDelay(response); delay > 0 && !t.IgnoresPauses {
		_ = response.Body.Close()
		t.remember(key, pause{response.StatusCode, time.Now().Add(delay)})
		return nil, &PauseError{Status: response.StatusCode, Delay: delay, WasSent: true}
	}

	if t.MaxBytes > 0 {
		response.Body = http.MaxBytesReader(nil, response.Body, t.MaxBytes)
	}
	return response, nil
}

// send sends a request, on a new connection if an earlier request has failed. Only a new connection resolves the name again, and
// one that is in regular use would otherwise stay with the previous address of a service.
func (t *Transport) send(request *http.Request) (*http.Response, error) {
	t.mu.Lock()
	reconnects := t.hasFailed && time.Since(t.reconnectedAt) >= reconnectInterval
	if reconnects {
		t.hasFailed, t.reconnectedAt = false, time.Now()
	}
	t.mu.Unlock()
	if reconnects {
		t.CloseIdleConnections()
	}

	response, err := t.Next.RoundTrip(request)
	if err != nil || response.StatusCode >= http.StatusBadRequest {
		t.mu.Lock()
		t.hasFailed = true
		t.mu.Unlock()
	}
	return response, err
}

// CloseIdleConnections closes the connections that no request is using.
func (t *Transport) CloseIdleConnections() { (&http.Client{Transport: t.Next}).CloseIdleConnections() }

// checkPause returns a *PauseError if a pause forbids a request.
func (t *Transport) checkPause(ctx context.Context, key string) error {
	t.mu.Lock()
	current := t.pauses[key]
	t.mu.Unlock()

	delay := time.Until(current.end)
	if delay <= 0 || (t.AwaitsPauses && ctxtime.Sleep(ctx, delay)) {
		return nil
	}
	return &PauseError{Status: current.status, Delay: time.Until(current.end)}
}

func (t *Transport) remember(key string, p pause) {
	t.mu.Lock()
	defer t.mu.Unlock()

	maps.DeleteFunc(t.pauses, func(_ string, other pause) bool { return time.Now().After(other.end) })
	if t.pauses == nil || len(t.pauses) >= maxPauses {
		t.pauses = map[string]pause{}
	}
	t.pauses[key] = p
}

// requestedDelay returns the pause that a response requests. The result is not positive if there is none.
func requestedDelay(response *http.Response) time.Duration {
	if response.StatusCode != http.StatusTooManyRequests && response.StatusCode != http.StatusServiceUnavailable {
		return 0
	}

	value := response.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxDelay)
	}
	if end, err := http.ParseTime(value); err == nil {
		return min(time.Until(end), maxDelay)
	}
	return 0
}
