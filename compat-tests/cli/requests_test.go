package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// requestLog is a proxy that records the requests of the command line.
type requestLog struct {
	mu       sync.Mutex
	requests []string
}

// startRequestLog returns a shell whose requests pass a requestLog. If isOldServer is set, the routes for releases do not exist.
func startRequestLog(t *testing.T, isOldServer bool) (*shell, *requestLog) {
	_, server := startServerAndShell(t)
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}

	log, forward := &requestLog{}, httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		log.mu.Lock()
		log.requests = append(log.requests, r.Method+" "+r.URL.Path)
		log.mu.Unlock()

		if isOldServer && strings.HasPrefix(r.URL.Path, "/v2/releases/") {
			r.URL.Path = "/v2/unknown"
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return newShell(t, strings.Replace(proxy.URL, "//", "//ben:s3cret@", 1)), log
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
	s, log := startRequestLog(t, false)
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

// During an upgrade, the command line can be newer than the server.
func TestReleaseWorksWithoutItsRoutes(t *testing.T) {
	s, _ := startRequestLog(t, true)
	s.writeProject(2, "one")
	s.run("stadion deploy project --dry-run", 0, `/shop/job1 would be created`)
	s.run("stadion deploy project --steady 0s", 0, `2 instances of /shop/web0, /shop/web1 running`, `/shop/job1 is created`)
	s.run("stadion deploy project --steady 0s", 0, `No changes`, `!job1`)

	s.writeProject(2, "two")
	s.run("stadion deploy project --steady 0s", 0, `/shop/job1 is replaced`, `run.cmd +echo one → echo two`)
	s.run("stadion task kill /shop/web0 --steady 0s", 0, `1 instance of /shop/web0 running`)

	s.write("project/orphan.yaml", "id: orphan\nrun: {cmd: date, cpus: 0.01, mem: 32}\ndependencies: [{id: none}]")
	s.run("stadion deploy project", 2, `orphan.yaml:3: /orphan depends on the job /none`, `job /orphan: Dependencies contain unknown jobs`)
	s.write("crash.json", crashing("/crash", ""))
	s.run("stadion deploy crash.json", 1, `/crash: instance .* exited with code 1`)
}
