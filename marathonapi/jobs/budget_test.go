package jobs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
)

const (
	mebibyte = 1 << 20
	aliceOwn = core.Scope("/jobs/team-a /team-a")
)

// withBudget returns a rig with a state budget of 16 MiB, and two users who may use half of it each.
func withBudget(t *testing.T) (r *rig, alice, bob *auth.Actor) {
	r = newRig(t)
	r.step(machine.CapacityReport{Budget: 16 * mebibyte, UserBudget: 8 * mebibyte})
	file := filepath.Join(t.TempDir(), "permissions")
	r.check(os.WriteFile(file, []byte("alice * /team-a\nalice * /jobs/team-a\nbob * /team-b\nbob * /jobs/team-b"), 0o600))
	rules, err := auth.ReadRules(file)
	r.check(err)
	return r, rules.ActorFor("alice"), rules.ActorFor("bob")
}

func namedWorkflow(id, fields string, steps ...string) string {
	return strings.Replace(workflow(fields, steps...), `"id":"w"`, `"id":"`+id+`"`, 1)
}

func largeApp(id string, instances, revision int) string {
	return fmt.Sprintf(`{"id":%q,"instances":%d,"cmd":"%d %s"}`, id, instances, revision, strings.Repeat("x", 400_000))
}

// fill repeats a request until it is rejected for lack of storage, and returns the error message.
func (r *rig) fill(request string, body func(n int) string) string {
	r.Helper()
	for n := range 200 {
		if w := r.send(request, body(n)); w.Code == 507 {
			return w.Body.String()
		} else if w.Code/100 != 2 {
			r.Fatalf("%s: response = %d %.300s, want 2xx", request, w.Code, w.Body)
		}
	}
	r.Fatalf("%s was accepted 200 times", request)
	return ""
}

func (r *rig) atMost(what string, got, limit int) {
	r.Helper()
	if got > limit {
		r.Fatalf("%s: %d, want at most %d", what, got, limit)
	}
}

// largeParameters returns the field "parameters" with 100 strings of the given length, which a task can receive as variables.
func largeParameters(length int) string {
	var fields []string
	for n := range 100 {
		fields = append(fields, fmt.Sprintf(`"p%d":"%s"`, n, strings.Repeat("x", length)))
	}
	return `"parameters":{` + strings.Join(fields, ",") + `}`
}

func TestOneUserCannotTakeTheWholeBudget(t *testing.T) {
	text := strings.Repeat("x", 400_000)
	for name, c := range map[string]struct {
		request string
		body    func(n int) string
	}{
		"waiting runs": {"POST /v1/workflows/team-a.w/runs", func(int) string { return "{" + largeParameters(4000) + "}" }},
		"apps":         {"POST /v2/apps", func(n int) string { return largeApp(fmt.Sprint("/team-a/", n), 0, 0) }},
		"instances": {"POST /v2/apps", func(n int) string {
			return fmt.Sprintf(`{"id":"/team-a/%d","cmd":"true","instances":3000}`, n)
		}},
		"patterns": {"POST /v2/apps", func(n int) string {
			return fmt.Sprintf(`{"id":"/team-a/%d","cmd":"true","constraints":[["a","LIKE","(?:.?){1000}(?:.?){1000}"]]}`, n)
		}},
		"jobs": {"POST /v1/jobs", func(n int) string { return job(fmt.Sprint("team-a.j", n), "", `,"env":{"A":"`+text+`"}`) }},
		"Chronos jobs": {"POST /v1/scheduler/iso8601", func(n int) string {
			return fmt.Sprintf(`{"name":"team-a.c%d","command":%q,"schedule":"R/2030-01-01T00:00:00Z/PT1H"}`, n, text)
		}},
		"list parameters": {"POST /v1/workflows/team-a.w/runs", func(int) string {
			return strings.Replace("{"+largeParameters(0)+"}", `""`, list(2000), 10)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, alice, bob := withBudget(t)
			r.actor = alice
			r.must(201, "POST /v1/workflows", namedWorkflow("team-a.w", ","+largeParameters(0), step("s", "")))
			r.expectContains(r.fill(c.request, c.body), "Your share of the state budget is exhausted")
			r.atMost("usage", r.snap.Usage(aliceOwn), 8*mebibyte+mebibyte/10)
			r.must(200, "DELETE /v1/workflows/team-a.w?stopCurrentJobRuns=true", "")
			r.actor = bob
			r.must(201, "POST /v2/apps", largeApp("/team-b/web", 1, 0))
		})
	}
}

func TestFullBudgetAllowsRemediesAndReplacesTasks(t *testing.T) {
	r, _, _ := withBudget(t)
	r.must(201, "POST /v2/apps", `{"id":"/web","cmd":"true","instances":2,"portDefinitions":[],"backoffSeconds":0}`)
	tasks := r.launch(2)
	r.create("cron", eachMinute(""), "")
	r.expectContains(r.fill("POST /v2/apps", func(n int) string { return largeApp(fmt.Sprint("/a/", n), 0, 0) }),
		"The state budget is exhausted")
	r.step(machine.CapacityReport{Budget: r.snap.Usage(core.WholeTree) - 1})
	r.expectContains(r.must(503, "GET /v2/health", ""), "The state budget is exhausted")
	r.must(507, "POST /v2/apps", `{"id":"/small","cmd":"true"}`)

	r.sendStatus("FAILED", tasks[0])
	r.wait(time.Minute)
	r.launch(2) // the replacement and the scheduled run
	r.must(200, "PUT /v2/apps/web", `{"instances":1}`)
	r.must(200, "DELETE /v2/groups/a", "")
	r.wait(time.Second)
	r.must(201, "POST /v2/apps", largeApp("/b", 0, 0))
	r.must(200, "GET /v2/health", "")
}

func TestHistoryIsDroppedBeforeRequestsAreRejected(t *testing.T) {
	r, alice, bob := withBudget(t)
	r.actor = bob
	for n := range 3 {
		r.send("PUT /v2/apps/team-b/web", largeApp("/team-b/web", 0, n))
	}
	r.actor = alice
	r.must(201, "POST /v2/apps", largeApp("/team-a/web", 0, 0))
	r.must(201, "POST /v1/workflows", namedWorkflow("team-a.w", ","+largeParameters(0), step("s", "")))
	for n := range 25 {
		r.must(200, "PUT /v2/apps/team-a/web", largeApp("/team-a/web", 0, n+1))
		r.must(201, "POST /v1/workflows/team-a.w/runs", "{"+largeParameters(4000)+"}")
		r.finish("FINISHED")
	}
	r.atMost("usage", r.snap.Usage(aliceOwn), 6*mebibyte)
	r.actor = nil
	r.expectField("/v2/apps/team-b/web/versions", "versions.#", "3")
	for _, version := range r.must(200, "GET /v2/groups/versions", "").Array() {
		r.expectContains(r.must(200, "GET /v2/groups/versions/"+version.String(), "").Raw, "/team-a/web")
	}
	usage := r.snap.Usage(core.WholeTree)
	r.failOver(time.Second)
	if loaded := r.snap.Usage(core.WholeTree); loaded < usage*9/10 || loaded > usage*11/10 {
		t.Errorf("usage is %d after a failover and was %d before", loaded, usage)
	}
}

func TestScheduledRunsCountAgainstTheUsersShare(t *testing.T) {
	r, alice, bob := withBudget(t)
	r.actor = alice
	r.create("team-a.big", "", `,"env":{"A":"`+strings.Repeat("x", 400_000)+`"}`)
	r.must(201, "POST /v1/workflows", namedWorkflow("team-a.w", `,"schedule":{"cron":"* * * * *"}`,
		`{"id":"s","job":"team-a.big"}`))
	r.actor = bob
	r.create("team-b.cron", eachMinute(""), "")
	r.wait(time.Hour)
	r.atMost("usage", r.snap.Usage(aliceOwn), 10*mebibyte+500_000)
	alicesJob, _ := r.snap.Job(core.Workflows.Key("team-a.w"))
	bobsJob, _ := r.snap.Job(core.Metronome.Key("team-b.cron"))
	r.equal(alicesJob.State.Skipped > 0, true)
	r.equal(bobsJob.State.ScheduledRuns, 60)
}

func TestRejectedRetryChargesNobody(t *testing.T) {
	r, alice, _ := withBudget(t)
	r.must(201, "POST /v1/workflows", namedWorkflow("team-a.w", "", step("s", "")))
	run := r.must(201, "POST /v1/workflows/team-a.w/runs", "").Get("id").String()
	r.finish("FINISHED")

	r.actor = alice
	r.must(422, "POST /v1/workflows/team-a.w/runs/"+run+"/actions/retry", `{"from":["other"]}`)
	stored, _ := r.snap.Job(core.Workflows.Key("team-a.w"))
	r.equal(stored.State.Scope == aliceOwn, false)
}

func TestDependentJobStartsWhenTheBudgetHasRoomAgain(t *testing.T) {
	r, _, _ := withBudget(t)
	r.must(201, "POST /v2/apps", largeApp("/large", 0, 0))
	r.must(204, "POST /v1/scheduler/iso8601", `{"name":"parent","command":"true","schedule":"R1//PT1H"}`)
	r.must(204, "POST /v1/scheduler/dependency", `{"name":"child","command":"true","parents":["parent"]}`)
	r.wait(time.Second)
	r.step(machine.CapacityReport{Budget: r.snap.Usage(core.WholeTree) / 2})
	r.finish("FINISHED")
	r.wait(time.Minute)
	r.launch(0)

	r.must(200, "DELETE /v2/apps/large", "")
	r.wait(time.Minute)
	r.finish("FINISHED")
	r.wait(time.Minute)
	r.launch(0)
}

func TestWritesAreThrottledBeforeEtcdIsFull(t *testing.T) {
	r, alice, bob := withBudget(t)
	r.actor = alice
	definition := func(n int) string {
		return namedWorkflow("team-a.w", ","+largeParameters(2000+n), step("s", ""))
	}
	r.must(201, "POST /v1/workflows", definition(0))
	r.step(machine.CapacityReport{StoreQuota: 64 * mebibyte, StoreUsed: 33 * mebibyte})
	r.expectContains(r.must(503, "PUT /v1/workflows/team-a.w", definition(1)), "You are writing more data")
	r.actor = bob
	r.create("team-b.j", "", "")
	r.wait(5 * time.Second)
	r.actor = alice
	r.must(200, "PUT /v1/workflows/team-a.w", definition(1))

	r.step(machine.CapacityReport{StoreQuota: 64 * mebibyte, StoreUsed: 52 * mebibyte})
	r.actor = nil
	r.expectContains(r.must(503, "POST /v2/apps", `{"id":"/web","cmd":"true"}`), "etcd is running out of space")
	r.must(200, "DELETE /v1/workflows/team-a.w", "")
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestWaitingElementsShareTheirDefinition(t *testing.T) {
	r := newRig(t)
	var parameters, variables []string
	for n := range 99 {
		parameters = append(parameters, fmt.Sprintf(`"p%d":"%s"`, n, strings.Repeat("x", 4000)))
		variables = append(variables, fmt.Sprintf(`"v%d":"%s"`, n, strings.Repeat("x", 1000)))
	}
	before := liveHeap()
	r.startWorkflow(`,"parallelism":1000,"labels":{`+strings.Join(variables[:10], ",")+`},"parameters":{"n":`+list(1000)+`,`+
		strings.Join(parameters, ",")+`}`, job("s", `,"forEach":"n"`, `,"env":{`+strings.Join(variables, ",")+`}`))
	r.equal(r.snap.JobTotals().Waiting, 1000)
	r.atMost("bytes of heap for 1,000 waiting elements", liveHeap()-before, 10*mebibyte)
	tasks := r.offer(2)
	r.equal(env(tasks[0], "ITEM_INDEX") != env(tasks[1], "ITEM_INDEX"), true)
	r.equal(len(env(tasks[1], "PARAM_p98", "v98")), 5001)
}

func TestBackfillIsCreatedAndDeletedInBatches(t *testing.T) {
	const runs = 365
	r := newRig(t)
	last := r.startWorkflow(`,"parallelism":1000,"parameters":{"n":`+list(1000)+`}`, step("s", `,"forEach":"n"`))
	for range runs - 1 {
		last = "/v1/workflows/w/runs/" + r.must(201, "POST /v1/workflows/w/runs", "").Get("id").String()
	}
	r.equal(r.snap.JobTotals().Waiting, 1000+runs-1)
	r.expectContains(r.must(200, "GET "+last, "").Get("steps.0.waitsFor"), "999 elements are waiting for other runs")
	for range 5 {
		r.offer(1000)
	}
	r.wait(time.Second)
	r.equal(r.snap.JobTotals().Waiting, 1000) // Launches have made room for more.

	r.largestBatch = 0
	r.must(200, "DELETE /v1/workflows/w?stopCurrentJobRuns=true", "")
	r.atMost("rows in one batch", r.largestBatch, 2000) // the elements and instances of one run
	r.equal(r.countKeys("workflow/w"), 1)               // the definition for a rollback
	r.equal(r.snap.Usage(core.WholeTree), state.RowSize(new(r.snap.JobRelease("workflow/w"))))
}
