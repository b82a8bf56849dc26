package systemtest

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/dev"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/leader/store/etcdtest"
)

// startBehindLink starts a leader with a single-instance app, and a standby. Both reach etcd through the returned proxy.
func startBehindLink(t *testing.T, ttl int) (link *etcdtest.Proxy, lead, standby *subprocess) {
	t.Helper()
	link = etcdtest.NewProxy(t, etcdtest.Start(t).Endpoint)
	c := &cluster{t: t, endpoint: "http://" + link.Addr, master: mini(t), ttl: ttl}
	lead = c.start(etcdtest.FreePort(t))
	eventually(t, 60*time.Second, "the server leads", func() bool { return lead.reportedLeader() == lead.addr })
	lead.deploy("/app", 1)
	standby = c.start(etcdtest.FreePort(t))
	eventually(t, 60*time.Second, "the standby knows the leader", func() bool { return standby.reportedLeader() == lead.addr })
	return link, lead, standby
}

// While the leader cannot reach etcd, reads succeed and are marked as stale, both directly and through a standby. The
// mark disappears when etcd returns. The test writes nothing, so the idle leader must detect the outage itself.
func TestStaleReadsAreMarked(t *testing.T) { // R13
	t.Parallel()
	link, lead, standby := startBehindLink(t, 600)
	marked := func(s *subprocess) bool {
		status, head, text := s.call("GET", "/v2/apps/app/tasks", "")
		if status != 200 || len(s.tasks("/app")) != 1 {
			t.Errorf("a read without etcd: %d %s", status, text)
		}
		age, err := strconv.Atoi(head.Get("Age"))
		if head.Get("Warning") == "" {
			return false
		}
		if err != nil || age < 3 || head.Get("Warning") != `110 - "Response is Stale"` {
			t.Errorf("Age %q, Warning %q", head.Get("Age"), head.Get("Warning"))
		}
		return true
	}
	link.Disconnect()
	eventually(t, 60*time.Second, "reads are marked", func() bool { return marked(lead) && marked(standby) })
	for path, want := range map[string]string{"/v2/status": `"stale":true`, "/v2/health": "etcd has not responded"} {
		if _, _, text := standby.call("GET", path, ""); !strings.Contains(text, want) {
			t.Errorf("GET %s without etcd = %s, want it to contain %s", path, text, want)
		}
	}
	link.Heal()
	eventually(t, 60*time.Second, "reads are fresh again", func() bool { return !marked(lead) && !marked(standby) })
}

// If etcd is unreachable for longer than the lease and Mesos knows of no successor, reads succeed and are marked as
// stale, both directly and through a standby. Writes are rejected. When etcd returns, the standby takes over.
func TestReadsOutlastTheLease_Slow(t *testing.T) { // R13, F8
	t.Parallel()
	link, lead, standby := startBehindLink(t, 5)
	link.Disconnect()
	for _, s := range []*subprocess{lead, standby} {
		eventually(t, 60*time.Second, "changes are refused", func() bool {
			status, _, text := s.call("PUT", "/v2/apps/app", `{"instances": 2}`)
			return status == 503 && strings.Contains(text, "Changes are rejected")
		})
		status, head, text := s.call("GET", "/v2/apps/app/tasks", "")
		if status != 200 || len(s.tasks("/app")) != 1 || head.Get("Warning") == "" {
			t.Errorf("a read after the lease: %d %v %s", status, head, text)
		}
	}
	if lead.hasExited() {
		t.Fatal("the server exited although no other server can become leader")
	}
	link.Heal()
	// The exit code depends on whether etcd or Mesos reports the loss first.
	if code := lead.exitCode(time.Minute); code != server.ExitLeadershipLost && code != server.ExitMesosError {
		t.Errorf("exit code %d, want %d or %d", code, server.ExitLeadershipLost, server.ExitMesosError)
	}
	eventually(t, 60*time.Second, "the standby leads", func() bool { return standby.reportedLeader() == standby.addr })
	if n := len(standby.tasks("/app")); n != 1 {
		t.Errorf("%d tasks, want 1", n)
	}
}

// The scheduler processes no offers during an etcd outage, so an app that waits for offers must not blame the engine.
func TestWaitingAppNamesEtcdOutage(t *testing.T) {
	t.Parallel()
	master, err := dev.StartMinimesos(dev.MinimesosOptions{Emulator: flags.Emulator{Dir: t.TempDir(), Resources: "cpus:1;mem:100",
		IsSimulated: true}, Log: zap.NewNop()}) // no agents
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = master.Close(true) })
	link := etcdtest.NewProxy(t, etcdtest.Start(t).Endpoint)
	c := &cluster{t: t, endpoint: "http://" + link.Addr, master: master.Addr(), ttl: 600}
	lead := c.start(etcdtest.FreePort(t))
	eventually(t, 60*time.Second, "the server leads", func() bool { return lead.reportedLeader() == lead.addr })
	if status, _, text := lead.call("PUT", "/v2/apps/web", `{"cmd": "sleep 1"}`); status != 201 {
		t.Fatalf("PUT /v2/apps/web = %d %s, want 201", status, text)
	}
	hasDiagnosis := func(want string) func() bool {
		return func() bool {
			_, _, text := lead.call("GET", "/v2/status/apps/web", "")
			return strings.Contains(text, want)
		}
	}
	eventually(t, 60*time.Second, "the app waits for offers", hasDiagnosis(`"reason":"offers"`))
	link.Disconnect()
	defer link.Heal()
	eventually(t, 60*time.Second, "the diagnosis names etcd", hasDiagnosis("until etcd accepts writes again"))
}
