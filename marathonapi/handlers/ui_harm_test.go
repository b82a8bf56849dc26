package handlers

import (
	"regexp"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/status/traffic"
)

func TestPagesPutHarmFirst(t *testing.T) { // U-09, U-60
	const harmed, served = "/group-0/app-0", "/group-1/app-1"
	st := populatedState(2, 1)
	st.PutGateway(&core.Gateway{ID: "edge"})
	s, loop := staticServer(st)
	sample := traffic.Sample{harmed: trafficOf(start, 4, 6, 1), served: trafficOf(start, 10, 0, 1)}
	s.traffic.Add(&loop.snap.View, "edge", sample, core.NewTimestamp(s.now()))

	const rest = `.*<h2>Traffic</h2>.*<h2>Instances</h2>.*<h2>Details</h2>`
	for path, pattern := range map[string]string{
		"apps":          `verdict bad.*Users of 1 app may be affected\..*Needs attention`,
		"apps/group-0":  `verdict bad.*60% of the recent requests failed\.`,
		"apps/group-1":  `verdict ".*No app needs attention\..*No recent request failed\.`,
		"apps" + harmed: `status bad">Unhealthy.*answer bad` + rest,
		"apps" + served: `verdict ".*The instance is available\..*No recent request failed\.` + rest,
	} {
		if body := get(s, "GET", "/ui/"+path).Body.String(); !regexp.MustCompile("(?s)" + pattern).MatchString(body) {
			t.Errorf("%s does not match %s:\n%s", path, pattern, body)
		}
	}
}

func TestRoutingBelongsToConfiguration(t *testing.T) { // U-09
	r := newRig(t, Config{}, nil)
	r.must(201, "POST", "/v2/apps", `{"id":"/web","cmd":"serve","instances":0,"portDefinitions":[{"port":10042}],
		"labels":{"HAPROXY_GROUP":"external","traefik.enable":"true","team":"shop"}}`)

	overview := r.must(200, "GET", "/ui/apps/web", "").body
	configuration := r.must(200, "GET", "/ui/apps/web?tab=configuration", "").body
	for _, text := range []string{">external<", "HAPROXY", "traefik", "10042"} {
		_, details, _ := strings.Cut(overview, "<h2>Details</h2>")
		if strings.Contains(details, text) || !strings.Contains(configuration, text) {
			t.Errorf("%s must appear only in the configuration. The details are:\n%s", text, details)
		}
	}
	if !strings.Contains(overview, "team: shop") {
		t.Errorf("the overview lacks the label team:\n%s", overview)
	}
}
