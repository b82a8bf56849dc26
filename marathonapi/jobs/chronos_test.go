package jobs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/jobrunner"
)

const never = `,"schedule":"R0//P1D"`

// chronos creates or replaces a Chronos job. Each extra field must start with a comma. By default the job runs once,
// immediately.
func (r *rig) chronos(name, fields string) {
	r.Helper()
	path := "iso8601"
	if strings.Contains(fields, "parents") {
		path = "dependency"
	}
	r.must(204, "POST /scheduler/"+path, `{"name":"`+name+`","command":"work"`+fields+`}`)
}

// A finite schedule that began in the past has one catch-up run followed by exactly the remaining runs (J-59), no
// matter how often the job is resubmitted.
func TestFiniteSchedule(t *testing.T) {
	r := newRig(t)
	const schedule = `,"schedule":"R3/2014-03-08T20:00:00Z/PT1H","scheduleTimeZone":"CET"`
	r.chronos3("A_b", schedule)
	for n := range 3 {
		task := r.launch(1)[0]
		r.equal(task.Name+" "+env(task, "CHRONOS_JOB_RUN_TIME", "CHRONOS_JOB_RUN_ATTEMPT", "mesos_task_id"),
			fmt.Sprint("ChronosTask:A_b ", 1704438000000+n*3600000, " 0 ", task.TaskID))
		r.expectField("/scheduler/job/A_b", "schedule", fmt.Sprintf("R%d/2024-01-05T%02d:00:00.000+01:00/PT1H", 2-n, 9+n))
		r.failOver(0)
		before := r.writes
		r.chronos3("A_b", schedule)
		r.must(204, "POST /v1/scheduler/iso8601", r.must(200, "GET /scheduler/jobs", "").Get("0").Raw)
		r.equal(r.writes, before)
		r.sendStatus("FINISHED", task)
		r.wait(time.Hour)
	}
	r.launch(0)
	r.expectField("/scheduler/job/A_b", "[disabled,successCount]", "[true,3]")
	r.equal(len(r.eventsOfType(core.JobDisabled))+len(r.skipped()), 1)
	r.expectField("/scheduler/job/stat/A_b", "[histogram.median,histogram.count,taskStatHistory.0.status]",
		`[30000.0,3,"Success"]`)
	r.expectField("/scheduler/stats/mean", "@this", `[{"jobNameLabel":"A_b","time":30.0}]`)
	r.expectField("/scheduler/stats/count", "#", "0")
}

func TestOnceNowCanBeRepeated(t *testing.T) {
	for _, fields := range []string{"", `,"schedule":"R1//PT1H"`, `,"schedule":"R//P"`} {
		r := newRig(t)
		for range 2 {
			r.chronos("a", fields)
			r.finish("FINISHED")
		}
		r.failOver(48 * time.Hour)
		r.launch(0)
	}
}

// TestEpsilon checks how a job's epsilon limits late starts (J-70).
func TestEpsilon(t *testing.T) {
	r := newRig(t)
	r.chronos3("patient", `,"schedule":"R/2024-01-06/P1D"`)
	r.chronos("strict", `,"schedule":"R/2024-01-06/P1D","epsilon":"PT30M"`)
	r.failOver(72 * time.Hour)
	r.equal(env(r.launch(1)[0], "CHRONOS_JOB_NAME"), "patient")
}

// Runs do not overlap, even across failovers (J-50). Dropped runs are reported (J-67), and only a user can enable a job
// (J-57).
func TestNotConcurrent(t *testing.T) {
	r := newRig(t)
	r.chronos("a", `,"schedule":"R//PT1M","retries":0`)
	r.expectField("/scheduler/jobs/summary", "jobs.0.state", "queued")
	task := r.launch(1)[0]
	r.failOver(time.Minute)
	r.must(204, "PUT /scheduler/job/a", "")
	r.must(409, "POST /v2/jobs/chronos/a/runs", "")
	r.expectField("/scheduler/jobs/summary", "jobs.0.state", "1 running")
	r.chronos("a", `,"schedule":"R//PT1M","disabled":true`)
	r.sendStatus("FAILED", task)
	r.must(204, "PUT /scheduler/job/a", "")
	r.wait(time.Hour)
	r.launch(0)
	r.equal(r.skipped(), "map[concurrency:3 disabled:1]")
}

// Each run has its own retry count (J-58), regardless of why the task terminated (J-62).
func TestRetries(t *testing.T) {
	r := newRig(t, func(c *jobrunner.Config) { c.ChronosDisableAfter = 2 })
	r.chronos("a", never+`,"softError":true`)
	r.chronos("child", `,"parents":["a"]`)
	for run := range 2 {
		r.must(204, "PUT /scheduler/job/a", "")
		for _, end := range []string{"ERROR", "GONE"} {
			r.finish(end)
			r.wait(59 * time.Second)
			r.launch(0)
			r.wait(time.Second)
		}
		r.equal(env(r.finish("DROPPED"), "CHRONOS_JOB_RUN_ATTEMPT"), 2)
		r.expectField("/scheduler/job/a", "[errorsSinceLastSuccess,disabled]", fmt.Sprintf("[%d,%t]", run+1, run == 1))
		r.equal(env(r.finish("FINISHED"), "CHRONOS_JOB_NAME"), "child")
	}
	r.equal(r.send("GET /scheduler/graph/csv", "").Body, "node,a,failure,idle\nnode,child,success,idle\nlink,a,child\n")
	r.expectContains(r.send("GET /scheduler/graph/dot", "").Body, `"a" -> "child"`)
	r.equal(r.send("PUT /scheduler/job/success/a", "").Body, "marked job a as successful: true")
	task := r.launch(1)[0]
	r.must(204, "DELETE /scheduler/task/kill/child", "")
	r.sendStatus("KILLED", task)
	r.wait(time.Hour)
	r.launch(0)
	r.expectField("/scheduler/job/child", "[successCount,errorCount]", "[2,0]")
}

// A script can always append the parameter "arguments", even if it has no arguments to pass.
func TestStartWithEmptyArguments(t *testing.T) {
	r := newRig(t)
	r.chronos("a", never)
	r.must(204, "PUT /scheduler/job/a?arguments=", "")
	r.launch(1)
}

// TestCommands checks how a job's command and arguments are passed to its task (J-56).
func TestCommands(t *testing.T) {
	for fields, want := range map[string]string{
		``:               `true "work b/c d" []`,
		`,"shell":false`: `false "work" [work b/c d]`,
		`,"command":"http://files.example.org/x.sh"`:            `true "./x.sh b/c d" []`,
		`,"shell":false,"command":"","container":{"image":"i"}`: `false "" [b/c d]`,
		`,"command":""`: `true " b/c d" []`,
	} {
		r := newRig(t)
		r.chronos("a", never+`,"arguments":["a"],"constraints":[["hostname","EQUALS","host"]]`+fields)
		r.must(204, "PUT /scheduler/job/a?arguments=b/c;+d", "")
		c, value := r.launch(1)[0].Command, ""
		if c.Value != nil {
			value = *c.Value
		}
		r.equal(fmt.Sprintf("%t %q %v", c.Shell, value, c.Arguments), want)
	}
	r := newRig(t)
	r.chronos("a", `,"executor":"/bin/own -v","executorFlags":"-x"`)
	task := r.launch(1)[0]
	r.equal(*task.Executor.Command.Value+" "+string(task.Data), "/bin/own -v -x|work")
}

func TestTasksThatReport(t *testing.T) {
	r := newRig(t)
	r.chronos("a", `,"async":true,"dataProcessingJobType":true`)
	first := r.finish("FINISHED").TaskID
	r.failOver(time.Hour)
	r.launch(0)
	r.must(204, "PUT /scheduler/task/"+first, `{"statusCode":3}`)
	r.wait(time.Minute)
	second := r.launch(1)[0]
	r.must(400, "PUT /scheduler/task/"+first, `{"statusCode":0}`)
	r.must(204, "POST /scheduler/job/a/task/"+second.TaskID+"/progress", `{"numAdditionalElementsProcessed":5}`)
	r.must(204, "PUT /scheduler/task/"+second.TaskID, `{"statusCode":0}`)
	r.sendStatus("FINISHED", second)
	r.expectField("/scheduler/job/stat/a", "taskStatHistory.#.[status,numElementsProcessed]", `[["Success",5],["Fail"]]`)
}

func TestAsyncJobThatNeverReportsKeepsItsSchedule(t *testing.T) {
	r := newRig(t, func(c *jobrunner.Config) { c.MaxRuns = 4 })
	r.chronos("a", `,"async":true,"schedule":"R//PT1M"`)
	var tasks []string
	for range 10 {
		tasks = append(tasks, r.finish("FINISHED").TaskID)
		r.wait(59 * time.Second)
	}
	r.must(400, "PUT /scheduler/task/"+tasks[0], `{"statusCode":0}`)
	r.must(204, "PUT /scheduler/task/"+tasks[8], `{"statusCode":0}`)
	r.expectField("/scheduler/job/a", "[successCount,errorCount]", "[1,0]")
}

func TestChronos3IgnoresAsync(t *testing.T) {
	r := newRig(t)
	r.must(204, "POST /v1/scheduler/iso8601", `{"name":"a","command":"work","async":true}`)
	r.finish("FINISHED")
	r.expectField("/v1/scheduler/job/a", "[successCount,async]", "[1]")
}

func TestNamesOfChronos2(t *testing.T) {
	r := newRig(t)
	const named = `{"name":"a #1","command":"work"` + never + `}`
	r.must(400, "POST /v1/scheduler/iso8601", named)
	r.must(204, "POST /scheduler/iso8601", named)
	r.must(204, "POST /v1/scheduler/iso8601", named)
	r.chronos("a", never)
	r.chronos("child", `,"parents":["a #1"]`)
	r.failOver(time.Second)
	r.expectField("/v2/jobs/chronos/a", "children.#", "")
	r.must(204, "DELETE /scheduler/job/a", "")
	r.must(204, "PUT /scheduler/job/a%20%231", "")
	r.equal(r.finish("FINISHED").Name, "ChronosTask:a #1")
	r.equal(r.finish("FINISHED").Name, "ChronosTask:child")
}

func TestZonesAndStartsOfChronos(t *testing.T) {
	for fields, want := range map[string]string{
		`"R/2090-01-01T09:00:00Z/P1D","scheduleTimeZone":"GMT+8"`: "2090-01-01T01:00:00.000Z",
		`"R/2090-01-01T09:00:00Z/P1D","scheduleTimeZone":"CEST"`:  `does not know the time zone \"CEST\"`,
		`"R/T05:50Z/PT24H"`: "2024-01-06T05:50:00.000Z",
	} {
		r := newRig(t)
		r.chronos("a", `,"schedule":`+fields)
		r.expectContains(r.must(200, "GET /scheduler/job/a/explain", ""), want)
	}
}

// TestDeletedParents checks what happens to a dependent job when its parents are deleted (J-55).
func TestDeletedParents(t *testing.T) {
	r := newRig(t)
	r.chronos3("a", `,"schedule":"R/2024-01-01/P1D"`)
	r.finish("FINISHED")
	r.chronos("b", never)
	r.chronos("middle", `,"parents":["a"]`)
	r.chronos("last", `,"parents":["middle","b"]`)
	for _, c := range [][2]string{{"middle", `[["b","a"]]`}, {"b", `[["a"]]`}, {"a", `["R/2024-01-01/P1D"]`}} {
		r.must(204, "DELETE /scheduler/job/"+c[0], "")
		r.expectField("/scheduler/job/last", "[parents,schedule]", c[1])
		r.launch(0)
	}
	r.failOver(24 * time.Hour)
	r.launch(1)
	r.equal(r.must(400, "DELETE /scheduler/job/a", "").Get("message"), "Job 'a' not found") // J-63
}

// A change allocates about the same amount regardless of the number of jobs (J-68).
func TestCostOfAChange(t *testing.T) {
	r, n := newRig(t), 0
	create := func() {
		n++
		r.chronos(fmt.Sprint("job", n), never)
	}
	few := testing.AllocsPerRun(20, create)
	for range 1000 {
		create()
	}
	if many := testing.AllocsPerRun(20, create); many > 1.5*few {
		t.Errorf("%v allocations among many, %v among few", many, few)
	}
}
