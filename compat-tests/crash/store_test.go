package crash

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/compat-tests/harness"
)

const (
	shortAway = 500 * time.Millisecond // shorter than the lease
	clients   = 16
	perClient = 12
)

// storeGone holds the exit codes that are valid after the server has lost its store. The code depends on whether it
// first notices the missing store, the lost lease, or the master's report of a successor.
var storeGone = map[int]bool{101: true, 103: true, 106: true}

// TestBriefStoreOutage checks that the server keeps running if it loses its etcd connection for less than the lease
// (R13, F8).
func TestBriefStoreOutage(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	link := p.linkStore()
	srv := p.server(p.ports.Next(t))
	api := harness.NewAPI(t, srv.Ready())
	api.Must("POST", "/v2/apps", sleepers(3), http.StatusCreated)
	before := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3)
	for _, lose := range []func(){link.Cut, link.Freeze} {
		n := len(before) + 1
		lose()
		answered := p.change(api, n)
		api.Must("GET", "/v2/apps/app", nil, http.StatusOK)
		time.Sleep(shortAway) // the outage
		link.Restore()
		if res := <-answered; res.Status != http.StatusOK {
			t.Errorf("a write during a short outage: %d %s", res.Status, res.Body)
		}
		if srv.HasExited() {
			t.Fatalf("the server exited with code %d during an outage shorter than its lease", srv.AwaitExit(0))
		}
		after := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", n)
		for id, pid := range before {
			if after[id] != pid {
				t.Errorf("task %s had process %d, now %d", id, pid, after[id])
			}
		}
		before = after
	}
	api.Must("DELETE", "/v2/apps/app?force=true", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}

// TestStoreOutage cuts the etcd connection for longer than the lease. The server must serve its last known state marked
// as stale, make no changes, and exit once etcd is back. The next server must find the state unchanged (R13, F8).
func TestStoreOutage(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	p.lease = awaitedTTL
	link := p.linkStore()
	port := p.ports.Next(t)
	srv := p.server(port)
	api := harness.NewAPI(t, srv.Ready())
	api.Must("POST", "/v2/apps", sleepers(3), http.StatusCreated)
	before := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3)
	for _, lose := range []func(){link.Cut, link.Freeze} {
		lose()
		harness.Await(t, settleLimit, "changes are refused for good", func() (bool, string) {
			res, err := api.Try("PUT", "/v2/apps/app?force=true", map[string]any{"instances": 9})
			return err == nil && res.Status == http.StatusServiceUnavailable &&
					strings.Contains(string(res.Body), "Changes are rejected"),
				fmt.Sprint(res.Status, string(res.Body), err)
		})
		res := api.Must("GET", "/v2/apps/app/tasks", nil, http.StatusOK)
		var list struct{ Tasks []harness.Task }
		if json.Unmarshal(res.Body, &list) != nil || len(list.Tasks) != len(before) || res.Header.Get("Warning") == "" {
			t.Errorf("a read in a long outage: %v %s, want %d tasks and a warning", res.Header, res.Body, len(before))
		}
		if srv.HasExited() {
			t.Fatalf("the server exited with code %d although no other server can become leader", srv.AwaitExit(0))
		}
		// The server considers its lease expired a little earlier than etcd does. Until then, its pending write could succeed.
		harness.Await(t, settleLimit, "etcd has revoked the lease", func() (bool, string) {
			keys, err := p.etcd.Client.Get(t.Context(), "/marathon/v1/leader/", clientv3.WithPrefix(), clientv3.WithCountOnly())
			return err == nil && keys.Count == 0, fmt.Sprint(keys, err)
		})
		link.Restore()
		began := time.Now()
		if code := srv.AwaitExit(settleLimit); !storeGone[code] {
			t.Errorf("exit code %d after a long outage, want 101, 103 or 106", code)
		}
		t.Logf("the server exited %s after its store recovered", time.Since(began).Round(time.Millisecond))
		srv = p.server(port)
		srv.Ready()
		if after := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", len(before)); !maps.Equal(after, before) {
			t.Errorf("tasks and processes are %v, they were %v", after, before)
		}
	}
	api.Must("DELETE", "/v2/apps/app?force=true", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}

// linkStore puts a link between etcd and the servers that are started from now on.
func (p *components) linkStore() *harness.Link {
	p.t.Helper()
	link := harness.NewLink(p.t, p.ports, strings.TrimPrefix(p.etcd.Endpoint, "http://"))
	p.endpoint = "http://" + link.Addr()
	return link
}

// change sets the number of instances in the background and returns a channel that receives the response.
func (p *components) change(api *harness.API, instances int) <-chan harness.Response {
	out := make(chan harness.Response, 1)
	go func() {
		res, err := api.Try("PUT", "/v2/apps/app?force=true", map[string]any{"instances": instances})
		if err != nil {
			res.Body = []byte(err.Error())
		}
		out <- res
	}()
	return out
}

// TestPartitionedLeader cuts only the leader off from etcd. It must stop acting before another server starts to,
// acknowledge no write that was not stored, and exit. The new leader's decisions must prevail.
func TestPartitionedLeader(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	p.lease = awaitedTTL
	link := p.linkStore()
	first := p.server(p.ports.Next(t))
	old := harness.NewAPI(t, first.Ready())
	old.Must("POST", "/v2/apps", sleepers(3), http.StatusCreated)
	before := old.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3)
	p.endpoint = p.etcd.Endpoint
	port := p.ports.Next(t)
	second := p.server(port)
	link.Freeze()
	answered := p.change(old, 8)
	began := time.Now()
	second.Ready()
	took := time.Since(began)
	young := harness.NewAPI(t, fmt.Sprintf("http://127.0.0.1:%d", port))
	if after := young.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3); !maps.Equal(after, before) {
		t.Errorf("tasks and processes are %v, they were %v", after, before)
	}
	young.Must("PUT", "/v2/apps/app?force=true", map[string]any{"instances": 4})
	four := young.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 4)
	if code := first.AwaitExit(settleLimit); !storeGone[code] {
		t.Errorf("the partitioned leader exited with code %d, want 101, 103 or 106", code)
	}
	t.Logf("the other server became leader after %s; the partitioned server exited after %s", took.Round(time.Millisecond),
		time.Since(began).Round(time.Millisecond))
	if res := <-answered; res.Status/100 == 2 {
		t.Errorf("a write without a store was acknowledged: %d %s", res.Status, res.Body)
	}
	link.Restore() // the old leader's pending writes now arrive and are fenced off
	harness.Await(t, settleLimit, "the new leader still leads", func() (bool, string) {
		res, err := young.Try("GET", "/v2/leader", nil)
		return err == nil && res.Status == http.StatusOK, fmt.Sprint(res.Status, err)
	})
	if after := young.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 4); !maps.Equal(after, four) {
		t.Errorf("tasks and processes are %v, they were %v", after, four)
	}
	young.Must("DELETE", "/v2/apps/app?force=true", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}

// TestReadYourWrites checks that a write is visible immediately after its 2xx response, on both the leader and a
// standby, with many concurrent clients.
func TestReadYourWrites(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	servers := make([]*harness.API, 2)
	for n := range servers {
		port := p.ports.Next(t)
		srv := p.server(port)
		servers[n] = harness.NewAPI(t, fmt.Sprintf("http://127.0.0.1:%d", port))
		if n == 0 {
			srv.Ready()
		}
		harness.Await(t, settleLimit, "the server answers", func() (bool, string) {
			res, err := servers[n].Try("GET", "/ping", nil)
			return err == nil && res.Status == http.StatusOK, fmt.Sprint(res.Status, err)
		})
	}
	var stale atomic.Int64
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			for n := range perClient {
				if bad := writeAndRead(servers[c%2], servers[(c+n)%2], fmt.Sprintf("/w%d/app%d", c, n)); bad != "" {
					stale.Add(1)
					t.Error(bad)
				}
			}
		})
	}
	all.Wait()
	t.Logf("%d clients, %d apps created, changed and deleted, %d stale responses", clients, clients*perClient,
		stale.Load())
	servers[0].Must("DELETE", "/v2/groups?force=true", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}

// writeAndRead creates, updates and deletes an app through one server and reads it through the other after each step.
// It returns a description of the first problem, or "".
func writeAndRead(write, read *harness.API, id string) string {
	step := func(method string, body any, want int) string {
		res, err := write.Try(method, "/v2/apps"+id+"?force=true", body)
		if err != nil || res.Status != want {
			return fmt.Sprintf("%s %s: %d %s %v", method, id, res.Status, res.Body, err)
		}
		return ""
	}
	look := func(status int, instances float64) string {
		res, err := read.Try("GET", "/v2/apps"+id, nil)
		if err != nil || res.Status != status {
			return fmt.Sprintf("GET %s after a write: %d %s %v, want %d", id, res.Status, res.Body, err, status)
		}
		app, _ := res.JSON().(map[string]any)["app"].(map[string]any)
		if status == http.StatusOK && app["instances"] != instances {
			return fmt.Sprintf("GET %s after a write: instances %v, want %v", id, app["instances"], instances)
		}
		return ""
	}
	app := map[string]any{"cmd": "exec sleep 100000", "cpus": 0.01, "mem": 16, "instances": 0}
	for _, bad := range []func() string{
		func() string { return step("PUT", app, http.StatusCreated) },
		func() string { return look(http.StatusOK, 0) },
		func() string { return step("PUT", map[string]any{"instances": 1}, http.StatusOK) },
		func() string { return look(http.StatusOK, 1) },
		func() string { return step("DELETE", nil, http.StatusOK) },
		func() string { return look(http.StatusNotFound, 0) },
	} {
		if text := bad(); text != "" {
			return text
		}
	}
	return ""
}
