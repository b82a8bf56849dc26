package traffic

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// A cell releases one candidate in one way. No bad cell may end in a success, and no good cell may be rolled back.

// candidate is a new version together with the traffic under which it is released.
type candidate struct {
	name         string
	fault        testapp.Fault
	errorPercent int
	clients      func(*site) testapp.Sender
	prepare      func(*site) // changes the site's settings; may be nil

	// cause matches the reason for the failure of a bad version. It is empty for a good version.
	cause string
	// checkFailures checks the requests that a bad version has cost. It may be nil.
	checkFailures func(*site)
	// needsComparison marks a good version that looks bad unless the stable version has traffic too.
	needsComparison bool
}

const (
	failedRequests = `v2 failed [1-9]\d* of \d+ requests`
	noResponses    = failedRequests + `|v2 leaves requests without a response`
)

var badCandidates = []candidate{
	{name: "exits", fault: testapp.Exits, clients: browse, cause: `(code|status) 7`, checkFailures: (*site).wantNoFailures},
	{name: "unhealthy", fault: testapp.Unhealthy, clients: browse, prepare: shortenGracePeriod, cause: `/health.*500`,
		checkFailures: (*site).wantNoFailures},
	{name: "500", errorPercent: 100, clients: browse, cause: failedRequests, checkFailures: (*site).wantBriefFailures},
	{name: "refuses", fault: testapp.Refuses, clients: browse, prepare: checkAdminPort, cause: `v2 does not accept`,
		checkFailures: (*site).wantBriefFailures},
	{name: "hangs", fault: testapp.Hangs, clients: browseImpatiently, cause: noResponses},
	{name: "cuts", fault: testapp.CutsBody, clients: browse, cause: failedRequests, checkFailures: (*site).wantBriefFailures},
	{name: "grpc", fault: testapp.FailsGRPC, clients: browse, prepare: (*site).useGRPC, cause: failedRequests,
		checkFailures: (*site).wantBriefFailures},
}

var goodCandidates = []candidate{
	{name: "plain", clients: browse},
	{name: "cold", fault: testapp.ColdStart, clients: browseColdVersion},
	{name: "outage", clients: browseDuringOutage, needsComparison: true},
	{name: "streams", clients: holdRequests, prepare: func(s *site) { s.rate = 10 }},
	{name: "slow", clients: browseSlowPage},
	// With one instance of each version, round robin would send each URL to only one of them.
	{name: "alternating", clients: alternate, prepare: func(s *site) { s.instances = 1 }},
	{name: "hostile", clients: browseBesideAttacker, needsComparison: true},
}

func shortenGracePeriod(s *site) {
	s.fields["healthChecks"] = []object{{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "gracePeriodSeconds": 10}}
}

func checkAdminPort(s *site) {
	s.fields["portDefinitions"] = []object{{"port": 0, "name": "web"}, {"port": 0, "name": "admin"}}
	s.fields["healthChecks"] = []object{{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "portIndex": 1}}
}

// way is a way to change an app.
type way struct {
	name    string
	prepare func(*site) // runs before the first version is deployed; may be nil
	// release starts the release, and returns the command that has waited for it, or nil if there is none.
	release func(*site, version) *command
	// check checks the parts of the change that are peculiar to this way. It may be nil.
	check func(s *site, isGood bool)
	// takesAllTraffic is true if the stable version is idle during the release.
	takesAllTraffic bool
}

// command is the result of a command.
type command struct {
	output string
	code   int
}

var ways = []way{
	{name: "deploy", release: deployFile},
	{name: "canary", release: deployCanaries, takesAllTraffic: true},
	{name: "sticky", prepare: (*site).useStickySessions, release: deployFile},
	{name: "secret", prepare: readVersionFromSecret, release: changeSecret},
	{name: "group", prepare: startNeighbor, release: deployGroup, check: checkNeighbor},
	{name: "ui", release: submitEditor},
}

// quietWay is a further column, whose cells can take more than a minute.
var quietWay = way{name: "quiet", prepare: useQuietTraffic, release: deployFile}

// cells returns a row for each candidate and way. The everyday rows are two diagonals, so that they include each candidate once, and
// each way with both a bad and a good version.
func cells(ways []way, diagonal tier) (rows []row) {
	for column, w := range ways {
		for _, candidates := range [][]candidate{badCandidates, goodCandidates} {
			for n, c := range candidates {
				r := row{w.name + "-" + c.name, long, func(s *site) { runCell(s, w, c) }}
				if n%len(ways) == column {
					r.tier = diagonal
				}
				rows = append(rows, r)
			}
		}
	}
	return rows
}

func runCell(s *site, w way, c candidate) {
	s.id += "/web" // Each cell has a group of its own.
	s.clients = c.clients
	for _, prepare := range []func(*site){c.prepare, w.prepare} {
		if prepare != nil {
			prepare(s)
		}
	}
	s.start(s.define(oldVersion, nil))
	s.observe(3) // The stable version has had traffic before the release.

	startedAt := time.Now()
	waited := w.release(s, version{Name: "new", Fault: c.fault, ErrorPercent: c.errorPercent})
	if waited == nil {
		s.awaitVerdict()
	}
	s.t.Logf("the release took %s", time.Since(startedAt).Round(100*time.Millisecond))

	if c.cause == "" {
		s.wantAccepted(w, c, waited)
	} else {
		s.wantRejected(w, c, waited)
	}
}

// awaitVerdict waits until a release that no command waits for has finished or failed.
func (s *site) awaitVerdict() {
	await(s.t, "the release finishes or fails", func() (bool, string) {
		list := s.listDeployments(s.id)
		return !slices.ContainsFunc(list, func(d deployment) bool { return d.Failure == "" }), fmt.Sprintf("%+v", list)
	})
}

func (s *site) wantAccepted(w way, c candidate, waited *command) {
	if w.takesAllTraffic && waited.code == 0 {
		waited.output, waited.code = s.run("", "promote", s.id, "--yes")
	}
	if w.takesAllTraffic && c.needsComparison && waited.code == 1 {
		s.t.Log("the version could not be told from a bad one")
		s.wantOldTasks()
		s.observe(2)
		s.wantNoFailures()
		return
	}

	if waited != nil {
		s.wantExitCode(waited.output, waited.code, 0)
	}
	s.wantVersions(slices.Repeat([]string{"new"}, s.instances)...)
	s.wantServedBy("new")
	s.wantCleanFinish("new")
	if w.check != nil {
		w.check(s, true)
	}
}

func (s *site) wantRejected(w way, c candidate, waited *command) {
	if waited != nil {
		s.wantExitCode(waited.output, waited.code, 1)
		s.wantMatch("the output of the command", waited.output, c.cause)
	}

	wantUndone := func() {
		s.wantOldTasks()
		s.wantVersions("old", "old")
		s.wantServedBy("old")
		if w.check != nil {
			w.check(s, false)
		}
	}
	wantUndone()
	s.load.Stop()
	if c.checkFailures != nil {
		c.checkFailures(s)
	}

	s.awaitFailover()
	s.wantOutput("why", c.cause)
	s.wantOutput("history", c.cause)
	wantUndone()
	if list := s.listDeployments(s.id); len(list) > 0 {
		s.t.Errorf("deployments = %+v, want none, because no Marathon client has started the release", list)
	}
}

func deployFile(s *site, v version) *command {
	output, code := s.deploy(s.define(v, nil))
	return &command{output, code}
}

func deployCanaries(s *site, v version) *command {
	output, code := s.deploy(s.define(v, object{"STADION_CANARY_WEIGHT": "100"}), "--canary", fmt.Sprint(s.instances))
	return &command{output, code}
}

func readVersionFromSecret(s *site) {
	s.labels["STADION_SECRETS_CHANGED"] = "restart"
	s.fields["secrets"] = object{"version": object{"source": s.id[1:]}}
	s.fields["container"] = object{"type": "MESOS", "volumes": []object{{"containerPath": testapp.VersionFile, "secret": "version"}}}
	s.setSecret(oldVersion)
}

func (s *site) setSecret(v version) {
	if output, code := s.run(v.JSON(), "secret", "set", s.id[1:], "--yes"); code != 0 {
		s.t.Fatalf("secret set exits with %d, want 0:\n%s", code, output)
	}
}

func changeSecret(s *site, v version) *command {
	before := s.readApp(s.id).Version
	s.setSecret(v)
	await(s.t, "the app restarts", func() (bool, string) { return s.readApp(s.id).Version != before, before })
	return nil
}

// neighbor returns another app of the site's group. It has the same host under any name, and responds with its name.
func (s *site) neighbor(name string) (*site, object) {
	n := newSite(s.session, path.Dir(s.id)+"/neighbor")
	n.id, n.instances = path.Dir(s.id)+"/"+name, 1
	return n, n.define(version{Name: name}, nil)
}

func startNeighbor(s *site) {
	n, app := s.neighbor("original")
	n.put(app, "")
	n.awaitDeployments()
}

func deployGroup(s *site, v version) *command {
	_, renamed := s.neighbor("renamed")
	output, code := s.deploy(object{"id": path.Dir(s.id), "apps": []object{s.define(v, nil), renamed}}, "--yes")
	return &command{output, code}
}

// checkNeighbor checks that a good release has renamed the neighbor, and that a bad release has restored it.
func checkNeighbor(s *site, isGood bool) {
	name, gone := "original", "renamed"
	if isGood {
		name, gone = gone, name
	}

	n, _ := s.neighbor(name)
	n.wantVersions(name)
	s.call("GET", "/v2/apps"+path.Dir(s.id)+"/"+gone, nil, http.StatusNotFound)
	s.awaitDeploymentsOf(path.Dir(s.id) + "/")
	testapp.AwaitSuccess(s.t, browse(n))
	n.wantServedBy(name)
}

// submitEditor posts the form of the web UI's editor, as its button Deploy does.
func submitEditor(s *site, v version) *command {
	response, err := http.PostForm(s.api().URL+"/ui/edit"+s.id, url.Values{"json": {encode(s.t, s.define(v, nil))}, "deploy": {""}})
	harness.NoError(s.t, err)

	page := harness.ReadAll(response.Body, nil)
	if response.Request.URL.Path != "/ui/apps"+s.id {
		s.t.Fatalf("the editor responds with %s, want a redirect to the app:\n%s", response.Status, page)
	}
	return nil
}
