package client

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// silentURL returns the URL of a server that accepts connections and never responds.
func silentURL(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return "http://" + l.Addr().String()
}

// serveCounted starts a server that passes the search, and counts all other requests before it passes them to h.
func serveCounted(t *testing.T, requests *atomic.Int32, h http.HandlerFunc) string {
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != searchPath {
			requests.Add(1)
			h(w, r)
		}
	}).URL
}

func respondWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func TestSickServerIsPassedOver(t *testing.T) {
	stale := func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Warning", `110 - "Response is Stale"`) }
	for name, sick := range map[string]string{
		"closed port":      closedURL(t),
		"silent":           silentURL(t),
		"silent handshake": strings.Replace(silentURL(t), "http", "https", 1),
		"no leader":        serve(t, respondWith(http.StatusBadGateway)).URL,
		"former leader":    serve(t, stale).URL,
	} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			t.Run(name+"/"+method, func(t *testing.T) {
				var requests atomic.Int32
				c := newClient(t, Options{}, sick, sick, serveCounted(t, &requests, respondWith(http.StatusAccepted)))
				c.patience = 10 * time.Millisecond
				ctx, cancel := context.WithTimeout(t.Context(), searchTimeout)
				defer cancel()

				res, err := c.Send(ctx, method, "/v2/apps", nil)
				if err != nil || res.Status != http.StatusAccepted || requests.Load() != 1 {
					t.Errorf("Send() = %+v, %v after %d requests, want one accepted request", res, err, requests.Load())
				}
			})
		}
	}
}

func TestWriteIsNeverRepeated(t *testing.T) {
	for name, fail := range map[string]http.HandlerFunc{
		"unavailable":     respondWith(http.StatusServiceUnavailable),
		"lost connection": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			urls := []string{serveCounted(t, &requests, fail), serveCounted(t, &requests, fail)}

			err := newClient(t, Options{}, urls...).Do(t.Context(), http.MethodPost, "/v2/apps", "{}", nil)
			if err == nil || requests.Load() != 1 {
				t.Errorf("Do() = %v after %d requests, want an error after one", err, requests.Load())
			}
		})
	}
}

func TestWebSocketHandshakeIsNotARead(t *testing.T) {
	if (request{method: http.MethodGet, header: http.Header{"Upgrade": {"websocket"}}}).isRead() {
		t.Error("the handshake would be repeated, and would start a second process")
	}
}

func TestUnsentWriteGoesToTheNextServer(t *testing.T) {
	var requests atomic.Int32
	working := serveCounted(t, &requests, respondWith(http.StatusOK))
	failingHandshake := strings.Replace(working, "http", "https", 1)
	c := newClient(t, Options{}, failingHandshake, closedURL(t), working)
	c.lastSuccess.Store(&success{server: failingHandshake, at: time.Now()})

	if err := c.Do(t.Context(), http.MethodPost, "/v2/apps", "{}", nil); err != nil || requests.Load() != 1 {
		t.Errorf("Do() = %v after %d requests, want one successful request", err, requests.Load())
	}
}

func TestSlowReadOfAWorkingServerIsNotRepeated(t *testing.T) {
	searched := make(chan struct{})
	slow := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == searchPath {
			close(searched)
		}
		<-searched
	})
	var requests atomic.Int32
	c := newClient(t, Options{}, slow.URL, serveCounted(t, &requests, respondWith(http.StatusOK)))

	if err := c.Get(t.Context(), "/v2/apps", nil); err != nil || requests.Load() != 0 {
		t.Errorf("Get() = %v after %d requests to the other server, want none", err, requests.Load())
	}
}
