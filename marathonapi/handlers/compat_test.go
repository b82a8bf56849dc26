package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/types"
)

// oldRig is a server with an old compatibility version. Its responses do not follow the OpenAPI document.
type oldRig struct{ *rig }

func newOldRig(t *testing.T, version core.CompatVersion) oldRig {
	features := map[string]bool{definitions.FeatureSecrets: true, definitions.FeatureExternalVolumes: true}
	return oldRig{newRig(t, Config{Definitions: definitions.Config{MesosRole: "prod", Features: features}},
		func(c *machine.Config) { c.InitialCompatVersion = version })}
}

// try sends a request. An empty version selects the cluster's.
func (r oldRig) try(version, method, path, body string) (int, gjson.Result) {
	req := httptest.NewRequest(method, path, strings.NewReader(body))
	req.Header.Set(types.CompatVersionHeader, version)
	w := httptest.NewRecorder()
	r.Handler().ServeHTTP(w, req)
	if w.Body.Len() > 0 && !json.Valid(w.Body.Bytes()) {
		r.Fatalf("%s %s returned invalid JSON: %s", method, path, w.Body)
	}
	return w.Code, gjson.Parse(w.Body.String())
}

// send is try for a request that must succeed.
func (r oldRig) send(version, method, path, body string) gjson.Result {
	r.Helper()
	status, response := r.try(version, method, path, body)
	if status >= http.StatusMultipleChoices {
		r.Fatalf("%s %s %s: response = %d %s, want a status below 300", method, path, body, status, response)
	}
	return response
}

// expectNoChange sends a request and fails if the stored definition of /g/a changes.
func (r oldRig) expectNoChange(version, method, path, body string) {
	r.Helper()
	before, _ := r.loop.Snapshot().Spec("/g/a")
	r.send(version, method, path, body)
	if after, _ := r.loop.Snapshot().Spec("/g/a"); !after.SameDefinition(before) {
		r.Errorf("%s %s %s changed the definition\nfrom %s\nto   %s", method, path, body,
			access.JSONOrNil(before), access.JSONOrNil(after))
	}
}

func TestTranslatedRoutesExist(t *testing.T) {
	for _, name := range compat.Routes() {
		if !slices.ContainsFunc(Routes(), func(r Route) bool { return r.Method+" "+r.Pattern == name }) {
			t.Errorf("package compat translates %s, which is not a route", name)
		}
	}
}

// oldApps are definitions in the form of Marathon 1.4, which all later releases accept.
var oldApps = map[string]string{
	"plain": `"cmd":"run"`,
	"ports": `"cmd":"run","ports":[0,10102],` +
		`"healthChecks":[{"path":"/","portIndex":1},{"protocol":"TCP","port":1}]`,
	"uris": `"cmd":"run","uris":["http://h/a.tar","http://h/b.zip?v=1","http://h/c.tgz"]`,
	"fetch": `"args":["run"],"fetch":[{"uri":"http://h/a.zip","extract":false}],` +
		`"env":{"role":"r"},"labels":{"tty":"1"}`,
	"host": `"container":{"type":"DOCKER","docker":{"image":"i","network":"HOST"}}`,
	"ucr":  `"container":{"type":"MESOS","docker":{"image":"i"}}`,
	"bridge": `"container":{"docker":{"image":"i","network":"BRIDGE",` +
		`"portMappings":[{"containerPort":80},{"containerPort":81}]}}`,
	"unmapped": `"container":{"docker":{"image":"i","network":"BRIDGE"}}`,
	"overlay": `"container":{"docker":{"image":"i","network":"USER","portMappings":[{"containerPort":80}]}},` +
		`"ipAddress":{"networkName":"n"}`,
	"discovery": `"cmd":"run","ipAddress":{"networkName":"n","labels":{"a":"b"},` +
		`"discovery":{"ports":[{"number":80,"name":"http","protocol":"tcp"}]}}`,
	"resident": `"cmd":"run","container":{"type":"MESOS",` +
		`"volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":1}}]}`,
	"external": `"container":{"docker":{"image":"i"},"volumes":[{"containerPath":"/d","mode":"RW",` +
		`"external":{"name":"v","provider":"dvdi","options":{"dvdi/driver":"d"}}}]}`,
}

const oldPod = `{"id":"/g/a","containers":[{"name":"c","resources":{"cpus":1,"mem":1},` +
	`"exec":{"command":{"shell":"run"}},` +
	`"endpoints":[{"name":"e","hostPort":0}]}],"networks":[{"mode":"host"}]}`

func withoutVersion(app gjson.Result) string {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(app.Raw), &fields); err != nil {
		panic(err)
	}
	delete(fields, "version")
	return string(access.JSONOrNil(fields))
}

func TestUnchangedDefinitionsRestartNothingInAnyVersion(t *testing.T) {
	for _, version := range core.CompatVersions() {
		t.Run(version.String(), func(t *testing.T) {
			r := newOldRig(t, version)
			for _, fields := range oldApps {
				file := `{"id":"/g/a",` + fields + `}`
				r.send("", "POST", "/v2/apps?force=true", file)
				stored, _ := r.loop.Snapshot().Spec("/g/a")
				returned := withoutVersion(r.send("", "GET", "/v2/apps/g/a", "").Get("app"))
				for _, body := range []string{file, returned, string(compat.Definition(stored, version))} {
					r.expectNoChange("", "PUT", "/v2/apps/g/a?force=true", body)
					r.expectNoChange("", "PUT", "/v2/apps/g/a?force=true&partialUpdate=false", body)
					r.expectNoChange("", "PUT", "/v2/apps?force=true&partialUpdate=false", "["+body+"]")
					r.expectNoChange("", "PUT", "/v2/groups/g?force=true", `{"apps":[`+body+`]}`)
				}
				r.expectNoChange("latest", "POST", "/v2/changes?force=true",
					`{"verb":"deploy","definitions":[`+file+`]}`)
				r.send("", "DELETE", "/v2/apps/g/a?force=true", "")
			}
			r.send("", "POST", "/v2/pods?force=true", oldPod)
			stored, _ := r.loop.Snapshot().Spec("/g/a")
			returned := r.send("", "GET", "/v2/pods/g/a", "").Raw
			for _, body := range []string{oldPod, returned, string(compat.Definition(stored, version))} {
				r.expectNoChange("", "PUT", "/v2/pods/g/a?force=true", body)
			}
			r.expectNoChange("latest", "PUT", "/v2/pods/g/a?force=true", oldPod)
		})
	}
}

func TestDefaultsFollowTheVersionOfTheClient(t *testing.T) {
	r := newOldRig(t, core.Compat1_6)
	for n, c := range []struct {
		version string
		want    int64
	}{{"", 3600}, {"1.4", 3600}, {"1.7", 3600}, {"1.8", 300}, {"latest", 300}} {
		id := fmt.Sprint("/a", n)
		r.send(c.version, "PUT", "/v2/apps"+id, `{"cmd":"run"}`)
		pod := r.send(c.version, "POST", "/v2/pods", strings.Replace(oldPod, "/g/a", id+"-pod", 1))
		app := r.send(c.version, "GET", "/v2/apps"+id, "")
		a, p := app.Get("app.maxLaunchDelaySeconds").Int(), pod.Get("scheduling.backoff.maxLaunchDelay").Int()
		if a != c.want || p != c.want {
			t.Errorf("version %q: the app has a launch delay of %d and the pod of %d, want %d",
				c.version, a, p, c.want)
		}
	}
	if status, body := r.try("1.3", "GET", "/v2/apps", ""); status != http.StatusBadRequest {
		t.Errorf("an unsupported version in the header: %d %s", status, body)
	}
}

func TestStoredValuesThatAnOldFileMayMeanAreKept(t *testing.T) {
	r := newOldRig(t, core.Compat1_4)
	r.send("", "POST", "/v2/apps", `{"id":"/g/a","cmd":"run","fetch":[{"uri":"http://h/a.sh","extract":true}],
		"healthChecks":[{"portIndex":0}],"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":1},
		"unreachableStrategy":{"inactiveAfterSeconds":300,"expungeAfterSeconds":600}}`)
	r.expectNoChange("", "PUT", "/v2/apps/g/a?force=true&partialUpdate=false", `{"cmd":"run","uris":["http://h/a.sh"],
		"healthChecks":[{}],"upgradeStrategy":{"minimumHealthCapacity":0.5},"resourceLimits":{"cpus":2}}`)
	if status, body := r.try("", "PUT", "/v2/apps/g/a", `{"storeUrls":["http://h/a"]}`); status != 422 {
		t.Errorf("storeUrls: %d %s, want 422", status, body)
	}
}

func TestForeignResourceRolesFollowTheVersion(t *testing.T) {
	const body = `{"id":"/g/a","cmd":"run","acceptedResourceRoles":["*","slave_public"]}`
	for version, want := range map[core.CompatVersion]string{core.Compat1_8: `["*","slave_public"]`, core.Compat1_9: `["*"]`} {
		r := newOldRig(t, version)
		status, app := r.try("", "POST", "/v2/apps", body)
		if status != http.StatusCreated || app.Get("acceptedResourceRoles").Raw != want {
			t.Fatalf("version %s: got %d %s, want 201 with the roles %s", version, status, app, want)
		}
		r.expectNoChange("", "PUT", "/v2/groups/g?force=true", `{"apps":[`+body+`]}`)
	}

	status, got := newOldRig(t, core.Compat1_10).try("", "POST", "/v2/apps", body)
	if status != http.StatusUnprocessableEntity || !strings.Contains(got.Get("details").Raw, "acceptedResourceRoles") {
		t.Errorf("version 1.10: got %d %s, want 422 with an error about acceptedResourceRoles", status, got)
	}
}

// Marathon 1.9.64 to 1.9.139 give an app the unreserved resources, and a pod the default.
func TestVersion19ReplacesOnlyForeignResourceRoles(t *testing.T) {
	r := newOldRig(t, core.Compat1_9)
	const app = `{"id":"/g/a","cmd":"run","acceptedResourceRoles":["slave_public"]}`
	if _, got := r.try("", "POST", "/v2/apps", app); got.Get("acceptedResourceRoles").Raw != `["*"]` {
		t.Errorf("got %s, want an app with the role *", got)
	}
	r.expectNoChange("", "PUT", "/v2/apps/g/a?force=true", app)

	status, got := r.try("", "POST", "/v2/pods", `{"id":"/p","containers":[{"name":"c","exec":{"command":{"shell":"run"}},
		"resources":{"cpus":0.1,"mem":32}}],"scheduling":{"placement":{"acceptedResourceRoles":["slave_public"]}}}`)
	if status != 201 || len(got.Get("scheduling.placement.acceptedResourceRoles").Array()) > 0 {
		t.Errorf("got %d %s, want a pod without roles", status, got)
	}
}

func TestOldVersionsAcceptOnlyInheritedViolations(t *testing.T) {
	r := newOldRig(t, core.Compat1_6)
	const file = `{"id":"/a","cmd":"x","role":"prod","maxLaunchDelaySeconds":3600}` // 1.11 wants a longer command.
	imported, err := r.Server.definitions.ImportApp([]byte(file))
	if err != nil || imported.Violations == nil {
		t.Fatalf("ImportApp returned %+v, %v", imported, err)
	}
	store := machine.UpdateTree{Change: core.Change{Put: []core.RunSpec{imported.Spec}, GroupID: core.Root}}
	if _, err := r.loop.Submit(t.Context(), store); err != nil {
		t.Fatal(err)
	}
	r.send("", "PUT", "/v2/apps/a?force=true&partialUpdate=false", file)
	r.send("", "PUT", "/v2/apps/a?force=true", `{"instances":2}`)
	for path, body := range map[string]string{"/a": `{"constraints":[["a","MAX_PER","x"]]}`, "/new": file} {
		if status, response := r.try("", "PUT", "/v2/apps"+path+"?force=true", body); status != 422 {
			t.Errorf("PUT %s %s: %d %s, want 422", path, body, status, response)
		}
	}
}

func TestPartialUpdateOfAContainerIn14(t *testing.T) {
	r := newOldRig(t, core.Compat1_4)
	r.send("", "POST", "/v2/apps", `{"id":"/g/a",`+oldApps["overlay"]+`}`)
	r.expectNoChange("", "PUT", "/v2/apps/g/a?force=true",
		`{"container":{"docker":{"image":"i","network":"USER","portMappings":[{"containerPort":80}]}}}`)

	r.send("", "POST", "/v2/apps", `{"id":"/b",`+oldApps["bridge"]+`}`)
	r.send("", "PUT", "/v2/apps/b?force=true", `{"container":{"docker":{"image":"i"}}}`)
	if got := r.send("", "GET", "/v2/apps/b", "").Get("app.container.docker.network").Str; got != "HOST" {
		t.Errorf("a container without a network has the network %q, want HOST", got)
	}
}

func TestOldClientsNeitherSeeNorChangeNewerFields(t *testing.T) {
	r := newOldRig(t, core.Compat1_4)
	r.send("latest", "POST", "/v2/apps", `{"id":"/g/a","cmd":"run","role":"g","tty":true,"resourceLimits":{"cpus":2},
		"check":{"tcp":{"portIndex":0}},"healthChecks":[{"protocol":"MESOS_TCP","portIndex":0}],
		"networks":[{"mode":"container/bridge"}],"container":{"type":"MESOS","docker":{"image":"i"},
		"linuxInfo":{"ipcInfo":{"mode":"PRIVATE"}},"portMappings":[{"containerPort":80}]}}`)
	since := map[string]core.CompatVersion{"tty": core.Compat1_5, "healthChecks.0.ipProtocol": core.Compat1_6,
		"check": core.Compat1_8, "container.linuxInfo": core.Compat1_8, "container.linuxInfo.ipcInfo": core.Compat1_9,
		"role": core.Compat1_9, "tasksStats": core.Compat1_9, "resourceLimits": core.Compat1_10}
	for _, version := range core.CompatVersions() {
		app := r.send(version.String(), "GET", "/v2/apps/g/a?embed=app.taskStats", "").Get("app")
		for path, first := range since {
			if app.Get(path).Exists() != version.AtLeast(first) {
				t.Errorf("version %s: %s exists = %v", version, path, app.Get(path).Exists())
			}
		}
		r.expectNoChange(version.String(), "PUT", "/v2/apps/g/a?force=true&partialUpdate=false", withoutVersion(app))
		r.expectNoChange(version.String(), "PUT", "/v2/apps/g/a?force=true", withoutVersion(app))
		got := r.send(version.String(), "GET", "/v2/info", "").Get("version").Str
		if !strings.HasPrefix(got, version.String()+".") {
			t.Errorf("version %s: /v2/info reports %s", version, got)
		}
	}
	stored, _ := r.loop.Snapshot().Spec("/g/a")
	for version, want := range map[core.CompatVersion]string{
		core.Compat1_4:  "tty check container.linuxInfo role resourceLimits networks",
		core.Compat1_8:  "role container.linuxInfo.ipcInfo resourceLimits",
		core.Compat1_10: "",
	} {
		if got := strings.Join(compat.Unsupported(stored, version, "prod"), " "); got != want {
			t.Errorf("Unsupported for %s = %q, want %q", version, got, want)
		}
	}
}

func TestMalformedBodiesGetTheSameErrorInAnyVersion(t *testing.T) {
	r := newOldRig(t, core.Compat1_4)
	newest := newOldRig(t, core.CompatNewest)
	bodies := []string{"", "{", "null", "7", "[7]", "\"\xff\"", strings.Repeat("[", 100_000),
		`{"id":"/a","cmd":"run","uris":[{}],"fetch":[{}]}`, `{"id":"/a","cmd":"run","healthChecks":7,"container":[]}`,
		`{"id":"/a","scheduling":7,"containers":{},"apps":7,"groups":[{"id":"?"}],"upgradeStrategy":7}`}
	for _, body := range bodies {
		for _, path := range []string{"/v2/apps", "/v2/groups", "/v2/pods"} {
			want, _ := newest.try("", "POST", path+"?dryRun=true", body)
			if got, response := r.try("", "POST", path+"?dryRun=true", body); got != want {
				t.Errorf("POST %s %.80q: %d %s, want %d", path, body, got, response, want)
			}
		}
	}
}

func TestChangingTheCompatVersion(t *testing.T) {
	r := newOldRig(t, core.Compat1_6)
	r.send("", "POST", "/v2/apps", `{"id":"/g/a","cmd":"run"}`)
	for _, c := range []struct {
		query, version string
		status         int
		warnings       int64
		after          string
	}{
		{"?dryRun=true", "1.9", 200, 3, "1.6"},
		{"", "1.12", 422, 0, "1.6"},
		{"", "1.7", 200, 1, "1.7"},
		{"?dryRun=true", "1.5", 409, 0, "1.7"},
		{"", "1.5", 409, 0, "1.7"},
		{"?force=true", "1.5", 200, 0, "1.5"},
		{"", "1.11", 200, 3, "1.11"},
	} {
		status, body := r.try("", "PUT", "/v2/compatibility"+c.query, `{"version":"`+c.version+`"}`)
		after := r.send("latest", "GET", "/v2/compatibility", "").Get("version").Str
		if status != c.status || body.Get("warnings.#").Int() != c.warnings || after != c.after {
			t.Errorf("%+v: got %d %s and version %s", c, status, body, after)
		}
	}
}

func TestOfflineRendersTheVersionOfTheState(t *testing.T) {
	st := state.New()
	app, err := (&definitions.Config{}).CreateApp([]byte(`{"id":"/a",`+oldApps["bridge"]+`}`), &st.View)
	if err != nil {
		t.Fatal(err)
	}
	st.PutSpec(app)
	st.SetCompatVersion(core.Compat1_4)
	status, body, err := NewOffline(Config{}, st).Get(t.Context(), "/v2/apps?embed=apps.tasks")
	got := gjson.GetBytes(body, "apps.0.container.docker.network").Str
	if err != nil || status != 200 || got != "BRIDGE" {
		t.Errorf("Get returned %d %s, %v", status, body, err)
	}
}
