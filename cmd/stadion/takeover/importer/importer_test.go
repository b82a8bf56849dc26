package importer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

const (
	current = "2020-05-07T10:00:00.000Z"
	earlier = "2020-05-07T09:00:00.000Z"

	webApp = `{"id":"/team/web","cmd":"sleep 1","instances":3,"cpus":0.1,"mem":32,"role":"prod",
		"portDefinitions":[{"port":10000,"protocol":"tcp"}],
		"version":"` + current + `",
		"versionInfo":{"lastScalingAt":"` + current + `","lastConfigChangeAt":"` + earlier + `"}}`
	endpointE = `{"name":"e","hostPort":0,"containerPort":2}`
	endpointF = `{"name":"f","containerPort":1}`
	samplePod = `{"id":"/pod","version":"` + current + `","scaling":{"kind":"fixed","instances":2},
		"containers":[{"name":"c","resources":{"cpus":0.1,"mem":32},"exec":{"command":{"shell":"x"}},
		"endpoints":[` + endpointE + `,` + endpointF + `]}],"networks":[{"mode":"container","name":"n"}]}`
	persistent = `"unreachableStrategy":"disabled","container":{"type":"MESOS",
		"volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":10}}]},`
)

func uuid(n int) string { return fmt.Sprintf("0ab6b7c1-9a3b-11ea-8d8e-7085c2d6b5a%d", n) }

func webTask(n int) core.TaskID { return core.NewInstanceID("/team/web", uuid(n)).TaskID("_app", n) }

func timestamp(text string) core.Timestamp {
	at, _ := core.ParseTimestamp(text)
	return at
}

// newSource returns a small Marathon. The pairs of edits replace text in its responses.
func newSource(edits ...string) *Source {
	task := func(n int, state, version string) string {
		return fmt.Sprintf(`{"appId":"/team/web","host":"a1","id":"%s","ports":[%d],"slaveId":"S0","state":"%s",
			"ipAddresses":[{"ipAddress":"10.0.0.1","protocol":"IPv4"}],"region":"eu","role":"prod","version":"%s",
			"stagedAt":"2020-05-07T09:00:01.000Z","startedAt":"2020-05-07T09:00:02.000Z",
			"healthCheckResults":[{"alive":%v}]}`, webTask(n), 31000+n, state, version, n != 2)
	}
	instance := func(n int, version string) string {
		return fmt.Sprintf(`{"id":"pod.instance-%s","agentHostname":"a2","agentId":"S1","statusSince":"%s",
			"specReference":"/v2/pods/pod::versions/%s","localVolumes":[],"containers":[{"name":"c",
			"statusSince":"%[2]s","containerId":"pod.instance-%[1]s.c.1","status":"TASK_RUNNING",
			"endpoints":[{"name":"f"},{"name":"e","allocatedHostPort":31500}]}]}`, uuid(n), current, version)
	}
	edit := func(text string) []byte { return []byte(strings.NewReplacer(edits...).Replace(text)) }
	old := strings.NewReplacer(current, earlier, `"instances":`, `"instances":1`)
	return &Source{
		Info:        edit(`{"version":"1.9.100","frameworkId":"f-1","marathon_config":{"mesos_role":"prod"}}`),
		Deployments: []byte(`[]`),
		Groups: edit(`{"id":"/","version":"` + current + `","groups":[{"id":"/base"},
			{"id":"/team","dependencies":["/base"],"apps":[` + webApp + `]}]}`),
		Tasks: edit(`{"tasks":[` + task(1, "TASK_RUNNING", earlier) + "," + task(2, "TASK_RUNNING", current) + "," +
			task(3, "TASK_UNREACHABLE", current) + `]}`),
		Pods:        edit("[" + samplePod + "]"),
		PodStatuses: edit(`[{"id":"/pod","instances":[` + instance(1, current) + "," + instance(2, earlier) + `]}]`),
		Versions: map[core.PathID]map[core.Timestamp][]byte{
			"/team/web": {timestamp(earlier): edit(old.Replace(webApp))},
			"/pod":      {timestamp(earlier): edit(old.Replace(samplePod))}},
		Mesos: &MesosView{Running: map[core.TaskID]bool{},
			Agents: edit(`{"slaves":[{"id":"S0","attributes":{"rack":"r1","num":1.5}}]}`)},
		Principal: "marathon", ReadAt: timestamp("2021-01-01T00:00:00.000Z"),
	}
}

func mustBuild(t *testing.T, src *Source) (*state.State, *Report) {
	t.Helper()
	st, report, err := Build(src)
	if err != nil {
		t.Fatal(err)
	}
	return st, report
}

func TestBuildKeepsVersionsAndTasks(t *testing.T) { // UP3
	src := newSource()
	src.Mesos.Running[webTask(1)] = true
	st, report := mustBuild(t, src)
	if st.Connection(core.Mesos).FrameworkID != "f-1" || report.CountKept(KindGroup) != 2 || report.CountKept(KindApp) != 1 ||
		report.CountKept(KindPod) != 1 || report.CountKept(KindTask) != 5 || report.Err() != nil || len(report.Warnings) > 0 {
		t.Errorf("report: %+v", report)
	}
	spec, _ := st.Spec("/team/web")
	if spec.SpecVersion().String() != current || spec.SpecVersionInfo().LastConfigChangeAt.String() != earlier {
		t.Errorf("app: %+v", spec)
	}
	if old, ok := st.SpecAt("/team/web", timestamp(earlier)); !ok || old.InstanceCount() != 13 {
		t.Errorf("earlier version: %+v", old)
	}
	if g, ok := st.Group("/team"); !ok || !slices.Equal(g.Dependencies, []core.PathID{"/base"}) {
		t.Errorf("group: %+v", g)
	}
	instances := slices.Collect(st.InstancesOf("/team/web"))
	for n, want := range []core.Condition{core.Running, core.Running, core.Unreachable} {
		i := instances[n]
		if task := i.Tasks[0]; i.Condition != want || i.Goal != core.GoalRunning || task.ID != webTask(n+1) ||
			task.HostPorts[0] != 31001+n || task.IPs[0].Address != "10.0.0.1" || i.Incarnation != n+1 || i.IsRelaunched != (n > 0) {
			t.Errorf("instance: %+v", i)
		}
		attributes := []core.Attribute{{Name: "num", Value: "1.5"}, {Name: "rack", Value: "r1"}}
		if i.Agent.Host != "a1" || i.Agent.Region != "eu" || !slices.Equal(i.Agent.Attributes, attributes) {
			t.Errorf("agent: %+v", i.Agent)
		}
		if alive, known := st.LastAlive(i.ID); !known || alive != (n != 1) {
			t.Errorf("%s: alive %v, known %v", i.ID, alive, known)
		}
	}
	if since := instances[2].UnreachableSince(); since != src.ReadAt {
		t.Errorf("the task counts as unreachable since %s, so it would be expunged early", since)
	}
	pod, _ := st.Spec("/pod")
	for i := range st.InstancesOf("/pod") {
		if i.Condition != core.Running || !pod.SpecVersionInfo().IsUpToDate(i.Version) {
			t.Errorf("pod instance %+v with %+v", i, pod.SpecVersionInfo())
		}
	}
}

func TestPodPortsFollowTheVersionThatRuns(t *testing.T) {
	src := newSource()
	versions := src.Versions["/pod"]
	versions[timestamp(earlier)] = []byte(strings.Replace(string(versions[timestamp(earlier)]),
		endpointE+","+endpointF, endpointF+","+endpointE, 1))
	st, _ := mustBuild(t, src)
	instances := slices.Collect(st.InstancesOf("/pod"))
	for n, want := range [][]int{{31500, 0}, {0, 31500}} {
		if got := instances[n].Tasks[0].HostPorts; !slices.Equal(got, want) {
			t.Errorf("%s has the ports %v, want %v", instances[n].ID, got, want)
		}
	}
}

func TestPortMappingWithoutHostPortKeepsItsSlot(t *testing.T) {
	st, _ := mustBuild(t, newSource(`"portDefinitions":[{"port":10000,"protocol":"tcp"}]`,
		`"networks":[{"mode":"container","name":"n"}],"container":{"type":"MESOS","portMappings":[
		{"containerPort":1,"servicePort":10000},{"containerPort":2,"hostPort":0,"servicePort":10001}]}`))
	if got := slices.Collect(st.InstancesOf("/team/web"))[0].Tasks[0].HostPorts; !slices.Equal(got, []int{0, 31001}) {
		t.Errorf("host ports: %v", got)
	}
}

func TestFinishedContainerDoesNotStopItsPod(t *testing.T) {
	st, report := mustBuild(t, newSource(`31500}]}]}`, `31500}]},{"name":"init","status":"TASK_FINISHED"}]}`))
	for i := range st.InstancesOf("/pod") {
		if i.Condition != core.Running || i.Incarnation != 1 {
			t.Errorf("instance: %+v", i)
		}
	}
	if report.CountKept(KindTask) != 5 || report.Err() != nil {
		t.Errorf("report: %+v", report)
	}
}

func TestAttributeText(t *testing.T) {
	for listed, want := range map[string]string{`"r1"`: "r1", `"a, b"`: "a, b", `2.0`: "2", `1.23456`: "1.235",
		`"[1-5, 7-9]"`: "[1-5,7-9]", `"{b, a}"`: "{a,b}", `""`: ""} {
		if got := formatAttribute([]byte(listed)); got != want {
			t.Errorf("%s reads %q, want %q", listed, got, want)
		}
	}
}

func TestBuildRejectsUnusableSource(t *testing.T) {
	for want, edits := range map[string][]string{
		"never registered":           {`"frameworkId":"f-1"`, `"frameworkId":null`},
		"agents of the Mesos master": {`{"slaves"`, `<html>`},
	} {
		if _, _, err := Build(newSource(edits...)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestReportNamesEveryLoss(t *testing.T) { // UP3
	deploying, hidden := newSource(), newSource()
	deploying.Deployments = []byte(`[{"id":"d-1","steps":[[{"action":"ScaleApplication","app":"/team/web"}]]}]`)
	hidden.Mesos.Running["hidden."+core.TaskID(uuid(1))] = true
	for name, c := range map[string]struct {
		src  *Source
		want []string
	}{
		"unreadable deployment": {deploying, []string{"deployment d-1: dropped"}},
		"hidden task":           {hidden, []string{"task hidden." + uuid(1) + ": unmanaged"}},
		"unreadable app": {newSource(`"mem":32,"role"`, `"mem":"x","role"`), []string{"app /team/web: dropped: /mem",
			string(webTask(1)) + ": unmanaged", string(webTask(2)), string(webTask(3))}},
		"Docker without a network": {newSource(`"cmd":`,
			`"container":{"docker":{"image":"a","network":"NONE"}},"cmd":`),
			[]string{"app /team/web: dropped", "unmanaged", "unmanaged", "unmanaged"}},
		"unreadable pod": {newSource(`"resources":{"cpus":0.1`, `"resources":{"cpus":"x"`),
			[]string{"pod /pod: dropped", uuid(1) + ".c.1: unmanaged", uuid(2) + ".c.1: unmanaged"}},
		"unreadable task with a volume": {newSource(`"ports":[31001]`,
			`"ports":"x","localVolumes":[{"persistenceId":"v"}]`),
			[]string{string(webTask(1)) + ": unmanaged", "volume v: orphaned"}},
		"more tasks than instances": {newSource(`"instances":3`, `"healthChecks":[{"protocol":"TCP"}],"instances":1`),
			[]string{string(webTask(2)) + ": killed"}},
		"failed container": {newSource(`31500}]}]}`, `31500}]},{"name":"d","status":"TASK_FAILED"}]}`),
			[]string{uuid(1) + ".c.1: killed", uuid(2) + ".c.1: killed"}},
	} {
		_, report := mustBuild(t, c.src)
		lines := strings.Split(fmt.Sprint(report.Err()), "\n")
		if !slices.EqualFunc(lines, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", name, lines, c.want)
		}
	}
}

func TestDefinitionThatViolatesARuleIsKept(t *testing.T) {
	for name, field := range map[string]string{
		"foreign role":       `"acceptedResourceRoles":["*","slave_public"]`,
		"unknown operator":   `"constraints":[["rack","NEAR","r1"]]`,
		"value out of range": `"backoffFactor":0.5`,
		"volume with UNLIKE": `"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW",
			"persistent":{"constraints":[["path","UNLIKE","/slow"]],"size":1,"type":"path"}}]}`,
	} {
		st, report := mustBuild(t, newSource(`"mem":32,"role":"prod"`, `"mem":32,`+field))
		spec, _ := st.Spec("/team/web")
		text, _ := core.EncodeJSON(spec)
		value := strings.TrimRight(field[strings.LastIndexAny(field, "[:"):], "]}")
		if name == "volume with UNLIKE" {
			value = `["path","UNLIKE","/slow"]`
		}
		if report.Err() != nil ||
			!strings.Contains(fmt.Sprint(report.Warnings), "app /team/web is imported unchanged") ||
			!strings.Contains(string(text), value) || spec.SpecRole() != "prod" {
			t.Errorf("%s: error = %v, warnings = %q, spec = %s; want /team/web imported unchanged, with a warning",
				name, report.Err(), report.Warnings, text)
		}
	}
}

func TestCompatVersionFollowsMarathon(t *testing.T) {
	for version, want := range map[string]core.CompatVersion{"1.6.590": core.Compat1_6, "1.1.1": core.CompatOldest,
		"0.15.3": core.CompatOldest, "1.11.0-SNAPSHOT": core.Compat1_11, "": core.CompatNewest} {
		if st, _ := mustBuild(t, newSource("1.9.100", version)); st.CompatVersion() != want {
			t.Errorf("%q: got %s, want %s", version, st.CompatVersion(), want)
		}
	}
}

// Mesos rejects a framework that subscribes again with another principal.
func TestPrincipalIsFound(t *testing.T) { // UP3
	for name, c := range map[string]struct{ given, master, info, want string }{
		"given": {"p", "q", "r", "p"}, "none": {"", "", "", ""},
		"from the master": {"", "q", "r", "q"}, "from Marathon": {"", "", "r", "r"},
	} {
		src := newSource(`"marathon_config":{`, `"marathon_config":{"mesos_authentication_principal":"`+c.info+`",`)
		src.Principal, src.Mesos.Principal = c.given, c.master
		_, report := mustBuild(t, src)
		if report.Info.Principal != c.want {
			t.Errorf("%s: the principal is %q, want %q", name, report.Info.Principal, c.want)
		}
	}
}

// residentTask returns a task of /team/web on the volume team_web#data#<n>.
func residentTask(id, state string, n int) string {
	version := ""
	if state == "TASK_RUNNING" {
		version = `"version":"` + current + `",`
	}
	return fmt.Sprintf(`{"appId":"/team/web","host":"a1","id":"%s","slaveId":"S0","state":"%s",%s
		"localVolumes":[{"containerPath":"data","persistenceId":"team_web#data#%d"}]}`, id, state, version, n)
}

func residentSource(instances int, tasks ...string) *Source {
	src := newSource(`"instances":3`, persistent+fmt.Sprintf(`"instances":%d`, instances))
	src.Tasks = []byte(`{"tasks":[` + strings.Join(tasks, ",") + `]}`)
	return src
}

func TestResidentTaskKeepsItsIDAndReservation(t *testing.T) { // UP3
	u := uuid(1)
	for id, label := range map[string]string{
		"team_web.instance-" + u + "._app.7": "team_web.instance-" + u,
		"team_web.marathon-" + u + "._app.7": "team_web.marathon-" + u,
		"team_web." + u + ".7":               "team_web." + u,
		"team_web." + u:                      "team_web." + u,
		"team_web_" + u + ".7":               "team_web_" + u,
	} {
		for _, state := range []string{"TASK_RUNNING", "TASK_KILLED", "TASK_STAGING", "TASK_UNKNOWN", "TASK_LOST"} {
			count := 0
			if state == "TASK_RUNNING" {
				count = 1
			}
			st, report := mustBuild(t, residentSource(count, residentTask(id, state, 1)))
			list := slices.Collect(st.InstancesOf("/team/web"))
			if len(list) != 1 || report.Err() != nil || report.CountKept(KindVolume) != 1 {
				t.Fatalf("%s in %s: %d instances, %+v", id, state, len(list), report)
			}
			i, r := list[0], list[0].Reservation
			if string(i.Tasks[0].ID) != id || i.IsLaunched() != (count == 1) ||
				(i.Goal == core.GoalRunning) != (count == 1) ||
				r.ID != label || r.IsUnused || r.Principal != "marathon" || r.Volumes[0].ID != "team_web#data#1" {
				t.Errorf("%s in %s: %+v with %+v", id, state, i, r)
			}
		}
	}
}

func TestCrashedResidentReturnsToItsOwnVolume(t *testing.T) {
	scaledAway, crashed := "team_web."+uuid(1)+".1", "team_web."+uuid(2)+".4"
	for name, c := range map[string]struct {
		state   string
		failure core.TaskID
		certain bool
	}{
		"known by its state":        {"TASK_FAILED", "", true},
		"known by the last failure": {"TASK_STAGING", core.TaskID(crashed), true},
		"not known":                 {"TASK_STAGING", "", false},
	} {
		src := residentSource(1, residentTask(scaledAway, "TASK_KILLED", 1), residentTask(crashed, c.state, 2))
		src.Failures = map[core.PathID]*core.TaskFailure{"/team/web": {TaskID: c.failure}}
		st, report := mustBuild(t, src)
		waiting := slices.Collect(st.WaitingOf("/team/web"))
		warned := strings.Contains(fmt.Sprint(report.Warnings), "does not show which")
		if len(waiting) != 1 || warned == c.certain || c.certain &&
			waiting[0].Reservation.Volumes[0].ID != "team_web#data#2" {
			t.Errorf("%s: waiting %+v, warnings %q", name, waiting, report.Warnings)
		}
	}
}

func TestStoppedResidentPodKeepsItsVolume(t *testing.T) {
	for _, state := range []string{"TASK_KILLED", "TASK_STAGING"} {
		st, _ := mustBuild(t, newSource(`"localVolumes":[]`, `"localVolumes":[{"persistenceId":"pod#data#u"}]`,
			`"containerId":"pod.instance-`+uuid(1)+`.c.1","status":"TASK_RUNNING"`, `"status":"`+state+`"`,
			`"instances":2`, `"instances":1`))
		i := slices.Collect(st.InstancesOf("/pod"))[0]
		if i.Goal != core.GoalStopped || i.IsLaunched() || i.Reservation.Volumes[0].ID != "pod#data#u" ||
			i.Incarnation < 1e6 {
			t.Errorf("%s: instance = %+v, want it stopped, with volume pod#data#u and an incarnation of at least 1e6",
				state, i)
		}
		if i.IsRelaunched {
			t.Errorf("%s: the instance counts as relaunched, although no task ID shows that", state)
		}
	}
}

// Marathon 1.4 shows the start time of a staging task as null.
func TestBuildKeepsTasksThatHaveNotStarted(t *testing.T) {
	st, report := mustBuild(t, newSource(`"2020-05-07T09:00:02.000Z"`, "null", `"state":"TASK_RUNNING"`, `"state":"TASK_STAGING"`))
	if err := report.Err(); err != nil {
		t.Fatal(err)
	}

	i, exists := st.Instance(core.NewInstanceID("/team/web", uuid(1)))
	if !exists || i.Condition != core.Staging || i.Tasks[0].StartedAt != 0 {
		t.Errorf("instance = %+v, want a staging one without a start time", i)
	}
}
