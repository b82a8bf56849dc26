package clients

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	waitLimit     = 2 * time.Minute
	pollInterval  = 20 * time.Millisecond
	exitAbdicated = 103
)

const (
	urlVariable      = "MARATHON_URL"    // an external server to test instead of starting servers
	abdicateVariable = "COMPAT_ABDICATE" // "yes" allows making that server's leader abdicate
)

// TestMain prints the table after the tests.
func TestMain(m *testing.M) { harness.MainWith(m, table.print) }

// target is a server that the clients run against.
type target struct {
	name       string
	url        string // the URL that clients use
	own        bool   // started by the test and not shared
	standalone bool   // url is the leader, and there is no other server
	base       string // group for all test apps, such as /compat-1f3a
	awaitExit  func() // waits for the leader to exit; nil if that is not observable
	restart    func() // starts a new server at a new URL; nil if a standby takes over
}

// id returns the ID of an app or group under the base group.
func (tg *target) id(rest string) string { return tg.base + "/" + rest }

// client is a row of the table. Its features run in order, and different clients run in parallel.
type client struct {
	name     string
	group    string                  // group for its apps, under the base group
	ready    func(*testing.T) string // returns the reason to skip the client; may be nil
	features []feature
}

// feature is a cell of the table. column groups the features of different clients.
type feature struct {
	column string
	run    func(*caller)
}

// suite returns all clients. Features that disturb other clients run after all other features.
func suite() []client {
	return []client{goMarathon(), marathonPython(), marathonLB(), traefik(), prometheusSD(), terraform(), dcos(),
		scripts(),
		marathonctl(), marathonConsul(), bamboo(), nixy(), marathonAcme(), zdd(), exporter(), bridge()}
}

// caller is one run of one feature.
type caller struct {
	*testing.T
	*target
	api    *harness.API
	row    *row
	reason string // the first failure or the reason for skipping
}

// Errorf records the first failure for the table and then calls testing.T.Errorf.
func (c *caller) Errorf(format string, args ...any) {
	c.Helper()
	c.recordReason(fmt.Sprintf(format, args...))
	c.T.Errorf(format, args...)
}

// Error is like Errorf, but without a format.
func (c *caller) Error(args ...any) {
	c.Helper()
	c.recordReason(fmt.Sprint(args...))
	c.T.Error(args...)
}

// Fatalf is like Errorf, but also stops the feature.
func (c *caller) Fatalf(format string, args ...any) {
	c.Helper()
	c.recordReason(fmt.Sprintf(format, args...))
	c.T.Fatalf(format, args...)
}

// Fatal is like Error, but also stops the feature.
func (c *caller) Fatal(args ...any) {
	c.Helper()
	c.recordReason(fmt.Sprint(args...))
	c.T.Fatal(args...)
}

// Skipf records the reason and skips the feature.
func (c *caller) Skipf(format string, args ...any) {
	c.Helper()
	c.recordReason(fmt.Sprintf(format, args...))
	c.T.Skipf(format, args...)
}

func (c *caller) recordReason(why string) {
	if c.reason == "" {
		c.reason = why
	}
}

// TestPrograms checks that the programs that the clients need are installed, and logs the clients that will be skipped.
func TestPrograms(t *testing.T) {
	for _, cl := range suite() {
		if cl.ready != nil {
			if why := cl.ready(t); why != "" {
				t.Logf("%s is left out: %s", cl.name, why)
			}
		}
	}
}

// TestClients runs every client against every target. If MARATHON_URL is set, that server is the only target.
// Otherwise, if a Kubernetes cluster is available, the target is a server that uses it. By default, the targets are
// stadion dev and three servers that are accessed through a standby.
func TestClients(t *testing.T) {
	if url := os.Getenv(urlVariable); url != "" {
		runSuite(t, &target{name: url, url: strings.TrimRight(url, "/")})
		return
	}
	targets := map[string]func(*testing.T) *target{"stadion dev": devTarget,
		"3 servers, entered through a standby": clusterTarget}
	if os.Getenv("KUBERNETES_TESTS") == "required" {
		targets = map[string]func(*testing.T) *target{"Kubernetes": kubernetesTarget}
	}
	for name, start := range targets {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tg := start(t)
			tg.name, tg.own = name, true
			runSuite(t, tg)
		})
	}
}

// runSuite runs the clients in parallel and then runs the disruptive features one at a time.
func runSuite(t *testing.T, tg *target) {
	tg.base = freshBase()
	t.Cleanup(func() { cleanUp(t, tg) })
	late := map[string][]func(*testing.T){} // by column
	t.Run("clients", func(t *testing.T) {
		for _, cl := range suite() {
			r := table.row(tg.name, cl)
			mine := *tg
			mine.base += "/" + cl.group
			why := ""
			if cl.ready != nil {
				why = cl.ready(t)
			}
			t.Run(cl.name, func(t *testing.T) {
				t.Parallel()
				for _, f := range cl.features {
					switch {
					case why != "":
						r.set(f.column, skipped, why)
					case !slices.Contains(lateColumns, f.column):
						runFeature(t, &mine, r, f)
					}
				}
				if why != "" {
					t.Skip(why)
				}
			})
			for _, f := range cl.features {
				if slices.Contains(lateColumns, f.column) && why == "" {
					late[f.column] = append(late[f.column], func(t *testing.T) {
						mine.url, mine.awaitExit = tg.url, tg.awaitExit
						runFeature(t, &mine, r, f)
					})
				}
			}
		}
	})
	for _, run := range late[podsColumn] {
		run(t)
	}
	for n, run := range late[leaderColumn] {
		if n > 0 && tg.restart != nil {
			tg.restart()
		}
		run(t)
	}
}

// freshBase returns a random, unused group ID.
func freshBase() string {
	var b [4]byte
	_, _ = rand.Read(b[:])
	return "/compat-" + hex.EncodeToString(b[:])
}

func runFeature(t *testing.T, tg *target, r *row, f feature) {
	t.Run(r.client+" "+f.column, func(t *testing.T) {
		c := &caller{T: t, target: tg, row: r}
		c.api = harness.NewAPI(c, tg.url)
		defer func() {
			switch {
			case t.Failed():
				r.set(f.column, red, c.reason)
			case t.Skipped():
				r.set(f.column, skipped, c.reason)
			default:
				r.set(f.column, green, "")
			}
		}()
		f.run(c)
	})
}

// requireAbdicationAllowed skips the feature on an external server unless abdication is explicitly allowed.
func (c *caller) requireAbdicationAllowed() {
	c.Helper()
	if !c.own && os.Getenv(abdicateVariable) != "yes" {
		c.Skipf("deposes the leader: allow it with %s=yes", abdicateVariable)
	}
}

// awaitAbdication waits for the former leader to exit, if that is observable, and for a new leader to respond, if there is a
// standby.
func (c *caller) awaitAbdication() {
	c.Helper()
	if c.awaitExit != nil {
		c.awaitExit()
	}
	if c.standalone {
		return
	}
	harness.Await(c, waitLimit, "another leader answers", func() (bool, string) {
		res, err := c.api.Try("GET", "/v2/leader", nil)
		return err == nil && res.Status == 200, fmt.Sprintf("%s %v", res.Body, err)
	})
}

// cleanUp deletes the clients' apps from an external server. It does not wait if the server has stopped.
func cleanUp(t *testing.T, tg *target) {
	if tg.own {
		return // the server stops with the test
	}
	api := harness.NewAPI(t, tg.url)
	res, err := api.Try("DELETE", "/v2/groups"+tg.base+"?force=true", nil)
	if err != nil || res.Status != 200 && res.Status != 404 {
		t.Logf("the group %s may be left: %v %s", tg.base, err, res.Body)
	}
}

// equal reports an error if got differs from want.
func (c *caller) equal(what string, got, want any) {
	c.Helper()
	if fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
		c.Errorf("%s is %v, want %v", what, got, want)
	}
}
