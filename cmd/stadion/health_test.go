package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"

	"stadion/core/store/etcdtest"
)

// awaitHealth repeats "stadion cluster" until it exits with the wanted code and prints all wanted strings. Repeated
// spaces in the output count as one.
func awaitHealth(t *testing.T, server *process, wantCode int, want ...string) {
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

func TestClusterReportsProblemsWithoutLeaderOrQuorum(t *testing.T) {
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
