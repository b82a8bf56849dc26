package routing

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

const testVersion core.Timestamp = 1000

// newApp returns an app in the group "external" with one running task. Labels have the form NAME=value, where a name
// that starts with a digit gets the prefix HAPROXY_.
func newApp(id core.PathID, port uint16, labels ...string) *AppState {
	s := &AppState{ID: id, Version: testVersion, ConfigChangedAt: testVersion, Instances: 1,
		Labels:     map[string]string{LabelGroup: "external"},
		Definition: &Definition{Ports: []PortDefinition{{TCP: true, ServicePort: port, HasHostPort: true}}},
		Tasks:      []TaskState{newTask(string(id)+".1", int(port))}}
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		if name != "" && name[0] <= '9' {
			name = labelPrefix + name
		}
		s.Labels[name] = value
	}
	return s
}

func newTask(id string, port int) TaskState {
	return TaskState{ID: id, Host: "10.0.0.1", HostPorts: []int{port}, State: core.TaskRunning, Version: testVersion,
		StartedAt: core.NewTimestamp(testTime), IsReady: true}
}

func newBuilder(options Options, apps ...*AppState) *Builder {
	if options.Groups == nil {
		options.Groups = []string{"external"}
	}
	b := NewBuilder(options)
	for _, app := range apps {
		b.SetApp(app)
	}
	return b
}

func build(options Options, apps ...*AppState) *Table {
	return newBuilder(options, apps...).Build()
}

// checkRoutes checks the app that serves each request of the form host/path. The app "" means that there is no route.
func checkRoutes(t *testing.T, table *Table, want map[string]core.PathID) {
	t.Helper()
	for request, app := range want {
		host, path, _ := strings.Cut(request, "/")
		if got := valueOf(findBackend(table.Routes, host, "/"+path)).App; got != app {
			t.Errorf("app for %s = %q, want %q", request, got, app)
		}
	}
}

// checkProblems checks that the problems, in the form "APP LABEL: MESSAGE", contain the wanted strings in order.
// It skips notes.
func checkProblems(t *testing.T, table *Table, want ...string) {
	t.Helper()
	problems := slices.DeleteFunc(slices.Clone(table.Problems), func(p Problem) bool { return p.IsNote })
	if !slices.EqualFunc(problems, want, func(p Problem, part string) bool {
		return strings.Contains(fmt.Sprintf("%s %s: %s", p.App, p.Label, p.Message), part)
	}) {
		t.Errorf("Problems = %+v, want %q", table.Problems, want)
	}
}

func checkTargets(t *testing.T, backend *Backend, want ...string) {
	t.Helper()
	if got := upTargets(backend); !slices.Equal(got, want) {
		t.Errorf("targets = %v, want %v", got, want)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		match      Match
		host, path string
		want       bool
	}{
		{Match{}, "a.example", "/", true},
		{Match{Host: "a.example"}, "A.Example.:8080", "/x", true},
		{Match{Host: "*.example"}, "a.b.example", "/", true},
		{Match{Host: "*.example"}, "example", "/", false},
		{Match{Host: "*.example"}, "anexample", "/", false},
		{Match{Path: "/api"}, "[::1]", "/apiary", true},
		{Match{Path: "/api"}, "a", "/API", false},
		{Match{Path: "/api", IgnoreCase: true}, "a", "/API/x", true},
		{Match{Path: "/api", ExactPath: true}, "a", "/api/", false},
	} {
		if got := c.match.Matches(NormalizeHost(c.host), c.path); got != c.want {
			t.Errorf("%+v.Matches(%q, %q) = %v, want %v", c.match, c.host, c.path, got, c.want)
		}
	}
}

// T-01: Only the changed app is rebuilt, and backends that combine unchanged apps are reused.
func TestBuildReusesUnchangedApps(t *testing.T) {
	apps := []*AppState{newApp("/a", 1, "0_VHOST=a"), newApp("/b", 2, "0_VHOST=b"), newApp("/c", 3, "0_VHOST=c")}
	for _, app := range apps[1:] {
		app.Definition.Ports[0].Labels = map[string]string{"VIP_0": "/db:1"}
	}
	b := newBuilder(Options{}, apps...)
	before := b.Build()
	changed := apps[0].Clone()
	changed.Tasks[0].IsStopping = true
	b.SetApp(changed)
	after := b.Build()
	if after.Apps[1] != before.Apps[1] || after.Routes[1].Backend != before.Routes[1].Backend ||
		after.VIPs[0].Backend != before.VIPs[0].Backend {
		t.Error("Build replaced the values of unchanged apps")
	}
	checkTargets(t, before.Routes[0].Backend, "10.0.0.1:1")
	checkTargets(t, after.Routes[0].Backend) // T-27
}

// T-03: A task without results is not eligible, however old it is.
func TestTaskWithoutResults(t *testing.T) {
	app := newApp("/a", 1, "0_VHOST=a")
	app.Definition.HealthChecks = 1
	app.Tasks[0].StartedAt = 1
	checkTargets(t, build(Options{}, app).Routes[0].Backend)
}

// T-04: A task of another version serves a route on the port with the same host, name or position.
func TestPortsOfOtherVersions(t *testing.T) {
	for name, test := range map[string]struct {
		second PortDefinition
		want   string
	}{
		"host":     {PortDefinition{Route: "a"}, "10.0.0.1:2"},
		"name":     {PortDefinition{Name: "web"}, "10.0.0.1:2"},
		"position": {PortDefinition{Name: "admin"}, "10.0.0.1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			app := newApp("/a", 1, "0_VHOST=a")
			app.Definition.Ports[0].Name = "web"
			app.Definition.setRoutes(app.Labels)
			test.second.HasHostPort = true
			app.OldDefinitions = map[core.Timestamp]*Definition{1: {Ports: []PortDefinition{{HasHostPort: true}, test.second}}}
			app.Tasks[0].Version = 1
			app.Tasks[0].HostPorts = []int{1, 2}
			checkTargets(t, build(Options{}, app).Routes[0].Backend, test.want)
		})
	}
}

// T-03: Tasks that were healthy earlier are used only if no healthy task accepts traffic.
func TestHealthFallback(t *testing.T) {
	app := newApp("/a", 1, "0_VHOST=a")
	app.Definition.HealthChecks = 1
	app.Tasks = append(app.Tasks, newTask("b", 2), newTask("c", 3))
	app.Tasks[0].SetHealth(Passing)
	app.Tasks[1].SetHealth(Passing)
	app.Tasks[1].SetHealth(Failing)
	app.Tasks[2].SetHealth(Failing)
	checkTargets(t, build(Options{}, app).Routes[0].Backend, "10.0.0.1:1")
	app.Tasks[0].State = core.TaskKilling
	checkTargets(t, build(Options{}, app).Routes[0].Backend, "10.0.0.1:2")
}

// T-03: New tasks wait for their readiness checks only while a deployment works on their app.
func TestReadiness(t *testing.T) {
	var app types.App
	decode(t, `{"id": "/a", "version": "2026-01-02", "readinessChecks": [{}], "deployments": [{"id": "d"}],
		"readinessCheckResults": [{"taskId": "ready", "ready": true}, {"taskId": "unready"}],
		"tasks": [{"id": "old", "version": "2026-01-01"}, {"id": "ready", "version": "2026-01-02"},
			{"id": "unchecked", "version": "2026-01-02"}, {"id": "unready", "version": "2026-01-02"}]}`, &app)
	for current, want := range map[core.PathID]string{"/a": "old ready", "/other": "old ready unchecked"} {
		deployment := types.Deployment{ID: "d",
			CurrentActions: []types.CurrentAction{{WireAction: core.WireAction{App: current}}}}
		var ready []string
		for _, task := range NewAppState(&app, []types.Deployment{deployment}).Tasks {
			if task.IsReady {
				ready = append(ready, task.ID)
			}
		}
		if got := strings.Join(ready, " "); got != want {
			t.Errorf("ready tasks during the step of %s = %q, want %q", current, got, want)
		}
	}
}

func decode(t *testing.T, text string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		t.Fatal(err)
	}
}

// T-04, T-61: Host ports skip the mappings without one, and unroutable tasks without a host port are reported.
func TestContainerAddresses(t *testing.T) {
	app := newApp("/a", 1, "0_VHOST=a", "1_VHOST=b")
	app.Definition = &Definition{HasContainerNetwork: true,
		Ports: []PortDefinition{{TCP: true, ContainerPort: 80}, {TCP: true, HasHostPort: true}}}
	app.Tasks[0].IPs, app.Tasks[0].HostPorts = []netip.Addr{netip.MustParseAddr("9.0.0.1")}, []int{31000}
	table := build(Options{}, app)
	checkTargets(t, table.Routes[0].Backend, "9.0.0.1:80")
	checkTargets(t, table.Routes[1].Backend, "9.0.0.1:31000")

	options := Options{UnroutableNetworks: []netip.Prefix{netip.MustParsePrefix("9.0.0.0/8")}}
	table = build(options, app)
	checkTargets(t, table.Routes[0].Backend)
	checkTargets(t, table.Routes[1].Backend, "10.0.0.1:31000")
	app.Tasks[0].HostPorts = nil
	checkProblems(t, build(options, app), "1 of 1 tasks are omitted")
}

// T-04, T-11: Host names take effect when they are resolved, but not if a template's server is link-local.
func TestHostNames(t *testing.T) {
	app := newApp("/a", 1, "0_VHOST=a")
	app.Tasks[0].Host = "agent.example"
	b := newBuilder(Options{}, app, newApp("/b", 2, "0_VHOST=b", "0_BACKEND_SERVER_OPTIONS=server s meta.example:80"))
	checkTargets(t, b.Build().Routes[0].Backend)
	if names := slices.Collect(b.HostNames()); len(names) != 2 {
		t.Errorf("HostNames() = %v, want two names", names)
	}
	b.SetHost("agent.example", []netip.Addr{netip.MustParseAddr("10.0.0.7")})
	b.SetHost("meta.example", []netip.Addr{netip.MustParseAddr("169.254.169.254")})
	table := b.Build()
	if got, want := table.Routes[0].Backend.Targets[0].Name, "agent_example_10_0_0_7_1"; got != want {
		t.Errorf("target name = %q, want %q", got, want)
	}
	checkTargets(t, table.Routes[1].Backend)
	checkProblems(t, table, "link-local")
}

// T-28: The endpoints of a pod are its ports, in the order of the definition.
func TestPods(t *testing.T) {
	var pod types.PodStatus
	decode(t, `{"id": "/p", "spec": {"id": "/p", "version": "2026-01-01", "scaling": {"instances": 2},
		"labels": {"HAPROXY_GROUP": "external", "HAPROXY_1_VHOST": "p"}, "containers": [
			{"name": "a", "endpoints": [{"name": "admin", "hostPort": 0}]},
			{"name": "b", "endpoints": [{"name": "web", "hostPort": 0}], "healthCheck": {"tcp": {"endpoint": "web"}}}]},
		"instances": [
			{"id": "p.1", "agentHostname": "10.0.0.1", "containers": [
				{"status": "TASK_RUNNING", "endpoints": [{"name": "web", "allocatedHostPort": 2}],
					"conditions": [{"name": "healthy", "value": "true"}]},
				{"status": "TASK_RUNNING", "endpoints": [{"name": "admin", "allocatedHostPort": 1}]}]},
			{"id": "p.2", "agentHostname": "10.0.0.2", "containers": [
				{"status": "TASK_RUNNING", "endpoints": [{"name": "admin", "allocatedHostPort": 1}]},
				{"status": "TASK_RUNNING", "endpoints": [{"name": "web", "allocatedHostPort": 2}],
					"conditions": [{"name": "healthy", "value": "false"}]}]}]}`, &pod)
	checkTargets(t, build(Options{}, NewPodState(&pod, nil)).Routes[0].Backend, "10.0.0.1:2")
}

// T-17, T-19, T-11: Hosts rank before weights, and a template's path for all hosts competes on each host.
func TestPrecedence(t *testing.T) {
	table := build(Options{},
		newApp("/exact", 1, "0_VHOST=a.shop.example"),
		newApp("/narrow", 2, "0_VHOST=*.shop.example", "0_PATH=/n"),
		newApp("/wide", 3, "0_VHOST=*.example", "0_BACKEND_WEIGHT=9"),
		newApp("/default", 4, "0_PORT=80", "0_BACKEND_WEIGHT=99"),
		newApp("/acme", 5, "0_VHOST=acme.test", "0_PATH=/acme",
			"0_HTTP_FRONTEND_ACL_WITH_PATH=acl path_{backend} path_beg {path}\n"+
				"use_backend {backend} if path_{backend}"))
	checkRoutes(t, table, map[string]core.PathID{"a.shop.example/n": "/exact", "b.shop.example/n": "/narrow",
		"b.shop.example/": "/wide", "other/": "/default", "a.shop.example/acme/x": "/acme", "b.example/acme": "/wide"})
	checkProblems(t, table, "/acme HAPROXY_0_PATH: The route */acme is unreachable")
}

// T-19: TCP and UDP, and different addresses, can share a port. Suspended apps hold no port.
func TestPortConflicts(t *testing.T) {
	udp, suspended := newApp("/udp", 7), newApp("/a", 7)
	udp.Definition.Ports[0].TCP, udp.Definition.Ports[0].UDP, suspended.Instances = false, true, 0
	table := build(Options{}, udp, suspended, newApp("/b", 7, "0_BIND_ADDR=10.0.0.1"),
		newApp("/c", 7, "0_BIND_ADDR=10.0.0.2"), newApp("/d", 7), newApp("/e", 8, "0_VHOST=e", "0_PORT=443"))
	if len(table.ServicePorts) != 3 {
		t.Errorf("ServicePorts = %+v, want those of /b, /c and /udp", table.ServicePorts)
	}
	checkProblems(t, table, "/d : Port 7 is unavailable, because /b")
}

func TestBackendNamesAreUnique(t *testing.T) {
	table := build(Options{}, newApp("/a/b", 1, "0_VHOST=a", "0_PORT=80"), newApp("/a_b", 2, "0_VHOST=b", "0_PORT=80"))
	if a, b := table.Routes[0].Backend.Name, table.Routes[1].Backend.Name; a != "a_b_80" || a == b {
		t.Errorf("backend names = %q and %q, want a_b_80 and another name", a, b)
	}
}

// T-24: Other apps cannot route, protect or join a reserved host.
func TestReservations(t *testing.T) {
	reservation, err := ParseReservation("/team=*.team.example")
	if err != nil {
		t.Fatal(err)
	}
	table := build(Options{Reservations: []Reservation{reservation}},
		newApp("/evil", 1, "0_VHOST=www.team.example", "0_AUTH=x", "0_REDIRECT_TO_HTTPS=true"),
		newApp("/join", 2, "HAPROXY_DEPLOYMENT_GROUP=web"),
		newApp("/team/web", 3, "0_VHOST=www.team.example free.example", "HAPROXY_DEPLOYMENT_GROUP=web"),
		newApp("/teamwork", 4, "0_VHOST=*.example"))
	checkRoutes(t, table, map[string]core.PathID{"www.team.example/": "/team/web", "free.example/": "/team/web",
		"new.team.example/": ""})
	checkTargets(t, table.Routes[0].Backend, "10.0.0.1:3")
	if len(table.Passwords)+len(table.Redirects) > 0 {
		t.Errorf("Passwords = %v and Redirects = %v, want none", table.Passwords, table.Redirects)
	}
	checkProblems(t, table, "/evil HAPROXY_0_AUTH", "/evil HAPROXY_0_VHOST: The host", "/teamwork HAPROXY_0_VHOST")
}

// T-22: The roles of the two apps follow the last scaling, and the remaining app takes over with its own labels.
func TestBlueGreen(t *testing.T) {
	blue := newApp("/blue", 1, "0_VHOST=old", "HAPROXY_DEPLOYMENT_GROUP=g", labelStartedAt+"=2026-01-01T00:00:00.5")
	green := newApp("/green", 2, "0_VHOST=new", "HAPROXY_DEPLOYMENT_GROUP=/g", labelStartedAt+"=2026-01-02T00:00:00")
	blue.ScaledAt = 5
	b := newBuilder(Options{}, blue, green)
	table := b.Build()
	checkRoutes(t, table, map[string]core.PathID{"old/": "/blue", "new/": ""})
	checkTargets(t, table.FindByAppID("/g"), "10.0.0.1:2")

	green.Labels[labelNewInstances] = "1"
	checkTargets(t, build(Options{}, blue, green).FindByAppID("/g"), "10.0.0.1:1")

	b.RemoveApp("/blue")
	checkRoutes(t, b.Build(), map[string]core.PathID{"old/": "", "new/": "/green"})
}

// T-13: Addresses are stable across releases, and collisions are reported.
func TestVIPAddresses(t *testing.T) {
	if got, want := vipAddress(netip.MustParsePrefix("11.0.0.0/8"), "pg").String(), "11.144.111.234"; got != want {
		t.Errorf("vipAddress(pg) = %s, want %s", got, want)
	}
	app := newApp("/a", 1)
	app.Definition.Ports[0].Labels = map[string]string{"VIP_0": "/prod/DB:80", "VIP_1": "web:80", "VIP_2": "web"}
	table := build(Options{VIPNetwork: netip.MustParsePrefix("11.0.0.1/32")}, app)
	if len(table.VIPs) != 2 || table.VIPs[0].Name != "proddb" {
		t.Errorf("VIPs = %+v, want proddb and web", table.VIPs)
	}
	checkProblems(t, table, `The VIP "web" has the address 11.0.0.1:80`, "VIP_2")
}

// BenchmarkTaskChange measures one task change among 10,000 targets, of which 1,000 belong to the changed app.
func BenchmarkTaskChange(b *testing.B) {
	builder := newBuilder(Options{})
	var large *AppState
	for n := range 3001 {
		large = newApp(core.PathID(fmt.Sprint("/app", n)), uint16(10000+n), fmt.Sprint("0_VHOST=host", n))
		for task := range map[bool]int{false: 2, true: 999}[n == 3000] {
			large.Tasks = append(large.Tasks, newTask(fmt.Sprint(task), task+1))
		}
		builder.SetApp(large)
	}
	builder.Build()
	for b.Loop() {
		builder.SetApp(large.Clone())
		builder.Build()
	}
}

// T-17: a new app takes no request from another app before it can serve, and wins no tie before a version has worked.
func TestNewAppTakesNoRouteEarly(t *testing.T) {
	for name, c := range map[string]struct {
		established string
		labels      []string
		withTarget  core.PathID
	}{
		"same host":     {"shop.example", nil, "/web"},
		"longer path":   {"shop.example", []string{"0_PATH=/api"}, "/front"},
		"higher weight": {"shop.example", []string{"0_BACKEND_WEIGHT=5"}, "/front"},
		"exact host":    {"*.example", nil, "/front"},
	} {
		t.Run(name, func(t *testing.T) {
			front := func(isNew bool, tasks int) *AppState {
				app := newApp("/front", 10002, append([]string{"0_VHOST=shop.example,own.test"}, c.labels...)...)
				app.IsNew = isNew
				app.Tasks = app.Tasks[:tasks]
				return app
			}

			b := newBuilder(Options{}, newApp("/web", 10001, "0_VHOST="+c.established), front(true, 0))
			checkRoutes(t, b.Build(), map[string]core.PathID{"shop.example/api": "/web", "own.test/api": "/front"})
			b.SetApp(front(true, 1))
			checkRoutes(t, b.Build(), map[string]core.PathID{"shop.example/api": c.withTarget})
			b.SetApp(front(false, 0))
			checkRoutes(t, b.Build(), map[string]core.PathID{"shop.example/api": "/front"})
		})
	}
}

func TestRenamedAppSharesRouteOfItsPredecessor(t *testing.T) {
	b := newBuilder(Options{}, newApp("/web", 10001, "0_VHOST=shop.example"))
	for _, predecessor := range []core.PathID{"", "/web", "/other"} {
		front := newApp("/front", 10002, "0_VHOST=shop.example")
		front.IsNew = true
		front.Predecessor = predecessor
		front.Tasks[0].Host = "10.9.9.9"
		b.SetApp(front)

		isShared := slices.ContainsFunc(b.Build().Routes[0].Backend.Targets, func(t Target) bool { return t.App == "/front" })
		if want := predecessor == "/web"; isShared != want {
			t.Errorf("predecessor %q: /front gets requests = %v, want %v", predecessor, isShared, want)
		}
	}
}

func TestRenamedAppGetsOnlyRequestsThatItAccepts(t *testing.T) {
	const (
		host     = "0_VHOST=admin.example"
		password = "0_AUTH=r:u:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"
		network  = "0_BACKEND_NETWORK_ALLOWED_ACL=10.0.0.0/8"
	)

	for name, c := range map[string]struct {
		old, renamed []string
		isShared     bool
	}{
		"fewer hosts":       {[]string{host + ",www.example"}, []string{host}, false},
		"more hosts":        {[]string{host}, []string{host + ",www.example"}, true},
		"new password":      {[]string{host}, []string{host, password}, false},
		"new allow list":    {[]string{host}, []string{host, network}, false},
		"same restrictions": {[]string{host, password, network}, []string{host, password, network}, true},
	} {
		renamed := newApp("/admin", 10002, c.renamed...)
		renamed.IsNew = true
		renamed.Predecessor = "/old"
		renamed.Tasks[0].Host = "10.9.9.9"
		table := newBuilder(Options{Domain: "apps.test"}, newApp("/old", 10001, c.old...), renamed).Build()

		isShared := slices.ContainsFunc(table.Routes, func(r *Route) bool {
			return r.App == "/old" && slices.ContainsFunc(r.Backend.Targets, func(t Target) bool { return t.App == "/admin" })
		})
		if isShared != c.isShared {
			t.Errorf("%s: /admin gets the requests of /old = %t, want %t", name, isShared, c.isShared)
		}
	}
}
