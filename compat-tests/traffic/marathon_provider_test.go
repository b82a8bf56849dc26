package traffic

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// startTraefik2Cluster starts a server with default flags and without a gateway. Its clients connect to Traefik 2, which reads
// Marathon's API.
func startTraefik2Cluster(t *testing.T) *cluster {
	cache, _ := os.UserCacheDir()
	program := filepath.Join(cache, "stadion/traefik2/bin/traefik")
	harness.RequireProgram(t, program)

	c := startServers(t, harness.ClusterOptions{})
	web := c.NextAddress()
	harness.StartBinary(t, program, nil, "--entrypoints.web.address="+web, "--global.checknewversion=false",
		"--providers.marathon.endpoint="+c.leader.URL, "--providers.file.filename="+writeTraefikCertificate(t),
		"--providers.marathon.basic.httpbasicauthuser=admin", "--providers.marathon.basic.httpbasicpassword=pw")

	c.proxyURL = "http://" + web
	return c
}

// releaseByPUT returns a row that upgrades, restarts and scales down an app as a script for Marathon does. The app exits as soon as it
// receives SIGTERM, so only the kill delay can save its running requests (T-02).
func releaseByPUT(instances int) func(*site) {
	return func(s *site) {
		// Traefik routes to a new task before it listens, as it does with Marathon. It retries only requests that it has not sent yet.
		name := s.id[1:]
		s.labels = object{
			"traefik.http.routers." + name + ".rule":               "Host(`" + s.host + "`)",
			"traefik.http.routers." + name + ".middlewares":        name,
			"traefik.http.middlewares." + name + ".retry.attempts": "6",
		}
		s.instances = instances
		s.clients = browseWithSlowTenth
		s.start(s.define(oldVersion, nil))

		var current version
		for n := range chooseSize(1, 10) {
			current = version{Name: fmt.Sprint("v", n)}
			s.put(s.define(current, nil), "")

			// The leader dies while the old tasks wait for their kills.
			if n == 1 {
				s.load.AwaitVersion(s.t, current.Name)
				s.awaitFailover()
			}
			s.awaitDeployments()
		}

		s.call("POST", "/v2/apps"+s.id+"/restart", nil)
		s.awaitDeployments()

		s.instances = 1
		s.put(object{"id": s.id, "instances": s.instances}, "")
		s.wantCleanFinish(current.Name)
	}
}

// browseWithSlowTenth returns clients of which every tenth request takes a second.
func browseWithSlowTenth(s *site) testapp.Sender {
	return func(n int) testapp.Result {
		if n%10 == 0 {
			return s.send(s.request("/?wait=1s"), n)
		}
		return s.send(s.request("/"), n)
	}
}
