package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	secondNodeAddress = "10.91.0.2" // set by .ci/kubernetes-node
	shopIngress       = nodeAddress + ":8000"
	shopSecret        = "s3cret"
	handOverShop      = "stadion export kubernetes /shop --hand_over --output_dir manifests --kubeconfig ~/.kube/config " +
		"--secrets_dir /etc/stadion/secrets"
)

// startSecondNode adds a node to the cluster until the test finishes, and gives the Mesos side a route to it.
func startSecondNode(t *testing.T) {
	t.Helper()
	harness.StartKubernetesNode(t, 2)
	run(t, "", "ip", "-n", "mesos", "route", "add", secondNodeAddress, "via", "10.90.0.1")
}

// handOver runs the manual's command for a handover of the given ID.
func (s *shop) handOver(id, want string) {
	s.Helper()
	out, err := s.try(handOverShop, nil, "/shop", id, "manifests", s.dir+"/manifests", "~/.kube/config", os.Getenv("KUBECONFIG"),
		"/etc/stadion/secrets", s.dir+"/secrets")
	if err != nil || !strings.Contains(out, want) {
		s.Fatalf("the handover of %s returned %v, want success and the output %q", id, err, want)
	}
}

// killHandover kills the handover of an app as soon as hasReachedStep accepts the command's output. It waits until the
// server has undone the handover.
func (s *shop) killHandover(id string, hasReachedStep func(output string) bool) {
	command := harness.Start(s, "export", "kubernetes", id, "--hand_over", "--output_dir", s.dir+"/manifests",
		"--kubeconfig", os.Getenv("KUBECONFIG"), "--server", shopServers)
	harness.Await(s, moveLimit, "the handover of "+id+" reaches its step", func() (bool, string) {
		return hasReachedStep(command.Stderr()), command.Stderr()
	})
	command.Kill()
	harness.Await(s, moveLimit, "the server has undone the handover", func() (bool, string) {
		left := kubectl(s.T, "-n", shopNamespace, "get", "services", "-l", "stadion.io/handover=guard", "-o", "name")
		return left == "", left
	})
	name := strings.ReplaceAll(id[1:], "/", "-")
	left := kubectl(s.T, "-n", shopNamespace, "get", "--ignore-not-found", "-o", "name", "deployment/"+name, "statefulset/"+name)
	if left != "" {
		s.Errorf("the undone handover has left %s", left)
	}
	s.awaitResponse("/rows", "order")
}

// leaveStadion follows kubernetes-export.md: it hands the shop over, uninstalls Stadion, and deletes every pod once. It
// stops the traffic before it deletes the pods.
func (s *shop) leaveStadion(traffic *customers) {
	manual, err := os.ReadFile("../../cmd/stadion/docs/kubernetes-export.md")
	if err != nil {
		s.Fatal(err)
	}
	s.text += string(manual)
	harness.RequireProgram(s, "traefik")
	runKubectl(s.T, `{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: external},
		spec: {controller: traefik.io/ingress-controller}}`, "apply -f -")
	s.Cleanup(func() { kubectl(s.T, "delete", "ingressclass", "external") })
	harness.StartBinary(s, "traefik", nil, "--entrypoints.web.address="+shopIngress, "--providers.kubernetesingress",
		"--global.checknewversion=false")

	api := harness.NewAPI(s, strings.Split(shopServers, ",")[0])
	s.killHandover("/shop/api", func(string) bool { // The gateways are told to use the exported pods.
		return strings.Contains(string(api.Do("GET", "/v2/services", nil).Body), "nodePorts")
	})
	s.handOver("/shop/api", "1 handed over, 0 remaining") // Stadion's front end calls the API, which calls Stadion's database.
	s.killHandover("/shop/db", func(output string) bool { return strings.Contains(output, stepStart) })
	s.handOver("/shop", "4 handed over, 0 remaining")
	s.expect("stadion deploy shop.json", false, "was handed over to plain Kubernetes")
	s.Log(kubectl(s.T, "apply", "-k", s.dir+"/manifests"))

	s.awaitResponse("/", "web@kubernetes") // through the gateway
	frontEnd.Store(new(shopIngress))
	s.Cleanup(func() { frontEnd.Store(nil) })
	rules := kubectl(s.T, "-n", shopNamespace, "get", "configmap", "mesos-dns-rules", "-o", "jsonpath={.data.Corefile}")
	s.replaceGatewayBlock(rules)
	kubectl(s.T, "-n", "stadion-gateway", "scale", "deployment/stadion-gateway", "--replicas=0")
	s.gateway.Stop()
	for _, server := range s.servers {
		server.Stop()
	}
	kubectl(s.T, "-n", shopNamespace, "delete", "services,podtemplates,poddisruptionbudgets", "-l", "stadion.io/framework")
	kubectl(s.T, "-n", shopNamespace, "delete", "services", "-l", "stadion.io/handover")
	kubectl(s.T, "-n", "stadion-gateway", "wait", "--for=delete", "pods", "--all", "--timeout=2m")
	traffic.stop()

	kubectl(s.T, "-n", shopNamespace, "delete", "pods", "--all")
	s.awaitResponse("/", "web@kubernetes api@kubernetes api@kubernetes cache@kubernetes")
	report := "report@kubernetes:" + shopSecret
	reports := strings.Count(s.awaitResponse("/rows", "order"), report)
	harness.Await(s, moveLimit, "the CronJob has written its secret", func() (bool, string) {
		rows, err := requestShop("GET", "/rows")
		return strings.Count(rows, report) > reports, fmt.Sprint(err)
	})
	s.Log(kubectl(s.T, "-n", shopNamespace, "get", "all,pvc", "-o", "wide"))
	rows := strings.Fields(s.awaitResponse("/rows", "order"))
	for _, order := range traffic.orders {
		if !slices.Contains(rows, order) {
			s.Errorf("the database lacks the acknowledged row %s", order)
		}
	}
	s.Logf("the database has %d rows", len(rows))
}

// replaceGatewayBlock replaces the gateway's block in the Corefile, and waits until CoreDNS has loaded it.
func (s *shop) replaceGatewayBlock(block string) {
	old, err := os.ReadFile(s.corefile)
	if err != nil {
		s.Fatal(err)
	}
	writeFile(s.T, "", s.corefile, corefileBlock.ReplaceAllLiteralString(string(old), block))
	harness.Await(s, time.Minute, "CoreDNS serves the DNS rules", func() (bool, string) {
		out, _ := exec.Command("busybox", "nslookup", "-type=a", "api-shop.marathon.mesos", nodeAddress).CombinedOutput()
		return strings.Contains(string(out), "api-shop.shop.svc.cluster.local"), string(out)
	})
	address := kubectl(s.T, "-n", shopNamespace, "get", "service", "api-shop", "-o", "jsonpath={.spec.clusterIP}")
	for query, want := range map[string]string{
		"-type=a api.shop.marathon.slave.mesos":                         address,
		"-type=a api-shop.marathon.autoip.dcos.thisdcos.directory":      address,
		"-type=a api-shop.marathon.containerip.dcos.thisdcos.directory": address,
		"-type=a api.marathon.l4lb.thisdcos.directory":                  address,
		"-type=srv _api-shop._tcp.marathon.mesos":                       "80 api-shop.shop.svc.cluster.local",
		"-type=srv _http._cache.shop._tcp.marathon.mesos":               "80 cache-shop.shop.svc.cluster.local",
		"-type=a api-shop.marathon.l4lb.thisdcos.directory":             "NXDOMAIN",
	} {
		out, _ := exec.Command("busybox", strings.Fields("nslookup "+query+" "+nodeAddress)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			s.Errorf("nslookup %s printed %s, want %s", query, out, want)
		}
	}
}

// A shop that has always run on Kubernetes leaves Stadion under traffic. This is the last part of TestLongShopMigration.
func TestLongShopHandover(t *testing.T) {
	needLong(t)
	s := startShop(t, false)
	createVolumes(t, 1)
	s.restartServers("--kubeconfig", s.prepareCluster(), "--kubernetes_namespace", shopNamespace, "--kill_delay", "6s")
	installGateway(t, shopServers)
	s.writeDefinitions()
	s.deploy()
	s.awaitResponse("/", "web@kubernetes api@kubernetes api@kubernetes cache@kubernetes")
	s.leaveStadion(startCustomers(t))
}
