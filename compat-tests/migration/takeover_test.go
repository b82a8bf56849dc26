package migration

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
)

const (
	oldVersion = "1.4.13" // keeps leading until DELETE /v2/leader
	newVersion = "1.11.30"
)

// takeoverTest is a test that needs ZooKeeper and a Marathon of the given version.
type takeoverTest struct {
	name, version, password string
	run                     func(*cluster)
}

// runTakeovers runs tests in parallel. They share one ZooKeeper server, because it is slow to start.
func runTakeovers(t *testing.T, zooKeeper string, tests []takeoverTest) {
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := (&cluster{T: t, version: test.version, password: test.password, zooKeeper: zooKeeper}).start()
			defer c.stop()
			test.run(c)
		})
	}
}

func TestTakeover(t *testing.T) {
	t.Parallel()
	zooKeeper := harness.StartZooKeeper(t)
	t.Run("untidy_estate", func(t *testing.T) {
		t.Parallel()
		testUntidyEstate(t, zooKeeper)
	})
	t.Run("hidden_settings", func(t *testing.T) {
		t.Parallel()
		testHiddenSettings(t, zooKeeper)
	})

	runTakeovers(t, zooKeeper, []takeoverTest{
		{"guide", newVersion, "", testGuideTakeOver},
		{"beside_a_writer", newVersion, "", testTakeoverBesideWriter},
		{"differences", newVersion, "", testDifferencesStopTheTakeover},
		{"revert_without_outage", newVersion, "", testRevertWithoutOutage},
		{"passwords_and_https_1.4", oldVersion, "secret", testPasswordsAndHTTPS},
	})
}

func TestUnusualTakeovers_Slow(t *testing.T) {
	t.Parallel()
	zooKeeper := harness.StartZooKeeper(t)
	runTakeovers(t, zooKeeper, []takeoverTest{
		{"killed_at_each_step", newVersion, "", testKilledAtEachStep},
		{"killed_at_each_step_1.4", oldVersion, "", testKilledAtEachStep},
		{"concurrent_changes", newVersion, "", testConcurrentChanges},
		{"beside_a_writer_1.4", oldVersion, "", testTakeoverBesideWriter},
		{"stored_change", newVersion, "", testStoredChangeIsAwaited},
		{"unfinished_1.4", oldVersion, "", testUnfinishedTakeover},
		{"revert_with_losses", newVersion, "", testRevertWithLosses},
		{"revert_of_resident_task", newVersion, "", testRevertOfResidentTask},
		{"revert_of_resident_task_1.4", oldVersion, "", testRevertOfResidentTask},
		{"revert_of_extensions", newVersion, "", testRevertOfExtensions},
		{"revert_after_failover_1.4", oldVersion, "", testRevertAfterFailover},
		{"second_takeover", newVersion, "", testSecondTakeover},
	})

	t.Run("setup", func(t *testing.T) {
		t.Parallel()
		harness.StartHub(t)
		c := (&cluster{T: t, version: newVersion, password: "secret", host: harness.HubHost, zooKeeper: zooKeeper}).start()
		defer c.stop()
		testTakeoverThroughSetup(c)
	})
}

// prepareTakeover starts a Marathon with one app, and returns it with the arguments and address of a server that takes
// it over.
func (c *cluster) prepareTakeover() (m *marathon, args []string, address string) {
	m, port := c.startMarathon(), c.ports.Next(c)
	m.Must(http.MethodPost, "/v2/apps", sleeper("/first", 1, nil))
	m.API.AwaitDeployments(c.T, limit)
	return m, c.serverArgs(port, "--takeover_from", "http://"+m.address), fmt.Sprint("127.0.0.1:", port)
}

func testDifferencesStopTheTakeover(c *cluster) {
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	args = append(args, "--env_vars_prefix", "NEW_")
	c.expectExit(exitFlag, append(args, "--takeover_accept", "launch:env.PORT0"), "[launch:env.HOST] /first")
	if c.fence() != "" {
		c.Fatal("Marathon was fenced off despite a difference")
	}
	harness.Start(c, append(args, "--takeover_accept", "launch")...).Ready()
	c.awaitLeader(m.API, address)
	c.expectNoRestart(m.API, before, 1)
}

// killAfter runs a server until it kills itself after the given step of the takeover.
func (c *cluster) killAfter(step string, args []string) {
	c.Helper()
	p := harness.StartEnv(c, []string{"STADION_FAILPOINT=takeover " + step + ":1"}, args...)
	if code := p.AwaitExit(limit); code != 128+int(syscall.SIGKILL) {
		c.Fatalf("the server exited with code %d before the step %q", code, step)
	}
}

func (c *cluster) revertArgs(flags ...string) []string {
	return append([]string{"takeover", "revert", "--yes", "--etcd_endpoints", c.etcd.Endpoint}, flags...)
}

// testKilledAtEachStep also deploys an app after each interruption that leaves Marathon in charge, and finally switches
// ZooKeeper off.
func testKilledAtEachStep(c *cluster) {
	m, args, address := c.prepareTakeover()
	m.Must(http.MethodPost, "/v2/apps", database("/resident", 1, ".*"))
	m.API.AwaitDeployments(c.T, limit)
	before := c.processes(2)
	for n, step := range []string{"read Marathon", "stored the record", "stored the state", "found no changes",
		"placed the fence", "saw Marathon exit", "subscribed", "finished"} {
		c.killAfter(step, args)
		if isFenced := c.fence() == address; isFenced != (n >= 4) {
			c.Fatalf("after the step %q the fence is %q", step, c.fence())
		}
		if n < 4 || n == 4 && c.ignoresFence() {
			m.Must(http.MethodPost, "/v2/apps", sleeper(fmt.Sprint("/after-step-", n), 1, nil))
			m.API.AwaitDeployments(c.T, limit)
			c.expectNoRestart(m.API, before, len(before)+1)
			before = c.processes(len(before) + 1)
		}
	}
	server := harness.Start(c, args...)
	server.Ready()
	c.awaitLeader(m.API, address)
	c.expectNoRestart(m.API, before, len(before))
	var listed struct{ Tasks []struct{ ID string } }
	if m.Get("/v2/tasks", &listed); len(listed.Tasks) != len(before) {
		c.Errorf("Stadion lists the tasks %v, want those in %v", listed.Tasks, before)
	}

	server.Kill()
	c.zkLink.Cut()
	port := c.ports.Next(c)
	api := harness.NewAPI(c, harness.Start(c, c.serverArgs(port, "--takeover_from", "http://127.0.0.1:1")...).Ready())
	api.Must(http.MethodPost, "/v2/apps", sleeper("/without-zookeeper", 1, nil))
	c.expectNoRestart(api, before, len(before)+1)
	c.zkLink.Restore()
	c.awaitLeader(m.API, fmt.Sprint("127.0.0.1:", port))
	if n := m.terms.Load(); n != 1 {
		c.Errorf("Marathon has been the leader %d times, want 1", n)
	}
}

// testConcurrentChanges changes Marathon while it is being read, and again between the fence and its exit.
func testConcurrentChanges(c *cluster) {
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	create := func(id string) *func() {
		return new(func() {
			if res, err := m.Try(http.MethodPost, "/v2/apps", sleeper(id, 0, nil)); res.Status != http.StatusCreated {
				c.Errorf("create %s: status %d, %v", id, res.Status, err)
			}
		})
	}
	m.afterRead.Store(create("/during-the-read"))
	m.beforeExit.Store(create("/after-the-fence"))
	api := harness.NewAPI(c, harness.Start(c, args...).Ready())
	api.Must(http.MethodGet, "/v2/apps/during-the-read", nil)
	api.Must(http.MethodGet, "/v2/apps/after-the-fence", nil)
	if n := m.terms.Load(); n != 2 {
		c.Errorf("Marathon has been the leader %d times, want 2: only the second change requires a new term", n)
	}
	c.awaitLeader(m.API, address)
	c.expectNoRestart(api, before, 1)

	// A second cluster must not take over the first one through Marathon's address.
	c.expectExit(exitFlag, c.serverArgs(c.ports.Next(c), "--takeover_from", "http://"+m.address, "--etcd_prefix",
		"/second", "--zk", "zk://"+c.zooKeeper+c.zkPath), "already been taken over", address)
}

// testUnfinishedTakeover checks that Marathon stays in charge when a takeover is rejected or canceled.
func testUnfinishedTakeover(c *cluster) {
	m, args, _ := c.prepareTakeover()
	before := c.processes(1)
	c.expectExit(exitFlag, slices.Concat(args, []string{"--mesos_role", "*"}), "set --mesos_role prod")
	c.expectExit(exitFlag, slices.Concat(args, []string{"--etcd_prefix", "/marathons-state"}), "needs an empty store")
	c.expectExit(104, slices.Concat(args, []string{"--master", "127.0.0.1:1"}), "check --master")

	m.rejectsAbdication.Store(true)
	c.expectExit(exitFlag, args, "DELETE /v2/leader", "the fence has been removed")
	if got := c.fence(); got != "" {
		c.Fatalf("the failed takeover left the fence %q", got)
	}

	c.killAfter("placed the fence", args)
	c.expectExit(exitFlag, args[:len(args)-2], "has not finished")
	m.Must(http.MethodPut, "/v2/apps/first", object{"instances": 2})
	c.expectExit(0, c.revertArgs(), "has been canceled")
	c.expectExit(exitFlag, args, "no takeover is confirmed")
	c.expectNoRestart(m.API, before, 2)
	if n := m.terms.Load(); n != 1 || c.fence() != "" {
		c.Errorf("Marathon has been the leader %d times and the fence is %q, want 1 and none", n, c.fence())
	}
}

// testRevertWithLosses reverts a cluster with a new volume and with a definition that Marathon rejects at first.
func testRevertWithLosses(c *cluster) {
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	server := harness.Start(c, args...)
	api := harness.NewAPI(c, server.Ready())
	api.Must(http.MethodPost, "/v2/apps", database("/resident", 1, ".*"))
	api.Must(http.MethodPost, "/v2/apps", sleeper("/rejected", 0, nil))
	api.AwaitDeployments(c.T, limit)

	c.expectExit(exitFlag, c.revertArgs(), "Volumes that Marathon will destroy (1)", "resident#data#", "--force")
	if server.HasExited() || c.fence() != address {
		c.Fatal("the rejected revert has stopped the server or removed the fence")
	}

	m.rejectsApp.Store("/rejected")
	c.expectExit(104, c.revertArgs("--force"), "update app /rejected", `"cmd":"exec sleep 1000"`,
		"run this command again")
	m.Must(http.MethodGet, "/v2/apps/resident", nil)
	c.expectExit(exitFlag, args, "the revert has not finished")

	m.rejectsApp.Store("")
	c.expectExit(0, c.revertArgs(), "Marathon is in charge again")
	m.Must(http.MethodGet, "/v2/apps/rejected", nil)
	c.expectExit(0, c.revertArgs(), "already been handed back")
	c.expectNoRestart(m.API, before, 2)
}

// testPasswordsAndHTTPS takes over from a Marathon with a password, ZooKeeper ACLs and --disable_http.
func testPasswordsAndHTTPS(c *cluster) {
	authority := pkitest.New(c.T)
	pem := authority.Issue("server", time.Hour, "127.0.0.1")
	certificate, err := tls.LoadX509KeyPair(pem, pem)
	harness.NoError(c, err)
	ca, err := os.ReadFile(authority.File)
	harness.NoError(c, err)
	c.tls = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	c.tls.RootCAs.AppendCertsFromPEM(ca)
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	credentials := user + ":" + c.password
	marathonURL, zk := "https://"+credentials+"@"+m.address, "zk://"+credentials+"@"+c.zooKeeper+c.zkPath

	rehearsal := c.expectExit(0, []string{"takeover", "rehearse", "--from", marathonURL,
		"--from_ca_file", authority.File, "--zk", zk}, "--http_credentials_file", "Add --zk", "Add --disable_http")

	// Each error names the flags that the next attempt adds.
	args = append(args, "--takeover_from", "https://"+m.address, "--ssl_ca_file", authority.File, "--etcd_prefix",
		"/secure")
	for _, next := range []struct {
		phrase string
		flags  []string
	}{
		{"user and password of an administrator", []string{"--takeover_from", marathonURL}},
		{"as --zk", []string{"--zk", zk}},
		{"with --disable_http", []string{"--disable_http", "--ssl_cert_file", pem, "--https_address", "127.0.0.1",
			"--https_port", strings.TrimPrefix(address, "127.0.0.1:")}},
		{"--http_credentials", []string{"--http_credentials", credentials}},
	} {
		c.expectExit(exitFlag, args, next.phrase)
		args = append(args, next.flags...)
	}
	server := harness.Start(c, args...)
	server.Ready()
	c.awaitLeader(m.API, address)
	c.expectNoRestart(m.API, before, 1)

	stored, err := c.etcd.Client.Get(c.Context(), "/secure/", clientv3.WithPrefix())
	harness.NoError(c, err)
	for place, text := range map[string]string{"the rehearsal": rehearsal, "the log": server.Stderr(),
		"etcd": fmt.Sprint(stored.Kvs), "/config": string(m.Must(http.MethodGet, "/config", nil).Body)} {
		if strings.Contains(text, ":"+c.password) {
			c.Errorf("%s contains the password: %s", place, text)
		}
	}

	revert := c.revertArgs("--etcd_prefix", "/secure", "--to_ca_file", authority.File)
	c.expectExit(exitFlag, revert, "check --to")
	c.expectExit(exitFlag, append(revert, "--to", marathonURL), "as --zk")
	c.expectExit(0, append(revert, "--to", marathonURL, "--zk", zk), "Nothing has changed")
	c.expectNoRestart(m.API, before, 1)
}
