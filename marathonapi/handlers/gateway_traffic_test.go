package handlers

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/types"
)

func trafficOf(version core.Timestamp, succeeded, failed uint64, latencyMs float64) []types.VersionTraffic {
	requests := core.Requests{Responses: core.Responses{Succeeded: succeeded, Failed: failed}}
	return []types.VersionTraffic{{Version: version, Requests: requests,
		RequestsPerSecond: float64(succeeded+failed) / 10, ErrorsPerSecond: float64(failed) / 10, MeanLatencyMs: latencyMs}}
}

func TestNewVersionThatFailsItsRequestsNeedsAttention(t *testing.T) {
	const id = "/group-0/app-0"
	longPolls := trafficOf(start, 0, 2, 1)
	longPolls[0].Requests.Sent = 100

	for name, c := range map[string]struct {
		traffic []types.VersionTraffic
		age     time.Duration
		want    bool
	}{
		"most fail":                 {trafficOf(start, 4, 6, 1), 0, true},
		"most have no result":       {longPolls, 0, false},
		"a few of many fail":        {trafficOf(start, 98, 2, 1), 0, false},
		"the only two fail":         {trafficOf(start, 0, 2, 1), 0, false},
		"an earlier version failed": {trafficOf(1, 0, 10, 1), 0, false},
		"no request has followed":   {trafficOf(start, 0, 10, 1), core.GatewayTimeout, true},
		"the visitors have left":    {trafficOf(start, 0, 10, 1), 6 * time.Minute, false},
	} {
		st := populatedState(1, 1)
		st.PutGateway(&core.Gateway{ID: "edge"})
		s, loop := staticServer(st)
		s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{id: c.traffic}, core.NewTimestamp(s.now().Add(-c.age)))

		for _, path := range []string{"/v2/status/apps?flat=true", "/v2/status/apps" + id, "/v2/apps" + id + "/explain"} {
			body := get(s, "GET", path).Body.String()
			if got := strings.Contains(body, `"status":"Unhealthy"`) && strings.Contains(body, " failed "); got != c.want {
				t.Errorf("%s: GET %s reports the failed requests: %t, want %t\n%s", name, path, got, c.want, body)
			}
		}
	}
}

func TestStatusAndAlertAgreeOnFailingRequests(t *testing.T) {
	const id = "/group-0/app-0"
	samples := map[rune][]types.VersionTraffic{
		'f': trafficOf(start, 0, 1, 1), 'F': trafficOf(start, 0, 100, 1),
		's': trafficOf(start, 1, 0, 1), 'S': trafficOf(start, 100, 0, 1),
	}

	// Each character is the report of one minute: one failure or success, many of them, or no requests. An alert needs more evidence
	// than a status, and its delay has yet to pass. It starts only soon after a failure, but then lasts as long as the status.
	for reports, want := range map[string]struct{ isUnhealthy, startsAlert bool }{
		".F.":                 {true, false},
		"F.":                  {}, // A new leader cannot tell that from a burst.
		"fff.":                {true, false},
		"SSSSfff":             {true, false},
		"Sffff":               {true, false},
		"Sfffff":              {true, true},
		"Sf....f....f....f":   {true, true},
		"Sf....f....f....f..": {true, false},
		"ffsfffsffs":          {true, true},
		"f.":                  {},
		"f.f":                 {},
		"SF":                  {},
		"SFFF.....":           {true, false},
		"SFFF......":          {},
		"SFFFFF.":             {true, true},
		"SFFFFF....":          {true, false},
		"FFFFFFFSS":           {},
		"FFFFFFFsssss":        {},
	} {
		for isFiring, wantsCondition := range map[bool]bool{false: want.startsAlert, true: want.isUnhealthy} {
			st := populatedState(1, 1)
			st.PutGateway(&core.Gateway{ID: "edge"})
			if isFiring {
				st.PutAlert(&core.Alert{Name: core.AlertAppDegraded, Path: id, Severity: core.SeverityCritical, StartedAt: start})
			}

			s, loop := staticServer(st)
			s.now = func() time.Time { return start.Add(time.Hour).Time() }
			for n, kind := range reports {
				at := s.now().Add(time.Duration(n+1-len(reports)) * time.Minute)
				s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{id: samples[kind]}, core.NewTimestamp(at))
			}

			list := get(s, "GET", "/v2/status/apps?flat=true").Body.String()
			if strings.Contains(list, `"status":"Unhealthy"`) != want.isUnhealthy {
				t.Errorf("%s: the list is %s, want %+v", reports, list, want)
			}

			conditions := get(s, "GET", "/v2/alerts/conditions").Body.String()
			hasCondition := strings.Contains(conditions, `"AppDegraded","path":"`+id+`","severity":"critical","summary":"In the last `)
			if hasCondition != wantsCondition {
				t.Errorf("%s, firing %t: the conditions are %s, want %+v", reports, isFiring, conditions, want)
			}
		}
	}
}

func TestResolutionSaysWhatIsKnown(t *testing.T) {
	const id = "/group-0/app-0"
	st := populatedState(1, 1)
	st.PutGateway(&core.Gateway{ID: "edge"})
	st.PutAlert(&core.Alert{Name: core.AlertAppDegraded, Path: id, StartedAt: start})
	s, loop := staticServer(st)
	s.now = func() time.Time { return start.Add(time.Hour).Time() }

	samples := map[rune][]types.VersionTraffic{'F': trafficOf(start, 0, 100, 1), 's': trafficOf(start, 1, 0, 1)}
	const reports = "FFFFFF.s..s."
	for n, kind := range reports {
		at := s.now().Add(time.Duration(n+1-len(reports)) * time.Minute)
		s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{id: samples[kind]}, core.NewTimestamp(at))
	}

	const want = `"AppDegraded:` + id + `":"No request has failed for 6 min. 2 were served."`
	if body := get(s, "GET", "/v2/alerts/conditions").Body.String(); !strings.Contains(body, want) {
		t.Errorf("the conditions are %s, want %s", body, want)
	}
}

func TestAlertOutlastsAFailoverUntilRequestsShowARecovery(t *testing.T) {
	const id = "/group-0/app-0"
	for minutes, wantCondition := range map[int]bool{0: true, 2: true, 6: false} {
		st := populatedState(1, 1)
		st.PutGateway(&core.Gateway{ID: "edge", ServesAll: true})
		st.PutAlert(&core.Alert{Name: core.AlertAppDegraded, Path: id, Severity: core.SeverityCritical, StartedAt: start.Add(-time.Hour)})
		s, loop := staticServer(st)
		for ago := minutes; ago > 0; ago-- {
			at := core.NewTimestamp(s.now().Add(-time.Duration(ago) * time.Minute))
			s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{id: trafficOf(start, 10, 0, 1)}, at)
		}

		if body := get(s, "GET", "/v2/alerts/conditions").Body.String(); strings.Contains(body, `"AppDegraded"`) != wantCondition {
			t.Errorf("after %d minutes of good requests, the conditions are %s, want AppDegraded: %t", minutes, body, wantCondition)
		}
	}
}

func TestReportWithAnAbsurdRateIsRejected(t *testing.T) {
	newRig(t, Config{}, nil).must(422, "POST", types.GatewaysPath, `{"id":"edge","traffic":{"/web":[{"requestsPerSecond":1e308}]}}`).expectText(t, "/traffic")
}

func TestSlowRejectedAndBlockedRequestsHaveFigures(t *testing.T) {
	const id = "/group-0/app-0"
	st := populatedState(1, 1)
	st.PutGateway(&core.Gateway{ID: "edge"})
	spec, _ := st.Spec(id)
	app := *spec.(*core.App)
	app.Labels = map[string]string{core.LabelRateLimit: "1"}
	st.PutSpec(&app)
	s, loop := staticServer(st)

	versions := trafficOf(start, 100, 0, 1)
	versions[0].Requests.Rejected, versions[0].Slow = 20, types.SlowRequests{40, 40, 40}
	blocked := trafficOf(0, 300, 0, 1)
	blocked[0].Requests.Rejected = 300
	s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{id: versions}, core.NewTimestamp(s.now()))
	s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{id: blocked}, core.NewTimestamp(s.now()))

	for _, c := range []struct{ path, want string }{
		{"/ui/apps/group-0", ">40% slow, 20% rejected, 75% blocked"},
		{"/v2/status/apps" + id, `"status":"Running"`},
		{"/v2/apps" + id + "/explain", "40% of the recent requests were slow and took more than a second."},
		{"/v2/apps" + id + "/explain", "Requests beyond its label STADION_RATE_LIMIT get 429."},
	} {
		if body := get(s, "GET", c.path).Body.String(); !strings.Contains(body, c.want) {
			t.Errorf("GET %s lacks %q:\n%s", c.path, c.want, body)
		}
	}
}
