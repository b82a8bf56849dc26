package project

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

var (
	isLong    = flag.Bool("project.long", false, "run TestLeaveMesos and TestGoLive, which take about 20 minutes each")
	volumeMiB = flag.Int("project.volume", 1024, "MiB of random data in the volume that moves over 50 Mbit/s")
)

// TestLeaveMesos runs all commands of kubernetes.md on the example shop while it takes orders. No confirmed order is lost, and no request
// fails, except for orders while the database is stopped.
func TestLeaveMesos(t *testing.T) {
	if !*isLong {
		t.Skip("this test needs a cluster; run it with make test-long LONG=leave-mesos")
	}

	m := startMigration(t)
	steps := map[string]func(){
		"Before you begin":                m.assess,
		"Connect Kubernetes":              m.connect,
		"Move the stateless apps":         m.moveApps,
		"Move the databases":              m.moveDatabases,
		"Switch Mesos off":                m.switchMesosOff,
		"Move the servers into the chart": m.moveServers,
		"Continue without Stadion":        m.export,
	}

	for n := range readSections(t) {
		// The page is read again, so that a developer can correct it during a pause.
		heading, section, _ := strings.Cut(readSections(t)[n], "\n")
		if steps[heading] == nil {
			t.Fatalf("the test has no step for the section %q", heading)
		}

		m.guide = parseGuide(section)
		steps[heading]()
		m.guide.checkFinished(t)
		t.Logf("Finished %q after %d commands.", heading, m.commands)
	}

	m.checkOrders()
}

func (m *migration) assess() {
	report := m.follow("stadion assess")
	m.expect(report, `/shop/web +app +moves`)
	m.expect(report, `/shop/db +app +needs attention +persistent-volume`)
	m.expect(report, `/shop/redis +app +needs attention +ephemeral-data`)
}

func (m *migration) connect() {
	m.follow("values.yaml")
	m.follow("outside.yaml")
	m.follow("helm install")
	m.follow("server.env")
	m.restartServers()
}

// restartServers restarts each server once it has the new settings, and waits until the cluster is healthy again.
func (m *migration) restartServers() {
	const checksum = "cat /etc/stadion/shared/{server.env,kubeconfig} | sha256sum"
	want := m.check(checksum)

	restart := m.next("systemctl restart")
	for _, server := range m.servers {
		m.await(server, checksum+" | grep '"+want+"'")
		m.run(server, restart.script)
		m.await(server, "curl -fsk https://"+server.Host+":8443/ping")
	}
	m.await(m.servers[0], "stadion cluster")
}

func (m *migration) moveApps() {
	// In the first case, the new pods pass their checks, but nginx cannot reach them. In the second, they cannot reach the database.
	const node = harness.FirstNodeAddress
	m.moveThroughFirewall("OUTPUT -d "+node+" -p tcp --syn -j DROP", "rolled back.*connections.*check the firewalls")
	m.moveThroughFirewall("PREROUTING -s "+harness.HubHost+" -p tcp --syn -j DROP", "(?s)rolled back.*reaches no task.*firewalls")

	m.follow("move /production/shop/web")
	m.follow("move /production/shop ")
}

// moveThroughFirewall checks that the move of the web app fails and names the cause while the agent has a rule of iptables.
func (m *migration) moveThroughFirewall(rule, cause string) {
	m.run(m.agent, "iptables -t raw -A "+rule)
	m.expect(m.check("! stadion move /production/shop/web --to kubernetes"), cause)
	m.run(m.agent, "iptables -t raw -D "+rule)
}

func (m *migration) moveDatabases() {
	m.follow("volume move /production/shop/backup")

	checksum := m.check(fmt.Sprintf("cd /var/lib/mesos/volumes/roles/*/*shop_db*; head -c %dM /dev/urandom | tee ballast | cksum",
		*volumeMiB))

	// A web app that was killed during the outage would prolong it with its backoff.
	checkTasks := m.expectSameTasks("/production/shop/web")
	m.customers.setDatabaseStopped(true)
	m.followOn(m.laptop, "volume move /production/shop/db")
	m.customers.setDatabaseStopped(false)
	checkTasks()
	m.expect(m.check("cat "+os.Getenv("KUBERNETES_TESTS_DIR")+"/volume-*/data/ballast | cksum"), checksum)

	m.follow("stadion run")
}

// expectSameTasks returns a function that checks that an app or group still has its current tasks.
func (m *migration) expectSameTasks(id string) (check func()) {
	list := "stadion task list " + id + " --output name | sort"
	before := m.check(list)
	return func() {
		if m.check(list) != before {
			m.Errorf("the tasks of %s have changed", id)
		}
	}
}

func (m *migration) switchMesosOff() {
	m.follow("stadion volume delete")
	m.await(m.servers[0], "volumes=$(stadion volume list) && ! grep -w mesos <<<$volumes")
	m.follow("MARATHON_MASTER")
	m.restartServers()

	m.customers.switchTo(m.serviceAddress("stadion", "stadion-gateway"))
	m.agent.Destroy()
}

func (m *migration) moveServers() {
	// The other nodes start only now, to save CPU time.
	for _, number := range []int{2, 3} {
		m.importImages(harness.StartKubernetesNode(m, number).RuntimeSocket())
	}

	m.check(`echo bobs-password | stadion setup user bob --allow 'view /production/shop/web'
		stadion token create shop --permission 'view,create,update,delete,force /production' >shop.token`)
	checkTasks := m.expectSameTasks("/production")

	m.follow("stadion backup")
	disable := m.next("systemctl disable")
	for _, server := range m.servers {
		m.run(server, disable.script)
	}
	m.expect(m.follow("stadion recover"), "will no longer follow the apps")

	m.check("echo " + m.serviceAddress("stadion", "stadion") + " stadion.example.com >>/etc/hosts")
	if strings.Contains(m.follow("stadion login"), "0 agents") {
		m.Error("stadion cluster still describes the Mesos agents")
	}
	checkTasks()
	m.expect(m.check("stadion list --output name --server https://bob:bobs-password@stadion.example.com:8443 --ca-file ca.crt"),
		"^/production/shop/web$")

	// The pipeline needs its token, the migration needs the secrets, and the customers need a gateway that follows the new nginx.
	output := m.check(`sed -i 's/Welcome to the shop/We have moved/' shop/nginx.conf
		STADION_TOKEN_FILE=$PWD/shop.token sh shop/release.sh production 1.0`)
	if strings.Contains(output, "not resolve") {
		m.Error("the release warns about names that work")
	}
	m.expectResponse(m.serviceAddress("stadion", "stadion-gateway"), "/", "We have moved")
}

func (m *migration) expectResponse(address, path, pattern string) {
	m.Helper()
	body, err := requestShop(address, http.MethodGet, path)
	m.Logf("GET %s returned %q, %v", path, body, err)
	m.expect(body, pattern)
}

// export also checks K-23.
func (m *migration) export() {
	harness.StartBinary(m, "traefik", nil, "--entrypoints.web.address="+ingressAddress, "--providers.kubernetesingress",
		"--global.checknewversion=false")

	m.follow("stadion export")
	m.expect(m.check("kubectl -n production get cronjobs -o name"), "^$")
	m.addDNSRules(m.follow("mesos-dns-rules"))
	m.follow("get secrets")
	m.check("kubectl -n production rollout status deployment,statefulset")

	m.customers.setDatabaseStopped(true)
	m.follow("kubectl patch pv")
	m.follow("rollout restart")
	m.expectResponse(ingressAddress, "/orders", `Orders: [1-9]`)
	m.customers.switchTo(ingressAddress)
	m.customers.setDatabaseStopped(false)

	m.follow("helm uninstall")

	// The job needs both databases, with their names and passwords.
	m.expect(m.check("kubectl -n production get cronjobs -o jsonpath='{..suspend} {..schedule}'"), `^false 0 2 \* \* \*$`)
	m.check(`kubectl -n production create job dump --from=cronjob/jobs-production-shop-dump
		kubectl -n production wait job/dump --for=condition=Complete --timeout=3m`)
}

// addDNSRules adds the exported rules to the Corefile, and checks the names that CoreDNS then serves.
func (m *migration) addDNSRules(rules string) {
	old, err := os.ReadFile(m.network.Corefile)
	harness.NoError(m.T, err)
	harness.NoError(m.T, os.WriteFile(m.network.Corefile, append(old, rules...), 0o600))

	const name = "web-shop-production"
	address := m.serviceAddress("production", name)
	for query, want := range map[string]string{
		name + ".marathon.mesos":                               address,
		"web.shop.production.marathon.slave.mesos":             address,
		name + ".marathon.autoip.dcos.thisdcos.directory":      address,
		name + ".marathon.containerip.dcos.thisdcos.directory": address,
		"production-shop-web" + vipZone:                        address,
		"SRV _" + name + "._tcp.marathon.mesos":                "8000 " + name + ".production.svc.cluster.local",
		name + vipZone:                                         "NXDOMAIN",
	} {
		m.await(m.servers[0], fmt.Sprintf("dig @%s %s | grep -F '%s'", harness.FirstNodeAddress, query, want))
	}
}

// checkOrders checks that the database has a row of its own for each confirmed order. A database that has lost rows would confirm
// their numbers again.
func (m *migration) checkOrders() {
	c := m.customers
	c.stop()
	m.checkRequests()
	m.Logf("%d front pages, %d orders, and %d rejected orders while the database was stopped", c.pages, len(c.orders), c.rejected)

	isStored := make(map[string]bool)
	rows := harness.Run(m, "", "kubectl", "-n", "production", "exec", "production-shop-db-0", "--",
		"psql", "-U", "shop", "-Atc", "SELECT id FROM orders")
	for id := range strings.FieldsSeq(rows) {
		isStored[id] = true
	}

	for _, id := range c.orders {
		if !isStored[id] {
			m.Fatalf("the confirmed order %s is lost", id)
		}
		delete(isStored, id)
	}
}
