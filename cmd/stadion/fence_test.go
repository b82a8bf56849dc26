package main

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stadion/leader/store/etcdtest"
)

// A restored copy does not start beside the original. After the original has stopped, the copy adopts a relaunched task
// and leaves the tasks of a newer app running. The original then stays out, even while the copy is stopped.
func TestRestoredCopyIsAnotherInstallation(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 60, 1)
	live, _ := c.leader()
	first := live.deploy("/web", 1)
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	c.want(0, "backed up", "backup", file)
	c.want(0, "restored", "restore", "--etcd_prefix", "/copy", file)
	later := live.deploy("/later", 1)
	live.mustCall("DELETE", "/v2/apps/web/tasks", "")
	var relaunched []string
	eventually(t, atMost, "the task is relaunched", func() bool {
		relaunched = live.tasks("/web")
		return len(relaunched) == 1 && relaunched[0] != first[0]
	})

	drill := c.start(etcdtest.FreePort(t), "--etcd_prefix", "/copy")
	if code := drill.exitCode(atMost); code != exitFlag || !strings.Contains(drill.log(), live.addr+" is running") {
		t.Fatalf("the copy exited with %d, want %d and the original's address:\n%s", code, exitFlag, drill.log())
	}

	live.signal(syscall.SIGTERM)
	if code := live.exitCode(atMost); code != 0 {
		t.Fatalf("the original exited with %d:\n%s", code, live.log())
	}
	restored := c.start(etcdtest.FreePort(t), "--etcd_prefix", "/copy")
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
	stale := c.start(etcdtest.FreePort(t))
	code := stale.exitCode(atMost)
	if code != exitFlag || !strings.Contains(stale.log(), "has precedence") {
		t.Errorf("the outdated original exited with %d, want %d:\n%s", code, exitFlag, stale.log())
	}
}
