package watch

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/types"
)

// feedLeader serves the real feed. Without a snapshot, it is a Marathon.
type feedLeader struct {
	snap    atomic.Pointer[state.Snapshot]
	applied atomic.Uint64 // the batch in the last report
}

func (l *feedLeader) Snapshot() *state.Snapshot { return l.snap.Load() }

// AwaitChange returns at once, so the feed checks the snapshot after each pause.
func (*feedLeader) AwaitChange(context.Context, *state.Snapshot) bool { return true }

func (l *feedLeader) Submit(_ context.Context, cmd machine.Command) (any, error) {
	for _, report := range cmd.(machine.ReportAgents).Reports {
		if report.Applied != nil {
			l.applied.Store(report.Applied.Batch)
		}
	}
	return nil, nil
}

// lead publishes a state, in which a kill of the given batch waits for the agent.
func (l *feedLeader) lead(st *state.State, term int64, batch uint64) {
	stop := core.EventPosition{Batch: batch, Index: 1}
	st.SetGauges(state.Gauges{LastStop: stop})
	st.SetAgentWaits(map[string]core.EventPosition{"agent": stop}, nil)
	l.snap.Store(st.Snapshot(batch, term, 1))
}

func (l *feedLeader) startAgent(t *testing.T, marathon *fakeAPI) *testWatcher {
	hub := agentfeed.NewHub(agentfeed.Config{Loop: l, CheckLeadership: func() error { return nil },
		Cluster:   func(*state.Snapshot) agentfeed.Cluster { return agentfeed.Cluster{} },
		Releasing: func(*state.Snapshot) []core.PathID { return nil }})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != types.AgentPath || hub.Serve(w, r, agentfeed.Subscription{ID: "agent"}, false) != nil {
			marathon.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)

	return startWatcher(t, &fakeAPI{Server: server}, func(w *Watcher) {
		w.config.Agent = &Agent{
			Names:         func() core.AgentNames { return core.AgentNames{Resolver: "247.0.0.0"} },
			TakeResponses: func(map[core.PathID]bool) map[core.PathID][]core.InstanceResponses { return nil },
		}
	})
}

// putApp adds the app /a with one running task for each port.
func putApp(st *state.State, ports ...int) *state.State {
	st.PutSpec(&core.App{ID: "/a", Version: 1000, Instances: 1, PortDefinitions: []core.PortDefinition{{}}})
	for _, port := range ports {
		st.PutInstance(&core.Instance{ID: core.InstanceID(instanceID(port)), Spec: "/a", Version: 1000, Condition: core.Running,
			Agent: &core.AgentInfo{Host: "127.0.0.1"},
			Tasks: []core.Task{{ID: core.TaskID(taskID(port)), Condition: core.Running, HostPorts: []int{port}, StartedAt: 1000,
				Status: &core.TaskStatus{State: core.TaskRunning}}}})
	}
	return st
}

func TestAgentKeepsItsRoutesWithAnEmptyStore(t *testing.T) {
	task := httptest.NewServer(nil)
	defer task.Close()
	port := task.Listener.Addr().(*net.TCPAddr).Port
	original := "/a " + strconv.Itoa(port)

	l := &feedLeader{}
	api := newFakeAPI(t)
	l.lead(putApp(state.New(), port), 5, 1)
	w := l.startAgent(t, api)
	w.waitFor(original)

	confirm := func(st *state.State, batch uint64, want string) {
		t.Helper()
		l.lead(st, 1, batch)
		w.waitUntil("the agent has confirmed", func() bool { return l.applied.Load() == batch })
		if got := describe(w.latest.Load()); got != want {
			t.Errorf("table = %q, want %q", got, want)
		}
	}
	st := state.New()
	confirm(st, 2, original)
	confirm(putApp(st), 3, original)
	confirm(putApp(st, 1), 4, "/a 1")

	if n := api.count("/v2/apps"); n != 0 {
		t.Errorf("the agent has listed the apps %d times", n)
	}
}

func TestAgentFollowsMarathonAroundATakeover(t *testing.T) {
	l := &feedLeader{}
	marathon := newFakeAPI(t, newApp("/a", 1))
	marathon.etag = ""
	w := l.startAgent(t, marathon)
	w.waitFor("/a 1")

	l.lead(putApp(state.New(), 1, 2), 1, 1)
	w.waitFor("/a 1 2")

	marathon.setApps(newApp("/a", 3))
	l.snap.Store(nil)
	w.waitFor("/a 3")

	// The agent must not resume from the apps that it had before it followed Marathon.
	l.lead(putApp(state.New(), 1, 2), 2, 1)
	w.waitFor("/a 1 2")
}

func TestAgentKeepsUnchangedAppsAfterAFailover(t *testing.T) {
	withApp := func(id core.PathID) *state.State {
		st := putApp(state.New(), 1)
		st.PutSpec(&core.App{ID: id, Version: 1000})
		return st
	}

	l := &feedLeader{}
	l.lead(withApp("/old"), 1, 1)
	w := l.startAgent(t, newFakeAPI(t))
	w.waitUntil("the agent has confirmed", func() bool { return l.applied.Load() == 1 })
	unchanged := w.latest.Load().Apps[0]

	l.lead(withApp("/new"), 2, 2)
	w.waitUntil("the agent has confirmed", func() bool { return l.applied.Load() == 2 })
	if apps := w.latest.Load().Apps; len(apps) != 2 || apps[0] != unchanged || apps[1].ID != "/new" {
		t.Errorf("table = %q, want the same /a as before, and /new", describe(w.latest.Load()))
	}
}
