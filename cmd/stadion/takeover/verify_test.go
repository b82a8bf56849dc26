package takeover

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	mesospb "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/agent"
	"github.com/mesos/mesos-go/api/v1/lib/master"

	"stadion/leader/secrets"
	"stadion/offers"
	"stadion/offers/mesos"
)

// estate holds the responses of a Marathon, of its Mesos master and of an agent.
type estate struct {
	Answers map[string]json.RawMessage
	Mesos   struct {
		Tasks     []mesospb.Task
		Executors []mesospb.ExecutorInfo
	}
}

func (e *estate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, isKnown := e.Answers[r.URL.Path]
	request, _ := io.ReadAll(r.Body)
	var call master.Call
	switch {
	case r.URL.Path == "/slaves":
		body = fmt.Appendf(nil, `{"slaves":[{"id":%q,"pid":"slave(1)@%s"}]}`, r.URL.Query().Get("slave_id"), r.Host)
	case r.URL.Path == "/api/v1" && call.Unmarshal(request) == nil && call.Type == master.Call_GET_TASKS:
		body, _ = (&master.Response{GetTasks: &master.Response_GetTasks{Tasks: e.Mesos.Tasks}}).Marshal()
	case r.URL.Path == "/api/v1" && agent.Call_Type(call.Type) == agent.Call_GET_EXECUTORS:
		list := &agent.Response_GetExecutors{}
		for _, info := range e.Mesos.Executors {
			list.Executors = append(list.Executors, agent.Response_GetExecutors_Executor{ExecutorInfo: info})
		}
		body, _ = (&agent.Response{GetExecutors: list}).Marshal()
	case r.URL.Path == "/api/v1":
	case !isKnown:
		w.WriteHeader(http.StatusNotFound)
	}
	_, _ = w.Write(body)
}

// rehearse returns the sorted names of the open findings, and the report.
func (e *estate) rehearse(t *testing.T, o Options) (names []string, report string) {
	t.Helper()
	server := httptest.NewServer(e)
	defer server.Close()
	r, err := Rehearse(t.Context(), Source{URL: server.URL, ZooKeeper: "none"}, mesos.Config{Master: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	r.Verify(t.Context(), o)
	open, _ := r.snapshot.findings(&r.verdict, o.Accepted)
	for _, f := range open {
		names = append(names, f.Name)
	}
	slices.Sort(names)
	var out strings.Builder
	r.PrintSummary(&out)
	r.PrintProblems(&out)
	out.WriteString(r.Conclusion())
	return slices.Compact(names), out.String()
}

func (e *estate) replace(path, old, replacement string) {
	e.Answers[path] = []byte(strings.ReplaceAll(string(e.Answers[path]), old, replacement))
}

// The recordings have the master's view of the tasks. Their health checks are not run, because the tasks are gone.
func TestRecordedLaunchesCauseNoFalseAlarm(t *testing.T) {
	for _, version := range []string{"1.4", "1.5", "1.6", "1.8", "1.11"} {
		for _, name := range []string{version + "-images", version + "-processes"} {
			e := readRecording(t, name)
			e.replace("/v2/tasks", "TASK_RUNNING", "TASK_STARTING")
			names, report := e.rehearse(t, Options{Accepted: []string{"secret"},
				Launch: LaunchSettings{User: "root", Offers: offers.Config{BridgeName: "mesos-bridge"}}})
			if len(names) > 0 || !strings.Contains(report, "does not show the executor") || !strings.Contains(report, "of pods") {
				t.Errorf("%s: got the findings %q:\n%s", name, names, report)
			}
			if strings.Contains(report, "found no problems") {
				t.Errorf("%s: the rehearsal could not read the agents, but reports success:\n%s", name, report)
			}
		}
	}
}

// pluginEstate returns the apps /box and /plain as a real Marathon with a plugin launched them, and the options of a server
// that has their secret and accepts the plugin.
func pluginEstate(t *testing.T) (*estate, Options) {
	t.Helper()
	var recorded struct {
		Plugins, Apps json.RawMessage
		Executors     []mesospb.ExecutorInfo
	}
	data, err := os.ReadFile("testdata/plugin.json")
	if err == nil {
		err = json.Unmarshal(data, &recorded)
	}
	dir := t.TempDir()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "db"), []byte("hunter2"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	const version = "2026-12-28T12:31:50.095Z"
	e := &estate{}
	e.Mesos.Executors = recorded.Executors
	var tasks []string
	for n, x := range recorded.Executors {
		x.Resources[1].Scalar.Value = 64
		e.Mesos.Tasks = append(e.Mesos.Tasks, mesospb.Task{Name: x.Discovery.GetName(), TaskID: mesospb.TaskID{Value: x.ExecutorID.Value},
			FrameworkID: *x.FrameworkID, State: mesospb.TASK_RUNNING.Enum(), Resources: x.Resources, Discovery: x.Discovery,
			Container: x.Container})
		tasks = append(tasks, fmt.Sprintf(`{"id":%q,"appId":"/%s","slaveId":"s%d","host":"agent%[3]d","ports":[%d],"state":"TASK_RUNNING",
			"version":%q,"healthCheckResults":[{"alive":true}]}`,
			x.ExecutorID.Value, x.Discovery.GetName(), n+1, x.Discovery.Ports.Ports[0].Number, version))
	}
	framework := recorded.Executors[0].FrameworkID.Value
	e.Answers = map[string]json.RawMessage{
		"/v2/info":        fmt.Appendf(nil, `{"version":"1.11.26","frameworkId":%q,"marathon_config":{"mesos_user":"root"}}`, framework),
		"/v2/plugins":     recorded.Plugins,
		"/v2/deployments": []byte("[]"),
		"/v2/groups":      fmt.Appendf(nil, `{"id":"/","version":%q,"apps":%s}`, version, recorded.Apps),
		"/v2/tasks":       []byte(`{"tasks":[` + strings.Join(tasks, ",") + `]}`),
		"/master/slaves":  []byte("{}"),
		"/master/tasks":   fmt.Appendf(nil, `{"tasks":[{"id":"lost.1","framework_id":%q,"state":"TASK_UNREACHABLE","limits":{"cpus":Infinity}}]}`, framework),
		"/tasks":          []byte("{}"),
	}
	e.replace("/v2/groups", "2026-12-28T12:31:49.933Z", version)
	e.replace("/v2/groups", "/prod/db", "db")
	policy := &offers.SecretPolicy{Providers: []string{"file"}, Default: "file", AllowsProcessArguments: true, AllowsOpenMesos: true}
	return e, Options{Accepted: []string{"plugin", "launch:env.DATACENTER"}, Launch: LaunchSettings{User: "root",
		Offers: offers.Config{EnvPrefix: "CO_", Secrets: policy}, Providers: map[string]secrets.Provider{"file": secrets.Files(dir)}}}
}

func TestRehearsalNamesEachDifference(t *testing.T) {
	define := func(old, replacement string) func(*estate, *Options) {
		return func(e *estate, _ *Options) { e.replace("/v2/groups", old, replacement) }
	}
	for want, change := range map[string]func(*estate, *Options){
		"":                                    func(*estate, *Options) {},
		"launch:env.DATACENTER plugin:inject": func(_ *estate, o *Options) { o.Accepted = nil },
		"launch:env.MARATHON_APP_RESOURCE_CPUS": func(e *estate, _ *Options) { // The resources are equal after rounding.
			e.replace("/v2/groups", `"cpus":0.1`, `"cpus":0.0155`)
			for _, task := range e.Mesos.Tasks {
				task.Resources[0].Scalar.Value = 0.0155
			}
		},
		"launch:env.A":                       define(`"A":"1"`, `"A":"hunter2"`),
		"launch:uris.value":                  define("hello.txt", "hunter2"),
		"launch:uris.extract":                define(`"extract":true`, `"extract":false`),
		"launch:command":                     define("env > env.txt", "true"),
		"launch:container.docker.privileged": define(`"privileged":false`, `"privileged":true`),
		"launch:role":                        define(`"role":"prod"`, `"role":"other"`),
		"field:container.portMappings.rate":  define(`"hostPort":0`, `"hostPort":0,"rate":1`),
		"field:quota":                        define(`"id":"/",`, `"id":"/","quota":1,`),
		"secret:missing":                     define(`"source":"db"`, `"source":"missing"`),
		"secret:secrets":                     func(_ *estate, o *Options) { o.Launch.Offers.Secrets = nil },
		"secret:open-mesos":                  func(_ *estate, o *Options) { o.Launch.Offers.Secrets.AllowsOpenMesos = false },
		"launch:user":                        func(_ *estate, o *Options) { o.Launch.User = "stadion" },
		"launch:acceptedResourceRoles":       func(_ *estate, o *Options) { o.Launch.Offers.AcceptedRolesDefault = "reserved" },
		"launch:resources.mem":               func(e *estate, _ *Options) { e.Mesos.Tasks[0].Resources[1].Scalar.Value++ },
		"launch:container.hostname":          func(e *estate, _ *Options) { e.Mesos.Tasks[1].Container.Hostname = new("box") },
		"secret:download secret:env/PASSWORD": func(e *estate, o *Options) {
			e.replace("/v2/groups", `"env":{"A":"1"}`, `"env":{"A":"1","B":{"secret":"db"}},"secrets":{"db":{"source":"db"}}`)
			o.Launch.Offers.Secrets.AllowsProcessArguments = false
		},
		"launch:env.PASSWORD": func(e *estate, _ *Options) {
			env := e.Mesos.Executors[0].Command.Environment.Variables
			env[len(env)-1].Value = new("hunter22")
		},
	} {
		e, o := pluginEstate(t)
		change(e, &o)
		names, report := e.rehearse(t, o)
		if strings.Join(names, " ") != want || strings.Contains(report, "hunter2") || !strings.Contains(report, "2 of 2 apps") ||
			!strings.Contains(report, "task lost.1 is unreachable") {
			t.Errorf("got the findings %q, want %q:\n%s", names, want, report)
		}
	}
}

func TestRehearsalRunsHealthChecks(t *testing.T) {
	task := httptest.NewServer(&estate{Answers: map[string]json.RawMessage{"/ok": nil}})
	defer task.Close()
	_, port, _ := net.SplitHostPort(task.Listener.Addr().String())
	for _, c := range []struct{ path, isAlive, want string }{{"/ok", "true", ""}, {"/no", "true", "health:/plain"}, {"/no", "false", ""}} {
		e, o := pluginEstate(t)
		e.replace("/v2/groups", `"cmd":`, `"healthChecks":[{"protocol":"HTTP","port":`+port+`,"path":"`+c.path+`"}],"cmd":`)
		e.replace("/v2/tasks", "agent1", "127.0.0.1")
		e.replace("/v2/tasks", "true", c.isAlive)
		o.Accepted = append(o.Accepted, "launch:env.CO_HOST")
		names, report := e.rehearse(t, o)
		if strings.Join(names, " ") != c.want || !strings.Contains(report, "ran 1 health check") {
			t.Errorf("%+v: got the findings %q:\n%s", c, names, report)
		}
	}
}

func TestTokenIsSentAsDCOSRequires(t *testing.T) {
	e, _ := pluginEstate(t)
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "token=abc" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		http.StripPrefix("/service/marathon", e).ServeHTTP(w, r)
	}))
	defer router.Close()
	s := Source{URL: router.URL + "/service/marathon", TokenFile: filepath.Join(t.TempDir(), "token"), ZooKeeper: "none"}
	err := os.WriteFile(s.TokenFile, []byte("abc\n"), 0o600)
	if err == nil {
		_, err = Rehearse(t.Context(), s, mesos.Config{Master: router.URL})
	}
	if err != nil {
		t.Error(err)
	}
}

// The task has the fields that Marathon 1.4.13 returns for a suspended resident app.
func TestReservationWithoutTaskIsNotAlive(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"apps":[{"id":"/db","tasks":[{"id":"db.1.2","state":"TASK_STAGING","localVolumes":[{}]}]}]}`))
	}))
	defer server.Close()
	marathon, err := Source{}.newClient(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := readSpec(t.Context(), marathon, item{kindApp, "/db"})
	if err != nil || len(spec.instances) > 0 {
		t.Errorf("readSpec() = %+v, %v; want no instance", spec, err)
	}
}
