package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/election"
	"stadion/leader/loop"
	"stadion/leader/machine"
)

// A read that is admitted during a leadership term but served just after it returns the term's final state. An empty
// task list would take every app out of service.
func TestReadAfterLeadershipEnds(t *testing.T) { // R11, F6
	a, err := newAccessControl(Access{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	front := newFrontend(Options{Log: zap.NewNop()}, "here:1", &Listeners{}, election.New(nil, election.Options{}), a, &healthCheck{})
	st := state.New()
	st.SetFrameworkID(core.Mesos, "kept")
	front.startLeading(&term{loop: loop.New(loop.Config{Machine: machine.New(machine.Config{}, st)})})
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
