package takeover

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/marathonapi/client"
)

// planForApp returns the plan for the app /a with the given JSON fields at the takeover and in Stadion. The app is absent
// if its fields are empty.
func planForApp(t *testing.T, r *record, before, after string) *revertPlan {
	t.Helper()
	states := []*state.State{state.New(), state.New()}
	for n, fields := range []string{before, after} {
		if fields == "" {
			continue
		}
		app, err := r.parseDefinition(item{kindApp, "/a"}, []byte(`{"id":"/a",`+fields+`}`))
		if err != nil {
			t.Fatal(err)
		}
		states[n].PutSpec(app.Spec.WithVersion(core.Timestamp(n+1), core.VersionInfo{}))
	}
	return planRevert(baselineOf(&states[0].View), &states[1].View, r)
}

// fakeMarathon serves the app /a and records the writes without applying them.
type fakeMarathon struct {
	app         string // JSON fields; empty if the app is absent
	version     core.Timestamp
	deployments string
	pods        string // elements of /v2/pods/::status
	racing      string // JSON fields of the version 2, which arrives just before the first write
	status      int    // of writes; 0 accepts them
	writes      []string
	latency     time.Duration
}

func (m *fakeMarathon) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(m.latency)
	w := httptest.NewRecorder()
	switch {
	case r.Method != http.MethodGet && m.status != 0:
		w.WriteHeader(m.status)
	case r.Method != http.MethodGet:
		var body struct {
			Cmd       string
			Instances int
			IDs       []string
		}
		_ = json.NewDecoder(r.Body).Decode(&body)
		m.writes = append(m.writes, fmt.Sprint(r.Method, " ", r.URL.RequestURI(), " ", body))
		if strings.HasPrefix(r.URL.Path, "/v2/deployments/") {
			m.deployments = ""
		}
		fmt.Fprintf(w, `{"version":"%s"}`, core.Timestamp(3))
	case r.URL.Path == "/v2/apps/a/versions" && m.racing != "":
		fmt.Fprintf(w, `{"versions":["%s"]}`, core.Timestamp(1+len(m.writes)))
	case r.URL.Path == "/v2/apps/a/versions/"+core.Timestamp(2).String():
		fmt.Fprintf(w, `{"id":"/a",%s}`, m.racing)
	case r.URL.Path == "/v2/apps" && m.app == "":
		fmt.Fprint(w, `{"apps":[]}`)
	case r.URL.Path == "/v2/apps":
		fmt.Fprintf(w, `{"apps":[{"id":"/a","version":"%s",%s}]}`, m.version, m.app)
	case r.URL.Path == "/v2/pods/::status":
		fmt.Fprint(w, "["+m.pods+"]")
	case r.URL.Path == "/v2/deployments":
		fmt.Fprint(w, "["+m.deployments+"]")
	default:
		fmt.Fprint(w, "[]")
	}
	return w.Result(), nil
}

func newTestReverter(t *testing.T, m http.RoundTripper, before, after string) *reverter {
	t.Helper()
	marathon, err := client.New([]string{"http://marathon"}, client.Options{HTTP: &http.Client{Transport: m}})
	if err != nil {
		t.Fatal(err)
	}
	r := &record{Phase: phaseReverting, Version: core.CompatNewest}
	plan := planForApp(t, r, before, after)
	clear(plan.health) // The app was healthy under Stadion.
	return &reverter{RevertOptions: RevertOptions{Store: store.NewMemory().Open(store.Options{}), Out: io.Discard},
		record: r, marathon: marathon, plan: plan}
}

// runRounds simulates one run of the command. The next run knows only the stored record.
func runRounds(t *testing.T, rv *reverter, rounds int) (waiting []string, failures error) {
	t.Helper()
	c := newConverger(rv)
	var err error
	for range rounds {
		waiting, err = c.runRound(t.Context())
		expectError(t, "runRound", err, "")
	}
	failures = c.reportFailures(t.Context())
	rv.record, err = readRecord(t.Context(), rv.Store)
	expectError(t, "readRecord", err, "")
	return waiting, failures
}

const (
	oldRelease = `"cmd":"v1","instances":1`
	newRelease = `"cmd":"v2","instances":1`
)

func TestRevertComparesThreeStates(t *testing.T) {
	const put = "PUT /v2/apps/a?partialUpdate=false"
	for name, test := range map[string]struct {
		before, after  string
		marathon       fakeMarathon
		write, failure string
	}{
		"untouched": {oldRelease, newRelease, fakeMarathon{app: oldRelease, version: 1}, put + " {v2 1 []}", ""},
		"scaled":    {oldRelease, newRelease, fakeMarathon{app: `"cmd":"v1","instances":4`, version: 3}, put + " {v2 4 []}", ""},
		"scaled in Stadion": {oldRelease, `"cmd":"v1","instances":2`, fakeMarathon{app: oldRelease, version: 1},
			"PUT /v2/apps/a { 2 []}", ""},
		"newer release":       {oldRelease, newRelease, fakeMarathon{app: `"cmd":"v3"`, version: 3}, "", ""},
		"old release patched": {oldRelease, newRelease, fakeMarathon{app: oldRelease + `,"mem":1`, version: 3}, "", "changes of cmd"},
		"deleted in Marathon": {oldRelease, newRelease, fakeMarathon{}, "", ""},
		"deleted in Stadion":  {oldRelease, "", fakeMarathon{app: oldRelease, version: 1}, "DELETE /v2/apps/a { 0 []}", ""},
		"ID used again":       {oldRelease, "", fakeMarathon{app: oldRelease, version: 3}, "", ""},
		"created and deleted": {"", newRelease, fakeMarathon{}, put + " {v2 1 []}", ""},
		"locked by a user": {oldRelease, newRelease,
			fakeMarathon{app: oldRelease, version: 1, deployments: `{"id":"new","affectedApps":["/a"]}`}, "", "not been accepted"},
		"resumed deployment": {oldRelease, newRelease,
			fakeMarathon{app: oldRelease, version: 1, deployments: `{"id":"old","affectedApps":["/a"]}`},
			"DELETE /v2/deployments/old?force=true { 0 []}\n" + put + " {v2 1 []}", ""},
	} {
		rv := newTestReverter(t, &test.marathon, test.before, test.after)
		rv.plan.known.Deployments["old"] = true
		_, failures := runRounds(t, rv, 2)
		expectError(t, name, failures, test.failure)
		_, _ = runRounds(t, rv, 2)
		if got := strings.Join(test.marathon.writes, "\n"); got != test.write {
			t.Errorf("%s: two runs sent %q, want %q", name, got, test.write)
		}
	}
}

func TestRevertKeepsTheRepairOfARejectedDefinition(t *testing.T) {
	m := &fakeMarathon{app: oldRelease, version: 1, status: http.StatusUnprocessableEntity}
	rv := newTestReverter(t, m, oldRelease, newRelease)
	_, failures := runRounds(t, rv, 1)
	expectError(t, "first run", failures, `"cmd":"v2"`)
	*m = fakeMarathon{app: `"cmd":"v1","instances":0`, version: 3}
	waiting, failures := runRounds(t, rv, 2)
	if failures != nil || len(waiting)+len(m.writes) > 0 {
		t.Errorf("the second run sent %q, waits for %q and fails with %v", m.writes, waiting, failures)
	}
}

func runningTask(id string, version core.Timestamp) string {
	return fmt.Sprintf(`{"id":%q,"state":"TASK_RUNNING","version":"%s"}`, id, version)
}

func TestRevertChecksTheInstances(t *testing.T) {
	for name, test := range map[string]struct {
		fields   string
		isDone   bool
		restarts int
	}{
		"current":          {`"tasks":[` + runningTask("t", 3) + `]`, true, 0},
		"old version":      {`"tasks":[` + runningTask("t", 1) + `]`, false, 1},
		"missing":          {`"tasks":[]`, false, 1},
		"no health result": {`"healthChecks":[{}],"tasks":[` + runningTask("t", 3) + `]`, false, 0},
	} {
		m := &fakeMarathon{app: newRelease + "," + test.fields, version: 3}
		waiting, _ := runRounds(t, newTestReverter(t, m, oldRelease, newRelease), stalledRounds+2)
		if (len(waiting) == 0) != test.isDone || len(m.writes) != test.restarts {
			t.Errorf("%s: the revert waits for %q and sent %q", name, waiting, m.writes)
		}
	}
}

func TestRevertScalesDownByTheTerminatedInstance(t *testing.T) {
	const two = `"cmd":"v1","instances":2`
	m := &fakeMarathon{app: two + `,"tasks":[` + runningTask("live", 1) + "," + runningTask("dead", 1) + "]", version: 1}
	rv := newTestReverter(t, m, two, oldRelease)
	rv.plan.terminatedTasks = map[core.TaskID]bool{"dead": true}
	_, _ = runRounds(t, rv, 1)
	if got := strings.Join(m.writes, "\n"); got != "POST /v2/tasks/delete?scale=true { 0 [dead]}" {
		t.Errorf("the revert sent %q", got)
	}
}

func TestSurplusInstanceDoesNotHoldTheRoutes(t *testing.T) {
	for version, want := range map[core.Timestamp]bool{3: true, 1: false} {
		m := &fakeMarathon{app: newRelease + `,"tasks":[` + runningTask("t", 3) + "," + runningTask("u", version) + "]", version: 3}
		rv := newTestReverter(t, m, oldRelease, newRelease)
		var output strings.Builder
		rv.Out = &output
		waiting, _ := runRounds(t, rv, 2)
		if len(waiting) == 0 || strings.Contains(output.String(), "Resume the paused") != want {
			t.Errorf("surplus of version %d: the revert waits for %q and printed %q", version, waiting, output.String())
		}
	}
}

// Marathon's health checks can find the terminated instance before the revert reaches its app.
func TestRevertScalesDownByTheReplacementOfATerminatedInstance(t *testing.T) {
	const two = `"cmd":"v1","instances":2`
	m := &fakeMarathon{app: two + `,"tasks":[` + runningTask("live", 1) + "]", version: 1}
	rv := newTestReverter(t, m, two, oldRelease)
	rv.plan.known.Tasks["live"] = true
	_, _ = runRounds(t, rv, 2)
	m.app = two + `,"tasks":[` + runningTask("live", 1) + "," + runningTask("replacement", 1) + "]"
	_, _ = runRounds(t, rv, 1)
	if got := strings.Join(m.writes, "\n"); got != "POST /v2/tasks/delete?scale=true { 0 [replacement]}" {
		t.Errorf("the revert sent %q", got)
	}
}

func TestRevertReportsAnOverwrittenVersionUnlessItIsItsOwn(t *testing.T) {
	for racing, want := range map[string]string{newRelease: "", `"cmd":"v3"`: "arrived just before"} {
		m := &fakeMarathon{app: oldRelease, version: 1, racing: racing}
		_, failures := runRounds(t, newTestReverter(t, m, oldRelease, newRelease), 1)
		expectError(t, racing, failures, want)
	}
}

// When Marathon scales down, it kills running instances before those that are waiting for an offer.
func TestRevertScalesAPodDownAfterItsReplacementsHaveLaunched(t *testing.T) {
	m := &fakeMarathon{}
	rv := newTestReverter(t, m, "", "")
	definition := fmt.Sprintf(`{"id":"/p","version":"%s","scaling":{"kind":"fixed","instances":3},`+
		`"containers":[{"name":"c","resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"serve"}}}]}`, core.Timestamp(1))
	pod, err := rv.record.parseDefinition(item{kindPod, "/p"}, []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	st := state.New()
	st.PutSpec(pod.Spec.WithVersion(1, core.VersionInfo{}))
	known := baselineOf(&st.View)
	st.PutSpec(pod.Spec.WithInstances(1).WithVersion(2, core.VersionInfo{}))
	rv.plan = planRevert(known, &st.View, rv.record)
	rv.plan.terminatedTasks = map[core.TaskID]bool{"dead": true}
	for _, step := range []struct{ tasks, write string }{
		{"live new dead", "DELETE /v2/pods/p::instances { 0 []}"},
		{"live new", ""},
		{"live new newer", "PUT /v2/pods/p { 0 []}"},
	} {
		var instances []string
		for task := range strings.FieldsSeq(step.tasks) {
			instances = append(instances, fmt.Sprintf(`{"id":%q,"containers":[{"containerId":%[1]q,"status":"TASK_RUNNING"}]}`, task))
		}
		*m = fakeMarathon{pods: `{"id":"/p","spec":` + definition + `,"instances":[` + strings.Join(instances, ",") + `]}`}
		_, _ = runRounds(t, rv, 1)
		if got := strings.Join(m.writes, "\n"); got != step.write {
			t.Fatalf("with the tasks %q, the revert sent %q, want %q", step.tasks, got, step.write)
		}
	}
}

// resumeClock records when the operator is asked to resume the load balancers.
type resumeClock struct{ at time.Time }

func (c *resumeClock) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "Resume the paused") {
		c.at = time.Now()
	}
	return len(line), nil
}

func TestSlowMarathonDoesNotDelayTheRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeMarathon{app: newRelease + `,"tasks":[` + runningTask("t", 3) + "]", version: 3, latency: 20 * time.Second}
		rv := newTestReverter(t, m, oldRelease, newRelease)
		rv.plan.atRisk = []string{"app /a"}
		var clock resumeClock
		rv.Out = &clock
		start := time.Now()
		expectError(t, "converge", newConverger(rv).converge(t.Context(), time.Minute), "")
		if got := clock.at.Sub(start); got != time.Minute-resumeMargin {
			t.Errorf("the notice came after %s, want %s", got, time.Minute-resumeMargin)
		}
	})
}

// Marathon 1.4 keeps listing the task of a lost agent after it has replaced that task, and ignores requests to kill it.
func TestRevertWaitsOnlyForReplacementOfUnreachableTask(t *testing.T) {
	const definition = `"cmd":"a","instances":1`
	lost := fmt.Sprintf(`{"id":"lost","state":"TASK_UNREACHABLE","version":"%s"}`, core.Timestamp(1))
	replacement := fmt.Sprintf(`{"id":"new","state":"TASK_RUNNING","version":"%s"}`, core.Timestamp(1))

	for tasks, wantFinished := range map[string]bool{lost: false, lost + "," + replacement: true} {
		m := &fakeMarathon{app: definition + `,"tasks":[` + tasks + `]`, version: 1}
		rv := newTestReverter(t, m, definition, definition)
		rv.record.Version = core.Compat1_4
		rv.plan.terminatedTasks = map[core.TaskID]bool{"lost": true}

		waiting, err := runRounds(t, rv, 3)
		expectError(t, "revert", err, "")
		if isFinished := len(waiting) == 0; isFinished != wantFinished {
			t.Errorf("with the tasks %s, the revert waits for %q; want finished = %t", tasks, waiting, wantFinished)
		}
	}
}
