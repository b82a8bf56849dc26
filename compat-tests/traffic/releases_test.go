package traffic

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var isLong = flag.Bool("traffic.long", false, "Run enough releases to measure how many are rolled back")

const (
	// maxTimeInTraffic is how long a version that fails every request may serve. Only the long test enforces it, because
	// the regular run shares its cores with other packages.
	maxTimeInTraffic = 5 * time.Second
	// concurrentReleases is low enough for a machine with two cores.
	concurrentReleases = 10
)

func TestMain(m *testing.M) { harness.Main(m) }

// runConcurrently runs subtests, which mostly wait, without regard to the flag -parallel.
func runConcurrently(t *testing.T, tests map[string]func(t *testing.T, name string)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrentReleases)
	for name, test := range tests {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { test(t, name) })
		})
	}
	running.Wait()
}

func wantMatch(t *testing.T, what, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Errorf("%s does not match %q:\n%s", what, pattern, text)
	}
}

func (c *cluster) testAllFail(t *testing.T, name string) {
	s := c.startSite(t, name, 0)
	output, code := s.deploy(t, "new", behavior{errorPercent: 100})
	if code != 1 {
		t.Errorf("deploy exits with %d, want 1:\n%s", code, output)
	}

	const evidence = `v2 failed \d+ of \d+ requests, and v1 failed 0 of \d+ requests.*--rollback=false`
	history, _ := s.run(t, nil, "history", "/"+name)
	wantMatch(t, "the output of deploy", output, evidence)
	wantMatch(t, "the output of history", history, evidence)

	elapsed, _ := s.timeInTraffic("new")
	t.Logf("the new version was in the traffic for %s", elapsed)
	if *isLong && elapsed > maxTimeInTraffic {
		t.Errorf("the new version was in the traffic for %s, want at most %s", elapsed, maxTimeInTraffic)
	}
}

func (c *cluster) testAborts(t *testing.T, name string) {
	output, code := c.startSite(t, name, 0).deploy(t, "new", behavior{errorPercent: 100, aborts: true})
	if code != 1 {
		t.Errorf("deploy exits with %d, want 1", code)
	}
	wantMatch(t, "the output of deploy", output, `v2 failed [1-9]\d* of \d+ requests, and v1 failed 0 of`)
}

// Without a comparison, the release succeeds with a warning, and the app then needs attention.
func (c *cluster) testStopsFirst(t *testing.T, name string) {
	s := c.startSite(t, name, 0)
	output, code := s.deploy(t, "new", behavior{errorPercent: 100, stopsFirst: true})
	if code != 0 {
		t.Errorf("deploy exits with %d, want 0", code)
	}
	wantMatch(t, "the output of deploy", output, `warning: v2 of /\S+ has failed`)

	path := "/ui/apps/" + name
	harness.Await(t, waitTimeout, "the app needs attention, and its page has charts", func() (bool, string) {
		page := string(c.Must(http.MethodGet, path, nil).Body)
		return strings.Contains(page, "Most requests are failing.") && strings.Contains(page, "Mean latency"), page
	})

	why, _ := s.run(t, nil, "why", "/"+name)
	wantMatch(t, "the output of why", why, `(?s)Unhealthy.*v2 failed \d+ of \d+ requests.*Roll back to v1`)
	wantMatch(t, "the page", string(c.Must(http.MethodGet, path, nil).Body), `(?s)id="url" href="http://`+name+`.localhost.*>v2</text>`)
}

// A canary without a rollback policy stays, and the commands that lead to its promotion show its errors.
func (c *cluster) testUnprotectedCanary(t *testing.T, name string) {
	s := c.startSite(t, name, 0)
	const evidence = `v2 failed [1-9]\d* of \d+ requests, and v1 failed 0 of \d+ requests`

	output, _ := s.deploy(t, "new", behavior{errorPercent: 100}, "--canary", "1", "--rollback=false")
	wantMatch(t, "the output of deploy", output, evidence)

	why, _ := s.run(t, nil, "why", "/"+name)
	wantMatch(t, "the output of why", why, `(?s)fail more requests than the stable version.*`+evidence)

	promotion, _ := s.run(t, nil, "promote", "/"+name, "--yes", "--wait=false")
	wantMatch(t, "the output of promote", promotion, evidence)
}

// testGoodRelease returns a test in which both versions have background errors.
func (c *cluster) testGoodRelease(b behavior, hasOutage bool) func(*testing.T, string) {
	return func(t *testing.T, name string) {
		s := c.startSite(t, name, b.errorPercent)
		if hasOutage {
			var outage sync.WaitGroup
			t.Cleanup(outage.Wait)
			outage.Go(func() { s.causeOutage(t, "new", 3*time.Second, 8*time.Second) })
		}

		startedAt := time.Now()
		output, code := s.deploy(t, "new", b)
		t.Logf("the release took %s", time.Since(startedAt))
		if code != 0 {
			t.Errorf("deploy exits with %d, want 0", code)
		}
		wantMatch(t, "the output of deploy", output, `In this release, v2 failed \d+ of \d+ requests, and v1 failed \d+ of`)
	}
}

func TestReleasesOnMesos(t *testing.T) {
	c := startCluster(t)
	tests := map[string]func(*testing.T, string){
		"all-fail":           c.testAllFail,
		"aborts":             c.testAborts,
		"stops-first":        c.testStopsFirst,
		"unprotected-canary": c.testUnprotectedCanary,
		"cold-start":         c.testGoodRelease(behavior{coldSeconds: 1}, false),
		"outage":             c.testGoodRelease(behavior{}, true),
	}

	if *isLong {
		for n := range 10 {
			tests[fmt.Sprint("background-errors-", n)] = c.testGoodRelease(behavior{errorPercent: 5}, false)
			tests[fmt.Sprint("cold-start-", n)] = c.testGoodRelease(behavior{errorPercent: 1, coldSeconds: 1}, false)
			tests[fmt.Sprint("outage-", n)] = c.testGoodRelease(behavior{errorPercent: 1}, true)
		}
	}
	runConcurrently(t, tests)
}

func TestFifthFailsInNineOfTenReleases(t *testing.T) {
	if !*isLong {
		t.Skip("measures a rate: make test-long LONG=release-traffic")
	}

	startCluster(t).testFifthFails(t)
}

// testFifthFails checks how often a version that fails a fifth of its requests is rolled back.
func (c *cluster) testFifthFails(t *testing.T) {
	const releases, minCaught = 10, 9
	var caught atomic.Int32
	tests := map[string]func(*testing.T, string){}
	for n := range releases {
		tests[fmt.Sprint("fifth-", n)] = func(t *testing.T, name string) {
			output, code := c.startSite(t, name, 0).deploy(t, "new", behavior{errorPercent: 20})
			if code == 1 && strings.Contains(output, "v2 failed") {
				caught.Add(1)
			} else {
				t.Logf("deploy exits with %d:\n%s", code, output)
			}
		}
	}
	runConcurrently(t, tests)

	t.Logf("%d of %d releases were rolled back", caught.Load(), releases)
	if caught.Load() < minCaught {
		t.Errorf("%d of %d releases were rolled back, want at least %d", caught.Load(), releases, minCaught)
	}
}

func TestReleasesOnKubernetes(t *testing.T) {
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-long LONG=release-traffic")
	}

	c := startCluster(t, "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", "traffic",
		"--kubernetes_default_image", "busybox", "--default_engine", "kubernetes")
	c.bind = "0.0.0.0"
	runConcurrently(t, map[string]func(*testing.T, string){
		"all-fail": c.testAllFail,
		"outage":   c.testGoodRelease(behavior{}, true),
	})
	wantMatch(t, "the list of instances", string(c.Must(http.MethodGet, "/v2/status/instances", nil).Body), `(?i)"engine":"kubernetes"`)

	if *isLong {
		c.testFifthFails(t)
	}
}
