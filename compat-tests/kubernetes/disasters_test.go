package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net/http"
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

// K-25, K-27: under traffic, a restore undoes a release, and a recovery on a second etcd keeps all pods and claims. The
// original then returns and changes nothing. No request fails, and the singleton never runs twice.
func TestLongRestoreAndRecover(t *testing.T) {
	s, pods := withApps(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "backup.tar.gz")
	ports := harness.NewPorts(t)
	release := func(version string) map[string]pod {
		s.deploy("/web", object{"instances": 2, "env": object{"VERSION": version},
			"cmd":          "trap exit TERM; echo hi >/dev/shm/index.html; httpd -f -h /dev/shm -p $PORT0 & wait",
			"labels":       object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "127.0.0.1"},
			"healthChecks": []any{object{"protocol": "HTTP", "intervalSeconds": 2, "timeoutSeconds": 20}}})
		s.deploy("/ledger", object{"instances": 1, "env": object{"VERSION": version},
			"cmd":             "trap 'rmdir /shared/lock; exit' TERM; mkdir /shared/lock || mkdir /shared/twice; sleep 1000 & wait",
			"upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
			"container": object{"type": "MESOS",
				"volumes": []any{object{"hostPath": dir, "containerPath": "/shared", "mode": "RW"}}}})
		return s.awaitDesiredState()
	}
	release("1")
	stopVisitor := startVisitor(t, ports, s.URL)
	run(t, "", harness.Binary(t), "backup", "--server", s.URL, file)
	release("2")
	run(t, "", harness.Binary(t), "restore", "--yes", "--server", s.URL, file)
	s.deploy("/team/newer", resident())
	s.makeBackupStale()
	before := release("3")
	claims := s.claims()

	s.Kill()
	original := slices.Clone(s.args)
	s.args = append(s.args, "--etcd_endpoints", harness.StartEtcd(t, ports).Endpoint)
	run(t, "", harness.Binary(t), append([]string{"recover", file}, s.args[1:]...)...)
	s.start()
	s.Ready()
	port := fmt.Sprint(ports.Next(t))
	harness.Start(t, append(original, "--http_port", port)...)
	harness.Await(t, quietLimit, "the original waits", func() (bool, string) {
		res, err := harness.NewAPI(t, "http://127.0.0.1:"+port).Try("GET", "/v2/apps", nil)
		return err == nil && strings.Contains(string(res.Body), "is waiting"), string(res.Body)
	})
	now, err := s.pods()
	if err != nil || !maps.Equal(before, now) {
		t.Errorf("the pods are %v, %v; want %v", now, err, before)
	}
	var unknown struct{ Tasks []struct{ ID string } }
	s.Get("/v2/unknowntasks", &unknown)
	if len(unknown.Tasks) != 1 {
		t.Fatalf("the unknown tasks are %v, want only that of /team/newer", unknown.Tasks)
	}
	s.Must("DELETE", "/v2/unknowntasks/"+unknown.Tasks[0].ID, nil)
	delete(s.deployed, "/team/newer")
	release("4")
	s.expectUnaffected(pods, claims)
	stopVisitor()
	_, lockErr := os.Stat(filepath.Join(dir, "lock"))
	_, twiceErr := os.Stat(filepath.Join(dir, "twice"))
	if lockErr != nil || twiceErr == nil {
		t.Errorf("the singleton has run twice, or does not hold its lock: %v", lockErr)
	}
}

// startVisitor sends requests through a gateway until stop is called. A failed request fails the test.
func startVisitor(t *testing.T, ports *harness.Ports, serverURL string) (stop func()) {
	address := fmt.Sprint("127.0.0.1:", ports.Next(t))
	harness.Start(t, "gateway", "--marathon", serverURL, "--group", "external", "--http", address, "--https=", "--appid=",
		"--dns=", "--dns_http=", "--service_ports=false", "--state_dir=", "--admin", fmt.Sprint("127.0.0.1:", ports.Next(t)))
	visit := func() (bool, string) {
		res, err := http.Get("http://" + address)
		if err != nil {
			return false, err.Error()
		}
		defer res.Body.Close()
		return res.StatusCode == http.StatusOK, res.Status
	}
	harness.Await(t, quietLimit, "the gateway serves", visit)
	ctx, cancel := context.WithCancel(t.Context())
	results := make(chan map[string]int, 1)
	go func() {
		counts := map[string]int{}
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			_, status := visit()
			counts[status]++
		}
		results <- counts
	}()
	return func() {
		cancel()
		counts := <-results
		t.Log("responses:", counts)
		if len(counts) != 1 || counts["200 OK"] == 0 {
			t.Error("requests have failed")
		}
	}
}
