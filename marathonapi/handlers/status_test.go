package handlers

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// expectField checks the value at a gjson path in the response.
func (a reply) expectField(t *testing.T, path, want string) reply {
	t.Helper()
	if got := gjson.Get(a.body, path).String(); got != want {
		t.Errorf("%s: %s is %s, want %s", a.Request.URL.RequestURI(), path, got, want)
	}
	return a
}

func (r *rig) apply(code int, body string) reply {
	r.Helper()
	return r.must(code, "POST", "/v2/changes?force=true", body)
}

func shopRig(t *testing.T) *rig {
	r := uiRig(t)
	r.apply(200, `{"verb":"deploy","definitions":[
		{"id":"/shop/cobweb","cmd":"run","instances":0},
		{"id":"/shop/web","cmd":"run","instances":10,"labels":{"team":"Shop","STADION_VERSION":"1"}},
		{"id":"/shop/pod","containers":[{"name":"c","resources":{"cpus":1,"mem":32},"image":{"kind":"DOCKER","id":"p:2"}}]}]}`)
	r.apply(200, `{"verb":"deploy","definitions":[{"id":"/a/website","cmd":"run","instances":0}]}`)
	return r
}

func TestSearch(t *testing.T) { // U-65, U-50
	r := shopRig(t)
	for query, want := range map[string]string{
		"":                                 `["/a","/shop"]`,
		"embed=members":                    `["/a","/a/website","/shop","/shop/cobweb","/shop/pod","/shop/web"]`,
		"embed=members&limit=5":            `["/a","/shop"]`,
		"q=WEB":                            `["/shop/web","/a/website","/shop/cobweb"]`,
		"q=web&group=/a":                   `["/a/website"]`,
		"q=team:shop":                      `["/shop/web"]`,
		"q=image:p:2+by:127":               `["/shop/pod"]`,
		"q=is:suspended+is:delayed+site":   `["/a/website"]`,
		"q=team=shop":                      `["/shop/web"]`,
		"q=host:x":                         `[]`,
		"flat=true&sort=instances&limit=2": `["/shop/web","/shop/pod"]`,
		"group=/shop&sort=-name&offset=2":  `["/shop/cobweb"]`,
	} {
		r.must(200, "GET", "/v2/status/apps?"+query, "").expectField(t, "rows.#.id", want)
	}
	r.must(200, "GET", "/v2/status/apps?q=websote", "").expectField(t, "similar", `["/a/website"]`)
	for _, query := range []string{"sort=x", "limit=10001", "offset=-1", "group=A", "q=" + strings.Repeat("a+", 21)} {
		r.must(400, "GET", "/v2/status/apps?"+query, "")
	}
}

func TestPlanSaysHowManyAppsItHasNotCompared(t *testing.T) {
	r := shopRig(t)
	change := func(cmd string) string {
		var apps []string
		for n := range status.MaxSteps + 2 {
			apps = append(apps, fmt.Sprintf(`{"id":"/many/a%d","cmd":%q,"instances":0}`, n, cmd))
		}
		return `{"verb":"deploy","definitions":[` + strings.Join(apps, ",") + `]}`
	}
	r.apply(200, change("old"))

	summary := gjson.Get(r.must(200, "POST", "/v2/changes?dryRun=true&embed=plan", change("new")).body, "plan.summary").Str
	if !strings.HasSuffix(summary, "Does not compare the fields of 2 other apps.") {
		t.Errorf("the summary is %q, want the number of omitted apps", summary)
	}
}

// Each verb applies to apps, pods and groups in a single deployment (U-35).
func TestChanges(t *testing.T) {
	r := shopRig(t)
	wanted := func(want string) {
		t.Helper()
		r.must(200, "GET", "/v2/status/apps?group=/shop", "").expectField(t, "rows.#.desired", want)
	}
	r.must(409, "POST", "/v2/changes", `{"verb":"restart","ids":["/shop/pod"]}`)
	done := r.apply(200, `{"verb":"scale","ids":["/shop/web","/shop"],"value":"1.1x"}`)
	wanted("[0,2,11]")
	r.must(200, "GET", "/v2/status/deployments/"+gjson.Get(done.body, "deploymentId").Str[:8], "").
		expectField(t, "steps.#.text", `["1 → 2 instances","10 → 11 instances"]`)
	r.apply(200, `{"verb":"deploy","definitions":[{"id":"shop/web","cmd":"new"}]}`)
	r.apply(200, `{"verb":"set","ids":["/shop/web"],"value":"mem=64"}`)
	r.apply(200, `{"verb":"scale","ids":["/shop/web"],"value":"-2"}`)
	r.apply(200, `{"verb":"rollback","ids":["/shop/web"],"value":"1"}`)
	r.apply(200, `{"verb":"restart","ids":["/shop"]}`)
	wanted("[0,2,9]")
	r.must(200, "GET", "/v2/status/history/shop/web", "").expectField(t, "events.#.text", `["restarted it",`+
		`"rolled back to v1","scaled from 11 to 9","changed mem",`+
		`"changed cmd, labels.STADION_VERSION, labels.team","scaled from 10 to 11","deployed it"]`)

	before := r.loop.Snapshot().TreeVersion()
	for body, code := range map[string]int{
		`{"verb":"delete","ids":[""]}`:                                                    422,
		`{"verb":"delete","ids":["/shop/.."]}`:                                            422,
		`{"verb":"delete","ids":["/shop","/none"]}`:                                       404,
		`{"verb":"kill","ids":["none"]}`:                                                  404,
		`{"verb":"fly","ids":["/shop"]}`:                                                  422,
		`{"verb":"scale","ids":["/shop"]}`:                                                422,
		`{"verb":"set","ids":["/shop/web"],"value":"mem=-1"}`:                             422,
		`{"verb":"move","ids":["/shop/web"]}`:                                             422,
		`{"verb":"rollback","ids":["/shop/web"],"value":"9"}`:                             404,
		`{"verb":"deploy","definitions":[{"id":"/shop/pod","cmd":"run"}]}`:                422,
		`{"verb":"deploy","definitions":[{"id":"x","cmd":"run"},{"id":"x","cmd":"run"}]}`: 422,
		`{"verb":"restart","ids":[` + strings.Repeat(`"a",`, types.MaxLimit) + `"a"]}`:    422,
	} {
		if got := r.do("POST", "/v2/changes?force=true", body); got.StatusCode != code {
			t.Errorf("%.100s: response = %d %s, want the status of the case", body, got.StatusCode, got.body)
		}
	}
	r.must(200, "POST", "/v2/changes?dryRun=true&embed=plan", `{"verb":"delete","ids":["/shop/web"]}`).
		expectField(t, "plan.summary", "Deletes /shop/web. Stops 9 unavailable instances.").
		expectField(t, "plan.conflicts.#.replaceable", "[false]")
	if r.loop.Snapshot().TreeVersion() != before {
		t.Error("a rejected request or a dry run changed the tree")
	}
}

func TestScalePlanMentionsWaitingInstances(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/big","cmd":"run"}`)
	r.must(200, "POST", "/v2/changes?dryRun=true&embed=plan", `{"verb":"scale","ids":["/big"],"value":"2"}`).
		expectField(t, "plan.summary",
			"Scales /big from 1 to 2. Starts 1 instance. 1 earlier instance is still waiting to start.")
}

func TestDiffOfGroups(t *testing.T) { // U-59
	r := uiRig(t)
	long := strings.Repeat("x", 1000)
	r.apply(200, `{"verb":"deploy","definitions":[{"id":"/a/same","cmd":"run"},{"id":"/b/same","cmd":"run"},
		{"id":"/a/alone","cmd":"run"},{"id":"/a/web","cmd":"`+long+`1","env":{"PASS":"1"}},
		{"id":"/b/web","cmd":"`+long+`2","env":{"PASS":"2"}}]}`)
	r.must(200, "GET", "/v2/status/diff?a=/a&b=/b", "").expectField(t, "same", "1").expectField(t, "rows.0", `{"a":"/a/alone"}`).
		expectField(t, "rows.1.fields.#.to", `["…`+long[:75]+`2","(hidden)"]`)
}

// A page is at most 150 kB, regardless of the number and size of waiting apps (U-04).
func TestPagesAreBounded(t *testing.T) {
	r := uiRig(t)
	r.Server.now = func() time.Time { return time.Now().Add(time.Minute) }
	deploy := func(group string, apps, version int) reply {
		var env, all []string
		for n := range 250 {
			env = append(env, fmt.Sprintf(`"V%d":"%d%s"`, n, version, strings.Repeat("x", max(0, 400-4*apps*n))))
		}
		for n := range apps {
			all = append(all, fmt.Sprintf(`{"id":"/%s/a%d","cmd":"run","instances":%d,"env":{%s}}`, group, n, 60/(n+1),
				strings.Join(env[:max(14, 250/apps)], ",")))
		}
		return r.apply(200, `{"verb":"deploy","definitions":[`+strings.Join(all, ",")+`]}`)
	}
	for version := range 52 {
		deploy("one", 1, version)
	}
	deploy("a", 55, 1)
	deploy("b", 55, 1)
	id := gjson.Get(deploy("b", 55, 2).body, "deploymentId").Str
	instance := gjson.Get(r.must(200, "GET", "/v2/status/instances?app=/one/a0", "").body, "rows.0.id").Str
	r.must(200, "GET", "/v2/status/apps?group=/a", "").expectField(t, "attention.#", "10").expectField(t, "rows.#", "50")
	r.must(200, "GET", "/v2/status/deployments/"+id, "").expectField(t, "steps.#", strconv.Itoa(status.MaxSteps))
	for _, path := range []string{"apps/a", "apps/one/a0", "apps/one/a0?tab=history", "apps/one/a0?tab=configuration",
		"deployments", "deployments/" + id, "diff?a=/a&b=/b", "cluster", "instances/" + instance} {
		if size := len(r.must(200, "GET", "/ui/"+path, "").body); size > 150_000 {
			t.Errorf("%s has %d bytes", path, size)
		}
	}
}

func TestInstancesWithinGroup(t *testing.T) {
	h := guardedServer(t, New(Config{}, Deps{Loop: &staticLoop{snap: twoTeams().Snapshot(17, 3, start)},
		Leadership: alwaysLeader{}}))
	list := func(user, within string) gjson.Result {
		return gjson.Parse(requestAs(h, user, "GET", "/v2/status/instances?within="+within, "").Body.String())
	}

	all := list("admin", "")
	for _, c := range []struct{ user, within, want string }{
		{"admin", "/", all.Get("rows").Raw},
		{"admin", "/team", all.Get(`rows.#(spec%"/team/*")#`).Raw},
		{"admin", "/tea", "[]"},
		{"owner", "/other", "[]"},
	} {
		got := list(c.user, c.within)
		if got.Get("rows").Raw != c.want || got.Get("total").Int() != got.Get("rows.#").Int() {
			t.Errorf("the instances within %s for %s are %s, want %s", c.within, c.user, got, c.want)
		}
	}
}

// No list, count or page reveals objects that the user may not view (S5, U-18).
func TestStatusHidesUnauthorizedObjects(t *testing.T) {
	h := guardedServer(t, New(Config{}, Deps{Loop: &staticLoop{snap: twoTeams().Snapshot(17, 3, start)},
		Leadership: alwaysLeader{}}))
	for _, path := range []string{"/v2/status/apps", "/v2/status/apps?q=web", "/v2/status/apps?q=wab",
		"/v2/status/apps/web", "/v2/status/instances", "/v2/status/history", "/v2/status/deployments",
		"/v2/status/diff?a=/&b=/team", "/ui/apps", "/ui/deployments", "/ui/cluster"} {
		for user, sees := range map[string]bool{"owner": false, "admin": true} {
			if w := requestAs(h, user, "GET", path, ""); w.Code != 200 || strings.Contains(w.Body.String(), "/other") != sees {
				t.Errorf("%s by %s: %d %s", path, user, w.Code, w.Body)
			}
		}
	}
}
