package kubernetes

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

//go:embed shop.py
var shopProgram string

const (
	shopNamespace     = "shop"
	shopServers       = "http://" + mesosAddress + ":8080,http://" + mesosAddress + ":8081"
	shopFrontEnd      = mesosAddress + ":8000"
	shopSecret        = "s3cret"
	secondNodeAddress = "10.91.0.2" // set by .ci/kubernetes-node
	// maxPrintedFailures limits the failed requests that the test prints.
	maxPrintedFailures = 20
)

// shop is an installation with two servers, an etcd, a gateway and an emulated Mesos, all on the Mesos side of the network.
type shop struct {
	*testing.T
	dir     string
	mesos   *harness.Process
	servers [2]*harness.Process
	gateway *harness.Process
}

// startSecondNode adds a node to the cluster until the test finishes, and gives the Mesos side a route to it.
func startSecondNode(t *testing.T) {
	t.Helper()
	harness.StartKubernetesNode(t, 2)
	run(t, "", "ip", "-n", "mesos", "route", "add", secondNodeAddress, "via", "10.90.0.1")
}

// startShop starts the network, the second node, etcd and the gateway. The caller starts the servers.
func startShop(t *testing.T) *shop {
	startClusterNetwork(t)
	createMesosNetwork(t)
	startSecondNode(t)
	s := &shop{T: t, dir: t.TempDir()}

	// Without host ports, the Mesos side needs routes to the pods of both nodes.
	run(t, "", "sh", "-ec", `for pods in "$0" 10.87.0.0/16; do ip -n mesos route add "$pods" via 10.90.0.1; done`, podNetwork)

	err := os.Mkdir(s.dir+"/secrets", 0o755)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, s.dir, "secrets/token", shopSecret)
	harness.StartBinary(t, "nsenter", nil, enterMesosNetwork, os.Getenv("KUBERNETES_ETCD"), "--data-dir", s.dir+"/etcd",
		"--unsafe-no-fsync", "--log-level", "error")
	s.gateway = startOnMesosSide(t, "gateway", "--marathon", shopServers, "--group", "external", "--dns", mesosAddress+":53",
		"--http", shopFrontEnd, "--https=", "--appid=", "--service_ports=false", "--state_dir=", "--vip_network", vipNetwork)
	return s
}

// startMesos starts the emulated Mesos with its own Docker daemon, whose containers send DNS queries to the gateway. Without
// KUBERNETES_TESTS_DIR, .ci/docker gives the daemon a bridge network.
func (s *shop) startMesos() {
	cluster := os.Getenv("KUBERNETES_TESTS_DIR")
	dockerDir, err := os.MkdirTemp(cluster, "docker")
	if err != nil {
		s.Fatal(err)
	}
	const script = `mount --bind "$0" /etc/resolv.conf; docker import "$1" busybox >&2; shift; exec "$@"`
	s.mesos = harness.StartBinary(s, "nsenter", []string{"KUBERNETES_TESTS_DIR=", "DOCKER_TESTS_DIR=" + dockerDir},
		enterMesosNetwork, "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "../../.ci/docker",
		"sh", "-ec", script, writeFile(s.T, s.dir, "resolv.conf", "nameserver "+mesosAddress+"\n"), cluster+"/layer.tar",
		harness.Binary(s), "minimesos", "--work_dir", s.dir+"/mesos", "--agent_hostname", mesosAddress,
		"--resources", "cpus:16;mem:8192;disk:1000;ports:[8088-8088,31000-31999]")
	s.mesos.Ready()
}

// restartServers restarts the servers one at a time with the given flags, and waits until the leader has connected to its
// engines.
func (s *shop) restartServers(flags ...string) {
	s.Logf("%s: starting the servers with %s", time.Now().Format(time.TimeOnly), flags)
	for i, old := range s.servers {
		if old != nil {
			old.Stop()
		}
		s.servers[i] = startOnMesosSide(s.T, append([]string{"server", "--etcd_endpoints", "http://127.0.0.1:2379",
			"--hostname", mesosAddress, "--http_address", mesosAddress, "--http_port", strconv.Itoa(8080 + i),
			"--mesos_authentication_principal", "stadion", "--enable_features", "secrets", "--secrets_dir", s.dir + "/secrets",
			"--secrets_provider", "file", "--secrets_on_open_mesos", "--secrets_in_process_arguments"}, flags...)...)
		api := harness.NewAPI(s, strings.Split(shopServers, ",")[i])
		harness.Await(s, moveLimit, "the engines are connected", func() (bool, string) {
			res, err := api.Try("GET", "/v2/status", nil)
			return err == nil && res.Status == 200 && !strings.Contains(string(res.Body), `"connected":false`), string(res.Body)
		})
	}
}

// writeDefinitions writes the files of the shop. The apps use bridge networking, and the pod uses the host's network. The
// front end has no health check.
func (s *shop) writeDefinitions() {
	const (
		vips   = ".marathon.l4lb.thisdcos.directory"
		python = `exec python3 -c "$PROGRAM" `
	)
	app := func(id string, instances int, port, env object, volumes ...object) object {
		env["PROGRAM"], port["containerPort"] = shopProgram, 8088
		return object{"id": id, "cmd": python + id + " 8088", "cpus": 0.1, "mem": 64, "instances": instances, "env": env,
			"networks": []object{{"mode": "container/bridge"}},
			"container": object{"type": "DOCKER", "docker": object{"image": "busybox"}, "portMappings": []object{port},
				"volumes": append([]object{}, volumes...)}}
	}
	web := app("web", 2, object{"hostPort": 0}, object{"API_NAME": "api-shop.marathon.mesos:8088",
		"API_VIP": "api" + vips + ":80", "CACHE": "cache" + vips + ":80"})
	web["labels"] = object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"}
	api := app("api", 1, object{"hostPort": 8088, "labels": object{"VIP_0": "/api:80"}}, object{"DB": "db" + vips + ":5432"})
	db := app("db", 1, object{"hostPort": 0, "labels": object{"VIP_0": "/db:5432"}}, object{},
		object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}},
		object{"containerPath": "/data", "hostPath": "data", "mode": "RW"})
	checks := []object{{"protocol": "HTTP", "path": "/", "intervalSeconds": 2, "timeoutSeconds": 20}}
	api["healthChecks"], db["healthChecks"] = checks, checks
	web["dependencies"], api["dependencies"] = []string{"/shop/api"}, []string{"/shop/db"}
	db["role"] = "shop"
	container := func(name, command string) object {
		return object{"name": name, "resources": object{"cpus": 0.1, "mem": 64},
			"image": object{"kind": "DOCKER", "id": "busybox"}, "exec": object{"command": object{"shell": command}}}
	}
	cache := container("cache", python+"cache $ENDPOINT_HTTP")
	cache["endpoints"] = []object{{"name": "http", "hostPort": 0, "labels": object{"VIP_0": "/cache:80"}}}
	cache["healthCheck"] = object{"http": object{"endpoint": "http", "path": "/"}, "delaySeconds": 1, "intervalSeconds": 5,
		"timeoutSeconds": 4}
	for name, definition := range map[string]object{
		"shop.json": {"id": "/shop", "apps": []object{web, api, db}},
		"cache.json": {"id": "/shop/cache", "environment": object{"PROGRAM": shopProgram},
			"containers": []object{cache, container("sidecar", idleCommand)}},
		"report.json": {"id": "shop.report", "schedules": []object{{"id": "often", "cron": "* * * * *"}},
			"run": object{"cmd": python + "report", "cpus": 0.1, "mem": 64, "docker": object{"image": "busybox"},
				"secrets": object{"token": object{"source": "token"}},
				"env":     object{"PROGRAM": shopProgram, "API_VIP": "api" + vips + ":80", "TOKEN": object{"secret": "token"}}}},
	} {
		content, err := json.Marshal(definition)
		if err != nil {
			s.Fatal(err)
		}
		writeFile(s.T, s.dir, name, string(content))
	}
}

// deploy deploys the files of the shop.
func (s *shop) deploy() {
	for _, command := range [][]string{{"deploy", "shop.json", "--wait", "--steady", "1s"},
		{"deploy", "cache.json", "--wait", "--steady", "1s"}, {"deploy", "report.json"}} {
		s.Logf("$ stadion %s\n%s", strings.Join(command, " "),
			run(s.T, s.dir, harness.Binary(s), append(command, "--server", shopServers)...))
	}
}

// expect runs a command, and checks whether it succeeds and that its output contains a string. Repeated spaces
// in the output count as one.
func (s *shop) expect(command string, shouldSucceed bool, want string, flags ...string) {
	s.Helper()
	s.Log(time.Now().Format(time.TimeOnly))
	cmd := exec.Command(harness.Binary(s), append(strings.Fields(command)[1:], flags...)...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "STADION_URL="+shopServers)
	out, err := cmd.CombinedOutput()
	s.Logf("$ %s\n%s", command, out)

	if (err == nil) != shouldSucceed || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		s.Errorf("%s returned %v, want success: %t and the output %q", command, err, shouldSucceed, want)
	}
}

// expectCluster checks that the output of stadion cluster contains a string. Repeated spaces count as one.
func (s *shop) expectCluster(want string) {
	s.Helper()
	output, err := exec.Command(harness.Binary(s), "cluster", "--server", shopServers).CombinedOutput()
	out := string(output)
	if err == nil || !strings.Contains(out, "without a password") {
		s.Errorf("stadion cluster returned %v, want it to report that the shop's servers have no users", err)
	}
	s.Logf("$ stadion cluster\n%s", out)
	if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		s.Errorf("the output of stadion cluster lacks %q", want)
	}
}

// prepareCluster creates the namespace, and returns a kubeconfig with only the permissions of the shipped roles.
func (s *shop) prepareCluster() string {
	kubectl(s.T, "delete", "namespace", shopNamespace, "--ignore-not-found", "--timeout=5m") // waits for an earlier test's cleanup
	kubectl(s.T, "create", "namespace", shopNamespace)
	s.Cleanup(func() { kubectl(s.T, "delete", "namespace", shopNamespace, "--wait=false") })

	policies := &namespacePolicies{s.T, shopNamespace}
	policies.enforce("baseline")
	policies.limit("pods=30,requests.cpu=8,requests.memory=4Gi,services=30,persistentvolumeclaims=3")
	policies.injectNativeSidecar()

	const rolesNamespace = "shop-servers"
	run(s.T, "", "helm", "install", "stadion", chart, "-n", rolesNamespace, "--create-namespace", "--set", onlyRoles,
		"--set", "apps.namespace="+shopNamespace)
	s.Cleanup(func() { run(s.T, "", "helm", "uninstall", "stadion", "-n", rolesNamespace) })
	return writeFile(s.T, s.dir, "kubeconfig", strings.NewReplacer("127.0.0.1", nodeAddress,
		"token: admin", "token: "+kubectl(s.T, "-n", rolesNamespace, "create", "token", "stadion"),
	).Replace(kubectl(s.T, "config", "view", "--raw")))
}

// requestShop sends a request to the shop's gateway, and returns the body of a successful response.
func requestShop(method, path string) (string, error) {
	request, err := http.NewRequest(method, "http://"+shopFrontEnd+path, nil)
	if err != nil {
		return "", err
	}
	request.Host = "shop.example"
	response, err := (&http.Client{Timeout: time.Minute, Transport: customerTransport}).Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return string(body), err
}

// customerTransport opens a connection for each request, so that the client never hides a failure by retrying.
var customerTransport = &http.Transport{DisableKeepAlives: true}

// awaitResponse waits until the response for a path contains a string, and returns the response.
func (s *shop) awaitResponse(path, want string) (body string) {
	s.Helper()
	harness.Await(s, 3*time.Minute, fmt.Sprintf("GET %s contains %q", path, want), func() (bool, string) {
		var err error
		body, err = requestShop("GET", path)
		return err == nil && strings.Contains(body, want), fmt.Sprint(body[max(len(body)-200, 0):], err)
	})
	return body
}

// customers holds the results of the traffic. Its fields may be read after stop has returned.
type customers struct {
	stop           func()
	pages          map[string]int // number of responses by body
	failedPages    []string
	orders         []string // rows that the database has acknowledged
	rejectedOrders int
}

// startCustomers requests the front page and writes rows continuously. The front page does not need the database.
func startCustomers(t *testing.T) *customers {
	c, done := &customers{pages: make(map[string]int)}, make(chan struct{})
	var group sync.WaitGroup
	repeat := func(interval time.Duration, send func(n int)) {
		group.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-done:
					return
				case <-time.After(interval):
					send(n)
				}
			}
		})
	}
	repeat(50*time.Millisecond, func(int) {
		if body, err := requestShop("GET", "/"); err != nil {
			c.failedPages = append(c.failedPages, time.Now().Format("15:04:05.000 ")+err.Error())
		} else {
			c.pages[body]++
		}
	})
	repeat(250*time.Millisecond, func(n int) {
		row := fmt.Sprint("order", n)
		if _, err := requestShop("POST", "/rows/"+row); err != nil {
			c.rejectedOrders++
		} else {
			c.orders = append(c.orders, row)
		}
	})
	c.stop = sync.OnceFunc(func() {
		close(done)
		group.Wait()
		t.Logf("front pages: %v; orders: %d written, %d rejected", c.pages, len(c.orders), c.rejectedOrders)
		if n := len(c.failedPages); n > 0 {
			t.Errorf("%d requests for the front page failed, want 0:\n%s", n,
				strings.Join(c.failedPages[:min(n, maxPrintedFailures)], "\n"))
		}
	})
	t.Cleanup(c.stop)
	return c
}

// expectOrdersIn checks that the rows of the database include all acknowledged orders.
func (c *customers) expectOrdersIn(t *testing.T, rows string) {
	t.Helper()
	stored := strings.Fields(rows)
	for _, order := range c.orders {
		if !slices.Contains(stored, order) {
			t.Errorf("the database lacks the acknowledged row %s", order)
		}
	}
}

// moveDatabase moves the database with its rows.
func (s *shop) moveDatabase() {
	workDirs, _ := filepath.Glob(s.dir + "/mesos/agents/*")
	onAgent := []string{"--agent-shell", "env", "--work-dir", strings.Join(workDirs, ",")}
	s.expect("stadion volume move /shop/db --to kubernetes --dry-run", true, "Found data", onAgent...)
	s.expect("stadion scale /shop/db 0 --yes", true, "")
	s.expect("stadion volume move /shop/db --to kubernetes --yes", true, "Copied and verified", onAgent...)
	s.expect("stadion scale /shop/db 1", true, "")
	s.awaitResponse("/engine", "db@kubernetes")
}

// deleteMesosVolume deletes the retained volume of the database, and waits until Mesos has destroyed it.
func (s *shop) deleteMesosVolume() {
	for line := range strings.Lines(run(s.T, "", harness.Binary(s), "volume", "list", "--server", shopServers)) {
		if strings.Contains(line, "retained") {
			s.expect("stadion volume delete --yes", true, "", strings.Fields(line)[0])
		}
	}
	harness.Await(s, moveLimit, "the Mesos volume is destroyed", func() (bool, string) {
		out := run(s.T, "", harness.Binary(s), "volume", "list", "--server", shopServers)
		files, _ := filepath.Glob(s.dir + "/mesos/agents/*/volumes/roles/shop/*/rows")
		return !strings.Contains(out, "mesos") && len(files) == 0, fmt.Sprint(out, files)
	})
}

// listPods returns the names and UIDs of the pods, except for those of the job.
func (s *shop) listPods() []string {
	list := kubectl(s.T, "-n", shopNamespace, "get", "pods", "-o",
		"jsonpath={range .items[*]}{.metadata.name}/{.metadata.uid} {end}")
	return slices.DeleteFunc(strings.Fields(list), func(pod string) bool { return strings.Contains(pod, "report") })
}

// A shop with a pod and .mesos names moves under traffic into a namespace with the Pod Security level baseline, a quota and an
// injected sidecar. No request to a stateless service fails, and no row is lost. TestLeaveMesos in ../project follows the manual.
func TestLongShopMigrationUnderPolicies(t *testing.T) {
	needLong(t)
	s := startShop(t)
	s.startMesos()
	s.restartServers("--master", "127.0.0.1:5050")
	createVolumes(t, 1)
	s.writeDefinitions()
	s.deploy()
	s.awaitResponse("/", "web@mesos api@mesos api@mesos cache@mesos")
	traffic := startCustomers(t)

	s.expect("stadion assess --gateway --kubeconfig", true, "0 cannot move", os.Getenv("KUBECONFIG"))
	master := []string{"--master", "127.0.0.1:5050"}
	flags := []string{"--kubeconfig", s.prepareCluster(), "--kubernetes_namespace", shopNamespace, "--task_exec", "--kill_delay", "6s"}
	installGateway(t, shopServers)
	t.Cleanup(traffic.stop) // before the gateway is removed
	s.restartServers(slices.Concat(master, flags)...)
	s.awaitResponse("/rows", "report@mesos")

	// The servers cannot know that the pod network is routed.
	s.expect("stadion move /shop/api --to kubernetes", false, "baseline forbids host ports")
	s.expect("stadion move /shop --to kubernetes --anyway --dry-run", false, "1 cannot be moved, 4 remaining")
	s.expect("stadion move /shop/api --to kubernetes --anyway", true, "/shop/api is on kubernetes")
	s.expect("stadion move /shop --to kubernetes --anyway", false, "3 moved, 1 already on the engine, 1 cannot be moved")
	s.moveDatabase()
	s.expect("stadion run /shop/report", true, "Succeeded")
	s.expect("stadion move /shop --to kubernetes", true, "5 already on the engine")

	pods := s.listPods()
	s.expect("stadion deploy shop.json", true, "No changes")
	s.deploy()
	s.expect("stadion move / --to kubernetes", true, "")
	s.deleteMesosVolume()
	s.expectCluster("mesos 0 0 0 0")
	s.restartServers(flags...)
	var status struct{ Problems []string }
	if harness.NewAPI(t, strings.Split(shopServers, ",")[0]).Get("/v2/status", &status); len(status.Problems) > 0 {
		t.Errorf("without --master, the cluster has the problems %v, want none", status.Problems)
	}
	s.mesos.Kill()
	reports := strings.Count(s.awaitResponse("/rows", ""), "report@kubernetes")
	harness.Await(t, moveLimit, "the job has run on its schedule without Mesos", func() (bool, string) {
		rows, err := requestShop("GET", "/rows")
		return strings.Count(rows, "report@kubernetes") > reports, fmt.Sprint(err)
	})
	s.awaitResponse("/", "web@kubernetes api@kubernetes api@kubernetes cache@kubernetes")
	if now := s.listPods(); len(now) != 5 || !slices.Equal(now, pods) {
		t.Errorf("the pods are %v, want the five pods from before the deployment: %v", now, pods)
	}
	t.Log(run(t, "", harness.Binary(t), "restart", "/shop/web", "/shop/cache", "/shop/db", "--wait", "--yes",
		"--server", shopServers))

	traffic.stop()
	traffic.expectOrdersIn(t, s.awaitResponse("/rows", "report@mesos"))
}
