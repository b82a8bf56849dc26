package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"

	"stadion/leader/store/etcdtest"
)

// awaitHealth repeats "stadion cluster" until it exits with the wanted code and prints all wanted strings. Repeated
// spaces in the output count as one.
func awaitHealth(t *testing.T, server *subprocess, wantCode int, want ...string) {
	t.Helper()
	var output []byte
	defer func() { t.Logf("$ stadion cluster\n%s", output) }()
	eventually(t, atMost, "stadion cluster prints "+strings.Join(want, ", "), func() bool {
		command := exec.Command(os.Args[0], "cluster", "--server", "http://"+server.addr)
		command.Env = append(os.Environ(), beMain+"=1", "STADION_CONFIG="+filepath.Join(t.TempDir(), "config"))
		output, _ = command.CombinedOutput()
		for _, part := range want {
			if !strings.Contains(strings.Join(strings.Fields(string(output)), " "), part) {
				return false
			}
		}
		return command.ProcessState.ExitCode() == wantCode
	})
}

func TestClusterReportsProblemsWithoutLeaderOrQuorum_Slow(t *testing.T) {
	members := etcdtest.StartCluster(t, 3, func(*embed.Config) {})
	var endpoints []string
	for _, member := range members {
		endpoints = append(endpoints, "http://"+member.Endpoint)
	}
	c := &cluster{t: t, endpoint: strings.Join(endpoints, ","), master: mini(t), ttl: 60}
	first := c.start(etcdtest.FreePort(t), "--backup_dir", t.TempDir())
	awaitHealth(t, first, 0, first.addr+" leader", "follower 3.")
	standby := c.start(etcdtest.FreePort(t), "--backup_dir", t.TempDir())
	awaitHealth(t, standby, 0, standby.addr+" standby", " ago")

	odd := c.start(etcdtest.FreePort(t), "--max_instances_per_offer", "7", "--backup_dir", writeTempFile(t, ""))
	awaitHealth(t, first, 1, "The settings of "+odd.addr, "in --max_instances_per_offer,", "The scheduled backup failed")
	odd.signal(syscall.SIGTERM)
	awaitHealth(t, first, 0)

	members[0].Stop()
	awaitHealth(t, standby, 1, "is not responding. Start it", " down ")
	members[1].Stop()
	first.signal(syscall.SIGKILL)
	awaitHealth(t, standby, 1, "etcd has no quorum", first.addr+" down", standby.addr+" standby", "No server is the leader")
}

// The leader's address leads to a server of another cluster, as the address of a clone leads to the original machine.
func TestLeaderResignsIfItsAddressLeadsElsewhere_Slow(t *testing.T) {
	t.Parallel()
	port := newCluster(t, 60, 1).servers[0].port()
	c := newCluster(t, 60, 0)
	misplaced := launch(t, "the misplaced server", "server", "--master", c.master, "--etcd_endpoints", c.endpoint,
		"--etcd_lease_ttl", "60s", "--hostname", "127.0.0.1", "--http_address", "127.0.0.2", "--http_port", strconv.Itoa(port))
	eventually(t, atMost, "the misplaced server leads", func() bool { return strings.Contains(misplaced.log(), "ready:") })
	standby := c.start(etcdtest.FreePort(t))
	eventually(t, atMost, "the leader resigns", func() bool { return strings.Contains(misplaced.log(), "cannot be reached") })
	eventually(t, atMost, "the standby leads", func() bool { return strings.Contains(standby.log(), "ready:") })
}
