package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
)

// TestDeploymentsLoseNoRequests checks acceptance criterion 3 (T-02, T-09, T-14, T-22, T-27, T-41). The leader is killed
// in the middle of the rolling upgrade.
func TestDeploymentsLoseNoRequests(t *testing.T) {
	t.Parallel()
	instances := chooseSize(4, 20)
	c := startCluster(t, 2, nil, chooseSize([]string{"--kill_delay=2s"}, nil)...)
	g := c.startGateway()
	c.deploy(newColoredApp(t, "blue", "v1", instances, instances))
	c.awaitDeployments()
	g.awaitTargets(c, instances)
	l := startLoad(t, g.url)

	c.deploy(newColoredApp(t, "blue", "v2", instances, instances))
	l.awaitVersion("v2")
	c.killLeader()
	c.awaitDeployments()
	g.awaitTargets(c, instances)

	if *zddPath != "" {
		runZDD(c, g, newGroupMember(t, "v3", instances))
	} else {
		replayZDD(c, g, instances)
	}
	c.awaitDeployments()
	g.awaitTargets(c, instances)
	l.awaitVersion("v3")
	l.verify(chooseSize(1000, 100_000))
}

// newGroupMember returns the definition that a user passes to zdd.py.
func newGroupMember(t *testing.T, version string, instances int) object {
	app := newApp(t, "/web", version, instances)
	maps.Copy(app["labels"].(object), object{"HAPROXY_DEPLOYMENT_GROUP": "web", "HAPROXY_DEPLOYMENT_ALT_PORT": "10001"})
	return app
}

// newColoredApp returns a definition with the ID, port and labels that zdd.py assigns.
func newColoredApp(t *testing.T, color, version string, instances, targetInstances int) object {
	app := newGroupMember(t, version, instances)
	app["id"], app["ports"] = "/web-"+color, []int{map[string]int{"blue": 10000, "green": 10001}[color]}
	maps.Copy(app["labels"].(object), object{"HAPROXY_APP_ID": "/web", "HAPROXY_0_PORT": "10000",
		"HAPROXY_DEPLOYMENT_COLOUR": color, "HAPROXY_DEPLOYMENT_NEW_INSTANCES": "0", //nolint:misspell // zdd.py's label
		"HAPROXY_DEPLOYMENT_TARGET_INSTANCES": strconv.Itoa(targetInstances),
		"HAPROXY_DEPLOYMENT_STARTED_AT":       time.Now().Format("2006-01-02T15:04:05.000000")})
	return app
}

func runZDD(c *cluster, g *gateway, app object) {
	definition, err := json.Marshal(app)
	must(c.t, err)
	file := writeFile(c.t, "app.json", string(definition))
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	// Debian's interpreter is the one that finds the packages python3-requests, python3-jwt and python3-pycurl.
	output, err := exec.CommandContext(ctx, "/usr/bin/python3", *zddPath, "--json", file, "--marathon", c.URL,
		"--marathon-lb", g.adminURL, "--force", "--step-delay=1", "--syslog-socket=/dev/null").CombinedOutput()
	if err != nil {
		c.t.Fatalf("zdd.py: %v, want exit code 0:\n%s", err, output)
	}
}

// replayZDD replaces /web-blue with /web-green by sending the requests that zdd.py sends.
func replayZDD(c *cluster, g *gateway, target int) {
	c.Must("POST", "/v2/apps", newColoredApp(c.t, "green", "v3", 1, target))
	for {
		c.awaitDeployments()
		blue, green := c.readApp("/web-blue"), c.readApp("/web-green")
		isDrained := awaitDrainedTargets(g, blue.Instances+green.Instances, target)
		var ids []string
		for _, task := range blue.Tasks {
			if isDrained[serverName(task)] {
				ids = append(ids, string(task.ID))
			}
		}
		if green.Instances == target && len(ids) == blue.Instances {
			c.Must("DELETE", "/v2/apps/web-blue", nil)
			return
		}
		if len(ids) == 0 {
			c.t.Fatalf("drained targets = %v, want a task of /web-blue", isDrained)
		}
		c.Must("POST", "/v2/tasks/delete?scale=true", object{"ids": ids})
		if green.Instances < target {
			next := green.Instances + (green.Instances+1)/2
			if next >= blue.Instances {
				next = target
			}
			c.Must("PUT", "/v2/apps/web-green", object{"instances": next})
		}
	}
}

// awaitDrainedTargets waits until the deployment group has the given number of targets, of which exactly up receive
// traffic and all others are drained. It returns the names of the drained targets.
func awaitDrainedTargets(g *gateway, total, up int) map[string]bool {
	isDrained := map[string]bool{}
	harness.Await(g.t, waitTimeout, "the old tasks are drained", func() (bool, string) {
		clear(isDrained)
		var states []string
		upCount := 0
		for _, row := range g.readTargets() {
			states = append(states, row["pxname"]+" "+row["svname"]+" "+row["status"])
			switch {
			case row["pxname"] != "web_10000":
			case row["status"] == "UP":
				upCount++
			case row["status"] == "MAINT" && row["scur"] == "0" && row["qcur"] == "0":
				isDrained[row["svname"]] = true
			}
		}
		return len(states) == total && upCount == up && len(isDrained) == total-up, strings.Join(states, ", ")
	})
	return isDrained
}

// TestUpgradeBehindTraefik checks acceptance criterion 4 with the shipped configuration and the kill delay of T-71.
func TestUpgradeBehindTraefik(t *testing.T) {
	t.Parallel()
	program, instances := findTraefik(t), chooseSize(3, 20)
	c := startCluster(t, 1, nil, "--kill_delay=2s")
	provider, web := c.nextAddress(), c.nextAddress()
	c.startGateway("--traefik_provider", provider)
	c.deploy(newApp(t, "/web", "v1", instances))
	c.awaitDeployments()

	example, err := os.ReadFile("../../cmd/stadion/packaging/traefik.yaml")
	must(t, err)
	tlsFile := writeFile(t, "tls.yaml", fmt.Sprintf(
		"tls: {stores: {default: {defaultCertificate: {certFile: %q, keyFile: %[1]q}}}}",
		pkitest.New(t).Issue(appHost, time.Hour)))
	config := strings.NewReplacer(`":80"`, web, `":443"`, c.nextAddress(), "127.0.0.1:9092", provider,
		"# file:", "file:", "/etc/traefik/tls.yaml", tlsFile).Replace(string(example))
	harness.StartBinary(t, program, nil, "--configFile", writeFile(t, "traefik.yaml", config))

	l := startLoad(t, "http://"+web)
	c.deploy(newApp(t, "/web", "v2", instances))
	c.awaitDeployments()
	l.awaitVersion("v2")
	l.verify(chooseSize(1000, 20_000))
}

// writeFile writes a temporary file and returns its path.
func writeFile(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// findTraefik returns the path of Traefik in the PATH or in the cache of .ci/setup.
func findTraefik(t *testing.T) string {
	cache, _ := os.UserCacheDir()
	if path, err := exec.LookPath(filepath.Join(cache, "stadion/traefik/bin/traefik")); err == nil {
		return path
	}
	harness.RequireProgram(t, "traefik")
	return "traefik"
}

// TestCanaryWeightSurvivesFailover checks T-20: each change of the weight is published as deployment_weight_event, and a
// new leader keeps the weight and can change it.
func TestCanaryWeightSurvivesFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, nil)
	g := c.startGateway()
	c.deploy(newApp(t, "/web", "v1", 2))
	c.awaitDeployments()
	canary := newApp(t, "/web", "v2", 2)
	maps.Copy(canary["labels"].(object), object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "10"})
	id := c.deploy(canary)
	awaitCanaryShare(g, 10)

	change := func(action string, body, wantWeights object) {
		t.Helper()
		events := c.OpenEvents("event_type=deployment_weight_event", nil)
		c.Must("POST", "/v2/deployments/"+id+"/"+action, body)
		event, _ := events.Next(waitTimeout, "the weight event", func(harness.Event) bool { return true })
		if got, want := fmt.Sprint(event.Data["id"], event.Data["weights"]), fmt.Sprint(id, wantWeights); got != want {
			t.Errorf("deployment_weight_event after %s %v = %s, want %s", action, body, got, want)
		}
	}
	change("weight", object{"percent": 30}, object{"/web": 30})
	awaitCanaryShare(g, 30)

	c.killLeader()
	awaitCanaryShare(c.startGateway(), 30) // This gateway can know the weight only from the new leader.
	awaitCanaryShare(g, 30)
	unfiltered := c.OpenEvents("", nil)
	change("weight", object{"percent": 80}, object{"/web": 80})
	awaitCanaryShare(g, 80)
	change("promote", object{}, object{})
	_, earlier := unfiltered.Next(waitTimeout, "the end of the deployment", func(e harness.Event) bool {
		return e.Type == "deployment_success"
	})
	if slices.ContainsFunc(earlier, func(e harness.Event) bool { return e.Type == "deployment_weight_event" }) {
		t.Error("a stream without event_type received deployment_weight_event, want only Marathon's events")
	}
	awaitCanaryShare(g, 100)
}

// awaitCanaryShare waits until v2 responds to the given percentage of 100 consecutive requests.
func awaitCanaryShare(g *gateway, percent int) {
	harness.Await(g.t, waitTimeout, fmt.Sprintf("v2 receives %d%% of the requests", percent), func() (bool, string) {
		versions := map[string]int{}
		for n := range 100 {
			r, err := sendRequest(g.url, n)
			if err != nil {
				return false, err.Error()
			}
			versions[r.version]++
		}
		return versions["v2"] == percent, fmt.Sprint(versions)
	})
}
