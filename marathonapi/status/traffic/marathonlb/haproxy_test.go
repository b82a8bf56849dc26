package marathonlb

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"stadion/core"
)

// haproxyConfig has the options of marathon-lb's templates. HAProxy inherits its two listeners. It has one thread, because the counts are
// exact only if no counter changes while HAProxy writes its statistics.
const haproxyConfig = `global
  nbthread 1
defaults
  mode http
  retries 3
  timeout connect 3s
  timeout client 30s
  timeout server 30s
  option redispatch
  option http-server-close
listen stats
  bind fd@3
  stats enable
frontend web_10000
  bind fd@4
  use_backend web_10000
backend web_10000
  balance roundrobin
`

// TestRealHAProxy_Timed counts the requests of two successive processes. A stall of the machine fails it; see isFromOlderProcess.
func TestRealHAProxy_Timed(t *testing.T) {
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("needs haproxy")
	}

	const requestsPerServer = 200
	statsAddress, statsSocket := listen(t)
	webAddress, webSocket := listen(t)
	r := newRig(t, statsAddress)
	r.cfg.Now = time.Now
	r.addApp("/web", nil)

	config := haproxyConfig
	for name, handler := range map[string]http.HandlerFunc{
		"a": func(http.ResponseWriter, *http.Request) {},
		"b": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
		"c": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		port := server.Listener.Addr().(*net.TCPAddr).Port
		config += fmt.Sprintf("  server 127_0_0_1_%d 127.0.0.1:%[1]d\n", port)
		r.addInstance("/web", name, "127.0.0.1", port)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	// serve starts a process, and stops it once the reader has counted its requests and has seen it reach the given age.
	serve := func(age time.Duration) {
		haproxy := exec.Command("haproxy", "-db", "-f", file)
		haproxy.ExtraFiles = []*os.File{statsSocket, webSocket}
		if err := haproxy.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { _, _ = haproxy.Process.Kill(), haproxy.Wait() }()

		if r.sources == nil {
			r.pollAfter(0)
		}
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			sendRequests(t, webAddress, 3*requestsPerServer)
		}()

		// The reader polls without a pause, so that it often sees a request that only some of HAProxy's counters include.
		var got core.Responses
		poll := func() {
			r.pollAfter(0)
			for _, v := range r.sample["/web"] {
				got = got.Plus(v.Requests.Responses)
			}
		}
		for isSending := true; isSending; poll() {
			select {
			case <-sent:
				isSending = false
			default:
			}
		}

		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
			poll()
			if last := r.sources[statsAddress].last; got.Total() >= 3*requestsPerServer && last.uptime >= age {
				break
			}
		}
		if want := (core.Responses{Succeeded: requestsPerServer, Failed: 2 * requestsPerServer}); got != want {
			t.Errorf("responses = %+v, want %+v; last error: %v", got, want, r.sources[statsAddress].err)
		}
	}

	serve(3 * time.Second)
	serve(0)
}

// sendRequests sends requests one after another, each on a new connection.
func sendRequests(t *testing.T, address string, count int) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	for range count {
		response, err := client.Get("http://" + address)
		if err != nil {
			t.Error(err)
			return
		}
		response.Body.Close()
	}
}

// listen returns the address and the file of a new listener.
func listen(t *testing.T) (string, *os.File) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	file, err := listener.File()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return listener.Addr().String(), file
}
