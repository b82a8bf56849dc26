package gateway

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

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

// failure is a way in which the leader fails.
type failure struct {
	name  string
	start func(*harness.Node)
}

// partitionableCluster is a cluster of three servers, each of which has its own links to etcd and to Mesos. It requires a
// network namespace.
type partitionableCluster struct {
	*cluster
	links [][]*harness.Link // indexed like Nodes; etcd comes first
}

func startPartitionableCluster(t *testing.T) *partitionableCluster {
	runCommand(t, "ip", "link", "set", "lo", "up")
	c := &partitionableCluster{cluster: &cluster{t: t}}
	ports := harness.NewPorts(t) // The cluster's own block is too small for the links.
	addLinks := func(started *harness.Cluster) []string {
		etcd := harness.NewLink(t, ports, strings.TrimPrefix(started.Etcd.Endpoint, "http://"))
		mesos := harness.NewLink(t, ports, started.Master)
		c.links = append(c.links, []*harness.Link{etcd, mesos})
		return []string{"--etcd_endpoints", "http://" + etcd.Addr(), "--master", mesos.Addr()}
	}
	c.Cluster = harness.StartCluster(t, harness.ClusterOptions{Servers: 3, NodeFlags: addLinks,
		MesosFlags: []string{"--allocation_interval=100ms"}})
	c.awaitLeader()
	return c
}

func (c *partitionableCluster) linksOf(n *harness.Node) []*harness.Link {
	return c.links[slices.Index(c.Nodes, n)]
}

// isolate cuts a running server off from etcd, Mesos, the other servers and the gateways.
func (c *partitionableCluster) isolate(n *harness.Node) {
	port := n.URL[strings.LastIndexByte(n.URL, ':')+1:]
	for _, direction := range []string{"--sport", "--dport"} {
		runCommand(c.t, "iptables", "--append", "INPUT", "--protocol", "tcp", direction, port, "--jump", "DROP")
	}
	for _, link := range c.linksOf(n) {
		link.Freeze()
	}
}

// replaceLeader makes the leader fail during a deployment, waits until another server has finished the deployment, and then
// restarts the former leader.
func (c *partitionableCluster) replaceLeader(f failure) {
	old := c.leader
	all := c.Nodes
	var deployments []types.Deployment
	c.Get("/v2/deployments", &deployments)
	if len(deployments) == 0 {
		c.t.Fatalf("%s: the deployment has finished before the failure", f.name)
	}
	f.start(old)
	began := time.Now()
	c.Nodes = slices.DeleteFunc(slices.Clone(all), func(n *harness.Node) bool { return n == old })
	c.awaitLeader()
	c.awaitDeployments()
	c.t.Logf("%s: the deployment finished %s after the failure", f.name, time.Since(began).Round(time.Second))
	c.Nodes = all
	old.Process().Kill()
	runCommand(c.t, "iptables", "--flush", "INPUT")
	for _, link := range c.linksOf(old) {
		link.Cut()
		link.Restore()
	}
	old.Start()
}

// Three servers and two gateways lose no request while the leader fails during upgrades, nor after a restore.
func TestFailoversLoseNoRequests(t *testing.T) {
	if !*isFull {
		t.Skip("takes three minutes; use -gateway.full")
	}
	if os.Getenv(namespaceVariable) == "" {
		rerunInNetworkNamespace(t)
		return
	}
	c := startPartitionableCluster(t)
	gateways := []*gateway{c.startGateway(), c.startGateway()}
	c.deploy(newApp(t, "/web", "v0", 3))
	c.awaitDeployments()
	c.awaitGateways(types.GatewayCurrent, types.GatewayCurrent)
	loads := []*load{startLoad(t, gateways[0].url), startLoad(t, gateways[1].url)}

	for n, f := range []failure{
		{"killed", func(n *harness.Node) { n.Process().Kill() }},
		{"frozen", func(n *harness.Node) { must(t, syscall.Kill(n.Process().Pid(), syscall.SIGSTOP)) }},
		{"isolated", c.isolate},
		{"cut off from etcd", func(n *harness.Node) { c.linksOf(n)[0].Freeze() }},
	} {
		version := fmt.Sprint("v", n+1)
		c.deploy(newApp(t, "/web", version, 3))
		loads[0].awaitVersion(version)
		c.replaceLeader(f)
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

// The API cannot return an app or pod at the usual URL if its ID resembles another route. Such an app must still be served,
// and it must not keep the gateway from acknowledging the kills of other teams.
func TestAmbiguousIDsKeepGatewayCurrent(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil)
	g := c.startGateway()
	c.awaitGateways(types.GatewayCurrent)
	c.Must(http.MethodPost, "/v2/apps", object{"id": "/team/tasks/app", "cmd": "sleep 1000", "instances": 0})
	c.Must(http.MethodPost, "/v2/apps", newApp(t, "/team/versions/web", "v1", 1))
	c.awaitDeployments()
	g.awaitTargets(c, 1)
	c.Must(http.MethodDelete, "/v2/groups/team", nil)
	c.awaitDeployments()
	g.awaitTargets(c, 0)
	c.awaitGateways(types.GatewayCurrent)
}

// A gateway that starts after a kill was announced learns of it only from the status of the pod.
func TestNewGatewaySkipsStoppingPodInstance(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil, "--kill_delay=5m")
	c.OpenEvents("event_type=instance_stopping_event", nil)
	container := object{"name": "c", "resources": object{"cpus": 0.1, "mem": 32},
		"exec": object{"command": object{"shell": "sleep 1000"}}, "endpoints": []object{{"name": "http", "hostPort": 0}}}
	c.Must(http.MethodPost, "/v2/pods", object{"id": "/pod", "containers": []object{container},
		"labels": object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": appHost}})
	c.awaitDeployments()
	var status types.PodStatus
	c.Get("/v2/pods/pod::status", &status)
	c.Must(http.MethodDelete, "/v2/pods/pod::instances/"+string(status.Instances[0].ID), nil)
	rows := c.startGateway().readTargets()
	if !slices.ContainsFunc(rows, func(row map[string]string) bool { return row["status"] == "MAINT" }) {
		t.Errorf("targets = %v, want a draining one", rows)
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
