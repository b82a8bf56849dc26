package harness

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/marathonapi/types"
)

const gatewayTimeout = 3 * time.Minute

// Gateway is a running "stadion gateway".
type Gateway struct {
	*Process
	URL, AdminURL string
	args          []string
}

// NextAddress returns a free host:port for a further process.
func (c *Cluster) NextAddress() string { return fmt.Sprint("127.0.0.1:", c.Ports.Next(c.t)) }

// StartGateway starts a gateway with only its HTTP and admin ports. The flags override these defaults.
func (c *Cluster) StartGateway(t testing.TB, flags ...string) *Gateway {
	address, admin := c.NextAddress(), c.NextAddress()
	args := []string{"gateway", "--marathon", strings.Join(c.URLs(), ","), "--group=external", "--http", address, "--admin", admin,
		"--state_dir", t.TempDir(), "--https=", "--appid=", "--dns=", "--dns_http=", "--service_ports=false", "--drain_timeout=0"}

	g := &Gateway{URL: "http://" + address, AdminURL: "http://" + admin, args: append(args, flags...)}
	g.Start(t)
	return g
}

// Start starts the gateway's process and waits until its health check passes.
func (g *Gateway) Start(t testing.TB) {
	g.Process = Start(t, g.args...)
	Await(t, gatewayTimeout, "the gateway is ready", func() (bool, string) {
		response, err := http.Get(g.AdminURL + "/_haproxy_health_check")
		if err != nil {
			return false, err.Error()
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK, response.Status
	})
}

// ReadAdmin returns the body of a page of the admin port.
func (g *Gateway) ReadAdmin(t testing.TB, path string) string {
	response, err := http.Get(g.AdminURL + path)
	if err != nil {
		t.Fatal(err)
	}
	return ReadAll(response.Body, nil)
}

// ReadTargets returns the rows of the HAProxy statistics that describe targets, keyed by column name.
func (g *Gateway) ReadTargets(t testing.TB) []map[string]string {
	records, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(g.ReadAdmin(t, "/haproxy?stats;csv"), "# "))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}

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

// TargetName returns the name of a task in the HAProxy statistics, or "" if the API lists no port for the task.
func TargetName(task types.Task) string {
	if len(task.Ports) == 0 {
		return ""
	}
	return fmt.Sprintf("%s_%d", strings.ReplaceAll(task.Host, ".", "_"), task.Ports[0])
}

// AwaitTargets waits until the cluster has count tasks, which are exactly the gateway's targets and are all up.
func (a *API) AwaitTargets(g *Gateway, count int) {
	Await(a.t, gatewayTimeout, "the gateway lists all tasks", func() (bool, string) {
		var list struct{ Tasks []types.Task }
		a.Get("/v2/tasks", &list)
		missing := map[string]bool{}
		for _, task := range list.Tasks {
			missing[TargetName(task)] = true
		}

		rows := g.ReadTargets(a.t)
		for _, row := range rows {
			if row["status"] == "UP" {
				delete(missing, row["svname"])
			}
		}
		return len(missing) == 0 && len(rows) == count && len(list.Tasks) == count,
			fmt.Sprintf("%d tasks and %d targets; %d tasks are not up", len(list.Tasks), len(rows), len(missing))
	})
}

// AwaitGateways waits until the leader lists exactly count gateways, all of which are current.
func (a *API) AwaitGateways(count int) {
	Await(a.t, gatewayTimeout, fmt.Sprint(count, " gateways are current"), func() (bool, string) {
		var list types.GatewayList
		a.Get(types.GatewaysPath, &list)
		for _, g := range list.Gateways {
			if g.State != types.GatewayCurrent || g.Version == "" {
				return false, fmt.Sprint(list)
			}
		}
		return len(list.Gateways) == count, fmt.Sprint(list)
	})
}
