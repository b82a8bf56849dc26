package handlers

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/offers/inspect"
)

// isolationRig sends the requests of several users to a real scheduler loop.
type isolationRig struct {
	*rig
	handler http.Handler
}

func newIsolationRig(t *testing.T) isolationRig {
	r := newRig(t, Config{}, nil)
	return isolationRig{r, guardedServer(t, r.Server)}
}

// expect sends a request of the form "METHOD path" and checks the status.
func (r isolationRig) expect(status int, user, request, body string) gjson.Result {
	r.Helper()
	method, path, _ := strings.Cut(request, " ")
	got := requestAs(r.handler, user, method, path, body)
	if got.Code != status {
		r.Fatalf("%s as %s: %d %.400s, want %d", request, user, got.Code, got.Body, status)
	}
	return gjson.Parse(got.Body.String())
}

const (
	hostMount     = `"container":{"type":"MESOS","volumes":[{"containerPath":"/h","hostPath":"/","mode":"RW"}]}`
	privilegedApp = `{"id":"/team/agent","cmd":"true",` + hostMount + `}`
	privilegedPod = `{"id":"/team/pod","volumes":[{"name":"h","host":"/"}],"containers":[{"name":"c",
		"resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"a"}},"volumeMounts":[{"name":"h","mountPath":"/h"}]}]}`
)

func TestEveryRouteChecksPrivilegedDefinitions(t *testing.T) {
	withAllCredentials(t, testEveryRouteChecksPrivilegedDefinitions)
}

func testEveryRouteChecksPrivilegedDefinitions(t *testing.T, kind credentials) {
	r := newIsolationRig(t)
	r.handler = kind.guard(t, r.Server)

	group := `{"id":"/team","apps":[` + privilegedApp + `]}`
	for request, body := range map[string]string{"POST /v2/apps": privilegedApp, "POST /v2/pods": privilegedPod,
		"POST /v2/apps?dryRun=true": privilegedApp, "PUT /v2/apps/team/agent": privilegedApp,
		"PUT /v2/apps": "[" + privilegedApp + "]", "POST /v2/groups": group, "PUT /v2/groups/team": group} {
		if got := r.expect(403, "mate", request, body); !strings.Contains(got.Raw, "requires the permission") {
			t.Errorf("%s: body = %s, want \"requires the permission\"", request, got.Raw)
		}
	}
	version := r.expect(201, "admin", "POST /v2/apps", privilegedApp).Get("version").Str
	r.expect(201, "admin", "POST /v2/pods", privilegedPod)
	r.expect(403, "mate", "PATCH /v2/apps/team/agent?force=true", `{"cmd":"id"}`)
	r.expect(403, "mate", "PUT /v2/pods/team/pod?force=true", strings.Replace(privilegedPod, `"a"`, `"b"`, 1))

	r.expect(200, "mate", "PUT /v2/apps/team/agent?force=true", `{"instances":2}`)
	r.expect(200, "mate", "PUT /v2/apps/team/agent?force=true&partialUpdate=false", privilegedApp)
	r.expect(200, "mate", "PUT /v2/pods/team/pod?force=true",
		`{"scaling":{"kind":"fixed","instances":2},`+privilegedPod[1:])
	r.expect(200, "mate", "POST /v2/apps/team/agent/restart?force=true", "")
	groupVersion := r.expect(200, "mate", "PUT /v2/groups/team?force=true", `{"scaleBy":2}`).Get("version").Str

	removal := r.expect(200, "admin", "PUT /v2/apps/team/agent?force=true&partialUpdate=false", `{"cmd":"true"}`)
	revert := "DELETE /v2/deployments/" + removal.Get("deploymentId").Str
	r.expect(403, "mate", revert, "")
	r.expect(403, "mate", "PUT /v2/apps/team/agent?force=true", `{"version":"`+version+`"}`)
	r.expect(403, "mate", "PUT /v2/groups/team?force=true", `{"version":"`+groupVersion+`"}`)
	r.expect(200, "admin", revert, "")
}

// namespaceEngine is an engine whose cluster has a Service "handmade" and a persistent volume "data" of /other/db.
type namespaceEngine struct{ inspect.Engine }

func (namespaceEngine) IsServiceNameTaken(_ context.Context, name string, _ core.PathID) (bool, error) {
	return name == "handmade", nil
}

func (namespaceEngine) VolumeOwner(name string) (core.PathID, error) {
	return map[string]core.PathID{"data": "/other/db"}[name], nil
}

func (namespaceEngine) Services() (map[core.PathID]inspect.Service, error) { return nil, nil }

func TestTakenNamesAreRejected(t *testing.T) {
	r := newIsolationRig(t)
	r.Server.inspectors = func() map[core.Engine]inspect.Engine {
		return map[core.Engine]inspect.Engine{"kubernetes": namespaceEngine{}}
	}
	app := func(id, service string) string {
		return fmt.Sprintf(`{"id":%q,"cmd":"true","labels":{"STADION_SERVICE":%q}}`, id, service)
	}
	r.expect(201, "admin", "POST /v2/apps", app("/other/api", "api"))
	for _, name := range []string{"api", "handmade", "My_Service", "1st", "a.b", "a-", strings.Repeat("a", 64)} {
		got := r.expect(422, "mate", "POST /v2/apps", app("/team/api", name))
		if got.Get("details.0.path").Str != "/labels/STADION_SERVICE" || strings.Contains(got.Raw, "/other") {
			t.Errorf("%s: body = %s, want a violation at /labels/STADION_SERVICE that does not reveal /other",
				name, got.Raw)
		}
	}
	r.expect(422, "mate", "PUT /v2/apps", "["+app("/team/a", "twice")+","+app("/team/b", "twice")+"]")
	r.expect(200, "mate", "PUT /v2/apps", "["+app("/team/a", "none")+","+app("/team/b", "none")+"]")
	r.expect(422, "admin", "PUT /v2/apps?force=true", "["+app("/other/api", "old")+","+app("/team/a", "api")+"]")
	r.expect(422, "mate", "POST /v2/apps", `{"id":"/team/thief","container":{"type":"DOCKER",
		"docker":{"image":"a","parameters":[{"key":"volume","value":"data:/d"}]}}}`)
}

func TestExecInPrivilegedTaskNeedsThePermission(t *testing.T) {
	withAllCredentials(t, testExecInPrivilegedTaskNeedsThePermission)
}

func testExecInPrivilegedTaskNeedsThePermission(t *testing.T, kind credentials) {
	st := twoTeams()
	app := testApp("/team/agent", 1)
	app.Container = &core.Container{Type: "DOCKER", Docker: &core.Docker{Image: "a", Privileged: true}}
	st.PutSpec(app)
	instance := runningInstance(app, 3)
	st.PutInstance(instance)
	h := kind.guard(t, serverWith(st, &fakeEngine{}))
	for user, want := range map[string]int{"shell": 403, "admin": 400} { // 400: the request is not a WebSocket
		if got := requestAs(h, user, "GET", "/v2/tasks/"+string(instance.Tasks[0].ID)+"/exec", ""); got.Code != want {
			t.Errorf("%s: %d %s, want %d", user, got.Code, got.Body, want)
		}
	}
}

func TestPlanLeavesOutUnchangedAppsOfOtherTeams(t *testing.T) {
	s, l := staticServer(twoTeams())
	w := requestAs(guardedServer(t, s), "owner", "PUT", "/v2/groups", `{"version":"`+l.snap.TreeVersion().String()+`"}`)
	if w.Code != http.StatusOK {
		t.Fatalf("response = %d %s, want 200", w.Code, w.Body)
	}
	covered := fmt.Sprint(l.commands[0].(machine.UpdateTree).Change.Unchanged)
	if strings.Contains(covered, "/other") || !strings.Contains(covered, "/team/web") {
		t.Errorf("the plan may act on %s, want only the apps and pods of /team", covered)
	}
}

func TestRollbackNeedsPermissionForChangesWithoutAction(t *testing.T) {
	for _, other := range []string{`"apps":[{"id":"web","cmd":"true","labels":{"STADION_SECRETS_CHANGED":"restart"}}]`,
		`"dependencies":["/x"]`} {
		r := newIsolationRig(t)
		r.expect(201, "admin", "POST /v2/groups", `{"id":"/other","apps":[{"id":"web","cmd":"true"}]}`)
		id := r.expect(200, "admin", "PUT /v2/groups",
			`{"groups":[{"id":"/team","apps":[{"id":"web","cmd":"true"}]},{"id":"/other",`+other+`}]}`).Get("deploymentId").Str
		r.expect(403, "mate", "DELETE /v2/deployments/"+id+"?dryRun=true", "")
		r.expect(403, "mate", "DELETE /v2/deployments/"+id, "")
	}
}
