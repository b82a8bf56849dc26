package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// nodePools is a server that uses only simulated nodes, and creates placeholders in a restricted namespace.
type nodePools struct {
	*server
	*simulation
	t       *testing.T
	waiting string // namespace of the placeholders
}

func startNodePools(t *testing.T) *nodePools {
	waiting := fmt.Sprint("waiting-", time.Now().UnixNano())
	s := startServer(t, "--kubernetes_node_selector", simulatedLabel+"=true", "--kubernetes_waiting_namespace", waiting)
	p := &nodePools{s, simulateKubelets(t, s.namespace), t, waiting}

	p.create("/api/v1/namespaces", object{"metadata": object{"name": waiting,
		"labels": object{"pod-security.kubernetes.io/enforce": "restricted"}}})
	t.Cleanup(func() { p.call("DELETE", "/api/v1/namespaces/"+waiting, "", nil) })
	return p
}

// registerNode creates a node with the label for its host name, as a kubelet does. Without that label, anti-affinity would not keep
// two pods off the node.
func (s *simulation) registerNode(name string, labels object) {
	labels["kubernetes.io/hostname"] = name
	s.create("/api/v1/nodes", simulatedNode(name, labels))
}

// podsOf returns the pods of a top-level app.
func (s *simulation) podsOf(name string) []resource {
	return s.list(s.podsPath() + "?labelSelector=app.kubernetes.io/name=" + name)
}

// findNode asks the question of a node autoscaler: where would the scheduler bind a pod if it had no node and its own node
// were cordoned? It returns "" if the pod fits nowhere.
func (p *nodePools) findNode(pod resource) (node string) {
	p.t.Helper()
	if own := pod.node(); own != "" {
		// A cordon would make Stadion move an only instance.
		p.patch("/api/v1/nodes/"+own, object{"spec": object{"taints": []object{{"key": "candidate", "effect": "NoSchedule"}}}})
		defer p.patch("/api/v1/nodes/"+own, object{"spec": object{"taints": nil}})
	}

	spec := maps.Clone(pod.Spec)
	delete(spec, "nodeName")
	delete(spec, "schedulerName")
	labels := maps.Clone(pod.Metadata.Labels)
	delete(labels, "stadion.io/framework")
	labels["app.kubernetes.io/name"] = "copy"

	name := fmt.Sprint("copy-", time.Now().UnixNano())
	p.create(p.podsPath(), object{"metadata": object{"name": name, "labels": labels}, "spec": spec})
	defer p.call("DELETE", p.podsPath()+"/"+name+"?gracePeriodSeconds=0", "", nil)

	harness.Await(p.t, quietLimit, "the scheduler has decided", func() (bool, string) {
		copies := p.podsOf("copy")
		if len(copies) != 1 || copies[0].Metadata.Name != name {
			return false, fmt.Sprint(copies)
		}
		node = copies[0].node()
		return node != "" || copies[0].hasCondition("PodScheduled", "False"), fmt.Sprint(copies)
	})
	return node
}

// awaitPlaceholders waits until there is the given number of unschedulable placeholders.
func (p *nodePools) awaitPlaceholders(count int) (pods []resource) {
	p.t.Helper()
	harness.Await(p.t, quietLimit, fmt.Sprint(count, " placeholders exist"), func() (bool, string) {
		pods = p.list("/api/v1/namespaces/" + p.waiting + "/pods")
		isIncomplete := slices.ContainsFunc(pods, func(r resource) bool { return !r.hasCondition("PodScheduled", "False") })
		return len(pods) == count && !isIncomplete, fmt.Sprint(pods)
	})
	return pods
}

func fixedPort(number int) object {
	return object{"requirePorts": true, "portDefinitions": []object{{"port": number}}}
}

func constraint(fields ...string) object { return object{"constraints": [][]string{fields}} }

// K-16, K-17, K-30: the real scheduler finds another node for a pod exactly if Stadion would use that node.
func TestPodSpecsDescribeUsableNodes(t *testing.T) {
	p := startNodePools(t)
	p.registerNode("one", object{})
	p.registerNode("two", object{})

	// These apps have as many instances as two nodes allow.
	apps := map[string]object{
		"unique":  constraint("hostname", "UNIQUE"),
		"max-per": constraint("hostname", "MAX_PER", "2"),
		"port":    fixedPort(8080),
	}
	full := map[string]int{"unique": 2, "max-per": 4, "port": 2}
	for name, fields := range apps {
		fields["instances"] = full[name]
		p.deploy("/"+name, fields)
	}
	p.deploy("/plain", object{"instances": 1})
	p.awaitDesiredState()

	// The scheduler can see the copy before the taint. Only a copy without rules may then land on the original's node.
	plain := p.podsOf("plain")[0]
	var other string
	harness.Await(t, quietLimit, "the scheduler avoids the tainted node", func() (bool, string) {
		other = p.findNode(plain)
		return other != plain.node(), other
	})
	if other == "" {
		t.Errorf("the pod without rules fits on no other node: %v", plain)
	}

	for _, name := range []string{"unique", "max-per", "port"} {
		if got := p.findNode(p.podsOf(name)[0]); got != "" {
			t.Errorf("other node for a pod of %s = %q, want none; the pods: %v", name, got, p.podsOf(name))
		}
	}

	// The old pods do not keep an upgrade off their nodes.
	for _, name := range []string{"unique", "max-per"} {
		p.deploy("/"+name, object{"mem": 33, "upgradeStrategy": object{"minimumHealthCapacity": 1, "maximumOverCapacity": 1}})
	}
	p.awaitDesiredState()

	for name := range apps {
		p.deploy("/"+name, object{"instances": full[name] + 1})
	}
	p.deploy("/pool", object{"instances": 1, "constraints": [][]string{{"pool", "LIKE", "high.*"}}})
	for _, placeholder := range p.awaitPlaceholders(len(apps) + 1) {
		if got := p.findNode(placeholder); got != "" {
			t.Errorf("%s fits on %s, so no autoscaler would add a node", placeholder.Metadata.Name, got)
		}
	}

	p.registerNode("three", object{"pool": "highmem"})
	p.awaitDesiredState()
	p.awaitPlaceholders(0)
	for name := range apps {
		if !slices.ContainsFunc(p.podsOf(name), func(r resource) bool { return r.node() == "three" }) {
			t.Errorf("%s has no pod on the new node", name)
		}
	}
}

// K-16: if Kubernetes binds a pod to another node than the chosen one, the API, $HOST and the health checks follow it.
func TestPodOnAnotherNodeThanChosen_Slow(t *testing.T) {
	s := startServer(t)
	nodes := simulateKubelets(t, s.namespace)
	nodes.registerNode("decoy", object{})
	harness.Await(t, quietLimit, "the decoy is ready", func() (bool, string) {
		all := nodes.nodes()
		return len(all) == 1 && all[0].hasCondition("Ready", "True") && all[0].Spec["taints"] == nil, fmt.Sprint(all)
	})
	(&namespacePolicies{t, s.namespace}).inject("/spec/nodeSelector", object{"kubernetes.io/hostname": "node1"})

	s.deploy("/web", object{"instances": 4, "labels": object{"STADION_PLACEMENT": "spread"},
		"cmd":          "trap exit TERM; echo $HOST $MESOS_SLAVE_ID >/dev/shm/index.html; httpd -f -h /dev/shm -p $HOST:$PORT0 & wait",
		"healthChecks": []object{{"protocol": "HTTP", "path": "/", "intervalSeconds": 2}}})
	s.awaitDesiredState()
	if pods := fmt.Sprint(nodes.podsOf("web")); !strings.Contains(pods, "decoy") {
		t.Fatalf("Stadion has never chosen the decoy: %s", pods)
	}

	var list struct{ Tasks []types.Task }
	s.Get("/v2/apps/web/tasks", &list)
	for _, task := range list.Tasks {
		if got := fetchText(fmt.Sprint(task.Host, ":", task.Ports[0]), "/"); !strings.Contains(got, nodeAddress+" node1") {
			t.Errorf("response of the task on %s = %q, want the address and name of node1", task.Host, got)
		}
	}
}
