package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	definitionsDir = flag.String("kubernetes.definitions", "", "directory with app definitions for TestLongVerdictsOfFiles")
	onlyDefinition = flag.String("kubernetes.only", "", "compare only the definitions whose name contains this string")
)

const (
	mesosEngine      = "mesos"
	kubernetesEngine = "kubernetes"
	// comparedAtOnce limits the definitions that run at the same time.
	comparedAtOnce = 6
	// patience is how long a definition that needs attention may take to work on Kubernetes after it works on Mesos.
	// It affects only the differences that are logged.
	patience = 30 * time.Second
	// fromPod is a part of the name of each fact that holds only for a caller on Kubernetes.
	fromPod = " from a pod to "
)

var bothEngines = []string{mesosEngine, kubernetesEngine}

// The verdict "moves" is given only to definitions that behave alike on Mesos with Docker and on Kubernetes.
func TestVerdictsOfSample_Slow(t *testing.T) {
	var apps []comparedApp
	for _, names := range differentialSample {
		apps = append(apps, combineTraits(t, names))
	}
	for _, c := range startComparison(t).compareAll(apps) {
		// One definition must differ, because a comparison that sees nothing would agree with every verdict.
		mustDiffer := strings.Contains(c.name, "host-path")
		if mustDiffer != (c.verdict != "moves") || mustDiffer != (len(c.differences) > 0) {
			t.Errorf("%s has the verdict %q and the differences %q", c.name, c.verdict, c.differences)
		}
	}
}

// The same holds for all pairs of networks, ports, health checks, users, parameters and volumes.
func TestLongVerdictsOfCombinations(t *testing.T) {
	needLong(t)
	startComparison(t).compareAll(generateApps(t))
}

// The same holds for the definitions of a real installation, which the repository cannot contain.
func TestLongVerdictsOfFiles(t *testing.T) {
	needLong(t)
	if *definitionsDir == "" {
		t.Skip("needs app definitions: pass -kubernetes.definitions DIR")
	}
	startComparison(t).compareAll(readApps(t, *definitionsDir))
}

// comparison is a server with both engines and their gateways, and a probe on each engine that calls the other probes.
type comparison struct {
	*testing.T
	api       *harness.API
	namespace string
	hostDir   string            // contains a file on the Mesos agent, and is empty on the node
	callers   map[string]string // HOST:PORT by engine
	started   int               // number of definitions so far
}

func startComparison(t *testing.T) *comparison {
	startClusterNetwork(t)
	harness.RequireProgram(t, "dockerd")
	createMesosNetwork(t)
	const url = "http://" + mesosAddress + ":8080"
	c := &comparison{T: t, api: harness.NewAPI(t, url), namespace: fmt.Sprint("compare-", time.Now().UnixNano()),
		hostDir: t.TempDir(), callers: make(map[string]string)}
	dir := t.TempDir()
	kubectl(t, "create", "namespace", c.namespace)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", c.namespace, "--wait=false") })
	harness.StartBinary(t, "nsenter", nil, enterMesosNetwork, os.Getenv("KUBERNETES_ETCD"), "--data-dir", dir+"/etcd",
		"--unsafe-no-fsync", "--log-level", "error")
	c.startMesos(dir)
	kubeconfig := writeFile(t, dir, "kubeconfig",
		strings.Replace(kubectl(t, "config", "view", "--raw"), "127.0.0.1", nodeAddress, 1))
	startOnMesosSide(t, "server", "--etcd_endpoints", "http://127.0.0.1:2379", "--etcd_lease_ttl", "60s",
		"--hostname", mesosAddress, "--http_address", mesosAddress, "--master", "127.0.0.1:5050",
		"--kubeconfig", kubeconfig, "--kubernetes_namespace", c.namespace)
	startOnMesosSide(t, "gateway", "--marathon", url, "--group", "internal", "--dns", mesosAddress+":53", "--http=",
		"--https=", "--appid=", "--service_ports=false", "--state_dir=", "--vip_network", vipNetwork,
		"--unroutable_networks", podNetwork, "--admin", ":8122") // leaves the port 9090 to marathon-lb
	harness.Await(t, moveLimit, "the engines are connected", func() (bool, string) {
		res, err := c.api.Try("GET", "/v2/status", nil)
		return err == nil && res.Status == 200 && !strings.Contains(string(res.Body), `"connected":false`), string(res.Body)
	})
	for _, engine := range bothEngines {
		caller := c.normalize(combineTraits(t, "bridge fixed-port"))
		caller["instances"] = 1
		portsOf(caller)[0]["hostPort"] = 8501
		c.deploy(caller, "caller", engine)
	}
	installGateway(t, url)
	for _, engine := range bothEngines {
		harness.Await(t, moveLimit, "the caller runs on "+engine, func() (bool, string) {
			addresses, err := c.api.Addresses("/"+engine+"/caller", false)
			c.callers[engine] = strings.Join(addresses, "")
			return len(addresses) == 1, fmt.Sprint(err)
		})
	}
	return c
}

// startMesos starts an emulated Mesos agent with as many CPUs as the node, and with its own Docker daemon.
func (c *comparison) startMesos(dir string) {
	resources := "cpus:16;mem:8192;disk:1000;ports:[8500-8501,10000-32000]"
	if *definitionsDir != "" { // all ports except those of etcd, Mesos, the server and the gateway
		resources = "cpus:16;mem:8192;disk:1000;ports:[54-2378,2381-5049,5052-8079,8081-8121,8124-32000]"
	}
	const prepare = `mount --bind "$0/resolv.conf" /etc/resolv.conf; mount -t tmpfs tmpfs "$1"; touch "$1/on-agent"
		docker import "$2" busybox >&2; docker network create overlay >&2; shift 2; `
	const script = `exec "$1" minimesos --agent_hostname "$2" --work_dir "$0/mesos" --resources "$3"`
	cluster := os.Getenv("KUBERNETES_TESTS_DIR")
	dockerDir, err := os.MkdirTemp(cluster, "docker")
	if err != nil {
		c.Fatal(err)
	}
	writeFile(c.T, dir, "resolv.conf", "nameserver "+mesosAddress+"\n")
	run(c.T, "", "chmod", "1777", c.hostDir) // like the root of a tmpfs
	// The daemon must see the mounts, and without KUBERNETES_TESTS_DIR, .ci/docker gives the daemon a bridge network.
	harness.StartBinary(c, "nsenter", []string{"KUBERNETES_TESTS_DIR=", "DOCKER_TESTS_DIR=" + dockerDir},
		enterMesosNetwork, "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "../../.ci/docker",
		"sh", "-ec", prepare+script, dir, c.hostDir, cluster+"/layer.tar", harness.Binary(c), mesosAddress, resources).Ready()
}

// normalize returns a definition as the server would store it, or nil if the server rejects it.
func (c *comparison) normalize(app comparedApp) object {
	const id = "/normalized"
	definition := maps.Clone(app.definition)
	for _, name := range unprobedFields {
		delete(definition, name)
	}
	delete(definition, "env")
	maps.Copy(definition, object{"id": id, "instances": 0, "cmd": "true"})
	response := c.api.Do("POST", "/v2/apps", definition)
	if response.Status != http.StatusCreated {
		c.Logf("%s is not compared, because it is invalid: %s", app.name, response.Body)
		return nil
	}
	c.api.Must("DELETE", "/v2/apps"+id+"?force=true", nil, 200)
	harness.Await(c, moveLimit, "the deletion has finished", func() (bool, string) {
		body := string(c.api.Must("GET", "/v2/deployments", nil, 200).Body)
		return !strings.Contains(body, id), body
	})
	stored, _ := response.JSON().(object)
	stored["instances"] = app.definition["instances"]
	return stored
}

// deploy starts a normalized definition as a probe with the ID /ENGINE/NAME, and returns the definition of the probe.
func (c *comparison) deploy(normalized object, name, engine string) (app object) {
	encoded, err := json.Marshal(normalized)
	if err == nil {
		err = json.Unmarshal(encoded, &app)
	}
	if err != nil {
		c.Fatal(err)
	}
	replaceWithProbe(app, engine+"-"+name+"-", c.hostDir)
	app["id"] = "/" + engine + "/" + name
	app["labels"] = object{"STADION_ENGINE": engine}
	c.api.Must("POST", "/v2/apps", app, 201)
	return app
}

// outcome is the result of comparing one definition.
type outcome struct {
	comparedApp
	shortName   string            // the last part of the IDs
	probes      map[string]object // by engine
	verdict     string
	differences []string
}

// compareAll compares the definitions in batches whose members need different ports. The test fails for each definition
// that has the verdict "moves" although it behaves differently on Kubernetes.
func (c *comparison) compareAll(apps []comparedApp) (all []*outcome) {
	var waiting []*outcome
	for _, app := range apps {
		if !strings.Contains(app.name, *onlyDefinition) {
			continue
		}
		app.definition = c.normalize(app)
		if app.definition != nil {
			waiting = append(waiting, &outcome{comparedApp: app, probes: make(map[string]object)})
		}
	}
	all = slices.Clone(waiting)
	for len(waiting) > 0 {
		var batch []*outcome
		var occupied []int
		waiting = slices.DeleteFunc(waiting, func(o *outcome) bool {
			ports := occupiedPortsOf(o.definition)
			if len(batch) == comparedAtOnce || slices.ContainsFunc(ports, func(p int) bool { return slices.Contains(occupied, p) }) {
				return false
			}
			batch = append(batch, o)
			occupied = append(occupied, ports...)
			return true
		})
		c.compareBatch(batch)
	}
	return all
}

func (c *comparison) compareBatch(batch []*outcome) {
	for _, o := range batch {
		c.started++
		o.shortName = fmt.Sprint("app", c.started)
		for _, engine := range bothEngines {
			o.probes[engine] = c.deploy(o.definition, o.shortName, engine)
		}
		o.verdict = c.assess(o.probes[mesosEngine])
	}
	var group sync.WaitGroup
	for _, o := range batch {
		group.Go(func() { c.awaitAgreement(o) })
	}
	group.Wait()
	for _, o := range batch {
		for _, engine := range bothEngines {
			c.api.Must("DELETE", "/v2/apps/"+engine+"/"+o.shortName+"?force=true", nil, 200)
		}
	}
	// The tasks of a deleted app are no longer listed, but they occupy their ports until they have terminated.
	harness.Await(c, moveLimit, "the deletions have finished and only the callers remain", func() (bool, string) {
		tasks := taskIDs(c.api)
		return !hasDeployments(c.api) && len(tasks) == len(bothEngines), fmt.Sprint(tasks)
	})
}

// assess returns the verdict for a probe. The probe has fewer findings than the original definition, so its verdict is
// the harder one to justify.
func (c *comparison) assess(probe object) string {
	app := maps.Clone(probe)
	app["env"] = object{}
	encoded, err := json.Marshal(app)
	if err != nil {
		c.Fatal(err)
	}
	var report struct{ Items []struct{ Verdict string } }
	out := run(c.T, "", harness.Binary(c), "assess", "--gateway", "--output", "json",
		writeFile(c.T, c.TempDir(), "app.json", string(encoded)))
	err = json.Unmarshal([]byte(out), &report)
	if err != nil || len(report.Items) != 1 {
		c.Fatalf("stadion assess printed %s, want one verdict: %v", out, err)
	}
	return report.Items[0].Verdict
}

// awaitAgreement observes both copies of a definition until they work alike. For a definition that needs attention, it
// returns as soon as the differences are known.
func (c *comparison) awaitAgreement(o *outcome) {
	var worksSince time.Time
	var mesos observation
	for deadline := time.Now().Add(quietLimit); time.Now().Before(deadline); time.Sleep(time.Second) {
		mesos = c.observe(o, mesosEngine)
		if !mesos.isWorking {
			continue
		}
		if worksSince.IsZero() {
			worksSince = time.Now()
		}
		kubernetes := c.observe(o, kubernetesEngine)
		o.differences = findDifferences(mesos.facts, kubernetes.facts)
		// Calls from pods work only after kube-proxy has seen the Service.
		isSettled := kubernetes.isWorking && !strings.Contains(strings.Join(o.differences, ""), fromPod)
		if len(o.differences) == 0 || o.verdict != "moves" && (isSettled || time.Since(worksSince) > patience) {
			c.Logf("%s: %s; %d of %d facts differ%s", o.name, o.verdict, len(o.differences), len(mesos.facts),
				strings.Join(append([]string{""}, o.differences...), "\n"))
			return
		}
	}
	explain := func(engine string) []byte {
		response, _ := c.api.Try("GET", "/v2/apps/"+engine+"/"+o.shortName+"/explain", nil)
		return response.Body[:min(len(response.Body), 600)]
	}
	if worksSince.IsZero() {
		c.Errorf("%s does not work on Mesos: %q\n%s", o.name, mesos.facts, explain(mesosEngine))
		return
	}
	c.Errorf("%s has the verdict %q, but the engines disagree:\n%s\n%s", o.name, o.verdict,
		strings.Join(o.differences, "\n"), explain(kubernetesEngine))
}

// findDifferences lists the facts that hold on only one engine.
func findDifferences(mesos, kubernetes map[string]string) (list []string) {
	all := maps.Clone(mesos)
	maps.Copy(all, kubernetes)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if mesos[name] != kubernetes[name] {
			list = append(list, fmt.Sprintf("%s: %q on Mesos, %q on Kubernetes", name, mesos[name], kubernetes[name]))
		}
	}
	return list
}

// observation describes how one copy of a definition behaves.
type observation struct {
	facts     map[string]string
	isWorking bool // all launched instances are healthy, and a caller on Mesos reaches them in every way
}

// probeTask is a task in a response of the API.
type probeTask struct {
	Host, State        string
	Ports              []int
	HealthCheckResults []struct{ Alive bool }
}

// observe returns the facts about the copy of a definition on an engine.
func (c *comparison) observe(o *outcome, engine string) observation {
	var list struct{ Tasks []probeTask }
	response, err := c.api.Try("GET", "/v2/apps/"+engine+"/"+o.shortName+"/tasks", nil)
	if err != nil || json.Unmarshal(response.Body, &list) != nil {
		return observation{}
	}
	app := o.probes[engine]
	checks := len(objectsAt(app, "healthChecks"))
	healthy := 0
	for _, task := range list.Tasks {
		passed := slices.DeleteFunc(task.HealthCheckResults, func(r struct{ Alive bool }) bool { return !r.Alive })
		if task.State == "TASK_RUNNING" && len(passed) == checks {
			healthy++
		}
	}
	facts := map[string]string{"instances that fit": fmt.Sprint(len(list.Tasks)), "healthy instances": fmt.Sprint(healthy)}
	if healthy == 0 || healthy < len(list.Tasks) {
		return observation{facts: facts}
	}
	slices.SortFunc(list.Tasks, func(a, b probeTask) int { return slices.Compare(a.Ports, b.Ports) })
	isWorking := c.addCalls(facts, app, o.shortName+"-"+engine, list.Tasks[0])
	isDescribed := addDescriptions(facts, app, list.Tasks)
	return observation{facts: facts, isWorking: isWorking && isDescribed}
}

// addCalls calls each port of an app from both engines: at the address in the API, by its VIPs and by its DNS names. It
// records which listener responds, and reports whether all calls from Mesos succeed. A call from a pod is recorded only
// if its result differs, so that a move of the caller counts too.
func (c *comparison) addCalls(facts map[string]string, app object, name string, task probeTask) (isReachable bool) {
	isReachable = true
	// On a container network, most names lead to the container's own address, which the callers cannot reach.
	isOverlay := objectsAt(app, "networks")[0]["mode"] == "container"
	call := func(fact, protocol string, addressFor func(caller string) string) {
		results := make(map[string]string)
		for _, caller := range bothEngines {
			results[caller] = fetchText(c.callers[caller], "/call/"+protocol+":"+addressFor(caller))
		}
		if protocol == "udp" && task.Host == mesosAddress {
			// Docker loses the UDP replies between two containers on one machine, so only the pod is a useful caller.
			results[mesosEngine] = results[kubernetesEngine]
		}
		isReachable = isReachable && results[mesosEngine] != ""
		facts[fact] = results[mesosEngine]
		if results[kubernetesEngine] != results[mesosEngine] {
			// The name is unique to the engine, so this fact differs even if both copies have it.
			facts[fact+fromPod+name] = cmp.Or(results[kubernetesEngine], "nothing")
		}
	}
	for n, port := range portsOf(app) {
		if n >= len(task.Ports) {
			break
		}
		protocol, _, _ := strings.Cut(fmt.Sprint(port["protocol"]), ",")
		callAt := func(fact, host string, number any) {
			call(fmt.Sprint(fact, " of port ", n), protocol, func(string) string { return fmt.Sprint(host, ":", number) })
		}
		callAt("host port", task.Host, task.Ports[n])
		callAt("agentip name", name+".marathon.agentip.dcos.thisdcos.directory", task.Ports[n])
		if !isOverlay {
			callAt("Mesos-DNS name", name+".marathon.mesos", task.Ports[n])
			callAt("autoip name", name+".marathon.autoip.dcos.thisdcos.directory", task.Ports[n])
		}
		for key, value := range objectAt(port, "labels") {
			vip, number, _ := strings.Cut(strings.TrimPrefix(fmt.Sprint(value), "/"), ":")
			if strings.HasPrefix(key, "VIP_") && protocol == "tcp" {
				callAt(key, vip+".marathon.l4lb.thisdcos.directory", number)
			}
		}
		if port["name"] != nil && !isOverlay {
			service := fmt.Sprintf("_%s._%s._%s.marathon.mesos.", port["name"], name, protocol)
			call(fmt.Sprint("SRV record of port ", n), protocol, func(caller string) string { return lookUpService(caller, service) })
		}
	}
	return isReachable
}

// addDescriptions records what the instances see from the inside, and which of their listeners receive health checks.
// It returns false if an instance with a TCP port did not respond.
func addDescriptions(facts map[string]string, app object, tasks []probeTask) bool {
	at := slices.IndexFunc(portsOf(app), func(port object) bool { return port["protocol"] == "tcp" })
	var checked []string
	for _, task := range tasks {
		if at < 0 || at >= len(task.Ports) {
			return true
		}
		description := fetchText(fmt.Sprint(task.Host, ":", task.Ports[at]), "/describe")
		if description == "" {
			return false
		}
		for line := range strings.Lines(description) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			facts[name] = value
			if name == "checked" && value != "" {
				checked = append(checked, strings.Split(value, ",")...)
			}
		}
	}
	slices.Sort(checked)
	facts["checked"] = strings.Join(slices.Compact(checked), ",")
	return true
}

// lookUpService returns HOST:PORT of an SRV record as the name server of an engine serves it. The address is
// unreachable if there is no record.
func lookUpService(engine, name string) string {
	server := map[string]string{mesosEngine: mesosAddress, kubernetesEngine: nodeAddress}[engine]
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server+":53")
	}}
	_, records, _ := resolver.LookupSRV(context.Background(), "", "", name)
	if len(records) == 0 {
		return "127.0.0.1:1"
	}
	return fmt.Sprint(records[0].Target, ":", records[0].Port)
}

// fetchText returns the body of a probe's response, or "" if the request fails.
func fetchText(address, path string) string {
	client := http.Client{Timeout: 10 * time.Second}
	response, err := client.Get("http://" + address + path)
	if err != nil {
		return ""
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}
