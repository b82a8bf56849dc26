package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// Every view of the alerts shows only those whose subject the user may view.
func TestAlertsAreFilteredByPermission(t *testing.T) {
	st := populatedState(2, 0)
	for n := range 2 {
		id := core.PathID(fmt.Sprintf("/group-%d/app-%[1]d", n))
		st.PutSpec(testApp(id, 1))
		st.PutAlert(&core.Alert{Name: core.AlertAppDegraded, Path: id, Severity: core.SeverityCritical, StartedAt: start})
	}
	st.PutAlert(&core.Alert{Name: core.AlertClusterOutage, Path: core.Root, Severity: core.SeverityCritical, StartedAt: start})
	s, _ := staticServer(st)
	file := filepath.Join(t.TempDir(), "permissions")
	if err := os.WriteFile(file, []byte("alice view /group-0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/v2/alerts": `"total":1,`, "/v2/alerts/conditions": `"path":"/group-0/app-0"`,
		"/v2/status": `"alerts":1`, "/ui/alerts": ">/group-0/app-0</a>", "/ui/apps/group-0/app-0": ">AppDegraded</a>"} {
		w := send(&Server{handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.Handler().ServeHTTP(w, r.WithContext(auth.NewContext(r.Context(), rules.ActorFor("alice"), nil)))
		})}, "GET", path, "")
		if body := w.Body.String(); !strings.Contains(body, want) || strings.Contains(body, "app-1") ||
			strings.Contains(body, "ClusterOutage") {
			t.Errorf("GET %s = %d %s, want %s and no alert of another group", path, w.Code, body, want)
		}
	}
	for path, want := range map[string]string{"/v2/alerts": `"total":3,`, "/v2/alerts?id=/group-1": `"total":1,`,
		"/v2/alerts/conditions": "app-1"} {
		w := send(s, "GET", path, "")
		checkOpenAPI(t, "GET", path, "", reply{w.Result(), w.Body.String()})
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("GET %s = %s, want %s", path, w.Body, want)
		}
	}
}

func TestJobConditions(t *testing.T) {
	skipped := func(reason string, handledUntil core.Timestamp) core.JobState {
		return core.JobState{HandledUntil: handledUntil, LastSkip: &core.Skip{Reason: reason, Last: start}}
	}
	for _, c := range []struct {
		state core.JobState
		want  core.AlertName
	}{
		{core.JobState{JobCounters: core.JobCounters{LastSuccess: 1, LastFailure: 2}}, core.AlertJobFailed},
		{core.JobState{JobCounters: core.JobCounters{LastSuccess: 3, LastFailure: 2}}, ""},
		{skipped(core.SkipDeadline, start), core.AlertJobMissed},
		{skipped(core.SkipNoLeader, start), core.AlertJobMissed},
		{skipped(core.SkipNoLeader, start+60_000), ""},
		{skipped(core.SkipConcurrency, start), ""},
	} {
		st, key := state.New(), core.Workflows.Key("shop.report")
		st.PutJob(&core.Job{Key: key, Version: start, Schedule: &core.Schedule{}, Workflow: &core.Workflow{},
			Definition: []byte(`{"labels":{"STADION_ALERT":"#shop"}}`)})
		st.PutJobState(key, c.state)
		s, _ := staticServer(st)
		var list types.AlertConditions
		if err := json.Unmarshal(send(s, "GET", "/v2/alerts/conditions", "").Body.Bytes(), &list); err != nil {
			t.Fatal(err)
		}
		got, want := "", ""
		for _, found := range list.Conditions {
			got += fmt.Sprintf("%s %s %v", found.Name, found.Path, found.Receivers)
		}
		if c.want != "" {
			want = string(c.want) + " /jobs/shop/report [#shop]"
		}
		if got != want {
			t.Errorf("conditions of a job with the state %+v = %q, want %q", c.state, got, want)
		}
	}
}
