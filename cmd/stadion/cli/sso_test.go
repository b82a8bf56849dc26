package cli

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/marathonapi/types"
)

// serveDeviceLogin starts a server with single sign-on whose first poll fails, as during a leader failover. The server
// responds to a logout with the returned status.
func serveDeviceLogin(t *testing.T) (logoutStatus *atomic.Int32) {
	var polls atomic.Int32
	logoutStatus = &atomic.Int32{}
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case types.LoginMethodsPath:
			fmt.Fprint(w, `{"issuer": "https://id.example"}`)
		case types.DeviceLoginPath:
			fmt.Fprint(w, `{"deviceCode": "d", "userCode": "AB\u001b]0;CD", "verificationUrl": "https://id.example/device"}`)
		case types.SessionPath:
			if polls.Add(1) == 1 {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			fmt.Fprint(w, `{"token": "session", "user": "ann@example.com"}`)
		case types.LogoutPath:
			w.WriteHeader(int(logoutStatus.Load()))
		}
	})
	return logoutStatus
}

func TestDeviceLoginSurvivesFailover(t *testing.T) {
	serveDeviceLogin(t)
	text, code := run(t, "", "login")
	if code != 0 || !strings.Contains(text, "Logged in as ann@example.com") || strings.Contains(text, "\x1b") {
		t.Fatalf("stadion login = exit code %d with %q, want a login without control characters", code, text)
	}
}

func TestCallbackPortSkipsTheDeviceFlow(t *testing.T) {
	serveDeviceLogin(t)
	occupied, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer occupied.Close()

	expectOutput(t, "", fmt.Sprint("login --callback-port ", occupied.Addr().(*net.TCPAddr).Port), exitFailed, "Cannot receive")
}

func TestDeletingContextEndsItsSession(t *testing.T) {
	logoutStatus := serveDeviceLogin(t)

	logoutStatus.Store(http.StatusNoContent)
	expectOutput(t, "", "login", 0, "Logged in")
	expectOutput(t, "", "context delete default", 0, "Logged out")
	expectOutput(t, "", "login", 0, "Logged in")
	expectOutput(t, "", "context delete default", 0, "stadion login http://127.0.0.1:")

	// The context of a server that is gone for good must not stay forever.
	logoutStatus.Store(http.StatusServiceUnavailable)
	expectOutput(t, "", "login", 0, "Logged in")
	expectOutput(t, "", "context delete default", exitNoServer, "its token is still valid")
	if cfg, err := contexts.ReadConfig(); err != nil || len(cfg.Contexts) > 0 {
		t.Errorf("contexts.ReadConfig() = %v, %v; want no context", cfg, err)
	}
}

func TestLoginPrefersGivenCredentials(t *testing.T) {
	serveDeviceLogin(t)
	expectOutput(t, "secret", "login --user alice", 0, "(alice at")
	t.Setenv("STADION_USER", "bob")
	expectOutput(t, "", "login", 0, "(bob at")
}
