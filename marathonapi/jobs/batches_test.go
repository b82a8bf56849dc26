package jobs_test

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

func TestSeveralJobsArePausedTogetherOrNotAtAll(t *testing.T) {
	r := newRig(t)
	r.create("shop.a", eachMinute(""), "")
	r.create("shop.b", eachMinute(""), "")
	r.create("other.c", eachMinute(""), "")

	r.must(404, "POST "+types.PauseJobsPath, `{"jobs":["metronome/shop.a","metronome/shop.none"]}`)
	r.must(422, "POST "+types.PauseJobsPath, `{"jobs":[]}`)
	r.must(422, "POST "+types.PauseJobsPath, `{"jobs":[`+strings.Repeat(`"metronome/shop.a",`, types.MaxSelectedJobs)+`"metronome/shop.b"]}`)
	r.expectField("/v2/jobs", "jobs.#.paused", "[false,false,false]")

	paused := r.must(200, "POST "+types.PauseJobsPath, `{"jobs":["metronome/shop.b","metronome/shop.a","metronome/shop.b"]}`)
	r.equal(paused.Get("jobs.#.[id,paused]"), `[["/shop/b",true],["/shop/a",true]]`)
	r.expectField("/v2/jobs", "jobs.#.paused", "[false,true,true]")

	r.actor = r.readRules("eve * /other\nsam * /shop\n").ActorFor("sam")
	r.must(403, "POST "+types.ResumeJobsPath, `{"jobs":["metronome/shop.a","metronome/other.c"]}`)
	r.must(200, "POST "+types.ResumeJobsPath, `{"jobs":["metronome/shop.b"]}`)
	r.expectField("/v2/jobs", "jobs.#.paused", "[true,false]")
}

func TestContentsOfJobsMatchTheirOwnRoutes(t *testing.T) {
	r := newRig(t)
	r.create("shop.a", eachMinute(""), "")
	r.chronos("shop.b", never)
	r.must(201, "POST /v1/workflows", workflow(`,"id":"shop.c"`, step("a", "")))
	r.create("other.d", "", "")
	r.start("shop.a")

	listed := r.must(200, "GET "+types.JobContentsPath+"?within=/shop", "").Get("jobs").Array()
	r.equal(len(listed), 3)
	for _, j := range listed {
		key := core.Dialect(j.Get("dialect").Str).Key(j.Get("name").Str)
		r.equal(j.Get("definition").Raw, strings.TrimSpace(r.must(200, "GET "+jobfile.Path(key), "").Raw))
		r.expectField("/v2/jobs/"+string(key), "runs", j.Get("activeRuns").Raw)
	}
	r.expectField(types.JobContentsPath+"?active=true", "jobs.#.id", `["/shop/a"]`)
}
