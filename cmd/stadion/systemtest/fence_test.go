package systemtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/server"
	"stadion/leader/store/etcdtest"
)

// A recovered copy waits beside the original. After the original has stopped, the copy inherits a relaunched task
// and leaves the tasks of a newer app running. The original then stays out, even while the copy is stopped.
func TestLatestRecoveryWins_Slow(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 60, 1)
	live, _ := c.leader()
	first := live.deploy("/web", 1)
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	c.want(0, "backed up", "backup", file)
	c.want(0, "recovered", "recover", "--etcd_prefix", "/copy", file)
	later := live.deploy("/later", 1)
	live.mustCall("DELETE", "/v2/apps/web/tasks", "")
	var relaunched []string
	eventually(t, atMost, "the task is relaunched", func() bool {
		relaunched = live.tasks("/web")
		return len(relaunched) == 1 && relaunched[0] != first[0]
	})

	c.want(frame.ExitSetupFailed, "would stop here", "recover", "--dry-run", "--etcd_prefix", "/drill", "--master", c.master, file)
	c.want(frame.ExitSetupFailed, "would stop here", "recover", "--dry-run", "--etcd_prefix", "/drill", "--master", "127.0.0.1:1", file)
	c.want(server.ExitFlag, "no data", "recover", "--etcd_prefix", "/drill")
	restored := c.start(etcdtest.FreePort(t), "--etcd_prefix", "/copy")
	restored.awaitWaitingFor(live)

	live.signal(syscall.SIGTERM)
	if code := live.exitCode(atMost); code != 0 {
		t.Fatalf("the original exited with %d:\n%s", code, live.log())
	}
	c.want(0, "Waiting servers continue", "recover", "--yes", "--etcd_prefix", "/copy", "--master", c.master)
	eventually(t, atMost, "the newer task is listed and the relaunched task is adopted", func() bool {
		_, _, unknown := restored.call("GET", "/v2/unknowntasks", "")
		_, _, tasks := restored.call("GET", "/v2/apps/web/tasks", "")
		if strings.Contains(tasks, first[0]) {
			t.Fatal("the copy shows load balancers the terminated task from the backup")
		}
		return strings.Contains(unknown, later[0]) && slices.Equal(restored.tasks("/web"), relaunched)
	})
	restored.deploy("/after", 1)
	if n := c.activeTaskCount(); n != 3 {
		t.Errorf("Mesos runs %d tasks, want 3", n)
	}

	restored.signal(syscall.SIGTERM)
	restored.exitCode(atMost)
	var hasAlerted atomic.Bool
	alertmanager := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		hasAlerted.CompareAndSwap(false, strings.Contains(string(body), "stadion recover"))
	}))
	defer alertmanager.Close()
	c.start(etcdtest.FreePort(t), "--alertmanager_url", alertmanager.URL, "--test_settings", "alerts_speedup=100").awaitWaitingFor(restored)
	eventually(t, atMost, "the waiting server raises an alert", hasAlerted.Load)
}

// The servers of a new cluster may keep running during a recovery, unless they have definitions.
func TestRecoveryReplacesAClusterWithoutDefinitions_Slow(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 60, 1)
	lost, _ := c.leader()
	running := lost.deploy("/web", 1)
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	c.want(0, "backed up", "backup", file)
	lost.signal(syscall.SIGTERM)
	lost.exitCode(atMost)

	c.flags = []string{"--etcd_prefix", "/used"}
	used := c.start(etcdtest.FreePort(t))
	c.leader()
	used.deploy("/other", 0)
	c.want(server.ExitFlag, "replace their definitions", "recover", "--yes", "--etcd_prefix", "/used", file)
	used.signal(syscall.SIGTERM)
	used.exitCode(atMost)

	c.flags = []string{"--etcd_prefix", "/new"}
	servers := []*subprocess{c.start(etcdtest.FreePort(t)), c.start(etcdtest.FreePort(t))}
	c.leader()
	c.want(0, "Running servers continue", "recover", "--yes", "--etcd_prefix", "/new", "--master", c.master, file)
	for _, s := range servers {
		eventually(t, atMost, "the server shows the recovered task", func() bool {
			if s.hasExited() {
				t.Fatal("the server has exited")
			}
			return slices.Equal(s.tasks("/web"), running)
		})
	}
}

func (s *subprocess) awaitWaitingFor(winner *subprocess) {
	s.t.Helper()
	eventually(s.t, atMost, "the server waits and names the winner", func() bool {
		status, _, text := s.call("GET", "/v2/apps", "")
		if status == 200 {
			s.t.Fatal("the server has served its outdated state")
		}
		return status == 503 && strings.Contains(text, winner.addr) && strings.Contains(text, "stadion recover")
	})
}
