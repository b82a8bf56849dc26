package kubernetes

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	long    = flag.Bool("kubernetes.long", false, "run the tests that take minutes or leave the cluster changed")
	awayFor = flag.Duration("kubernetes.away", 10*time.Minute, "duration of the API server outage")
)

func needLong(t *testing.T) {
	if !*long || os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("this test is slow; run it with make test-long LONG=soak-kubernetes")
	}
}

func resident() object {
	return object{"instances": 1, "role": "team", "unreachableStrategy": "disabled",
		"container": object{"type": "MESOS",
			"volumes": []any{object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}}
}

// withApps starts a server with an app that is never changed, an app that the tests change, and a resident app.
func withApps(t *testing.T) (*server, map[string]pod) {
	needLong(t)
	s := startServer(t)
	createVolumes(t, 2)
	s.deploy("/quiet", object{"instances": 2})
	s.deploy("/changing", object{"instances": 2})
	s.deploy("/team/db", resident())
	return s, s.awaitDesiredState()
}

// claims returns the UIDs of all persistent volume claims, with any deletion marks.
func (s *server) claims() string {
	return kubectl(s.t, "get", "pvc", "-n", s.namespace, "-o", "jsonpath={range .items[*]}{.metadata.uid}"+
		`{.metadata.deletionTimestamp}{.metadata.annotations.stadion\.io/unwanted} {end}`)
}

// expectUnaffected waits for the desired state and checks that /quiet has kept its pods and the resident apps have kept their
// claims.
func (s *server) expectUnaffected(pods map[string]pod, claims string) {
	s.t.Helper()
	began, now := time.Now(), s.awaitDesiredState()
	s.t.Logf("all is as wanted after %s", time.Since(began).Round(time.Second))
	for task, p := range pods {
		if p.app == "/quiet" && now[task] != p {
			s.t.Errorf("the pod of %s was replaced", task)
		}
	}
	if got := s.claims(); got != claims || got == "" {
		s.t.Errorf("claims %q, were %q", got, claims)
	}
}

// makeBackupStale makes an earlier backup stale. It replaces instances and moves the resident app to its next incarnation.
func (s *server) makeBackupStale() {
	s.deploy("/changing", object{"env": object{"NEWER": "1"}})
	s.deploy("/team/db", object{"env": object{"NEWER": "1"}})
	s.awaitDesiredState()
}

// K-06: while the API server hangs, load balancers keep their backends and changes are accepted. When it returns, those
// changes are applied and nothing else changes.
func TestLongAPIServerOutage(t *testing.T) {
	s, pods := withApps(t)
	claims := s.claims()
	harness.SignalKubernetes(t, "kube-apiserver", syscall.SIGSTOP)
	s.deploy("/changing", object{"instances": 4})
	for began := time.Now(); time.Since(began) < *awayFor && !t.Failed(); time.Sleep(time.Second) {
		if tasks := s.Must("GET", "/v2/tasks", nil).Body; strings.Count(string(tasks), "TASK_RUNNING") != len(pods) {
			t.Errorf("after %s: %s", time.Since(began), tasks)
		}
	}
	harness.SignalKubernetes(t, "kube-apiserver", syscall.SIGKILL)
	s.expectUnaffected(pods, claims)
}

// K-06: Kubernetes is restored from an old backup while the server keeps running, without bumping the revision of its
// etcd.
func TestLongKubernetesRestored(t *testing.T) {
	s, pods := withApps(t)
	claims, data := s.claims(), filepath.Join(os.Getenv("KUBERNETES_TESTS_DIR"), "etcd")
	harness.SignalKubernetes(t, "etcd", syscall.SIGSTOP)
	run(t, "", "cp", "-a", data, data+".backup")
	harness.SignalKubernetes(t, "etcd", syscall.SIGCONT)
	s.deploy("/newer", object{"instances": 1})
	s.makeBackupStale()
	harness.SignalKubernetes(t, "etcd", syscall.SIGSTOP)
	run(t, "", "rm", "-r", data)
	run(t, "", "mv", data+".backup", data)
	for _, program := range []string{"kube-apiserver", "etcd", "kube-scheduler", "kube-controller", "kubelet"} {
		harness.SignalKubernetes(t, program, syscall.SIGKILL)
	}
	s.expectUnaffected(pods, claims)
}

// K-25, K-27: a server that is restored from an old backup on a second etcd does not start while the original is
// running. Afterwards it takes over, converges on the backup's state, and keeps the data of an app that the backup does
// not contain.
func TestLongStadionRestored(t *testing.T) {
	s, pods := withApps(t)
	ports, file := harness.NewPorts(t), filepath.Join(t.TempDir(), "backup.tar.gz")
	second := harness.StartEtcd(t, ports).Endpoint
	run(t, "", harness.Binary(t), "backup", "--etcd_endpoints", s.args[slices.Index(s.args, "--etcd_endpoints")+1], file)
	run(t, "", harness.Binary(t), "restore", "--etcd_endpoints", second, file)
	s.deploy("/team/newer", resident())
	s.makeBackupStale()
	before, claims := s.awaitDesiredState(), s.claims()

	s.args = append(s.args, "--etcd_endpoints", second)
	twin := harness.Start(t, append(s.args, "--http_port", fmt.Sprint(ports.Next(t)))...)
	if code := twin.AwaitExit(quietLimit); code != 112 || !strings.Contains(twin.Stderr(), "different etcd") {
		t.Errorf("the second server exited with code %d, want 112: %s", code, twin.Stderr())
	}
	if now := s.awaitDesiredState(); !maps.Equal(before, now) {
		t.Errorf("the copy has changed pods: %v, were %v", now, before)
	}

	s.Kill()
	s.start()
	var unknown struct{ Tasks []struct{ ID string } }
	harness.Await(t, quietLimit, "the newer tasks are listed", func() (bool, string) {
		res, err := s.Try("GET", "/v2/unknowntasks", nil)
		return err == nil && json.Unmarshal(res.Body, &unknown) == nil && len(unknown.Tasks) > 0, string(res.Body)
	})
	for _, task := range unknown.Tasks {
		s.Must("DELETE", "/v2/unknowntasks/"+task.ID, nil)
	}
	delete(s.deployed, "/team/newer")
	s.expectUnaffected(pods, claims)
}
