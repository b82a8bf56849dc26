package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// TestVanishedAgent checks that no request hangs when an agent vanishes (T-08, T-40, T-41). The app has no health check
// and Mesos does not notice the loss, so the gateway must detect it from its own connections.
func TestVanishedAgent(t *testing.T) {
	t.Parallel()
	if harness.RerunInOwnNetwork(t, fmt.Sprint("-gateway.full=", *isFull)) {
		return
	}
	const lostHost, lostPrefix = "127.0.0.2", "127_0_0_2_"

	c := startCluster(t, 1, []string{"--agents=2"})
	g := c.StartGateway(t, "--response_timeout=1h")
	app := newApp(t, "/web", 4)
	app["healthChecks"], app["constraints"] = []object{}, [][]string{{"hostname", "MAX_PER", "2"}}
	c.deploy(app)
	c.AwaitDeployments(c.t, waitTimeout)
	lostTargets := func() []map[string]string {
		return slices.DeleteFunc(g.ReadTargets(t), func(row map[string]string) bool {
			return !strings.HasPrefix(row["svname"], lostPrefix)
		})
	}
	warmUp := startLoad(t, g)
	harness.Await(t, waitTimeout, "all targets serve requests", func() (bool, string) {
		rows := g.ReadTargets(t)
		isUnused := func(row map[string]string) bool { return row["hrsp_2xx"] == "0" || row["status"] != "UP" }
		return len(rows) == 4 && !slices.ContainsFunc(rows, isUnused), fmt.Sprint(rows)
	})
	warmUp.Stop()

	during := startLoad(t, g)
	during.AwaitRequests(t, 100) // The connections to the targets are then open.
	for _, direction := range []string{"--source", "--destination"} {
		harness.Run(t, "", "iptables", "--append", "INPUT", direction, lostHost, "--jump", "DROP")
	}
	harness.Await(t, waitTimeout, "the gateway skips the lost targets", func() (bool, string) {
		rows := lostTargets()
		return len(rows) == 2 && rows[0]["status"] == "DOWN" && rows[1]["status"] == "DOWN", fmt.Sprint(rows)
	})
	during.Stop()
	t.Log(during.Results())
	if limit := chooseSize(testapp.DefaultTimeout, 16*time.Second); during.Results().Longest() >= limit {
		t.Errorf("longest request = %s, want less than %s", during.Results().Longest(), limit)
	}

	countAttempts := func() (counts []string) {
		for _, row := range lostTargets() {
			counts = append(counts, row["stot"]+" requests and "+row["econ"]+" failed connections")
		}
		return counts
	}
	before := countAttempts()
	startLoad(t, g).Verify(t, chooseSize(500, 20_000))
	if after := countAttempts(); !slices.Equal(after, before) {
		t.Errorf("attempts on the lost targets = %q, want still %q", after, before)
	}

	harness.Run(t, "", "iptables", "--flush", "INPUT")
	harness.Await(t, waitTimeout, "the agent receives traffic again", func() (bool, string) {
		r := newRequest(g).Send(0)
		return r.Agent == lostHost, fmt.Sprint(r)
	})
}

// T-26: If the leader's machine vanishes, TCP keep-alives end the event stream. Waiting for the missing heartbeats would
// take longer than the election of a new leader, whose kills the gateway would then miss.
func TestVanishedLeader(t *testing.T) {
	t.Parallel()
	if harness.RerunInOwnNetwork(t, fmt.Sprint("-gateway.full=", *isFull)) {
		return
	}

	c := startCluster(t, 2, nil)
	g := c.StartGateway(t)
	c.deploy(newApp(t, "/web", 2))
	c.AwaitDeployments(c.t, waitTimeout)
	c.AwaitTargets(g, 2)
	c.leader.DropPackets(t)
	c.killLeader()
	c.Must("PUT", "/v2/apps/web", object{"instances": 1})
	c.AwaitDeployments(c.t, waitTimeout)
	c.AwaitTargets(g, 1)
	// A report to the new leader can end the stream before the keep-alives do.
	log := g.Stderr()
	if !strings.Contains(log, "read: connection timed out") && !strings.Contains(log, "does not deliver the leader's events") {
		t.Errorf("log of the gateway = %s, want an event stream that failed with a TCP timeout or was abandoned", log)
	}
}
