package handlers

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/types"
)

func TestChartsCoverOnlyVisibleApps(t *testing.T) {
	st := twoTeams()
	s, loop := staticServer(st)
	h := guardedServer(t, s)
	sample := traffic.Sample{"/team/web": sampledTraffic(5, 0, 5), "/other/web": sampledTraffic(50, 0, 5)}
	s.addSample(&loop.snap.View, sample, core.NewTimestamp(s.now().Add(-chartInterval)))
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
	for _, sample := range []traffic.Sample{{"/team/web": sampledTraffic(20, 10, 5)}, {}, nil, nil} {
		now = now.Add(time.Minute)
		if sample != nil {
			s.addSample(&loop.snap.View, sample, now.Add(-chartInterval))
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

// The gateways' samples are not aligned with the times at which the leader records the charts, and they differ in length.
func TestChartsAddUpToTheReportedRequests(t *testing.T) {
	const steadyRate, burst = 10, 200
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		s, loop := staticServer(twoTeams())
		now := core.NewTimestamp(start.Time().Truncate(time.Minute))
		s.now = func() time.Time { return now.Time() }

		burstAt, sampledAt, dueAt := 70+random.IntN(20), 0, 6
		for second := range 180 {
			if second == dueAt {
				length := second - sampledAt
				sample := traffic.Sample{"/other/web": sampledTraffic(steadyRate*length, 0, length)}
				if sampledAt <= burstAt && burstAt < second {
					sample["/team/web"] = sampledTraffic(burst, burst/2, length)
				}
				s.addSample(&loop.snap.View, sample, now)
				sampledAt, dueAt = second, second+5+random.IntN(3)
			}
			if second%5 == 0 {
				s.recordFigures(loop.snap)
			}
			now = now.Add(time.Second)
		}

		// The second of the three minutes has the burst.
		now = now.Add(-time.Second)
		rateOf := func(id, chart string) float64 {
			return gjson.Get(get(s, "GET", "/v2/status/charts?period=3m&id="+id).Body.String(), "charts."+chart+".values.1").Num
		}
		if requests, errors := 60*rateOf("/team/web", "0"), 60*rateOf("/team/web", "1"); math.Round(requests) != burst ||
			math.Round(errors) != burst/2 {
			t.Errorf("seed %d: the charts have %.1f requests and %.1f errors, want %d and %d", seed, requests, errors, burst, burst/2)
		}
		if rate := rateOf("/other/web", "0"); math.Abs(rate-steadyRate) > steadyRate/20.0 {
			t.Errorf("seed %d: the steady rate is %.2f, want %d", seed, rate, steadyRate)
		}
	}
}

// addSample does what the report of a gateway does with its traffic.
func (s *Server) addSample(view *state.View, sample traffic.Sample, now core.Timestamp) {
	s.meter.Add(view, sample, now)
	s.traffic.Add(view, "edge", sample, now)
}

// sampledTraffic returns the traffic of a sample that has lasted for the given number of seconds.
func sampledTraffic(requests, errors, seconds int) []types.VersionTraffic {
	responses := core.Responses{Succeeded: uint64(requests - errors), Failed: uint64(errors)}
	return []types.VersionTraffic{{
		Requests:          core.Requests{Sent: uint64(requests), Responses: responses},
		RequestsPerSecond: float64(requests) / float64(seconds),
		ErrorsPerSecond:   float64(errors) / float64(seconds),
	}}
}
