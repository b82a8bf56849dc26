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

	const rest = `.*>Releases</h2>.*<h2>Traffic</h2>.*>Instances</h2>`
	for path, pattern := range map[string]string{
		"apps":          `attention bad.*1 app needs attention.*Users of 1 app may be affected\..*<table`,
		"apps/group-0":  `attention bad.*class="error">60% errors`,
		"apps/group-1":  `status ok pill">No app needs attention.*requests">[\d/a-z]+</td>`,
		"apps" + harmed: `status bad pill">Unhealthy.*60% errors.*answer bad` + rest,
		"apps" + served: `status ok pill">Running.*1 of 1.*</nav>\s*<section aria-labelledby="releases"` + rest,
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

	configuration := r.must(200, "GET", "/ui/apps/web?tab=configuration", "").body
	details, settings, _ := strings.Cut(configuration, `<div class="settings">`)
	_, details, _ = strings.Cut(details, `aria-label="Details"`)
	for _, text := range []string{">external<", "HAPROXY", "traefik", "10042"} {
		if strings.Contains(details, text) || !strings.Contains(settings, text) {
			t.Errorf("%s must appear only in the settings. The details are:\n%s", text, details)
		}
	}
	if !strings.Contains(details, "team: shop") {
		t.Errorf("the details lack the label team:\n%s", details)
	}
}
