package handlers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/client"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/status/agents"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// fakeEngine is a fake engine with agents and hostile tasks, which write markup, stall, and have too many files. Real
// engines are covered in compat-tests.
type fakeEngine struct {
	inspect.Engine
	agents []inspect.Agent
	err    error
	calls  atomic.Int64
}

func (e *fakeEngine) Agents(context.Context) ([]inspect.Agent, error) {
	e.calls.Add(1)
	return e.agents, e.err
}

func (e *fakeEngine) Log(ctx context.Context, t inspect.Task, o inspect.LogOptions, w io.Writer) error {
	if err := e.Download(ctx, t, "", w); o.Follow == nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func (e *fakeEngine) Usage(context.Context, []*core.Instance, func(inspect.UsageReport)) {}

func (e *fakeEngine) Download(_ context.Context, _ inspect.Task, _ string, w io.Writer) error {
	_, err := io.WriteString(w, "<html>")
	return err
}

func (e *fakeEngine) Files(context.Context, inspect.Task, string) ([]core.File, error) {
	return make([]core.File, maxFiles+1), e.err
}

// readOnlyLoop serves a fixed state and rejects every change.
type readOnlyLoop struct{ snap *state.Snapshot }

func (l readOnlyLoop) Snapshot() *state.Snapshot                       { return l.snap }
func (readOnlyLoop) AwaitChange(context.Context, *state.Snapshot) bool { return false }
func (readOnlyLoop) Submit(context.Context, machine.Command) (any, error) {
	return nil, errors.New("a change")
}

func serverWith(st *state.State, e *fakeEngine) *Server {
	return New(Config{Exec: true, MaxConcurrent: 2}, Deps{Loop: readOnlyLoop{st.Snapshot(1, 1, start)},
		Leadership: alwaysLeader{}, Now: core.Timestamp(start).Time,
		Engines: func() map[core.Engine]inspect.Engine { return map[core.Engine]inspect.Engine{core.Mesos: e} }})
}

var otherTask = string(runningInstance(testApp("/other/web", 2), 0).Tasks[0].ID)

// U-20, U-21: sandbox access follows the permissions on the app. Tasks that the user may not view are reported as not
// found.
func TestSandboxPermissions(t *testing.T) {
	withAllCredentials(t, testSandboxPermissions)
}

func testSandboxPermissions(t *testing.T, kind credentials) {
	h := kind.guard(t, serverWith(twoTeams(), &fakeEngine{}))
	for request, want := range map[string]int{
		"viewer logs": 200, "viewer files": 403, "viewer files/a": 403, "viewer exec": 403, "operator exec": 403,
		"viewer files/stdout": 200, "viewer files/stderr.1": 200, "viewer files/a/stdout": 403, "viewer files/stdout.conf": 403,
		"operator files/a": 403, "rival files": 200, "rival files/a": 200,
		"owner logs": 404, "owner files": 404, "owner files/a": 404, "owner exec": 404, "admin exec": 400,
		"viewer logs?tail=-1": 400, "viewer logs?stream=../x": 400, "viewer logs?container=x": 404,
	} {
		user, what, _ := strings.Cut(request, " ")
		if got := requestAs(h, user, "GET", "/v2/tasks/"+otherTask+"/"+what, ""); got.Code != want {
			t.Errorf("%s: %d %.200s, want %d", request, got.Code, got.Body, want)
		}
	}
}

func TestSandboxIsHarmless(t *testing.T) {
	h := serverWith(twoTeams(), &fakeEngine{}).Handler()
	for what, want := range map[string]string{"logs": "text/plain; charset=utf-8 ",
		"files/a%22%0D.html": "application/octet-stream attachment; filename*=utf-8''a%22%0D.html"} {
		got := requestAs(h, "", "GET", "/v2/tasks/"+otherTask+"/"+what, "").Header()
		if got.Get("Content-Type")+" "+got.Get("Content-Disposition") != want ||
			got.Get("X-Content-Type-Options") != "nosniff" ||
			!strings.Contains(got.Get("Content-Security-Policy"), "sandbox") {
			t.Errorf("%s: headers = %v, want safe content headers, including nosniff and a sandbox policy", what, got)
		}
	}
	dir := decodeResponse[types.Directory](t, h, "", "GET", "/v2/tasks/"+otherTask+"/files")
	if len(dir.Files) != maxFiles || dir.Total != maxFiles+1 {
		t.Errorf("%d of %d files", len(dir.Files), dir.Total)
	}
}

func decodeResponse[T any](t *testing.T, h http.Handler, user, method, path string) (answer T) {
	t.Helper()
	got := requestAs(h, user, method, path, "")
	if err := json.Unmarshal(got.Body.Bytes(), &answer); err != nil || got.Code != http.StatusOK {
		t.Fatalf("%s %s: response = %d %.300s, %v; want 200 with JSON", method, path, got.Code, got.Body, err)
	}
	checkOpenAPI(t, method, path, "", reply{got.Result(), got.Body.String()})
	return answer
}

// Log streams have their own limit, do not block other requests, and report why they are closed.
func TestTaskStreamsAreBounded(t *testing.T) {
	s := serverWith(twoTeams(), &fakeEngine{})
	web := httptest.NewServer(s.Handler())
	defer web.Close()
	defer s.Close()
	c, _ := client.New([]string{web.URL}, client.Options{})
	var logs []io.ReadCloser
	for n := range limits.MaxTaskStreams + 1 {
		log, err := c.Logs(t.Context(), client.TaskRef{ID: otherTask}, client.LogOptions{Follow: true})
		if (err != nil) != (n == limits.MaxTaskStreams) {
			t.Fatalf("log %d: %v", n, err)
		}
		logs = append(logs, log)
	}
	if err := c.Get(t.Context(), "/v2/apps", nil); err != nil {
		t.Error(err)
	}
	s.CloseStreams("the rights have changed")
	for _, log := range logs[:limits.MaxTaskStreams] {
		if text, err := io.ReadAll(log); string(text) != "<html>" || !strings.Contains(fmt.Sprint(err), "rights") {
			t.Fatalf("log = %q, %v; want \"<html>\" and a permission error", text, err)
		}
	}
	if _, err := c.Files(t.Context(), client.TaskRef{ID: otherTask}, ""); err != nil {
		t.Error(err)
	}
}

func TestOneUserCannotTakeAllTaskStreams(t *testing.T) {
	var set limits.StreamSet
	openUntilRejected := func(user string) (opened int) {
		actor := testRules(t).ActorFor(user)
		for ; ; opened++ {
			if _, _, err := set.Register(t.Context(), actor); err != nil {
				return opened
			}
		}
	}
	got := []int{openUntilRejected("owner"), openUntilRejected("viewer"), openUntilRejected("operator")}
	if want := []int{384, 16, 112}; !slices.Equal(got, want) {
		t.Errorf("owner, viewer and operator opened %v streams, want %v", got, want)
	}
}

// agentsWithApps returns a state and engine with agents named node-0, node-1 and so on. Each runs instances of the
// given number of apps in /other. Agents with higher numbers have more free memory.
func agentsWithApps(agents, apps int) (*state.State, *fakeEngine) {
	st, e := state.New(), &fakeEngine{}
	for n := range agents {
		info := &core.AgentInfo{ID: fmt.Sprint("S", n), Host: fmt.Sprint("node-", n),
			Attributes: []core.Attribute{{Name: "rack", Value: fmt.Sprint(n % 2)}}}
		e.agents = append(e.agents, inspect.Agent{AgentInfo: info, Used: core.Resources{CPUs: 4, Mem: 1024},
			Total: core.Resources{CPUs: 8, Mem: float64(n+8) * 1024}})
		for k := range apps {
			app := testApp(core.PathID(fmt.Sprint("/other/a", n/10*apps+k)), 10)
			st.PutSpec(app)
			i := runningInstance(app, n%10)
			i.Agent = info
			st.PutInstance(i)
		}
	}
	return st, e
}

// U-25, U-56: the agent list merges data from the engine and the state.
func TestAgents(t *testing.T) {
	st, e := agentsWithApps(6, 20)
	st.PutDrain(&core.Drain{AgentID: "S3", Host: "node-3", Since: start})
	e.agents[4].Closed, e.agents = true, e.agents[:5]
	s := serverWith(st, e)
	h := guardedServer(t, s)
	for query, want := range map[string]string{
		"limit=4":                         "6: node-3 Draining node-4 Draining node-5 Unreachable node-0 Ready",
		"offset=5":                        "6: node-2 Ready",
		"q=is:ready+rack:0+NODE&offset=1": "2: node-2 Ready",
		"q=engine:kubernetes":             "0:",
	} {
		list := decodeResponse[types.AgentList](t, h, "viewer", "GET", "/v2/agents?"+query)
		got := fmt.Sprint(list.Matches, ":")
		for _, a := range list.Agents {
			if got += " " + a.Host + " " + a.State; a.Instances != 20 || len(a.Apps) != agents.AppsPerListedAgent {
				t.Errorf("agent = %+v, want 20 instances and appsPerListedAgent apps", a)
			}
		}
		room := strings.Join(strings.Fields(list.Room), " ")
		if got != want || list.Free.CPUs != 12 || room != "The largest instance that fits has 4 CPUs and 9 GiB (node-2)." {
			t.Errorf("query %s: agents = %s, capacity = %+v, largest fit = %s; want 12 free CPUs and 4 CPUs, 9 "+
				"GiB on node-2", query, got, list.Capacity, room)
		}
	}
	if a := decodeResponse[types.Agent](t, h, "owner", "GET", "/v2/agents/node-1"); a.ID != "S1" || len(a.Apps) > 0 {
		t.Errorf("for who may not see its apps: %+v", a)
	}
	tried := decodeResponse[types.DrainResult](t, h, "admin", "POST", "/v2/agents/S1/drain?dryRun=true")
	if tried.Agent.Drain.Moving != 20 ||
		!strings.Contains(tried.Sentence, "20 instances must move, following the upgrade strategy. It is not known whether") {
		t.Errorf("a dry run: %+v", tried)
	}
	if n := e.calls.Load(); n != 1 {
		t.Errorf("the engine was queried %d times in quick succession, want 1", n)
	}
	e.err, s.now = errors.New("away"), core.Timestamp(start).Add(time.Hour).Time
	if list := decodeResponse[types.AgentList](t, h, "viewer", "GET", "/v2/agents"); len(list.Problems) != 1 ||
		list.States[types.AgentUnreachable] != 6 {
		t.Errorf("without the engine: %v, %v", list.Problems, list.States)
	}
}

// An agent is not drained while a task that will not be replaced is still running or terminating on it.
func TestDrainWaitsForTasksToFinish(t *testing.T) {
	run := core.JobsRoot + "/backup/20261226083000Abcde"
	for name, c := range map[string]struct {
		edit func(*core.Instance)
		want string // state, moving, finishing, staying
	}{
		"run of a job": {func(i *core.Instance) { i.Spec = run }, "Draining 1 1 0"},
		"task of a deleted app": {func(i *core.Instance) {
			i.Spec, i.Goal = "/old", core.GoalDecommissioned
		}, "Draining 1 1 0"},
		"resident being stopped": {func(i *core.Instance) {
			i.Reservation, i.Goal = &core.Reservation{}, core.GoalStopped
		}, "Draining 1 1 0"},
		"running resident": {func(i *core.Instance) { i.Reservation = &core.Reservation{} }, "Draining 0 0 1"},
	} {
		st, e := agentsWithApps(1, 0)
		app := testApp("/other/a", 1)
		st.PutSpec(app)
		i := runningInstance(app, 0)
		i.Agent = e.agents[0].AgentInfo
		c.edit(i)
		st.PutInstance(i)
		st.PutDrain(&core.Drain{AgentID: "S0", Host: "node-0", Since: start})
		a := decodeResponse[types.Agent](t, guardedServer(t, serverWith(st, e)), "admin", "GET", "/v2/agents/node-0")
		if got := fmt.Sprint(a.State, " ", a.Drain.Moving, a.Drain.Finishing, a.Drain.Staying); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestDrainWaitsForUnknownTasks(t *testing.T) {
	st, e := agentsWithApps(1, 0)
	st.PutUnknownTask(core.UnknownTask{ID: "web.1", AgentID: "S0"})
	st.PutDrain(&core.Drain{AgentID: "S0", Host: "node-0", Since: start})
	a := decodeResponse[types.Agent](t, guardedServer(t, serverWith(st, e)), "admin", "GET", "/v2/agents/node-0")
	if a.State != types.AgentDraining {
		t.Errorf("state = %s, want %s", a.State, types.AgentDraining)
	}
}
