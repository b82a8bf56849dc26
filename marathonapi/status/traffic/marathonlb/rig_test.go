package marathonlb

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const version core.Timestamp = 1000

// rig is a Reader with a simulated clock.
type rig struct {
	*Reader
	t     *testing.T
	state *state.State
	now   time.Time

	mu     sync.Mutex
	sample map[core.PathID][]types.VersionTraffic // of the last poll
}

func newRig(t *testing.T, targets ...string) *rig {
	r := &rig{t: t, state: state.New(), now: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)}
	r.Reader = New(Config{
		Targets: targets,
		View:    func() *state.View { return &r.state.View },
		Now:     func() time.Time { return r.now },
		Add: func(_ *state.View, _ string, sample map[core.PathID][]types.VersionTraffic, _ core.Timestamp) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.sample = sample
		},
	})
	return r
}

// pollAfter advances the clock, polls once and describes the sample.
func (r *rig) pollAfter(d time.Duration) string {
	r.now = r.now.Add(d)
	r.sample = nil
	r.poll(r.t.Context())

	var parts []string
	for spec := range r.state.SpecsBelow(core.Root) {
		if text := r.describe(spec.SpecID()); text != "" {
			parts = append(parts, string(spec.SpecID())+" "+text)
		}
	}
	return strings.Join(parts, "; ")
}

// describe returns the succeeded and failed requests of an app, as in "5/1 (a 5/0, b 0/1)". The prefix "none" marks those without a
// version.
func (r *rig) describe(id core.PathID) string {
	var versions []string
	for _, v := range r.sample[id] {
		text := fmt.Sprintf("%d/%d", v.Requests.Succeeded, v.Requests.Failed)
		if v.Version == 0 {
			text = "none " + text
		}

		var instances []string
		for _, i := range v.Instances {
			_, name, _ := strings.Cut(string(i.Instance), ".instance-")
			instances = append(instances, fmt.Sprintf("%s %d/%d", name, i.Requests.Succeeded, i.Requests.Failed))
		}
		if len(instances) > 0 {
			text += " (" + strings.Join(instances, ", ") + ")"
		}
		versions = append(versions, text)
	}
	return strings.Join(versions, ", ")
}

func (r *rig) addApp(id core.PathID, labels map[string]string) *core.App {
	app := &core.App{ID: id, Version: version, Instances: 1, Labels: labels}
	r.state.PutSpec(app)
	return app
}

func (r *rig) addInstance(id core.PathID, name, host string, ports ...int) *core.Instance {
	i := &core.Instance{
		ID: core.InstanceID(strings.ReplaceAll(string(id[1:]), "/", "_") + ".instance-" + name), Spec: id, Version: version,
		Condition: core.Running, Goal: core.GoalRunning, Incarnation: 1, ActiveSince: core.NewTimestamp(r.now),
		Agent: &core.AgentInfo{Engine: core.Mesos, Host: host},
		Tasks: []core.Task{{Condition: core.Running, HostPorts: ports, IPs: []core.IPAddress{{Address: "172.16.0." + name}}}},
	}
	r.state.PutInstance(i)
	return i
}

// fakeHAProxy serves the statistics that a test has set.
type fakeHAProxy struct {
	address string

	mu      sync.Mutex
	handler http.HandlerFunc
}

func startFakeHAProxy(t *testing.T) *fakeHAProxy {
	h := &fakeHAProxy{handler: http.NotFound}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.handler(w, r)
	}))
	t.Cleanup(server.Close)
	h.address = server.Listener.Addr().String()
	return h
}

func (h *fakeHAProxy) handle(handler http.HandlerFunc) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handler = handler
}

func (h *fakeHAProxy) respond(body string) {
	h.handle(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
}

const minimalHeader = "# pxname,svname,type,lastchg,stot,hrsp_2xx,hrsp_5xx,hrsp_1xx,hrsp_3xx,hrsp_4xx,econ,eresp,wretr,wredis,\n"

// fakeServer is a server that has sent the given numbers of 200s and 500s.
type fakeServer struct {
	backend, name     string
	succeeded, failed int
}

// formatStatistics returns the CSV of a process with an uptime in seconds. The servers of one backend must be adjacent.
func formatStatistics(uptime int, servers ...fakeServer) string {
	line := func(s fakeServer, kind string) string {
		return fmt.Sprintf("%s,%s,%s,%d,%d,%d,%d,0,0,0,0,0,0,0,\n",
			s.backend, s.name, kind, uptime, s.succeeded+s.failed, s.succeeded, s.failed)
	}

	text := minimalHeader + line(fakeServer{backend: "stats", name: "BACKEND"}, backendRow)
	var total fakeServer
	for n, s := range servers {
		text += line(s, serverRow)
		total = fakeServer{s.backend, "BACKEND", total.succeeded + s.succeeded, total.failed + s.failed}
		if n+1 == len(servers) || servers[n+1].backend != s.backend {
			text += line(total, backendRow)
			total = fakeServer{}
		}
	}
	return text
}
