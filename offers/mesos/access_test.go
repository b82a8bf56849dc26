package mesos

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

// startAccessServer starts a master or an agent that requires credentials except for openPath. A master lists one agent.
func startAccessServer(t *testing.T, openPath, agent string) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" && r.URL.Path != openPath {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"slaves":[{"id":"a","pid":"slave(1)@%s","active":true},{"id":"down","pid":"slave(1)@127.0.0.1:1"}]}`, agent)
	}))
	t.Cleanup(server.Close)
	return server
}

func TestCheckAccess(t *testing.T) {
	for name, test := range map[string]struct {
		masterPath, agentPath     string
		isAgentDown, wasProtected bool
		want                      string
	}{
		"protected":                    {},
		"open /tasks":                  {masterPath: "/tasks", want: "the master MASTER responds without credentials"},
		"open operator API":            {masterPath: "/api/v1", want: "the master MASTER responds without credentials"},
		"open /state of an agent":      {agentPath: "/state", want: "the agent AGENT responds without credentials"},
		"open API of an agent":         {agentPath: "/api/v1", want: "the agent AGENT responds without credentials"},
		"agent has been opened":        {agentPath: "/state", wasProtected: true, want: "the agent AGENT responds"},
		"new agent does not respond":   {isAgentDown: true, want: "the agent AGENT cannot be checked"},
		"known agent does not respond": {isAgentDown: true, wasProtected: true},
	} {
		t.Run(name, func(t *testing.T) {
			agent := startAccessServer(t, test.agentPath, "")
			agentAddress := agent.Listener.Addr().String()
			masterAddress := startAccessServer(t, test.masterPath, agentAddress).Listener.Addr().String()
			if test.isAgentDown {
				agent.Close()
			}
			d := New(Config{Secret: "secret"}, nil)
			defer d.client.close()
			if test.wasProtected {
				d.protectedAgents = map[string]time.Time{"a": time.Now().Add(-agentAccessLifetime)}
			}

			got := d.checkAccess(t.Context(), endpoint{client: d.client, url: url.URL{Scheme: "http", Host: masterAddress}})
			want := strings.NewReplacer("MASTER", masterAddress, "AGENT", agentAddress).Replace(test.want)
			isProtected := want == ""
			if !strings.HasPrefix(got.Problem, want) || (got.Problem == "") != isProtected || got.ProtectedAgents["a"] != isProtected {
				t.Errorf("checkAccess() = %+v, want the problem %q", got, want)
			}
		})
	}
}
