package kubernetes

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const quietLimit = 3 * time.Minute // timeout for converging after the last fault

var seed = flag.Uint64("kubernetes.seed", 0, "seed for the kills in TestKills_Slow; 0 picks a random seed")

// server is a server whose only engine is Kubernetes. It can be stopped and restarted.
type server struct {
	*harness.API
	*harness.Process
	t          *testing.T
	args       []string
	namespace  string
	kubeconfig string            // a copy that only this server uses
	deployed   map[string]object // desired app definitions by ID
}

func startServer(t *testing.T, flags ...string) *server {
	t.Helper()
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-e2e E2E=kubernetes")
	}
	ports := harness.NewPorts(t)
	s := &server{t: t, namespace: fmt.Sprintf("kills-%d", time.Now().UnixNano()), deployed: make(map[string]object)}
	port := strconv.Itoa(ports.Next(t))
	s.kubeconfig = writeFile(t, t.TempDir(), "kubeconfig", kubectl(t, "config", "view", "--raw"))
	s.args = []string{"server", "--kubeconfig", s.kubeconfig, "--kubernetes_namespace", s.namespace,
		"--kubernetes_default_image", "busybox", "--etcd_endpoints", harness.StartEtcd(t, ports).Endpoint,
		"--http_address", "127.0.0.1", "--hostname", "127.0.0.1", "--http_port", port}
	s.args = append(s.args, flags...)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", s.namespace, "--wait=false") })
	s.API = harness.NewAPI(t, "http://127.0.0.1:"+port)
	s.start()
	s.Ready()
	return s
}

func (s *server) start() { s.Process = harness.Start(s.t, s.args...) }

// deploy changes an app, retrying until a server accepts the change.
func (s *server) deploy(id string, change object) {
	s.t.Helper()
	app := s.deployed[id]
	if app == nil {
		app = object{"cmd": "trap exit TERM; sleep 1000 & wait", "cpus": 0.01, "mem": 32, "backoffSeconds": 1,
			"unreachableStrategy": object{"inactiveAfterSeconds": 300, "expungeAfterSeconds": 600}}
		s.deployed[id] = app
	}
	maps.Copy(app, change)
	harness.Await(s.t, quietLimit, "the change of "+id+" is taken", func() (bool, string) {
		res, err := s.Try("PUT", "/v2/apps"+id+"?force=true", app)
		return err == nil && res.Status/100 == 2, fmt.Sprintf("%v %s", err, res.Body)
	})
}

// pod is a Kubernetes pod that has not terminated.
type pod struct {
	uid, app string
	running  bool
}

// pods returns the pods that have not terminated, by task ID.
func (s *server) pods() (map[string]pod, error) {
	out, err := exec.Command("kubectl", "get", "pods", "-n", s.namespace, "-o", "json",
		"--request-timeout=10s").Output()
	if err != nil {
		return nil, err
	}
	var list struct {
		Items []struct {
			Metadata struct {
				UID         string
				Annotations map[string]string
			}
			Status struct{ Phase string }
		}
	}
	if err := json.Unmarshal(out, &list); err != nil {
		return nil, err
	}
	found := make(map[string]pod)
	for _, p := range list.Items {
		if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
			continue
		}
		task := p.Metadata.Annotations["task.stadion.io/app"]
		if found[task].uid != "" {
			return nil, fmt.Errorf("task %q has two pods", task)
		}
		found[task] = pod{p.Metadata.UID, p.Metadata.Annotations["stadion.io/app"], p.Status.Phase == "Running"}
	}
	return found, nil
}

// awaitDesiredState waits until all deployments have finished, each app has its desired number of running tasks, and the pods
// match these tasks exactly.
func (s *server) awaitDesiredState() (pods map[string]pod) {
	s.t.Helper()
	harness.Await(s.t, quietLimit, "all is as wanted", func() (bool, string) {
		deployments, err := s.Try("GET", "/v2/deployments", nil)
		tasks, err2 := s.Try("GET", "/v2/tasks", nil)
		var list struct {
			Tasks []struct{ ID, AppID, State string }
		}
		err = errors.Join(err, err2, json.Unmarshal(tasks.Body, &list))
		if err != nil || string(deployments.Body) != "[]" {
			return false, fmt.Sprintf("%v, deployments %s, tasks %s", err, deployments.Body, tasks.Body)
		}
		if pods, err = s.pods(); err != nil {
			return false, err.Error()
		}
		same, count := len(pods) == len(list.Tasks), make(map[string]int)
		for _, task := range list.Tasks {
			same = same && task.State == "TASK_RUNNING" && pods[task.ID].running
			count[task.AppID]++
		}
		for id, app := range s.deployed {
			same = same && count[id] == app["instances"]
		}
		return same, fmt.Sprintf("tasks %v\npods %v", list.Tasks, pods)
	})
	return pods
}

// Kubernetes components and the server are killed at random times while one app is upgraded repeatedly and another is
// scaled up. At the end, each task has one pod, and no pod was replaced unnecessarily.
func TestKills_Slow(t *testing.T) {
	const rounds, pause = 12, 4 * time.Second
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano())
	}
	random := rand.New(rand.NewPCG(*seed, *seed))
	t.Logf("seed %d", *seed)
	s := startServer(t)
	s.deploy("/growing", object{"instances": 3})
	s.deploy("/changing", object{"instances": 3})
	s.awaitDesiredState()
	stay := make(map[string]pod)
	victims := []string{"stadion", "kube-apiserver", "kubelet", "kube-scheduler"}
	for round := range rounds {
		s.deploy("/growing", object{"instances": 4 + round/2})
		s.deploy("/changing", object{"env": object{"ROUND": strconv.Itoa(round)}})
		time.Sleep(time.Duration(random.Int64N(int64(pause))))
		if pods, err := s.pods(); err == nil { // the API server may still be down
			for task, p := range pods {
				if p.running && p.app == "/growing" {
					stay[task] = p
				}
			}
		}
		victim := victims[random.IntN(len(victims))]
		t.Logf("%s: killing %s", time.Now().Format("15:04:05.000"), victim)
		if victim == "stadion" {
			s.Kill()
			s.start()
		} else {
			harness.SignalKubernetes(t, victim, syscall.SIGKILL)
		}
	}
	pods := s.awaitDesiredState()
	for task, p := range stay {
		if pods[task] != p {
			t.Errorf("the pod of %s was replaced: %v, now %v", task, p, pods[task])
		}
	}
	t.Logf("%d pods, %d of them watched", len(pods), len(stay))
}

// K-28: a node is drained and returns while no server is running. The apps' namespace is deleted and recreated, both
// with and without a running server. Afterwards, all apps are in their desired state and unaffected pods are still
// running.
func TestDisruptions_Slow(t *testing.T) {
	s := startServer(t)
	for n := range 3 {
		// Allow all instances to be evicted at once. No server is running to replace them, so a disruption budget would
		// block the drain.
		s.deploy(fmt.Sprintf("/app%d", n), object{"instances": n + 1,
			"upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}})
	}
	before := s.awaitDesiredState()
	anew := [][]string{{"delete", "namespace", s.namespace, "--timeout=60s"}, {"create", "namespace", s.namespace}}
	for _, c := range []struct {
		what     string
		runs     bool // whether the server is running meanwhile
		commands [][]string
	}{
		{"a restart", false, nil},
		{"a drain", false, [][]string{{"drain", "node1", "--delete-emptydir-data", "--ignore-daemonsets",
			"--timeout=60s",
			"--pod-selector=stadion.io/framework"}, {"uncordon", "node1"}}},
		{"a new namespace", false, anew},
		{"a new namespace while a server runs", true, anew},
	} {
		if !c.runs {
			s.Stop()
		}
		for _, args := range c.commands {
			kubectl(t, args...)
		}
		began := time.Now()
		if !c.runs {
			s.start()
		}
		after := s.awaitDesiredState()
		for task, p := range before {
			if stays := after[task] == p; stays != (c.commands == nil) {
				t.Errorf("after %s: pod of %s unchanged = %v, want the opposite", c.what, task, stays)
			}
		}
		before = after
		t.Logf("after %s all is as wanted in %s", c.what, time.Since(began).Round(time.Second))
	}
}
