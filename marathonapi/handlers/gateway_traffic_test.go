package handlers

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func trafficOf(version core.Timestamp, succeeded, failed uint64, latencyMs float64) []types.VersionTraffic {
	requests := core.Requests{Responses: core.Responses{Succeeded: succeeded, Failed: failed}}
	return []types.VersionTraffic{{Version: version, Requests: requests,
		RequestsPerSecond: float64(succeeded+failed) / 10, ErrorsPerSecond: float64(failed) / 10, MeanLatencyMs: latencyMs}}
}

func TestAppThatFailsMostRequestsNeedsAttention(t *testing.T) {
	const id = "/group-0/app-0"
	longPolls := trafficOf(start, 0, 6, 1)
	longPolls[0].Requests.Sent = 100

	for name, c := range map[string]struct {
		traffic []types.VersionTraffic
		age     time.Duration
		want    bool
	}{
		"most fail":                 {trafficOf(start, 4, 6, 1), 0, true},
		"most have no result":       {longPolls, 0, false},
		"half fail":                 {trafficOf(start, 5, 5, 1), 0, false},
		"the only two fail":         {trafficOf(start, 0, 2, 1), 0, false},
		"an earlier version failed": {trafficOf(1, 0, 10, 1), 0, false},
		"the gateway is silent":     {trafficOf(start, 0, 10, 1), core.GatewayTimeout, false},
	} {
		st := populatedState(1, 1)
		st.PutGateway(&core.Gateway{ID: "edge"})
		s, loop := staticServer(st)
		report := &types.GatewayReport{ID: "edge", Traffic: map[core.PathID][]types.VersionTraffic{id: c.traffic}}
		s.gateways.record(loop.snap, report, nil, core.NewTimestamp(s.now().Add(-c.age)))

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
	traffic := map[rune][]types.VersionTraffic{
		'f': trafficOf(start, 0, 1, 1), 'F': trafficOf(start, 0, 100, 1),
		's': trafficOf(start, 1, 0, 1), 'S': trafficOf(start, 100, 0, 1),
	}

	// Each character is the report of one minute: one failure or success, many of them, or no requests.
	for reports, want := range map[string]bool{
		"F":                  true,
		"fff.":               true,
		"f....f....f....":    true,
		"ffsfffsffs":         true,
		"SSSSfff":            true,
		"f.":                 false,
		"f.f":                false,
		"F.":                 false,
		"FF..":               false,
		"fsfsfsfsf":          false,
		"FFFFFFFS":           false,
		"FFFFFFFsssss":       false,
		"ff...............f": false,
	} {
		st := populatedState(1, 1)
		st.PutGateway(&core.Gateway{ID: "edge"})
		s, loop := staticServer(st)
		for n, kind := range reports {
			at := s.now().Add(time.Duration(n+1-len(reports)) * time.Minute)
			report := &types.GatewayReport{ID: "edge", Traffic: trafficBySpec{id: traffic[kind]}}
			s.gateways.record(loop.snap, report, nil, core.NewTimestamp(at))
		}

		for path, text := range map[string]string{
			"/v2/status/apps?flat=true": `"status":"Unhealthy"`,
			"/v2/alerts/conditions":     `"AppDegraded","path":"` + id + `","severity":"critical","summary":"In the last `,
		} {
			if body := get(s, "GET", path).Body.String(); strings.Contains(body, text) != want {
				t.Errorf("%s: GET %s = %s, want an outage: %t", reports, path, body, want)
			}
		}
	}
}

func TestReportWithAnAbsurdRateIsRejected(t *testing.T) {
	newRig(t, Config{}, nil).must(422, "POST", types.GatewaysPath, `{"id":"edge","traffic":{"/web":[{"requestsPerSecond":1e308}]}}`).expectText(t, "/traffic")
}

func TestTrafficHistoryAveragesEachMinute(t *testing.T) {
	var h trafficHistory
	h.addSample(trafficBySpec{"/web": trafficOf(start, 100, 0, 10)}, start)
	h.addSample(trafficBySpec{"/web": trafficOf(start, 200, 100, 30)}, start.Add(10*time.Second))
	h.addSample(nil, start.Add(2*time.Minute))

	now := start.Add(2 * time.Minute)
	want := []types.TrafficSample{{At: start, RequestsPerSecond: 20, ErrorsPerSecond: 5, MeanLatencyMs: 25}, {At: now}}
	if got := h.samplesOf("/web", now); !slices.Equal(got, want) {
		t.Errorf("samplesOf(/web) = %+v, want %+v", got, want)
	}
	if got := h.samplesOf("/idle", now); got != nil {
		t.Errorf("samplesOf(/idle) = %+v, want none", got)
	}
}

func TestTrafficHistoryIsLimited(t *testing.T) {
	traffic := trafficBySpec{}
	for n := range maxTrafficHistories + 1 {
		traffic[core.PathID(fmt.Sprint("/app", n))] = trafficOf(start, 1, 0, 1)
	}

	var h trafficHistory
	h.addSample(traffic, start)
	if got := len(h.minutes[0].bySpec); got != maxTrafficHistories {
		t.Errorf("a minute holds %d apps, want %d", got, maxTrafficHistories)
	}

	for n := range 100 {
		h.addSample(nil, start.Add(time.Duration(n)*time.Minute))
	}
	if got := len(h.minutes); got != 60 {
		t.Errorf("the history holds %d minutes, want 60", got)
	}
}
