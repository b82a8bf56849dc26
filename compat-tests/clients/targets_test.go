package clients

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// devTarget starts stadion dev with two agents and real processes.
func devTarget(t *testing.T) *target {
	tg := &target{standalone: true}
	tg.restart = func() {
		srv := harness.Dev(t, "--agents", "2", "--enable_features", "task_killing")
		tg.url = srv.URL
		tg.awaitExit = func() {
			if code := srv.AwaitExit(waitLimit); code != exitAbdicated {
				t.Errorf("exit code %d, want %d", code, exitAbdicated)
			}
		}
	}
	tg.restart()
	return tg
}

// clusterTarget starts etcd, an emulated Mesos and three servers, and points the clients at a standby. Like a
// supervisor, it restarts a server that exits.
func clusterTarget(t *testing.T) *target {
	dir := t.TempDir()
	harness.KillLeftovers(t, dir)
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, master := harness.Minimesos(t, dir, "--agents", "2")
	var args [3][]string
	var servers [3]*harness.Process
	for n := range servers {
		args[n] = []string{"server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--http_address",
			"127.0.0.1", "--http_port", strconv.Itoa(ports.Next(t)),
			"--hostname", "127.0.0.1", "--etcd_lease_ttl", "60s", "--enable_features", "task_killing"}
		servers[n] = harness.Start(t, args[n]...)
		if n == 0 {
			servers[n].Ready()
		}
	}
	tg := &target{url: "http://127.0.0.1:" + args[2][8]}
	tg.awaitExit = func() {
		harness.Await(t, waitLimit, "the deposed leader ends", func() (bool, string) {
			for n, p := range servers {
				if p.HasExited() {
					if code := p.AwaitExit(waitLimit); code != exitAbdicated {
						t.Errorf("exit code %d, want %d", code, exitAbdicated)
					}
					servers[n] = harness.Start(t, args[n]...)
					return true, ""
				}
			}
			return false, "all run"
		})
	}
	entry := harness.NewAPI(t, tg.url)
	harness.Await(t, waitLimit, "the standby knows its leader", func() (bool, string) {
		res, err := entry.Try(http.MethodGet, "/v2/leader", nil)
		if err != nil || res.Status != http.StatusOK {
			return false, fmt.Sprint(res.Status, err)
		}
		if strings.Contains(string(res.Body), args[2][8]) {
			t.Fatalf("the entry leads: %s", res.Body)
		}
		return true, ""
	})
	return tg
}

// kubernetesTarget starts a server whose only engine is the cluster from .ci/kubernetes.
func kubernetesTarget(t *testing.T) *target {
	ports := harness.NewPorts(t)
	args := []string{"server", "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_default_image", "busybox",
		"--etcd_endpoints", harness.StartEtcd(t, ports).Endpoint, "--http_address", "127.0.0.1", "--hostname",
		"127.0.0.1", "--http_port", strconv.Itoa(ports.Next(t)), "--enable_features", "task_killing"}
	tg := &target{standalone: true}
	tg.restart = func() {
		srv := harness.Start(t, args...)
		tg.url = srv.Ready()
		tg.awaitExit = func() {
			if code := srv.AwaitExit(waitLimit); code != exitAbdicated {
				t.Errorf("exit code %d, want %d", code, exitAbdicated)
			}
		}
	}
	tg.restart()
	return tg
}
