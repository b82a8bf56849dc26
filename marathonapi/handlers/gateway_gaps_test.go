package handlers

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestStatusNamesGatewaysWithIncompleteReports(t *testing.T) {
	// The app changes at second 0, and its status is read at second 13.
	punctual := []time.Duration{-1, 2, 5, 8, 11}
	for name, c := range map[string]struct {
		seconds []time.Duration
		report  types.GatewayReport
		want    bool
	}{
		"complete":                {seconds: punctual},
		"gap before the release":  {seconds: append([]time.Duration{-30}, punctual...)},
		"gap":                     {seconds: []time.Duration{-1, 2, 8, 11}, want: true},
		"silent but not yet late": {seconds: punctual[:4], want: true},
		"no report":               {want: true},
		"lost responses":          {punctual, types.GatewayReport{HasLostResponses: true}, true},
		"outdated routes":         {punctual, types.GatewayReport{Error: "timeout", ErrorSeconds: 5}, true},
		"cut off from the tasks":  {punctual, types.GatewayReport{Reach: types.GatewayReach{IsCutOff: true}}, true},
	} {
		st := populatedState(1, 1)
		st.PutGateway(&core.Gateway{ID: "edge", ServesAll: true})
		s, loop := staticServer(st)

		c.report.ID = "edge"
		for _, second := range c.seconds {
			s.gateways.Record(loop.snap, &c.report, nil, start.Add(second*time.Second))
		}

		body := get(s, "GET", "/v2/status/apps/group-0/app-0").Body.String()
		if got := strings.Contains(body, "the reports of 1 gateway were incomplete (edge)"); got != c.want {
			t.Errorf("%s: the status names the gateway: %t, want %t", name, got, c.want)
		}
	}
}

// A gateway that crashes loses the responses that it has not reported, even if it returns before its next report is overdue.
func TestStatusNamesRestartedGateway(t *testing.T) {
	st := populatedState(1, 1)
	st.PutGateway(&core.Gateway{ID: "edge", ServesAll: true})
	s, loop := staticServer(st)

	report := types.GatewayReport{ID: "edge", StartedAt: start.Add(-time.Hour)}
	for _, second := range []time.Duration{-1, 2, 5, 8} {
		s.gateways.Record(loop.snap, &report, nil, start.Add(second*time.Second))
	}
	report.StartedAt = start.Add(10 * time.Second)
	s.gateways.Record(loop.snap, &report, nil, start.Add(11*time.Second))

	if body := get(s, "GET", "/v2/status/apps/group-0/app-0").Body.String(); !strings.Contains(body, "were incomplete (edge)") {
		t.Errorf("the status does not name the gateway: %s", body)
	}
}

func TestStatusOfCallerNamesSilentAgents(t *testing.T) {
	for cmd, want := range map[string]bool{"curl db.marathon.l4lb.thisdcos.directory": true, "sleep 60": false} {
		app := testApp("/web", 1)
		app.Cmd = &cmd
		i := runningInstance(app, 0)

		st := populatedState(0, 0)
		st.PutSpec(app)
		st.PutInstance(i)
		st.PutAgentGateway(&core.AgentGateway{ID: "a", AgentHost: i.Agent.Host})
		s, _ := staticServer(st)

		body := get(s, "GET", "/v2/status/apps/web").Body.String()
		if got := strings.Contains(body, "not reporting on 1 agent ("+i.Agent.Host); got != want {
			t.Errorf("%s: the status names the agent: %t, want %t", cmd, got, want)
		}
	}
}

func TestStatusNamesSilentGatewayOnlyAfterRecentRelease(t *testing.T) {
	for age, want := range map[time.Duration]bool{time.Minute: true, time.Hour: false} {
		st := populatedState(1, 1)
		st.PutGateway(&core.Gateway{ID: "edge", ServesAll: true})

		endedAt := start.Add(time.Hour)
		st.AddEndedDeployment(&core.EndedDeployment{ID: "d", Version: start, EndedAt: endedAt, Result: core.ResultDone,
			Specs: []core.SpecChange{{ID: "/group-0/app-0", To: start}}})

		s, _ := staticServer(st)
		s.now = endedAt.Add(age).Time

		for _, path := range []string{"/ui/apps/group-0/app-0", "/v2/status/apps/group-0/app-0"} {
			if got := strings.Contains(get(s, "GET", path).Body.String(), "were incomplete (edge)"); got != want {
				t.Errorf("%s after the release, %s names the gateway: %t, want %t", age, path, got, want)
			}
		}
	}
}
