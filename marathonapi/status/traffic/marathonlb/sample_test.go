package marathonlb

import (
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// recordedCases describes the backends in testdata/haproxy-2.6.csv. HAProxy 2.6.12 had marathon-lb's options and shorter timeouts, and
// each backend received ten requests.
var recordedCases = []struct{ backend, situation, want string }{
	{"ok", "the server responds with 200", "10/0 (a 10/0)"},
	{"404", "the server responds with 404", "10/0 (a 10/0)"},
	{"500", "the server responds with 500", "0/10 (a 0/10)"},
	{"close", "the server closes the connection without a response", "0/10 (a 0/10)"},
	{"reset", "the server resets the connection without a response", "0/10 (a 0/10)"},
	{"garbage", "the server does not speak HTTP", "0/10 (a 0/10)"},
	{"hang", "the server exceeds the timeout", "0/10 (a 0/10)"},
	{"one-fails", "the second server closes the connection", "5/5 (a 5/0, b 0/5)"},
	{"slow", "the server responds after 600 ms", "10/0 (a 10/0)"},
	{"cut", "the server cuts a 200 off", "0/10 (a 0/10)"},
	{"cut500", "the server cuts a 500 off", "0/10 (a 0/10)"},
	{"stall", "a stream stays idle until the timeout", "10/0 (a 10/0)"},
	{"reset-after", "the server resets the connection after its response", "10/0 (a 10/0)"},
	{"http10", "the response ends with the connection", "10/0 (a 10/0)"},
	{"refused", "the server refuses all attempts", "0/10 (a 0/10)"},
	{"retried", "the first server refuses, and the second one responds", "10/0 (b 10/0)"},
	{"down", "no server is available", "none 0/10"},
	{"leave-fin", "the client closes before the response", "10/0 (a 10/0)"},
	{"leave-rst", "the client resets before the response", "10/0 (a 10/0)"},
	{"leave-body", "the client closes during the response", "10/0 (a 10/0)"},
	{"leave-body-rst", "the client resets during the response", "10/0 (a 10/0)"},
	{"leave-upload", "the client closes during its upload", "0/0 (a 0/0)"},
	{"leave-hang", "the client closes, and the server exceeds the timeout", "0/10 (a 0/10)"},
	{"leave-hang-rst", "the client resets, and the server exceeds the timeout", "0/10 (a 0/10)"},
	{"leave-refused", "the client resets, and the server refuses all attempts", "0/10 (a 0/10)"},
	{"bad-chunk", "the client sends a malformed body", "0/0 (a 0/0)"},
	{"continue", "the server sends 100 and then 200", "10/0 (a 10/0)"},
	{"upgrade", "the server switches protocols, and resets the tunnel later", "10/0 (a 10/0)"},
	{"denied", "HAProxy denies the request", ""},
	{"tcp-ok", "the server accepts the connection", "10/0 (a 10/0)"},
	{"tcp-refused", "the server refuses all attempts", "0/10 (a 0/10)"},
	{"tcp-retried", "the first server refuses, and the second one accepts", "10/0 (b 10/0)"},
	{"tcp-down", "no server is available", "none 0/10"},
	{"tcp-reset", "the server ends the connection with a reset", "10/0 (a 10/0)"},
	{"tcp-idle", "the connection stays idle until the timeout", "10/0 (a 10/0)"},
}

// countRecording returns a rig whose sample holds all requests in the recording, of which it reads the given number of columns.
func countRecording(t *testing.T, columns int) *rig {
	recording, err := os.ReadFile("testdata/haproxy-2.6.csv")
	if err != nil {
		t.Fatal(err)
	}
	var csv strings.Builder
	for line := range strings.Lines(string(recording)) {
		fields := strings.Split(strings.TrimSpace(line), ",")
		csv.WriteString(strings.Join(fields[:min(columns, len(fields))], ",") + "\n")
	}

	h := startFakeHAProxy(t)
	r := newRig(t, h.address)
	for _, c := range recordedCases {
		id := core.PathID("/" + c.backend)
		r.addApp(id, nil)
		r.addInstance(id, "a", "127.0.0.1", 31000)
		r.addInstance(id, "b", "127.0.0.1", 31001)
	}

	// The recorded process replaces an older one.
	h.respond(formatStatistics(1000))
	r.pollAfter(0)
	h.respond(csv.String())
	r.pollAfter(20 * time.Second)
	return r
}

func TestRecordedResults(t *testing.T) {
	// Later versions have only appended columns.
	for version, columns := range map[string]int{"1.5": 62, "2.0": 90, "2.6": math.MaxInt} {
		r := countRecording(t, columns)
		for _, c := range recordedCases {
			if got := r.describe(core.PathID("/" + c.backend)); got != c.want {
				t.Errorf("columns of HAProxy %s: if %s (%s), the requests are %q, want %q", version, c.situation, c.backend, got, c.want)
			}
		}
	}
}

func TestRecordedDetails(t *testing.T) {
	r := countRecording(t, math.MaxInt)

	if got := r.sample["/404"][0].Requests; got.Rejected != 10 || got.Sent != 10 {
		t.Errorf("requests with 404 = %+v, want 10 that were sent and rejected", got)
	}
	if got := r.sample["/refused"][0]; got.Requests.Sent != 10 || got.ErrorsPerSecond != 10.0/14 || got.RequestsPerSecond != 10.0/14 {
		t.Errorf("refused requests = %+v, want 10 in the 14 seconds of the process", got)
	}

	slow := r.sample["/slow"][0]
	want := types.SlowRequests{10, 10}
	if slow.Slow != want || slow.Instances[0].Slow != want || math.Abs(slow.MeanLatencyMs-600) > 50 {
		t.Errorf("slow requests = %+v, want a latency of about 600 ms", slow)
	}
}

func TestEachRequestCountsOnce(t *testing.T) {
	h := startFakeHAProxy(t)
	r := newRig(t, h.address)
	r.addApp("/web", nil)
	r.addInstance("/web", "a", "10.0.0.1", 31000)

	for _, step := range []struct {
		name                               string
		seconds, uptime, succeeded, failed int
		want                               string
	}{
		{"the first response", 0, 3, 1000, 500, ""},
		{"the same process", 5, 8, 1010, 500, "10/0"},
		{"a reload", 5, 2, 4, 1, "4/1"},
		{"the old process", 5, 18, 1020, 600, ""},
		{"the new process again", 5, 12, 9, 1, "5/0"},
		{"a reload with higher counters", 5, 4, 30, 2, "30/2"},
		{"a rounded uptime", 5, 8, 31, 2, "1/0"},
		{"another reload", 5, 0, 2, 2, "2/2"},
		{"a reload just after that", 5, 4, 8, 0, "6/0"},
		{"the process before that reload", 5, 10, 2, 2, ""},
		{"the process after that reload", 5, 14, 9, 0, "1/0"},
		{"a long gap", 60, 74, 500, 400, ""},
		{"the end of the gap", 5, 79, 501, 400, "1/0"},
		{"a process whose clock has stood still", 25, 80, 502, 400, ""},
		{"the same process after that", 5, 85, 503, 400, "1/0"},
	} {
		h.respond(formatStatistics(step.uptime, fakeServer{"web_10000", "10_0_0_1_31000", step.succeeded, step.failed}))
		r.pollAfter(time.Duration(step.seconds) * time.Second)
		if got, _, _ := strings.Cut(r.describe("/web"), " "); got != step.want {
			t.Errorf("after %s, the requests are %q, want %q", step.name, got, step.want)
		}
	}
}

func TestTruncatedResponseIsNoBaseline(t *testing.T) {
	h := startFakeHAProxy(t)
	r := newRig(t, h.address)
	r.addApp("/web", nil)
	r.addInstance("/web", "a", "10.0.0.1", 31000)

	h.respond(formatStatistics(100))
	r.pollAfter(0)
	h.respond(formatStatistics(105, fakeServer{"web_10000", "10_0_0_1_31000", 0, 500}))
	if got := r.pollAfter(pollInterval); got != "" {
		t.Errorf("requests = %q, want none for a backend that the previous response lacked", got)
	}
}

func TestNames(t *testing.T) {
	h := startFakeHAProxy(t)
	r := newRig(t, h.address)

	r.addApp("/shop/web.v2", nil)
	r.addInstance("/shop/web.v2", "1", "agent", 31000, 31001)
	r.addInstance("/shop/web.v2", "2", "agent.example", 31000)
	r.addInstance("/shop/web.v2", "3", "10.0.0.3", 31000)

	overlay := &core.App{ID: "/overlay", Version: version, Networks: []core.Network{{Mode: core.NetworkContainer}}}
	r.state.PutSpec(overlay)
	r.addInstance("/overlay", "1", "agent")
	r.addInstance("/overlay", "2", "agent")

	// The name of the deployment group collides with that of the app /api/v1.
	group := map[string]string{"HAPROXY_DEPLOYMENT_GROUP": "api_v1"}
	for n, id := range []core.PathID{"/blue", "/green"} {
		r.addApp(id, group)
		r.addInstance(id, "1", "agent", 32000+n)
	}
	r.addApp("/api/v1", nil)
	r.addInstance("/api/v1", "1", "agent", 32002)

	h.respond(formatStatistics(100))
	r.pollAfter(0)
	h.respond(formatStatistics(3,
		fakeServer{"shop_web.v2_10000", "agent_10_0_0_1_31000", 1, 0},
		fakeServer{"shop_web.v2_10000", "agent_example_10_0_0_2_31000", 2, 0},
		fakeServer{"shop_web.v2_10000", "10_0_0_3_31000", 3, 0},
		fakeServer{"shop_web.v2_10000", "static", 0, 4},
		fakeServer{"shop_web.v2_10001", "agent_10_0_0_1_31001", 10, 0},
		fakeServer{"overlay_10002", "agent_172_16_0_1_80", 1, 0},
		fakeServer{"overlay_10002", "agent_172_16_0_2_80", 0, 2},
		fakeServer{"api_v1_10003", "agent_10_0_0_1_32000", 5, 0},
		fakeServer{"api_v1_10003", "agent_10_0_0_1_32001", 0, 6},
		fakeServer{"api_v1_10004", "agent_10_0_0_1_32002", 7, 0},
		fakeServer{"api_v1_10005", "static", 0, 8},
		fakeServer{"deleted_10006", "agent_10_0_0_1_31000", 0, 9}))

	want := "/api/v1 7/0 (1 7/0); /blue 5/0 (1 5/0); /green 0/6 (1 0/6); /overlay 1/2 (1 1/0, 2 0/2); " +
		"/shop/web.v2 none 0/4, 16/0 (1 11/0, 2 2/0, 3 3/0)"
	if got := r.pollAfter(pollInterval); got != want {
		t.Errorf("requests =\n%s\nwant\n%s", got, want)
	}
}

func TestReusedPort(t *testing.T) {
	h := startFakeHAProxy(t)
	r := newRig(t, h.address)
	r.addApp("/web", nil)
	first := r.addInstance("/web", "a", "10.0.0.1", 31000)

	uptime := 100
	check := func(name string, succeeded, failed int, want string) {
		uptime += 5
		h.respond(formatStatistics(uptime, fakeServer{"web_10000", "10_0_0_1_31000", succeeded, failed}))
		if got := r.pollAfter(pollInterval); got != want {
			t.Errorf("after %s, the requests are %q, want %q", name, got, want)
		}
	}

	check("the first response", 0, 0, "")
	r.state.RemoveInstance(first.ID)
	check("the instance has terminated", 0, 3, "/web 0/3 (a 0/3)")
	r.addInstance("/web", "b", "10.0.0.1", 31000)
	check("another instance has taken the port", 1, 5, "/web 1/2")
	check("that instance has served alone", 5, 5, "/web 4/0 (b 4/0)")
}

// TestLatencyFollowsChanges feeds a model of HAProxy's moving average with two responses per sample.
func TestLatencyFollowsChanges(t *testing.T) {
	for _, isWarm := range []bool{false, true} {
		var current row
		var sum float64
		for _, phase := range []struct{ responses, latencyMs, toleranceMs float64 }{
			{2000, 3000, 520}, {20, 5, 520}, {4000, 5, 520}, {1000, 5, 20}, {20, 3000, 520},
		} {
			for range int(phase.responses) / 2 {
				earlier := current
				for range 2 {
					current.served++
					divisor := float64(averageWindow)
					if isWarm && current.served <= averageWindow {
						divisor = float64(current.served)
					} else {
						sum -= math.Ceil(sum / averageWindow)
					}
					sum += phase.latencyMs
					current.averageMs = uint64(math.Ceil(sum / divisor))
				}

				if got := estimateLatencyMs(earlier, current, isWarm); math.Abs(got-phase.latencyMs) > phase.toleranceMs {
					t.Fatalf("warm average %t, response %d: latency = %.0f ms, want %+v", isWarm, current.served, got, phase)
				}
			}
		}
	}
}
