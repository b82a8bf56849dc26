package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
)

// The command shows each signal, the agents to remove and the problems.
func TestShowCapacity(t *testing.T) {
	isolateConfig(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"enabled":true,"unplaceable":2,"problems":["The webhook is down."],"signals":[
			{"value":"small","action":"up","count":3,"size":7,"missing":4,"reason":"More are needed."},
			{"value":"large","action":"down","count":1,"size":2,"idle":1,"agents":["node-7"],"reason":"1 agent is idle."}]}`)
	}))
	defer server.Close()
	t.Setenv("STADION_URL", server.URL)
	got, code := run(t, "", "cluster", "capacity")
	for _, want := range []string{`The webhook is down\.`, `2\Wwaiting instances would not fit`, `small +7 +0 +4 +up 3 +More`,
		`large +2 +1 +0 +down 1 +1 agent is idle: node-7\.`} {
		if code != 0 || !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("stadion cluster capacity = %q with exit code %d, want a match for %s", got, code, want)
		}
	}
}
