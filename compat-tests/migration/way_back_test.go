package migration

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// TestWayBack_Slow takes over, makes the changes of a normal week, reverts without a running server, and takes over again. The gateway
// has a machine of its own, and Marathon shares none with the server.
func TestWayBack_Slow(t *testing.T) {
	harness.StartHub(t) // Only one test can have the hub, so this one is not parallel.
	c := (&cluster{T: t, version: newVersion, host: harness.HubHost, zooKeeper: harness.StartZooKeeper(t)}).start()
	defer c.stop()

	c.master = harness.NewLinkAt(c, c.nextAddress(), c.master).Addr()
	c.startReconciler() // Without it, the stand-in would inherit Stadion's tasks, which Marathon kills.
	m := c.startMarathon()
	for _, app := range []object{sleeper("/web", 1, nil), sleeper("/file", 0, nil), sleeper("/secret", 1, nil),
		database("/grown", 1, ".*"), database("/shrunk", 1, ".*")} {
		m.Must(http.MethodPost, "/v2/apps", app)
	}
	m.API.AwaitDeployments(c.T, limit)
	data := databaseContents(c.T, m.API, c.workDir, 2)

	server, edge := harness.StartMachine(c.T), harness.StartMachine(c.T)
	output := server.Run("stadion setup --secrets_in_process_arguments --secrets_on_open_mesos --takeover_from http://" + m.address)
	edge.Run(joinCommandPattern.FindString(output) + " --gateway_only")
	takeOver := func() {
		before := c.processes(4)
		server.Run("stadion takeover start --yes --force")
		c.awaitLeader(m.API, server.Host+":8080")
		c.expectNoRestart(m.API, before, 4)
		c.awaitFollowed(edge, server.Host+":8443")
	}
	takeOver()

	c.workForAWeek(server)
	server.Run("systemctl stop stadion.service")
	server.ExpectFailure("stadion takeover revert --yes", "add --force")
	c.expectPhrases(server.Run("stadion takeover revert --yes --force || echo exit code $?"), "exit code 3",
		"app /file: will run the version from the takeover",
		"app /secret: will run the version from the takeover", "size from the takeover (2)", "cannot run twice (2)",
		"Resume the paused load balancers now", "Marathon is in charge again")
	c.awaitFollowed(edge, m.address)
	c.expectReleasesAndData(m.API, data)

	takeOver()
	c.expectReleasesAndData(m.API, data)
}

// workForAWeek releases every app of TestWayBack_Slow. Only the changes that close the way back may say so.
func (c *cluster) workForAWeek(server *harness.Machine) {
	cli := "stadion --server http://" + server.Host + ":8080"
	deploy := func(app, changes object) string {
		maps.Copy(app, changes)
		app["labels"] = object{"release": "2"}
		definition, err := json.Marshal(app)
		harness.NoError(c, err)
		return server.Run(fmt.Sprintf("echo '%s' >/run/app.json; %s deploy /run/app.json --yes", definition, cli))
	}

	// The smaller database comes first, so that its reservation has time to shrink.
	output := deploy(database("/shrunk", 1, ".*"), object{"mem": 8})
	output += deploy(database("/grown", 1, ".*"), object{"mem": 32})
	output += deploy(sleeper("/web", 1, nil), nil)
	server.Run("stadion takeover revert --dry_run")
	if strings.Contains(output, "blocks a revert") {
		c.Errorf("a release or a resize claims to block the revert:\n%s", output)
	}

	// This app has no instances, because a launch with files needs the agent's API, which the emulator serves only on loopback.
	file := object{"container": object{"type": "MESOS", "volumes": []any{object{"containerPath": "app.conf", "content": "blue"}}}}
	c.expectPhrases(deploy(sleeper("/file", 0, nil), file), "blocks a revert")

	server.Run("printf hunter2 | " + cli + " secret set password")
	secret := object{"secrets": object{"p": object{"source": "password"}}, "env": object{"PASSWORD": object{"secret": "p"}}}
	c.expectPhrases(deploy(sleeper("/secret", 1, nil), secret), "blocks a revert")
}

// expectReleasesAndData checks that the apps of TestWayBack_Slow have kept their release, in their original size, and their data.
func (c *cluster) expectReleasesAndData(api *harness.API, data map[string]string) {
	c.Helper()
	for _, id := range []string{"/web", "/grown", "/shrunk"} {
		c.expectPhrases(string(api.Must(http.MethodGet, "/v2/apps"+id, nil).Body), `"release":"2"`, `"mem":16`)
	}

	if now := databaseContents(c.T, api, c.workDir, len(data)); !maps.Equal(now, data) {
		c.Errorf("the volumes contain %v, want %v", now, data)
	}
}

// awaitFollowed waits until the gateway on a machine is connected to the scheduler at an address.
func (c *cluster) awaitFollowed(gateway *harness.Machine, address string) {
	c.Helper()
	harness.Await(c, limit, "the gateway follows "+address, func() (bool, string) {
		servers := gateway.Run("grep -v '^#' /etc/stadion-gateway/servers")
		connections := gateway.Run("ss -Htn state established")
		return strings.Contains(servers, address) && strings.Contains(connections, address), servers + connections
	})
}
