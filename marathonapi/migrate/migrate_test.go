package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

const uuid = "0ab6b7c1-9a3b-11ea-8d8e-7085c2d6b5a1"

// source is a small Marathon; edits replace parts of its texts.
func source(edits ...string) Source {
	info := `{"frameworkId":"f-1","marathon_config":{"mesos_role":"prod","features":[],"default_network_name":null,"new_group_enforce_role":"off"}}`
	groups := `{"id":"/","apps":[],"groups":[{"id":"/team","apps":[
		{"id":"/team/web","cmd":"sleep 1","instances":3,"cpus":0.1,"mem":32,"role":"prod","portDefinitions":[{"port":10000,"protocol":"tcp"}],
		 "version":"2020-05-07T10:00:00.000Z","versionInfo":{"lastScalingAt":"2020-05-07T10:00:00.000Z","lastConfigChangeAt":"2020-05-07T09:00:00.000Z"},
		 "tasksRunning":3,"tasksStaged":0,"tasksHealthy":0,"tasksUnhealthy":0,"deployments":[]}],
		"groups":[],"pods":[],"dependencies":["/base"],"version":"2020-05-07T10:00:00.000Z"},
		{"id":"/base","apps":[],"groups":[],"dependencies":[],"version":"2020-05-07T08:00:00.000Z"}],"dependencies":[],"version":"2020-05-07T10:00:00.000Z"}`
	task := func(n int, state, version string) string {
		return fmt.Sprintf(`{"appId":"/team/web","host":"a1","id":"team_web.instance-%s%d._app.%d","ipAddresses":[{"ipAddress":"10.0.0.1","protocol":"IPv4"}],"ports":[%d],
			"servicePorts":[10000],"slaveId":"S0","state":"%s","stagedAt":"2020-05-07T09:00:01.000Z","startedAt":"2020-05-07T09:00:02.000Z","version":"%s",
			"localVolumes":[],"region":"eu","zone":"z1","role":"prod","healthCheckResults":[{"alive":%v,"consecutiveFailures":0}]}`,
			uuid[:len(uuid)-1], n, n, 31000+n, state, version, n != 2)
	}
	tasks := `{"tasks":[` + task(1, "TASK_RUNNING", "2020-05-07T09:00:00.000Z") + `,` +
		task(2, "TASK_RUNNING", "2020-05-07T10:00:00.000Z") + `,` +
		task(3, "TASK_UNREACHABLE", "2020-05-07T10:00:00.000Z") + `,` + task(4, "TASK_FAILED", "2020-05-07T10:00:00.000Z") + `,
		{"appId":"/gone","id":"gone.instance-` + uuid + `._app.1","state":"TASK_RUNNING"},
		{"appId":"/team/web","id":"team_web.` + uuid + `","state":"TASK_RUNNING"}]}`
	pods := `[{"id":"/pod","version":"2020-05-07T10:00:00.000Z","scaling":{"kind":"fixed","instances":2},"containers":[{"name":"c","resources":{"cpus":0.1,"mem":32},
		"exec":{"command":{"shell":"x"}},"endpoints":[{"name":"e","hostPort":0,"containerPort":2},{"name":"f","containerPort":1}]}],"networks":[{"mode":"container","name":"n"}]}]`
	instance := func(n int, reference string, status string) string {
		return fmt.Sprintf(`{"id":"pod.instance-%s%d","agentHostname":"a2","agentId":"S1","status":"STABLE","statusSince":"2020-05-07T10:00:05.000Z",
			"specReference":"/v2/pods/pod::versions/%s","networks":[{"name":"n","addresses":["10.1.0.%d"]}],"localVolumes":[],"role":"prod",
			"containers":[{"name":"c","status":"%s","statusSince":"2020-05-07T10:00:04.000Z","containerId":"pod.instance-%s%d.c.1","endpoints":[{"name":"e","allocatedHostPort":31500},{"name":"f"}]}]}`,
			uuid[:len(uuid)-1], n, reference, n, status, uuid[:len(uuid)-1], n)
	}
	statuses := `[{"id":"/pod","instances":[` + instance(1, "2020-05-07T10:00:00.000Z", "TASK_RUNNING") + `,` +
		instance(2, "2020-05-07T09:30:00.000Z", "TASK_RUNNING") + `]}]`
	agents := `{"slaves":[{"id":"S0","attributes":{"rack":"r1","num":1.5}}]}`
	r := strings.NewReplacer(edits...)
	return Source{Info: []byte(r.Replace(info)), Groups: []byte(r.Replace(groups)), Tasks: []byte(r.Replace(tasks)),
		Deployments: []byte(r.Replace(`[]`)),
		Pods:        []byte(r.Replace(pods)), PodStatuses: []byte(r.Replace(statuses)),
		Agents: []byte(r.Replace(agents)), Principal: "marathon",
		Running: map[core.TaskID]bool{},
		Version: func(core.PathID, bool, core.Timestamp) ([]byte, error) { return nil, nil }}
}

// TestBuild: what Marathon shows is what a server loads; stamps stay, so that nothing is outdated that was not (U3).
func TestBuild(t *testing.T) {
	src := source()
	src.Running[core.TaskID("team_web.instance-"+uuid[:len(uuid)-1]+"1._app.1")],
		src.Running[core.TaskID("pod.instance-"+uuid[:len(uuid)-1]+"1.c.1")] = true, true
	src.Version = func(id core.PathID, pod bool, at core.Timestamp) ([]byte, error) {
		if pod {
			var text = string(src.Pods)
			return []byte(strings.Replace(text[1:len(text)-1], `"instances":2`, `"instances":1`, 1)), nil
		}
		return []byte(`{"id":"` + string(id) + `","cmd":"sleep 1","instances":1,"cpus":0.1,"mem":32,"role":"prod","portDefinitions":[{"port":10000,"protocol":"tcp"}],"version":"` + at.String() + `"}`), nil
	}
	st, report, err := Build(src, false)
	if err != nil {
		t.Fatal(err)
	}
	if report.FrameworkID != "f-1" || st.Connection(core.Mesos).FrameworkID != "f-1" || report.Groups != 2 ||
		report.Apps != 1 || report.Pods != 1 || report.Tasks != 5 {
		t.Errorf("%+v", report)
	}
	if len(report.Left) != 2 || !strings.Contains(strings.Join(report.Left, "\n"), "/gone is not there") ||
		!strings.Contains(strings.Join(report.Left, "\n"), "before 1.4") || len(report.Warnings) > 0 {
		t.Errorf("left %q, warnings %q", report.Left, report.Warnings)
	}
	spec, _ := st.Spec("/team/web")
	if spec.SpecVersion().String() != "2020-05-07T10:00:00.000Z" ||
		spec.Stamps().LastConfigChangeAt.String() != "2020-05-07T09:00:00.000Z" || spec.SpecRole() != "prod" {
		t.Errorf("app %+v", spec)
	}
	if old, ok := st.SpecAt("/team/web", spec.Stamps().LastConfigChangeAt); !ok || old.InstanceCount() != 1 {
		t.Errorf("the version that a task runs is not there: %+v", old)
	}
	if g, ok := st.Group("/team"); !ok || !slices.Equal(g.Dependencies, []core.PathID{"/base"}) {
		t.Errorf("group %+v", g)
	}
	instances := slices.Collect(st.InstancesOf("/team/web"))
	if len(instances) != 3 {
		t.Fatalf("%d instances", len(instances))
	}
	for n, i := range instances {
		task := i.Tasks[0]
		want := []core.Condition{core.Running, core.Running, core.Unreachable}[n]
		if i.Condition != want || task.Condition != want || task.HostPorts[0] != 31001+n || i.Agent.Host != "a1" ||
			i.Agent.Region != "eu" || i.Incarnation != n+1 ||
			len(i.Agent.Attributes) != 2 || i.Agent.Attributes[1] != (core.Attribute{Name: "rack", Value: "r1"}) ||
			i.Agent.Attributes[0].Value != "1.5" || task.IPs[0].Address != "10.0.0.1" {
			t.Errorf("instance %+v of %+v", i, i.Agent)
		}
		if name, err := core.ParseTaskID(task.ID); err != nil || name.Instance != i.ID {
			t.Errorf("a status of task %s would not find instance %s", task.ID, i.ID)
		}
		if alive, known := st.LastAlive(i.ID); !known || alive != (n != 1) {
			t.Errorf("%s: alive %v %v", i.ID, alive, known)
		}
		if outdated := i.Version < spec.Stamps().LastConfigChangeAt; outdated {
			t.Errorf("%s would be replaced", i.ID)
		}
	}
	pod, _ := st.Spec("/pod")
	for i := range st.InstancesOf("/pod") {
		if !i.Pod || i.Condition != core.Running || !slices.Equal(i.Tasks[0].HostPorts, []int{31500, 0}) ||
			i.Version < pod.Stamps().LastConfigChangeAt {
			t.Errorf("pod instance %+v of %+v", i, pod.Stamps())
		}
	}
}

// TestOrderOfEndpoints: Marathon shows the endpoints of a container in an order of its own; each keeps its port.
func TestOrderOfEndpoints(t *testing.T) {
	src := source(`{"name":"e","allocatedHostPort":31500},{"name":"f"}`,
		`{"name":"f"},{"name":"e","allocatedHostPort":31500}`)
	src.Version = func(_ core.PathID, pod bool, _ core.Timestamp) ([]byte, error) {
		if pod { // in which f came first
			e, f := `{"name":"e","hostPort":0,"containerPort":2}`, `{"name":"f","containerPort":1}`
			return []byte(strings.Replace(string(src.Pods[1:len(src.Pods)-1]), e+","+f, f+","+e, 1)), nil
		}
		return nil, nil
	}
	st, _, err := Build(src, false)
	if err != nil {
		t.Fatal(err)
	}
	instances := slices.Collect(st.InstancesOf("/pod"))
	for n, want := range [][]int{{31500, 0}, {0, 31500}} {
		if got := instances[n].Tasks[0].HostPorts; !slices.Equal(got, want) {
			t.Errorf("%s has the ports %v, want %v", instances[n].ID, got, want)
		}
	}
}

// TestAttributeText: what the master lists reads as in an offer, or constraints take one value for two (behaviour.md
// 5.5.1).
func TestAttributeText(t *testing.T) {
	for listed, want := range map[string]string{`"r1"`: "r1", `"a, b"`: "a, b", `2.0`: "2", `1.23456`: "1.235",
		`"[1-5, 7-9]"`: "[1-5,7-9]", `"{b, a}"`: "{a,b}", `""`: ""} {
		if got := attributeText([]byte(listed)); got != want {
			t.Errorf("%s reads %q, want %q", listed, got, want)
		}
	}
}

// What stands in the way of a move without loss is told, all of it at once (U3).
func TestBuildRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		edits []string
		want  []string
		force bool // helps
	}{
		"never registered": {[]string{`"frameworkId":"f-1"`, `"frameworkId":null`},
			[]string{"never registered"}, false},
		"running deployment":          {[]string{`[]`, `[]`, `{"id":"/","apps"`, `{"id":"/","apps"`}, nil, true},
		"an account that sees a part": {nil, []string{"Mesos runs 1 tasks for this Marathon that it does not show, as hidden.instance-1"}, true},
		"no JSON":                     {[]string{`{"slaves"`, `<html>`}, []string{"agents of the Mesos master"}, false},
	} {
		src := source(c.edits...)
		if name == "running deployment" {
			src.Deployments, c.want = []byte(`[{"id":"d-1"}]`), []string{"deployment d-1 runs"}
		}
		if name == "an account that sees a part" {
			src.Running["hidden.instance-1"] = true
		}
		_, _, err := Build(src, false)
		for _, w := range c.want {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%s: %v, want %s", name, err, w)
			}
		}
		if _, _, err := Build(src, true); (err == nil) != c.force {
			t.Errorf("%s: with force %v", name, err)
		}
	}
}

// TestOddDefinitions: one odd definition stops nothing. What only breaks a rule goes on running as it is; what cannot
// be read is left out with its tasks, and named.
func TestOddDefinitions(t *testing.T) {
	for name, c := range map[string]struct {
		edits             []string
		apps, pods, tasks int
		warning, left     string
	}{
		"role of another time": {[]string{`"mem":32,"role":"prod"`, `"mem":32,"role":"old"`}, 1, 1, 5,
			"app /team/web is taken as it is", ""},
		"unknown operator": {[]string{`"cmd":"sleep 1"`, `"cmd":"sleep 1","constraints":[["rack","NEAR","r1"]]`},
			1, 1, 5, "/team/web is taken as it is", ""},
		"pod of a role": {[]string{`"scaling":{`, `"role":"old","scaling":{`}, 1, 1, 5,
			"pod /pod is taken as it is", ""},
		"app that is no app": {[]string{`"mem":32,"role"`, `"mem":"x","role"`}, 0, 1, 2, "", "app /team/web: "},
		"app without a version": {[]string{`"portDefinitions"`, `"version":7,"portDefinitions"`,
			`"version":"2020-05-07T10:00:00.000Z","versionInfo"`, `"versionInfo"`}, 0, 1, 2, "", "app /team/web: "},
		"id of the root": {[]string{`"id":"/team/web"`, `"id":"/"`}, 0, 1, 2, "", "app /: "},
		"pod that is no pod": {[]string{`"resources":{"cpus":0.1`, `"resources":{"cpus":"x"`}, 1, 0, 3, "",
			"pod /pod: "},
		"odd task": {[]string{`"ports":[31001]`, `"ports":"31001"`}, 1, 1, 4, "", "task team_web.instance-"},
		"odd pod instance": {[]string{`"allocatedHostPort":31500`, `"allocatedHostPort":"x"`}, 1, 1, 3, "",
			"instances of pod /pod: "},
	} {
		t.Run(name, func(t *testing.T) {
			st, report, err := Build(source(c.edits...), false)
			if err != nil {
				t.Fatal(err)
			}
			if report.Apps != c.apps || report.Pods != c.pods || report.Tasks != c.tasks {
				t.Errorf("%+v", report)
			}
			if all := strings.Join(report.Warnings, "\n"); !strings.Contains(all, c.warning) {
				t.Errorf("warnings %q", all)
			}
			if all := strings.Join(report.Left, "\n"); !strings.Contains(all, c.left) {
				t.Errorf("left %q", all)
			}
			if s, ok := st.Spec("/team/web"); ok && s.SpecVersion().String() != "2020-05-07T10:00:00.000Z" {
				t.Errorf("version %s", s.SpecVersion())
			}
		})
	}
}

// Mesos refuses a framework that comes back with another principal, so whoever did not name it is told.
func TestPrincipalIsTold(t *testing.T) { // U3
	for name, c := range map[string]struct {
		told, master, info string
		warned             bool
	}{
		"told": {"p", "p", "p", false}, "none": {"", "", "", false},
		"the master knows it": {"", "p", "", true}, "Marathon shows it": {"", "", "p", true},
	} {
		src := source(`"marathon_config":{`, `"marathon_config":{"mesos_authentication_principal":"`+c.info+`",`)
		src.Principal, src.Registered = c.told, c.master
		_, report, err := Build(src, false)
		if err != nil {
			t.Fatal(err)
		}
		if all := strings.Join(report.Warnings, "\n"); c.warned != strings.Contains(all,
			"--mesos_authentication_principal p") {
			t.Errorf("%s: warnings %q", name, all)
		}
	}
}

// Reservations keep Marathon's ids, so that their volumes find their owners (U3, behaviour 5.6).
func TestBuildResidents(t *testing.T) {
	resident := `"residency":{"taskLostBehavior":"WAIT_FOREVER","relaunchEscalationTimeoutSeconds":3600},"unreachableStrategy":"disabled","container":{"type":"MESOS",` +
		`"volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":10}}]},"instances":3`
	st, _, err := Build(source(`"instances":3`, resident, `"localVolumes":[],"region"`,
		`"localVolumes":[{"runSpecId":"/team/web","containerPath":"data","uuid":"u","persistenceId":"team_web#data#u"}],"region"`), false)
	if err != nil {
		t.Fatal(err)
	}
	for i := range st.InstancesOf("/team/web") {
		r := i.Reservation
		if r == nil || r.ID != string(i.ID) || r.New || r.Principal != "marathon" || len(r.Volumes) != 1 ||
			r.Volumes[0] != (core.Volume{ID: "team_web#data#u", ContainerPath: "data"}) {
			t.Errorf("%s holds %+v", i.ID, r)
		}
	}
}

// TestBuildRests: resident instances whose tasks have ended rest on their volumes, in every form in which versions of
// Marathon show them, and nobody is asked to scale anything: that would destroy them (U3).
func TestBuildRests(t *testing.T) {
	resident := `"residency":{"taskLostBehavior":"WAIT_FOREVER","relaunchEscalationTimeoutSeconds":3600},"unreachableStrategy":"disabled","container":{"type":"MESOS",` +
		`"volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":10}}]},"instances":0`
	for name, c := range map[string]struct {
		id, state, more string
		task            bool // its id stays
		left            int
	}{
		"suspended":          {"team_web.instance-" + uuid + "._app.7", "TASK_KILLED", "", true, 0},
		"failed":             {"team_web.instance-" + uuid + "._app.7", "TASK_FAILED", "", true, 0},
		"lost":               {"team_web.instance-" + uuid + "._app.7", "TASK_LOST", "", true, 0},
		"reserved up to 1.8": {"team_web.marathon-" + uuid + "._app.7", "TASK_STAGING", "", false, 0},
		"id before 1.4":      {"team_web." + uuid + ".7", "TASK_KILLED", "", false, 0},
		"runs from before": {"team_web." + uuid + ".7", "TASK_RUNNING", `"version":"2020-05-07T10:00:00.000Z",`,
			false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			src := source(`"instances":3`, resident)
			src.Tasks = []byte(`{"tasks":[{"appId":"/team/web","host":"a1","id":"` + c.id +
				`","ports":[],"slaveId":"S0","state":"` + c.state + `",` + c.more +
				`"localVolumes":[{"runSpecId":"/team/web","containerPath":"data","uuid":"u","persistenceId":"team_web#data#u"}],"role":"prod"}]}`)
			st, report, err := Build(src, false)
			if err != nil || strings.Contains(fmt.Sprint(report.Warnings), "/team/web") || len(report.Left) != c.left {
				t.Fatalf("%v, %+v", err, report)
			}
			list := slices.Collect(st.InstancesOf("/team/web"))
			if len(list) != 1 {
				t.Fatalf("%d instances", len(list))
			}
			i := list[0]
			if i.Goal != core.GoalStopped || i.Launched() || i.Incarnation != 7 || i.Agent.ID != "S0" ||
				i.Version == 0 || i.ID.Spec() != "/team/web" {
				t.Errorf("%+v", i)
			}
			if r := i.Reservation; r.New || r.Orphaned != 0 || r.Volumes[0].ID != "team_web#data#u" ||
				!strings.HasPrefix(c.id, r.ID) {
				t.Errorf("holds %+v", r)
			}
			if same := string(i.Tasks[0].ID) == c.id; same != c.task {
				t.Errorf("task %s", i.Tasks[0].ID)
			}
		})
	}
}

// TestBuildPodRests is the same for pods.
func TestBuildPodRests(t *testing.T) {
	src := source(`"localVolumes":[]`, `"localVolumes":[{"containerPath":"data","persistenceId":"pod#data#u"}]`)
	src.PodStatuses = []byte(strings.Replace(strings.Replace(string(src.PodStatuses), "TASK_RUNNING", "TASK_KILLED",
		1), `"containerId":"pod.instance-`+uuid[:len(uuid)-1]+`1.c.1",`, "", 1))
	st, report, err := Build(src, false)
	if err != nil || report.Pods != 1 {
		t.Fatalf("%v, %+v", err, report)
	}
	var goals []core.Goal
	for i := range st.InstancesOf("/pod") {
		goals = append(goals, i.Goal)
		if many := i.Incarnation > 1e6; many != (i.Goal == core.GoalStopped) {
			t.Errorf("incarnation %d: a task id could come twice", i.Incarnation)
		}
		if i.Reservation == nil || i.Reservation.Volumes[0].ID != "pod#data#u" ||
			i.Launched() != (i.Goal == core.GoalRunning) {
			t.Errorf("%+v", i)
		}
	}
	if !slices.Equal(goals, []core.Goal{core.GoalStopped, core.GoalRunning}) {
		t.Errorf("goals %v", goals)
	}
}
