package jobs_test

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/jobrunner"
)

// chronos3 creates or replaces a scheduled job with the rules of Chronos 3.
func (r *rig) chronos3(name, fields string) {
	r.Helper()
	r.must(204, "POST /v1/scheduler/iso8601", `{"name":"`+name+`","command":"work"`+fields+`}`)
}

func (r *rig) setStage(name string, stage core.JobStage, fields string) {
	r.Helper()
	r.must(204, "PUT /v2/jobs/chronos/"+name+"/progress", fmt.Sprintf(`{"stage":%q,"handledUntil":%q%s}`, stage, r.now, fields))
}

func (r *rig) missedAlerts() string {
	return r.must(200, "GET /v2/alerts/conditions", "").Get(`conditions.#(name=="JobMissed")#.summary`).Raw
}

func TestResumingAMigratedJob(t *testing.T) {
	for _, c := range []struct {
		stage     core.JobStage
		count     string
		launches  int
		remaining string
		skipped   int
	}{
		{core.StageCopied, "5", 0, "R2/2024-01-05T07:04", 3},
		{core.StageCopied, "1", 0, "R0/", 1},
		{core.StageHeldOld, "5", 0, "R2/2024-01-05T07:04", 3},
		{core.StageHeldNew, "5", 1, "R4/2024-01-05T07:04", 2},
		{core.StageDisabled, "5", 0, "R5/2024-01-05T07:04", 0},
	} {
		for _, byDefinition := range []bool{false, true} {
			r := newRig(t)
			schedule := `,"schedule":"R` + c.count + `/2024-01-05T07:01:00Z/PT1M"`
			r.chronos3("a", schedule+`,"disabled":true`)
			r.setStage("a", c.stage, "")
			r.failOver(3 * time.Minute)
			r.equal(r.missedAlerts() != "[]" && r.missedAlerts() != "", c.stage.IsHeld())
			if byDefinition {
				r.chronos3("a", schedule)
			} else {
				r.must(200, "POST /v2/jobs/chronos/a/resume", "")
			}
			r.launch(c.launches)
			r.expectContains(r.must(200, "GET /v2/jobs/chronos/a", "").Get("progress.remaining"), c.remaining)
			r.equal(r.skipped()[core.SkipMigration], c.skipped)
			r.must(409, "PUT /v2/jobs/chronos/a/progress", `{"stage":"heldNew","handledUntil":"2024-01-01T00:00:00Z"}`)
		}
	}
}

func TestImportedSuccessOfAParentCountsOnce(t *testing.T) {
	for _, stage := range []core.JobStage{core.StageCopied, core.StageHeldNew} {
		r := newRig(t)
		r.chronos("morning", never)
		r.chronos("evening", never)
		r.chronos("child", `,"parents":["morning","evening"],"disabled":true`)
		r.setStage("child", stage, `,"succeededParents":["chronos/morning"]`)
		r.must(200, "POST /v2/jobs/chronos/child/resume", "")
		r.failOver(0)
		for _, launches := range []int{1, 0} {
			r.must(204, "PUT /scheduler/job/evening", "")
			r.finish("FINISHED")
			r.sendStatus("FINISHED", r.launch(launches)...)
		}
	}
}

func TestDisablingKeepsAnUnlaunchedTimeDue(t *testing.T) {
	r := newRig(t)
	const once = `,"schedule":"R1/2024-01-05T07:00:00Z/P1D"`
	r.chronos3("a", once)
	r.chronos3("a", once+`,"disabled":true`)
	r.launch(0)
	r.failOver(time.Hour)
	r.chronos3("a", once)
	r.finish("FINISHED")
	r.chronos3("a", once)
	r.failOver(48 * time.Hour)
	r.launch(0)
}

func TestRepairedConcurrentJobRunsOnce(t *testing.T) {
	r := newRig(t)
	r.chronos3("a", `,"schedule":"R//PT1M","concurrent":true,"cpus":9999`)
	r.wait(10 * time.Minute)
	r.launch(0)
	r.chronos3("a", `,"schedule":"R//PT1M","concurrent":true`)
	r.launch(1)
}

func TestArgumentsDoNotReachAnotherUser(t *testing.T) {
	r := newRig(t)
	r.chronos3("a", never+`,"runAsUser":"nobody"`)
	r.must(204, "PUT /v1/scheduler/job/a?arguments=x", "")
	r.chronos3("a", never+`,"runAsUser":"admin"`)
	r.launch(0)
}

func TestPurgingTheQueueSparesTasks(t *testing.T) {
	r := newRig(t)
	r.chronos("running", "")
	r.launch(1)
	r.chronos("queued", "")
	r.must(204, "DELETE /scheduler/task/all", "")
	r.expectField("/scheduler/jobs/summary", "jobs.#.state", `["idle","1 running"]`)
}

func TestBlockedJobIsReported(t *testing.T) {
	const forbid = `,"concurrencyPolicy":"FORBID"`
	for key, c := range map[core.JobKey]struct {
		path   string
		create func(*rig)
	}{
		"chronos/two":   {"/scheduler/job/", func(r *rig) { r.chronos("two", `,"schedule":"R//PT1M"`) }},
		"chronos/three": {"/scheduler/job/", func(r *rig) { r.chronos3("three", `,"schedule":"R//PT1M"`) }},
		"chronos/child": {"/scheduler/job/", func(r *rig) {
			r.chronos("parent", never)
			r.chronos("child", `,"parents":["parent"]`)
			r.must(200, "PUT /scheduler/job/success/parent", "")
			r.must(200, "PUT /scheduler/job/success/parent", "")
		}},
		"metronome/forbid": {"/v1/jobs/", func(r *rig) { r.create("forbid", eachMinute(forbid), "") }},
		"metronome/limit":  {"/v1/jobs/", func(r *rig) { r.create("limit", eachMinute(""), "") }},
		"workflow/flow": {"/v1/workflows/", func(r *rig) {
			r.must(201, "POST /v1/workflows", `{"id":"flow","schedule":{"cron":"* * * * *"`+forbid+`},"steps":[{"id":"a","run":{`+small+`}}]}`)
		}},
	} {
		t.Run(string(key), func(t *testing.T) {
			r := newRig(t, func(c *jobrunner.Config) { c.MaxRuns = 2 })
			c.create(r)
			r.wait(3 * time.Minute)
			command := fmt.Sprint("stadion job kill ", string(key.ID()), " ", r.eventsOfType(core.RunStarted)[0].RunID)
			r.expectContains(r.must(200, "GET "+c.path+key.Name()+"/explain", "").Get("text"), command)
			r.expectContains(r.missedAlerts(), command)
		})
	}
}

func TestOverlapRaisesAnAlertOnlyIfTheRunHangs(t *testing.T) {
	r := newRig(t)
	r.chronos3("a", `,"schedule":"R//PT1M"`)
	task := r.launch(1)[0]
	r.wait(5 * time.Minute)
	r.equal(r.missedAlerts(), "[]")
	r.wait(time.Hour)
	r.expectContains(r.missedAlerts(), "stadion job kill")
	r.sendStatus("FINISHED", task)
	r.launch(1)
	r.equal(r.missedAlerts(), "[]")
	r.equal(r.skipped(), "map[concurrency:64]")
}
