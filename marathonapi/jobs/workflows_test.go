package jobs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

func step(id, fields string) string { return job(id, fields, "") }

func workflow(fields string, steps ...string) string {
	return `{"id":"w","steps":[` + strings.Join(steps, ",") + `]` + fields + `}`
}

// startWorkflow creates the workflow w, starts it and returns the path of the run.
func (r *rig) startWorkflow(fields string, steps ...string) string {
	r.Helper()
	r.must(201, "POST /v1/workflows", workflow(fields, steps...))
	return "/v1/workflows/w/runs/" + r.must(201, "POST /v1/workflows/w/runs", "").Get("id").String()
}

func (r *rig) output(status int, t *offers.TaskInfo, body string) {
	r.Helper()
	r.must(status, "PUT "+env(t, "STADION_OUTPUT_URL"), body)
}

func list(n int) string { return "[" + strings.Repeat("0,", n-1) + "0]" }

func TestWorkflowWaitsOnlyIfAStepDoes(t *testing.T) {
	r := newRig(t)
	r.startWorkflow("", step("a", ""))
	r.wait(time.Minute)
	r.expectField("/v2/jobs/workflow/w", "problems.#.kind", `["job-waiting"]`)

	r.launch(1)
	r.expectField("/v2/jobs/workflow/w", "problems", "")
}

func TestOutputsSteerLaterSteps(t *testing.T) {
	r := newRig(t)
	run := r.startWorkflow(`,"parallelism":2,"parameters":{"id":12345678901234567890}`,
		step("publish", `,"after":["train"],"when":{"output":"train.score","op":">=","value":0.9}`),
		step("praise", `,"after":["train"],"when":{"output":"train.score","op":"in","value":[1]}`),
		step("train", `,"after":["get-all"],"forEach":"get-all.regions"`), step("get-all", ""))
	first := r.launch(1)[0]
	r.must(403, "PUT "+env(first, "STADION_OUTPUT_URL")+"0", `{}`)
	r.output(422, first, `{"a b":1}`)
	r.output(204, first, `{"regions":["eu","us","asia"],"x":`+list(1500)+`}`)
	r.output(413, first, `{"y":`+list(1500)+`}`)
	r.output(204, first, `{"progress":0.4}`)
	r.expectField(run, "[steps.0.elements.0.outputs.progress,steps.1.waitsFor]", `[0.4,"it is waiting for get-all to finish"]`)
	r.sendStatus("FINISHED", first)
	r.output(403, first, `{}`)
	for _, n := range []int{2, 1} {
		for _, task := range r.launch(n) {
			r.failOver(time.Second)
			r.output(204, task, `{"score":`+map[string]string{"eu": "1", "us": "0.9", "asia": "0.95"}[env(task,
				"ITEM")]+`}`)
			r.sendStatus("FINISHED", task)
		}
	}
	r.equal(env(r.finish("FINISHED"), "STADION_STEP", "PARAM_id", "OUTPUT_train_score", "OUTPUT_get_all_regions"),
		`publish 12345678901234567890 [1,0.9,0.95] ["eu","us","asia"]`)
	r.expectField(run, "[state,steps.3.state]", `["SUCCEEDED","SKIPPED"]`)
	r.expectField(run+"/graph", "[nodes.3.state,edges.#]", `["SKIPPED",3]`)
	r.expectContains(r.send("GET /v1/workflows/w/graph?format=dot", "").Body, `"train" -> "publish"`)
	_, _, found := r.snap.RunOfTask(core.TaskID(first.TaskID))
	r.equal(found, true)
}

func TestTriggers(t *testing.T) {
	for after, want := range map[string]string{ // allSucceeded, allDone, anyFailed, anySucceeded
		`"good","skipped"`: "RUNNING RUNNING SKIPPED RUNNING",
		`"skipped"`:        "SKIPPED RUNNING SKIPPED SKIPPED",
		`"good","bad"`:     "UPSTREAM_FAILED RUNNING RUNNING RUNNING",
		`"bad"`:            "UPSTREAM_FAILED RUNNING RUNNING UPSTREAM_FAILED",
		`"bad","slow"`:     "WAITING WAITING RUNNING WAITING",
		`"good","slow"`:    "WAITING WAITING WAITING RUNNING",
	} {
		for n, trigger := range []string{core.AllSucceeded, core.AllDone, core.AnyFailed, core.AnySucceeded} {
			r := newRig(t)
			run := r.startWorkflow(`,"parameters":{"p":"a"}`, step("good", ""), step("bad", ""), step("slow", ""),
				step("skipped", `,"when":{"parameter":"p","op":"!=","value":"a"}`),
				step("x", `,"after":[`+after+`],"trigger":"`+trigger+`"`))
			for _, task := range r.offer(9) {
				if end := map[string]string{"good": "FINISHED", "bad": "FAILED"}[env(task, "STADION_STEP")]; end != "" {
					r.sendStatus(end, task)
				}
			}
			r.expectField(run, "steps.4.state", strings.Fields(want)[n])
		}
	}
}

// A step succeeds if exactly the allowed fraction of its elements fails, although 0.58 * 50 is less than 29 in floating point.
func TestFractionOfFailuresIsExact(t *testing.T) {
	for failed, want := range map[int]string{29: "SUCCEEDED", 30: "FAILED"} {
		r := newRig(t)
		run := r.startWorkflow(`,"parameters":{"l":[0`+strings.Repeat(",0", 49)+`]}`,
			step("a", `,"forEach":"l","maxFailures":0.58`))
		tasks := r.launch(50)
		r.sendStatus("FAILED", tasks[:failed]...)
		r.sendStatus("FINISHED", tasks[failed:]...)
		r.expectField(run, "state", want)
	}
}

// Retrying a run repeats successful steps only if the user requests it (JI-9).
func TestRetryOfARun(t *testing.T) {
	r := newRig(t)
	r.create("j", "", "")
	run := r.startWorkflow(`,"parameters":{"l":[1,2,3,4]}`, step("a", `,"forEach":"l","maxFailures":0.25`),
		`{"id":"b","after":["a"],"job":"j","retry":{"attempts":2,"pauseSeconds":30}}`)
	r.expectContains(r.must(409, "DELETE /v1/jobs/j", ""), "children=[w]")
	r.must(200, "PUT /v1/workflows/w", workflow("", step("other", "")))
	r.must(200, "DELETE /v1/jobs/j", "")
	r.must(409, "POST "+run+"/actions/retry", "")
	tasks := r.launch(4)
	r.sendStatus("FINISHED", tasks[:2]...)
	r.sendStatus("FAILED", tasks[2:]...)
	r.expectField(run, "[state,steps.#.state]", `["FAILED",["FAILED","UPSTREAM_FAILED"]]`)
	r.failOver(time.Second)
	r.must(200, "POST "+run+"/actions/retry", "")
	tasks = r.launch(2)
	r.sendStatus("FINISHED", tasks[0])
	r.sendStatus("FAILED", tasks[1])
	r.finish("GONE") // counts as an attempt, but needs no pause
	r.finish("FINISHED")
	r.expectField("/v1/workflows/w/runs?state=SUCCEEDED", "#", "1")
	r.must(422, "POST "+run+"/actions/retry", `{"from":["other"]}`)
	r.must(200, "POST "+run+"/actions/retry", `{"from":["a"]}`)
	r.sendStatus("FINISHED", r.launch(4)...)
	r.launch(1)
}

func TestPauseStopAndDeleteARun(t *testing.T) {
	r := newRig(t)
	run := r.startWorkflow(`,"schedule":{"cron":"* * * * *","concurrencyPolicy":"FORBID"},"parameters":{"l":`+list(300)+`}`,
		step("a", `,"forEach":"l"`))
	r.must(200, "PUT /v1/workflows/w", r.must(200, "GET /v1/workflows/w", "").Raw)
	tasks := r.launch(100)
	r.must(200, "POST "+run+"/actions/pause", "")
	r.sendStatus("FINISHED", tasks...)
	r.launch(0)
	r.must(200, "POST "+run+"/actions/resume", "")
	tasks = r.offer(2)
	r.equal(r.must(200, "POST "+run+"/actions/stop", "").Get("[state,steps.0.state]"), `["STOPPED","STOPPED"]`)
	r.equal(len(r.killed), 2)
	r.wait(time.Minute)
	r.sendStatus("KILLED", tasks...)
	r.launch(0)
	r.wait(time.Minute)
	tasks = r.offer(1)
	r.must(409, "DELETE /v1/workflows/w", "")
	r.must(200, "DELETE /v1/workflows/w?stopCurrentJobRuns=true", "")
	r.sendStatus("KILLED", tasks...)
	r.equal(r.countKeys("workflow")+r.countKeys("instances/"), 1) // the definition for a rollback
	r.equal(r.snap.JobTotals(), "{0 0 0 0}")
}

// startWorkflowWithCleanup starts a workflow that creates something, works on it and tears it down. It returns the path of the
// run and the running task of the step "work".
func (r *rig) startWorkflowWithCleanup() (string, *offers.TaskInfo) {
	run := r.startWorkflow("", step("create", ""), step("work", `,"after":["create"]`), step("publish", `,"after":["work"]`),
		step("teardown", `,"after":["publish"],"trigger":"allDone"`))
	r.finish("FINISHED")
	work := r.launch(1)[0]
	r.output(204, work, `{"vm":"vm-7"}`)
	return run, work
}

func TestStoppedRunCleansUp(t *testing.T) {
	r := newRig(t)
	run, work := r.startWorkflowWithCleanup()
	r.must(200, "POST "+run+"/actions/pause", "")
	r.must(200, "POST "+run+"/actions/stop", "")
	r.launch(0) // the cleanup waits until the killed task has exited
	r.failOver(time.Second)
	r.sendStatus("KILLED", work)
	r.equal(env(r.finish("FINISHED"), "STADION_STEP", "OUTPUT_work_vm"), "teardown vm-7")
	r.expectField(run, "[state,steps.#.state]", `["STOPPED",["SUCCEEDED","STOPPED","STOPPED","SUCCEEDED"]]`)
}

func TestSecondStopKillsTheCleanup(t *testing.T) {
	r := newRig(t)
	run, work := r.startWorkflowWithCleanup()
	r.must(200, "POST "+run+"/actions/stop", "")
	r.sendStatus("KILLED", work)
	teardown := r.launch(1)[0]
	r.must(200, "POST "+run+"/actions/stop", "")
	r.expectContains(r.killed, teardown.TaskID)
	r.expectField(run, "[state,steps.3.state]", `["STOPPED","STOPPED"]`)
}

func TestFailureHandlerReceivesOutputsOfTheFailedStep(t *testing.T) {
	for fields, want := range map[string]string{"": "quota", `,"forEach":"l"`: `["quota"]`} {
		r := newRig(t)
		r.startWorkflow(`,"parameters":{"l":[1]}`, step("work", fields), step("alarm", `,"after":["work"],"trigger":"anyFailed"`))
		work := r.launch(1)[0]
		r.output(204, work, `{"why":"quota"}`)
		r.sendStatus("FAILED", work)
		r.equal(env(r.finish("FINISHED"), "OUTPUT_work_why"), want)
	}
}

func TestBackfill(t *testing.T) {
	r := newRig(t)
	r.must(201, "POST /v1/workflows", workflow(`,"parameters":{"p":1}`, step("a", "")))
	r.must(422, "POST /v1/workflows/w/runs", `{"parameters":{"q":2}}`)
	r.must(422, "POST /v1/workflows/w/runs", `{"parameters":{"p":`+list(4<<10)+`}}`)
	for range 2 {
		r.must(201, "POST /v1/workflows/w/runs", `{"parameters":{"p":2},"scheduledFor":"2023-05-01T02:00:00Z"}`,
			"Idempotency-Key", "k")
		r.failOver(time.Second)
	}
	r.equal(env(r.finish("FINISHED"), "PARAM_p", "STADION_SCHEDULED_AT"), "2 2023-05-01T02:00:00.000Z")
	later := r.must(201, "POST /v1/workflows/w/runs", "").Get("id").String()
	r.expectField("/v1/workflows/w/runs?before="+later, "#.state", `["SUCCEEDED"]`)
}

func TestOutputsOfAStepAreBounded(t *testing.T) {
	r := newRig(t)
	run := r.startWorkflow(`,"parameters":{"l":`+list(20)+`}`, step("a", `,"forEach":"l"`),
		step("b", `,"after":["a"],"forEach":"a.x"`))
	for _, task := range r.launch(20) {
		r.output(204, task, `{"x":`+list(2000)+`}`)
		r.sendStatus("FINISHED", task)
	}
	r.expectField(run, "steps.#.message",
		`["outputs exceed 65536 bytes and are not passed to later steps","output a.x does not exist"]`)
}

func TestInvalidWorkflows(t *testing.T) {
	r := newRig(t)
	for _, c := range [][2]string{
		{"/steps", workflow("")},
		{"/steps", workflow("", strings.Repeat(step("a", "")+",", 200)+step("a", ""))},
		{"/steps", workflow("", step("a", `,"after":["b"]`), step("b", `,"after":["a"]`))},
		{"/steps/1/id", workflow("", step("a", ""), step("a", ""))},
		{"/steps/0/after", workflow("", step("a", `,"after":["b"]`))},
		{"/steps/1/forEach", workflow("", step("a", ""), step("b", `,"forEach":"a.x"`))},
		{"/steps/0/when", workflow("", step("a", `,"when":{"parameter":"p","op":"<","value":1}`))},
		{"/steps/0/job", workflow("", `{"id":"a","job":"j"}`)},
		{"/steps/0", workflow("", `{"id":"a"}`)},
		{"/schedule/cron", workflow(`,"schedule":{"cron":"daily"}`, step("a", ""))},
		{"/parameters/p", workflow(`,"parameters":{"p":`+list(core.MaxOperandBytes/2)+`}`,
			step("a", `,"when":{"parameter":"p","op":"==","value":1}`))},
		{"/parameters/p", workflow(`,"parameters":{"p":[`+list(core.MaxOperandBytes/2)+`]}`, step("a", `,"forEach":"p"`))},
		{"/parameters/p", workflow(`,"parameters":{"p":`+list(4<<10)+`}`, step("a", ""))},
		{"/parameters/p", workflow(`,"parameters":{"p":["a\u0000"]}`, step("a", ""))},
		{"/parameters/p", workflow(`,"parameters":{"p":`+strings.Repeat("[", 101)+strings.Repeat("]", 101)+`}`,
			step("a", ""))},
		{"/parallelism", workflow(`,"parallelism":1001`, step("a", ""))},
		{"/parameters/l", workflow(`,"parameters":{"l":`+list(core.MaxElements+1)+`}`, step("a", `,"forEach":"l"`))},
	} {
		r.equal(r.must(422, "POST /v1/workflows", c[1]).Get("details.#.path"), fmt.Sprintf("[%q]", c[0]))
	}
}

// Expensive conditions are spread over many batches and eventually evaluated, without blocking other work.
func TestExpensiveConditions(t *testing.T) {
	r := newRig(t)
	steps := []string{step("a", ""), step("b", `,"after":["a"]`)}
	for n := range 50 {
		steps = append(steps, step(fmt.Sprint("s", n),
			`,"after":["a","b"],"trigger":"anySucceeded","forEach":"b.l","when":{"parameter":"p","op":"!=","value":1}`))
	}
	r.startWorkflow(`,"parameters":{"p":`+list(core.MaxOperandBytes/2-1)+`}`, steps...)
	r.finish("FINISHED")
	b := r.launch(1)[0]
	r.output(204, b, `{"l":[1]}`)
	r.sendStatus("FINISHED", b)
	r.launch(50)
}

// A workflow run stores one copy of each job. The copies have a size limit and count toward the history.
func TestCopiesOfJobsAreBounded(t *testing.T) {
	r := newRig(t)
	var steps []string
	for n := range 12 {
		if n%4 == 0 {
			r.create(fmt.Sprint("j", n/4), "", `,"env":{"A":"`+strings.Repeat("x", 400_000)+`"}`)
		}
		steps = append(steps, fmt.Sprintf(`{"id":"s%d","job":"j%d"}`, n, n/4))
	}
	run := r.startWorkflow("", steps...)
	r.failOver(time.Second)
	r.equal(r.drain("FINISHED"), 8)
	r.expectContains(r.must(200, "GET "+run, "").Get("steps.8.message"), "exceed 1048576 bytes")
	r.failOver(time.Second)
	r.equal(r.snap.JobTotals().History*512/400_000, 2)
}

func TestAnOutputNeedsAllElements(t *testing.T) {
	r := newRig(t)
	run := r.startWorkflow(`,"parameters":{"l":[1,2]}`, step("a", `,"forEach":"l"`),
		step("b", `,"after":["a"],"when":{"output":"a.score","op":">=","value":0.9}`))
	tasks := r.launch(2)
	r.output(204, tasks[1], `{"score":1}`)
	r.sendStatus("FINISHED", tasks...)
	r.expectField(run, "steps.#.state", `["SUCCEEDED","FAILED"]`)
}

// A task that is unknown after a restore has terminated since the backup, so it must not run again.
func TestUnknownTaskAfterRestoreIsNotRerun(t *testing.T) {
	r := newRig(t)
	run := r.startWorkflow("", step("a", ""))
	r.finish("GONE RECONCILIATION")
	r.expectField(run, "[state]", `["FAILED"]`)
}
