package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth/access"
)

func newRigWithFeatures(t *testing.T) *rig {
	return newRig(t, fixtureConfig(map[string]string{"mesos_role": "prod", "default_network_name": "net",
		"enable_features": "secrets,external_volumes,gpu_resources"}), nil)
}

// withFields returns a JSON object in which the fields of a second object are replaced.
func withFields(t *testing.T, object, fields string) string {
	t.Helper()
	merged := map[string]json.RawMessage{}
	for _, text := range []string{object, fields} {
		if err := json.Unmarshal([]byte(text), &merged); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	return string(access.JSONOrNil(merged))
}

// store puts an app without the API's validation, like an import or an earlier release.
func (r *rig) store(app *core.App) {
	r.Helper()
	cmd := machine.UpdateTree{Change: core.Change{Put: []core.RunSpec{app}, Force: true}}
	if _, err := r.loop.Submit(r.Context(), cmd); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) app(id core.PathID) *core.App {
	app, _ := core.Lookup[*core.App](r.loop.Snapshot(), id)
	return app
}

const (
	plainApp      = `{"id":"/g/a","cmd":"run","instances":1}`
	dvdiVolume    = `"external":{"name":"v","provider":"dvdi","options":{"dvdi/driver":"d"}}`
	sharedVolume  = `"external":{"name":"v","provider":"dvdi","options":{"dvdi/driver":"d"},"shared":true}`
	csiVolumeForm = `"external":{"name":"v","provider":"csi",` +
		`"options":{"pluginName":"p","capability":{"accessMode":"%s","accessType":"block"}}}`
	persistentVolume = `"persistent":{"size":10}`
)

func withVolume(volume string) string {
	return `{"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW",` + volume + `}]}}`
}

func csiVolume(accessMode string) string { return fmt.Sprintf(csiVolumeForm, accessMode) }

// violatingUpdates are updates that turn a valid app into an invalid one. base holds the fields that the app has
// beside those of plainApp, and want is a part of the error message.
var violatingUpdates = []struct{ name, base, update, want string }{
	{"DVDI volume", withVolume(dvdiVolume), `{"instances":3}`, "limited to 1"},
	{"shared DVDI volume", withVolume(sharedVolume), `{"instances":3}`, "limited to 1"},
	{"single-node CSI volume", withVolume(csiVolume("SINGLE_NODE_WRITER")), `{"instances":3}`, "non-shareable"},
	{"single-writer CSI volume", withVolume(csiVolume(core.CSISingleWriter)), `{"instances":3}`, "single-writer"},
	{"single instance label", `{"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"},` +
		`"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`, `{"instances":3}`, "only have one"},
	{"number of instances", `{}`, `{"instances":200001}`, "more than the allowed"},
	{"rate of probes", `{"healthChecks":[{"port":80,"intervalSeconds":1}]}`, `{"instances":10001}`, "probes per second"},
	{"command and arguments", `{}`, `{"args":["x"]}`, "must either contain"},
	{"short command", `{}`, `{"cmd":"x"}`, "must not be an empty string"},
	{"URI", `{}`, `{"fetch":[{"uri":"a b"}]}`, "invalid syntax"},
	{"constraint", `{}`, `{"constraints":[["a","MAX_PER","x"]]}`, "MAX_PER requires"},
	{"constraint operator", `{}`, `{"constraints":[["a","unique"]]}`, "upper case"},
	{"duplicate ports", `{}`, `{"portDefinitions":[{"port":1},{"port":1}]}`, "Ports must be unique"},
	{"health check port", `{}`, `{"healthChecks":[{"protocol":"MESOS_TCP","portIndex":5}]}`, "port indices"},
	{"health check fields", `{}`, `{"healthChecks":[{"protocol":"COMMAND"}]}`, "illegal protocol"},
	{"check port", `{}`, `{"check":{"tcp":{"portIndex":5}}}`, "check port index"},
	{"readiness check", `{}`, `{"readinessChecks":[{"portName":"x"}]}`, "No port definition"},
	{"resource limit", `{}`, `{"resourceLimits":{"mem":1}}`, "resource limit must be"},
	{"secret", `{}`, `{"env":{"A":{"secret":"s"}}}`, "undefined secret"},
	{"accepted roles", `{}`, `{"acceptedResourceRoles":["x"]}`, "can only contain"},
	{"networks", `{}`, `{"networks":[{"mode":"host"},{"mode":"host"}]}`, "single host network"},
	{"unreachable strategy", `{}`, `{"unreachableStrategy":{"inactiveAfterSeconds":2}}`, "less or equal"},
	{"migration label", `{}`, `{"labels":{"DCOS_MIGRATION_API_VERSION":"v1"}}`, "must be defined"},
	{"steering label", `{}`, `{"labels":{"STADION_CANARY":"x"}}`, "non-negative integer"},
	{"DVDI upgrade strategy", withVolume(dvdiVolume),
		`{"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":1}}`, "expected 0.0"},
}

// updateRoutes send an update of /g/a, given as its changed fields and as the complete definition.
var updateRoutes = map[string]func(r *rig, fields, complete string) reply{
	"PUT":   func(r *rig, f, _ string) reply { return r.do("PUT", "/v2/apps/g/a?force=true", f) },
	"PATCH": func(r *rig, f, _ string) reply { return r.do("PATCH", "/v2/apps/g/a?force=true", f) },
	"complete PUT": func(r *rig, _, c string) reply {
		return r.do("PUT", "/v2/apps/g/a?force=true&partialUpdate=false", c)
	},
	"list PUT":   func(r *rig, _, c string) reply { return r.do("PUT", "/v2/apps?force=true", "["+c+"]") },
	"list PATCH": func(r *rig, _, c string) reply { return r.do("PATCH", "/v2/apps?force=true", "["+c+"]") },
	"complete list PUT": func(r *rig, _, c string) reply {
		return r.do("PUT", "/v2/apps?force=true&partialUpdate=false", "["+c+"]")
	},
	"group PUT": func(r *rig, _, c string) reply { return r.do("PUT", "/v2/groups/g?force=true", `{"apps":[`+c+`]}`) },
	"dry run": func(r *rig, _, c string) reply {
		return r.do("PUT", "/v2/groups/g?force=true&dryRun=true", `{"apps":[`+c+`]}`)
	},
	"deploy": func(r *rig, _, c string) reply {
		return r.do("POST", "/v2/changes?force=true", `{"verb":"deploy","definitions":[`+c+`]}`)
	},
}

func (r *rig) wantRejected(route string, got reply, want string) {
	r.Helper()
	if got.StatusCode != http.StatusUnprocessableEntity || !strings.Contains(got.body, want) {
		r.Errorf("%s: got %d %.300s, want 422 with %q", route, got.StatusCode, got.body, want)
	}
}

// TestEveryRouteAppliesEveryRule sends each invalid update in every way that can change a definition.
func TestEveryRouteAppliesEveryRule(t *testing.T) {
	for _, c := range violatingUpdates {
		t.Run(c.name, func(t *testing.T) {
			r := newRigWithFeatures(t)
			valid := withFields(t, plainApp, c.base)
			invalid := withFields(t, valid, c.update)
			r.wantRejected("POST", r.do("POST", "/v2/apps", invalid), c.want)
			r.wantRejected("creating PUT", r.do("PUT", "/v2/apps/g/a", invalid), c.want)
			r.wantRejected("creating list PUT", r.do("PUT", "/v2/apps", "["+invalid+"]"), c.want)
			r.wantRejected("group POST", r.do("POST", "/v2/groups/g", `{"apps":[`+invalid+`]}`), c.want)

			r.must(http.StatusCreated, "POST", "/v2/apps", valid)
			stored := r.app("/g/a")
			for route, send := range updateRoutes {
				r.wantRejected(route, send(r, c.update, invalid), c.want)
			}
			if n := gjson.Get(c.update, "instances"); n.Exists() {
				r.wantRejected("scaleBy", r.do("PUT", "/v2/groups/g?force=true", `{"scaleBy":`+n.Raw+`}`), c.want)
				r.wantRejected("scale", r.do("POST", "/v2/changes?force=true",
					`{"verb":"scale","ids":["/g"],"value":"`+n.Raw+`"}`), c.want)
			}
			if r.app("/g/a") != stored {
				t.Error("a rejected request changed the app")
			}
			checkRollbacks(r, stored, c.update, c.want)
		})
	}
}

// checkRollbacks puts an invalid version into the history of an app and tries to return to it.
func checkRollbacks(r *rig, valid *core.App, update, want string) {
	invalid := new(core.App)
	if err := json.Unmarshal([]byte(withFields(r.T, string(access.JSONOrNil(valid)), update)), invalid); err != nil {
		r.Fatal(err)
	}
	if invalid.Instances > 3 {
		return // too many instances to queue in a test
	}
	r.store(invalid)
	version := r.app("/g/a").Version.String()
	r.store(valid)
	r.wantRejected("app rollback", r.do("PUT", "/v2/apps/g/a?force=true", `{"version":"`+version+`"}`), want)
	r.wantRejected("group rollback", r.do("PUT", "/v2/groups/g?force=true", `{"version":"`+version+`"}`), want)
	if invalid.Instances == valid.Instances { // this route keeps the number of instances
		r.wantRejected("rollback", r.do("POST", "/v2/changes?force=true",
			`{"verb":"rollback","ids":["/g/a"],"value":"`+version+`"}`), want)
	}
}

// TestEveryRouteProtectsReservations checks the rules that compare an update with the stored app.
func TestEveryRouteProtectsReservations(t *testing.T) {
	const bridged = `{"networks":[{"mode":"container/bridge"}],"container":{"type":"MESOS","portMappings":[%s],` +
		`"volumes":[{"containerPath":"d","mode":"RW",` + persistentVolume + `}]}}`
	resident := withVolume(persistentVolume)
	for _, c := range []struct{ base, update, want string }{
		{resident, `{"ports":[0,0]}`, "may not change host ports"},
		{resident, `{"ports":[]}`, "may not change host ports"},
		{resident, `{"portDefinitions":[{"port":10005}]}`, "may not change host ports"},
		{fmt.Sprintf(bridged, `{}`), fmt.Sprintf(bridged, `{},{}`), "may not change host ports"},
		{resident, `{"disk":1}`, "may not change resource requirements"},
		{resident, withVolume(`"persistent":{"size":11}`), "can not be changed"},
	} {
		r := newRigWithFeatures(t)
		valid := withFields(t, plainApp, c.base)
		r.must(http.StatusCreated, "POST", "/v2/apps", valid)
		for route, send := range updateRoutes {
			r.wantRejected(route+" of "+c.update, send(r, c.update, withFields(t, valid, c.update)), c.want)
		}
	}
}

func TestExclusiveVolumeBelongsToOneApp(t *testing.T) {
	for _, c := range []struct {
		first, second string
		want          int
	}{
		{dvdiVolume, dvdiVolume, 422}, {sharedVolume, dvdiVolume, 422}, {dvdiVolume, sharedVolume, 422},
		{sharedVolume, sharedVolume, 201}, {dvdiVolume, csiVolume("SINGLE_NODE_WRITER"), 201},
		{csiVolume("SINGLE_NODE_WRITER"), csiVolume("SINGLE_NODE_WRITER"), 422},
		{csiVolume(core.CSISingleWriter), csiVolume(core.CSISingleWriter), 422},
		{csiVolume("MULTI_NODE_MULTI_WRITER"), csiVolume("MULTI_NODE_MULTI_WRITER"), 201},
	} {
		r := newRigWithFeatures(t)
		r.must(http.StatusCreated, "POST", "/v2/apps", withFields(t, plainApp, withVolume(c.first)))
		r.must(c.want, "POST", "/v2/apps", withFields(t, `{"id":"/b","cmd":"run"}`, withVolume(c.second)))
	}
}

func TestVolumeConflictNamesOnlyVisibleApps(t *testing.T) {
	r := newRigWithFeatures(t)
	r.must(http.StatusCreated, "POST", "/v2/apps",
		withFields(t, `{"id":"/other/hidden","cmd":"run"}`, withVolume(dvdiVolume)))
	h, app := guardedServer(t, r.Server), withFields(t, `{"id":"/team/b","cmd":"run"}`, withVolume(dvdiVolume))
	for user, isNamed := range map[string]bool{"owner": false, "admin": true} {
		for _, path := range []string{"/v2/apps", "/v2/apps?dryRun=true"} {
			got := requestAs(h, user, "POST", path, app)
			if got.Code != http.StatusUnprocessableEntity || strings.Contains(got.Body.String(), "hidden") != isNamed {
				t.Errorf("POST %s by %s: %d %s; want 422 and the other app named: %t", path, user, got.Code, got.Body,
					isNamed)
			}
		}
	}
}

// TestStoredViolationsDoNotBlockOtherChanges covers definitions that were imported although they violate a rule.
func TestStoredViolationsDoNotBlockOtherChanges(t *testing.T) {
	r := newRigWithFeatures(t)
	r.must(http.StatusCreated, "POST", "/v2/apps", plainApp)
	foreignRole := *r.app("/g/a")
	foreignRole.AcceptedResourceRoles = []string{"slave_public"}
	r.store(&foreignRole)
	r.must(http.StatusOK, "PUT", "/v2/groups/g?force=true", `{"scaleBy":2}`)

	r.must(http.StatusCreated, "POST", "/v2/apps", withFields(t, `{"id":"/h/b","cmd":"run"}`, withVolume(dvdiVolume)))
	r.store(r.app("/h/b").WithInstances(4).(*core.App))
	r.wantRejected("scaling up", r.do("PUT", "/v2/groups/h?force=true", `{"scaleBy":2}`), "limited to 1")
	r.must(http.StatusOK, "PUT", "/v2/groups/h?force=true", `{"scaleBy":0.5}`)
}

func TestRootGroupIsRemovedOnlyByItsOwnURL(t *testing.T) {
	r := newRigWithFeatures(t)
	r.must(http.StatusCreated, "POST", "/v2/apps", plainApp)
	for _, id := range []string{"/", "//", "%2F", ".", "./", "x/..", "g/../", "%2E", "g;x/..", ".;x"} {
		r.wantRejected(id, r.do("DELETE", "/v2/groups/"+id+"?force=true", ""), "The root group cannot be removed.")
	}
	for _, id := range []string{"..", ";x", "%20"} {
		r.must(http.StatusNotFound, "DELETE", "/v2/groups/"+id+"?force=true", "")
	}
	r.wantRejected("delete", r.do("POST", "/v2/changes?force=true", `{"verb":"delete","ids":["/"]}`), "root group")
	if r.app("/g/a") == nil {
		t.Fatal("the app was removed")
	}
	r.must(http.StatusOK, "DELETE", "/v2/groups/?force=true", "")
	if r.app("/g/a") != nil {
		t.Error("the app was not removed")
	}
}

// TestPatchAmendsGroupVersion checks that a PATCH creates no version and survives a rollback to the version shown.
func TestPatchAmendsGroupVersion(t *testing.T) {
	r := newRigWithFeatures(t)
	r.must(http.StatusCreated, "POST", "/v2/apps", plainApp)
	group := func(field string) string {
		return gjson.Get(r.must(200, "GET", "/v2/groups/g", "").body, field).String()
	}
	version := group("version")
	r.must(http.StatusOK, "PATCH", "/v2/groups/g", `{"enforceRole":true}`)
	got := r.must(200, "GET", "/v2/groups/g/versions", "").body
	if group("version") != version || got != `["`+version+`"]` {
		t.Errorf("the group has version %s of %s, want only %s", group("version"), got, version)
	}
	r.must(http.StatusOK, "PUT", "/v2/apps/g/a?force=true", `{"cmd":"other"}`)
	r.must(http.StatusOK, "PUT", "/v2/groups/g?force=true", `{"version":"`+version+`"}`)
	if group("enforceRole") != "true" || group("apps.0.cmd") != "run" {
		t.Errorf("after the rollback: %s", group("@this"))
	}
}

// TestDeployNamesTheCauseOfABrokenVolume checks that Stadion's own route adds what Marathon's response leaves out.
func TestDeployNamesTheCauseOfABrokenVolume(t *testing.T) {
	r := newRigWithFeatures(t)
	broken := withFields(t, plainApp, withVolume(`"persistent":{"size":"big"}`))
	r.wantRejected("deploy", updateRoutes["deploy"](r, "", broken), "/container/volumes(0)/persistent/size")
}
