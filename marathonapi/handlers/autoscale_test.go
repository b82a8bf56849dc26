package handlers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

const scaledApp = "/shop/web"

// release returns a definition of scaledApp. Further labels must start with a comma.
func release(cmd string, instances int, labels string) string {
	return fmt.Sprintf(`{"id":"/shop/web","cmd":%q,"instances":%d,"labels":{"STADION_AUTOSCALE":"2-20 cpu=70%%"%s}}`,
		cmd, instances, labels)
}

// newAutoscaleRig returns a server in which scaledApp was released with 2 instances and then autoscaled to 9.
func newAutoscaleRig(t *testing.T) *rig {
	r := newRig(t, Config{}, nil)
	r.must(201, "POST", "/v2/apps", release("v1", 2, ""))
	r.dropDeployments()
	r.autoscale(9)
	r.dropDeployments()
	return r
}

// dropDeployments removes the running deployments, which cannot finish without an engine.
func (r *rig) dropDeployments() {
	for d := range r.loop.Snapshot().Deployments() {
		r.do("DELETE", "/v2/deployments/"+d.ID+"?force=true", "")
	}
}

func (r *rig) scaledSpec() core.RunSpec {
	spec, _ := r.loop.Snapshot().Spec(scaledApp)
	return spec
}

// putUnchecked stores a definition without the API's checks, and returns the ID of its deployment.
func (r *rig) putUnchecked(spec core.RunSpec, user string) string {
	r.Helper()
	res, err := r.loop.Submit(r.Context(), machine.UpdateTree{Change: core.Change{Put: []core.RunSpec{spec},
		By: core.Author{User: user}}})
	if err != nil {
		r.Fatalf("UpdateTree(%s) = %v, want no error", spec.SpecID(), err)
	}
	return res.(machine.UpdateResult).Deployment
}

func (r *rig) autoscale(n int) (deployment string) {
	r.Helper()
	return r.putUnchecked(r.scaledSpec().WithInstances(n), core.AutoscaleUser)
}

func (r *rig) wantScaledApp(cmd string, instances int, isPaused bool) {
	r.Helper()
	app := gjson.Get(r.must(200, "GET", "/v2/apps"+scaledApp, "").body, "app")
	paused := gjson.Get(r.must(200, "GET", "/v2/autoscalers", "").body, "autoscalers.0.pausedUntil").Exists()
	gotCmd, got := app.Get("cmd").Str, int(app.Get("instances").Int())
	if gotCmd != cmd || got != instances || paused != isPaused {
		r.Errorf("the app has cmd %q, %d instances, paused %t; want %q, %d, %t", gotCmd, got, paused, cmd, instances, isPaused)
	}
}

// A release keeps the count on every route, and a request that changes only the count is applied and pauses the
// autoscaler. In a body, FIRST stands for the app's first version.
func TestOwnershipOfInstanceCount(t *testing.T) {
	const web, whole = "/v2/apps/shop/web", "?partialUpdate=false"
	v1, v2 := release("v1", 2, ""), release("v2", 2, "")
	deploy := func(definition string) string { return `{"verb":"deploy","definitions":[` + definition + `]}` }
	for _, c := range []struct {
		name, method, path, body, wantCmd string
		want                              int
		wantPause                         bool
	}{
		{"PUT", "PUT", web, v2, "v2", 9, false},
		{"complete PUT", "PUT", web + whole, v2, "v2", 9, false},
		{"complete PUT without instances", "PUT", web + whole, strings.Replace(v2, `"instances":2,`, "", 1), "v2", 9, false},
		{"PATCH", "PATCH", web, `{"cmd":"v2","instances":3}`, "v2", 9, false},
		{"release with 0 instances", "PATCH", web, `{"cmd":"v2","instances":0}`, "v2", 9, false},
		{"new policy", "PUT", web, strings.Replace(v1, "70%", "50%", 1), "v1", 9, false},
		{"bulk PUT", "PUT", "/v2/apps" + whole, "[" + v2 + "]", "v2", 9, false},
		{"bulk PATCH", "PATCH", "/v2/apps", "[" + v2 + "]", "v2", 9, false},
		{"group", "PUT", "/v2/groups/shop", `{"apps":[` + v2 + `]}`, "v2", 9, false},
		{"group with a new app", "PUT", "/v2/groups/shop", `{"apps":[` + release("v1", 3, "") + `,{"id":"b","cmd":"sleep b"}]}`,
			"v1", 9, false},
		{"deploy", "POST", "/v2/changes", deploy(v2), "v2", 9, false},
		{"restart", "POST", web + "/restart", "", "v1", 9, false},
		{"repeated PUT", "PUT", web, v1, "v1", 9, false},
		{"repeated complete PUT", "PUT", web + whole, v1, "v1", 9, false},
		{"repeated group", "PUT", "/v2/groups/shop", `{"apps":[` + v1 + `]}`, "v1", 9, false},
		{"repeated deploy", "POST", "/v2/changes", deploy(v1), "v1", 9, false},
		{"earlier count of the app", "PUT", web, `{"version":"FIRST"}`, "v1", 9, false},
		{"earlier count of the group", "PUT", "/v2/groups/shop", `{"version":"FIRST"}`, "v1", 9, false},

		{"scale with PUT", "PUT", web, `{"instances":2}`, "v1", 2, true},
		{"scale with PATCH", "PATCH", web, `{"id":"/shop/web","instances":2}`, "v1", 2, true},
		{"scale in bulk", "PATCH", "/v2/apps", `[{"id":"/shop/web","instances":2}]`, "v1", 2, true},
		{"scale a group", "PUT", "/v2/groups/shop", `{"scaleBy":0.2}`, "v1", 2, true},
		{"scale verb", "POST", "/v2/changes", `{"verb":"scale","ids":["/shop"],"value":"2"}`, "v1", 2, true},
		{"edited count", "PUT", web + whole, release("v1", 30, ""), "v1", 30, true},
		{"edited count with a version", "PUT", web + whole, `{"version":"FIRST",` + release("v1", 5, "")[1:], "v1", 5, true},
		{"suspend", "PUT", web + whole, release("v1", 0, ""), "v1", 0, false},

		{"label removed", "PUT", web + whole, `{"cmd":"v1","instances":3}`, "v1", 3, false},
		{"label removed from the same file", "PUT", web + whole, `{"cmd":"v1","instances":2}`, "v1", 9, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newAutoscaleRig(t)
			body := strings.ReplaceAll(c.body, "FIRST", r.loop.Snapshot().SpecVersions(scaledApp)[0].SpecVersion().String())
			separator := "?"
			if strings.Contains(c.path, "?") {
				separator = "&"
			}
			preview := r.must(200, c.method, c.path+separator+"dryRun=true&embed=changes", body).body
			if got := gjson.Get(preview, `changes.#(id=="/shop/web").diff.instances.to`); got.Exists() != (c.want != 9) {
				t.Errorf("dry run = %s, want a change of instances only if the count becomes %d", preview, c.want)
			}
			r.wantScaledApp("v1", 9, false)
			r.must(200, c.method, c.path, body)
			r.wantScaledApp(c.wantCmd, c.want, c.wantPause)
		})
	}
}

func TestRemovalOfTheLabelScalesUpToTheFilesCount(t *testing.T) {
	r := newAutoscaleRig(t)
	r.must(200, "PUT", "/v2/apps/shop/web", release("v2", 15, ""))
	r.dropDeployments()

	r.must(200, "PUT", "/v2/apps/shop/web?partialUpdate=false", `{"cmd":"v2","instances":15}`)
	r.wantScaledApp("v2", 15, false)
}

// No kind of rollback undoes scaling, and the restored release can then be repeated without an effect.
func TestRollbacksKeepInstanceCount(t *testing.T) {
	for name, c := range map[string]struct{ method, path, body string }{
		"app":   {"PUT", "/v2/apps/shop/web", `{"version":"FIRST"}`},
		"bulk":  {"PUT", "/v2/apps", `[{"id":"/shop/web","version":"FIRST"}]`},
		"group": {"PUT", "/v2/groups/shop", `{"version":"FIRST"}`},
		"verb":  {"POST", "/v2/changes", `{"verb":"rollback","ids":["/shop/web"],"value":"FIRST"}`},
	} {
		t.Run(name, func(t *testing.T) {
			r := newAutoscaleRig(t)
			first := r.loop.Snapshot().SpecVersions(scaledApp)[0].SpecVersion().String()
			r.must(200, "PUT", "/v2/apps/shop/web", release("v2", 3, ""))
			r.dropDeployments()
			r.must(200, c.method, c.path, strings.ReplaceAll(c.body, "FIRST", first))
			r.wantScaledApp("v1", 9, false)
			r.must(200, "PUT", "/v2/apps/shop/web", release("v1", 2, ""))
			r.wantScaledApp("v1", 9, false)
		})
	}
}

// Canceling a deployment undoes only the scaling that the deployment did itself.
func TestCanceledDeploymentsOfAutoscaledApp(t *testing.T) {
	r := newAutoscaleRig(t)
	// The deployment changes only a server label of scaledApp, so it does not lock that app.
	relabeled := strings.Replace(release("v1", 2, ""), "70%", "50%", 1)
	id := r.must(200, "PUT", "/v2/apps", `[{"id":"/other","cmd":"sleep x"},`+relabeled+`]`).Header.Get(deploymentHeader)
	r.autoscale(12)
	if got := r.must(200, "DELETE", "/v2/deployments/"+id+"?dryRun=true", "").body; strings.Contains(got, `"instances"`) {
		t.Errorf("dry run of the cancellation = %s, want no change of instances", got)
	}
	r.must(200, "DELETE", "/v2/deployments/"+id, "")
	r.wantScaledApp("v1", 12, false)
	r.dropDeployments()
	r.must(200, "DELETE", "/v2/deployments/"+r.autoscale(20), "")
	r.wantScaledApp("v1", 12, true)
}

// The autoscaler keeps working during a release, and the rollback keeps its count.
func TestReleaseOfAutoscaledApp(t *testing.T) {
	const deadline = `,"STADION_ROLLBACK":"failures=0 timeout=1s"`
	r := newAutoscaleRig(t)
	r.must(200, "PUT", "/v2/apps/shop/web", release("v1", 2, deadline))
	r.dropDeployments()
	r.autoscale(12)
	// The release needs no force, although the autoscaler's deployment is still running.
	preview := r.must(200, "PUT", "/v2/apps/shop/web?dryRun=true", release("v2", 2, deadline)).body
	if strings.Contains(preview, `"locks":[{`) {
		t.Errorf("dry run = %s, want no locks", preview)
	}
	r.must(200, "PUT", "/v2/apps/shop/web", release("v2", 2, deadline))
	r.autoscale(14)
	r.must(200, "POST", "/v2/changes", `{"verb":"rollback","ids":["/shop/web"]}`)
	r.wantScaledApp("v1", 14, false)
}

// A release neither resumes a suspended app nor ends a pause, and a partial update does not count as the release
// that a file repeats.
func TestReleasesKeepSuspensionAndPause(t *testing.T) {
	r := newAutoscaleRig(t)
	for _, step := range []struct {
		body, wantCmd string
		want          int
	}{
		{`{"instances":0}`, "v1", 0},
		{release("v1", 2, ""), "v1", 0},
		{release("v2", 2, ""), "v2", 0},
		{`{"instances":4}`, "v2", 4},
		{`{"cmd":"v3"}`, "v3", 4},
		{release("v3", 2, ""), "v3", 4},
	} {
		r.must(200, "PUT", "/v2/apps/shop/web?force=true", step.body)
		r.wantScaledApp(step.wantCmd, step.want, step.want > 0)
	}
}

// A release whose count happens to be the current one can be repeated like any other.
func TestRepeatedReleaseWithCurrentCount(t *testing.T) {
	v2 := release("v2", 9, "")
	for _, c := range []struct{ method, path, body string }{
		{"PUT", "/v2/apps/shop/web", v2},
		{"PUT", "/v2/apps", "[" + v2 + "]"},
		{"PUT", "/v2/groups/shop", `{"apps":[` + v2 + `]}`},
		{"POST", "/v2/changes", `{"verb":"deploy","definitions":[` + v2 + `]}`},
	} {
		t.Run(c.path, func(t *testing.T) {
			r := newAutoscaleRig(t)
			r.must(200, c.method, c.path, c.body)
			r.dropDeployments()
			r.autoscale(12)
			r.must(200, c.method, c.path, c.body)
			r.wantScaledApp("v2", 12, false)
		})
	}
}

func TestScaleWithOutdatedVersionIsRejected(t *testing.T) {
	r := newAutoscaleRig(t)
	scale := fmt.Sprintf(`{"verb":"scale","ids":["/shop/web"],"value":"5","ifVersion":"%s"}`, r.scaledSpec().SpecVersion())
	r.must(422, "POST", "/v2/changes", strings.Replace(scale, "scale", "restart", 1))
	r.must(422, "POST", "/v2/changes", `{"verb":"scale","ids":["/shop/web"],"value":"5","ifVersion":null}`)
	r.must(200, "POST", "/v2/changes", scale)
	r.must(409, "POST", "/v2/changes?force=true", scale)
}

type queriesOnly []string

func (q queriesOnly) QueryNames() []string                    { return q }
func (queriesOnly) Status(core.PathID) types.AutoscalerStatus { return types.AutoscalerStatus{} }

// An invalid policy is rejected with its path, and is ignored in a stored definition.
func TestAutoscaleLabelValidation(t *testing.T) {
	r := newRig(t, Config{}, nil)
	r.autoscaler = queriesOnly{"backlog"}
	const pod = `{"id":"/a","containers":[{"name":"c","resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"true"}}}],`
	const app, policy = `{"id":"/a","cmd":"sleep x",`, `"labels":{"STADION_AUTOSCALE":`
	for _, c := range []struct{ path, body, want string }{
		{"/v2/apps", app + policy + `"2-20"}}`, "must be a range"},
		{"/v2/apps", app + policy + `"2-20 query:lag=5"}}`, "or use one of backlog"},
		{"/v2/apps", app + `"cpus":0,` + policy + `"2-20 cpu=70%"}}`, "does not request"},
		{"/v2/apps", app + `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0},` + policy +
			`"1-2 cpu=70%","MARATHON_SINGLE_INSTANCE_APP":"true"}}`, "single-instance app"},
		{"/v2/groups", `{"id":"/g","apps":[{"id":"a","cmd":"sleep x",` + policy + `"0-2 cpu=70%"}}]}`, "at least 1"},
		{"/v2/pods", pod + policy + `"2-20 cpu=70%"}}`, "only for apps"},
	} {
		got := r.must(422, "POST", c.path, c.body).body
		if !strings.Contains(got, c.want) || !strings.Contains(got, "/labels/STADION_AUTOSCALE") {
			t.Errorf("POST %s %s = %s, want %q and the label's path", c.path, c.body, got, c.want)
		}
	}
	r.must(201, "POST", "/v2/apps", app+policy+`"2-20 query:backlog=5"}}`)
	r.dropDeployments()
	stored, _ := core.Lookup[*core.App](r.loop.Snapshot(), "/a")
	invalid := *stored
	invalid.Labels = map[string]string{core.LabelAutoscale: "2-20 requests=100"}
	r.putUnchecked(&invalid, "")
	r.must(200, "PATCH", "/v2/apps/a", `{"cmd":"sleep y","instances":3}`)
	got := gjson.Parse(r.must(200, "GET", "/v2/apps/a/explain", "").body)
	if !strings.Contains(got.Get("warnings.0.message").Str, "requests=100") || got.Get("autoscaler").Exists() ||
		got.Get("instances").Int() != 3 {
		t.Errorf("explain = %s, want an ignored label, no autoscaler and 3 instances", got.Raw)
	}
}

// S5: users see only the autoscalers of the apps that they may view.
func TestAutoscalersAreFiltered(t *testing.T) {
	r := newRig(t, Config{}, nil)
	for _, id := range []string{"/team/web", "/other/web"} {
		r.must(201, "POST", "/v2/apps", strings.Replace(release("v1", 2, ""), scaledApp, id, 1))
	}
	handler := guardedServer(t, r.Server)
	for _, path := range []string{"/v2/autoscalers", "/v2/status/apps/other/web"} {
		got := requestAs(handler, "owner", "GET", path, "").Body.String()
		if strings.Count(got, `"targets"`) != strings.Count(path, "autoscalers") {
			t.Errorf("GET %s = %s, want only the autoscaler of /team/web in the list and none elsewhere", path, got)
		}
	}
}
