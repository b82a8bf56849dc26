package crash

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// components holds etcd, an emulated Mesos and servers, which the tests make fail one at a time.
type components struct {
	t        *testing.T
	dir      string
	ports    *harness.Ports
	etcd     *harness.Etcd
	endpoint string // etcd endpoint that the servers use
	lease    string // --etcd_lease_ttl of the servers
	mesos    *harness.Process
	master   string
}

func newComponents(t *testing.T) *components {
	t.Helper()
	p := &components{t: t, dir: t.TempDir(), ports: harness.NewPorts(t), lease: leaseTTL}
	harness.KillLeftovers(t, p.dir)
	p.etcd = harness.StartEtcd(t, p.ports)
	p.endpoint = p.etcd.Endpoint
	p.master = "127.0.0.1:" + strconv.Itoa(p.ports.Next(t))
	p.startMesos()
	return p
}

func (p *components) startMesos() {
	p.t.Helper()
	_, port, _ := strings.Cut(p.master, ":")
	p.mesos = harness.StartMesos(p.t, "--port", port, "--work_dir", p.dir, "--resources", p.ports.Resources())
	p.mesos.Ready()
}

// server starts a server on the port without waiting for it.
func (p *components) server(port int) *harness.Process {
	p.t.Helper()
	return harness.Start(p.t, "server", "--master", p.master, "--etcd_endpoints", p.endpoint, "--http_address",
		"127.0.0.1",
		"--http_port", strconv.Itoa(port), "--hostname", "127.0.0.1", "--etcd_lease_ttl", p.lease)
}

func sleepers(n int) map[string]any {
	return map[string]any{"id": "/app", "cmd": "exec sleep 100000", "cpus": 0.01, "mem": 16, "instances": n}
}

// TestTasksDieWhileServerIsDown checks that a task that terminates while no server is running is replaced once a server is
// back, and that no other task is replaced.
func TestTasksDieWhileServerIsDown(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	port := p.ports.Next(t)
	srv := p.server(port)
	api := harness.NewAPI(t, srv.Ready())
	api.Must("POST", "/v2/apps", sleepers(4), http.StatusCreated)
	before := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 4)
	srv.Kill()
	victim := slices.Sorted(maps.Keys(before))[0]
	if err := syscall.Kill(before[victim], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	srv = p.server(port)
	srv.Ready()
	after := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 4)
	if _, there := after[victim]; there {
		t.Errorf("task %s is still listed", victim)
	}
	for id, pid := range before {
		if id != victim && after[id] != pid {
			t.Errorf("task %s had process %d, now %d", id, pid, after[id])
		}
	}
	api.Must("DELETE", "/v2/apps/app", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}

// TestMasterReturns checks that a restarted Mesos recovers its tasks and that the server reconnects. No task is
// restarted, and the server remains the leader (D-25).
func TestMasterReturns(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	srv := p.server(p.ports.Next(t))
	api := harness.NewAPI(t, srv.Ready())
	api.Must("POST", "/v2/apps", sleepers(3), http.StatusCreated)
	before := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3)
	for range 2 {
		p.mesos.Kill()
		api.Must("GET", "/v2/apps/app", nil, http.StatusOK)
		api.Must("PUT", "/v2/apps/later", map[string]any{"cmd": "exec sleep 100000", "cpus": 0.01, "mem": 16,
			"instances": 0})
		p.startMesos()
		if after := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3); !maps.Equal(after, before) {
			t.Errorf("tasks and processes are %v, they were %v", after, before)
		}
	}
	api.Must("PUT", "/v2/apps/app?force=true", map[string]any{"instances": 5})
	for id, pid := range before {
		if after := api.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 5); after[id] != pid {
			t.Errorf("task %s had process %d, now %d", id, pid, after[id])
		}
	}
	if srv.HasExited() {
		t.Error("the server exited unexpectedly")
	}
	api.Must("DELETE", "/v2/apps/app?force=true", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}

// TestStandby checks that a second server forwards requests and takes over when the leader dies, without affecting the tasks.
func TestStandby(t *testing.T) {
	t.Parallel()
	p := newComponents(t)
	first := p.server(p.ports.Next(t))
	leader := harness.NewAPI(t, first.Ready())
	port := p.ports.Next(t)
	second := p.server(port)
	standby := harness.NewAPI(t, fmt.Sprintf("http://127.0.0.1:%d", port))
	harness.Await(t, settleLimit, "the standby answers", func() (bool, string) {
		res, err := standby.Try(http.MethodGet, "/ping", nil)
		return err == nil && res.Status == http.StatusOK && res.JSON() == "pong", fmt.Sprint(res.Status, err)
	})
	res := standby.Must("POST", "/v2/apps", sleepers(3), http.StatusCreated)
	for name, want := range map[string]string{"X-Marathon-Via": fmt.Sprintf("1.1 127.0.0.1:%d", port),
		"X-Marathon-Leader": leader.URL} {
		if got := res.Header.Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	if res := standby.Do("GET", "/v2/events?event_type=x", nil); res.Status != http.StatusFound ||
		res.Header.Get("Location") != leader.URL+"/v2/events?event_type=x" {
		t.Errorf("events on the standby: %d to %q", res.Status, res.Header.Get("Location"))
	}
	before := standby.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3)
	first.Kill()
	died := time.Now()
	second.Ready()
	t.Logf("the standby became leader after %s", time.Since(died).Round(time.Millisecond))
	if after := standby.AwaitProcesses(p.t, settleLimit, p.dir, "/app", 3); !maps.Equal(after, before) {
		t.Errorf("tasks and processes are %v, they were %v", after, before)
	}
	if got := standby.Must("GET", "/v2/apps", nil).Header.Get("X-Marathon-Leader"); got != standby.URL {
		t.Errorf("X-Marathon-Leader of the new leader = %q, want its own URL", got)
	}
	standby.Must("DELETE", "/v2/apps/app?force=true", nil)
	harness.AwaitNoProcesses(t, p.dir, processLimit)
}
