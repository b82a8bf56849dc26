package availability

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	instances         = 2
	requestsPerSecond = 10
)

// site is a web app with a client that sends requests to it through the gateway.
type site struct {
	*cluster
	id       string
	stable   string // the last good release
	releases int    // the number of releases so far

	trafficMu sync.Mutex // guards the following fields
	allowed   []string   // the releases that may respond
	requests  int
	responses map[string]int // by release
	faults    map[string]int // by description
}

func (s *site) host() string { return strings.ReplaceAll(s.id[1:], "/", "-") + ".example" }

func (s *site) nameRelease(kind string) string {
	s.releases++
	return fmt.Sprint(kind, s.releases)
}

// define returns the definition of a release with additional labels.
func (s *site) define(t *testing.T, release, behavior string, labels object) object {
	self, err := os.Executable()
	must(t, err)
	allLabels := object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": s.host()}
	maps.Copy(allLabels, labels)
	app := object{"id": s.id, "cmd": `exec "$PROGRAM" $MARATHON_APP_ID $RELEASE`, "instances": instances, "cpus": 0.01, "mem": 128,
		"env": object{"PROGRAM": self, "RELEASE": release, "RELEASE_BEHAVIOR": behavior}, "labels": allLabels,
		"portDefinitions": []object{{"port": 0, "name": "web"}}, "killSelection": "OLDEST_FIRST",
		"upgradeStrategy": object{"minimumHealthCapacity": 1, "maximumOverCapacity": 1}, "readinessChecks": []object{},
		"healthChecks": []object{{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 1, "intervalSeconds": 1,
			"delaySeconds": 0, "maxConsecutiveFailures": 0}}}
	if behavior == unready {
		app["readinessChecks"] = []object{{"portName": "web", "intervalSeconds": 2, "timeoutSeconds": 1}}
	}
	return app
}

// request returns the release that responds to one request.
func (s *site) request() (string, error) {
	request, err := http.NewRequest(http.MethodGet, s.gatewayURL, nil)
	if err != nil {
		return "", err
	}
	request.Host = s.host()
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return string(body), err
}

// startTraffic waits until the site responds, and then sends requests until the test finishes.
func (s *site) startTraffic(t *testing.T) {
	await(t, s.id+" responds", func() (bool, string) {
		_, err := s.request()
		return err == nil, fmt.Sprint(err)
	})
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		pace := time.Tick(time.Second / requestsPerSecond)
		for t.Context().Err() == nil {
			s.recordRequest()
			<-pace
		}
	})
}

func (s *site) recordRequest() {
	s.trafficMu.Lock()
	defer s.trafficMu.Unlock()
	release, err := s.request()
	s.requests++
	s.responses[release]++
	if err != nil {
		s.faults[err.Error()]++
	} else if !slices.Contains(s.allowed, release) {
		s.faults["response from "+release+", which is not released"]++
	}
}

// allow sets the releases that may respond besides the stable one.
func (s *site) allow(releases ...string) {
	s.trafficMu.Lock()
	defer s.trafficMu.Unlock()
	s.allowed = append(releases, s.stable)
}

// count returns the number of all requests, and of the responses from one release.
func (s *site) count(release string) (requests, responses int) {
	s.trafficMu.Lock()
	defer s.trafficMu.Unlock()
	return s.requests, s.responses[release]
}

// observe waits for the requests of some seconds, which gives a wrong decision time to show.
func (s *site) observe(t *testing.T, seconds int) {
	first, _ := s.count("")
	await(t, s.id+" receives requests", func() (bool, string) {
		requests, _ := s.count("")
		return requests >= first+seconds*requestsPerSecond, fmt.Sprint(requests - first)
	})
}

func (s *site) awaitResponse(t *testing.T, release string) {
	await(t, s.id+" responds with "+release, func() (bool, string) {
		_, responses := s.count(release)
		return responses > 0, "no such response"
	})
}

func (s *site) awaitProcess(t *testing.T, release string) {
	await(t, s.id+" runs "+release, func() (bool, string) {
		pids := s.findProcesses(t, s.id)
		return len(pids[release]) > 0, fmt.Sprint(pids)
	})
}

// awaitOnly waits until the site has count processes, all of one release, and makes that release the stable one.
func (s *site) awaitOnly(t *testing.T, release string, count int) {
	await(t, fmt.Sprint(s.id, " runs only ", count, " processes of ", release), func() (bool, string) {
		pids := s.findProcesses(t, s.id)
		return len(pids) == 1 && len(pids[release]) == count, fmt.Sprint(pids)
	})
	s.stable = release
	s.allow()
}

// watchStable returns a function that fails the test if the processes of the stable release have changed.
func (s *site) watchStable(t *testing.T) (check func()) {
	before := s.findProcesses(t, s.id)[s.stable]
	return func() {
		t.Helper()
		after := s.findProcesses(t, s.id)
		if !slices.Equal(after[s.stable], before) {
			t.Fatalf("the processes of %s are %v, want %v for %s", s.id, after, before, s.stable)
		}
	}
}

func (s *site) reportFaults(t *testing.T) {
	s.trafficMu.Lock()
	defer s.trafficMu.Unlock()
	for fault, count := range s.faults {
		t.Errorf("%d requests to %s failed: %s", count, s.id, fault)
	}
	clear(s.faults)
}
