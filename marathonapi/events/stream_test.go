package events

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"stadion/marathonapi/client"
)

// serve serves a hub over HTTP until the test finishes.
func serve(t *testing.T, h *Hub) *httptest.Server {
	t.Helper()
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := h.Serve(r.Context(), w, Subscription{Types: r.URL.Query()["event_type"], Term: 1}); err != nil {
			t.Error(err)
		}
	}))
	web.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if err := c.(*net.TCPConn).SetWriteBuffer(8 << 10); err != nil {
			t.Error(err)
		}
		return ctx
	}
	web.Start()
	t.Cleanup(func() { h.Close("server is shutting down"); web.Close() })
	return web
}

// TestStalledStreams_Timed checks that 1,000 stalled clients are disconnected and hold only limited memory, while an active
// client misses no events (F27).
func TestStalledStreams_Timed(t *testing.T) {
	h := NewHub(Config{})
	h.writeTimeout = 200 * time.Millisecond
	web := serve(t, h)
	c, err := client.New([]string{web.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	types := url.Values{"event_type": {"app_terminated_event", "event_stream_detached"}}
	reader, err := c.OpenStream(t.Context(), types, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	const stalled = 1000
	for range stalled {
		c, err := net.Dial("tcp", web.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprintf(c, "GET /v2/events HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err != nil { // the stream has started
			t.Fatal(err)
		}
	}
	const batches, each = 20, 100
	cut := 0
	for seq := uint64(1); seq <= batches || cut < stalled; seq++ { // publish until all buffers are full
		if err := h.Publish(1, seq, terminations(each)); err != nil {
			t.Fatal(err)
		}
		for got := 0; got < each; {
			e, err := reader.Next()
			switch {
			case err != nil:
				t.Fatal(err)
			case e.Type == "event_stream_detached":
				cut++
			case e.ID != ID(1, seq, uint32(got+1)):
				t.Fatalf("event %d of batch %d has the id %s", got+1, seq, e.ID)
			default:
				got++
			}
		}
	}
	if n := h.Count(); n != 1 {
		t.Errorf("%d streams are open", n)
	}
}

// An idle stream periodically receives an empty line. Marathon's interval is 10 s (D-33).
func TestKeepAlive(t *testing.T) {
	h := NewHub(Config{})
	if h.keepAlive != 10*time.Second {
		t.Errorf("every %v", h.keepAlive)
	}
	h.keepAlive = 20 * time.Millisecond
	res, err := http.Get(serve(t, h).URL + "?event_type=none")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	for range 3 {
		text := make([]byte, 2)
		if _, err := res.Body.Read(text); err != nil || string(text) != "\r\n" {
			t.Fatalf("Read = %q, %v; want CRLF", text, err)
		}
	}
}
