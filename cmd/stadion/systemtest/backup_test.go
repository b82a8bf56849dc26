package systemtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stadion/cmd/stadion/server"
	"stadion/leader/store"
	"stadion/leader/store/etcdtest"
)

// run executes a subcommand against the cluster's store and returns its exit code and output.
func (c *cluster) run(args ...string) (int, string) {
	c.t.Helper()
	s := launch(c.t, args[0], append([]string{args[0], "--etcd_endpoints", c.endpoint, "--etcd_lease_ttl", "2s"},
		args[1:]...)...)
	return s.exitCode(atMost), s.log()
}

func (c *cluster) want(code int, text string, args ...string) {
	c.t.Helper()
	if got, said := c.run(args...); got != code || !strings.Contains(said, text) {
		c.t.Errorf("%v: exit code %d, want %d with %q:\n%s", args, got, code, text, said)
	}
}

func TestBackupAndRestoreCommands_Slow(t *testing.T) {
	c := newCluster(t, 60, 1)
	lead, _ := c.leader()
	running := lead.deploy("/kept", 2)
	file := filepath.Join(t.TempDir(), "b.tar.gz")

	c.want(0, "backed up", "backup", file) // while a server is running
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v %v", info, err)
	}
	c.want(server.ExitFlag, "--force", "backup", file)
	c.want(server.ExitFlag, "not a regular file", "backup", "--force", t.TempDir())
	c.want(server.ExitFlag, "expected FILE", "backup")
	c.want(server.ExitFlag, "no data below /typo", "backup", "--etcd_prefix", "/typo", file+".empty")
	c.want(server.ExitFlag, "no such file", "recover", file+".none")
	c.want(server.ExitFlag, "is running", "recover", "--yes", file)
	lead.deploy("/later", 1)
	lead.signal(syscall.SIGTERM)
	lead.exitCode(atMost)
	c.want(server.ExitFlag, "--yes", "recover", file)
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file+".cut", whole[:len(whole)-20], 0o600); err != nil {
		t.Fatal(err)
	}
	c.want(server.ExitFlag, "damaged", "recover", "--yes", file+".cut")

	c.want(0, "recovered", "recover", "--yes", file)
	again := c.start(etcdtest.FreePort(t))
	eventually(t, atMost, "the restored state leads", func() bool { return again.reportedLeader() == again.addr })
	if got := again.apps(); !slices.Equal(got, []string{"/kept"}) {
		t.Errorf("apps after the restore: %v", got)
	}
	eventually(t, atMost, "its tasks are known again", func() bool { return slices.Equal(again.tasks("/kept"), running) })
	again.signal(syscall.SIGTERM)
	again.exitCode(atMost)
	c.want(0, "recovered", "recover", "--etcd_prefix", "/elsewhere", file) // an empty prefix does not need a confirmation
}

// A killed server remains an election candidate until its lease expires. The restore waits for that.
func TestRestoreAfterKill_Slow(t *testing.T) {
	c := newCluster(t, 5, 1)
	lead, _ := c.leader()
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	c.want(0, "backed up", "backup", file)
	lead.signal(syscall.SIGKILL)
	<-lead.exited
	c.want(0, "recovered", "recover", "--yes", file)
}

// DELETE /v2/leader can request a backup and a restore.
func TestBackupAndRestoreByAbdication_Slow(t *testing.T) {
	c := newCluster(t, 60, 2)
	lead, others := c.leader()
	lead.deploy("/kept", 1)
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	if status, _, text := lead.call("DELETE", "/v2/leader?backup=s3://bucket/key", ""); status != 422 ||
		!strings.Contains(text, "outside the folders") {
		t.Errorf("s3: %d %s", status, text)
	}
	if status, _, text := lead.call("DELETE", "/v2/leader?backup=file://"+file, ""); status != 200 {
		t.Fatalf("response = %d %s, want 200", status, text)
	}
	if code := lead.exitCode(atMost); code != server.ExitLeadershipLost {
		t.Errorf("exit code %d", code)
	}
	lead = others[0]
	eventually(t, atMost, "the next leads", func() bool { return lead.reportedLeader() == lead.addr })
	if _, err := store.ReadBackupFile(file); err != nil {
		t.Fatal(err)
	}
	lead.deploy("/later", 1)
	next := c.start(etcdtest.FreePort(t))
	lead.call("DELETE", "/v2/leader?restore=file://"+file, "")
	lead.exitCode(atMost)
	eventually(t, atMost, "the next leads", func() bool { return next.reportedLeader() == next.addr })
	if got := next.apps(); !slices.Equal(got, []string{"/kept"}) {
		t.Errorf("apps after the restore: %v", got)
	}
	// An impossible request is rejected before the leader resigns.
	cut := filepath.Join(t.TempDir(), "cut.tar.gz")
	whole, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(cut, whole[:len(whole)-20], 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]string{"restore=file:///no/such/file": "/no/such/file",
		"restore=file:///dev/zero":      "device",
		"restore=file://" + cut:         "damaged",
		"restore=file://" + t.TempDir(): "directory", "backup=file:///no/such/place/b": "/no/such/place",
		"backup=file://" + t.TempDir(): "not a regular file"} {
		if status, _, text := next.call("DELETE", "/v2/leader?"+query, ""); status != 422 ||
			!strings.Contains(text, want) {
			t.Errorf("%s: %d %s, want 422 and %q", query, status, text, want)
		}
	}
}
