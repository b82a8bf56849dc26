package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// requestLog is a proxy that records the requests of the command line.
type requestLog struct {
	url string // with a login

	mu       sync.Mutex
	requests []string
	times    []time.Time // of all requests
	writes   int         // the number of requests that may change something
}

// startRequestLog starts a server, and returns a shell whose requests pass a requestLog.
func startRequestLog(t *testing.T) (*shell, *requestLog) {
	_, server := startServerAndShell(t)
	return logRequestsTo(t, server)
}

func logRequestsTo(t *testing.T, server string) (*shell, *requestLog) {
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}

	log, forward := &requestLog{}, httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		log.mu.Lock()
		log.requests = append(log.requests, r.Method+" "+r.URL.Path)
		log.times = append(log.times, time.Now())
		if r.Method != http.MethodGet && !r.URL.Query().Has("dryRun") && r.URL.Path != "/v2/releases/progress" {
			log.writes++
		}
		log.mu.Unlock()

		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	log.url = strings.Replace(proxy.URL, "//", "//ben:s3cret@", 1)
	return newShell(t, log.url), log
}

// take returns the requests since its last call. Consecutive polls count as one request, because their number depends on time.
func (l *requestLog) take() (requests []string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for n, request := range l.requests {
		if n == 0 || request != "POST /v2/releases/progress" || request != l.requests[n-1] {
			requests = append(requests, request)
		}
	}
	l.requests = nil
	return requests
}

// takeWrites returns the number of writes since its last call.
func (l *requestLog) takeWrites() (writes int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	writes, l.writes = l.writes, 0
	return writes
}

// countBetween returns the number of requests in a period.
func (l *requestLog) countBetween(from, to time.Time) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, at := range l.times {
		if at.After(from) && at.Before(to) {
			count++
		}
	}
	return count
}

// writeProject writes apps and as many jobs, each of which depends on the previous one. It returns the IDs of the apps.
func (s *shell) writeProject(count int, version string) (ids string) {
	s.run("mkdir -p project", 0)
	for n := range count {
		ids += fmt.Sprint(" /shop/web", n)
		s.write(fmt.Sprintf("project/web%d.json", n), app(fmt.Sprint("/shop/web", n), `,"env":{"VERSION":"`+version+`"}`))

		job := fmt.Sprintf("id: /shop/job%d\nrun: {cmd: echo %s, cpus: 0.01, mem: 32}\n", n, version)
		if n > 0 {
			job += fmt.Sprintf("dependencies: [{id: /shop/job%d}]", n-1)
		}
		s.write(fmt.Sprintf("project/job%d.yaml", n), job)
	}
	return ids
}

// The number of requests does not depend on the number of apps and jobs.
func TestReleaseOfManyFilesIsFewRequests(t *testing.T) {
	const count, maxRequests = 20, 18
	s, log := startRequestLog(t)
	run := func(command string, patterns ...string) {
		t.Helper()
		s.run("stadion "+command, 0, patterns...)
		if requests := log.take(); len(requests) > maxRequests {
			t.Errorf("%s has sent %d requests, want at most %d: %s", command, len(requests), maxRequests, requests)
		}
	}

	ids := s.writeProject(count, "one")
	run("validate project", `40 definitions are valid`)
	run("deploy project --dry-run", `/shop/job19 would be created`)
	run("deploy project --steady 0s", `/shop/job19 is created`)
	run("deploy project --steady 0s", `!is created`, `!is replaced`)
	run("deploy project --diff", `No differences`)

	s.writeProject(count, "two")
	run("deploy project --steady 0s --prune /shop --yes", `/shop/job19 is replaced`)
	run("rollback /shop --steady 0s", `Done`)
	run("scale"+ids+" 0 --steady 0s", `Done`)
	run("delete /shop --yes", `Done`)
}

func TestUnchangedReleaseWritesNothing(t *testing.T) {
	s, log := startRequestLog(t)
	run := func(command string, want int, patterns ...string) {
		t.Helper()
		log.takeWrites()
		s.run("stadion "+command, 0, patterns...)
		if got := log.takeWrites(); got != want {
			t.Errorf("%s has sent %d writes, want %d", command, got, want)
		}
	}

	s.writeProject(2, "one")
	s.run("stadion deploy project --steady 0s", 0)
	run("deploy project --steady 0s", 0, `No changes`, `!job1`)
	run("deploy project/job0.yaml", 0, `/shop/job0 is unchanged`)
	run("deploy project --steady 0s -o json", 1, `"deploymentId"`)
	run("deploy project/web0.json --steady 0s", 1, `No changes`)

	// A repeated definition ends the failed release of a Marathon client.
	s.write("huge.json", `{"mem":9999999,"labels":{"STADION_ROLLBACK":"timeout=1s"}}`)
	s.run("curl -fsS -X PUT -H 'Content-Type: application/json' -d @huge.json "+log.url+"/v2/apps/shop/web0", 0)
	s.until("stadion why /shop/web0", `until you deploy again`)
	run("deploy project --steady 0s", 1, `No changes`)
	s.run("stadion why /shop/web0", 0, `!until you deploy again`)

	// An unchanged job must still replace its pending definition.
	s.writeProject(2, "two")
	s.run("stadion deploy project --canary 1 --steady 0s && stadion show /shop", 0, `/shop/job0 will be replaced`)
	s.write("project/job0.yaml", "id: /shop/job0\nrun: {cmd: echo one, cpus: 0.01, mem: 32}")
	run("deploy project/job0.yaml", 1, `/shop/job0 is unchanged`)
	s.run("stadion show /shop", 0, `!/shop/job0 will be replaced`, `/shop/job1 will be replaced`)
}

func TestPromotionOfGroupIsOneWait(t *testing.T) {
	const count = 8
	s, log := startRequestLog(t)
	s.writeProject(count, "one")
	s.run("stadion deploy project --steady 0s", 0)
	s.writeProject(count, "two")
	s.run("stadion deploy project --canary 1 --steady 0s", 0)

	log.take()
	s.run("stadion promote /shop --steady 1s", 0, `Done .*8 instances of /shop/web0`)
	requests := log.take()
	if waits := len(slices.DeleteFunc(requests, func(r string) bool { return r != "POST /v2/releases/progress" })); waits > 2 {
		t.Errorf("the command has waited %d times, want once for the apps and once for the jobs", waits)
	}
}

// Each app of the group has a deployment of its own, or shares one with an app outside the group.
func TestPromotionOfGroupIsFewRequests(t *testing.T) {
	const count, maxRequests = 8, 12
	s, log := startRequestLog(t)
	s.writeProject(count, "one")
	s.run("rm project/job*", 0)
	s.write("project/blog.json", app("/blog", `,"env":{"VERSION":"one"}`))
	s.run("stadion deploy project --steady 0s", 0)

	// Unlike the command line, Marathon's route puts independent apps into one deployment.
	s.write("shared.json", "["+app("/blog", `,"env":{"VERSION":"two"}`)+","+app("/shop/web0", `,"env":{"VERSION":"two"}`)+"]")
	s.run("curl -fsS -X PUT -H 'Content-Type: application/json' -d @shared.json '"+log.url+"/v2/apps?canary=1'", 0)
	for n := 1; n < count; n++ {
		s.run(fmt.Sprintf("stadion set /shop/web%d env.VERSION=two --canary 1 --steady 0s", n), 0)
	}

	log.take()
	s.run("stadion promote /shop --steady 0s", 0, `of /shop/web0 is promoted`, `of /shop/web7 is promoted`, `of /blog keep waiting`)
	if requests := log.take(); len(requests) > maxRequests {
		t.Errorf("the command has sent %d requests, want at most %d: %q", len(requests), maxRequests, requests)
	}
	s.run("stadion promote /blog --steady 0s", 0)
}

// A second Stadion server takes the role of Metronome. In both directions, the handover waits for the active runs of several jobs.
func TestWaitingHandoverSendsAtMostFourRequestsPerSecond(t *testing.T) {
	const seconds, jobs = 6, 5
	s, log := startRequestLog(t)
	old, oldLog := logRequestsTo(t, harness.Dev(t, "--http_credentials", "ben:s3cret").URL)
	var startRuns string
	for n := range jobs {
		old.write(fmt.Sprintf("job%d.yaml", n), fmt.Sprintf("id: job%d\nrun: {cmd: sleep %d, cpus: 0.01, mem: 32}\n"+
			"schedules: [{id: leap, cron: 0 8 29 2 *}]", n, seconds))
		startRuns += fmt.Sprintf("stadion cluster api POST /v1/jobs/job%d/runs && ", n)
	}
	old.run("stadion deploy job*.yaml", 0)

	for _, c := range []struct {
		runner *shell
		flag   string
	}{{old, "--from"}, {s, "--to"}} {
		c.runner.run(startRuns+"true", 0)
		from := time.Now().Add(2 * time.Second)
		s.run("stadion job handover "+c.flag+" "+oldLog.url, 0, `5 jobs`, `!skipped`, `!no result`, `!stopped`)

		// Two seconds in the middle of the runs can contain the edge of one more round.
		to := from.Add(2 * time.Second)
		if count := log.countBetween(from, to) + oldLog.countBetween(from, to); count > 2*4+4 {
			t.Errorf("job handover %s has sent %d requests in two seconds", c.flag, count)
		}
	}
}
