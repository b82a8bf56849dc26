package forward

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestEarlyResponseDoesNotWaitForTheUpload(t *testing.T) {
	rejecting := leaderAt(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		_ = http.NewResponseController(w).EnableFullDuplex()
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	})

	// Nothing listens on port 1.
	for leader, want := range map[string]int{rejecting: http.StatusRequestEntityTooLarge, "127.0.0.1:1": http.StatusBadGateway} {
		base, _ := standby(t, leader)
		for _, length := range []string{"100000", "100000000"} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(base, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })

			_ = conn.SetDeadline(time.Now().Add(proxyPatience / 2))
			_, _ = io.WriteString(conn, "POST /v2/apps HTTP/1.1\r\nHost: x\r\nContent-Length: "+length+"\r\n\r\n"+strings.Repeat(" ", 8192))
			res, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Errorf("stalled body of %s bytes: %v, want status %d", length, err, want)
				continue
			}
			if _, err := io.ReadAll(res.Body); err != nil || res.StatusCode != want {
				t.Errorf("stalled body of %s bytes: status %d, %v; want %d", length, res.StatusCode, err, want)
			}
			_ = res.Body.Close()
		}
	}
}

func TestOnlyWritesAreForwardedAfterTheirSenderHasLeft(t *testing.T) {
	proxy, _ := newStandby(leaderAt(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }))
	left, cancel := context.WithCancel(t.Context())
	cancel()

	for target, want := range map[string]bool{"/v2/apps": true, "/v2/apps?dryRun=true": false, "/v2/releases/progress": false} {
		response := httptest.NewRecorder()
		proxy.ServeHTTP(response, httptest.NewRequestWithContext(left, http.MethodPost, target, strings.NewReader("{}")))
		if isForwarded := response.Code == http.StatusCreated; isForwarded != want {
			t.Errorf("POST %s: status %d, want it forwarded: %t", target, response.Code, want)
		}
	}
}
