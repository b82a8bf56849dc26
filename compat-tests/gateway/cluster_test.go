package gateway

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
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
		ServerFlags: append([]string{"--etcd_lease_ttl=5s"}, serverFlags...),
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

func (c *cluster) awaitDeployments() {
	harness.Await(c.t, waitTimeout, "all deployments finish", func() (bool, string) {
		var deployments []json.RawMessage
		c.Get("/v2/deployments", &deployments)
		return len(deployments) == 0, fmt.Sprintf("%.1000s", deployments)
	})
}

func (c *cluster) readApp(id string) types.App {
	var body struct{ App types.App }
	c.Get("/v2/apps"+id, &body)
	return body.App
}

// newApp returns the definition of an app that runs serveApp and is routed as appHost.
func newApp(t *testing.T, id, version string, instances int) object {
	self, err := os.Executable()
	must(t, err)
	return object{"id": id, "cmd": `exec "$PROGRAM"`, "instances": instances, "cpus": 0.1, "mem": 128,
		"env": object{"PROGRAM": self, versionVariable: version}, "ports": []int{10000},
		"labels":          object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": appHost},
		"upgradeStrategy": object{"minimumHealthCapacity": 1, "maximumOverCapacity": 0.25},
		"healthChecks":    []object{{"protocol": "HTTP", "intervalSeconds": 1, "maxConsecutiveFailures": 0}}}
}

// deploy creates or updates an app and returns the ID of the deployment.
func (c *cluster) deploy(app object) string {
	var result struct{ DeploymentID string }
	must(c.t, json.Unmarshal(c.Must("PUT", fmt.Sprint("/v2/apps", app["id"]), app).Body, &result))
	return result.DeploymentID
}

// gateway is a running "stadion gateway".
type gateway struct {
	*harness.Process
	t             *testing.T
	args          []string
	url, adminURL string
}

func (c *cluster) nextAddress() string { return fmt.Sprint("127.0.0.1:", c.Ports.Next(c.t)) }

// startGateway starts a gateway with only its HTTP and admin ports. The flags override these defaults.
func (c *cluster) startGateway(flags ...string) *gateway {
	address, admin := c.nextAddress(), c.nextAddress()
	g := &gateway{t: c.t, url: "http://" + address, adminURL: "http://" + admin,
		args: append([]string{"gateway", "--marathon", strings.Join(c.URLs(), ","),
			"--group=external", "--http", address, "--admin", admin, "--state_dir", c.t.TempDir(), "--https=", "--appid=",
			"--dns=", "--dns_http=", "--service_ports=false", "--drain_timeout=0"}, flags...)}
	g.start()
	return g
}

// start starts the gateway's process and waits until its health check passes.
func (g *gateway) start() {
	g.Process = harness.Start(g.t, g.args...)
	harness.Await(g.t, waitTimeout, "the gateway is ready", func() (bool, string) {
		response, err := http.Get(g.adminURL + "/_haproxy_health_check")
		if err != nil {
			return false, err.Error()
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK, response.Status
	})
}

// readAdmin returns the body of a page of the admin port.
func (g *gateway) readAdmin(path string) string {
	response, err := http.Get(g.adminURL + path)
	must(g.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(g.t, err)
	return string(body)
}

// readTargets returns the rows of the HAProxy statistics that describe targets, keyed by column name.
func (g *gateway) readTargets() []map[string]string {
	records, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(g.readAdmin("/haproxy?stats;csv"), "# "))).ReadAll()
	must(g.t, err)
	var rows []map[string]string
	for _, record := range records[1:] {
		row := map[string]string{}
		for i, column := range records[0] {
			row[column] = record[i]
		}
		if row["svname"] != "BACKEND" && row["svname"] != "FRONTEND" {
			rows = append(rows, row)
		}
	}
	return rows
}

// serverName returns the name of a task in the HAProxy statistics, or "" if the API lists no port for the task.
func serverName(task types.Task) string {
	if len(task.Ports) == 0 {
		return ""
	}
	return fmt.Sprintf("%s_%d", strings.ReplaceAll(task.Host, ".", "_"), task.Ports[0])
}

// awaitTargets waits until the gateway's targets are exactly the cluster's tasks, and all of them are up.
func (g *gateway) awaitTargets(c *cluster, count int) {
	harness.Await(g.t, waitTimeout, "the gateway lists all tasks", func() (bool, string) {
		var list struct{ Tasks []types.Task }
		c.Get("/v2/tasks", &list)
		missing := map[string]bool{}
		for _, task := range list.Tasks {
			missing[serverName(task)] = true
		}
		rows := g.readTargets()
		for _, row := range rows {
			if row["status"] == "UP" {
				delete(missing, row["svname"])
			}
		}
		return len(missing) == 0 && len(rows) == count && len(list.Tasks) == count,
			fmt.Sprintf("%d tasks and %d targets; %d tasks are not up", len(list.Tasks), len(rows), len(missing))
	})
}
