package handlers

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/marathonapi/definitions"
)

// TestMain makes garbage collection less frequent, because the tests create thousands of short-lived servers.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}

// memoryStore accepts and discards every batch.
type memoryStore struct{}

func (memoryStore) Commit(context.Context, uint64, []state.Write) error { return nil }

// alwaysLeader is a Leadership in which this process always leads.
type alwaysLeader struct{ left chan string }

func (alwaysLeader) Leader() (string, bool)   { return "127.0.0.1:8080", true }
func (alwaysLeader) Leading() bool            { return true }
func (alwaysLeader) Changed() <-chan struct{} { return nil }
func (a alwaysLeader) Abdicate(_ context.Context, request Abdication) error {
	a.left <- request.Backup
	return nil
}

// rig is a server in front of a real machine and loop, without Mesos.
type rig struct {
	*testing.T
	*Server
	loop *loop.Loop
	web  *httptest.Server
	lead alwaysLeader
}

// latePublisher breaks the initialization cycle between the loop, which publishes to the server, and the server, which calls the
// loop.
type latePublisher struct{ s *Server }

func (l *latePublisher) Publish(term int64, seq uint64, n []core.Event) { l.s.Publish(term, seq, n) }

func newRig(t *testing.T, cfg Config, change func(*machine.Config)) *rig {
	t.Helper()
	mc := machine.DefaultConfig()
	if change != nil {
		change(&mc)
	}
	publisher := &latePublisher{}
	l := loop.New(loop.Config{Machine: machine.New(mc, state.New()), Store: memoryStore{}, Publisher: publisher,
		Term: 7, Seed: 1, MaxRows: mc.MaxRows})
	r := &rig{T: t, loop: l, lead: alwaysLeader{make(chan string, 1)}}
	cfg.HostPort, cfg.Plan, cfg.Offers, cfg.Version = "127.0.0.1:8080", mc.Plan, mc.Offers, "1.11.24"
	r.Server = New(cfg, Deps{Loop: l, Leadership: r.lead})
	publisher.s = r.Server
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	r.web = httptest.NewServer(r.Server.Handler())
	t.Cleanup(func() {
		r.Server.Close()
		r.web.Close()
		stop()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("loop: %v", err)
		}
	})
	return r
}

// reply is a response whose body has been read.
type reply struct {
	*http.Response
	body string
}

func (r *rig) do(method, path, body string, header ...string) reply {
	r.Helper()
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}
	req, err := http.NewRequest(method, r.web.URL+path, in)
	if err != nil {
		r.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}

	// Give each request its own goroutine in the server. The race detector leaks a frame of a goroutine's call stack in some method
	// wrappers, and stores that stack with every allocation, so its memory grows with the square of the requests on one connection.
	req.Close = true
	res, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		r.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		r.Fatal(err)
	}
	got := reply{res, string(text)}
	checkOpenAPI(r.T, method, path, body, got)
	return got
}

// must calls do and checks the status.
func (r *rig) must(status int, method, path, body string, header ...string) reply {
	r.Helper()
	got := r.do(method, path, body, header...)
	if got.StatusCode != status {
		r.Fatalf("%s %s: %d %s, want %d", method, path, got.StatusCode, got.body, status)
	}
	return got
}

func fixtureConfig(m map[string]string) Config {
	c := Config{Definitions: definitions.Config{MesosRole: m["mesos_role"],
		DefaultNetworkName: m["default_network_name"], Features: map[string]bool{},
		NewGroupEnforceRole: m["new_group_enforce_role"] == "top"}}
	for _, f := range strings.Split(m["enable_features"], ",") {
		c.Definitions.Features[f] = true
	}
	return c
}
