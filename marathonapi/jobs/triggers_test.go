package jobs_test

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/jobrunner"
)

// A run starts at its scheduled time (J-01). A leader whose clock is behind repeats no run, and waiting causes no
// writes.
func TestRunStartsAtScheduledTime(t *testing.T) {
	r := newRig(t)
	r.create("a", eachMinute(""), "")
	r.wait(30*time.Second - time.Millisecond)
	r.launch(0)
	r.wait(time.Millisecond)
	r.equal(env(r.finish("FINISHED"), "STADION_SCHEDULED_AT"), "2024-01-05T07:01:00.000Z")
	before := r.writes
	r.failOver(-time.Hour)
	r.wait(time.Hour + 58*time.Second)
	r.equal(r.writes, before)
	r.wait(time.Second)
	r.launch(1)
}

// TestCatchUp checks how runs that were missed during downtime are handled (J-02).
func TestCatchUp(t *testing.T) {
	for _, c := range []struct {
		label, fields, first, skipped string
		runs                          int
	}{
		{"latest", "", "09:00", "map[deadline:100 no_leader:14]", 1},
		{"none", "", "", "map[deadline:100 no_leader:15]", 0},
		{"all", "", "08:46", "map[deadline:100]", 15},
		{"all", `,"startingDeadlineSeconds":86400`, "07:21", "map[limit:20]", 100},
		{"all", `,"concurrencyPolicy":"FORBID"`, "08:46", "map[deadline:100]", 1},
	} {
		r := newRig(t)
		r.create("a", eachMinute(c.fields)+`,"labels":{"STADION_JOB_CATCH_UP":"`+c.label+`"}`, "")
		r.failOver(2 * time.Hour)
		r.equal(r.skipped(), c.skipped)
		tasks := r.launch(c.runs)
		if c.runs > 0 {
			r.expectContains(env(tasks[0], "STADION_SCHEDULED_AT"), c.first)
		}
		if r.sendStatus("FINISHED", tasks...); c.label == "all" && c.runs == 1 {
			r.expectContains(env(r.launch(1)[0], "STADION_SCHEDULED_AT"), "08:47")
		}
		r.launch(0)
	}
}

// Runs that cannot be placed fail at their starting deadline and do not accumulate (J-24).
func TestUnplaceableRunsFailAtDeadline(t *testing.T) {
	r := newRig(t, func(c *jobrunner.Config) { c.MaxRuns = 3 })
	r.create("a", eachMinute(`,"startingDeadlineSeconds":260`), "")
	r.wait(5 * time.Minute)
	r.equal(r.skipped(), "map[limit:2]")
	r.expectField("/v2/jobs", "jobs.0.recent.#.state", `["WAITING","WAITING","FAILED"]`)
	r.expectContains(r.eventsOfType(core.RunFailed)[0].Message, "starting deadline")
}

func TestPausedJobDoesNotCatchUp(t *testing.T) {
	r := newRig(t)
	r.create("a", eachMinute(""), "")
	r.must(200, "POST /v2/jobs/metronome/a/pause", "")
	r.must(200, "PUT /v1/jobs/a", job("a", `,"description":"new"`, ""))
	r.expectField("/v1/jobs/a/schedules//s1", "enabled", "false")
	r.wait(5 * time.Minute)
	r.equal(r.must(200, "POST /v2/jobs/metronome/a/resume", "").Get("nextRunAt"), "2024-01-05T07:06:00.000Z")
	r.launch(0)
	r.wait(30 * time.Second)
	r.launch(1)
}

func TestJobRecoversFromAClockThatWasAhead(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, repair := range map[string]func(*rig){
		"resume": func(r *rig) { r.must(200, "POST /v2/jobs/metronome/a/resume", "") },
		"disable and enable": func(r *rig) {
			r.must(200, "PUT /v1/jobs/a/schedules/s1", `{"id":"s1","cron":"* * * * *","enabled":false}`)
			r.must(200, "PUT /v1/jobs/a/schedules/s1", `{"id":"s1","cron":"* * * * *"}`)
		},
		"new schedule": func(r *rig) { r.must(200, "PUT /v1/jobs/a/schedules/s1", `{"id":"s1","cron":"0-30 * * * *"}`) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.create("a", eachMinute(""), "")
			r.failOver(year)
			r.finish("FINISHED")
			r.failOver(-year)
			r.must(200, "PUT /v1/jobs/a", job("a", `,"description":"not a repair"`, ""))
			r.wait(time.Minute)
			r.launch(0)
			r.expectContains(r.must(200, "GET /v1/jobs/a/explain", ""), "clock was ahead")
			repair(r)
			r.wait(time.Minute)
			r.equal(env(r.finish("FINISHED"), "STADION_SCHEDULED_AT"), "2024-01-05T07:02:00.000Z")
		})
	}
}

// TestExpiredSchedule checks a schedule that has no future runs (J-23).
func TestExpiredSchedule(t *testing.T) {
	r := newRig(t)
	r.create("a", `,"schedules":[{"id":"once","cron":"1 7 5 1 * 2024"}]`, "")
	r.wait(time.Minute)
	r.expectField("/v1/jobs", "0.schedules.0.[nextRunAt]", "[null]")
	r.must(200, "PUT /v0/scheduled-jobs/a", r.must(200, "GET /v1/jobs/a", "").Raw)
	r.launch(1)
}

// A dependent job runs once per round of its parents, even across failovers and backward clock jumps (J-06, J-52) and
// after a failure of the child (J-05) or a parent (J-53). It never runs after deletion (J-07). A rejected change has no
// effect (J-04).
func TestDependencies(t *testing.T) {
	r := newRig(t)
	const after = `,"dependencies":[{"id":"a"},{"id":"b"}]`
	round := func(steps ...string) {
		for _, s := range steps {
			r.start(s[:1])
			r.finish(s[2:])
			r.failOver(-time.Minute)
		}
	}
	r.create("a", "", "")
	r.create("b", "", "")
	round("a FINISHED", "b FINISHED")
	r.create("c", after, "")
	r.must(422, "PUT /v1/jobs/a", job("a", `,"dependencies":[{"id":"c"}]`, ""))
	round("a FINISHED")
	r.expectField("/v1/jobs/c/explain", "missingParents", `["b"]`)
	r.must(200, "PUT /v1/jobs/c", job("c", after, `,"user":"other"`))
	round("b FINISHED")
	r.equal(env(r.finish("FAILED"), "STADION_JOB_ID"), "c")
	round("a FINISHED", "a FAILED", "b FINISHED", "b FINISHED", "a FINISHED")
	r.equal(env(r.finish("FINISHED"), "STADION_JOB_ID"), "c")
	r.must(200, "DELETE /v1/jobs/c", "")
	round("a FINISHED", "b FINISHED")
	r.launch(0)
}
