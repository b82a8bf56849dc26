package handlers

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/traffic"
)

func TestSilentMarathonLBIsReported(t *testing.T) {
	st := twoTeams()
	app := testApp("/team/web", 2)
	app.Labels = map[string]string{"HAPROXY_GROUP": "external"}
	st.PutSpec(app)

	// Each look at the clock takes a minute, so the first poll already reports the problem.
	s, _ := staticServer(st)
	var minutes atomic.Int64
	s.now = func() time.Time { return start.Time().Add(time.Duration(minutes.Add(1)) * time.Minute) }
	s.cfg.MarathonLB = []string{"/other/lb"}
	go s.ReadMarathonLB(t.Context())

	for deadline := time.Now().Add(time.Minute); len(s.marathonLB.Load().Problems()) == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the reader has found no problem")
		}
	}

	h := guardedServer(t, s)
	for _, c := range []struct{ user, path, want string }{
		{"admin", "/v2/status?embed=details", "The app /other/lb does not exist"},
		{"admin", "/v2/alerts/conditions", string(core.AlertGatewayStale)},
		{"owner", "/v2/status/apps/team/web", "Requests through marathon-lb are not observed"},
	} {
		if body := requestAs(h, c.user, "GET", c.path, "").Body.String(); !strings.Contains(body, c.want) {
			t.Errorf("%s as %s = %s, want %q", c.path, c.user, body, c.want)
		}
	}

	for _, path := range []string{"/v2/status?embed=details", "/v2/alerts/conditions", "/v2/status/apps/team/web"} {
		if body := requestAs(h, "owner", "GET", path, "").Body.String(); strings.Contains(body, "/other/lb") {
			t.Errorf("%s names an app that the user may not view: %s", path, body)
		}
	}
}

func TestOnlyGatewaysFailAVersion(t *testing.T) {
	for _, isGateway := range []bool{true, false} {
		s, loop := staticServer(twoTeams())
		add := s.traffic.AddCounters
		if isGateway {
			add = s.traffic.Add
		}

		failed := core.Requests{Sent: 100, Responses: core.Responses{Failed: 100}}
		for _, second := range []time.Duration{2, 7, 12} {
			add(&loop.snap.View, "source", traffic.Sample{"/team/web": {{Version: start, Requests: failed}}}, start.Add(second*time.Second))
		}

		body := get(s, "GET", "/v2/status/apps/team/web").Body.String()
		if !strings.Contains(body, `"degradation"`) || strings.Contains(body, `"versionFailed"`) != isGateway {
			t.Errorf("gateway %t: status = %s, want a degradation, and a failed version only with a gateway", isGateway, body)
		}
	}
}

// A new leader has not read marathon-lb yet, so it cannot know that the requests have recovered.
func TestAlertOutlastsFailoverBehindMarathonLB(t *testing.T) {
	st := populatedState(1, 1)
	spec, _ := st.Spec("/group-0/app-0")
	app := *spec.(*core.App)
	app.Labels = map[string]string{"HAPROXY_GROUP": "external"}
	st.PutSpec(&app)
	st.PutAlert(&core.Alert{Name: core.AlertAppDegraded, Path: app.ID, StartedAt: start.Add(-time.Hour)})

	s, _ := staticServer(st)
	s.cfg.MarathonLB = []string{"lb"}
	if body := get(s, "GET", "/v2/alerts/conditions").Body.String(); !strings.Contains(body, "not been observed for long enough") {
		t.Errorf("conditions = %s, want one that keeps the alert", body)
	}
}
