package jobs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/marathonapi/auth"
)

func TestPrivilegedJobsNeedThePermission(t *testing.T) {
	file := filepath.Join(t.TempDir(), "permissions")
	r := newRig(t)
	r.check(os.WriteFile(file, []byte("admin * /\nalice * /jobs/shop\n"), 0o600))
	rules, err := auth.ReadRules(file)
	r.check(err)
	const run = `{"cpus":0.1,"mem":32,"disk":0,"cmd":"true","docker":{"image":"a","privileged":true}}`
	const metronome, workflow = `{"id":"shop.m","run":` + run + `}`, `{"id":"shop.w","steps":[{"id":"s","run":` + run + `}]}`
	const chronos = `{"name":"shop.c","command":"true","schedule":"R/2030-01-01T00:00:00Z/PT1H",
		"container":{"type":"DOCKER","image":"a","volumes":[{"containerPath":"/h","hostPath":"/"}]}}`
	for _, c := range []struct {
		create, update, body string
		created, updated     int
	}{
		{"POST /v1/jobs", "PUT /v1/jobs/shop.m", metronome, 201, 200},
		{"POST /v1/workflows", "PUT /v1/workflows/shop.w", workflow, 201, 200},
		{"POST /scheduler/iso8601", "POST /scheduler/iso8601", chronos, 204, 204},
	} {
		r.actor = rules.ActorFor("alice")
		r.expectContains(r.must(403, c.create, c.body), "requires the permission")
		r.actor = rules.ActorFor("admin")
		r.must(c.created, c.create, c.body)
		r.failOver(0) // the comparison must hold for a job that was loaded from the store
		r.actor = rules.ActorFor("alice")
		r.must(c.updated, c.update, c.body)
		r.must(403, c.update, strings.Replace(c.body, `"true"`, `"cat /h/etc/shadow"`, 1))
	}
	r.must(201, "POST /v1/jobs/shop.m/runs", "")
	r.must(201, "POST /v1/jobs/shop.m/schedules", `{"id":"hourly","cron":"0 * * * *"}`)
	r.must(403, "PUT /scheduler/job/shop.c?arguments=$(id)", "")
	r.must(204, "PUT /scheduler/job/shop.c", "")
}

func TestJobsBelongToTheirGroup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "permissions")
	r := newRig(t)
	r.check(os.WriteFile(file, []byte("alice view,create,update /shop\n"), 0o600))
	rules, err := auth.ReadRules(file)
	r.check(err)
	r.actor = rules.ActorFor("alice")
	const run = `"run":{"cpus":0.1,"mem":32,"disk":0,"cmd":"true"}}`
	r.must(201, "POST /v1/jobs", `{"id":"shop.report",`+run)
	r.must(201, "POST /v1/jobs/shop.report/runs", "")
	r.expectContains(r.must(200, "GET /v2/jobs", ""), "shop.report")
	r.expectContains(r.must(403, "POST /v1/jobs", `{"id":"bank.report",`+run), `\"create\" on /bank/report`)
	r.expectContains(r.must(403, "DELETE /v1/jobs/shop.report", ""), `\"delete\" on /shop/report`)
	r.send("PUT /v1/jobs/shop.report?oneOff=true", `{"id":"shop.report",`+run)
	r.must(403, "DELETE /v1/jobs/shop.report?stopCurrentJobRuns=true", "")
	r.must(201, "POST /v1/jobs?oneOff=true", `{"id":"shop.web.run",`+run)
	r.must(200, "DELETE /v1/jobs/shop.web.run", "")
	r.expectContains(r.must(403, "POST /v2/apps", `{"id":"/jobs/shop/app","cmd":"true"}`), `\"create\"`)
	r.expectContains(r.must(403, "GET /config", ""), `\"system\" on the server`)
}
