package kubernetes

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	zoneLabel    = "topology.kubernetes.io/zone"
	firstZone    = "test-zone-a" // Karpenter's kwok provider has these zones.
	volumeZone   = "test-zone-b"
	scalingLimit = 10 * time.Minute
)

var settledFor = flag.Duration("kubernetes.settled", 0, "test the node autoscalers, which must finally evict nothing for this long")

// poolNames lists the values of the node label "pool". Each case has its own pool, so that all run at once.
var poolNames = []string{"cpu", "unique", "max-per", "port", "volume", "shrink"}

func needNodeAutoscalers(t *testing.T) {
	if *settledFor == 0 || os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("this test is slow; run it with make test-long LONG=node-autoscalers")
	}
}

// The cluster autoscaler runs with its kwok provider, which creates Node objects instead of machines.
func TestNodesOfClusterAutoscaler(t *testing.T) {
	needNodeAutoscalers(t)
	if _, err := exec.LookPath("cluster-autoscaler"); err != nil {
		t.Skip("cluster-autoscaler is not in the PATH, and no package registry of .ci/setup has it")
	}
	p := startNodePools(t)

	templates := []object{simulatedNode("far", object{"group": "far", "pool": "volume", zoneLabel: volumeZone})}
	for _, pool := range poolNames {
		templates = append(templates, simulatedNode(pool, object{"group": pool, "pool": pool, zoneLabel: firstZone}))
	}
	for _, template := range templates {
		template["metadata"].(object)["annotations"] = object{"cluster-autoscaler.kwok.nodegroup/max-count": "10"}
	}

	list, _ := json.Marshal(object{"apiVersion": "v1", "kind": "List", "items": templates}) // Plain values cannot fail.
	for name, data := range map[string]object{
		"kwok-provider-templates": {"templates": string(list)},
		"kwok-provider-config": {"config": `{apiVersion: v1alpha1, readNodesFrom: configmap, nodegroups: {fromNodeLabelKey: group},
  nodes: {skipTaint: true}, configmap: {name: kwok-provider-templates}}`},
	} {
		p.create("/api/v1/namespaces/"+p.waiting+"/configmaps", object{"metadata": object{"name": name}, "data": data})
	}

	kubeconfig := os.Getenv("KUBECONFIG")
	p.checkAutoscaler(harness.StartBinary(t, "cluster-autoscaler",
		[]string{"KWOK_PROVIDER_MODE=local", "POD_NAMESPACE=" + p.waiting, "KUBECONFIG=" + kubeconfig},
		"--cloud-provider=kwok", "--kubeconfig="+kubeconfig, "--namespace="+p.waiting, "--address=127.0.0.1:0", "--leader-elect=false",
		"--scan-interval=5s", "--scale-down-unneeded-time=30s", "--scale-down-delay-after-add=0s",
		"--unremovable-node-recheck-timeout=10s", "--v=1"))
}

// Karpenter runs with its kwok provider, in the version that .ci/karpenter pins.
func TestNodesOfKarpenter(t *testing.T) {
	needNodeAutoscalers(t)
	program, err := exec.LookPath("karpenter")
	if err != nil {
		t.Fatalf("%v; run .ci/setup long", err)
	}
	p := startNodePools(t)

	definitions := filepath.Join(filepath.Dir(program), "../crds")
	kubectl(t, "apply", "--server-side", "-f", definitions)
	kubectl(t, "wait", "--for=condition=Established", "--timeout=2m", "-f", definitions)
	t.Cleanup(func() { kubectl(t, "delete", "--wait=false", "-f", definitions) })

	p.create("/apis/karpenter.kwok.sh/v1alpha1/kwoknodeclasses",
		object{"apiVersion": "karpenter.kwok.sh/v1alpha1", "kind": "KWOKNodeClass", "metadata": object{"name": "default"}})
	in := func(key string, values ...string) object {
		return object{"key": key, "operator": "In", "values": values}
	}
	p.create("/apis/karpenter.sh/v1/nodepools", object{"apiVersion": "karpenter.sh/v1", "kind": "NodePool",
		"metadata": object{"name": "default"},
		"spec": object{
			"disruption": object{"consolidationPolicy": "WhenEmptyOrUnderutilized", "consolidateAfter": "10s",
				"budgets": []object{{"nodes": "100%"}}},
			"template": object{"metadata": object{"labels": object{simulatedLabel: "true"}}, "spec": object{
				"nodeClassRef": object{"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"},
				"requirements": []object{in("pool", poolNames...), in("node.kubernetes.io/instance-type", "c-4x-amd64-linux"),
					in("karpenter.sh/capacity-type", "on-demand")}}}}})

	p.checkAutoscaler(harness.StartBinary(t, program, []string{"KUBECONFIG=" + os.Getenv("KUBECONFIG")},
		"--disable-leader-election", "--log-output-paths=stderr"))
}

// checkAutoscaler checks that an autoscaler adds a node for each reason, removes an underused node, and then evicts nothing.
func (p *nodePools) checkAutoscaler(autoscaler *harness.Process) {
	p.t.Cleanup(func() {
		if p.t.Failed() {
			p.t.Log(kubectl(p.t, "get", "nodes,pods", "-A", "-o", "wide"), "\n", autoscaler.Stderr())
		}
	})

	// All pools are empty at first. These instances leave room on their nodes.
	p.deployInPool("/cpu", "cpu", 1, object{"cpus": 2.5})
	p.deployInPool("/unique", "unique", 1, constraint("hostname", "UNIQUE"))
	p.deployInPool("/max-per", "max-per", 2, constraint("hostname", "MAX_PER", "2"))
	p.deployInPool("/port", "port", 1, fixedPort(8080))
	p.deployInPool("/neighbor", "volume", 1, constraint("@zone", "IS", firstZone))
	p.deployInPool("/wide", "shrink", 2, constraint("hostname", "UNIQUE"))
	p.awaitNodes(autoscaler, map[string]int{"cpu": 1, "unique": 1, "max-per": 1, "port": 1, "volume": 1, "shrink": 2})

	p.createVolumeInZone()
	p.deployInPool("/db", "volume", 1, object{"unreachableStrategy": "disabled", "container": resident()["container"]})
	p.deployInPool("/small", "shrink", 2, object{"labels": object{"STADION_PLACEMENT": "spread"}})
	for id, instances := range map[string]int{"/cpu": 2, "/unique": 3, "/max-per": 5, "/port": 2} {
		p.deploy(id, object{"instances": instances})
	}
	want := map[string]int{"cpu": 2, "unique": 3, "max-per": 3, "port": 2, "volume": 2, "shrink": 2}
	p.awaitNodes(autoscaler, want)

	if small := p.podsOf("small"); small[0].node() == small[1].node() {
		p.t.Fatalf("both pods of /small are on %s, so no node with an app would have to be removed", small[0].node())
	}
	p.deploy("/wide", object{"instances": 0})
	want["shrink"] = 1
	p.awaitNodes(autoscaler, want)

	// Until now, the autoscaler may have added a surplus node and consolidated again.
	constrained := p.constrainedPods()
	for end := time.Now().Add(*settledFor); time.Now().Before(end); time.Sleep(5 * time.Second) {
		if pods, nodes := p.constrainedPods(), p.countNodes(); !slices.Equal(pods, constrained) || !maps.Equal(nodes, want) {
			p.t.Fatalf("the pods changed from %v to %v, or the nodes from %v to %v", constrained, pods, want, nodes)
		}
	}
}

func (p *nodePools) deployInPool(id, pool string, instances int, fields object) {
	constraints, _ := fields["constraints"].([][]string)
	fields["constraints"] = append(constraints, []string{"pool", "CLUSTER", pool})
	fields["instances"] = instances
	p.deploy(id, fields)
}

// createVolumeInZone creates the only PersistentVolume that a new claim can get. No node is in its zone yet.
func (p *nodePools) createVolumeInZone() {
	term := object{"matchExpressions": []object{{"key": zoneLabel, "operator": "In", "values": []string{volumeZone}}}}
	p.create("/api/v1/persistentvolumes", object{"metadata": object{"name": p.waiting}, "spec": object{
		"capacity": object{"storage": "10Mi"}, "accessModes": []string{"ReadWriteOnce"},
		"csi":          object{"driver": "disks.example.com", "volumeHandle": "1"},
		"nodeAffinity": object{"required": object{"nodeSelectorTerms": []object{term}}}}})
	p.t.Cleanup(func() { p.call("DELETE", "/api/v1/persistentvolumes/"+p.waiting, "", nil) })
}

func (p *nodePools) countNodes() map[string]int {
	counts := make(map[string]int)
	for _, n := range p.nodes() {
		counts[n.Metadata.Labels["pool"]]++
	}
	return counts
}

// awaitNodes waits until the pools have the given sizes and all instances run.
func (p *nodePools) awaitNodes(autoscaler *harness.Process, want map[string]int) {
	p.t.Helper()
	start := time.Now()
	var last map[string]int
	harness.Await(p.t, scalingLimit, fmt.Sprint("the pools have the sizes ", want), func() (bool, string) {
		if autoscaler.HasExited() {
			p.t.Fatal("the autoscaler has exited")
		}
		if got := p.countNodes(); !maps.Equal(got, last) {
			p.t.Logf("after %v: %v", time.Since(start).Round(time.Second), got)
			last = got
		}
		return maps.Equal(last, want) && !hasDeployments(p.API), fmt.Sprint(last)
	})
	p.awaitDesiredState()
}

// constrainedPods returns the sorted names of the pods that fit on no other node.
func (p *nodePools) constrainedPods() (names []string) {
	for _, pod := range p.list(p.podsPath() + "?labelSelector=app.kubernetes.io/name+in+(cpu,unique,port,neighbor,db,max-per)") {
		names = append(names, pod.Metadata.Name)
	}
	slices.Sort(names)
	return names
}
