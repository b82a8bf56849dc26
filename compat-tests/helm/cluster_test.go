package helm

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"stadion/compat-tests/harness"
)

const (
	version   = "1.0.0"
	nextTag   = "1.0.1" // another tag of the same binary
	nextImage = "stadion:" + nextTag

	gatewayDNSAddress = "10.96.0.53"
	gatewayBlock      = "mesos:53 thisdcos.directory:53 {\n errors\n forward . " + gatewayDNSAddress + "\n}\n"

	// timeout limits every wait. The rows that promise a time check it themselves.
	timeout      = 5 * time.Minute
	pollInterval = 500 * time.Millisecond
)

// cluster is the Kubernetes cluster, with the state that the rows share.
type cluster struct {
	owner   *testing.T
	dir     string // is removed with the cluster
	chart   string // the path of the packaged chart
	nodes   map[string]*harness.KubernetesNode
	network *harness.ClusterNetwork
	client  *http.Client // verifies no certificate
	volumes int          // the number of volumes that have been created

	installations int    // the number of fresh installations that have become ready
	hasShop       bool   // the shared installation exists
	password      string // of the user admin
}

// startCluster adds two nodes to the one of .ci/kubernetes, and gives all of them the image of a release.
func startCluster(t *testing.T) *cluster {
	for _, program := range []string{"helm", "curl", "traefik"} {
		harness.RequireProgram(t, program)
	}
	t.Setenv("NO_PROXY", "*")
	t.Setenv("no_proxy", "*")

	dist := harness.BuildRelease(t, version, "image,chart")
	c := &cluster{
		owner: t,
		dir:   os.Getenv("KUBERNETES_TESTS_DIR"),
		chart: filepath.Join(dist, "stadion-"+version+".tgz"),
		nodes: map[string]*harness.KubernetesNode{
			"node2": harness.StartKubernetesNode(t, 2),
			"node3": harness.StartKubernetesNode(t, 3),
		},
		network: harness.StartClusterNetwork(t, gatewayBlock),
		client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		}},
	}

	const registry = "docker.io/library/"
	image := filepath.Join(dist, "stadion_"+version+"_linux_"+runtime.GOARCH+".oci.tar")
	for _, socket := range []string{"/run/containerd/containerd.sock", c.nodes["node2"].RuntimeSocket(), c.nodes["node3"].RuntimeSocket()} {
		harness.Run(t, "", "ctr", "-a", socket, "-n", "k8s.io", "images", "import", image)
		harness.Run(t, "", "ctr", "-a", socket, "-n", "k8s.io", "images", "tag", registry+"stadion:"+version, registry+nextImage)
	}

	t.Logf("Helm %s, apps at the level %s, nodes:\n%s", harness.Run(t, "", "helm", "version", "--short"), *podSecurity,
		harness.Run(t, "", "kubectl", "get", "nodes"))
	return c
}

// try runs a command with the given input, and returns its output.
func try(command *exec.Cmd, input string) (string, error) {
	command.Stdin = strings.NewReader(input)
	output, err := command.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

// run is like try, but stops the row if the command fails.
func (r *row) run(command *exec.Cmd, input string) string {
	r.Helper()
	output, err := try(command, input)
	if err != nil {
		r.Fatalf("%s: %v\n%s", command, err, output)
	}
	return output
}

// kubectlCommand returns a command whose arguments are separated by spaces. The default namespace is that of the servers.
func kubectlCommand(args string) *exec.Cmd {
	return exec.Command("kubectl", strings.Fields("-n "+namespace+" "+args)...)
}

func (r *row) kubectl(args string) string {
	r.Helper()
	return r.run(kubectlCommand(args), "")
}

func (r *row) apply(manifest string) {
	r.Helper()
	r.run(exec.Command("kubectl", "apply", "-f", "-"), manifest)
}

// await polls until check returns nil.
func (r *row) await(description string, check func() error) {
	r.Helper()
	start := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(start) > timeout {
			r.Fatalf("%s: timed out after %s: %v", description, timeout, err)
		}
		time.Sleep(pollInterval)
	}
	r.Logf("%s after %s", description, since(start))
}

func since(start time.Time) time.Duration { return time.Since(start).Round(time.Second) }

// get reads an object or a list from the API server, which costs far less CPU time than kubectl.
func (c *cluster) get(path string, out any) error {
	request, err := http.NewRequest(http.MethodGet, "https://127.0.0.1:6443"+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer admin")

	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(out)
}

func (r *row) pods(namespace, selector string) []corev1.Pod {
	r.Helper()
	var list corev1.PodList
	harness.NoError(r, r.get("/api/v1/namespaces/"+namespace+"/pods?labelSelector="+selector, &list))
	return list.Items
}

func isReady(pod corev1.Pod) bool {
	for _, condition := range pod.Status.Conditions {
		if condition.Type == corev1.PodReady {
			return condition.Status == corev1.ConditionTrue && pod.DeletionTimestamp == nil
		}
	}
	return false
}

func countRestarts(pod corev1.Pod) (n int32) {
	for _, container := range append(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses...) {
		n += container.RestartCount
	}
	return n
}

// createVolumes creates empty volumes that every node can mount, like disks on a network. Unlike a host path, a local volume
// gets the group of its pod.
func (r *row) createVolumes(n int) {
	r.Helper()
	var manifest strings.Builder
	for range n {
		r.volumes++
		name := fmt.Sprint("volume-", r.volumes)
		harness.NoError(r, os.MkdirAll(filepath.Join(r.dir, name, "lost+found"), 0o755))
		fmt.Fprintf(&manifest, `---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {
  capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], local: {path: %s},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]}}}}
`, name, filepath.Join(r.dir, name))
	}
	r.apply(manifest.String())
}

// volumePath returns the path of a file on the volume of a server's pod.
func (r *row) volumePath(pod, file string) string {
	r.Helper()
	var claim corev1.PersistentVolumeClaim
	harness.NoError(r, r.get("/api/v1/namespaces/"+namespace+"/persistentvolumeclaims/data-"+pod, &claim))
	return filepath.Join(r.dir, claim.Spec.VolumeName, file)
}

// cordon keeps new pods off the nodes until the row ends.
func (r *row) cordon(nodes string) {
	r.Helper()
	r.Cleanup(func() { r.kubectl("uncordon " + nodes) })
	r.kubectl("cordon " + nodes)
}

// replaceCluster creates a new Kubernetes cluster on the same machines. It has none of the old objects, pods or UIDs.
func (r *row) replaceCluster() {
	r.hasShop = false
	oldUID := r.kubectl("get namespace kube-system -o jsonpath={.metadata.uid}")
	for _, node := range r.nodes {
		node.PowerOff(r)
	}

	// The programs of .ci/kubernetes restart when they exit.
	programs := []string{"kubelet", "kube-scheduler", "kube-controller", "kube-apiserver", "etcd"}
	for _, program := range programs {
		harness.SignalKubernetes(r, program, syscall.SIGSTOP)
	}
	harness.NoError(r, os.RemoveAll(filepath.Join(r.dir, "etcd")))
	for _, program := range programs {
		harness.SignalKubernetes(r, program, syscall.SIGKILL)
	}

	r.await("the new API server responds", func() error { return r.get("/api/v1/nodes/node1", new(corev1.Node)) })
	if r.kubectl("get namespace kube-system -o jsonpath={.metadata.uid}") == oldUID {
		r.Fatal("the cluster has kept its data")
	}

	r.network.Restart(lasting{r, r.owner})
	for _, node := range r.nodes {
		node.PowerOn(lasting{r, r.owner})
	}
}
