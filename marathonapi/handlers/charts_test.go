package handlers

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/types"
)

func TestChartsCoverOnlyVisibleApps(t *testing.T) {
	st := twoTeams()
	s, loop := staticServer(st)
	h := guardedServer(t, s)
	s.traffic.Add(&loop.snap.View, "edge", traffic.Sample{
		"/team/web":  {{RequestsPerSecond: 1}},
		"/other/web": {{RequestsPerSecond: 10}},
	}, core.NewTimestamp(s.now()))
	s.recordFigures(loop.snap)

	for user, want := range map[string]float64{"owner": 1, "admin": 11} {
		var got types.Charts
		body := requestAs(h, user, "GET", "/v2/status/charts?id=/", "").Body
		if err := json.Unmarshal(body.Bytes(), &got); err != nil || len(got.Charts) == 0 {
			t.Fatalf("%s gets %s: %v", user, body, err)
		}

		peak, _ := got.Charts[0].Peak()
		namesOther := strings.Contains(body.String(), "/other")
		if peak != want || *got.Charts[0].Latest != want || namesOther != (want > 1) {
			t.Errorf("%s gets %s, want %v requests per second and only visible changes", user, body, want)
		}
		for _, path := range []string{"/v2/status/charts?id=/", "/v2/status/charts?id=/team"} {
			isPartial := strings.Contains(requestAs(h, user, "GET", path, "").Body.String(), `"partial":true`)
			if wantsPartial := user == "owner" && strings.HasSuffix(path, "/"); isPartial != wantsPartial {
				t.Errorf("%s gets %s with partial = %v", user, path, isPartial)
			}
		}
	}

	otherInstance := string(runningInstance(testApp("/other/web", 1), 0).ID)
	for query, want := range map[string]int{
		"id=/other/web":                    http.StatusNotFound,
		"id=/other":                        http.StatusNotFound,
		"instance=" + otherInstance:        http.StatusNotFound,
		"":                                 http.StatusForbidden,
		"id=/team/web%22%7D":               http.StatusBadRequest,
		"id=/team/web&period=721h":         http.StatusBadRequest,
		"id=/team/web&period=-1h":          http.StatusBadRequest,
		"id=/team/web&period=720h&query=1": http.StatusOK,
	} {
		if w := requestAs(h, "owner", "GET", "/v2/status/charts?"+query, ""); w.Code != want {
			t.Errorf("the query %q gets %d %s, want %d", query, w.Code, w.Body, want)
		}
	}
	if w := requestAs(h, "admin", "GET", "/v2/status/charts?instance="+otherInstance, ""); w.Code != http.StatusOK {
		t.Errorf("the administrator gets %d %s for the instance", w.Code, w.Body)
	}
}

// While no gateway reports, 0 errors would claim that the users are served.
func TestChartsShowSilenceAsUnknown(t *testing.T) {
	s, loop := staticServer(twoTeams())
	now := start
	s.now = func() time.Time { return now.Time() }
	for _, sample := range []traffic.Sample{{"/team/web": {{RequestsPerSecond: 4, ErrorsPerSecond: 2}}}, {}, nil, nil} {
		now = now.Add(time.Minute)
		if sample != nil {
			s.traffic.Add(&loop.snap.View, "edge", sample, now)
		}
		s.recordFigures(loop.snap)
	}

	body := get(s, "GET", "/v2/status/charts?id=/team/web&period=4m").Body.String()
	if want := `{"quantity":"errors","values":[2,0,null,null],"current":"unknown"}`; !strings.Contains(body, want) {
		t.Errorf("the charts are %s, want %s", body, want)
	}
}

func TestScalingsDoNotPushReleasesOutOfCharts(t *testing.T) {
	st := twoTeams()
	for n := range 50 {
		app := testApp("/team/busy", n+1)
		app.Version = start.Add(time.Duration(n) * time.Millisecond)
		app.VersionInfo = &core.VersionInfo{Number: 1, LastConfigChangeAt: start}
		st.PutSpec(app)
	}
	s, _ := staticServer(st)

	var got types.Charts
	if err := json.Unmarshal(get(s, "GET", "/v2/status/charts?id=/team/busy").Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Changes) != 40 || got.OmittedChanges != 10 || got.Changes[0].Label != "v1" || got.Changes[39].Label != "49→50" {
		t.Errorf("the changes are %+v and %d more, want the release and the latest 39 scalings", got.Changes, got.OmittedChanges)
	}
}
