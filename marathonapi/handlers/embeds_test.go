package handlers

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// read sends a GET request, validates the response against the OpenAPI document, and decodes it.
func read[T any](t *testing.T, s *Server, path string) (out T) {
	t.Helper()
	w := get(s, "GET", path)
	checkOpenAPI(t, "GET", path, "", reply{w.Result(), w.Body.String()})
	if err := json.Unmarshal(w.Body.Bytes(), &out); w.Code != 200 || err != nil {
		t.Fatalf("GET %s: %d %s: %v", path, w.Code, w.Body, err)
	}
	return out
}

// podOf returns a pod with two containers. The first has a health check and a port.
func podOf(id core.PathID, instances int) *core.Pod {
	port := 8080
	return &core.Pod{ID: id, Version: start, Role: "*", Scaling: core.PodScaling{Kind: "fixed", Instances: instances},
		ExecutorResources: core.ExecutorResources{CPUs: 0.1, Mem: 32, Disk: 10},
		Networks:          []core.Network{{Mode: core.NetworkHost}},
		Containers: []core.PodContainer{
			{Name: "web", Resources: core.PodResources{CPUs: 1, Mem: 64},
				Endpoints:   []core.Endpoint{{Name: "http", HostPort: &port}},
				HealthCheck: &core.PodHealthCheck{HTTP: &core.PodHTTPCheck{Endpoint: "http"}}},
			{Name: "side", Resources: core.PodResources{CPUs: 0.5, Mem: 32, GPUs: 1}}}}
}

// podInstanceIn returns a pod instance in the given condition whose web container has the given health.
func podInstanceIn(p *core.Pod, n int, c core.Condition, health core.Health) *core.Instance {
	id := core.NewInstanceID(p.ID, fmt.Sprintf("0ab6b7c1-9a3b-11ea-8d8e-%012d", n))
	i := &core.Instance{ID: id, Spec: p.ID, Pod: true, Version: p.Version, Role: "*", Condition: c,
		Since: start + 2000, Incarnation: 1,
		Agent: &core.AgentInfo{Host: "agent1", ID: "S0", Region: "eu", Zone: "z"}}
	for _, k := range p.Containers {
		i.Tasks = append(i.Tasks, core.Task{ID: id.TaskID(k.Name, 1), Container: k.Name, Condition: c,
			StartedAt: start + 3000, HostPorts: []int{31000 + n},
			Status: &core.TaskStatus{State: c.TaskState(), At: start + 4000, Healthy: health},
			IPs:    []core.IPAddress{{Address: "10.0.0.1", Protocol: "IPv4"}}})
	}
	return i
}

// TestPodStatus checks the status of pods, instances and containers in every condition.
func TestPodStatus(t *testing.T) {
	for _, c := range []struct {
		condition     core.Condition
		health        core.Health
		instance, pod string
	}{
		{core.Provisioned, core.HealthUnknown, render.PodPending, render.PodDegraded},
		{core.Staging, core.HealthUnknown, render.PodStaging, render.PodDegraded},
		{core.Starting, core.HealthUnknown, render.PodStaging, render.PodDegraded},
		{core.Running, core.Healthy, render.PodStable, render.PodStable},
		{core.Running, core.Unhealthy, render.PodDegraded, render.PodDegraded},
		{core.Running, core.HealthUnknown, render.PodDegraded, render.PodDegraded},
		{core.Unreachable, core.Healthy, render.PodDegraded, render.PodDegraded},
		{core.UnreachableInactive, core.Healthy, render.PodDegraded, render.PodDegraded},
		{core.Killing, core.Healthy, render.PodTerminal, render.PodDegraded},
		{core.Failed, core.HealthUnknown, render.PodPending, render.PodDegraded},
	} {
		st, p := state.New(), podOf("/p", 1)
		st.PutSpec(p)
		st.PutInstance(podInstanceIn(p, 0, c.condition, c.health))
		s, _ := staticServer(st)
		got := read[types.PodStatus](t, s, "/v2/pods/p::status")
		if got.Status != c.pod || len(got.Instances) != 1 || got.Instances[0].Status != c.instance {
			t.Errorf("%v, %v: pod %s, want %s; instances %+v, want %s", c.condition, c.health, got.Status, c.pod,
				got.Instances, c.instance)
		}
	}
	st, p := state.New(), podOf("/p", 2)
	st.PutSpec(p)
	st.PutInstance(podInstanceIn(p, 1, core.Running, core.Healthy))
	st.PutInstance(&core.Instance{ID: core.NewInstanceID("/p", "0ab6b7c1-9a3b-11ea-8d8e-000000000002"), Spec: "/p",
		Pod: true, Version: start, Condition: core.Scheduled})
	ill := podInstanceIn(p, 1, core.Running, core.Healthy)
	st.PutFailure(&core.TaskFailure{AppID: "/p", TaskID: ill.Tasks[1].ID, State: "TASK_FAILED", Message: "exit 3",
		Timestamp: start + 5000, Version: start})
	s, _ := staticServer(st)
	for _, path := range []string{"/v2/pods/::status", "/v2/groups"} {
		if w := get(s, "GET", path); !strings.Contains(w.Body.String(), `"agentHostname":"agent1"`) {
			t.Errorf("GET %s = %s, want agentHostname agent1", path, w.Body)
		}
	}
	got := read[types.PodStatus](t, s, "/v2/pods/p::status")
	if got.Status != render.PodDegraded || len(got.Instances) != 1 || len(got.History) != 1 ||
		got.History[0].Message != "exit 3" || got.History[0].Containers[0].LastState != "TaskFailed" {
		t.Fatalf("pod status = %+v, want degraded, with 1 instance and 1 past failure \"exit 3\"", got)
	}
	i := got.Instances[0]
	web := i.Containers[0]
	if i.Resources == nil || i.Resources.CPUs != 1.6 || i.Resources.Mem != 128 || i.Resources.GPUs != 1 ||
		i.AgentZone != "z" || i.Networks[0].Addresses[0] != "10.0.0.1" {
		t.Errorf("instance %+v", i)
	}
	if web.Status != "TASK_RUNNING" || len(web.Endpoints) != 1 || *web.Endpoints[0].HostPort != 31001 ||
		!*web.Endpoints[0].Healthy ||
		web.Conditions[0].Reason != "health-reported-by-mesos" || web.Conditions[0].Value != "true" ||
		len(i.Containers[1].Conditions) != 0 {
		t.Errorf("container %+v", web)
	}
}

// serverWithDeployment returns a server with a deployment whose step is waiting for an app to become ready.
func serverWithDeployment(current int) *Server {
	st := populatedState(1, 2)
	id := core.PathID("/group-0/app-0")
	app, _ := st.Spec(id)
	gated := *app.(*core.App)
	gated.ReadinessChecks = []core.ReadinessCheck{{Name: "ready", HTTPStatusCodesForReady: []int{200}}}
	st.PutSpec(&gated)
	st.PutDeployment(&core.Deployment{ID: "d1", Version: start, CurrentStep: current,
		Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionScale, Spec: id, Version: start}}}}})
	st.SetStall(state.Stall{Deployment: "d1", Since: start + 1000, Spec: id, Missing: 1})
	st.PutFailure(&core.TaskFailure{AppID: id, State: "TASK_FAILED", Message: "exit 1", Timestamp: start,
		Version: start})
	n := 0
	for i := range st.InstancesOf(id) {
		r := state.Readiness{Name: "ready", Task: i.Tasks[0].ID, Instance: i.ID}
		if n++; n == 1 {
			r.Ready, r.LastStatus, r.ContentType, r.Body = true, 200, "text/plain", "fine"
			i.IsReady = true
		}
		st.SetReadiness(r)
	}
	s, _ := staticServer(waitingApp(st))
	return s
}

// Readiness results are included for apps on request, and always for running actions.
func TestReadinessResults(t *testing.T) {
	s := serverWithDeployment(1)
	type results struct {
		Results []types.ReadinessResult `json:"readinessCheckResults"`
	}
	check := func(where string, got []types.ReadinessResult) {
		if len(got) != 2 || !got[0].Ready || got[0].LastResponse == nil || got[0].LastResponse.Body != "fine" ||
			got[1].Ready || got[1].LastResponse != nil || got[1].Name != "ready" {
			t.Errorf("%s: readiness results = %+v, want one ready with body \"fine\" and one unready without a "+
				"response", where, got)
		}
	}
	check("app", read[struct{ App results }](t, s, "/v2/apps/group-0/app-0?embed=app.readiness").App.Results)
	check("action", read[[]struct{ CurrentActions []results }](t, s, "/v2/deployments")[0].CurrentActions[0].Results)
	if w := get(s, "GET", "/v2/apps/group-0/app-0"); strings.Contains(w.Body.String(), "readinessCheckResults") {
		t.Errorf("the response contains a field that was not requested: %s", w.Body)
	}
}

// TestStallEmbed checks that embed=stall reports why and since when a deployment waits, and its last failure (D-02).
func TestStallEmbed(t *testing.T) {
	s := serverWithDeployment(1)
	type stalled struct {
		Stall *struct {
			Since, WaitingFor, Spec, Text string
			Missing                       int
			LastTaskFailure               *struct{ Message string }
		}
	}
	got := read[[]stalled](t, s, "/v2/deployments?embed=stall")[0].Stall
	if got == nil || got.WaitingFor != "readiness" ||
		!strings.Contains(got.Text, "1 of 2 instances have not passed their readiness check") || got.Missing != 1 ||
		got.Spec != "/group-0/app-0" || got.Since != "2020-05-07T09:00:01.000Z" ||
		got.LastTaskFailure == nil || got.LastTaskFailure.Message != "exit 1" {
		t.Errorf("stall = %+v, want /group-0/app-0 waiting for readiness, with last failure \"exit 1\"", got)
	}
	if got := read[[]stalled](t, s, "/v2/deployments")[0].Stall; got != nil {
		t.Errorf("stall = %+v, want none unless it is requested", got)
	}
}

// A stored deployment that has not started is listed with step 0 and no actions (D-26).
func TestPlanIsListedBeforeItRuns(t *testing.T) {
	type plan struct {
		ID             string
		CurrentStep    int
		TotalSteps     int
		AffectedApps   []string
		CurrentActions []any
	}
	for current, actions := range []int{0, 1} {
		got := read[[]plan](t, serverWithDeployment(current), "/v2/deployments")
		if len(got) != 1 || got[0].ID != "d1" || got[0].CurrentStep != current || got[0].TotalSteps != 1 ||
			len(got[0].CurrentActions) != actions || got[0].CurrentActions == nil ||
			!slices.Equal(got[0].AffectedApps, []string{"/group-0/app-0"}) {
			t.Errorf("step %d: %+v", current, got)
		}
	}
}

// On request, the queue includes each agent's last unused offer with its resources.
func TestLastUnusedOffers(t *testing.T) {
	s, _ := staticServer(waitingApp(state.New()))
	item := read[struct{ Queue []render.QueueItem }](t, s, "/v2/queue?embed=lastUnusedOffers").Queue[0]
	if len(item.Unused) != 1 || item.Summary.Unused != 3 || item.Count != 1 {
		t.Fatalf("queue item = %+v, want count 1, 3 unused offers and 1 of them embedded", item)
	}
	u := item.Unused[0]
	if u.Offer.Hostname != "agent-7" || u.Offer.AgentID != "S7" || u.Offer.ID != "o1" ||
		!slices.Equal(u.Reason, []string{"InsufficientMemory"}) || u.Timestamp != start {
		t.Errorf("offer %+v", u)
	}
	if got, err := json.Marshal(u.Offer.Attributes); err != nil ||
		string(got) != `[{"name":"rack","text":"r1"},{"name":"level","scalar":3.5},`+
			`{"name":"slots","ranges":[{"begin":20,"end":30},{"begin":1,"end":2}]},{"name":"kinds","set":["b","a"]}]` {
		t.Errorf("attributes %s, %v", got, err)
	}
	names := ""
	for _, r := range u.Offer.Resources {
		names += r.Name + " " + r.Role + ","
		if (r.Name == "ports") != (len(r.Ranges) == 1) || (r.Name == "ports") == (r.Scalar != nil) {
			t.Errorf("resource %+v", r)
		}
	}
	if names != "cpus *,mem *,disk *,ports *," {
		t.Errorf("resources %s", names)
	}
	for _, row := range item.Summary.LaunchAttempt {
		if (row.Declined == 3) != (row.Reason == "InsufficientMemory") {
			t.Errorf("launch attempt %+v", row)
		}
	}
	if w := get(s, "GET", "/v2/queue"); strings.Contains(w.Body.String(), "lastUnusedOffers") {
		t.Errorf("the response contains a field that was not requested: %s", w.Body)
	}
}

// TestTreeVersions checks that every version of the root and of a group can be read, newest first.
func TestTreeVersions(t *testing.T) {
	r := newRig(t, Config{}, nil)
	r.must(200, "PUT", "/v2/groups/g", `{"apps":[{"id":"a","cmd":"sleep 1","instances":0}]}`)
	r.must(201, "PUT", "/v2/apps/b", `{"cmd":"sleep 1","instances":0}`)
	r.must(200, "PUT", "/v2/apps/g/a", `{"cmd":"sleep 2"}`)
	r.must(200, "DELETE", "/v2/groups/g?force=true", "")
	var versions []string
	if err := json.Unmarshal([]byte(r.must(200, "GET", "/v2/groups/versions", "").body), &versions); err != nil ||
		len(versions) != 4 || !slices.IsSortedFunc(versions, func(a, b string) int { return strings.Compare(b, a) }) {
		t.Fatalf("group versions = %v, %v; want 4, newest first", versions, err)
	}
	for n, want := range []struct{ has, hasNot, group string }{
		{`"id":"/b"`, `"id":"/g"`, ""}, {`"cmd":"sleep 2"`, `"none"`, `"cmd":"sleep 2"`},
		{`"id":"/b"`, `"cmd":"sleep 2"`, `"cmd":"sleep 1"`}, {`"id":"/g/a"`, `"id":"/b"`, `"id":"/g/a"`},
	} {
		root := r.must(200, "GET", "/v2/groups/versions/"+versions[n], "")
		if !strings.Contains(root.body, want.has) || strings.Contains(root.body, want.hasNot) ||
			!strings.Contains(root.body, `"version":"`+versions[n]+`"`) {
			t.Errorf("version %d: %s", n, root.body)
		}
		group := r.do("GET", "/v2/groups/g/versions/"+versions[n], "")
		if (group.StatusCode == 200) != (want.group != "") || !strings.Contains(group.body, want.group) {
			t.Errorf("group at version %d: %d %s", n, group.StatusCode, group.body)
		}
	}
	r.must(404, "GET", "/v2/groups/versions/2001-01-01T00:00:00.000Z", "")
	r.must(404, "GET", "/v2/groups/g/versions", "")
	r.must(422, "GET", "/v2/groups/versions/soon", "")
}

// The version that an update returns is a valid rollback target even if the update changed nothing. Scripts that
// repeatedly PUT the same file save that version.
func TestNoOpUpdateVersionIsValid(t *testing.T) {
	const first, second = `{"apps":[{"id":"a","cmd":"sleep 1","instances":0}]}`,
		`{"apps":[{"id":"a","cmd":"sleep 2","instances":0}]}`
	for _, again := range [][3]string{{"PUT", "/v2/groups/g?force=true", first},
		{"PUT", "/v2/apps/g/a?force=true", `{"cmd":"sleep 1"}`},
		{"PATCH", "/v2/apps", `[{"id":"/g/a","cmd":"sleep 1"}]`}, {"PUT", "/v2/groups/g?force=true", `{"scaleBy":1}`},
		{"PUT", "/v2/groups?force=true", `{}`}} {
		r := newRig(t, Config{}, nil)
		r.must(200, "PUT", "/v2/groups/g", first)
		var kept struct{ Version string }
		if err := json.Unmarshal([]byte(r.must(200, again[0], again[1], again[2]).body), &kept); err != nil {
			t.Fatal(err)
		}
		r.must(200, "GET", "/v2/groups/g/versions/"+kept.Version, "")
		r.must(200, "PUT", "/v2/groups/g?force=true", second)
		r.must(200, "PUT", "/v2/groups/g?force=true", `{"version":"`+kept.Version+`"}`)
		if a := r.must(200, "GET", "/v2/apps/g/a", ""); !strings.Contains(a.body, `"cmd":"sleep 1"`) {
			t.Errorf("%v: app = %s, want the original cmd", again, a.body)
		}
		var versions []string
		if err := json.Unmarshal([]byte(r.must(200, "GET", "/v2/groups/versions", "").body), &versions); err != nil ||
			len(versions) != 4 {
			t.Errorf("%v: versions = %v, %v; want one for each of the 4 requests", again, versions, err)
		}
	}
}

// An app can roll back to the version returned by a no-op PUT, which is a version of the tree. It
// cannot roll back to a version from before its creation.
func TestAppAtVersionOfTree(t *testing.T) {
	r := newRig(t, Config{}, nil)
	put := func(status int, id, cmd string) (rollback string) {
		var answer struct{ Version string }
		body := r.must(status, "PUT", "/v2/apps/"+id+"?force=true", `{"cmd":"`+cmd+`","instances":0}`).body
		if err := json.Unmarshal([]byte(body), &answer); err != nil {
			t.Fatal(err)
		}
		return `{"version":"` + answer.Version + `"}`
	}
	before := put(201, "earlier", "sleep 1")
	put(201, "a", "sleep 1")
	put(201, "later", "sleep 1")
	kept := put(200, "a", "sleep 1")
	put(200, "a", "sleep 2")
	r.must(404, "PUT", "/v2/apps/a?force=true", before)
	r.must(200, "PUT", "/v2/apps/a?force=true", kept)
	if a := r.must(200, "GET", "/v2/apps/a", ""); !strings.Contains(a.body, `"cmd":"sleep 1"`) {
		t.Errorf("app = %s, want the original cmd", a.body)
	}
}

// Every change gives its version to all groups in the tree. A group therefore shows the newest version, and rolling
// back to that version loses nothing.
func TestGroupsShareOneVersion(t *testing.T) {
	r := newRig(t, Config{}, nil)
	r.must(200, "PUT", "/v2/groups/g", `{"apps":[{"id":"a","cmd":"sleep 1","instances":0}],"groups":[{"id":"h"}]}`)
	r.must(201, "POST", "/v2/groups", `{"id":"/other"}`)
	for n, change := range [][3]string{{"POST", "/v2/apps", `{"id":"/g/b","cmd":"sleep 1","instances":0}`},
		{"PUT", "/v2/apps/g/a", `{"cmd":"sleep 2"}`},
		{"POST", "/v2/apps", `{"id":"/elsewhere/c","cmd":"sleep 1","instances":0}`},
		{"DELETE", "/v2/apps/elsewhere/c", ""}, {"PATCH", "/v2/groups/other", `{"enforceRole":true}`}} {
		body := r.do(change[0], change[1], change[2]).body
		var answer, shown struct{ Version string }
		if err := json.Unmarshal([]byte(r.must(200, "GET", "/v2/groups", "").body), &shown); err != nil {
			t.Fatal(err)
		}
		if json.Unmarshal([]byte(body), &answer) == nil && answer.Version != shown.Version {
			t.Errorf("change %d returned version %s, but the root group has %s", n, answer.Version, shown.Version)
		}
		for _, g := range []string{"/v2/groups/g", "/v2/groups/g/h", "/v2/groups/other",
			"/v2/groups/g/versions/" + shown.Version} {
			if text := r.must(200, "GET", g, "").body; !strings.Contains(text,
				`"dependencies":[],"version":"`+shown.Version+`"`) {
				t.Errorf("change %d, %s: %s is not the version of the tree: %s", n, g, shown.Version, text)
			}
		}
	}
}

// Every stalled deployment reports why it waits, but the closest match is computed for only a limited number of them.
func TestManyStalls(t *testing.T) {
	st := waitingApp(state.New())
	for n := range maxFullExplanations + 2 {
		id := fmt.Sprintf("d%d", n)
		st.PutDeployment(&core.Deployment{ID: id, Version: start, CurrentStep: 1,
			Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionScale, Spec: "/w", Version: start}}}}})
		st.SetStall(state.Stall{Deployment: id, Since: start, Spec: "/w", Missing: 1})
	}
	s, _ := staticServer(st)
	s.cfg.Offers = offers.Config{AcceptedRolesDefault: "any", GPUBehavior: "restricted", DefaultExecutor: "//cmd",
		BridgeName: "b"}
	body := get(s, "GET", "/v2/deployments?embed=stall").Body.String()
	if all, full := strings.Count(body, `"waitingFor":"resources"`),
		strings.Count(body, "; the closest match is agent-7"); all != maxFullExplanations+2 || full != maxFullExplanations {
		t.Errorf("%d of %d stalls are reported, %d in full; want all, maxFullExplanations in full",
			all, maxFullExplanations+2, full)
	}
}
