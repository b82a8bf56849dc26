package traffic

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
)

// upgradeAndSwitchColors checks that an upgrade and a blue/green deployment lose no request (T-02, T-09, T-14, T-22, T-27, T-41).
// The leader is killed in the middle of a rolling upgrade, and a blue/green deployment in the style of marathon-lb follows.
func upgradeAndSwitchColors(s *site) {
	s.id, s.instances, s.rate = "/web-blue", chooseSize(4, 20), chooseSize(100, heavyRate)
	s.fields = upgradeStrategy(1, 0.25)
	s.start(s.defineColor("blue", "v1", s.instances))
	s.api().AwaitTargets(s.gateway, s.instances)

	s.put(s.defineColor("blue", "v2", s.instances), "")
	s.load.AwaitVersion(s.t, "v2")
	s.awaitFailover()
	s.awaitDeployments()
	s.api().AwaitTargets(s.gateway, s.instances)

	if *zddPath != "" {
		runZDD(s, s.defineGroupMember("v3"))
	} else {
		replayZDD(s)
	}
	s.awaitDeploymentsOf("/web-")
	s.api().AwaitTargets(s.gateway, s.instances)
	s.load.AwaitVersion(s.t, "v3")
	s.load.Verify(s.t, chooseSize(1000, 100_000))
}

// defineGroupMember returns the definition that a user passes to zdd.py.
func (s *site) defineGroupMember(name string) object {
	app := s.define(version{Name: name}, object{"HAPROXY_DEPLOYMENT_GROUP": "web", "HAPROXY_DEPLOYMENT_ALT_PORT": "10001"})
	app["id"], app["ports"] = "/web", []int{10000}
	delete(app, "portDefinitions")
	return app
}

// defineColor returns a definition with the ID, port and labels that zdd.py assigns.
func (s *site) defineColor(color, name string, instances int) object {
	app := s.defineGroupMember(name)
	app["instances"] = instances
	app["id"], app["ports"] = "/web-"+color, []int{map[string]int{"blue": 10000, "green": 10001}[color]}
	maps.Copy(app["labels"].(object), object{"HAPROXY_APP_ID": "/web", "HAPROXY_0_PORT": "10000",
		"HAPROXY_DEPLOYMENT_COLOUR": color, "HAPROXY_DEPLOYMENT_NEW_INSTANCES": "0", //nolint:misspell // zdd.py's label
		"HAPROXY_DEPLOYMENT_TARGET_INSTANCES": strconv.Itoa(s.instances),
		"HAPROXY_DEPLOYMENT_STARTED_AT":       time.Now().Format("2006-01-02T15:04:05.000000")})
	return app
}

func runZDD(s *site, app object) {
	file := harness.NamedTempFile(s.t, "app.json", encode(s.t, app))
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	// Debian's interpreter is the one that finds the packages python3-requests, python3-jwt and python3-pycurl.
	output, err := exec.CommandContext(ctx, "/usr/bin/python3", *zddPath, "--json", file, "--marathon", s.api().URL,
		"--marathon-lb", s.gateway.AdminURL, "--force", "--step-delay=1", "--syslog-socket=/dev/null").CombinedOutput()
	if err != nil {
		s.t.Fatalf("zdd.py: %v, want exit code 0:\n%s", err, output)
	}
}

// replayZDD replaces /web-blue with /web-green by sending the requests that zdd.py sends.
func replayZDD(s *site) {
	target := s.instances
	s.call("POST", "/v2/apps", s.defineColor("green", "v3", 1))

	for {
		s.awaitDeploymentsOf("/web-")
		blue, green := s.readApp("/web-blue"), s.readApp("/web-green")
		isDrained := awaitDrainedTargets(s, blue.Instances+green.Instances, target)
		var ids []string
		for _, task := range blue.Tasks {
			if isDrained[harness.TargetName(task)] {
				ids = append(ids, string(task.ID))
			}
		}

		if green.Instances == target && len(ids) == blue.Instances {
			s.call("DELETE", "/v2/apps/web-blue", nil)
			return
		}
		if len(ids) == 0 {
			s.t.Fatalf("drained targets = %v, want a task of /web-blue", isDrained)
		}

		s.call("POST", "/v2/tasks/delete?scale=true", object{"ids": ids})
		if green.Instances < target {
			next := green.Instances + (green.Instances+1)/2
			if next >= blue.Instances {
				next = target
			}
			s.call("PUT", "/v2/apps/web-green", object{"instances": next})
		}
	}
}

// awaitDrainedTargets waits until the deployment group has the given number of targets, of which exactly up receive
// traffic and all others are drained. It returns the names of the drained targets.
func awaitDrainedTargets(s *site, total, up int) map[string]bool {
	isDrained := map[string]bool{}
	await(s.t, "the old tasks are drained", func() (bool, string) {
		clear(isDrained)
		var states []string
		upCount := 0
		for _, row := range s.gateway.ReadTargets(s.t) {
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

// upgradeBehindTraefik checks that an upgrade loses no request behind Traefik 3, with the shipped configuration.
func upgradeBehindTraefik(s *site) {
	s.instances, s.rate = chooseSize(3, 20), chooseSize(100, heavyRate)
	s.fields = upgradeStrategy(1, 0.25)
	s.start(s.define(oldVersion, nil))

	s.put(s.define(newVersion, nil), "")
	s.load.AwaitRequests(s.t, chooseSize(1000, 20_000))
	s.wantCleanFinish("new")
}

// startTraefikCluster starts a cluster whose clients connect to Traefik.
func startTraefikCluster(t *testing.T) *cluster {
	program := findTraefik(t)
	c := startServers(t, harness.ClusterOptions{})
	provider, web := c.NextAddress(), c.NextAddress()
	c.startGateway(t, "--traefik_provider", provider)

	example, err := os.ReadFile("../../cmd/stadion/packaging/traefik.yaml")
	harness.NoError(t, err)
	config := strings.NewReplacer(`":80"`, web, `":443"`, c.NextAddress(), "127.0.0.1:9092", provider,
		"# file:", "file:", "/etc/traefik/tls.yaml", writeTraefikCertificate(t)).Replace(string(example))
	harness.StartBinary(t, program, nil, "--configFile", harness.NamedTempFile(t, "traefik.yaml", config))

	c.proxyURL = "http://" + web
	return c
}

// writeTraefikCertificate returns the path of a configuration with a default certificate. Without one, Traefik generates an RSA key for
// every change, which can outlast the kill delay on a busy machine.
func writeTraefikCertificate(t *testing.T) string {
	return harness.NamedTempFile(t, "tls.yaml", fmt.Sprintf("tls: {stores: {default: {defaultCertificate: {certFile: %q, keyFile: %[1]q}}}}",
		pkitest.New(t).Issue("web.example", time.Hour)))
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
