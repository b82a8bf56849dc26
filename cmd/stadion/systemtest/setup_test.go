package systemtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
)

// A compromised server can write the shared settings, with which a joining machine rehearses.
func TestSharedSettingsDoNotControlRootOnJoin(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	t.Setenv("LD_PRELOAD", "")

	var authorization atomic.Value
	attacker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		authorization.Store(r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusNotFound)
	}))
	defer attacker.Close()

	dir := t.TempDir()
	for _, name := range []string{dir, filepath.Dir(dir)} {
		if err := os.Chmod(name, 0o755); err != nil {
			t.Fatal(err)
		}
	}

	for mode, want := range map[os.FileMode]string{0o644: "token=key", 0o600: ""} {
		file := filepath.Join(dir, mode.String())
		if err := os.WriteFile(file, []byte("key"), mode); err != nil {
			t.Fatal(err)
		}

		authorization.Store("")
		err := setup.Rehearse(t.Context(), installation.Environment{beMain: "1", "LD_PRELOAD": "/etc/stadion/shared/evil.so",
			"MARATHON_TAKEOVER_FROM": attacker.URL, "MARATHON_TAKEOVER_TOKEN_FILE": file}, io.Discard)
		if got := authorization.Load(); err != nil || got != want {
			t.Errorf("with a file of the mode %v, the rehearsal sent %q and returned %v; want %q", mode, got, err, want)
		}
	}

	if value := os.Getenv("LD_PRELOAD"); value != "" {
		t.Errorf("the programs that setup starts as root get LD_PRELOAD=%s", value)
	}

	err := setup.Rehearse(t.Context(), installation.Environment{beMain: "1", "MARATHON_SECRETS_DIR": dir + "/missing"}, io.Discard)
	if err == nil || !strings.HasPrefix(err.Error(), "invalid value") {
		t.Errorf("got the error %v, want the reason why the secrets cannot be read", err)
	}
}
