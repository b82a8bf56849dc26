package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// FirstNodeAddress is the address of the node that .ci/kubernetes starts. Pods also send their DNS queries to it.
const FirstNodeAddress = "10.89.0.1"

// Run runs a program in a directory and returns its output. It fails the test if the program fails.
func Run(t testing.TB, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("running %s %s: %v: %s", program, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// ClusterNetwork consists of kube-proxy and CoreDNS on the first node.
type ClusterNetwork struct {
	Corefile  string // the path of CoreDNS's configuration, which it reloads
	processes []*Process
}

// StartClusterNetwork runs a ClusterNetwork until the test finishes. CoreDNS resolves the names of Services, and also serves the
// given blocks.
func StartClusterNetwork(t testing.TB, blocks string) *ClusterNetwork {
	t.Helper()
	RequireProgram(t, "coredns")

	n := &ClusterNetwork{Corefile: filepath.Join(t.TempDir(), "Corefile")}
	NoError(t, os.WriteFile(n.Corefile, fmt.Appendf(nil, `
cluster.local:53 {
    errors
    reload 2s 1s
    kubernetes cluster.local {
        kubeconfig %s test
    }
}
%s`, os.Getenv("KUBECONFIG"), blocks), 0o600))
	n.Restart(t)
	return n
}

// Restart replaces the processes, so that they forget all Services.
func (n *ClusterNetwork) Restart(t testing.TB) {
	t.Helper()
	for _, p := range n.processes {
		p.Kill()
	}

	n.processes = []*Process{
		StartBinary(t, "kube-proxy", nil, "--kubeconfig", os.Getenv("KUBECONFIG"), "--hostname-override=node1",
			"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0"),
		StartBinary(t, "coredns", nil, "-conf", n.Corefile),
	}
}

// KubernetesNode is a further node of the cluster of .ci/kubernetes, with its own kubelet, container runtime, kube-proxy and network.
type KubernetesNode struct {
	Name, Address string
	number        int
	dir           string
	process       *Process // nil while the node has no power
}

// StartKubernetesNode adds the node with the number 2 or 3 to the cluster until the test finishes.
func StartKubernetesNode(t testing.TB, number int) *KubernetesNode {
	t.Helper()
	n := &KubernetesNode{Name: fmt.Sprint("node", number), Address: fmt.Sprintf("10.%d.0.2", 89+number), number: number}

	// An earlier test may have left the data of its node. The directory is removed with the cluster.
	var err error
	n.dir, err = os.MkdirTemp(os.Getenv("KUBERNETES_TESTS_DIR"), n.Name+"-")
	NoError(t, err)

	t.Cleanup(func() {
		n.PowerOff(t)
		Run(t, "", "kubectl", "delete", "node", n.Name, "--ignore-not-found")
	})
	n.PowerOn(t)
	return n
}

// PowerOn boots the node until the test finishes, and waits until Kubernetes reports it as ready.
func (n *KubernetesNode) PowerOn(t testing.TB) {
	t.Helper()
	n.process = StartBinary(t, "bash", nil, "../../.ci/kubernetes-node", strconv.Itoa(n.number), n.dir)
	Await(t, 3*time.Minute, n.Name+" is ready", func() (bool, string) {
		out, err := exec.Command("kubectl", "wait", "--for=create", "--for=condition=Ready", "node/"+n.Name).CombinedOutput()
		if err == nil {
			out, err = exec.Command("kubectl", "get", "--raw", "/api/v1/nodes/"+n.Name+"/proxy/healthz").CombinedOutput()
		}
		return err == nil, string(out) + n.process.Stderr()
	})
}

// PowerOff disconnects the node and kills its processes, so that its peers get no notice.
func (n *KubernetesNode) PowerOff(t testing.TB) {
	t.Helper()
	if n.process == nil {
		return
	}

	Run(t, "", "sh", "-ec", `ip link delete "to$0"; ip netns delete "$0"`, n.Name)
	n.process.Kill()
	n.process = nil
}

// RuntimeSocket returns the path of the socket of the node's containerd.
func (n *KubernetesNode) RuntimeSocket() string {
	return filepath.Join(n.dir, "run/containerd/containerd.sock")
}
