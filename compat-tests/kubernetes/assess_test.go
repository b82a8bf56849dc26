package kubernetes

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// assessedApps maps the IDs of apps to the fields that make each one depend on the cluster.
var assessedApps = map[string]string{
	"plain":  `"cpus": 1`,
	"rack":   `"constraints": [["rack", "CLUSTER", "r1"]]`,
	"public": `"acceptedResourceRoles": ["slave_public"], "role": "slave_public"`,
	"large":  `"cpus": 64`,
	"gpu":    `"gpus": 1`,
	"secret": `"secrets": {"s": {"source": "kubernetes:db/password"}}, "env": {"P": {"secret": "s"}}`,
	"login":  `"fetch": [{"uri": "file:///etc/docker.tar.gz"}]`,
	"caller": `"env": {"DB": "db.marathon.mesos"}`,
	"claim": `"container": {"type": "DOCKER", "docker": {"image": "busybox", "parameters": [{"key": "volume",
		"value": "uploads:/uploads"}]}}`,
}

// runKubectl runs kubectl with the given standard input and fails the test on an error.
func runKubectl(t *testing.T, stdin, args string) {
	t.Helper()
	command := exec.Command("kubectl", strings.Fields(args)...)
	command.Stdin = strings.NewReader(stdin)
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("kubectl %s: %v: %s", args, err, out)
	}
}

// startHostsDNS starts a CoreDNS that resolves only the API server's Service and the given names, and returns its address.
func startHostsDNS(t *testing.T, names string) string {
	t.Helper()
	port, corefile := harness.NewPorts(t).Next(t), filepath.Join(t.TempDir(), "Corefile")
	config := fmt.Sprintf(".:%d {\nbind 127.0.0.1\nhosts /dev/null {\n10.0.0.1 kubernetes.default.svc.cluster.local %s\n}\n}\n",
		port, names)
	if err := os.WriteFile(corefile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	harness.StartBinary(t, "coredns", nil, "-conf", corefile)
	address := fmt.Sprintf("127.0.0.1:%d", port)
	harness.Await(t, time.Minute, "CoreDNS listens", func() (bool, string) {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil, fmt.Sprint(err)
	})
	return address
}

// assessFiles returns the names of the findings that affect each app's verdict, and the suggested commands.
func assessFiles(t *testing.T, args ...string) (findings map[string]string, commands []string) {
	t.Helper()
	command := exec.Command(harness.Binary(t), append([]string{"assess", "--output", "json"}, args...)...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	var report struct {
		Commands []string
		Items    []struct {
			ID       string
			Findings []struct{ Name, Severity string }
		}
	}
	if err != nil || json.Unmarshal(out, &report) != nil || len(report.Items) != len(assessedApps) {
		t.Fatalf("stadion assess %v = %s, %v; want a report about %d apps", args, out, err, len(assessedApps))
	}
	findings = make(map[string]string)
	for _, item := range report.Items {
		for _, f := range item.Findings {
			if f.Severity != "note" {
				findings[item.ID] += f.Name
			}
		}
	}
	return findings, report.Commands
}

// K-31: stadion assess compares definitions with a real API server, and the commands that it prints resolve the findings.
// The test brings its own nodes, which a selector keeps apart from those of other tests.
func TestAssessAgainstCluster_Slow(t *testing.T) {
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-long LONG=slow-kubernetes")
	}
	name, dir := fmt.Sprintf("assess-%d", time.Now().UnixNano()), t.TempDir()
	t.Cleanup(func() { _ = exec.Command("kubectl", "delete", "nodes,namespaces", "-l", name, "--wait=false").Run() })
	runKubectl(t, "", "create namespace "+name)
	runKubectl(t, "", "label namespace "+name+" "+name+"=true")
	_ = exec.Command("kubectl", "-n", name, "create", "serviceaccount", "default").Run() // A controller may be faster.
	for _, suffix := range []string{"-a", "-b"} {
		runKubectl(t, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Node", "metadata": {"name": %q, "labels": {%q: "true"}},
			"status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "10"}, "conditions": [{"type": "Ready", "status": "True"}]}}`,
			name+suffix, name), "create -f -")
	}
	for id, fields := range assessedApps {
		definition := fmt.Sprintf(`{"id": %q, "container": {"type": "MESOS", "docker": {"image": "busybox"}}, %s}`, id, fields)
		if err := os.WriteFile(filepath.Join(dir, id+".json"), []byte(definition), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Nothing listens at the address in --cluster_dns, so the command reads the configuration of CoreDNS.
	args := []string{dir, "--gateway", "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", name, "--cluster_dns",
		"127.0.0.1:1", "--kubernetes_node_selector", name, "--kubernetes_image_pull_secrets", "registry",
		"--kubernetes_tolerations", "node.kubernetes.io/not-ready,node.kubernetes.io/unreachable"}
	assess := func(flags ...string) (map[string]string, []string) {
		for _, suffix := range []string{"-a", "-b"} { // The nodes have no kubelet that would keep them ready.
			runKubectl(t, "", "patch node "+name+suffix+` --subresource=status -p {"status":{"conditions":[{"type":"Ready",`+
				`"status":"True","lastHeartbeatTime":"`+time.Now().UTC().Format(time.RFC3339)+`"}]}}`)
		}
		return assessFiles(t, slices.Concat(args, flags)...)
	}
	const coreDNS = "-n kube-system create configmap coredns-custom --from-file=zones.server=/dev/stdin"
	deleteCoreDNS := func() {
		_ = exec.Command("kubectl", "-n", "kube-system", "delete", "configmap", "coredns-custom").Run()
	}
	t.Cleanup(deleteCoreDNS)
	runKubectl(t, "example.com:53 {\n}", coreDNS)
	runKubectl(t, "", "-n "+name+" create secret generic db --from-literal=user=me")

	findings, commands := assess()
	want := "map[/caller:mesos-dns-name /claim:external-volume /gpu:resources /large:resources /login:registry-login " +
		"/public:reserved-role /rack:constraint /secret:secret]"
	if fmt.Sprint(findings) != want || len(commands) != 2 {
		t.Fatalf("before the preparation, the findings are %v with the commands %q, want %s with two commands",
			findings, commands, want)
	}

	for n, node := range []string{name + "-a", name + "-b"} {
		runKubectl(t, "", strings.NewReplacer("kubectl ", "", "NODE", node).Replace(commands[n]))
	}
	deleteCoreDNS()
	runKubectl(t, "mesos:53 thisdcos.directory:53 {\n forward . 10.96.0.53\n}", coreDNS)
	runKubectl(t, "", "-n "+name+` patch secret db -p {"stringData":{"password":"x"}}`)
	runKubectl(t, "", "-n "+name+" create secret docker-registry registry --docker-username=a --docker-password=b")
	runKubectl(t, `{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "uploads"},
		"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}`, "-n "+name+" create -f -")
	if findings, _ := assess(); fmt.Sprint(findings) != "map[/claim:external-volume /gpu:resources /large:resources]" {
		t.Errorf("after the preparation, the findings are %v, want only the data of /claim and the resources of /gpu and /large", findings)
	}

	// A DNS server that responds overrides the configuration.
	for hosts, want := range map[string]string{"": "mesos-dns-name", "db.marathon.mesos": ""} {
		if findings, _ := assess("--cluster_dns", startHostsDNS(t, hosts)); findings["/caller"] != want {
			t.Errorf("with a DNS server that knows %q, /caller has the findings %q, want %q", hosts, findings["/caller"], want)
		}
	}

	runKubectl(t, "", "label namespace "+name+" pod-security.kubernetes.io/enforce=restricted")
	harness.Await(t, time.Minute, "the policy rejects the pod", func() (bool, string) {
		findings, _ := assess()
		return findings["/plain"] == "rejected-by-cluster", fmt.Sprint(findings)
	})
}

// K-31: stadion move uses the same checks with the nodes that the server knows, and needs --anyway to ignore them.
func TestMoveNeedsAnyway_Slow(t *testing.T) {
	s := dev(t, "--default_engine", "mesos")
	s.Must("POST", "/v2/apps", object{"id": "/rack", "instances": 0, "constraints": [][]string{{"rack", "CLUSTER", "none"}},
		"container": object{"docker": object{"image": "busybox"}}}, 201)
	move := func(flags ...string) (string, error) {
		out, err := exec.Command(harness.Binary(t),
			append([]string{"move", "/rack", "--to", "kubernetes", "--server", s.URL}, flags...)...).CombinedOutput()
		return string(out), err
	}
	harness.Await(t, moveLimit, "the dry run compares the constraint with the nodes", func() (bool, string) {
		out, err := move("--dry-run")
		return err != nil && strings.Contains(out, "No node satisfies") && strings.Contains(out, " rack=none"), out
	})
	if out, err := move(); err == nil || !strings.Contains(out, "--anyway") {
		t.Errorf("move = %q, %v; want a failure that suggests --anyway", out, err)
	}
	if out, err := move("--anyway"); err != nil {
		t.Errorf("move --anyway = %q, %v; want success", out, err)
	}
}
