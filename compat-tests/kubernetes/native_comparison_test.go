package kubernetes

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/types"
)

// clusterCondition is a condition under which an app runs beside a Deployment, and a job beside a Job.
type clusterCondition struct {
	name        string
	isSampled   bool // part of the shorter test
	isExclusive bool // it changes the nodes, so no other condition may run at the same time
	flags       []string
	before      func(*pairing) // applies the condition before the workloads exist
	after       func(*pairing) // runs once the workloads serve; they must serve again afterwards
	// reason is set if Kubernetes blocks the workloads. Stadion must quote it, and recover when the policies are removed.
	reason        string
	blocksOnlyApp bool // the reason concerns an object that only the app has
	hangsJob      bool // a sidecar keeps the Job from finishing; the run must finish nevertheless
}

const deniedByPolicy = "the policy of this company forbids it"

func withWebhook(w webhook) func(*pairing)  { return func(p *pairing) { p.register(w) } }
func withQuota(hard string) func(*pairing)  { return func(p *pairing) { p.limit(hard) } }
func withLevel(level string) func(*pairing) { return func(p *pairing) { p.enforce(level) } }

var clusterConditions = []clusterCondition{
	{name: "slow webhook", isSampled: true, before: withWebhook(webhook{delay: time.Minute, isOptional: true,
		resources: []string{"pods", "podtemplates"}})},
	{name: "slow webhook for Services", before: withWebhook(webhook{delay: 7 * time.Second, resources: []string{"services"}})},
	{name: "failing optional webhook", before: withWebhook(webhook{isBroken: true, isOptional: true})},
	{name: "failing webhook", before: withWebhook(webhook{isBroken: true}), reason: "failed calling webhook"},
	{name: "rejecting webhook", before: withWebhook(webhook{rejection: deniedByPolicy}), reason: deniedByPolicy},
	{name: "rejected deletion", after: (*pairing).rejectDeletion},
	{name: "rejected release", after: (*pairing).rejectRelease},
	{name: "canary under a full quota", after: (*pairing).deleteStablePodUnderQuota},
	{name: "rejected label", after: (*pairing).rejectLabel},
	{name: "native sidecar", before: (*pairing).injectNativeSidecar},
	{name: "sidecar that exits", isSampled: true, hangsJob: true, after: (*pairing).crashSidecars,
		before: func(p *pairing) { p.inject("/spec/containers/-", sidecar(object{})) }},
	{name: "sidecar that is never ready", isSampled: true, after: (*pairing).upgradeWithUnreadySidecar},
	{name: "quota on pods", isSampled: true, before: withQuota("pods=0"), reason: "exceeded quota"},
	{name: "lasting quota", before: withQuota("pods=0"), reason: "exceeded quota", flags: []string{"--task_launch_timeout", "30000"}},
	{name: "quota on finished pods", before: withQuota("count/pods=4"), after: (*pairing).runAgain},
	{name: "quota on CPUs", before: withQuota("requests.cpu=1m"), reason: "exceeded quota"},
	{name: "quota on PodTemplates", before: withQuota("count/podtemplates=0"),
		after: func(p *pairing) { p.awaitEvent("web", "exceeded quota") }},
	{name: "quota on Services", before: withQuota("services=0"), reason: "exceeded quota", blocksOnlyApp: true},
	{name: "quota on budgets", after: (*pairing).awaitQuotaReport, before: func(p *pairing) {
		p.limit("count/poddisruptionbudgets.policy=0")
		p.app["instances"] = 2
	}},
	{name: "quota on claims", isExclusive: true, reason: "exceeded quota", blocksOnlyApp: true, before: func(p *pairing) {
		createVolumes(p.T, 1)
		p.limit("persistentvolumeclaims=0")
		p.app["container"].(object)["volumes"] = []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}
		p.app["unreachableStrategy"] = "disabled"
	}, flags: []string{"--mesos_role", "data"}},
	{name: "quota on Secrets", reason: "exceeded quota", blocksOnlyApp: true, before: func(p *pairing) {
		p.limit("secrets=0")
		p.app["secrets"] = object{"key": object{"source": "file:key"}}
		p.app["env"] = object{"KEY": object{"secret": "key"}}
	}},
	{name: "privileged", before: withLevel("privileged")},
	{name: "baseline", isSampled: true, before: withLevel("baseline"), after: (*pairing).expectImageUser},
	{name: "restricted", before: withLevel("restricted"), reason: "violates PodSecurity"},
	{name: "restricted with compliant pods", flags: []string{"--kubernetes_restricted"}, before: func(p *pairing) {
		p.enforce("restricted")
		p.security = object{"runAsUser": 65534, "runAsNonRoot": true, "allowPrivilegeEscalation": false,
			"capabilities": object{"drop": []string{"ALL"}}, "seccompProfile": object{"type": "RuntimeDefault"}}
	}},
	{name: "eviction", after: (*pairing).evictAll},
	{name: "eviction with a cordon", isExclusive: true, after: func(p *pairing) {
		p.kubectl("cordon", "node1")
		defer p.kubectl("uncordon", "node1")
		p.evictAll()
	}},
	{name: "pods of lower priority", isExclusive: true, before: (*pairing).fillNodeWithLowPriority},
	{name: "injected selector of no node", reason: "node affinity/selector",
		before: func(p *pairing) { p.inject("/spec/nodeSelector", object{"pool": "none"}) }},
	{name: "injected selector and toleration", isExclusive: true, before: (*pairing).dedicateSecondNode},
	{name: "replaced affinity", isExclusive: true, before: (*pairing).replaceAffinity, after: (*pairing).expectSecondNode},
	{name: "blocked traffic from the servers", isSampled: true, before: (*pairing).blockHostPort},
	{name: "rotated credentials", before: (*pairing).rotateCredentials},
}

// K-53: wherever a Deployment serves or a Job finishes, an app or a job does too. Otherwise, Stadion quotes Kubernetes.
func TestSampleBesideNativeWorkloads_Slow(t *testing.T) { compareWithNative(t, true) }

func TestLongBesideNativeWorkloads(t *testing.T) {
	needLong(t)
	compareWithNative(t, false)
}

func compareWithNative(t *testing.T, isSample bool) {
	for _, c := range clusterConditions {
		if isSample && !c.isSampled {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			if !c.isExclusive {
				t.Parallel()
			}
			p := newPairing(t, c.flags)
			if c.before != nil {
				c.before(p)
			}
			p.startWorkloads()
			if c.reason != "" {
				p.awaitBlocked(c)
				p.removeWebhook()
				p.enforce("privileged")
				p.kubectl("delete", "quota", "--all")
				p.kubectl("delete", "deployment,job", "--all") // Their pods keep an injected selector, and their backoff is long.
				p.startNative()
			}
			p.awaitServing()
			p.awaitRunSuccess()
			if !c.hangsJob {
				p.await("Complete", "get", "job", "native-job", "-o", "jsonpath={.status.conditions[*].type}")
			}
			body := string(p.server.Must("GET", "/v2/apps/web", nil).Body)
			if c.reason != "" && strings.Contains(body, c.reason) {
				t.Errorf("the wait was recorded as a failure: %s", body)
			}
			if c.after != nil {
				c.after(p)
				p.awaitServing()
			}
		})
	}
}

// pairing is a namespace with the app /web, the job report, and their native counterparts.
type pairing struct {
	*namespacePolicies
	server     *server
	app        object
	security   object // security context of the native containers
	isAppFirst bool   // the native workloads start only after the app serves, so that they cannot make room for it
}

const serveCommand = "trap exit TERM; echo hi >/dev/shm/index.html; httpd -f -h /dev/shm -p 8080 & wait"

func newPairing(t *testing.T, flags []string) *pairing {
	secrets := t.TempDir()
	writeFile(t, secrets, "key", "value")
	s := startServer(t, append([]string{"--secrets_dir", secrets}, flags...)...)
	p := &pairing{namespacePolicies: &namespacePolicies{t, s.namespace}, server: s}
	p.app = object{"instances": 1, "cmd": serveCommand, "networks": []object{{"mode": "container/bridge"}},
		"healthChecks": []object{{"protocol": "HTTP", "path": "/", "intervalSeconds": 2}},
		"container": object{"type": "DOCKER", "docker": object{"image": "busybox"},
			"portMappings": []object{{"containerPort": 8080, "hostPort": 0}}}}
	p.await("serviceaccount/default", "get", "serviceaccounts", "-o", "name")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.kubectl("get", "pods,events"), p.why("/web"), p.why("report"))
		}
	})
	return p
}

func (p *pairing) startWorkloads() {
	p.server.deploy("/web", p.app)
	p.server.Must("POST", "/v1/jobs", object{"id": "report", "run": object{"cpus": 0.01, "mem": 32, "disk": 0, "cmd": "true"}})
	p.server.Must("POST", "/v1/jobs/report/runs", nil)
	if p.isAppFirst {
		p.server.AwaitDeployments(p.server.t, quietLimit)
	}
	p.startNative()
}

func (p *pairing) startNative() {
	container := func(command string, probe object) []object {
		return []object{{"name": "app", "image": "busybox", "imagePullPolicy": "IfNotPresent", "command": []string{"sh", "-c", command},
			"resources": object{"requests": object{"cpu": "10m"}}, "securityContext": p.security, "readinessProbe": probe}}
	}
	labels := object{"app.kubernetes.io/name": "native"}
	probe := object{"httpGet": object{"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 20}
	p.create("apps/v1", "Deployment", "native", object{"spec": object{"selector": object{"matchLabels": labels},
		"template": object{"metadata": object{"labels": labels}, "spec": object{"containers": container(serveCommand, probe)}}}})
	p.create("batch/v1", "Job", "native-job", object{"spec": object{"backoffLimit": 0,
		"template": object{"spec": object{"restartPolicy": "Never", "containers": container("true", nil)}}}})
}

// awaitServing waits until the Deployment is ready, and an endpoint of the app's Service responds.
func (p *pairing) awaitServing() {
	p.Helper()
	p.await("ready=1", "get", "deployment", "native", "-o", "jsonpath=ready={.status.readyReplicas}")
	p.server.AwaitDeployments(p.server.t, quietLimit)
	harness.Await(p, quietLimit, "the app serves", func() (bool, string) {
		addresses := p.readyEndpoints()
		return len(addresses) == p.app["instances"] && strings.Contains(fetchText(addresses[0]+":8080", "/"), "hi"), fmt.Sprint(addresses)
	})
}

func (p *pairing) readyEndpoints() []string {
	return strings.Fields(p.kubectl("get", "endpointslices", "-l", "kubernetes.io/service-name=web", "-o",
		"go-template={{range .items}}{{range .endpoints}}{{if .conditions.ready}}{{index .addresses 0}} {{end}}{{end}}{{end}}"))
}

func (p *pairing) awaitRunSuccess() {
	p.Helper()
	r := p.server.awaitRun("metronome/report", "ends", func(r types.Run) bool { return r.EndedAt != 0 })
	if r.State != core.StateSucceeded || r.Attempts != 1 {
		p.Errorf("run = %+v, want success in 1 attempt", r)
	}
}

func (p *pairing) why(id string) string {
	out, _ := exec.Command(harness.Binary(p), "why", id, "--server", p.server.URL).CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " ")
}

func (p *pairing) awaitWhy(id, reason string) {
	p.Helper()
	start := time.Now()
	harness.Await(p, quietLimit, "stadion why "+id+" quotes "+reason, func() (bool, string) {
		out := p.why(id)
		return strings.Contains(out, reason), out
	})
	p.Logf("after %v: %s", time.Since(start).Round(time.Second), p.why(id))
}

// awaitEvent waits for an Event with the reason about an object whose name starts with the prefix.
func (p *pairing) awaitEvent(prefix, reason string) {
	p.Helper()
	pattern := regexp.MustCompile("(?m)^" + prefix + ".*" + regexp.QuoteMeta(reason))
	harness.Await(p, quietLimit, "an Event matches "+pattern.String(), func() (bool, string) {
		out := p.kubectl("get", "events", "-o", `jsonpath={range .items[*]}{.involvedObject.name} {.message}{"\n"}{end}`)
		return pattern.MatchString(out), out
	})
}

func (p *pairing) awaitBlocked(c clusterCondition) {
	p.awaitWhy("/web", c.reason)
	p.awaitEvent("web", c.reason)
	if c.blocksOnlyApp {
		return
	}
	p.awaitWhy("report", c.reason)
	for _, prefix := range []string{"report", "native-[^j]", "native-job"} {
		p.awaitEvent(prefix, c.reason)
	}
	if slices.Contains(c.flags, "--task_launch_timeout") {
		harness.Await(p, quietLimit, "the wait has outlasted the launch timeout and the first launch", func() (bool, string) {
			ids := strings.Join(taskIDs(p.server.API), " ")
			return strings.Contains(ids, "_app.2"), ids
		})
	}
}

func (p *pairing) awaitQuotaReport() {
	p.awaitWhy("/web", "exceeded quota")
	p.awaitEvent("web", "exceeded quota")
}

func (p *pairing) runAgain() {
	p.server.Must("POST", "/v1/jobs/report/runs", nil)
	p.awaitRunSuccess()
}

// podsOf returns the names of the pods of the workloads in a comma-separated list.
func (p *pairing) podsOf(names string) []string {
	return strings.Fields(p.kubectl("get", "pods", "-l", "app.kubernetes.io/name in ("+names+")", "-o",
		"jsonpath={.items[*].metadata.name}"))
}

func (p *pairing) awaitDeletion(pod string) { p.await("NotFound", "get", "pod", pod) }

func (p *pairing) crashSidecars() {
	old := p.podsOf("web")[0]
	for _, pod := range p.podsOf("web,native") {
		// The container may exit before kubectl has read the result.
		_ = exec.Command("kubectl", "-n", p.namespace, "exec", pod, "-c", "proxy", "--", "touch", "/tmp/crash").Run()
	}
	p.awaitEvent("web", "The sidecar proxy exited")
	p.awaitDeletion(old)
}

func (p *pairing) upgradeWithUnreadySidecar() {
	before := p.readyEndpoints()
	p.inject("/spec/containers/-", sidecar(object{"readinessProbe": object{"exec": object{"command": []string{"false"}}}}))
	p.kubectl("rollout", "restart", "deployment/native")
	p.server.deploy("/web", object{"env": object{"VERSION": "2"}})
	p.awaitWhy("/web", "containers with unready status: [proxy]")
	p.awaitEvent("web", "Readiness probe failed")
	if after := p.readyEndpoints(); !hasDeployments(p.server.API) || !slices.Equal(after, before) {
		p.Errorf("the endpoints changed from %v to %v, or the upgrade has finished", before, after)
	}
	p.removeWebhook()
	p.server.deploy("/web", object{"env": object{"VERSION": "3"}})
}

func (p *pairing) rejectDeletion() {
	old := p.podsOf("web")[0]
	p.register(webhook{operation: "DELETE", rejection: deniedByPolicy})
	p.server.deploy("/web", object{"env": object{"VERSION": "2"}})
	p.awaitWhy("/web", deniedByPolicy)
	p.removeWebhook()
	p.awaitDeletion(old)
}

// rejectRelease starts a release that would stop the old instance first.
func (p *pairing) rejectRelease() {
	before := p.readyEndpoints()
	p.register(webhook{rejection: deniedByPolicy})
	p.server.deploy("/web", object{"mem": 33, "upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}})
	p.awaitWhy("/web", deniedByPolicy)
	if after := p.readyEndpoints(); !slices.Equal(after, before) {
		p.Errorf("the endpoints changed from %v to %v", before, after)
	}
	p.removeWebhook()
}

// deleteStablePodUnderQuota checks that the stable version gets its place back although a canary is waiting for one.
func (p *pairing) deleteStablePodUnderQuota() {
	p.limit("pods=2")
	p.server.deploy("/web", object{"labels": object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "0"}})
	p.awaitWhy("/web", "exceeded quota")
	for range 4 {
		p.kubectl("delete", "pod", p.podsOf("web")[0])
		harness.Await(p, quietLimit, "the stable version serves", func() (bool, string) { return len(p.readyEndpoints()) == 1, "" })
	}
	p.kubectl("delete", "quota", "--all")
	p.awaitWhy("/web", "ready to promote")
	run(p.T, "", harness.Binary(p), "promote", "/web", "--yes", "--wait=false", "--server", p.server.URL)
}

// rejectLabel upgrades to a version whose pods join the Service only through a later write.
func (p *pairing) rejectLabel() {
	before := p.readyEndpoints()
	p.register(webhook{operation: "UPDATE", rejection: deniedByPolicy})
	p.server.deploy("/web", object{"healthChecks": []object{{"protocol": "HTTP", "intervalSeconds": 2}, {"protocol": "TCP"}}})
	p.awaitWhy("/web", deniedByPolicy)
	if after := p.readyEndpoints(); !slices.Equal(after, before) {
		p.Errorf("the endpoints changed from %v to %v", before, after)
	}
	p.removeWebhook()
}

func (p *pairing) expectImageUser() {
	for _, pod := range p.podsOf("web,native") {
		if user := p.kubectl("exec", pod, "--", "id", "-u"); user != "0" {
			p.Errorf("the user of %s is %s, want the image's user 0", pod, user)
		}
	}
}

func (p *pairing) evictAll() {
	for _, pod := range p.podsOf("web,native") {
		eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": pod}}
		p.kubectl("create", "--raw", "/api/v1/namespaces/"+p.namespace+"/pods/"+pod+"/eviction", "-f",
			writeJSON(p.T, p.TempDir(), "eviction.json", eviction))
		p.awaitDeletion(pod)
	}
}

// fillNodeWithLowPriority leaves the app too few of the node's 16 CPUs, as the spare capacity of an autoscaler does.
func (p *pairing) fillNodeWithLowPriority() {
	p.kubectl("create", "priorityclass", p.namespace, "--value=-10")
	p.Cleanup(func() { p.kubectl("delete", "priorityclass", p.namespace) })
	filler := sidecar(object{})
	filler["resources"] = object{"requests": object{"cpu": "15"}}
	p.create("v1", "Pod", "filler", object{"spec": object{"priorityClassName": p.namespace, "containers": []object{filler}}})
	p.await("Running", "get", "pod", "filler")
	p.app["cpus"] = 2
	p.isAppFirst = true
}

func (p *pairing) dedicateSecondNode() {
	createMesosNetwork(p.T)
	startSecondNode(p.T)
	p.kubectl("taint", "node", "node2", "pool=team:NoSchedule")
	p.register(webhook{patch: func(string) []object {
		return []object{{"op": "add", "path": "/spec/nodeSelector", "value": object{"kubernetes.io/hostname": "node2"}},
			{"op": "add", "path": "/spec/tolerations/-", "value": object{"key": "pool", "operator": "Exists"}}}
	}})
}

// replaceAffinity sends all pods to the second node, whichever node Stadion chooses.
func (p *pairing) replaceAffinity() {
	createMesosNetwork(p.T)
	startSecondNode(p.T)
	term := object{"matchExpressions": []object{{"key": "kubernetes.io/hostname", "operator": "In", "values": []string{"node2"}}}}
	p.inject("/spec/affinity", object{"nodeAffinity": object{
		"requiredDuringSchedulingIgnoredDuringExecution": object{"nodeSelectorTerms": []object{term}}}})
}

func (p *pairing) expectSecondNode() {
	var list struct{ Tasks []types.Task }
	p.server.Get("/v2/apps/web/tasks", &list)
	if list.Tasks[0].Host != secondNodeAddress {
		p.Errorf("the host of the task is %s, want %s", list.Tasks[0].Host, secondNodeAddress)
	}
}

// blockHostPort drops the server's probes, which use the host port. The kubelet uses the pod's address.
func (p *pairing) blockHostPort() {
	p.app["container"].(object)["portMappings"] = []object{{"containerPort": 8080, "hostPort": 8077}}
	const rule = " OUTPUT -p tcp -m conntrack --ctorigdstport 8077 -j DROP"
	run(p.T, "", "iptables", strings.Fields("-w -I"+rule)...)
	p.Cleanup(func() { run(p.T, "", "iptables", strings.Fields("-w -D"+rule)...) })
}

// rotateCredentials restarts the server with a token, replaces that token in the kubeconfig, and revokes it.
func (p *pairing) rotateCredentials() {
	p.kubectl("create", "serviceaccount", "old")
	p.kubectl("create", "clusterrolebinding", p.namespace, "--clusterrole=cluster-admin", "--serviceaccount="+p.namespace+":old")
	p.Cleanup(func() { p.kubectl("delete", "clusterrolebinding", p.namespace) })
	token := p.kubectl("create", "token", "old")
	valid := p.kubectl("config", "view", "--raw")
	p.server.Stop()
	writeFile(p.T, "", p.server.kubeconfig, strings.Replace(valid, "token: admin", "token: "+token, 1))
	p.server.start()
	p.server.deploy("/first", object{"instances": 1})
	p.server.AwaitDeployments(p.server.t, quietLimit)
	writeFile(p.T, "", p.server.kubeconfig, valid)
	p.kubectl("delete", "serviceaccount", "old")
	p.await("Unauthorized", "--token", token, "get", "--raw", "/api")
}
