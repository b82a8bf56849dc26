package handlers

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

// U-24: the client's address and type are stored with a version, but do not appear in Marathon's responses.
func TestAuthor(t *testing.T) {
	r := newRig(t, Config{}, nil)
	for n, c := range []struct {
		header  []string
		address string
		client  core.Client
	}{
		{[]string{"User-Agent", "stadion/1.0"}, "127.0.0.1", core.ClientCommand},
		{[]string{"User-Agent", "Mozilla/5.0 (X11)"}, "127.0.0.1", core.ClientBrowser},
		{[]string{"X-Forwarded-For", "10.0.0.1"}, "127.0.0.1", core.ClientOther},
		{[]string{"X-Forwarded-For", "10.0.0.1, 10.0.0.2", types.ViaHeader, "1.1 b:8080"}, "10.0.0.2",
			core.ClientOther},
		{[]string{"X-Forwarded-For", "olga", types.ViaHeader, "1.1 b:8080"}, "127.0.0.1", core.ClientOther},
	} {
		r.must(http.StatusOK, "PUT", "/v2/apps?force=true", fmt.Sprintf(`[{"id":"/web","cmd":"v%d"}]`, n), c.header...)
		spec, _ := r.loop.Snapshot().Spec("/web")
		if got := spec.SpecVersionInfo().By; got != (core.Author{Address: c.address, Client: c.client}) {
			t.Errorf("header %q: author = %+v, want the address and client of the case", c.header, got)
		}
	}
	for _, path := range []string{"/v2/apps/web", "/v2/deployments", "/v2/groups"} {
		if body := r.must(http.StatusOK, "GET", path, "").body; strings.Contains(body, `"by"`) {
			t.Errorf("GET %s = %s, want no \"by\" field", path, body)
		}
	}
}

// The history shows the reason for a change, within a length limit and without control characters.
func TestReasonInHistory(t *testing.T) {
	r := newRig(t, Config{}, nil)
	for n, c := range []struct{ reason, want string }{
		{"ticket 4711", "ticket 4711"},
		{"a\u009b2J\u202eb", "a 2J b"},
		{strings.Repeat("é", 1000), strings.Repeat("é", 200)},
	} {
		r.must(http.StatusOK, "PUT", "/v2/apps?force=true", fmt.Sprintf(`[{"id":"/web","cmd":"v%d"}]`, n),
			types.ReasonHeader, c.reason)
		if got := r.must(http.StatusOK, "GET", "/v2/status/history/web", "").body; !strings.Contains(got, `"reason":"`+c.want+`"`) {
			t.Errorf("history after a change with the reason %q = %s, want the reason %q", c.reason, got, c.want)
		}
	}
}

func TestOnlyOwnClientsStartNativeDeployments(t *testing.T) {
	const app = `{"id":"/web","cmd":"run"}`
	for _, c := range []struct {
		method, path, body, userAgent string
		want                          bool
	}{
		{"PUT", "/v2/apps", "[" + app + "]", "stadion/cli", true},
		{"PUT", "/v2/apps", "[" + app + "]", "Mozilla/5.0 (Windows NT) PowerShell/7.4", false},
		{"POST", "/v2/changes", `{"verb":"deploy","definitions":[` + app + `]}`, "Mozilla/5.0 (X11)", true},
	} {
		r := newRig(t, Config{}, nil)
		r.must(http.StatusOK, c.method, c.path, c.body, "User-Agent", c.userAgent)
		if d, exists := r.loop.Snapshot().DeploymentOf("/web"); !exists || d.IsNative != c.want {
			t.Errorf("%s %s by %s: deployment = %+v, want IsNative = %t", c.method, c.path, c.userAgent, d, c.want)
		}
	}
}
