// Package kubernetes runs apps on both engines of one server: an emulated Mesos and a real Kubernetes. It needs a
// cluster; use "make test-e2e E2E=kubernetes".
package kubernetes

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

type object = map[string]any

const (
	instances = 20
	// moveLimit is the timeout for a move.
	moveLimit = 5 * time.Minute
)

// dev starts a server with both engines. Kubernetes is the default engine unless flags override it.
func dev(t *testing.T, flags ...string) *harness.Server {
	t.Helper()
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-e2e E2E=kubernetes")
	}
	namespace := fmt.Sprintf("move-%d", time.Now().UnixNano())
	if out, err := exec.Command("kubectl", "create", "namespace", namespace).CombinedOutput(); err != nil {
		t.Fatalf("creating the namespace: %v: %s", err, out)
	}
	t.Cleanup(func() {
		// The pod of an unfinished run has a finalizer, with which it would block the drains of later tests.
		const script = `kubectl -n "$0" get pods -o name | xargs -r kubectl -n "$0" patch --type=merge -p '{"metadata":{"finalizers":null}}'
			kubectl delete namespace "$0" --wait=false`
		_ = exec.Command("sh", "-c", script, namespace).Run()
	})
	return harness.Dev(t, append(flags, "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", namespace,
		"--kubernetes_default_image", "busybox")...)
}

// webService returns an app that runs on both engines: as a process on the Mesos agent, and in a busybox pod that
// mounts the host's Python.
func webService(dir string) object {
	var volumes []any
	for _, path := range []string{"/usr", "/lib", "/lib64", dir} {
		volumes = append(volumes, object{"hostPath": path, "containerPath": path, "mode": "RO"})
	}
	return object{"id": "/web", "cmd": "exec python3 " + filepath.Join(dir, "web.py") + " $PORT0 here", "cpus": 0.01,
		"mem": 32, "instances": instances, "backoffSeconds": 1, "taskKillGracePeriodSeconds": 60,
		"env": object{"PATH": "/usr/bin:/bin"}, "container": object{"type": "MESOS", "volumes": volumes},
		"healthChecks": []any{object{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "timeoutSeconds": 20,
			"gracePeriodSeconds": 60}}}
}

// K-21: an app moves from Mesos to Kubernetes and back while a client sends continuous requests through a proxy. No
// request fails. K-38: deploying the unchanged definition after a move replaces nothing.
func TestMove(t *testing.T) {
	s := dev(t, "--default_engine", "mesos")
	dir := t.TempDir()
	harness.WriteWebService(t, filepath.Join(dir, "web.py"))
	s.Must("POST", "/v2/apps", webService(dir), 201)
	harness.Await(t, moveLimit, "all instances are healthy", func() (bool, string) {
		found, err := s.Addresses("/web", true)
		return len(found) == instances, fmt.Sprint(found, err)
	})
	load := harness.StartLoad(t, nil, func() ([]string, error) { return s.Addresses("/web", true) })
	for _, engine := range []string{"kubernetes", "mesos"} {
		began := time.Now()
		move := harness.Start(t, "move", "/web", "--to", engine, "--anyway", "--rollback=healthy=1s", "--server", s.URL)
		if code := move.AwaitExit(moveLimit); code != 0 {
			t.Fatalf("move to %s: exit code %d: %s", engine, code, move.Stderr())
		}
		t.Logf("%d instances moved to %s in %s", instances, engine, time.Since(began).Round(time.Second))
		var now struct{ RunsOn map[string]int }
		s.Get("/v2/apps/web/explain", &now)
		if !maps.Equal(now.RunsOn, map[string]int{engine: instances}) {
			t.Errorf("instances by engine: %v", now.RunsOn)
		}
		var before []string
		harness.Await(t, moveLimit, "the old tasks have terminated", func() (bool, string) {
			before = taskIDs(s.API)
			return len(before) == instances, fmt.Sprint(before)
		})
		s.Must("PUT", "/v2/apps/web?partialUpdate=false", webService(dir), 200)
		if after := taskIDs(s.API); !slices.Equal(after, before) || hasDeployments(s.API) {
			t.Errorf("the unchanged definition changed the tasks to %v or started a deployment, want %v", after, before)
		}
	}
	load.Verify(t, "here")
}

// taskIDs returns the sorted IDs of the tasks of all apps.
func taskIDs(api *harness.API) (ids []string) {
	var list struct{ Tasks []struct{ ID string } }
	api.Get("/v2/tasks", &list)
	for _, task := range list.Tasks {
		ids = append(ids, task.ID)
	}
	slices.Sort(ids)
	return ids
}

func hasDeployments(api *harness.API) bool {
	var list []any
	api.Get("/v2/deployments", &list)
	return len(list) > 0
}

// migration is a server with a separate etcd and Mesos, so that it can be restarted with and without --master.
type migration struct {
	*server
	withoutMesos, withMesos []string
}

func startMigration(t *testing.T) *migration {
	s, dir := startServer(t), t.TempDir()
	harness.KillLeftovers(t, dir)
	_, master := harness.Minimesos(t, dir)
	// The server has started with Kubernetes alone, so the cluster would keep that default engine.
	withMesos := slices.Concat(s.args, []string{"--master", master, "--default_engine", "mesos"})
	m := &migration{server: s, withoutMesos: s.args, withMesos: withMesos}
	m.restart(m.withMesos)
	return m
}

func (m *migration) restart(args []string) {
	m.Stop()
	m.args = args
	m.start()
	m.Ready()
	harness.Await(m.t, moveLimit, "the engines are connected", func() (bool, string) {
		res, err := m.Try("GET", "/v2/status", nil)
		return err == nil && res.Status == 200 && !strings.Contains(string(res.Body), `"connected":false`), string(res.Body)
	})
}

// expectOutput runs the command line against the server, and checks its exit code and that its output contains the wanted
// strings. Repeated spaces in the output count as one.
func (m *migration) expectOutput(line string, code int, want ...string) {
	m.t.Helper()
	cmd := exec.Command(harness.Binary(m.t), append(strings.Fields(line), "--server", m.URL)...)
	raw, _ := cmd.CombinedOutput()
	m.t.Logf("stadion %s\n%s", line, raw)
	if got := cmd.ProcessState.ExitCode(); got != code {
		m.t.Fatalf("stadion %s exited with %d, want %d", line, got, code)
	}
	for _, text := range want {
		if !strings.Contains(strings.Join(strings.Fields(string(raw)), " "), text) {
			m.t.Errorf("the output of stadion %s lacks %q", line, text)
		}
	}
}

const idleCommand = "trap exit TERM; sleep 1000 & wait"

// K-39, K-40: an app without health checks that exits on Kubernetes keeps its Mesos task, although its upgrade strategy
// would allow stopping that task first.
func TestFailedMoveIsRolledBack_Slow(t *testing.T) {
	m := startMigration(t)
	m.Must("POST", "/v2/apps", object{"id": "/worker", "cpus": 0.01, "mem": 32,
		"cmd":             `test -z "$KUBERNETES_SERVICE_HOST" || { seq 300; echo no such host; sleep 2; exit 3; }; ` + idleCommand,
		"upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 1}}, 201)
	m.AwaitDeployments(m.t, moveLimit)
	before := taskIDs(m.API)
	m.expectOutput("move /worker --to kubernetes --anyway --rollback=failures=1,healthy=5m", 1,
		"/worker was not moved: rolled back:", "code 3", "| no such host")
	m.expectOutput("history /worker", 0, "moved it to kubernetes", "code 3")
	m.expectOutput("cluster", 0, "mesos 1 0 0 1 kubernetes 0 0 0 0")
	if after := taskIDs(m.API); !slices.Equal(after, before) {
		t.Errorf("the tasks after the rollback are %v, want %v", after, before)
	}
}

// K-38, K-41, K-42: a group with an app, a pod and a job moves as the manual describes. A server that starts without
// --master before the move warns about the instances on Mesos and keeps them.
func TestSwitchingMesosOffEarly_Slow(t *testing.T) {
	m := startMigration(t)
	web := object{"id": "/shop/web", "cmd": idleCommand, "cpus": 0.01, "mem": 32, "instances": 2}
	m.Must("POST", "/v2/apps", web, 201)
	m.Must("POST", "/v2/pods", object{"id": "/shop/pod", "containers": []any{object{"name": "main",
		"exec": object{"command": object{"shell": idleCommand}}, "resources": object{"cpus": 0.01, "mem": 32}}}}, 201)
	m.Must("POST", "/v1/jobs", object{"id": "shop.report", "run": object{"cpus": 0.01, "mem": 32, "disk": 0,
		"cmd": `test -n "$KUBERNETES_SERVICE_HOST"`}}, 201)
	m.AwaitDeployments(m.t, moveLimit)
	onMesos := taskIDs(m.API)

	m.restart(m.withoutMesos)
	const warning = "3 instances are still on mesos, but this server runs without --master"
	m.expectOutput("cluster", 1, warning, "mesos (not enabled) 1 1 0 3")
	m.expectOutput("move /shop/web --to kubernetes --anyway", 1, "that engine is not enabled")
	for path, want := range map[string]string{"/ui/apps": warning, "/metrics/prometheus": "instances_stranded_gauge 3"} {
		if !strings.Contains(string(m.Must("GET", path, nil, 200).Body), want) {
			t.Errorf("GET %s lacks %q", path, want)
		}
	}
	if !strings.Contains(m.Stderr(), warning) {
		t.Errorf("the server's log lacks %q", warning)
	}

	m.restart(m.withMesos)
	if got := taskIDs(m.API); !slices.Equal(got, onMesos) {
		t.Errorf("the tasks after adding --master again are %v, want %v", got, onMesos)
	}
	m.expectOutput("move /shop --to kubernetes --anyway --dry-run", 0, "/shop/report would be moved (later runs)")
	m.expectOutput("move /shop/report --to kubernetes --anyway", 0, "/shop/report is on kubernetes")
	m.expectOutput("move /shop --to kubernetes --anyway --rollback=healthy=1s", 0, "2 moved, 1 already on the engine")
	m.expectOutput("run shop.report --wait", 0)
	m.Must("POST", "/v2/apps", object{"id": "/shop/new", "cmd": idleCommand, "cpus": 0.01, "mem": 32}, 201)
	m.AwaitDeployments(m.t, moveLimit)
	m.expectOutput("cluster", 0, "4 of 4 apps, pods and jobs are on Kubernetes.", "mesos 0 0 0 0")
	m.expectOutput("move / --to kubernetes", 0)
	onKubernetes := taskIDs(m.API)

	m.restart(m.withoutMesos)
	m.Must("PUT", "/v2/apps/shop/web?partialUpdate=false", web, 200)
	var status struct{ Problems []string }
	if m.Get("/v2/status", &status); len(status.Problems) > 0 || hasDeployments(m.API) ||
		!slices.Equal(taskIDs(m.API), onKubernetes) {
		t.Errorf("without Mesos, the problems are %v and the tasks %v; want no problem, no deployment and %v", status.Problems,
			taskIDs(m.API), onKubernetes)
	}
}
