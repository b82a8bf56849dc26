package gateway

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

// namespaceVariable is set in the copy of the test binary that runs in its own network namespace.
const namespaceVariable = "GATEWAY_TEST_NAMESPACE"

// TestVanishedAgent checks acceptance criterion 5 (T-08, T-40, T-41). The app has no health check and Mesos does not
// notice the loss, so the gateway must detect it from its own connections.
func TestVanishedAgent(t *testing.T) {
	t.Parallel()
	if os.Getenv(namespaceVariable) == "" {
		rerunInNetworkNamespace(t)
		return
	}
	const lostHost, lostPrefix = "127.0.0.2", "127_0_0_2_"
	runCommand(t, "ip", "link", "set", "lo", "up")
	c := startCluster(t, 1, []string{"--agents=2"})
	g := c.startGateway("--response_timeout=1h")
	app := newApp(t, "/web", "v1", 4)
	app["healthChecks"], app["constraints"] = []object{}, [][]string{{"hostname", "MAX_PER", "2"}}
	c.deploy(app)
	c.awaitDeployments()
	lostTargets := func() []map[string]string {
		return slices.DeleteFunc(g.readTargets(), func(row map[string]string) bool {
			return !strings.HasPrefix(row["svname"], lostPrefix)
		})
	}
	warmUp := startLoad(t, g.url)
	harness.Await(t, waitTimeout, "all targets serve requests", func() (bool, string) {
		rows := g.readTargets()
		isUnused := func(row map[string]string) bool { return row["hrsp_2xx"] == "0" || row["status"] != "UP" }
		return len(rows) == 4 && !slices.ContainsFunc(rows, isUnused), fmt.Sprint(rows)
	})
	warmUp.stop()

	during := startLoad(t, g.url)
	during.await("connections to the targets are open", func() bool { return during.requests >= 100 })
	for _, direction := range []string{"--source", "--destination"} {
		runCommand(t, "iptables", "--append", "INPUT", direction, lostHost, "--jump", "DROP")
	}
	harness.Await(t, waitTimeout, "the gateway skips the lost targets", func() (bool, string) {
		rows := lostTargets()
		return len(rows) == 2 && rows[0]["status"] == "DOWN" && rows[1]["status"] == "DOWN", fmt.Sprint(rows)
	})
	during.stop()
	t.Logf("%d requests failed, and the longest took %s", len(during.failures), during.longest)
	if limit := chooseSize(httpClient.Timeout, 16*time.Second); during.longest >= limit {
		t.Errorf("longest request = %s, want less than %s", during.longest, limit)
	}

	countAttempts := func() (counts []string) {
		for _, row := range lostTargets() {
			counts = append(counts, row["stot"]+" requests and "+row["econ"]+" failed connections")
		}
		return counts
	}
	before := countAttempts()
	startLoad(t, g.url).verify(chooseSize(500, 20_000))
	if after := countAttempts(); !slices.Equal(after, before) {
		t.Errorf("attempts on the lost targets = %q, want still %q", after, before)
	}

	runCommand(t, "iptables", "--flush", "INPUT")
	harness.Await(t, waitTimeout, "the agent receives traffic again", func() (bool, string) {
		r, err := sendRequest(g.url, 0)
		return r.host == lostHost, fmt.Sprint(r, err)
	})
}

// T-26: If the leader's machine vanishes, TCP keep-alives end the event stream. Waiting for the missing heartbeats would
// take longer than the election of a new leader, whose kills the gateway would then miss.
func TestVanishedLeader(t *testing.T) {
	t.Parallel()
	if os.Getenv(namespaceVariable) == "" {
		rerunInNetworkNamespace(t)
		return
	}
	runCommand(t, "ip", "link", "set", "lo", "up")
	c := startCluster(t, 2, nil)
	g := c.startGateway()
	c.deploy(newApp(t, "/web", "v1", 2))
	c.awaitDeployments()
	g.awaitTargets(c, 2)
	port := c.URL[strings.LastIndexByte(c.URL, ':')+1:]
	for _, direction := range []string{"--sport", "--dport"} {
		runCommand(t, "iptables", "--append", "INPUT", "--protocol", "tcp", direction, port, "--jump", "DROP")
	}
	c.killLeader()
	c.Must("PUT", "/v2/apps/web", object{"instances": 1})
	c.awaitDeployments()
	g.awaitTargets(c, 1)
	// A report to the new leader can end the stream before the keep-alives do.
	log := g.Stderr()
	if !strings.Contains(log, "read: connection timed out") && !strings.Contains(log, "does not deliver the leader's events") {
		t.Errorf("log of the gateway = %s, want an event stream that failed with a TCP timeout or was abandoned", log)
	}
}

// rerunInNetworkNamespace runs the current test in a child process that has its own network and packet filter.
func rerunInNetworkNamespace(t *testing.T) {
	harness.RequireProgram(t, "ip")
	harness.RequireProgram(t, "iptables")
	if output, err := exec.Command("unshare", "--net", "true").CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace; this requires root: %v: %s", err, output)
	}
	self, err := os.Executable()
	must(t, err)
	cmd := exec.Command("unshare", "--net", self, "-test.v", "-test.run=^"+t.Name()+"$", fmt.Sprint("-gateway.full=", *isFull))
	cmd.Env = append(os.Environ(), namespaceVariable+"=1", harness.BinaryVariable+"="+harness.Binary(t))
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	must(t, err)
}

func runCommand(t *testing.T, program string, args ...string) {
	t.Helper()
	if output, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v: %s", program, strings.Join(args, " "), err, output)
	}
}
