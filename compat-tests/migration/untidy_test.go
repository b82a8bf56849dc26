package migration

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// testUntidyEstate takes over and hands back a cluster with a crash loop, stuck deployments, a lost agent and a writer.
func testUntidyEstate(t *testing.T, zooKeeper string) {
	faultsPort := fmt.Sprint(harness.NewPorts(t).Next(t))
	c := &cluster{T: t, version: newVersion, zooKeeper: zooKeeper, mesosFlags: []string{"--agents", "2", "--faults_port", faultsPort}}
	defer c.start().stop()

	c.startReconciler() // Without it, the stand-in would inherit Stadion's tasks, which Marathon kills.
	m := c.startMarathon()
	c.deployUntidyEstate(m.API, harness.NewAPI(t, "http://127.0.0.1:"+faultsPort))
	kept := c.awaitNewTask("kept")

	w := &writer{marathon: m}
	w.write()
	m.afterRead.Store(new(w.write)) // A periodic writer would spoil every attempt on a busy machine.
	api := harness.NewAPI(c, harness.Start(c, c.serverArgs(c.ports.Next(c), "--takeover_from", "http://"+m.address)...).Ready())

	stopWriter := w.writeEvery(5 * time.Second)
	defer stopWriter()

	// The cluster's status names the reason for which the revert refuses.
	c.expectExit(exitFlag, c.revertArgs(), "app /stuck: Marathon may kill the serving instances")
	c.awaitResponse(api, "/v2/status?embed=details", "/stuck: Marathon would resume")

	api.Must(http.MethodPut, "/v2/apps", []object{{"id": "/one", "cmd": "exec sleep 2000"}, {"id": "/two", "cmd": "exec sleep 2000"}})
	c.awaitResponse(api, "/v2/apps/two", `"deployments":[]`)
	stadions := slices.Concat(c.tasksOf("one"), c.tasksOf("two"))

	w.write()
	w.expectWrites(api)

	output := c.expectExit(3, c.revertArgs("--force"), "Marathon is in charge again", "need your attention")
	stopWriter()
	w.expectLastWrite(m.API)

	_, broken, _ := strings.Cut(output, "were already unhealthy")
	c.expectPhrases(broken, "app /crashing", "app /huge", "app /stranded", "app /stuck")
	if strings.Contains(output, "The cluster has changed") || strings.Contains(output, "Restarting") {
		t.Errorf("the revert has asked again or restarted a broken app:\n%s", output)
	}

	var one, two struct{ App struct{ Cmd, Version string } }
	m.Get("/v2/apps/one", &one)
	m.Get("/v2/apps/two", &two)
	if one != two || one.App.Cmd != "exec sleep 2000" {
		t.Errorf("Marathon has %v and %v, want both releases from one request", one, two)
	}

	c.awaitNewTask("one", stadions...)
	c.awaitNewTask("two", stadions...)
	if now := c.tasksOf("kept"); !slices.Equal(now, []string{kept}) {
		t.Errorf("the unchanged app runs %q, want %s", now, kept)
	}
}

// deployUntidyEstate deploys the healthy apps /kept, /one and /two, and four apps that never become healthy.
func (c *cluster) deployUntidyEstate(api, faults *harness.API) {
	const lostHost = "127.0.0.2"
	for _, id := range []string{"/kept", "/one", "/two", "/stuck"} {
		api.Must(http.MethodPost, "/v2/apps", sleeper(id, 1, object{"constraints": [][]string{{"hostname", "UNLIKE", lostHost}}}))
	}
	api.Must(http.MethodPost, "/v2/apps", sleeper("/stranded", 1,
		object{"constraints": [][]string{{"hostname", "LIKE", lostHost}}, "unreachableStrategy": "disabled"}))
	api.AwaitDeployments(c.T, limit)

	faults.Must(http.MethodPost, "/lose_agent?host="+lostHost, nil)
	faults.Must(http.MethodPost, "/expire_agent?host="+lostHost, nil)
	c.awaitResponse(api, "/v2/apps/stranded", "TASK_UNREACHABLE")

	// The health check keeps the app from looking healthy before its first crashes.
	check := object{"protocol": "COMMAND", "command": object{"value": "false"}}
	api.Must(http.MethodPost, "/v2/apps", sleeper("/crashing", 1, object{"cmd": "sleep 1; exit 1", "healthChecks": []any{check}}))
	api.Must(http.MethodPost, "/v2/apps", sleeper("/huge", 1, object{"mem": 1e7}))
	api.Must(http.MethodPut, "/v2/apps/stuck", object{"mem": 1e7})
	c.awaitResponse(api, "/v2/apps/crashing", "TASK_FAILED")
}

// awaitResponse waits until the response to a GET request contains a phrase.
func (c *cluster) awaitResponse(api *harness.API, path, phrase string) {
	c.Helper()
	harness.Await(c, limit, path+" contains "+phrase, func() (bool, string) {
		body := string(api.Must(http.MethodGet, path, nil).Body)
		return strings.Contains(body, phrase), body
	})
}
