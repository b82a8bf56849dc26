package gateway

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// awaitGateways waits until the leader lists gateways with exactly the given states.
func (c *cluster) awaitGateways(want ...types.GatewayState) {
	harness.Await(c.t, waitTimeout, fmt.Sprint("the gateways are ", want), func() (bool, string) {
		var list types.GatewayList
		c.Get(types.GatewaysPath, &list)
		hasState := func(g types.Gateway, state types.GatewayState) bool { return g.State == state && g.Version != "" }
		return slices.EqualFunc(list.Gateways, want, hasState), fmt.Sprint(list)
	})
}

// replaceLeader makes the leader fail, waits for another server to lead, and then restarts the former leader.
func (c *cluster) replaceLeader(fail, repair func(*harness.Node)) {
	old := c.leader
	all := c.Nodes
	fail(old)
	c.Nodes = slices.DeleteFunc(slices.Clone(all), func(n *harness.Node) bool { return n == old })
	c.awaitLeader()
	c.awaitDeployments()
	c.Nodes = all
	old.Process().Kill()
	repair(old)
	old.Start()
}

// Three servers and two gateways lose no request while the leader fails during upgrades, nor after a restore.
func TestFailoversLoseNoRequests(t *testing.T) {
	if !*isFull {
		t.Skip("takes two minutes; use -gateway.full")
	}
	if os.Getenv(namespaceVariable) == "" {
		rerunInNetworkNamespace(t)
		return
	}
	runCommand(t, "ip", "link", "set", "lo", "up")
	c := startCluster(t, 3, nil)
	gateways := []*gateway{c.startGateway(), c.startGateway()}
	c.deploy(newApp(t, "/web", "v0", 3))
	c.awaitDeployments()
	c.awaitGateways(types.GatewayCurrent, types.GatewayCurrent)
	loads := []*load{startLoad(t, gateways[0].url), startLoad(t, gateways[1].url)}

	kill := func(n *harness.Node) { n.Process().Kill() }
	freeze := func(n *harness.Node) { must(t, syscall.Kill(n.Process().Pid(), syscall.SIGSTOP)) }
	// The servers share one address, so only the API port can be filtered. Freezing the process cuts it off from etcd.
	partition := func(n *harness.Node) {
		port := n.URL[strings.LastIndexByte(n.URL, ':')+1:]
		for _, direction := range []string{"--sport", "--dport"} {
			runCommand(t, "iptables", "--append", "INPUT", "--protocol", "tcp", direction, port, "--jump", "DROP")
		}
		freeze(n)
	}
	for n, fail := range []func(*harness.Node){kill, freeze, partition} {
		version := fmt.Sprint("v", n+1)
		c.deploy(newApp(t, "/web", version, 3))
		loads[0].awaitVersion(version)
		c.replaceLeader(fail, func(*harness.Node) { runCommand(t, "iptables", "--flush", "INPUT") })
		c.awaitGateways(types.GatewayCurrent, types.GatewayCurrent)
	}

	backup, err := c.Client().Backup(t.Context())
	must(t, err)
	c.Must(http.MethodPost, "/v2/apps/web/restart", nil)
	c.awaitDeployments()
	_, err = c.Client().Restore(t.Context(), backup, client.RestoreOptions{})
	must(t, err)
	c.Must(http.MethodPost, "/v2/apps/web/restart", nil)
	c.awaitDeployments()
	for _, l := range loads {
		l.verify(1000)
	}
}

// The leader shows a gateway with the URLs and rates of its apps, and forgets the gateway when it exits.
func TestLeaderKnowsGateway(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil)
	g := c.startGateway()
	c.deploy(newApp(t, "/web", "v1", 1))
	c.awaitDeployments()
	c.awaitGateways(types.GatewayCurrent)
	traffic := startLoad(t, g.url)
	harness.Await(t, waitTimeout, "the app's page shows its URL and rates", func() (bool, string) {
		page := string(c.Must(http.MethodGet, "/ui/apps/web", nil).Body)
		return strings.Contains(page, `href="http://`+appHost+":") && strings.Contains(page, " requests/s"), page
	})
	traffic.stop()
	for path, want := range map[string]string{"/ui/cluster": "<td>current", "/metrics/prometheus": "gateways_registered_gauge 1"} {
		body := string(c.Must(http.MethodGet, path, nil).Body)
		if !strings.Contains(body, want) {
			t.Errorf("GET %s = %s, want it to contain %q", path, body, want)
		}
	}
	g.Stop()
	c.awaitGateways()
}
