package project

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	migrationPath  = "../../cmd/stadion/docs/kubernetes.md"
	ingressAddress = "127.0.0.1:8002"
	volumeCount    = 7 // three servers, two databases and their two exported copies
)

var pauseFile = flag.String("project.pause", "",
	"after a failed command of TestLeaveMesos, create this file and keep everything running; delete it to continue with the next step")

// prepareOperator gives a machine the tools and files that the page needs. Its ssh runs a command locally, where /var/lib/mesos leads to
// the agent's work directory.
const prepareOperator = `ln -s $tools /usr/local/bin
	printf '#!/bin/sh\nshift 2; exec "$@"' | install /dev/stdin /usr/local/bin/ssh
	ln -s $(dirname $(find $work -maxdepth 3 -name volumes)) /var/lib/mesos
	ln -s $dist dist
	mkdir .kube
	sed s/127.0.0.1/` + harness.FirstNodeAddress + `/ $kubeconfig >.kube/config
	` + createShop

// createShop creates the example, with the test's domain and with room for the random data in the database's volume.
const createShop = `stadion init --example shop
	sed -i 's/^domain:.*/domain: ` + shopHost + `/' shop/environments/production.yaml
	sed -i 's/size: 512/size: 2048/' shop/apps/stores/db.yaml`

// migration is the example shop on a cluster from "stadion setup", beside the cluster of .ci/kubernetes.
type migration struct {
	*testing.T
	agent     *harness.Machine
	servers   []*harness.Machine // The commands of the page run on the first one.
	laptop    *harness.Machine   // has a link of 50 Mbit/s
	network   *harness.ClusterNetwork
	customers *customers
	password  string   // of admin
	images    []string // the archives that each node needs

	guide    *guide // the remaining blocks of the current section
	commands int    // the number of the page's commands that have run, without repetitions
}

// startMigration releases the shop on Mesos by the commands of project.md, and starts its customers.
func startMigration(t *testing.T) *migration {
	// Containers use the work directory until their machine is gone, so it is removed with the cluster.
	work := filepath.Join(os.Getenv("KUBERNETES_TESTS_DIR"), "mesos")
	harness.NoError(t, os.Chmod(filepath.Dir(work), 0o711))

	dist := harness.BuildRelease(t, "1.0.0", "image,chart")
	m := &migration{T: t, images: []string{os.Getenv("PROJECT_IMAGES"), dist + "/stadion_1.0.0_linux_" + runtime.GOARCH + ".oci.tar"}}
	m.prepareKubernetes()

	harness.StartHub(t)
	m.agent = startAgent(t, work, m.images[0])
	m.run(m.agent, createShop)

	// Mesos needs no route to pods and Services.
	m.run(m.agent, "ip route add unreachable 10.88.0.0/16; ip route add unreachable 10.96.0.0/16")

	_, g := readGuide(t)
	m.servers, m.password = setUpCluster(t, g, m.agent)
	g.next(t, "docker push") // The agent and the nodes already have the image.
	m.run(m.agent, "cd shop\n"+g.next(t, "release.sh production").script)

	m.laptop = harness.StartMachine(t)
	m.run(m.laptop, "tc qdisc add dev eth0 root tbf rate 50mbit burst 256k latency 100ms")
	for _, server := range m.servers {
		m.run(server, "ip route add default via "+harness.HubHost)
	}

	tools := harness.Run(t, "", "which", "kubectl", "helm")
	for _, operator := range []*harness.Machine{m.servers[0], m.laptop} {
		operator.Run("echo '" + m.agent.Run("cat /run/shop/ca.crt") + "' >/run/ca.crt")
		m.run(operator, fmt.Sprintf("tools='%s' work=%s dist=%s kubeconfig=%s\n", tools, work, dist, os.Getenv("KUBECONFIG"))+
			prepareOperator)
		m.run(operator, m.adapt(block{
			script: "stadion login https://stadion1:8443,https://stadion2:8443,https://stadion3:8443 --user admin --ca-file ca.crt"}))
	}

	m.customers = startCustomers(t, m.servers[2].Host)
	return m
}

// prepareKubernetes gives the cluster its network, the images, and volumes that every node can mount.
func (m *migration) prepareKubernetes() {
	harness.Run(m, "", "sysctl", "net.ipv4.ip_forward=1")
	m.network = harness.StartClusterNetwork(m, "")
	m.importImages("/run/containerd/containerd.sock")

	manifest := "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: traefik},\n" +
		"  spec: {controller: traefik.io/ingress-controller}}"
	for n := range volumeCount {
		dir := filepath.Join(os.Getenv("KUBERNETES_TESTS_DIR"), fmt.Sprint("volume-", n))
		harness.NoError(m.T, os.MkdirAll(dir+"/lost+found", 0o755))
		manifest += fmt.Sprintf(`
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: volume-%d}, spec: {
  capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], local: {path: %s},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}}}`, n, dir)
	}

	apply := exec.Command("kubectl", "create", "-f", "-")
	apply.Stdin = strings.NewReader("---\n" + manifest)
	apply.Stderr = m.Output()
	harness.NoError(m.T, apply.Run())
}

func (m *migration) importImages(socket string) {
	for _, archive := range m.images {
		harness.Run(m, "", "ctr", "-a", socket, "-n", "k8s.io", "images", "import", archive)
	}
}

// readSections returns the sections of the page. Each starts with its heading.
func readSections(t *testing.T) []string {
	page, err := os.ReadFile(migrationPath)
	harness.NoError(t, err)

	return strings.Split(string(page), "\n## ")[1:]
}

// adapt returns the script of a block with the test's addresses and password.
func (m *migration) adapt(b block) string {
	script := b.replace("stadion1", m.servers[0].Host, "stadion2", m.servers[1].Host, "stadion3", m.servers[2].Host,
		"stadion login", "echo "+m.password+" | stadion login")
	return strings.Replace(script, "# exits with 1", "&& exit 1 || test $? = 1 #", 1)
}

// next returns the next block of the page, which must contain the phrase.
func (m *migration) next(phrase string) block {
	m.Helper()
	b := m.guide.next(m.T, phrase)
	m.commands += b.commands
	return b
}

// follow runs the next block of the page on the first server. It checks and returns the output.
func (m *migration) follow(phrase string) string {
	m.Helper()
	return m.followOn(m.servers[0], phrase)
}

func (m *migration) followOn(machine *harness.Machine, phrase string) string {
	m.Helper()
	b := m.next(phrase)
	output := m.run(machine, m.adapt(b))
	for _, line := range b.output {
		m.expect(output, regexp.QuoteMeta(line))
	}
	return output
}

// run runs a script that must succeed, and returns its output. It also reports the requests that have failed in the meantime.
func (m *migration) run(machine *harness.Machine, script string) string {
	m.Helper()
	start := time.Now()
	m.Logf("%s on %s:\n%s", start.Format(time.TimeOnly), machine.Host, script)

	quoted := strings.ReplaceAll(script, "'", `'\''`)
	output, err := machine.Try(fmt.Sprintf("cd; timeout %.0f bash -eo pipefail -c '%s'", scriptTimeout.Seconds(), quoted))
	m.Logf("after %s:\n%s", time.Since(start).Round(time.Second), output)
	m.checkRequests()

	if err != nil {
		m.Errorf("the script failed: %v", err)
		m.pauseOrStop()
	}
	return output
}

// check runs a script that is not on the page on the first server.
func (m *migration) check(script string) string {
	m.Helper()
	return m.run(m.servers[0], script)
}

// await repeats a script until it succeeds.
func (m *migration) await(machine *harness.Machine, script string) {
	m.Helper()
	m.run(machine, "until output=$({ "+script+`; } 2>&1) || [ $SECONDS -gt 180 ]; do sleep 1; done
		echo "$output"; [ $SECONDS -le 180 ]`)
}

func (m *migration) expect(output, pattern string) {
	m.Helper()
	if !regexp.MustCompile(pattern).MatchString(output) {
		m.Errorf("the output does not match %s", pattern)
	}
}

func (m *migration) checkRequests() {
	m.Helper()
	if m.customers == nil {
		return
	}

	if failures := m.customers.takeFailures(); len(failures) > 0 {
		m.Errorf("%d requests have failed; the first and the last are\n%s\n%s", len(failures), failures[0], failures[len(failures)-1])
	}
}

// pauseOrStop stops the test, unless a developer wants to repair the step by hand.
func (m *migration) pauseOrStop() {
	m.Log(harness.Run(m, "", "kubectl", "get", "pods,pvc", "-A", "-o", "wide"))
	if *pauseFile == "" {
		m.FailNow()
	}

	harness.NoError(m.T, os.WriteFile(*pauseFile, nil, 0o600))
	m.Logf("Paused until %s is deleted. Use nsenter --all with a process of a machine.", *pauseFile)
	harness.Await(m, time.Hour, "the file is deleted", func() (bool, string) {
		_, err := os.Stat(*pauseFile)
		return os.IsNotExist(err), ""
	})
}

// serviceAddress returns the cluster IP of a Service, which takes the place of its load balancer.
func (m *migration) serviceAddress(namespace, name string) string {
	return harness.Run(m, "", "kubectl", "-n", namespace, "get", "service", name, "-o", "jsonpath={.spec.clusterIP}")
}
