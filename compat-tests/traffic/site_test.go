package traffic

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	requestsPerSecond = 20
	// waitTimeout limits every wait. It is reached only if the test fails.
	waitTimeout = 3 * time.Minute
)

//go:embed web.py
var program string

type object = map[string]any

// cluster is a "stadion dev" with its gateway.
type cluster struct {
	*harness.Server
	gateway string
	bind    string // the address on which tasks listen; empty for that of their agent
}

func startCluster(t *testing.T, flags ...string) *cluster {
	gateway := fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t))
	return &cluster{Server: harness.Dev(t, append(flags, "--gateway_http", gateway)...), gateway: gateway}
}

// run runs a command of the command line, and returns its output and exit code.
func (c *cluster) run(t *testing.T, input []byte, args ...string) (string, int) {
	command := exec.CommandContext(t.Context(), harness.Binary(t), append(args, "--server", c.URL)...)
	command.Env = []string{"HOME=" + t.TempDir()}
	command.Stdin = bytes.NewReader(input)

	output, err := command.CombinedOutput()
	if command.ProcessState == nil {
		t.Fatalf("run stadion %v: %v", args, err)
	}
	return string(output), command.ProcessState.ExitCode()
}

// behavior describes a version of a site.
type behavior struct {
	errorPercent int
	coldSeconds  float64
	stopsFirst   bool
	aborts       bool // closes the connection instead of responding with an error
}

// site is an app with a client that sends requests to it through the gateway.
type site struct {
	*cluster
	name       string
	isInOutage atomic.Bool // every version fails every request

	mu          sync.Mutex // guards the following fields
	first, last map[string]time.Time
}

// startSite deploys the release "old", and then sends requests until the test finishes.
func (c *cluster) startSite(t *testing.T, name string, errorPercent int) *site {
	s := &site{cluster: c, name: name, first: map[string]time.Time{}, last: map[string]time.Time{}}
	if output, code := s.deploy(t, "old", behavior{errorPercent: errorPercent}, "--steady", "0s"); code != 0 {
		t.Fatalf("the first deploy exits with %d:\n%s", code, output)
	}

	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		for pace := time.Tick(time.Second / requestsPerSecond); t.Context().Err() == nil; <-pace {
			client.Go(func() { s.request(t) })
		}
	})

	s.awaitResponse(t, "old")
	return s
}

func (s *site) define(release string, b behavior) object {
	app := object{
		"id": "/" + s.name, "cmd": `exec python3 -S -c "$PROGRAM"`, "instances": 2, "cpus": 0.01, "mem": 32,
		"env": object{"PROGRAM": program, "BIND": s.bind, "RELEASE": release, "ERROR_PERCENT": fmt.Sprint(b.errorPercent),
			"COLD_SECONDS": fmt.Sprint(b.coldSeconds), "ABORTS": fmt.Sprint(b.aborts)},
		"portDefinitions": []object{{"port": 0}},
		"healthChecks":    []object{{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "delaySeconds": 0}},
	}
	if b.stopsFirst {
		app["upgradeStrategy"] = object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}
	}
	return app
}

func (s *site) deploy(t *testing.T, release string, b behavior, flags ...string) (string, int) {
	definition, err := json.Marshal(s.define(release, b))
	if err != nil {
		t.Fatal(err)
	}
	return s.run(t, definition, append([]string{"deploy", "-"}, flags...)...)
}

// request sends one request, and records the time under the body of the response, which names the release.
func (s *site) request(t *testing.T) {
	lot := rand.IntN(100)
	if s.isInOutage.Load() {
		lot = -1
	}

	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprint("http://", s.gateway, "/", lot), nil)
	request.Host = s.name + ".localhost"
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.last[string(body)] = time.Now()
	if _, hasResponded := s.first[string(body)]; !hasResponded {
		s.first[string(body)] = time.Now()
	}
}

// timeInTraffic returns the time from the first response of a release to its latest, or false if it has not responded.
func (s *site) timeInTraffic(release string) (time.Duration, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, hasResponded := s.first[release]
	return s.last[release].Sub(first), hasResponded
}

func (s *site) awaitResponse(t *testing.T, release string) {
	harness.Await(t, waitTimeout, s.name+" responds with "+release, func() (bool, string) {
		_, hasResponded := s.timeInTraffic(release)
		return hasResponded, "no such response"
	})
}

// causeOutage fails all requests between two points in a release's time in the traffic. It returns when the test finishes.
func (s *site) causeOutage(t *testing.T, release string, from, until time.Duration) {
	for pace := time.Tick(time.Second / requestsPerSecond); t.Context().Err() == nil; <-pace {
		elapsed, hasResponded := s.timeInTraffic(release)
		s.isInOutage.Store(hasResponded && from <= elapsed && elapsed < until)
	}
}
