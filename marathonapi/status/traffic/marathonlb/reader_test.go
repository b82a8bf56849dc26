package marathonlb

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/core"
)

var external = map[string]string{"HAPROXY_GROUP": "external"}

func (r *rig) wantProblem(when, want string) {
	r.t.Helper()
	got := strings.Join(r.Problems(), "\n")
	if !strings.Contains(got, want) || len(r.Problems()) != min(len(want), 1) {
		r.t.Errorf("%s, the problems are %q, want %q", when, got, want)
	}
}

func (r *rig) wantUnobserved(spec core.RunSpec, want string) {
	r.t.Helper()
	if got := r.DescribeUnobserved(spec, false); !strings.Contains(got, want) || (got == "") != (want == "") {
		r.t.Errorf("the note for %s is %q, want %q", spec.SpecID(), got, want)
	}
}

func TestTargets(t *testing.T) {
	r := newRig(t)
	r.addApp("/host", nil)
	r.addInstance("/host", "1", "agent1")
	stopping := r.addInstance("/host", "2", "agent2").Clone()
	stopping.Goal = core.GoalDecommissioned
	r.state.PutInstance(stopping)

	for id, mode := range map[core.PathID]string{"/bridge": core.NetworkBridge, "/overlay": core.NetworkContainer} {
		r.state.PutSpec(&core.App{ID: id, Version: version, Networks: []core.Network{{Mode: mode}},
			Container: &core.Container{PortMappings: []core.PortMapping{{ContainerPort: 80}, {ContainerPort: 9090}}}})
	}
	r.addInstance("/bridge", "1", "agent1", 31000, 31001)
	r.addInstance("/overlay", "1", "agent1", 0, 0)

	for value, want := range map[string]string{
		"lb1.example": "lb1.example:9090", "10.0.0.5:81": "10.0.0.5:81", "::1": "[::1]:9090", "[::1]:81": "[::1]:81",
		"/host": "agent1:9090", "/host:81": "agent1:81", "/bridge": "agent1:31001", "/overlay": "172.16.0.1:9090",
	} {
		target, err := parseTarget(value)
		if got := target.addresses(&r.state.View); err != nil || !slices.Equal(got, []string{want}) {
			t.Errorf("%s: addresses = %v, error = %v, want %s", value, got, err, want)
		}
	}

	for value := range strings.FieldsSeq("/ /Upper http://lb http://lb:9090 lb:0 lb:70000 lb: :9090 user:pw@lb lb/stats") {
		if CheckTarget(value) == nil {
			t.Errorf("%s is accepted, want an error", value)
		}
	}
}

func TestUnreadableSourceIsReported(t *testing.T) {
	respond := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
	}
	elsewhere := startFakeHAProxy(t)
	elsewhere.respond(formatStatistics(1))

	for name, c := range map[string]struct {
		handler http.HandlerFunc
		want    string
	}{
		"password":      {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }, "status 401"},
		"redirect":      {http.RedirectHandler("http://"+elsewhere.address, http.StatusFound).ServeHTTP, "status 302"},
		"closed":        {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "EOF"},
		"empty":         {respond(""), "not HAProxy's statistics"},
		"page":          {respond("<html>\n"), "not HAProxy's statistics"},
		"short row":     {respond(minimalHeader + "web_80,a,2,5"), "not HAProxy's statistics"},
		"too many rows": {respond(minimalHeader + strings.Repeat(strings.Repeat(",", 14)+"\n", maxRows+1)), "exceed"},
		"too large":     {respond(strings.Repeat("x", maxResponseBytes+1)), "exceed"},
	} {
		h := startFakeHAProxy(t)
		h.handle(c.handler)
		r := newRig(t, h.address)

		r.pollAfter(0)
		r.wantProblem(name+": at first", "")
		r.pollAfter(maxSilence)
		r.wantProblem(name+": after a minute", c.want)

		h.respond(formatStatistics(1))
		r.pollAfter(pollInterval)
		r.wantProblem(name+": after the repair", "")
	}
}

func TestAppsSayThatTheyAreNotObserved(t *testing.T) {
	first, second := startFakeHAProxy(t), startFakeHAProxy(t)
	r := newRig(t, first.address, second.address)
	onFirst, onSecond, onBoth := r.addApp("/first", nil), r.addApp("/second", external), r.addApp("/both", external)
	unrouted := r.addApp("/unrouted", nil)

	serve := func(h *fakeHAProxy, uptime int, name string) {
		h.respond(formatStatistics(uptime, fakeServer{backend: name + "_1", name: "a_1"}, fakeServer{backend: "both_2", name: "a_2"}))
	}

	// The apps of a source that has never responded are unknown.
	serve(second, 0, "second")
	r.pollAfter(0)
	r.pollAfter(maxSilence)
	r.wantUnobserved(onSecond, "only in part")
	r.wantUnobserved(r.addApp("/labeled", external), "not observed")

	serve(first, 100, "first")
	r.pollAfter(pollInterval)
	r.wantUnobserved(onBoth, "")

	first.handle(http.NotFound)
	r.pollAfter(maxSilence)
	r.wantUnobserved(onFirst, "not observed")
	r.wantUnobserved(onBoth, "only in part")
	r.wantUnobserved(onSecond, "")
	r.wantUnobserved(unrouted, "")
	if got := r.DescribeUnobserved(r.addApp("/on-gateway", external), true); got != "" {
		t.Errorf("an app that only a gateway serves has the note %q", got)
	}
}

func TestFollowsTheTasksOfAnApp(t *testing.T) {
	r := newRig(t, "/lb")
	r.pollAfter(maxSilence)
	r.wantProblem("without the app", "/lb does not exist")

	r.state.PutSpec(&core.App{ID: "/lb", Version: version, Networks: []core.Network{{Mode: core.NetworkBridge}},
		Container: &core.Container{PortMappings: []core.PortMapping{{ContainerPort: 9090}}}})
	launch := func() *fakeHAProxy {
		h := startFakeHAProxy(t)
		host, port, _ := net.SplitHostPort(h.address)
		number, _ := strconv.Atoi(port)
		r.addInstance("/lb", "1", host, number) // It replaces the previous task.
		return h
	}

	for range 3 {
		h := launch()
		r.pollAfter(pollInterval)
		r.pollAfter(30 * time.Second)
		h.respond(formatStatistics(1))
		r.pollAfter(pollInterval)
		r.wantProblem("after a restart", "")
	}

	for range 3 {
		launch()
		r.pollAfter(25 * time.Second)
	}
	r.wantProblem("while the tasks keep crashing", "No task of /lb has served")
	r.pollAfter(maxSilence)
	r.wantProblem("while one task is silent", "status 404")
}

func TestSharedAddressIsReported(t *testing.T) {
	h := startFakeHAProxy(t)
	r := newRig(t, h.address)

	for _, uptime := range []int{500, 1, 510, 11} {
		h.respond(formatStatistics(uptime))
		r.pollAfter(pollInterval)
		r.wantProblem("during a reload", "")
	}
	for _, uptime := range []int{36, 565} {
		h.respond(formatStatistics(uptime))
		r.pollAfter(25 * time.Second)
	}
	r.wantProblem("long after the reload", "Several HAProxy processes")
}

func TestAddressesAreLimited(t *testing.T) {
	var targets []string
	for range maxAddresses + 1 {
		targets = append(targets, startFakeHAProxy(t).address)
	}

	r := newRig(t, append(targets, targets[0])...)
	r.pollAfter(0)
	r.wantProblem("with too many addresses", "only 32 of the 33 addresses")
	if len(r.sources) != maxAddresses {
		t.Errorf("sources = %d, want %d", len(r.sources), maxAddresses)
	}
}
