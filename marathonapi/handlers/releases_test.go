package handlers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"
	"github.com/tidwall/gjson"

	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

func (r *rig) deployApps(definitions string) (deployment string) {
	r.Helper()
	return gjson.Get(r.apply(200, `{"verb":"deploy","definitions":[`+definitions+`]}`).body, "deploymentId").Str
}

const rollBackWeb = `{"verb":"rollback","ids":["/web"],"value":"v1"}`

func TestRollbackReplacesItsDeploymentWithoutForce(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"good"}`)
	first := gjson.Get(r.must(200, "GET", "/v2/apps/web", "").body, "app.version").Str
	bad := r.deployApps(`{"id":"/web","cmd":"bad","instances":3}`)
	r.must(409, "PUT", "/v2/apps/web", `{"version":"`+first+`"}`) // as in Marathon

	r.must(200, "POST", "/v2/changes?dryRun=true&embed=plan", rollBackWeb).expectField(t, "lockedBy", "[]").
		expectField(t, "plan.title", "/web v2 → v3, a copy of v1").expectField(t, "plan.conflicts.#.rolledBack", "[true]")
	rollback := gjson.Get(r.must(200, "POST", "/v2/changes", rollBackWeb).body, "deploymentId").Str
	r.must(200, "GET", "/v2/status/deployments/"+bad, "").expectField(t, "status", "Rolled back")
	r.must(200, "GET", "/v2/status/apps/web", "").expectField(t, "version", "v3").expectField(t, "definition.cmd", "good").
		expectField(t, "desired", "3")
	r.must(200, "GET", "/v2/status/history/web", "").expectField(t, "events.0.text", "rolled back to v1")

	r.must(200, "POST", "/v2/changes", rollBackWeb) // Repeating the rollback must not cancel it.
	r.must(200, "GET", "/v2/deployments", "").expectField(t, "#.id", `["`+rollback+`"]`)
	info := gjson.Get(r.must(200, "GET", "/v2/apps/web", "").body, "app.versionInfo.@keys").Raw
	if want := `["lastScalingAt","lastConfigChangeAt"]`; info != want {
		t.Errorf("fields of versionInfo = %s, want %s", info, want)
	}
}

func TestRollbackContinuesTheOtherAppsOfADeployment(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"good"},{"id":"/api","cmd":"old"}`)
	r.deployApps(`{"id":"/web","cmd":"bad"},{"id":"/api","cmd":"new"}`)
	r.must(200, "POST", "/v2/changes", rollBackWeb)
	r.must(200, "GET", "/v2/apps/api", "").expectField(t, "app.cmd", "new").expectField(t, "app.deployments.#", "1")
}

func TestVersionArguments(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"first","labels":{"STADION_VERSION":"v2"}}`)
	r.deployApps(`{"id":"/web","cmd":"second","labels":{"STADION_VERSION":"2.8.0"}}`)
	r.deployApps(`{"id":"/web","cmd":"third","labels":{"STADION_VERSION":"v3"}}`)
	for version, cmd := range map[string]string{"v1": "first", "1": "first", "2": "second", "2.8.0": "second",
		"v3": "third"} {
		r.must(200, "GET", "/v2/status/apps/web?version="+version, "").expectField(t, "definition.cmd", cmd)
	}
	r.must(400, "GET", "/v2/status/apps/web?version=v2", "").expectText(t, "ambiguous", "for v2 (2.8.0)", "for v1 (v2)")
	r.must(404, "GET", "/v2/status/apps/web?version=v4", "").expectText(t, "v3, v2 (2.8.0), v1 (v2)")
}

func TestCanaryParameter(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"old","instances":3}`)
	for _, invalid := range []string{"0", "-1", "25%25", ""} {
		r.must(http.StatusBadRequest, "PUT", "/v2/apps/web?force=true&canary="+invalid, `{"cmd":"new"}`)
	}
	r.must(200, "PUT", "/v2/apps/web?canary=1&dryRun=true&embed=plan", `{"cmd":"new"}`).
		expectField(t, "plan.effects.0", "Starts 1 canary instance beside 3 old instances.")
	r.must(200, "PUT", "/v2/apps/web?force=true&canary=1", `{"cmd":"new"}`)
	r.must(200, "GET", "/v2/queue", "").expectField(t, "queue.#.count", "[4]") // 3 stable instances and the canary
	r.must(200, "GET", "/v2/apps/web", "").expectField(t, "app.labels", "{}")
}

// Scaling and restarts, which the autoscaler and the rotation of secrets request without force, do not conflict with
// waiting canaries.
func TestWaitingCanariesDoNotLockScalingOrRestarts(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"old","instances":3,"labels":{"STADION_AUTOSCALE":"1-9 cpu=50%"}}`)
	r.must(200, "PUT", "/v2/apps/web?force=true&canary=1", `{"cmd":"new"}`)
	r.must(200, "GET", "/v2/autoscalers", "").expectField(t, "autoscalers.#.deployment", "[]")
	r.must(200, "PUT", "/v2/apps/web?dryRun=true&embed=plan", `{"instances":5}`).expectField(t, "lockedBy", "[]")
	r.must(200, "PUT", "/v2/apps/web", `{"instances":5}`)
	r.must(200, "POST", "/v2/apps/web/restart", "")
	r.must(200, "GET", "/v2/deployments", "").expectField(t, "#", "1")
	r.must(http.StatusConflict, "PUT", "/v2/apps/web", `{"cmd":"newer"}`)
}

func TestAppWithASuspendedCanaryIsSuspended(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"old","instances":2}`)
	r.must(200, "PUT", "/v2/apps/web?force=true&canary=1", `{"cmd":"new"}`)
	r.must(200, "PUT", "/v2/apps/web", `{"instances":0}`)
	r.must(200, "GET", "/v2/status/apps/web", "").expectField(t, "status", "Suspended")
	r.must(200, "GET", "/v2/deployments", "").expectField(t, "#", "1")
}

func TestFixTakesOverUnchangedDependents(t *testing.T) {
	r := uiRig(t)
	deploy := func(cmd string) string {
		return `{"verb":"deploy","separately":true,"definitions":[{"id":"/a","cmd":"` + cmd + `"},` +
			`{"id":"/b","cmd":"run","dependencies":["/a"]}]}`
	}
	r.must(200, "POST", "/v2/changes", deploy("broken"))
	r.must(200, "POST", "/v2/changes?dryRun=true&embed=plan&embed=changes", deploy("fixed")).
		expectField(t, "changes.#.id", `["/a","/b"]`)
	r.must(200, "POST", "/v2/changes?force=true", deploy("fixed"))
	r.must(200, "GET", "/v2/deployments", "").expectField(t, "#.affectedApps", `[["/a","/b"]]`)
}

func TestPromotionAndWeightOfOneApp(t *testing.T) {
	r := uiRig(t)
	release := func(fields string) string {
		const canary = `"labels":{"STADION_CANARY":"1"},`
		apps := `[{"id":"/web",` + canary + fields + `},{"id":"/pay",` + canary + fields + `},{"id":"/ui","dependencies":["/web"],` + fields + `}]`
		return "/deployments/" + gjson.Get(r.must(200, "PUT", "/v2/apps?force=true", apps).body, "deploymentId").Str
	}
	release(`"cmd":"old"`)
	release(`"cmd":"new"`)
	d := release(`"cmd":"new","mem":77`)
	r.must(200, "GET", "/v2/status"+d, "").expectField(t, "candidates", `["/pay","/web"]`).expectField(t, "held", `["/ui"]`).
		expectField(t, "steps.0.text", "v1 → v3").expectField(t, "steps.0.fields.#", "2")
	r.must(200, "POST", "/v2"+d+"/weight?app=/web", `{"percent":5}`).expectField(t, "weights", `{"/web":5}`)
	for query, status := range map[string]int{"app=/ui": 409, "app=/": 409, "app=": 400, "appId=/web": 400, "app=/web&app=/pay": 400} {
		r.must(status, "POST", "/v2"+d+"/promote?"+query, "")
	}
	r.must(200, "POST", "/v2"+d+"/promote?app=/web", "")
	r.must(200, "GET", "/v2/status"+d, "").expectField(t, "candidates", `["/pay"]`)
}

func TestPromotionOfSeveralDeployments(t *testing.T) {
	r := uiRig(t)
	release := func(cmd string, ids ...string) string {
		var apps []string
		for _, id := range ids {
			apps = append(apps, `{"id":"`+id+`","cmd":"`+cmd+`","labels":{"STADION_CANARY":"1"}}`)
		}
		return gjson.Get(r.must(200, "PUT", "/v2/apps?force=true", "["+strings.Join(apps, ",")+"]").body, "deploymentId").Str
	}
	release("old", "/shop/web", "/shop/pay", "/blog")
	mixed, own := release("new", "/shop/web", "/blog"), release("new", "/shop/pay")

	const list = "/v2/status/canaries?group=/shop"
	r.must(200, "GET", list, "").expectField(t, "deployments.#", "2").
		expectField(t, `deployments.#(deployment.id=="`+mixed+`").members.#.step.spec`, `["/shop/web"]`).
		expectField(t, `deployments.#(deployment.id=="`+mixed+`").members.0.step.fields.#.name`, `["cmd"]`).
		expectField(t, `deployments.#(deployment.id=="`+own+`").members`, "")

	promote := func(status int, promotions ...string) {
		t.Helper()
		r.must(status, "POST", types.PromotePath, `{"promotions":[`+strings.Join(promotions, ",")+`]}`)
	}
	web, pay := `{"deployment":"`+mixed+`","app":"shop/web"}`, `{"deployment":"`+own+`","candidates":["shop/pay"]}`
	promote(422)
	promote(422, slices.Repeat([]string{pay}, types.MaxPromotions+1)...)
	promote(422, `{"deployment":"`+mixed+`","appId":"/shop/web"}`)
	promote(422, `{"deployment":"`+mixed+`","app":"shop web"}`)
	promote(422, `{"deployment":"`+own+`","candidates":["shop pay"]}`)
	promote(409, `{"deployment":"`+mixed+`","app":""}`)
	promote(409, `{"deployment":"`+mixed+`","candidates":["/shop/web"]}`)
	promote(409, `{"deployment":"`+mixed+`","candidates":[]}`)
	promote(404, web, `{"deployment":"unknown"}`)
	promote(409, web, `{"deployment":"`+own+`","app":"/blog"}`)
	r.must(200, "GET", list, "").expectField(t, "deployments.#", "2")

	promote(204, append(slices.Repeat([]string{pay}, types.MaxPromotions-1), web)...)
	r.must(200, "GET", list, "").expectField(t, "deployments", "[]")
	r.must(200, "GET", "/v2/status/deployments/"+mixed, "").expectField(t, "candidates", `["/blog"]`)
}

func TestPromotionIsAudited(t *testing.T) {
	const (
		apps     = `[{"id":"/pay","cmd":"%s","labels":{"STADION_CANARY":"1"}},{"id":"/web","cmd":"%[1]s","labels":{"STADION_CANARY":"1"}}]`
		web, all = `{"deployment":"ID","app":"web"}`, `{"deployment":"ID"}`
	)
	for promotions, want := range map[string][]string{
		web + "," + web: {"promote /web"},
		web + "," + all: {"promote /web", "promote /pay"},
	} {
		r := uiRig(t)
		r.must(200, "PUT", "/v2/apps", fmt.Sprintf(apps, "old"))
		id := gjson.Get(r.must(200, "PUT", "/v2/apps?force=true", fmt.Sprintf(apps, "new")).body, "deploymentId").Str

		var record auth.AuditRecord
		h := http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			r.Handler().ServeHTTP(w, request.WithContext(auth.NewContext(request.Context(), testRules(t).ActorFor("admin"), &record)))
		})
		requestAs(h, "admin", "POST", types.PromotePath, `{"promotions":[`+strings.ReplaceAll(promotions, "ID", id)+`]}`)

		var got []string
		entries, _ := record.Collect()
		for _, e := range entries {
			got = append(got, e.Change+" "+string(e.ID))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: audit entries = %q, want %q", promotions, got, want)
		}
	}
}

// The audit precedes the authorization, so an unauthorized caller could trigger these scans.
func TestAuditScansRepeatedPromotionOnce(t *testing.T) {
	r := uiRig(t)
	const app = `{"cmd":"%s","labels":{"STADION_CANARY":"1"}}`
	r.must(201, "PUT", "/v2/apps/web", fmt.Sprintf(app, "old"))
	id := gjson.Get(r.must(200, "PUT", "/v2/apps/web?force=true", fmt.Sprintf(app, "new")).body, "deploymentId").Str

	snap := r.loop.Snapshot()
	if d, isListed := snap.ListedDeployment(id); !isListed || len(observed.Candidates(&snap.View, d, "")) == 0 {
		t.Fatal("the deployment has no candidate to scan")
	}

	promotion := &request{Context: echo.New().NewContext(httptest.NewRequest("POST", types.PromotePath, nil), nil), snap: snap}
	selections := slices.Repeat([]machine.CanarySelection{{Deployment: id}}, types.MaxPromotions)

	// Each scan allocates its list of candidates.
	if n := testing.AllocsPerRun(10, func() { promotion.auditPromotions(selections) }); n > types.MaxPromotions/2 {
		t.Errorf("%d equal selections took %.0f allocations, want only those of one scan", len(selections), n)
	}
}

func TestPromotionNeedsPermissionForEachDeployment(t *testing.T) {
	withAllCredentials(t, func(t *testing.T, kind credentials) {
		s, _ := staticServer(twoTeams())
		h := kind.guard(t, s)
		for deployments, want := range map[string]int{
			`{"deployment":"dteam"}`:                         204,
			`{"deployment":"dteam"},{"deployment":"dother"}`: 403,
		} {
			w := requestAs(h, testUsers['w'], "POST", types.PromotePath, `{"promotions":[`+deployments+`]}`)
			if w.Code != want {
				t.Errorf("%s: status %d, want %d", deployments, w.Code, want)
			}
		}
	})
}

func TestCanariesWithPersistentVolumesAreRejected(t *testing.T) {
	r := uiRig(t)
	const (
		label = `,"labels":{"STADION_CANARY":"1"}`
		app   = `{"id":"/db/app","role":"db","cmd":"old","container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}`
		pod   = `{"id":"/db/pod","role":"db","volumes":[{"name":"data","persistent":{"size":1}}],"containers":[{"name":"c","resources":{"cpus":1,"mem":32},"volumeMounts":[{"name":"data","mountPath":"data"}]}]`
	)
	reject := func(method, path, body string) {
		t.Helper()
		r.must(422, method, path, body).expectText(t, "canaries cannot be combined with persistent volumes")
	}
	reject("POST", "/v2/apps", app+label+"}")
	reject("POST", "/v2/pods", pod+label+"}")
	reject("POST", "/v2/groups", `{"id":"/db","apps":[`+app+label+"}]}")
	r.must(201, "POST", "/v2/apps", app+"}")
	r.must(201, "POST", "/v2/pods", pod+"}")
	reject("PATCH", "/v2/apps/db/app?force=true", `{"cmd":"new"`+label+"}")
	reject("PUT", "/v2/apps/db/app?force=true&canary=1", `{"cmd":"new"}`)
	reject("PUT", "/v2/pods/db/pod?force=true&canary=1", pod+`,"environment":{"A":"1"}}`)
	reject("POST", "/v2/changes?force=true&canary=1&dryRun=true", `{"verb":"restart","ids":["/db/app"]}`)
}

// /ui waits for /web. Interrupting the release of /web must not start the release of /ui.
func TestInterruptedReleaseDoesNotReleaseItsFollowers(t *testing.T) {
	const (
		canary    = `,"labels":{"STADION_CANARY":"1"}`
		protected = `,"labels":{"STADION_ROLLBACK":"true"}`
		ui        = `{"id":"/ui","cmd":"new","dependencies":["/web"]`
		fix       = `{"verb":"deploy","definitions":[{"id":"/web","cmd":"fix"}`
		other     = `{"verb":"rollback","ids":["/pay"],"value":"v1"}`
	)
	for name, c := range map[string]struct{ web, ui, change, cmd, state string }{
		"rollback of a canary":   {canary, protected, rollBackWeb, "old", ""},
		"rollback of a sibling":  {canary, protected, other, "new", "Waiting"},
		"new candidate":          {canary, "", fix + "]}", "new", "Waiting"},
		"follower with canaries": {canary, canary, fix + "]}", "new", "Waiting"},
		"forced fix":             {"", protected, fix + "]}", "new", "Waiting"},
		"fix with the follower":  {canary, "", fix + "," + ui + "}]}", "new", "Waiting"},
		"deletion":               {canary, "", `{"verb":"delete","ids":["/web"]}`, "old", ""},
		"scaling":                {protected, "", `{"verb":"scale","ids":["/ui"],"value":"2"}`, "new", "Waiting"},
		"forced Marathon app":    {"", "", fix + "]}", "new", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := uiRig(t)
			r.deployApps(`{"id":"/web","cmd":"old"},{"id":"/pay","cmd":"old"},{"id":"/ui","cmd":"old"}`)
			r.deployApps(`{"id":"/web","cmd":"new"` + c.web + `},{"id":"/pay","cmd":"new"},` + ui + c.ui + `}`)
			r.apply(200, c.change)
			r.must(200, "GET", "/v2/status/apps/ui", "").expectField(t, "definition.cmd", c.cmd).expectField(t, "release.state", c.state)
		})
	}
}

// A rollback restores the configuration of the earlier version, but not its instance count.
func TestRollbackKeepsCurrentCount(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/web","cmd":"old","instances":6}`)
	r.deployApps(`{"id":"/web","cmd":"new","instances":2}`)

	r.apply(200, rollBackWeb)
	r.must(200, "GET", "/v2/apps/web", "").expectField(t, "app.cmd", "old").expectField(t, "app.instances", "2")
}
