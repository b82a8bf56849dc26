package agentfeed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/client"
)

var testNames = core.AgentNames{Resolver: "247.0.0.0"}

// testLeader serves a feed of a state that the test changes directly.
type testLeader struct {
	*state.State
	t       *testing.T
	hub     *Hub
	api     *client.Client
	snap    atomic.Pointer[state.Snapshot]
	reads   atomic.Int64  // calls of Snapshot
	commits chan struct{} // holds a value after a commit
	batches chan []machine.AgentReport
	served  chan struct{} // receives a value when a request has ended
}

func (l *testLeader) Snapshot() *state.Snapshot {
	l.reads.Add(1)
	return l.snap.Load()
}

func (l *testLeader) commit(term int64) {
	l.snap.Store(l.State.Snapshot(1, term, 1))
	select {
	case l.commits <- struct{}{}:
	default:
	}
}

func (l *testLeader) AwaitChange(ctx context.Context, seen *state.Snapshot) bool {
	for l.snap.Load() == seen {
		select {
		case <-l.commits:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (l *testLeader) Submit(_ context.Context, cmd machine.Command) (any, error) {
	l.batches <- cmd.(machine.ReportAgents).Reports
	return nil, nil
}

// newLeader returns a leader with one app, which is not yet reachable over the network.
func newLeader(t *testing.T) *testLeader {
	l := &testLeader{State: state.New(), t: t, commits: make(chan struct{}, 1),
		batches: make(chan []machine.AgentReport, 9), served: make(chan struct{}, 9)}
	l.PutSpec(&core.App{ID: "/db", Version: 1000, Instances: 2,
		Labels:          map[string]string{"HAPROXY_0_VHOST": "private"},
		Env:             map[string]core.EnvValue{"PASSWORD": {Value: "private"}},
		PortDefinitions: []core.PortDefinition{{Labels: map[string]string{"VIP_0": "/db:80", "note": "private"}}}})
	l.putTask(1)
	l.commit(1)

	l.hub = NewHub(Config{Loop: l, CheckLeadership: func() error { return nil },
		Cluster:   func(*state.Snapshot) Cluster { return Cluster{} },
		Releasing: func(*state.Snapshot) []core.PathID { return nil }})
	l.hub.maxAgents = 2
	return l
}

func startLeader(t *testing.T) *testLeader {
	l := newLeader(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.FormValue("id")
		if err := l.hub.Serve(w, r, Subscription{ID: id}, id == "user"); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
		l.served <- struct{}{}
	}))
	t.Cleanup(server.Close)
	l.api, _ = client.New([]string{server.URL}, client.Options{})
	return l
}

func (l *testLeader) putTask(port int) core.InstanceID {
	id := core.NewInstanceID("/db", fmt.Sprintf("00000000-0000-0000-0000-%012d", port))
	l.PutInstance(&core.Instance{ID: id, Spec: "/db", Version: 1000, Condition: core.Running, Agent: &core.AgentInfo{Host: "h"},
		Tasks: []core.Task{{ID: id.TaskID(core.AppContainer, 1), Condition: core.Running, HostPorts: []int{0, port},
			Status: &core.TaskStatus{State: core.TaskRunning}}}})
	return id
}

// connect returns a connection and its full update.
func (l *testLeader) connect(id string) (*Conn, []Change) {
	conn := l.dial(id, nil)
	_, changes := l.receive(conn)
	return conn, changes
}

func (l *testLeader) dial(id string, known *Digests) *Conn {
	socket, err := l.api.DialAgentFeed(l.t.Context(), 0, url.Values{"id": {id}}, known.header())
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = socket.CloseNow() })
	return &Conn{socket: socket}
}

// receive returns the next update that is not a heartbeat.
func (l *testLeader) receive(conn *Conn) (*Update, []Change) {
	for {
		update, err := conn.Receive(l.t.Context())
		if err != nil {
			l.t.Fatal(err)
		}
		if changes, _ := update.Changes(); len(changes) > 0 || update.IsAwaited {
			return update, changes
		}
	}
}

func (l *testLeader) expectClosed(conn *Conn) {
	l.t.Helper()
	for range 3 {
		if _, err := conn.Receive(l.t.Context()); err != nil && !errors.Is(err, errSilent) {
			return
		}
	}
	l.t.Fatal("the connection is still open")
}

func TestFeedHasOnlyNamesAndAddresses(t *testing.T) {
	_, full := startLeader(t).connect("a")
	encoded, _ := json.Marshal(full)
	for part, want := range map[string]bool{"private": false, "/db:80": true, `"HostPorts":[1]`: true, string(core.Available): true} {
		if strings.Contains(string(encoded), part) != want {
			t.Errorf("feed = %s, want %q in it: %t", encoded, part, want)
		}
	}
}

func TestAgentOfNewTermGetsNoOldState(t *testing.T) {
	l := startLeader(t)
	old, _ := l.connect("a")

	// The broadcast gets no notice of this commit, as if it slept while the leadership ended and began again.
	l.putTask(2)
	l.snap.Store(l.State.Snapshot(1, 2, 1))

	if _, full := l.connect("b"); len(full[0].App.Tasks) != 2 {
		t.Errorf("tasks = %+v, want the two tasks of the new term", full[0].App.Tasks)
	}
	l.expectClosed(old)
}

func TestChangesLeadToTheFullState(t *testing.T) {
	l := startLeader(t)
	old := l.putTask(2)
	l.commit(1)
	conn, before := l.connect("a")

	l.RemoveInstance(old)
	l.putTask(3)
	l.commit(1)
	_, changes := l.receive(conn)
	_, after := l.connect("b")
	if got := changes[0].Apply(before[0].App.Tasks); !reflect.DeepEqual(got, after[0].App) || len(changes[0].App.Tasks) != 1 {
		t.Errorf("the change %+v leads to %+v, want one task and %+v", changes[0].App, got, after[0].App)
	}

	l.RemoveSpec("/db")
	l.commit(1)
	if _, changes := l.receive(conn); changes[0].Removed != "/db" {
		t.Errorf("changes = %+v, want the removal of /db", changes)
	}
}

func TestAwaitedAgentConfirms(t *testing.T) {
	l := startLeader(t)
	conn, _ := l.connect("a")
	stop := core.EventPosition{Batch: 7, Index: 2}
	l.putTask(2)
	l.SetGauges(state.Gauges{LastStop: stop})
	l.SetAgentWaits(map[string]core.EventPosition{"a": stop}, nil)
	l.commit(1)

	update, _ := l.receive(conn)
	if request, _ := l.receive(conn); !request.IsAwaited {
		t.Fatalf("update = %+v, want a request for a report", request)
	}
	for applied, want := range map[string]*core.EventPosition{update.Position: &stop, "2-9.9": nil} {
		if err := conn.Send(t.Context(), Report{Names: testNames, Applied: applied}); err != nil {
			t.Fatal(err)
		}
		if got := (<-l.batches)[0]; got.ID != "a" || !reflect.DeepEqual(got.Applied, want) {
			t.Errorf("report of %s = %+v, want the position %v", applied, got, want)
		}
	}
}

func TestConnectionsEnd(t *testing.T) {
	l := startLeader(t)
	user, _ := l.connect("user")
	replaced, _ := l.connect("a")
	agent, _ := l.connect("a")
	l.expectClosed(replaced)
	if _, err := l.api.DialAgentFeed(t.Context(), 0, url.Values{"id": {"b"}}, nil); err == nil {
		t.Fatal("an agent beyond the limit has connected")
	}

	l.hub.DisconnectUsers()
	l.expectClosed(user)
	l.putTask(2)
	l.commit(1)
	l.receive(agent)

	l.commit(2)
	l.expectClosed(agent)
	for range 4 {
		<-l.served
	}
	if l.hub.broadcast != nil {
		t.Error("the hub keeps its apps without agents")
	}
}

func TestBacklogIsLimited(t *testing.T) {
	for size, want := range map[int]int{1: maxBacklogUpdates, maxBacklogBytes / 4: 4, maxBacklogBytes + 1: 1} {
		e := &edition{number: 2 * maxBacklogUpdates}
		message := make([]byte, size)
		for range e.number {
			e.backlog = extendBacklog(e.backlog, message)
		}

		if _, _, err := new(session).messagesAfter(e.number-want-1, e); len(e.backlog) != want || !errors.Is(err, errBehind) {
			t.Errorf("backlog has %d messages of %d bytes and a slow agent gets %v, want %d and errBehind", len(e.backlog), size, err, want)
		}
	}
}

func TestQueuedReportsAreLimitedAndBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &testLeader{State: state.New(), batches: make(chan []machine.AgentReport)}
		l.commit(1)
		queue := &reportQueue{loop: l}
		startedAt := time.Now()
		for n := range 10 {
			queue.add(1, machine.AgentReport{}, maxQueuedBytes/4-entryBytes, n == 1)
		}

		if got := len(<-l.batches); got != 4 || time.Since(startedAt) != urgentDelay {
			t.Errorf("got %d reports after %s, want 4 after %s", got, time.Since(startedAt), urgentDelay)
		}
	})
}

func TestAgentCannotChooseItsHosts(t *testing.T) {
	sender := Subscription{ID: "stranger", Addresses: func() []string { return []string{"10.6.6.6"} }}
	report, err := parseReport([]byte(`{"names":{"hosts":["victim"],"resolver":"247.0.0.0"}}`), sender, 1)
	if got := fmt.Sprint(report.Names.Hosts, report.Addresses); err != nil || got != "[stranger] [10.6.6.6]" {
		t.Errorf("hosts and addresses = %s, %v, want those of the credentials", got, err)
	}
}

func TestInvalidReportsEndTheConnection(t *testing.T) {
	l := startLeader(t)
	for _, spoil := range []func(*Report){
		func(r *Report) { r.Names.Resolver = "--privileged" },
		func(r *Report) { r.Names.Hosts = make([]string, maxHosts+1) },
		func(r *Report) { r.Names.Version = "\x1b[2J" },
		func(r *Report) { r.Names.Problem = strings.Repeat("x", maxReportBytes) },
		func(r *Report) {
			r.Responses = map[core.PathID][]core.InstanceResponses{"/db": make([]core.InstanceResponses, MaxReportedInstances+1)}
		},
	} {
		conn, _ := l.connect("a")
		report := Report{Names: testNames}
		spoil(&report)
		_ = conn.Send(t.Context(), report) // The server may close the connection first.
		l.expectClosed(conn)
		<-l.served
	}
}

func TestOnlyRepeatedTimeoutsSlowDownAnAgent(t *testing.T) {
	var b backoff
	first := b.next(true)
	var longest time.Duration
	for range 100 {
		longest = max(longest, b.next(true))
	}

	if refused := b.next(false); first > minBackoff || longest < maxOverloadPause/2 || refused > maxBackoff {
		t.Errorf("pauses: %s after one timeout, up to %s after many, and %s after a refusal", first, longest, refused)
	}
}

func TestAgentsOfASmallClusterLookForTheLeaderMoreOften(t *testing.T) {
	l := startLeader(t)
	l.PutAgentGateway(&core.AgentGateway{ID: "a"})
	l.commit(1)
	conn, _ := l.connect("a")

	for _, c := range []struct {
		agents  int
		lostFor time.Duration
		want    time.Duration
	}{
		{conn.agents, 0, minBackoff},
		{conn.agents, failoverPeriod, maxBackoff},
		{1000, 0, 400 * time.Millisecond},
		{state.MaxAgentGateways, 0, maxBackoff},
		{0, 0, maxBackoff},
	} {
		b := backoff{agents: c.agents, lostAt: time.Now().Add(-c.lostFor)}
		for range 10 {
			b.next(false)
		}
		if b.base != c.want {
			t.Errorf("backoff of %d agents after %s = %s, want %s", c.agents, c.lostFor, b.base, c.want)
		}
	}
}

func TestOnlyEverySecondRefusalSkipsThePause(t *testing.T) {
	stopped := httptest.NewServer(nil)
	stopped.Close()
	api, _ := client.New([]string{stopped.URL}, client.Options{})
	_, refusal := api.DialAgentFeed(t.Context(), 0, nil, nil)

	var b backoff
	got := []bool{b.skipsPause(errSilent), b.skipsPause(refusal), b.skipsPause(refusal), b.skipsPause(refusal)}
	if want := []bool{false, true, false, true}; !reflect.DeepEqual(got, want) {
		t.Errorf("skipped pauses = %v, want %v", got, want)
	}
}

func TestAgentFollowsUntilItsReportIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &testLeader{State: state.New(), batches: make(chan []machine.AgentReport, 1)}
		l.commit(1)
		hub := &Hub{reports: reportQueue{loop: l}}
		hub.reports.add(1, machine.AgentReport{ID: "current", Applied: &core.EventPosition{}}, 0, false)
		hub.reports.add(1, machine.AgentReport{ID: "outdated"}, 0, false)

		for _, want := range []bool{true, false} {
			time.Sleep(ReportInterval)
			if current, outdated := hub.IsFollowing("current"), hub.IsFollowing("outdated"); current != want || outdated {
				t.Errorf("IsFollowing() = %t with current routes and %t without, want %t and false", current, outdated, want)
			}
		}
	})
}

func TestFeedSleepsUntilChangeOrHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		b := startBroadcast(l.hub, 1)
		defer b.stop()

		const heartbeats = 10
		time.Sleep(heartbeats*heartbeatInterval + heartbeatInterval/2)
		if reads, updates := l.reads.Load(), b.latest.Load().number; reads != 1+heartbeats || updates != 1+heartbeats {
			t.Errorf("the idle feed has read %d snapshots for %d updates, want %d of each", reads, updates, 1+heartbeats)
		}

		l.putTask(2)
		l.commit(1)
		synctest.Wait()
		if e := b.latest.Load(); e.changed != 2+heartbeats {
			t.Errorf("the last change is in update %d, want it at once in update %d", e.changed, 2+heartbeats)
		}
	})
}
