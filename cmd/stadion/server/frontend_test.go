package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/election"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// A read that is admitted during a leadership term but served just after it returns the term's final state. An empty
// task list would take every app out of service.
func TestReadAfterLeadershipEnds(t *testing.T) { // R11, F6
	st := state.New()
	st.SetFrameworkID(core.Mesos, "kept")
	front := newLeadingFrontend(t, st)
	for _, when := range []string{"leads", "has ceased to lead"} {
		got := httptest.NewRecorder()
		// as if admitted earlier
		front.api.Handler().ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/v2/info", nil))
		if got.Code != http.StatusOK || !strings.Contains(got.Body.String(), `"frameworkId":"kept"`) {
			t.Errorf("a server that %s responded with %d %.200s, want 200 and the stored framework ID", when, got.Code, got.Body)
		}
		front.stopLeading()
	}
}

// anyAgent authenticates every request as that of an agent.
type anyAgent struct{}

func (anyAgent) Challenges() []string { return nil }

func (anyAgent) Authenticate(*http.Request) (auth.Identity, error) {
	return auth.Identity{Name: "agent", Method: auth.MethodAgent}, nil
}

// The term's final state stays readable, so only its scope can make an agent look for the next leader.
func TestAgentFeedEndsWithTerm(t *testing.T) {
	for _, name := range []string{"leader", "standby that has just been elected"} {
		t.Run(name, func(t *testing.T) {
			front := newLeadingFrontend(t, state.New())
			guard := &auth.Guard{
				Authenticator: func() auth.Authenticator { return anyAgent{} },
				Rules:         func() *auth.Rules { return nil },
				Audit:         zap.NewNop(),
				IsLeader:      front.current.Leading,
				Next:          front,
			}
			if name != "leader" {
				guard.Next = front.standby
			}
			web := httptest.NewServer(guard)
			defer web.Close()

			ctx, cancel := context.WithTimeout(t.Context(), core.GatewayTimeout/2)
			defer cancel()
			feed, _, err := websocket.Dial(ctx, web.URL+types.AgentPath, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer feed.CloseNow()

			front.stopLeading()
			front.current.latest.Load().scope.stop()
			for err == nil {
				_, _, err = feed.Read(ctx)
			}
			if ctx.Err() != nil {
				t.Error("the feed is still open after the term")
			}
		})
	}
}

// newLeadingFrontend returns the frontend of a leader whose loop does not run.
func newLeadingFrontend(t *testing.T, st *state.State) *frontend {
	a, err := newAccessControl(Access{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}

	front := newFrontend(Options{Log: zap.NewNop()}, "here:1", &Listeners{}, election.New(nil, election.Options{}), a, &healthCheck{})
	front.startLeading(&term{scope: newScope(), loop: loop.New(loop.Config{Machine: machine.New(machine.Config{}, st)})})
	return front
}
