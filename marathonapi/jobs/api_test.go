package jobs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/types"
)

// eachRoute calls try for every job route, each time with a fresh rig and a valid request for the job team.x.
func eachRoute(t *testing.T, try func(r *rig, request, body string)) {
	routes := slices.Concat(metronome.Routes(), chronos.Routes(chronos.Config{}), workflows.Routes())
	for _, route := range handlers.Routes() {
		if strings.HasPrefix(route.Pattern, "/v2/jobs") {
			routes = append(routes, dialect.Route{Method: route.Method, Pattern: route.Pattern})
		}
	}
	for _, route := range routes {
		p, r := route.Pattern, newRig(t)
		if p == workflows.OutputPath {
			continue // authenticated by token, not by user
		}
		body, run, task := job("team.new", `,"description":"new"`, ""), "", ""
		switch has := func(part string) bool { return strings.Contains(p, part) }; {
		case has("scheduler"):
			r.chronos("team.x", `,"async":true,"dataProcessingJobType":true`)
			task = r.launch(1)[0].TaskID
			body = `{"name":"team.new","command":"work","statusCode":0,"numAdditionalElementsProcessed":1}`
			if has("task/all") {
				r.chronos("team.queued", "")
			}
			if has("dependency") {
				body = `{"name":"team.new","command":"work","parents":["team.x"]}`
			}
		case has("workflows"):
			r.must(201, "POST /v1/workflows", workflow(`,"id":"team.x"`, step("a", "")))
			if body = workflow(`,"id":"team.new"`, step("b", "")); has("/runs") {
				body, run = "", r.must(201, "POST /v1/workflows/team.x/runs", "").Get("id").String()
			}
		default:
			r.create("team.x", map[bool]string{true: eachMinute("")}[has("{schedule}")], "")
			if has("/runs") || has("queue") {
				run = filepath.Base(r.start("team.x"))
			} else if p == "/v2/jobs" {
				body = `{"definition":` + body + `,"version":"` + r.now.String() + `"}`
			} else if p == types.PauseJobsPath || p == types.ResumeJobsPath {
				body = `{"jobs":["metronome/team.x"]}`
			} else if has("/progress") {
				body = `{"stage":"heldNew"}`
			} else if has("/schedules") {
				body = `{"id":"s1","cron":"1 * * * *"}`
			}
		}
		try(r, route.Method+" "+strings.NewReplacer("{id}", "team.x", "{name}", "team.x", "{dialect}", "metronome",
			"{run}", run, "{task}", task, "{schedule}", "s1", "{action}", "stop", "{percentile}", "mean").Replace(p),
			body)
	}
}

func TestRunNamesTheUserWhoStartedIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(file, []byte("olga * /\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	for request, key := range map[string]string{
		"POST /v1/jobs/a/runs":           "metronome/a",
		"POST /v2/jobs/metronome/a/runs": "metronome/a",
		"PUT /scheduler/job/b":           "chronos/b",
		"POST /v1/workflows/c/runs":      "workflow/c",
	} {
		r := newRig(t)
		r.create("a", "", "")
		r.chronos("b", `,"schedule":"R/2099-01-01T00:00:00Z/PT1H"`)
		r.must(201, "POST /v1/workflows", workflow(`,"id":"c"`, step("a", "")))
		r.actor = rules.ActorFor("olga")
		r.send(request, "")
		runs := r.must(200, "GET /v2/jobs/"+key, "").Get(`runs.#(reason=="user")`)
		if runs.Get("by").Str != "olga" {
			t.Errorf("after %s, the run is %s, want it to be started by olga", request, runs.Raw)
		}
	}
}

// On every route, unauthorized users see nothing and viewers change nothing (S5). Changes by owners are audited (S8).
func TestJobPermissions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(file, []byte("stranger * /jobs/other\nviewer view /\nowner * /jobs/team\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	eachRoute(t, func(r *rig, request, body string) {
		reads, before := strings.HasPrefix(request, "GET"), r.writes
		for _, user := range []string{"stranger", "viewer", "owner"} {
			r.actor = rules.ActorFor(user)
			w := r.send(request, body)
			entries, _ := r.audit.Collect()
			good := w.Code == 403 && r.writes == before
			if user == "owner" || reads && user == "viewer" {
				good = w.Code < 300 && (reads || len(entries) == 1)
			} else if reads {
				good = w.Code >= 403 || w.Body.String() == "[]" || !strings.Contains(request+w.Body.String(), "team")
			}
			if !good {
				t.Errorf("%s by %s: %d %s, audit %v", request, user, w.Code, w.Body, entries)
			}
		}
	})
}

func TestViewerCannotPreventTheDeletionOfAJob(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(file, []byte("alice * /jobs/a\nalice view /jobs\nbob * /jobs/b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	rules, err := auth.ReadRules(file)
	r.check(err)
	r.actor = rules.ActorFor("bob")
	r.chronos("b.parent", never)
	r.create("b.parent", "", "")
	r.actor = rules.ActorFor("alice")
	r.chronos("a.child", `,"parents":["b.parent"]`)
	r.create("a.child", `,"dependencies":[{"id":"b.parent"}]`, "")
	r.actor = rules.ActorFor("bob")
	r.must(204, "DELETE /scheduler/job/b.parent?force=true", "")
	r.must(200, "DELETE /v1/jobs/b.parent?force=true", "")
	r.actor = rules.ActorFor("alice")
	r.expectContains(r.must(200, "GET /v2/jobs/metronome/a.child", "").Get("problem"), "/b/parent was deleted")
}

func TestDryRunsChangeNothing(t *testing.T) {
	eachRoute(t, func(r *rig, request, body string) {
		before := r.writes
		w := r.send(request+"?dryRun=true", body)
		r.send(request+"?dryrun=true", body)
		if r.writes != before || w.Code >= 300 && !strings.Contains(w.Body.String(), "does not support dry runs") {
			t.Errorf("%s: %d %s, %d writes", request, w.Code, w.Body, r.writes-before)
		}
	})
}

// TestTransport checks the HTTP behavior that Metronome clients rely on.
func TestTransport(t *testing.T) {
	r := newRig(t)
	r.must(201, "POST /v1/jobs", job("a", "", ""), "Content-Type", "Text/JSON; charset=utf-8")
	r.must(415, "POST /v1/jobs", job("b", "", ""), "Content-Type", "")
	r.must(415, "POST /scheduler/iso8601", "{}", "Content-Type", "application/x-www-form-urlencoded")
	r.must(413, "POST /v1/jobs", strings.Repeat(" ", dialect.MaxBody+1))
	r.must(404, "GET /v1/jobs/", "")
	r.must(404, "PATCH /v1/jobs/a", "")
	r.must(400, "DELETE /v1/jobs/a?stopCurrentJobRuns=yes", "")
	for path, part := range map[string]string{"/v1/jobs": `"mem":32,`, "/v1/jobs/b": "not found", "/info": "0.6.48",
		"/v1/metrics": "metronome.jobs.active.gauge"} {
		w := r.send("GET "+path, "", "Accept-Encoding", "gzip")
		r.expectContains(w.Body, part)
		r.equal(w.Header().Get("Content-Type")+w.Header().Get("Content-Length"),
			fmt.Sprint("application/json", w.Body.Len()))
	}
}

func TestInvalidJobs(t *testing.T) {
	r := newRig(t)
	for path, body := range map[string]string{
		"":                                 "[]",
		"/id":                              job(strings.Repeat("a", 171), "", ""),
		"/labels/STADION_JOB_CATCH_UP":     job("a", `,"labels":{"STADION_JOB_CATCH_UP":"some"}`, ""),
		"/labels/STADION_JOB_MAX_ATTEMPTS": job("a", `,"labels":{"STADION_JOB_MAX_ATTEMPTS":"-1"}`, ""),
		"/run/cpus":                        job("a", "", `,"cpus":1e999`),
		"/run/gpus":                        job("a", "", `,"gpus":0.5`),
		"/run/env/A":                       job("a", "", `,"env":{"A":1}`),
		"/run/args/0":                      job("a", "", `,"args":[null]`),
		"/run/restart/policy":              job("a", "", `,"restart":{"policy":"ALWAYS"}`),
		"/run/volumes(0)":                  job("a", "", `,"volumes":[{"containerPath":"/a","hostPath":"/b"}]`),
		"/run":                             job("a", "", `,"cmd":"`+strings.Repeat("x", 1<<19)+`"`),
		"/run/placement/constraints": job("a", "",
			`,"placement":{"constraints":[{"attribute":"a","operator":"LIKE","value":"("}]}`),
	} {
		r.equal(r.must(422, "POST /v1/jobs", body).Get("details.#.path"), fmt.Sprintf("[%q]", path))
	}
	for field, value := range map[string]string{"constraints": `[["a","UNIQUE"]]`, "cpus": `"NaN"`, "command": `""`,
		"schedule": "null", "container": `{"image":"i","network":"USER"}`, "epsilon": `"1"`, "name": "null"} {
		r.expectContains(r.must(400, "POST /scheduler/iso8601", `{"name":"a","command":"work","`+field+`":`+value+`}`), field)
	}
}

func TestListAndImport(t *testing.T) {
	r := newRig(t)
	r.create("a", "", "")
	r.chronos("b", never)
	r.create("c", "", "")
	const run = `{"id":"x","state":"FAILED","createdAt":"2023-01-01T00:00:00Z","endedAt":"2023-01-01T00:01:00.000+0000"}`
	r.must(422, "PUT /v2/jobs/metronome/c/history", `{"runs":[{"id":"a/b"}]}`)
	r.must(422, "PUT /v2/jobs/metronome/c/history", `{"runs":[`+strings.Repeat(run+",", types.MaxImportedRuns)+run+`]}`)
	for range 2 {
		r.must(204, "PUT /v2/jobs/metronome/c/history", `{"failureCount":7,"runs":[`+run+`]}`)
		r.failOver(0)
	}
	r.expectField("/v1/jobs/c?embed=history", "history.[failureCount,failedFinishedRuns.#.id]", `[7,["x"]]`)
	r.expectField("/v2/jobs", "[failed,jobs.#.name]", `[1,["c","a","b"]]`)
	r.expectField("/v2/jobs?offset=1&limit=1", "[total,jobs.#.name]", `[3,["a"]]`)
	r.expectField("/v2/jobs?q=B", "jobs.#.dialect", `["chronos"]`)
	r.must(201, "POST /v2/jobs/metronome/c/runs", "")
	r.must(409, "PUT /v2/jobs/metronome/c/history", `{}`)
}

func TestImportedRunGivesNoAccessToASandbox(t *testing.T) {
	r := newRig(t)
	r.create("c", "", "")
	run := &core.Run{ID: "20230101000000aBcDe", Job: core.Metronome.Key("c")}
	task := string(core.NewInstanceID(run.Path(), "04b03f88-5b12-4949-b938-5bb7900bb9c4")) + "._app.1"
	r.must(204, "PUT /v2/jobs/metronome/c/history", `{"runs":[{"id":"`+run.ID+`","state":"FAILED",
		"createdAt":"2023-01-01T00:00:00Z","endedAt":"2023-01-01T00:01:00Z","tasks":[{"id":"`+task+`"}]}]}`)
	r.must(404, "GET /v2/tasks/"+task+"/files", "")
}
