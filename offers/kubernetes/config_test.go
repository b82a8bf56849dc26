package kubernetes

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"stadion/offers/kubernetes/spectest"
)

// fixedResponseConfig returns a Config for a fake API server that responds to every request with the same object.
func fixedResponseConfig(t *testing.T, object string, header http.Header, note func(*http.Request)) *Config {
	t.Helper()
	c := testConfig()
	c.Kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(c.Kubeconfig, []byte(`{"clusters": [{"name": "a", "cluster": {"server": "http://a"}}],
		"contexts": [{"name": "a", "context": {"cluster": "a"}}], "current-context": "a"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	header.Set("Content-Type", "application/json")
	c.wrapTransport = func(http.RoundTripper) http.RoundTripper {
		return roundTripFunc(func(r *http.Request) (*http.Response, error) {
			note(r)
			return &http.Response{StatusCode: http.StatusCreated, Request: r, Header: header,
				Body: io.NopCloser(strings.NewReader(object))}, nil
		})
	}
	return c
}

// API server warnings go to Stadion's log instead of stderr.
func TestWarningsAreLogged(t *testing.T) {
	c := fixedResponseConfig(t, "{}", http.Header{"Warning": {`299 - "would violate PodSecurity"`}}, func(*http.Request) {})
	logs, seen := observer.New(zapcore.DebugLevel)
	c.Log = zap.New(logs)
	if err := c.DryRunner()(t.Context(), spectest.Parse(t,
		[]byte(`{"cmd":"x","networks":[{"mode":"host"}]}`))); err != nil {
		t.Fatal(err)
	}
	if all := seen.All(); len(all) == 0 || !strings.Contains(all[0].Message, "would violate PodSecurity") {
		t.Errorf("logged %v", all)
	}
}
