package mesos

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/mesos/mesos-go/api/v1/lib/agent"
)

// The role team is an entry of the response of Mesos 1.11.0.
func TestQuotas(t *testing.T) {
	m, _, h := connected(t)
	m.mu.Lock()
	m.before = func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/roles" {
			return false
		}
		fmt.Fprint(w, `{"roles":[{"name":"*"},{"name":"free","quota":{"limit":{},"consumed":{"cpus":1,"ports":"[1-2]"}}},
			{"name":"team","weight":1.0,"quota":{"role":"team","guarantee":{},"limit":{"cpus":2.5},"consumed":{"cpus":2.0,"mem":128.0}}}]}`)
		return true
	}
	m.mu.Unlock()
	if got, err := h.Quotas(t.Context()); fmt.Sprint(got) != "map[team:[{cpus 2.5 2}]]" || err != nil {
		t.Errorf("Quotas() = %v, %v; want only the CPU limit of team", got, err)
	}
}

func TestPathsInSharedVolumes(t *testing.T) {
	s := sandbox{dir: "/executor/tasks/t", sharedVolumes: map[string]string{"/data": "volumes/a", "/data/inner": "volumes/b"}}
	for file, want := range map[string]string{
		"/":             "/executor/tasks/t",
		"/database":     "/executor/tasks/t/database",
		"/data":         "/executor/volumes/a",
		"/data/x/y":     "/executor/volumes/a/x/y",
		"/data/inner/x": "/executor/volumes/b/x",
	} {
		if got := s.agentPath(file); got != want {
			t.Errorf("agentPath(%s) = %s, want %s", file, got, want)
		}
	}
}

func TestFilesOfHiddenSandboxAreEmpty(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body, _ := (&agent.Response{ReadFile: &agent.Response_ReadFile{Size_: 3, Data: []byte("URL")}}).Marshal()
		_, _ = w.Write(body)
	}))
	defer server.Close()

	var cfg Config
	cfg.setDefaults()
	host := endpoint{client: newClient(&cfg), url: url.URL{Scheme: "http", Host: server.Listener.Addr().String()}}
	defer host.client.close()

	for isHidden, want := range map[bool]string{false: "URL", true: ""} {
		s := sandbox{agent: host, isHidden: func() bool { return isHidden }}
		if got, _, err := s.read(t.Context(), "stderr", 0, 3); err != nil || string(got) != want {
			t.Errorf("read() with isHidden %t = %q, %v, want %q", isHidden, got, err, want)
		}
	}
}
