package gateway

import (
	"fmt"
	"net/http"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
	"stadion/marathonapi/types"
)

// cluster is an emulated Mesos, an etcd and one or more servers. Its API is that of the leader.
type cluster struct {
	*harness.API
	*harness.Cluster
	t      *testing.T
	leader *harness.Node
}

func startCluster(t *testing.T, servers int, mesosFlags []string, serverFlags ...string) *cluster {
	c := &cluster{t: t}
	c.Cluster = harness.StartCluster(t, harness.ClusterOptions{
		Servers:     servers,
		MesosFlags:  append([]string{"--allocation_interval=100ms"}, mesosFlags...),
		ServerFlags: append([]string{"--etcd_lease_ttl=5s", "--kill_delay=0"}, serverFlags...),
	})
	c.awaitLeader()
	return c
}

// awaitLeader waits until one of the running servers is the leader, and directs further requests to it.
func (c *cluster) awaitLeader() {
	harness.Await(c.t, waitTimeout, "a server is the leader", func() (bool, string) {
		c.leader = c.FindLeader()
		if c.leader == nil {
			return false, "no leader"
		}
		c.API = c.leader.API
		response, err := c.Try("GET", "/v2/deployments", nil)
		return err == nil && response.Status == http.StatusOK, string(response.Body)
	})
}

// killLeader kills the leader with SIGKILL and waits for the next leader.
func (c *cluster) killLeader() {
	c.leader.Process().Kill()
	c.awaitLeader()
}

func (c *cluster) readApp(id string) types.App {
	var body struct{ App types.App }
	c.Get("/v2/apps"+id, &body)
	return body.App
}

// newApp returns the definition of an app that is routed as appHost.
func newApp(t *testing.T, id string, instances int) object {
	return testapp.Define(t, id, appHost, testapp.Version{Name: "v1"}, instances)
}

func (c *cluster) deploy(app object) { c.Must("PUT", fmt.Sprint("/v2/apps", app["id"]), app) }
