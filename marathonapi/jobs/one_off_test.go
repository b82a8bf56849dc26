package jobs_test

import (
	"testing"
	"time"
)

// The client of a one-off command may be killed at any time.
func TestOneOffJobsExpire(t *testing.T) {
	const create, path = "POST /v1/jobs?oneOff=true", "GET /v1/jobs/shop.web.run"
	r := newRig(t)
	r.create("ordinary", "", "")

	r.must(201, create, job("shop.web.run", "", ""))
	r.must(200, "PUT /v1/jobs/shop.web.run", job("shop.web.run", `,"description":"never started"`, ""))
	r.must(422, "POST /v1/jobs", job("child", `,"dependencies":[{"id":"shop.web.run"}]`, ""))
	r.wait(31 * time.Second)
	r.must(404, path, "")

	r.must(201, create, job("shop.web.run", "", ""))
	r.start("shop.web.run")
	tasks := r.launch(1)
	r.sendStatus("RUNNING", tasks...)
	r.wait(time.Hour)
	r.sendStatus("FINISHED", tasks...)
	r.wait(29 * time.Second)
	r.must(200, path, "")

	r.failOver(time.Minute)
	r.wait(29 * time.Second)
	r.must(200, path, "")
	r.wait(2 * time.Second)
	r.must(404, path, "")

	r.must(201, create, job("shop.web.run", "", ""))
	r.start("shop.web.run")
	r.wait(16 * time.Minute)
	r.must(404, path, "")
	r.launch(0)

	r.must(200, "GET /v1/jobs/ordinary", "")
}

func TestOneOffJobHasARoleOfItsApp(t *testing.T) {
	r := newRig(t)
	r.expectContains(r.must(422, "POST /v1/jobs?oneOff=true&role=bank", job("shop.web.run", "", "")).Raw, "[*, shop]")

	r.must(201, "POST /v1/jobs?oneOff=true&role=shop", job("shop.web.run", "", ""))
	run := r.must(201, "POST /v1/jobs/shop.web.run/runs", "").Get("id").String()
	r.expectContains(r.must(200, "GET /v2/jobs/metronome/shop.web.run/runs/"+run, "").Get("waitsFor"), "the role shop")
}

func TestPermissionOnJobsGrantsNoRoleOfGroup(t *testing.T) {
	r := newRig(t)
	rules := r.readRules("batch * /jobs/shop\nteam * /shop\n")

	r.actor = rules.ActorFor("batch")
	r.must(422, "POST /v1/jobs?oneOff=true&role=shop", job("shop.web.a", "", ""))
	r.must(201, "POST /v1/jobs?oneOff=true", job("shop.web.a", "", ""))

	r.actor = rules.ActorFor("team")
	r.must(201, "POST /v1/jobs?oneOff=true&role=shop", job("shop.web.b", "", ""))
}
