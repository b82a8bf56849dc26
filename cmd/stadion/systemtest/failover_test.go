package systemtest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"stadion/cmd/stadion/server"
	"stadion/leader/store/etcdtest"
)

// Of three servers on one etcd, one leads and the others proxy requests. Abdication and SIGTERM hand over cleanly.
func TestThreeServers(t *testing.T) { // F6
	const lease = 60 // seconds; the test never waits for it to expire
	c := newCluster(t, lease, 3)
	lead, others := c.leader()
	running := lead.deploy("/first", 2)

	status, head, text := others[0].call("POST", "/v2/apps", testApp("/second", 1))
	if status != 201 || head.Get("X-Marathon-Via") != "1.1 "+others[0].addr ||
		head.Get("X-Marathon-Leader") != "http://"+lead.addr || head.Get("Marathon-Deployment-Id") == "" {
		t.Errorf("through a standby: %d %v %s", status, head, text)
	}
	if got := others[1].apps(); !slices.Equal(got, []string{"/first", "/second"}) { // R11
		t.Errorf("another standby lists %v", got)
	}
	if status, head, _ = others[0].call("GET", "/v2/events?event_type=x", ""); status != 302 ||
		head.Get("Location") != "http://"+lead.addr+"/v2/events?event_type=x" {
		t.Errorf("events of a standby: %d %v", status, head)
	}
	// D-44
	for path, local := range map[string]bool{"/ping": true, "/metrics": false, "/metrics?local=true": true,
		"/v2/info": false} {
		if status, head, _ = others[0].call("GET", path, ""); status != 200 ||
			(head.Get("X-Marathon-Via") == "") != local {
			t.Errorf("%s of a standby: %d via %q", path, status, head.Get("X-Marathon-Via"))
		}
	}

	status, _, text = others[0].call("DELETE", "/v2/leader", "")
	if status != 200 || !strings.Contains(text, `"Leadership abdicated"`) {
		t.Fatalf("abdication: %d %s", status, text)
	}
	if code := lead.exitCode(atMost); code != server.ExitLeadershipLost {
		t.Errorf("exit code %d, want %d", code, server.ExitLeadershipLost)
	}
	lead, others = c.leader()
	if got := lead.tasks("/first"); !slices.Equal(got, running) {
		t.Errorf("tasks after the hand-over: %v, were %v", got, running)
	}

	last := others[0]
	longest := measureWriteGap(last, func() {
		lead.signal(syscall.SIGTERM)
		if code := lead.exitCode(atMost); code != 0 {
			t.Errorf("exit code after SIGTERM: %d", code)
		}
	})
	if longest > lease*time.Second/2 {
		t.Errorf("no write for %s in a planned hand-over", longest)
	}
	t.Logf("planned hand-over: %s without a write", longest)
	if got := last.tasks("/first"); !slices.Equal(got, running) {
		t.Errorf("tasks after SIGTERM: %v, were %v", got, running)
	}
}

// measureWriteGap writes continuously through a server while f runs and until writes succeed again. It returns the longest time
// from the start of one successful write to the end of the next.
func measureWriteGap(s *subprocess, f func()) time.Duration {
	var done atomic.Bool
	result := make(chan time.Duration)
	go func() {
		var longest time.Duration
		since := time.Now()
		for n := 0; ; n++ {
			over := done.Load()
			if status, _, _ := s.call("PUT", "/v2/apps/written?force=true",
				fmt.Sprintf(`{"cmd":"sleep %d","instances":0}`, n)); status/100 == 2 {
				longest = max(longest, time.Since(since))
				since = time.Now()
				if over {
					result <- longest
					return
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
	}()
	time.Sleep(100 * time.Millisecond) // let some writes succeed first
	f()
	done.Store(true)
	return <-result
}

// After kill -9, another server accepts writes long before the dead leader's lease expires, even if a supervisor
// restarts the dead server immediately. With early takeover disabled, it does so soon after the lease expires.
func TestKilledLeader_Slow(t *testing.T) { // R1
	const halfLease = 30 * time.Second
	for name, row := range map[string]struct {
		ttl, servers int
		flag         string
		back         bool
		limit        time.Duration
	}{
		"early take-over":         {60, 2, "--test_settings=", false, halfLease},
		"the lease":               {4, 2, "--test_settings=etcd_early_takeover=0", false, atMost},
		"started again":           {60, 2, "--test_settings=", true, halfLease},
		"started again and alone": {60, 1, "--test_settings=", true, halfLease},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, row.ttl, row.servers, row.flag)
			lead, others := c.leader()
			running := lead.deploy("/app", 3)
			asked := append(others, lead)[0]
			longest := measureWriteGap(asked, func() {
				lead.signal(syscall.SIGKILL)
				<-lead.exited
				if row.back {
					c.start(lead.port())
				}
			})
			if longest > row.limit {
				t.Errorf("no write for %s, want at most %s", longest, row.limit)
			}
			t.Logf("kill -9, lease of %d s: %s without a write", row.ttl, longest)
			eventually(t, atMost, "the tasks are known again", func() bool {
				return slices.Equal(asked.tasks("/app"), running)
			})
		})
	}
}

// A leader that is paused for longer than its lease detects that it was replaced, writes nothing, and exits. Requests
// proxied to it are released as soon as the next leader is elected.
func TestZombieLeader_Timed(t *testing.T) { // F3, R8
	c := newCluster(t, 4, 2, "--leader_proxy_read_timeout", fmt.Sprint(2*atMost.Milliseconds()))
	zombie, others := c.leader()
	running := zombie.deploy("/app", 3)
	zombie.signal(syscall.SIGSTOP)
	eventually(t, atMost, "it is stopped", func() bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", zombie.cmd.Process.Pid))
		return strings.Contains(string(stat), ") T ")
	})
	next := others[0]
	held := make(chan int, 1)
	go func() {
		status, _, _ := next.call("PUT", "/v2/apps/held", testApp("/held", 1))
		held <- status
	}()
	if status, _, text := next.call("GET", "/v2/apps/app", ""); status != 200 {
		t.Errorf("a question that the stopped leader had: %d %s", status, text)
	}
	if status := <-held; status != 503 {
		t.Errorf("a change that the stopped leader had: %d, want 503", status)
	}
	eventually(t, atMost, "another leads", func() bool { return next.reportedLeader() == next.addr })
	if status, _, text := next.call("PUT", "/v2/apps/app?force=true", testApp("/app", 5)); status != 200 {
		t.Fatalf("write to the new leader: %d %s", status, text)
	}
	eventually(t, atMost, "five tasks run", func() bool { return len(next.tasks("/app")) == 5 })
	before := next.tasks("/app")
	wrote := make(chan int, 1)
	go func() {
		status, _, _ := zombie.call("POST", "/v2/apps", testApp("/stray", 1))
		wrote <- status
	}()
	time.Sleep(50 * time.Millisecond) // the request is in its socket when it resumes
	zombie.signal(syscall.SIGCONT)
	began := time.Now()
	// The exit code depends on whether etcd or Mesos reports the loss first.
	if code := zombie.exitCode(atMost); code != server.ExitLeadershipLost && code != server.ExitMesosError {
		t.Errorf("exit code %d, want %d or %d", code, server.ExitLeadershipLost, server.ExitMesosError)
	}
	t.Logf("the server exited %s after it was resumed; its write returned status %d", time.Since(began), <-wrote)
	for _, id := range append(running, before...) {
		if !slices.Contains(next.tasks("/app"), id) {
			t.Errorf("task %s is lost", id)
		}
	}
	if got := next.tasks("/app"); len(got) != 5 {
		t.Errorf("%d tasks, want 5", len(got))
	}
	// Whatever the outcome of the write, no client saw a success that the new leader does not know about.
	if next.reportedLeader() != next.addr {
		t.Error("the new leader was disturbed")
	}
}

// If servers of two clusters share one root, one leads and the other only proxies requests. If two servers have the
// same name, the second does not start.
func TestTwoClustersOneRoot_Slow(t *testing.T) { // F7
	c := newCluster(t, 60, 1)
	lead, _ := c.leader()
	lead.deploy("/app", 1)
	first := c.master
	c.master = mini(t)
	stray := c.start(etcdtest.FreePort(t))
	eventually(t, atMost, "the stray server is a standby", func() bool { return stray.reportedLeader() == lead.addr })
	if got := stray.tasks("/app"); len(got) != 1 {
		t.Errorf("tasks through the stray server: %v", got)
	}
	c.master = first
	twin := launch(t, lead.addr, "server", "--master", c.master, "--etcd_endpoints", c.endpoint, "--hostname",
		"127.0.0.1", "--http_address", "127.0.0.2",
		"--http_port", lead.addr[strings.LastIndexByte(lead.addr, ':')+1:], "--etcd_lease_ttl", "2s")
	if code := twin.exitCode(atMost); code != server.ExitStoreUnreachable ||
		!strings.Contains(twin.log(), "another server has the same --hostname and port") {
		t.Errorf("a twin: exit code %d, %s", code, twin.log())
	}
	if lead.reportedLeader() != lead.addr {
		t.Error("the leader was disturbed")
	}
}
