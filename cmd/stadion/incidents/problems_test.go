package incidents

// This file checks that every kind of problem reaches every view. The facts are put into the state directly, because the table of
// incidents already tests how they are found.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stadion/cmd/stadion/cli"
	"stadion/core"
	"stadion/core/dial/memnet"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/events"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/types"
	"stadion/offers"
)

const (
	troubledApp core.PathID = "/shop/web"
	troubledJob core.JobKey = "metronome/shop.report"
	// unrelatedUser may view only the group of another team.
	unrelatedUser = "rival"
)

// problemScenario gives one subject a problem.
type problemScenario struct {
	name    string
	kind    types.ProblemKind
	subject core.PathID
	texts   []string // regular expressions for the parts of the message that every view must show
	cause   func(*estate)
}

// literal returns the value of problemScenario.texts for a single string.
func literal(text string) []string { return []string{regexp.QuoteMeta(text)} }

func problemScenarios() []problemScenario {
	job := troubledJob.ID()
	// An app's page shows the outcome as a badge beside the version, and the cause as a sentence of its own.
	outcomeAndCause := []string{`\bv1 (was halted|Halted)\b`, `\b[Ii]t timed out\b`}
	scenarios := []problemScenario{
		{"no gateway reports", types.ProblemKind(core.AlertGatewayStale), core.Root, literal("edge:80"), func(e *estate) {
			e.isSilent = true
		}},
		{"token", types.ProblemKind(core.AlertTokenExpiring), core.Root, literal("The API token deployer"), func(e *estate) {
			token := state.Token{ID: "t", Name: "deployer", Owner: "ci", LastUsedDay: e.now(), ExpiresAt: e.now().Add(time.Hour)}
			if err := (state.AddToken{Token: token}).Apply(e.state); err != nil {
				e.t.Fatal(err)
			}
		}},
		{"port of a gateway", types.ProblemKind(types.AlertGatewayProblem), core.Root, literal("Cannot open the port."), func(e *estate) {
			e.reported = []types.GatewayProblem{{Message: "Cannot open the port."}}
		}},

		{"lost instance", types.ProblemInstances, troubledApp, literal("offer"), (*estate).loseInstance},
		{"stuck deployment", types.ProblemInstances, troubledApp, literal("offer"), (*estate).blockDeployment},
		{"crashes", types.ProblemInstances, troubledApp, literal("code 7"), (*estate).addCrashes},
		{"halted release", types.ProblemInstances, troubledApp, outcomeAndCause, func(e *estate) {
			halt := &core.Halt{At: e.now(), By: core.Author{Client: core.ClientServer}, Reason: "it timed out"}
			halt.Spec, halt.Candidate = troubledApp, e.version
			e.state.PutStable(troubledApp, core.StableVersions{Stable: e.version - 1, Halt: halt})
		}},
		{"certificate", types.ProblemGatewayOutage, troubledApp, literal("Browsers reject it."), func(e *estate) {
			e.reported = []types.GatewayProblem{{App: troubledApp, Message: "Browsers reject it.", IsOutage: true}}
		}},
		{"errors", types.ProblemRequests, troubledApp, literal("v1 failed 2,"), func(e *estate) {
			e.failedPercent = 100
			e.runFor(90 * time.Second) // An alert needs four minutes of errors.
		}},
		{"errors for a day", types.ProblemRequests, troubledApp, literal("failed 30% of its latest requests"), func(e *estate) {
			e.failedPercent = 30
			e.runFor(33 * time.Hour)
			if conditions := e.conditions(); len(conditions) > 0 {
				e.t.Errorf("the alert conditions are %v, want none for usual errors", conditions)
			}
		}},
		{"silent gateway", types.ProblemUnobserved, troubledApp, literal("cannot be observed"), func(e *estate) { e.isSilent = true }},
		{"missing secret", types.ProblemSecret, troubledApp, literal("it does not exist in Vault"), func(e *estate) {
			e.editApp(func(app *core.App) { app.Secrets = map[string]core.Secret{"db": {Source: "vault:shop/db"}} })
			e.state.SetSecretStatus("vault:shop/db", state.SecretStatus{Error: "it does not exist in Vault", IsMissing: true})
		}},
		{"unknown group", types.ProblemUnserved, troubledApp, literal("gateway serves the group"), func(e *estate) {
			e.editApp(func(app *core.App) { app.Labels["HAPROXY_GROUP"] = "extrenal" })
		}},
		{"taken host", types.ProblemUnserved, troubledApp, literal("shop.example to /shop/copy"), func(e *estate) {
			e.addApp("/shop/copy")
		}},
		{"uncovered host", types.ProblemUnserved, troubledApp, literal("no certificate for the host shop.example"), func(e *estate) {
			e.reported = []types.GatewayProblem{{App: troubledApp, Message: "Uncovered.", UncoveredHost: "shop.example"}}
		}},
		{"orphan", types.ProblemVolume, troubledApp, literal("orphaned"), (*estate).orphanVolume},
		{"rollback", types.ProblemRolledBack, troubledApp, literal("rolled back a deployment"), func(e *estate) {
			e.state.AddEndedDeployment(&core.EndedDeployment{
				Number: 1, ID: "d", Version: e.version, StartedAt: e.now(), EndedAt: e.now(), Result: core.ResultRolledBack,
				Reason: "it timed out", Specs: []core.SpecChange{{ID: troubledApp, From: e.version, To: e.version + 1}},
				Failure: &core.ReleaseFailure{Spec: troubledApp, RestoredAt: e.now()},
			})
		}},

		{"failed run", types.ProblemJobFailed, job, literal("disk is full"), func(e *estate) {
			e.state.PutRun(&core.Run{ID: "r", Job: troubledJob, Version: e.version, CreatedAt: e.now(), EndedAt: e.now(),
				Result: core.StateFailed, Message: "the disk is full"})
		}},
		{"skipped run", types.ProblemJobMissed, job, literal("there was no leader"), func(e *estate) {
			skip := &core.Skip{Reason: core.SkipNoLeader, First: e.now(), Last: e.now(), Count: 1}
			e.state.PutJobState(troubledJob, core.JobState{HandledUntil: e.now(), LastSkip: skip})
		}},
		{"waiting run", types.ProblemJobWaiting, job, literal("Run r7"), func(e *estate) {
			e.state.PutRun(&core.Run{ID: "r7", Job: troubledJob, Version: e.version, CreatedAt: e.now()})
		}},
	}

	// The check of the installation can report any problem that is meant for operators.
	for _, info := range types.ProblemKinds {
		if text := "Repair " + string(info.Kind) + "."; info.IsForOperators {
			scenarios = append(scenarios, problemScenario{"installation", info.Kind, core.Root, literal(text), func(e *estate) {
				e.installation.AddProblems(info.Alerts[0], text)
			}})
		}
	}
	return scenarios
}

func TestEveryProblemInEveryView(t *testing.T) {
	for _, info := range types.ProblemKinds {
		t.Run(string(info.Kind), func(t *testing.T) {
			scenarios := slices.DeleteFunc(problemScenarios(), func(s problemScenario) bool { return s.kind != info.Kind })
			if len(scenarios) == 0 {
				t.Fatal("the kind has no scenario")
			}

			var raised []core.AlertName
			for _, s := range scenarios {
				t.Run(s.name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { raised = append(raised, s.play(t)...) })
				})
			}
			for _, alert := range info.Alerts {
				if !slices.Contains(raised, alert) {
					t.Errorf("no scenario has raised the alert %s, only %v", alert, raised)
				}
			}
		})
	}
}

// play checks all views before, during and after the problem. It returns the names of the alert conditions during the problem.
func (s problemScenario) play(t *testing.T) (raised []core.AlertName) {
	e := newEstate(t)
	e.requireHealthy(s)

	s.cause(e)
	e.runFor(3 * time.Minute)
	for name, view := range s.views(e) {
		for _, text := range s.texts {
			if find(view, text) == "" {
				t.Errorf("%s lacks %q:\n%s", name, text, view)
			}
		}
	}

	if _, code := e.run("cluster"); s.subject == core.Root && code == 0 {
		t.Error("stadion cluster succeeds")
	}
	if s.subject == troubledApp {
		var list types.StatusList
		e.decode("/v2/status/apps?q=is:problem", &list)
		isOfKind := func(p types.Problem) bool { return p.Kind == s.kind && p.Message != "" }
		if list.WithProblems != len(list.Rows) || len(list.Rows) == 0 || !slices.ContainsFunc(list.Rows[0].Problems, isOfKind) {
			t.Errorf("the list of problems is %+v", list)
		}
		if page := e.get("", "/ui/cluster"); strings.Contains(page, "all apps are healthy") {
			t.Error("the cluster's page says that all apps are healthy")
		}
	}
	if gauge := s.kind.Info().Gauge; gauge != "" && e.gauge(gauge) == 0 {
		t.Errorf("the gauge %s is 0", gauge)
	}

	s.requireHiddenFromOtherTeam(e)

	raised = e.conditions()
	e.repair()
	e.runFor(6 * time.Minute)
	e.requireHealthy(s)
	return raised
}

// requireHiddenFromOtherTeam checks that another team learns nothing about the problem, and is not told that there is none.
func (s problemScenario) requireHiddenFromOtherTeam(e *estate) {
	for _, path := range []string{"/ui/apps", "/ui/cluster", "/v2/status?embed=details&embed=installation", "/v2/jobs?q=is:problem",
		"/v2/status/apps?q=is:problem", "/v2/alerts/conditions"} {
		if body := e.get(unrelatedUser, path); find(body, strings.Join(s.texts, "|")) != "" || strings.Contains(body, "/shop") {
			e.t.Errorf("another team sees the problem at %s:\n%s", path, body)
		}
	}

	page := plainText(e.get(unrelatedUser, "/ui/cluster"))
	if !strings.Contains(page, "All apps that you may view are healthy.") || find(page, `cluster is healthy|[Aa]ll apps are`) != "" {
		e.t.Errorf("the cluster's page does not limit its claim to the apps of another team:\n%s", page)
	}
}

// views returns the visible text of each view that must show the problem.
func (s problemScenario) views(e *estate) map[string]string {
	output := func(args ...string) string {
		text, _ := e.run(args...)
		return strings.Join(strings.Fields(text), " ")
	}
	page := func(path string) string { return plainText(e.get("", path)) }

	views := map[string]string{"why": output("why")}
	if s.subject == core.Root {
		views["cluster"], views["the cluster's page"] = output("cluster"), page("/ui/cluster")
		return views
	}

	views["list"], views["the overview"] = output("list"), page("/ui/apps")
	views["why ID"] = output("why", string(s.subject))
	if s.subject == troubledApp {
		views["the app's page"] = page("/ui/apps" + string(troubledApp))
	} else {
		views["the job's page"] = page("/ui/jobs/" + string(troubledJob))
	}
	return views
}

func TestOrphanOfDeletedAppIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEstate(t)
		e.orphanVolume()
		e.state.RemoveSpec(troubledApp)
		e.runFor(time.Minute)

		const want = "/shop/web has been deleted. 1 persistent volume is orphaned."
		why, _ := e.run("why")
		for _, text := range []string{why, plainText(e.get("", "/ui/cluster"))} {
			if !strings.Contains(text, want) {
				t.Errorf("a view lacks %q:\n%s", want, text)
			}
		}
		if body := e.get(unrelatedUser, "/v2/status?embed=details"); strings.Contains(body, "/shop") {
			t.Errorf("another team sees the problem:\n%s", body)
		}
	})
}

func TestEveryKindOfProblemIsDocumented(t *testing.T) {
	var manual []byte
	for _, name := range []string{"troubleshooting.md", "reference-reasons.md"} {
		page, err := os.ReadFile("../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		manual = append(manual, page...)
	}

	headings := strings.ToLower(strings.ReplaceAll(string(manual), " ", "-"))
	for _, info := range types.ProblemKinds {
		if !strings.Contains(headings, "#-"+info.Anchor+"\n") {
			t.Errorf("the manual has no section %s for the kind %s", info.Anchor, info.Kind)
		}
	}
}

func TestEveryAlertReportsAKindOfProblem(t *testing.T) {
	// ClusterOutage repeats problems of other kinds, and the autoscaler reports its own alert.
	known := []core.AlertName{core.AlertClusterOutage, core.AlertAutoscalerBlocked}
	for _, info := range types.ProblemKinds {
		known = append(known, info.Alerts...)
	}

	for _, file := range []string{"../../../core/alert.go", "../../../marathonapi/types/installation.go"} {
		source, err := os.ReadFile(file)
		declarations := regexp.MustCompile(`AlertName = "(\w+)"`).FindAllSubmatch(source, -1)
		if err != nil || len(declarations) == 0 {
			t.Fatalf("%s declares no alerts: %v", file, err)
		}

		for _, d := range declarations {
			if !slices.Contains(known, core.AlertName(d[1])) {
				t.Errorf("the alert %s belongs to no kind of problem", d[1])
			}
		}
	}
}

// estate is a server with a fixed state, which has one app, one job and one gateway. It needs a synctest bubble.
type estate struct {
	t       *testing.T
	host    string
	api     *handlers.Server
	rules   *auth.Rules
	version core.Timestamp // of the definitions

	// A change of these fields takes effect in runFor.
	state         *state.State
	installation  types.Installation
	reported      []types.GatewayProblem
	isSilent      bool
	failedPercent uint64 // of the requests; must be even

	snapshot atomic.Pointer[state.Snapshot]
	checked  atomic.Pointer[types.Installation]
}

func newEstate(t *testing.T) *estate {
	listener := memnet.Listen(t)
	e := &estate{t: t, host: listener.Addr().String()}
	e.version = e.now().Add(-24 * time.Hour)

	file := filepath.Join(t.TempDir(), "rules")
	err := os.WriteFile(file, []byte(unrelatedUser+" view /other\n"), 0o600)
	if err == nil {
		e.rules, err = auth.ReadRules(file)
	}
	if err != nil {
		t.Fatal(err)
	}

	e.repair()
	e.publish()
	cfg := handlers.Config{HostPort: "leader:8080", Version: "1.11.24", NoCompression: true, Offers: machine.DefaultConfig().Offers}
	cfg.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderVault}, AllowsProcessArguments: true}
	e.api = handlers.New(cfg, handlers.Deps{
		Loop: e, Leadership: e,
		Installation:     func(context.Context) types.Installation { return *e.checked.Load() },
		LastInstallation: func() types.Installation { return *e.checked.Load() },
	})

	server := &http.Server{Handler: e.api.Handler()}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		e.api.Close()
	})

	e.runFor(3 * time.Minute)
	return e
}

func (*estate) now() core.Timestamp { return core.NewTimestamp(time.Now()) }

func (e *estate) Snapshot() *state.Snapshot                          { return e.snapshot.Load() }
func (*estate) AwaitChange(context.Context, *state.Snapshot) bool    { return false }
func (*estate) Submit(context.Context, machine.Command) (any, error) { return nil, nil }
func (*estate) Leader() (string, bool)                               { return "leader:8080", true }
func (*estate) Leading() bool                                        { return true }
func (*estate) Changed() <-chan struct{}                             { return nil }
func (*estate) Abdicate(context.Context, handlers.Abdication) error  { return errors.ErrUnsupported }

// repair removes all problems.
func (e *estate) repair() {
	e.installation, e.reported, e.isSilent, e.failedPercent = types.Installation{}, nil, false, 0

	e.state = state.New()
	e.state.SetConnection(core.Mesos, true, "http://master:5050", "")
	e.state.PutGateway(&core.Gateway{ID: "edge:80"})
	e.state.PutGroup(&core.Group{ID: "/shop", Version: e.version})
	e.addApp(troubledApp)

	yearly := &core.Schedule{Timing: core.Timing{Cron: "0 3 1 6 *", Zone: "UTC"}}
	if err := yearly.Compile(); err != nil {
		e.t.Fatal(err)
	}
	e.state.PutJob(&core.Job{
		Key: troubledJob, Created: e.version, Version: e.version, Definition: json.RawMessage(`{"id": "shop.report", "run": {}}`),
		Task: &core.JobTask{}, Schedule: yearly,
	})
	e.state.PutJobState(troubledJob, core.JobState{HandledUntil: e.version})
}

// addApp adds an app with one running instance and the host shop.example.
func (e *estate) addApp(id core.PathID) {
	e.state.PutSpec(&core.App{
		ID: id, Cmd: new("serve"), CPUs: 1, Mem: 128, Instances: 1, Role: "*", Version: e.version,
		VersionInfo: &core.VersionInfo{Number: 1, LastConfigChangeAt: e.version, LastScalingAt: e.version},
		Networks:    []core.Network{{Mode: core.NetworkHost}}, PortDefinitions: []core.PortDefinition{{Protocol: "tcp"}},
		Labels: map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"},
	})
	e.state.PutStable(id, core.StableVersions{Stable: e.version})
	e.state.PutInstance(e.instanceOf(id, 1))
}

func (e *estate) instanceOf(app core.PathID, n int) *core.Instance {
	id := core.NewInstanceID(app, fmt.Sprintf("0ab6b7c1-9a3b-11ea-8d8e-%012d", n))
	return &core.Instance{
		ID: id, Spec: app, Version: e.version, Role: "*", Condition: core.Running, Goal: core.GoalRunning, Incarnation: 1,
		Since: e.version, ActiveSince: e.version, Agent: &core.AgentInfo{Host: "10.0.0.1", ID: "agent1"},
		Tasks: []core.Task{{ID: id.TaskID(core.AppContainer, 1), Container: core.AppContainer, Condition: core.Running,
			StagedAt: e.version, StartedAt: e.version, HostPorts: []int{31000 + n}}},
	}
}

func (e *estate) editApp(edit func(*core.App)) {
	spec, _ := e.state.Spec(troubledApp)
	app := *spec.(*core.App)
	app.Labels = map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"}
	edit(&app)
	e.state.PutSpec(&app)
}

// loseInstance makes the only instance wait for an agent.
func (e *estate) loseInstance() {
	i := e.instanceOf(troubledApp, 1)
	i.Condition, i.Agent, i.Tasks, i.QueuedAt = core.Scheduled, nil, nil, e.now()
	e.state.PutInstance(i)
}

func (e *estate) blockDeployment() {
	e.loseInstance()
	e.state.PutDeployment(&core.Deployment{ID: "d", Version: e.version, CurrentStep: 1,
		Specs: []core.SpecChange{{ID: troubledApp, To: e.version}},
		Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionScale, Spec: troubledApp, Version: e.version}}}}})
}

func (e *estate) addCrashes() {
	i := e.instanceOf(troubledApp, 1)
	for n := 1; n <= 6; n++ {
		at := e.now().Add(time.Duration(n-6) * 10 * time.Second)
		e.state.AddEndedInstance(&core.EndedInstance{
			Number: n, ID: i.ID, Tasks: []core.TaskID{i.ID.TaskID(core.AppContainer, n+1)},
			Spec: troubledApp, Version: e.version, ConfigVersion: e.version, Condition: core.Failed,
			Host: i.Agent.Host, StagedAt: at - 5000, StartedAt: at - 5000, EndedAt: at, Failures: n,
			Message: "Command exited with status 7",
		})
	}
}

func (e *estate) orphanVolume() {
	i := e.instanceOf(troubledApp, 2)
	i.Goal, i.Condition, i.Tasks = core.GoalStopped, core.Killed, nil
	i.Reservation = &core.Reservation{ID: "r", OrphanedAt: e.now(), Volumes: []core.Volume{{ID: "shop_web#data#1", ContainerPath: "data"}}}
	e.state.PutInstance(i)
	e.state.SetGauges(state.Gauges{OrphanedVolumes: 1})
}

func (e *estate) publish() {
	e.state.SetRoot(&core.RootVersion{Version: e.now()})
	e.snapshot.Store(e.state.Snapshot(uint64(e.now()), 1, e.now()))
	e.checked.Store(new(e.installation))
}

// runFor publishes the changes, and lets the gateway report for some time.
func (e *estate) runFor(d time.Duration) {
	e.publish()
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(5 * time.Second)
		if !e.isSilent {
			e.report()
		}
	}
}

func (e *estate) report() {
	requests := core.Requests{Sent: 50, Responses: core.Responses{Succeeded: 50 - e.failedPercent/2, Failed: e.failedPercent / 2}}

	snap := e.Snapshot()
	stop := snap.Gauges().LastStop
	body, _ := json.Marshal(types.GatewayReport{
		ID: "edge:80", Version: "1", StartedAt: e.version, SampledAt: e.now(), Applied: events.ID(snap.Term, stop.Batch, stop.Index),
		Services: &types.GatewayServices{Groups: []string{"external"}, HTTPPort: 80, HTTPSPort: 443}, Problems: e.reported,
		Traffic: map[core.PathID][]types.VersionTraffic{troubledApp: {{Version: e.version, Requests: requests, RequestsPerSecond: 10}}},
	})

	request := httptest.NewRequest(http.MethodPost, types.GatewaysPath, strings.NewReader(string(body)))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	if e.api.Handler().ServeHTTP(response, request); response.Code != http.StatusOK {
		e.t.Fatalf("the leader has rejected a report: %s", response.Body)
	}
}

// get returns the body of a response. An empty user has all permissions.
func (e *estate) get(user, path string) string {
	request := httptest.NewRequest(http.MethodGet, path, nil)
	if user != "" {
		request = request.WithContext(auth.NewContext(request.Context(), e.rules.ActorFor(user), &auth.AuditRecord{}))
	}

	response := httptest.NewRecorder()
	if e.api.Handler().ServeHTTP(response, request); response.Code != http.StatusOK {
		e.t.Fatalf("GET %s = %d %s", path, response.Code, response.Body)
	}
	return response.Body.String()
}

func (e *estate) decode(path string, into any) {
	if err := json.Unmarshal([]byte(e.get("", path)), into); err != nil {
		e.t.Fatal(err)
	}
}

func (e *estate) run(args ...string) (output string, code int) {
	cliMu.Lock()
	root := cli.Root()
	cliMu.Unlock()

	var out strings.Builder
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(cli.Args(append(args, "--server", "https://"+e.host)))
	if failure, hasFailed := errors.AsType[*cli.Error](root.ExecuteContext(e.t.Context())); hasFailed {
		failure.Print(&out)
		code = failure.Code
	}
	return out.String(), code
}

func (e *estate) conditions() (names []core.AlertName) {
	var list types.AlertConditions
	e.decode("/v2/alerts/conditions", &list)
	for _, c := range list.Conditions {
		names = append(names, c.Name)
	}
	return names
}

func (e *estate) gauge(name string) float64 {
	var metrics struct {
		Gauges map[string]struct{ Value float64 }
	}
	e.decode("/metrics", &metrics)

	for key, gauge := range metrics.Gauges {
		if strings.HasSuffix(key, name) {
			return gauge.Value
		}
	}
	e.t.Fatalf("there is no gauge %s", name)
	return 0
}

// requireHealthy checks that no view reports a problem.
func (e *estate) requireHealthy(s problemScenario) {
	e.t.Helper()
	if why, _ := e.run("why"); strings.Count(strings.TrimSpace(why), "\n") > 0 {
		e.t.Errorf("stadion why lists problems:\n%s", why)
	}
	if output, code := e.run("cluster"); code != 0 || strings.Contains(output, "attention") {
		e.t.Errorf("stadion cluster exits with %d:\n%s", code, output)
	}

	pages := plainText(e.get("", "/ui/apps") + e.get("", "/ui/cluster"))
	if !strings.Contains(pages, "No app needs attention") || !strings.Contains(pages, "The cluster and all apps are healthy.") {
		e.t.Errorf("the web UI reports a problem:\n%s", pages)
	}

	if conditions := e.conditions(); len(conditions) > 0 {
		e.t.Errorf("the alert conditions are %v", conditions)
	}
	if gauge := s.kind.Info().Gauge; gauge != "" && e.gauge(gauge) != 0 {
		e.t.Errorf("the gauge %s is not 0", gauge)
	}
}
