package mesos

import (
	"fmt"
	"net/http"
	"testing"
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
