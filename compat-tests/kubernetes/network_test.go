package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	// discoveryPage is the page of the manual that has the block for the Corefile.
	discoveryPage = "../../cmd/stadion/docs/service-discovery.md"

	nodeAddress = harness.FirstNodeAddress
	podNetwork  = "10.88.0.0/16"
	// mesosAddress is the address of the machine that runs the server and the Mesos agent in startBothSides.
	mesosAddress = "10.90.0.2"
	vipNetwork   = "11.0.0.0/8"
	// enterMesosNetwork is the argument with which nsenter runs a program on that machine.
	enterMesosNetwork = "--net=/run/netns/mesos"
)

// corefileBlock matches the block for the Corefile in discoveryPage.
var corefileBlock = regexp.MustCompile(`(?s)mesos:53.*?}`)

// startClusterNetwork runs kube-proxy and CoreDNS until the test finishes. CoreDNS resolves the names of Services, and
// forwards queries to the gateway as the manual describes.
func startClusterNetwork(t *testing.T) {
	t.Helper()
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-e2e E2E=kubernetes")
	}
	instructions, err := os.ReadFile(discoveryPage)
	if err != nil {
		t.Fatal(err)
	}
	harness.StartClusterNetwork(t, corefileBlock.FindString(string(instructions)))
}

// writeFile writes a file that all users can read, and returns its path.
func writeFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// startBothSides sets up the network of a migration, and returns a server whose default engine is Mesos. The server,
// the Mesos agent and a gateway run in their own network namespace, which has a route to the node but not to pod IPs
// or cluster IPs. The cluster runs kube-proxy, CoreDNS and the shipped gateway. Mesos tasks and pods can use .mesos
// names and VIPs. The given flags are passed to the server.
func startBothSides(t *testing.T, flags ...string) *harness.Server {
	t.Helper()
	startClusterNetwork(t)
	createMesosNetwork(t)
	dir, namespace := t.TempDir(), fmt.Sprintf("both-%d", time.Now().UnixNano())
	harness.KillLeftovers(t, dir)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", namespace, "--wait=false", "--ignore-not-found") })
	kubeconfig := writeFile(t, dir, "kubeconfig",
		strings.Replace(kubectl(t, "config", "view", "--raw"), "127.0.0.1", nodeAddress, 1))
	server := startOnMesosSide(t, append([]string{"dev", "--data_dir", filepath.Join(dir, "data"), "--gateway_http=",
		"--gateway_dns=", "--http_address", mesosAddress, "--hostname", mesosAddress, "--agent_hostname", mesosAddress,
		"--resources", "cpus:16;mem:8192;ports:[8000-8999,31000-31999]", "--default_engine", "mesos",
		"--kubeconfig", kubeconfig, "--kubernetes_namespace", namespace, "--kubernetes_default_image", "busybox",
		"--kill_delay", "6s"}, flags...)...)
	server.Ready()
	url := "http://" + mesosAddress + ":8080"
	// .ci/kubernetes names 127.0.0.1 in /etc/resolv.conf, so Mesos tasks send their queries to this gateway.
	startOnMesosSide(t, "gateway", "--marathon", url, "--group", "internal", "--dns", "127.0.0.1:53", "--http=", "--https=",
		"--appid=", "--service_ports=false", "--state_dir=", "--vip_network", vipNetwork, "--unroutable_networks", podNetwork)
	installGateway(t, url)
	return &harness.Server{Process: server, API: harness.NewAPI(t, url), Dir: dir}
}

// createMesosNetwork creates the network namespace of the Mesos side. Its only route leads to the node.
func createMesosNetwork(t *testing.T) {
	t.Helper()
	t.Cleanup(func() { run(t, "", "sh", "-ec", "ip link delete mesos0; ip netns delete mesos") })
	run(t, "", "sh", "-ec", `ip netns add mesos
		ip link add mesos0 type veth peer name eth0 netns mesos
		ip addr add 10.90.0.1/24 dev mesos0
		ip link set mesos0 up
		ip -n mesos link set lo up
		ip -n mesos addr add "$0/24" dev eth0
		ip -n mesos link set eth0 up
		ip -n mesos route add "$1" via 10.90.0.1
		ip -n mesos route add local "$2" dev lo`, mesosAddress, nodeAddress, vipNetwork)
}

// startOnMesosSide starts the binary in the network namespace of the Mesos side.
func startOnMesosSide(t *testing.T, args ...string) *harness.Process {
	t.Helper()
	return harness.StartBinary(t, "nsenter", nil, append([]string{enterMesosNetwork, harness.Binary(t)}, args...)...)
}

// installGateway installs the shipped gateway, and waits until it is ready.
func installGateway(t *testing.T, serverURL string) {
	t.Helper()
	importImage(t, "docker.io/library/stadion:latest", harness.Binary(t), "stadion", "65532:65532")
	run(t, "", "helm", "install", "stadion", chart, "-n", "stadion-gateway", "--create-namespace", "--set", "replicas=0",
		"--set", "apps.namespace=default,apps.createNamespace=false", "--set", "gateway.dnsClusterIP=10.96.0.53",
		"--set-literal", "gateway.flags.marathon="+serverURL,
		"--set", `nodeSelector.kubernetes\.io/hostname=node1`) // Only the first node has the image.
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kubectl(t, "get", "pods,services,endpointslices,events", "-A"))
			t.Log(kubectl(t, "logs", "-n", "stadion-gateway", "-l", "app.kubernetes.io/name", "--ignore-errors"))
		}
		run(t, "", "helm", "uninstall", "stadion", "-n", "stadion-gateway")
		kubectl(t, "delete", "namespace", "stadion-gateway") // waits, because the next test may install the gateway again
	})
	kubectl(t, "-n", "stadion-gateway", "rollout", "status", "deployment/stadion-gateway", "--timeout=3m")
}

// writeJSON writes a value as a file, and returns its path.
func writeJSON(t *testing.T, dir, name string, value any) string {
	t.Helper()
	content, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return writeFile(t, dir, name, string(content))
}
