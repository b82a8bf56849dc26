package handlers

import (
	"net/http"
	"strings"
	"testing"

	"stadion/core"
)

func TestUnknownTasksAreListedAndKilled(t *testing.T) {
	st := populatedState(1, 1)
	st.PutUnknownTask(core.UnknownTask{ID: "gone.u-1", Spec: "/gone", AgentID: "S0", Since: start})
	s, _ := staticServer(st)
	for _, c := range []struct {
		method, path string
		status       int
		want         string
	}{
		{"GET", "/v2/unknowntasks", http.StatusOK, `"id":"gone.u-1","runSpecId":"/gone","agentId":"S0"`},
		{"DELETE", "/v2/unknowntasks/gone.u-1?dryRun=true", http.StatusOK, `"killRequested":true`},
		{"DELETE", "/v2/unknowntasks/other", http.StatusNotFound, "not in the list of unknown tasks"},
	} {
		w := send(s, c.method, c.path, "")
		checkOpenAPI(t, c.method, c.path, "", reply{w.Result(), w.Body.String()})
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s %s: response = %d %s, want the status and text of the case", c.method, c.path, w.Code, w.Body)
		}
	}
}
