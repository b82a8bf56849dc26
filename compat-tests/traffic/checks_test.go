package traffic

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	// waitTimeout limits every wait. It is reached only if a test fails.
	waitTimeout = 3 * time.Minute
	// maxTimeInTraffic is how long a version that quickly fails every request may serve.
	maxTimeInTraffic = 5 * time.Second
	// maxTimeInQuietTraffic replaces that limit at quietRate, where the evidence can take a minute.
	maxTimeInQuietTraffic = 65 * time.Second
)

// await is like harness.Await at a slower pace, because many rows wait at the same time.
func await(t *testing.T, description string, isDone func() (bool, string)) {
	t.Helper()
	pace := time.Tick(250 * time.Millisecond)
	harness.Await(t, waitTimeout, description, func() (bool, string) {
		ok, seen := isDone()
		if !ok {
			<-pace
		}
		return ok, seen
	})
}

// observe waits for the requests of some seconds, which gives a wrong decision time to show.
func (s *site) observe(seconds int) { s.load.AwaitRequests(s.t, len(s.load.Results())+seconds*s.rate) }

func (s *site) awaitDeployments() {
	s.t.Helper()
	s.awaitDeploymentsOf(s.id)
}

// awaitDeployment waits until a deployment is listed and meets a condition.
func (s *site) awaitDeployment(id, description string, isMet func(deployment) bool) {
	s.t.Helper()
	await(s.t, "the deployment "+description, func() (bool, string) {
		list := s.listDeployments(s.id)
		return slices.ContainsFunc(list, func(d deployment) bool { return d.ID == id && isMet(d) }), fmt.Sprintf("%+v", list)
	})
}

// awaitHealthy waits until the site has exactly count tasks, all of them healthy. It returns the sorted versions with which they respond.
func (s *site) awaitHealthy(count int) (versions []string) {
	s.t.Helper()
	var app appStatus
	await(s.t, fmt.Sprint("exactly ", count, " tasks run and are healthy"), func() (bool, string) {
		app = s.readApp(s.id)
		return app.TasksHealthy == count && len(app.Tasks) == count && app.Instances == s.instances, fmt.Sprintf("%+v", app)
	})

	for _, task := range app.Tasks {
		versions = append(versions, requestTask(task, "/health").Version)
	}
	slices.Sort(versions)
	return versions
}

// wantVersions checks that the site has one healthy task for each of the sorted names.
func (s *site) wantVersions(want ...string) {
	s.t.Helper()
	if got := s.awaitHealthy(len(want)); !slices.Equal(got, want) {
		s.t.Fatalf("the tasks respond with %q, want %q", got, want)
	}
}

// wantCleanFinish checks that the deployments finish with all instances on one version, and that no request has failed.
func (s *site) wantCleanFinish(name string) {
	s.t.Helper()
	s.awaitDeployments()
	s.wantVersions(slices.Repeat([]string{name}, s.instances)...)
	s.load.AwaitVersion(s.t, name)
	s.wantNoFailures()
}

// wantOldTasks checks that all tasks of the first version still run.
func (s *site) wantOldTasks() {
	s.t.Helper()
	running := s.taskIDs()
	for _, id := range s.oldTasks {
		if !slices.Contains(running, id) {
			s.t.Fatalf("the old task %s was stopped; %s", id, s.load.Results())
		}
	}
}

// wantServedBy checks that one version serves all of a series of requests.
func (s *site) wantServedBy(name string) {
	s.t.Helper()
	for n := range 10 {
		if r := browse(s)(n); r.Err != nil || r.Version != name {
			s.t.Fatalf("%s responds with the version %q and the error %v, want %q", s.host, r.Version, r.Err, name)
		}
	}
}

// wantNoFailures stops the clients, and checks that none of their requests has failed.
func (s *site) wantNoFailures() {
	s.t.Helper()
	s.load.Verify(s.t, 1)
}

// wantBriefFailures checks the time from the first failed request to the last one. Only the long test enforces the limit, because the
// everyday run shares its cores with other packages.
func (s *site) wantBriefFailures() {
	s.t.Helper()
	failures := s.load.Results().Failures()
	if len(failures) == 0 {
		return
	}

	elapsed := failures[len(failures)-1].SentAt.Sub(failures[0].SentAt).Round(time.Millisecond)
	s.t.Logf("requests failed for %s", elapsed)

	limit := maxTimeInTraffic
	if s.rate == quietRate {
		limit = maxTimeInQuietTraffic
	}
	if *isLong && elapsed > limit {
		s.t.Errorf("the new version stayed in the traffic for %s, want at most %s", elapsed, limit)
	}
}

func (s *site) wantExitCode(output string, code, want int) {
	s.t.Helper()
	if code != want {
		s.t.Fatalf("the command exits with %d, want %d; %s:\n%s", code, want, s.load.Results(), output)
	}
}

func (s *site) wantMatch(name, text, pattern string) {
	s.t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		s.t.Errorf("%s does not match %q:\n%s", name, pattern, text)
	}
}

// wantOutput runs a command for the site's app, and checks its output.
func (s *site) wantOutput(command, pattern string, flags ...string) {
	s.t.Helper()
	output, _ := s.run("", append([]string{command, s.id}, flags...)...)
	s.wantMatch("the output of "+command, output, pattern)
}
