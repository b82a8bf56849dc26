package gateway

import (
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// The API cannot return an app or pod at the usual URL if its ID resembles another route. Such an app must still be served,
// and it must not keep the gateway from acknowledging the kills of other teams.
func TestAmbiguousIDsKeepGatewayCurrent(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil)
	g := c.StartGateway(t)
	c.AwaitGateways(1)
	c.Must(http.MethodPost, "/v2/apps", object{"id": "/team/tasks/app", "cmd": "sleep 1000", "instances": 0})
	c.Must(http.MethodPost, "/v2/apps", newApp(t, "/team/versions/web", 1))
	c.AwaitDeployments(c.t, waitTimeout)
	c.AwaitTargets(g, 1)
	c.Must(http.MethodDelete, "/v2/groups/team", nil)
	c.AwaitDeployments(c.t, waitTimeout)
	c.AwaitTargets(g, 0)
	c.AwaitGateways(1)
}

// A gateway that starts after a kill was announced learns of it only from the status of the pod.
func TestNewGatewaySkipsStoppingPodInstance(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil, "--kill_delay=5m")
	container := object{"name": "c", "resources": object{"cpus": 0.1, "mem": 32},
		"exec": object{"command": object{"shell": "sleep 1000"}}, "endpoints": []object{{"name": "http", "hostPort": 0}}}
	c.Must(http.MethodPost, "/v2/pods", object{"id": "/pod", "containers": []object{container},
		"scaling": object{"kind": "fixed", "instances": 2},
		"labels":  object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": appHost}})
	c.AwaitDeployments(c.t, waitTimeout)
	var status types.PodStatus
	c.Get("/v2/pods/pod::status", &status)
	c.Must(http.MethodDelete, "/v2/pods/pod::instances/"+string(status.Instances[0].ID), nil)
	rows := c.StartGateway(t).ReadTargets(t)
	if !slices.ContainsFunc(rows, func(row map[string]string) bool { return row["status"] == "MAINT" }) {
		t.Errorf("targets = %v, want a draining one", rows)
	}
}

// The leader shows a gateway with the URLs and rates of its apps, and forgets the gateway when it exits.
func TestLeaderKnowsGateway(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil)
	g := c.StartGateway(t)
	c.deploy(newApp(t, "/web", 1))
	c.AwaitDeployments(c.t, waitTimeout)
	c.AwaitGateways(1)
	traffic := startLoad(t, g)
	harness.Await(t, waitTimeout, "the app's page shows its URL and rates", func() (bool, string) {
		page := string(c.Must(http.MethodGet, "/ui/apps/web", nil).Body)
		return strings.Contains(page, `href="http://`+appHost+":") && strings.Contains(page, "/s</strong>"), page
	})
	traffic.Stop()
	for path, want := range map[string]string{"/ui/cluster": "<td>current", "/metrics/prometheus": "gateways_registered_gauge 1"} {
		body := string(c.Must(http.MethodGet, path, nil).Body)
		if !strings.Contains(body, want) {
			t.Errorf("GET %s = %s, want it to contain %q", path, body, want)
		}
	}

	// The last gateway stays registered, because it would serve its saved routes after a restart.
	last := c.StartGateway(t)
	c.AwaitGateways(2)
	g.Stop()
	c.AwaitGateways(1)
	last.Stop()
	c.AwaitGateways(1)
}

// A trial beside another load balancer ends with Ctrl-C, and no release may wait for its gateway afterwards.
func TestInterruptedGatewayDeregisters(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, nil)
	g := c.StartGateway(t)
	c.AwaitGateways(1)

	if err := syscall.Kill(g.Pid(), syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	g.AwaitExit(harness.StopTimeout)

	var list struct{ Gateways []object }
	c.Get("/v2/gateways", &list)
	if len(list.Gateways) > 0 {
		t.Errorf("gateways after Ctrl-C = %v, want none", list.Gateways)
	}
}
