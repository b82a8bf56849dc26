package migration

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
)

// TestRecordedTakeoverFailures repeats the takeovers that failed with real Marathons on a real Mesos.
func TestRecordedTakeoverFailures(t *testing.T) {
	t.Parallel()
	zooKeeper := harness.StartZooKeeper(t)
	for _, test := range []struct {
		name, version, mesosSecret string
		mesosFlags                 []string
		run                        func(*cluster)
	}{
		{"authenticate_http_frameworks", newVersion, "s3cret", nil, testFrameworkAuthentication},
		{"authenticate_http_readonly", newVersion, "s3cret",
			[]string{"--authenticate_http_readonly", "--agents", "2", "--attributes", "rack:r%d"}, testReadOnlyAuthentication},
		{"mesos_with_tls", newVersion, "", nil, testMesosWithTLS},
		{"rejected_subscription", newVersion, "", nil, testRejectedSubscription},
		{"rejected_subscription_1.4", oldVersion, "", nil, testRejectedSubscription},
		{"deployment_that_never_finishes", newVersion, "", nil, testDeploymentThatNeverFinishes},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := &cluster{T: t, version: test.version, zooKeeper: zooKeeper, mesosFlags: test.mesosFlags}
			if test.mesosSecret != "" {
				c.requireMesosSecret(test.mesosSecret)
			}
			c.start()
			defer c.stop()
			test.run(c)
		})
	}
}

// requireMesosSecret makes the master authenticate frameworks. It must be called before start.
func (c *cluster) requireMesosSecret(secret string) {
	credentials := filepath.Join(c.TempDir(), "credentials")
	harness.NoError(c, os.WriteFile(credentials, []byte(principal+" "+secret+"\nother "+secret+"\n"), 0o600))
	secretFile := filepath.Join(c.TempDir(), "secret")
	harness.NoError(c, os.WriteFile(secretFile, []byte(secret), 0o600))
	c.mesosFlags = append(c.mesosFlags, "--credentials", credentials)
	c.credentialFlags = []string{"--mesos_authentication", "--mesos_authentication_secret_file", secretFile}
}

// expectUndisturbed checks that Marathon has never been fenced off or disconnected.
func (c *cluster) expectUndisturbed(m *marathon, before map[string][]int) {
	c.Helper()
	if n := m.terms.Load(); n != 1 || c.fence() != "" {
		c.Fatalf("Marathon has been the leader %d times and the fence is %q, want 1 and none", n, c.fence())
	}
	c.expectNoRestart(m.API, before, len(before))
}

// takeOverAsRehearsed runs the server command that a rehearsal with the cluster's credentials prints.
func (c *cluster) takeOverAsRehearsed(m *marathon) *harness.API {
	c.Helper()
	rehearsal := c.expectExit(0, slices.Concat([]string{"takeover", "rehearse", "--from", "http://" + m.address,
		"--etcd_endpoints", c.etcd.Endpoint, "--mesos_authentication_principal", principal}, c.credentialFlags))
	printed := regexp.MustCompile(`(?s)stadion server(.*?)--hostname`).FindStringSubmatch(rehearsal)[1]
	args := strings.Fields("server" + strings.ReplaceAll(printed, `\`, ""))
	args = append(args, "--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", fmt.Sprint(c.ports.Next(c)))
	return harness.NewAPI(c, harness.Start(c, args...).Ready())
}

func testFrameworkAuthentication(c *cluster) {
	m, args, _ := c.prepareTakeover()
	before := c.processes(1)
	rehearse := []string{"takeover", "rehearse", "--from", "http://" + m.address}
	c.expectExit(exitFlag, rehearse, "401", "--mesos_authentication_secret_file")
	c.expectExit(exitFlag, slices.Concat(rehearse, c.credentialFlags, []string{"--mesos_authentication_principal", "other"}),
		"does not match principal")
	c.expectExit(0, []string{"import", "--from", "http://" + m.address, filepath.Join(c.TempDir(), "state.tar.gz")},
		"could not subscribe", "401")
	withoutSecret := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return slices.Contains(c.credentialFlags, arg) })
	c.expectExit(exitFlag, append(withoutSecret, "--takeover_force"), "401", "--mesos_authentication_secret_file")

	_, otherMaster := harness.Minimesos(c, c.TempDir(), "--agents", "0")
	c.expectExit(exitFlag, slices.Concat(rehearse, []string{"--master", otherMaster}), "another cluster")
	c.expectUndisturbed(m, before)

	c.expectNoRestart(c.takeOverAsRehearsed(m), before, 1)
}

func testReadOnlyAuthentication(c *cluster) {
	m := c.startMarathon()
	m.Must(http.MethodPost, "/v2/apps", sleeper("/spread", 1, object{"constraints": [][]string{{"rack", "UNIQUE"}}}))
	m.API.AwaitDeployments(c.T, limit)
	before := c.processes(1)
	importArgs := []string{"import", "--from", "http://" + m.address, "--mesos_authentication_principal", principal,
		filepath.Join(c.TempDir(), "state.tar.gz")}
	c.expectExit(exitFlag, importArgs, "attributes of the agents", "--mesos_authentication_secret_file")
	if out := c.expectExit(0, slices.Concat(importArgs, c.credentialFlags)); strings.Contains(out, "warning") {
		c.Errorf("the import with credentials prints %s", out)
	}
	c.expectUndisturbed(m, before)

	// There are two racks. Only a scheduler that knows the rack of the imported task leaves the third instance waiting.
	api := c.takeOverAsRehearsed(m)
	api.Must(http.MethodPut, "/v2/apps/spread", object{"instances": 3})
	harness.Await(c, limit, "the constraint has rejected the offers of both agents", func() (bool, string) {
		var queue struct {
			Queue []struct {
				Count            int
				LastUnusedOffers []struct{ Reason []string }
			}
		}
		api.Get("/v2/queue?embed=lastUnusedOffers", &queue)
		return len(queue.Queue) == 1 && queue.Queue[0].Count == 1 && len(queue.Queue[0].LastUnusedOffers) == 2, fmt.Sprint(queue)
	})
	c.expectTasksSurvive(before, 2)
}

// testMesosWithTLS puts a proxy with a private CA in front of the master.
func testMesosWithTLS(c *cluster) {
	m, args, _ := c.prepareTakeover()
	before := c.processes(1)
	authority := pkitest.New(c.T)
	pem := authority.Issue("master", time.Hour, "127.0.0.1")
	certificate, err := tls.LoadX509KeyPair(pem, pem)
	harness.NoError(c, err)
	master := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.master}))
	master.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	master.StartTLS()
	c.Cleanup(master.Close)
	rehearse := []string{"takeover", "rehearse", "--from", "http://" + m.address, "--master", master.URL}
	args = append(args, "--master", master.URL)
	c.expectExit(exitFlag, rehearse, "certificate")
	c.expectExit(104, args, "certificate")
	env := []string{"LIBPROCESS_SSL_ENABLED=true", "LIBPROCESS_SSL_VERIFY_SERVER_CERT=true", "LIBPROCESS_SSL_CA_FILE=" + authority.File}
	if code := harness.StartEnv(c, env, rehearse...).AwaitExit(limit); code != 0 {
		c.Errorf("the rehearsal with the CA exited with code %d", code)
	}
	c.expectUndisturbed(m, before)
	c.expectNoRestart(harness.NewAPI(c, harness.StartEnv(c, env, args...).Ready()), before, 1)
}

// expectTasksSurvive waits for the given number of tasks, and checks that those in before still have the same processes.
func (c *cluster) expectTasksSurvive(before map[string][]int, tasks int) {
	c.Helper()
	now := c.processes(tasks)
	for id, pids := range before {
		if !slices.Equal(now[id], pids) {
			c.Errorf("task %s had the processes %v and now has %v", id, pids, now[id])
		}
	}
}

// testRejectedSubscription uses a master that passes every check and then rejects the subscription, as an ACL does.
// Before that, the operator stops a server that is waiting for the master's response.
func testRejectedSubscription(c *cluster) {
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	var subscriptions atomic.Int32
	rejecting := make(chan struct{})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.master})
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if !bytes.Contains(body, []byte("prod")) { // Only SUBSCRIBE names the role.
			proxy.ServeHTTP(w, r)
			return
		}
		subscriptions.Add(1)
		select {
		case <-rejecting:
			http.Error(w, "Not authorized to use roles 'prod'", http.StatusForbidden)
		case <-r.Context().Done():
		}
	}))
	c.Cleanup(master.Close)

	startSubscribing := func() *harness.Process {
		earlier := subscriptions.Load()
		p := harness.Start(c, append(args, "--master", master.URL)...)
		harness.Await(c, limit, "the server subscribes", func() (bool, string) { return subscriptions.Load() > earlier, p.Stderr() })
		return p
	}
	startSubscribing().Stop()
	if got := c.fence(); got != "" {
		c.Fatalf("the stopped server left the fence %q", got)
	}
	c.awaitLeader(m.API, m.address)

	first := startSubscribing()
	res := harness.NewAPI(c, "http://"+address).Do(http.MethodPost, "/v2/apps", sleeper("/too-early", 0, nil))
	if res.Status != http.StatusBadGateway {
		c.Errorf("a change before the first subscription has the status %d, want 502", res.Status)
	}
	close(rejecting)
	if code := first.AwaitExit(limit); code != exitFlag || c.fence() != "" {
		c.Fatalf("the server exited with code %d and left the fence %q", code, c.fence())
	}
	c.expectPhrases(first.Stderr(), "Not authorized to use roles", "the fence has been removed")

	c.awaitLeader(m.API, m.address)
	m.Must(http.MethodPost, "/v2/apps", sleeper("/after-the-failure", 1, nil))
	c.expectNoRestart(m.API, before, 2)
	before = c.processes(2)

	second := harness.Start(c, c.serverArgs(c.ports.Next(c), "--takeover_from", "http://"+m.address)...)
	api := harness.NewAPI(c, second.Ready())
	c.expectNoRestart(api, before, 2)
	api.Must(http.MethodGet, "/v2/apps/after-the-failure", nil)
	api.Must(http.MethodGet, "/v2/apps/too-early", nil, http.StatusNotFound)
}
