package takeover

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// estateAt returns a state with the apps /0, /1 and so on, each of which runs one instance of a version.
func estateAt(version core.Timestamp, apps int) *state.State {
	s := state.New()
	for n := range apps {
		app := &core.App{ID: core.PathID(fmt.Sprint("/", n)), Cmd: new(version.String()), Instances: 1, UpgradeStrategy: rolling}
		s.PutSpec(app.WithVersion(version, core.VersionInfo{LastConfigChangeAt: version}))

		id := core.InstanceID(fmt.Sprintf("%d.instance-%d", n, int(version)))
		s.PutInstance(&core.Instance{ID: id, Spec: app.ID, Version: version, Goal: core.GoalRunning, Condition: core.Running,
			Agent: &core.AgentInfo{}, Tasks: []core.Task{{ID: id.TaskID(core.AppContainer, 1), Condition: core.Running}}})
	}
	return s
}

// planForEstate returns the plan for a state whose apps all had version 1 at the takeover.
func planForEstate(s *state.State) *revertPlan {
	return planRevert(baselineOf(&estateAt(1, s.SpecCount()).View), &s.View, &record{Version: core.CompatNewest})
}

// estateMarathon serves four apps of estateAt, and records the IDs in each accepted write. Every write gets the version 5.
type estateMarathon struct {
	invalid, deleted string         // IDs of apps
	deployments      string         // elements of /v2/deployments
	racing           core.Timestamp // a user's version in the history of /0
	besideRacing     core.Timestamp // the version of /1 in the tree of that version
	writes           []string
}

func (m *estateMarathon) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	switch p := r.URL.Path; {
	case p == "/v2/tasks/delete":
	case p == "/v2/apps" && r.Method == http.MethodGet && !r.URL.Query().Has("id"):
		w.WriteHeader(http.StatusForbidden) // The first round has no time to list all tasks.
	case r.Method != http.MethodGet:
		m.write(w, r)
	case p == "/v2/apps", p == "/v2/groups":
		var apps []string
		for _, id := range subtract([]string{"/0", "/1", "/2", "/3"}, []string{m.deleted}) {
			apps = append(apps, fmt.Sprintf(`{"id":%q,"version":"%s"}`, id, core.Timestamp(1)))
		}
		fmt.Fprintf(w, `{"version":"%s","apps":[%s]}`, core.Timestamp(2), strings.Join(apps, ","))
	case p == "/v2/apps/0/versions" && m.racing != 0:
		fmt.Fprintf(w, `{"versions":["%s"]}`, m.racing)
	case path.Dir(p) == "/v2/groups/versions":
		fmt.Fprintf(w, `{"apps":[{"id":"/1","version":"%s"}]}`, m.besideRacing)
	case path.Dir(p) == "/v2/groups":
		w.WriteHeader(http.StatusNotFound)
	case p == "/v2/deployments":
		fmt.Fprint(w, "["+m.deployments+"]")
	default:
		fmt.Fprint(w, "[]")
	}
	return w.Result(), nil
}

func (m *estateMarathon) write(w http.ResponseWriter, r *http.Request) {
	var apps []struct{ ID string }
	_ = json.NewDecoder(r.Body).Decode(&apps) // A request for one app has the ID in its path.
	ids := strings.TrimPrefix(r.URL.Path, "/v2/apps")
	for _, app := range apps {
		ids += app.ID
	}

	if r.URL.Query().Has("force") || (m.invalid != "" && strings.Contains(ids, m.invalid)) {
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	}
	m.writes = append(m.writes, ids)
	fmt.Fprintf(w, `{"version":"%s"}`, core.Timestamp(5))
}

func TestRevertSendsReleasesTogether(t *testing.T) {
	for name, test := range map[string]struct {
		changeLast      func(*core.App)
		marathon        estateMarathon
		writes, failure string
	}{
		"alike":     {writes: "/0/1/2/3"},
		"singleton": {changeLast: func(a *core.App) { a.UpgradeStrategy = core.UpgradeStrategy{} }, writes: "/3 /0/1/2"},
		"dependent": {changeLast: func(a *core.App) { a.Dependencies = []core.PathID{"/0"} }, writes: "/3 /0/1/2"},
		"degraded":  {changeLast: func(a *core.App) { a.Instances = 2 }, writes: "/3 /0/1/2"},

		"deleted by a user": {marathon: estateMarathon{deleted: "/1"}, writes: "/0/2/3"},
		"locked":            {marathon: estateMarathon{deployments: `{"affectedApps":["/1"]}`}, writes: "/0/2/3", failure: "app /1"},
		"invalid":           {marathon: estateMarathon{invalid: "/1"}, writes: "/0 /2/3", failure: "app /1"},

		"failed write in the past": {marathon: estateMarathon{racing: 2}, writes: "/0/1/2/3"},
		"earlier write":            {marathon: estateMarathon{racing: 4}, writes: "/0/1/2/3", failure: "arrived just before"},
		"overtaking write":         {marathon: estateMarathon{racing: 6, besideRacing: 1}, writes: "/0/1/2/3", failure: "arrived just"},
		"later write":              {marathon: estateMarathon{racing: 6, besideRacing: 5}, writes: "/0/1/2/3"},
	} {
		s := estateAt(3, 4)
		if test.changeLast != nil {
			last, _ := s.Spec("/3")
			test.changeLast(last.(*core.App))
		}
		rv := newTestReverter(t, &test.marathon, "", "")
		rv.plan = planForEstate(s)

		_, failures := runRounds(t, rv, 1)
		expectError(t, name, failures, test.failure)
		if got := strings.Join(test.marathon.writes, " "); got != test.writes {
			t.Errorf("%s: the revert sent %q, want %q", name, got, test.writes)
		}
	}
}

func TestRevertWipesOnlyTheTerminatedInstancesOfStatelessReleases(t *testing.T) {
	const (
		dead   = "a.instance-1._app.1"
		volume = `,"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":1}}]}`
	)
	for name, test := range map[string]struct {
		before, after string
		version       core.CompatVersion
		deployments   string
		wipes         int
	}{
		"released":     {oldRelease, newRelease, core.Compat1_8, "", 2},
		"locked":       {oldRelease, newRelease, core.Compat1_8, `{"affectedApps":["/a"]}`, 0},
		"scaled":       {oldRelease, `"cmd":"v1","instances":2`, core.Compat1_8, "", 0},
		"resident":     {oldRelease + volume, newRelease + volume, core.Compat1_8, "", 0},
		"was resident": {oldRelease + volume, newRelease, core.Compat1_8, "", 0},
		"old Marathon": {oldRelease, newRelease, core.Compat1_6, "", 0},
	} {
		tasks := `,"tasks":[` + runningTask(dead, 1) + "," + runningTask("a.instance-2._app.1", 1) + "]"
		m := &fakeMarathon{app: test.before + tasks, version: 1, deployments: test.deployments}
		rv := newTestReverter(t, m, test.before, test.after)
		rv.record.Version = test.version
		rv.plan.terminatedTasks = map[core.TaskID]bool{dead: true}

		// The fake keeps listing the instance, so the second round repeats the wipe.
		_, _ = runRounds(t, rv, 2)
		got := strings.Join(m.writes, "\n")
		if strings.Count(got, "wipe") != test.wipes || strings.Count(got, "wipe=true { 0 ["+dead+"]}") != test.wipes {
			t.Errorf("%s: the revert sent %q, want %d wipes of %s", name, got, test.wipes, dead)
		}
	}
}

func TestRevertLimitsTheInstancesThatMarathonHasToQueue(t *testing.T) {
	c := newConverger(newTestReverter(t, &estateMarathon{}, "", ""))
	c.plan = planForEstate(estateAt(3, 4))
	c.reconcilesAt = time.Now().Add(time.Hour)
	m := &marathonState{specs: map[item]*marathonSpec{}}
	for it, spec := range c.plan.wanted {
		c.plan.wanted[it] = spec.WithInstances(maxLaunching / 2)
		m.specs[it] = &marathonSpec{}
	}

	expectWaiting := func(when string, want int) {
		t.Helper()
		if waiting, err := c.reapply(t.Context(), m); err != nil || len(waiting) != want {
			t.Fatalf("%s, the revert waits for %q (%v), want %d apps", when, waiting, err, want)
		}
	}
	expectWaiting("at first", 2)

	m.deployments = []marathonDeployment{{AffectedApps: []core.PathID{"/0", "/1"}}}
	expectWaiting("before any launch", 2)

	m.specs[item{kindApp, "/0"}].instances = []marathonInstance{{version: 5}}
	c.launching[item{kindApp, "/1"}] = time.Now().Add(-launchTimeout)
	expectWaiting("after a launch and a timeout", 0)
}

// With paced batches and the default delay, Marathon 1.11 relaunched the old versions of 144 of 200 apps.
func TestRevertSendsAllAppsBeforeTheReconciliation(t *testing.T) {
	marathon := &estateMarathon{}
	c := newConverger(newTestReverter(t, marathon, "", ""))
	c.plan = planForEstate(estateAt(3, 4))
	c.reconcilesAt = time.Now().Add(15 * time.Second)
	for it, spec := range c.plan.wanted {
		c.plan.wanted[it] = spec.WithInstances(maxLaunching / 2)
	}

	_, err := c.runRound(t.Context())
	expectError(t, "runRound", err, "")
	if got := strings.Join(marathon.writes, " "); got != "/0/1/2/3" {
		t.Errorf("the first round sent %q, want all apps in one request", got)
	}
}

// In a full cluster, the surplus instances of one app take the room that another app of the deployment needs.
func TestRevertCancelsADeploymentThatItsSurplusBlocks(t *testing.T) {
	for name, test := range map[string]struct {
		healthy, starting int            // instances of the first and of the second app
		verified          core.Timestamp // an earlier version of the first app that the revert has checked
		cancellations     int
	}{
		"blocked":          {healthy: 2, cancellations: 1},
		"without surplus":  {healthy: 1},
		"slow start":       {healthy: 2, starting: 1},
		"a user's release": {healthy: 2, verified: 3},
	} {
		marathon := &fakeMarathon{}
		c := newConverger(newTestReverter(t, marathon, "", ""))
		c.plan = planForEstate(estateAt(3, 2))
		c.verified[item{kindApp, "/0"}] = test.verified
		m := &marathonState{
			specs: map[item]*marathonSpec{
				{kindApp, "/0"}: {desired: 1, instances: slices.Repeat([]marathonInstance{{isHealthy: true}}, test.healthy)},
				{kindApp, "/1"}: {desired: 1, instances: make([]marathonInstance, test.starting)},
			},
			deployments: []marathonDeployment{{ID: "d", AffectedApps: []core.PathID{"/0", "/1"}}},
		}
		for it := range m.specs {
			c.settle(it)
		}

		for range stalledRounds {
			c.cancelIdleDeployments(t.Context(), m)
		}
		if len(marathon.writes) != test.cancellations {
			t.Errorf("%s: the revert sent %q, want %d cancellations", name, marathon.writes, test.cancellations)
		}
	}
}

func TestRevertKillsAnOldInstanceThatTheDeploymentHasOverlooked(t *testing.T) {
	for replacement, want := range map[string]string{"": "", "," + runningTask("new", 3): "POST /v2/tasks/delete { 0 [old]}"} {
		m := &fakeMarathon{app: newRelease + `,"tasks":[` + runningTask("old", 1) + replacement + "]",
			version: 3, deployments: `{"id":"d","affectedApps":["/a"]}`}
		rv := newTestReverter(t, m, oldRelease, newRelease)
		rv.record.Version = core.CompatOldest

		_, _ = runRounds(t, rv, stalledRounds+2)
		if got := strings.Join(m.writes, "\n"); got != want {
			t.Errorf("the revert sent %q, want %q", got, want)
		}
	}
}

// A starved Marathon 1.11 launched the instances of two apps twice, and never finished the deployment of their batch.
func TestRevertRepairsADoubleLaunch(t *testing.T) {
	const two = `"cmd":"v2","instances":2`
	for fields, want := range map[string]string{
		"": "DELETE /v2/deployments/d?force=true { 0 []}\nPOST /v2/tasks/delete { 0 [t]}",
		`,"currentActions":[{"readinessCheckResults":[{"ready":false}]}]`: "",
	} {
		m := &fakeMarathon{app: two + `,"tasks":[` + runningTask("t", 3) + "," + runningTask("v", 3) + "," + runningTask("u", 3) + "]",
			version: 3, deployments: `{"id":"d","affectedApps":["/a"]` + fields + "}"}
		_, _ = runRounds(t, newTestReverter(t, m, oldRelease, two), stalledRounds+3)
		if got := strings.Join(m.writes, "\n"); got != want {
			t.Errorf("the revert sent %q, want %q", got, want)
		}
	}
}

func TestRevertWaitsUntilADegradedAppIsNoWorse(t *testing.T) {
	const stuck = `{"id":"new","affectedApps":["/a"]}`
	for name, test := range map[string]struct {
		available          int
		tasks, deployments string
		isDone             bool
	}{
		"still down":         {0, "", "", true},
		"still stuck":        {0, "", stuck, true},
		"worse":              {1, "", stuck, false},
		"same old instance":  {1, runningTask("inherited", 1), stuck, true},
		"old code has begun": {0, runningTask("t", 1), stuck, false},
	} {
		m := &fakeMarathon{app: newRelease + `,"tasks":[` + test.tasks + "]", version: 3, deployments: test.deployments}
		rv := newTestReverter(t, m, oldRelease, newRelease)
		rv.plan.health[item{kindApp, "/a"}] = healthCounts{available: test.available}
		rv.plan.known.Tasks["inherited"] = true

		waiting, _ := runRounds(t, rv, stalledRounds+2)
		if (len(waiting) == 0) != test.isDone || (len(rv.broken) == 1) != test.isDone || len(m.writes) > 0 {
			t.Errorf("%s: the revert waits for %q, names %q and sent %q", name, waiting, rv.broken, m.writes)
		}
	}
}

func TestCrashLoopIsDegradedAndNeedsNoSecondConfirmation(t *testing.T) {
	s := estateAt(2, 1)
	launched, _ := s.Instance("0.instance-2")
	launched.IsRelaunched = true
	s.AddEndedInstance(&core.EndedInstance{ID: launched.ID, Spec: "/0", ConfigVersion: 2, Failures: 2})
	up := planForEstate(s)
	if len(up.degraded) != 1 {
		t.Error("an instance in a crash loop counts as healthy while it runs")
	}

	s.PutInstance(&core.Instance{ID: launched.ID, Spec: "/0", Version: 2, Goal: core.GoalRunning})
	if losses := planForEstate(s).describeNewLosses(up); losses != "" {
		t.Errorf("the next launch needs a confirmation:\n%s", losses)
	}
}

// With maxConsecutiveFailures 0, the tasks of an app whose database has died keep running and never become healthy again.
func TestAppThatHasBecomeUnhealthyIsDegraded(t *testing.T) {
	for _, isAlive := range []bool{true, false} {
		s := estateAt(2, 1)
		spec, _ := s.Spec("/0")
		spec.(*core.App).HealthChecks = []core.HealthCheck{{Protocol: "HTTP"}}
		i, _ := s.Instance("0.instance-2")
		i.WasAvailable = true
		s.SetLastAlive(i.ID, isAlive)

		plan := planForEstate(s)
		if lapsed := plan.health[item{kindApp, "/0"}].lapsed; (len(plan.degraded) == 0) != isAlive || (lapsed == 0) != isAlive {
			t.Errorf("with the last health result %t, %d instances have lapsed, and %q are degraded", isAlive, lapsed, plan.degraded)
		}

		var printed strings.Builder
		plan.print(&printed)
		for _, announcement := range []string{"0 of 1 instances, and 1 with failing checks", "up to 5 minutes"} {
			if strings.Contains(printed.String(), announcement) == isAlive {
				t.Errorf("with the last health result %t, the plan is:\n%s", isAlive, &printed)
			}
		}
	}
}

// If only Stadion's checks have failed, the app still serves, and the revert must not give it up at once.
func TestRevertGivesALapsedAppTimeToBecomeHealthy(t *testing.T) {
	const checked = newRelease + `,"healthChecks":[{"protocol":"HTTP"}]`
	withResult := func(isAlive bool) string {
		return strings.TrimSuffix(runningTask("t", 3), "}") + fmt.Sprintf(`,"healthCheckResults":[{"alive":%t}]}`, isAlive)
	}

	for name, test := range map[string]struct {
		tasks     string
		isHealthy bool
	}{
		"not launched":        {"", false},
		"no result":           {runningTask("t", 3), false},
		"in its grace period": {withResult(false), false},
		"healthy":             {withResult(true), true},
	} {
		it := item{kindApp, "/a"}
		rv := newTestReverter(t, &fakeMarathon{app: checked + `,"tasks":[` + test.tasks + "]", version: 3}, oldRelease, checked)
		rv.plan.health[it] = healthCounts{lapsed: 1}

		c := newConverger(rv)
		_, _ = c.runRound(t.Context()) // The first round only finds that Marathon has the change.
		if waiting, _ := c.runRound(t.Context()); (len(waiting) == 0) != test.isHealthy {
			t.Errorf("%s: at first, the revert waits for %q", name, waiting)
		}

		c.checkedAt[it] = c.checkedAt[it].Add(-lapsedTimeout)
		if waiting, _ := c.runRound(t.Context()); len(waiting) > 0 || len(rv.broken) != 1 {
			t.Errorf("%s: after the timeout, the revert waits for %q and names %q", name, waiting, rv.broken)
		}
	}
}

// Marathon rejects a whole batch if one of its apps needs a service port or an ID that a deleted app still has.
func TestRevertDeletesARenamedAppBeforeTheBatch(t *testing.T) {
	for name, test := range map[string]struct {
		id     core.PathID
		port   int
		writes string
	}{
		"unrelated":         {"/new", 10001, "/0/1/2/new /3"},
		"same service port": {"/new", 10000, "/3 /0/1/2/new"},
		"now a group":       {"/3/web", 10001, "/3 /v2/groups /0/1/2/3/web"},
	} {
		before := estateAt(1, 4)
		old, _ := before.Spec("/3")
		old.(*core.App).PortDefinitions = []core.PortDefinition{{Port: 10000}}

		s := estateAt(3, 3)
		s.PutGroup(&core.Group{ID: test.id.Parent()})
		s.PutSpec(&core.App{ID: test.id, UpgradeStrategy: rolling, PortDefinitions: []core.PortDefinition{{Port: test.port}}})

		marathon := &estateMarathon{}
		rv := newTestReverter(t, marathon, "", "")
		rv.plan = planRevert(baselineOf(&before.View), &s.View, rv.record)

		_, failures := runRounds(t, rv, 1)
		expectError(t, name, failures, "")
		if got := strings.Join(marathon.writes, " "); got != test.writes {
			t.Errorf("%s: the revert sent %q, want %q", name, got, test.writes)
		}
	}
}

func TestPlanOfALargeEstate(t *testing.T) {
	p := planForEstate(estateAt(2, 1000))
	p.destroyedVolumes = strings.Fields("a b c d e f g")
	var out strings.Builder
	p.print(&out)

	if strings.Count(out.String(), "\n") > 25 || !strings.HasSuffix(out.String(), "destroy (7):\n  a; b; c; d; e; f; g\n\n") {
		t.Errorf("the plan is long, or does not end with all lost volumes:\n%s", &out)
	}
	if p.safeDelay > 5*time.Minute {
		t.Errorf("the plan recommends a delay of %s", p.safeDelay)
	}
}

func TestRevertDoesNotSpreadAHaltedVersionUnannounced(t *testing.T) {
	s := estateAt(2, 2)
	for _, id := range []core.PathID{"/0", "/1"} {
		stable, _ := s.Spec(id)
		halted := *stable.(*core.App)
		halted.Cmd = new("broken")
		if id == "/1" {
			halted.Container = &core.Container{Volumes: []core.AppVolume{{Persistent: &core.PersistentVolume{}}}}
		}
		s.PutSpec(halted.WithVersion(3, core.VersionInfo{LastConfigChangeAt: 3}))
		s.PutStable(id, core.StableVersions{Stable: 2, Halt: &core.Halt{ReleaseFailure: core.ReleaseFailure{Candidate: 3}}})
	}

	p := planForEstate(s)
	if got := p.wanted[item{kindApp, "/0"}].SpecVersion(); got != 2 {
		t.Errorf("Marathon gets the version %d of the stateless app, want the stable one", got)
	}

	var got strings.Builder
	p.print(&got)
	for _, want := range []string{"replaced by the stable version (1):\n  app /0\n", "roll them back first) (1):\n  app /1\n"} {
		if !strings.Contains(got.String(), want) {
			t.Errorf("the plan lacks %q:\n%s", want, &got)
		}
	}
}

func TestWayBackNamesAStuckReleaseButNotItsFix(t *testing.T) {
	s := stateWithTasks(t, false, 2, "1")
	known := baselineOf(&s.View)
	known.Replacing["a.instance-0"] = true
	w := newWayBack(known, &record{Version: core.CompatNewest})

	for version, want := range map[core.Timestamp]int{2: 1, 3: 0} {
		spec, _ := stateWithTasks(t, false, version, "1").Spec("/a")
		if got := w.Obstacles(&s.View, &offers.Config{}, spec); len(got) != want {
			t.Errorf("version %d has the obstacles %q, want %d", version, got, want)
		}
	}
}

func TestWayBackNamesLeftovers(t *testing.T) {
	s := estateAt(1, 1)
	s.PutUnknownTask(core.UnknownTask{ID: "unknown", Engine: "kubernetes"})
	s.PutInstance(&core.Instance{ID: "db.instance-1", Spec: "/db", Goal: core.GoalStopped, Agent: &core.AgentInfo{},
		Reservation: &core.Reservation{Volumes: []core.Volume{{ID: "data"}}, OrphanedAt: 1}})

	got := newWayBack(baseline{}, &record{Version: core.CompatNewest}).Leftovers(&s.View)
	if !slices.Equal(slices.Sorted(maps.Keys(got)), []core.PathID{core.Root, "/db"}) {
		t.Errorf("the leftovers are %q, want the unknown task and the orphaned volume", got)
	}
}
