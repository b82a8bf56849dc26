package jobs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/offers"
)

// releaseRig has the app /shop/web and the job /shop/report, both in the stable version "one".
type releaseRig struct {
	*rig
	version, deployment string // of the app's last change
	running             []*offers.TaskInfo
}

func newReleaseRig(t *testing.T, settings ...func(*jobrunner.Config)) *releaseRig {
	r := &releaseRig{rig: newRig(t, settings...)}
	r.deployApp("one", "")
	r.deployJob("/shop/report", "one", "")
	r.startTasks()

	r.must(404, "GET /v1/jobs/shop.report", "") // The app's first version is still on trial.
	r.wait(11 * time.Second)
	r.expectJob("one")
	return r
}

func (r *releaseRig) deployApp(text, query string) {
	r.wait(time.Second)
	response := r.must(200, "POST /v2/changes"+query,
		`{"verb":"deploy","definitions":[{"id":"/shop/web","cpus":0.1,"mem":16,"portDefinitions":[],"cmd":"`+text+`"}]}`)
	r.version, r.deployment = response.Get("version").Str, response.Get("deploymentId").Str
}

func (r *releaseRig) deployJob(id, text, fields string) {
	r.deployDefinition(200, job(id, `,"description":"`+text+`"`+fields, ""))
}

func (r *releaseRig) deployDefinition(status int, definition string) {
	r.Helper()
	r.must(status, "POST /v2/jobs", fmt.Sprintf(`{"definition":%s,"version":%q,"apps":["/shop/web"]}`, definition, r.version))
}

// startTasks starts the waiting instances, opens their ports, and confirms the kills that follow.
func (r *releaseRig) startTasks() {
	r.wait(time.Second)
	r.running = append(r.running, r.offer(10)...)
	r.sendStatus("RUNNING", r.running...)
	for _, i := range slices.Collect(r.Snapshot().Instances()) {
		if i.AwaitsPorts {
			r.step(machine.ReadinessReport{Instance: i.ID, Task: i.Tasks[0].ID, Ready: true})
		}
	}
	r.wait(time.Second)

	r.running = slices.DeleteFunc(r.running, func(task *offers.TaskInfo) bool {
		isKilled := slices.Contains(r.killed, core.TaskID(task.TaskID))
		if isKilled {
			r.sendStatus("KILLED", task)
		}
		return isKilled
	})
}

func (r *releaseRig) startCanary() {
	r.deployApp("two", "?canary=1")
	r.deployJob("/shop/report", "two", "")
	r.deployJob("/shop/parent", "two", "")
	r.deployJob("/shop/child", "two", `,"dependencies":[{"id":"/shop/parent"}]`)
	r.startTasks()
	r.wait(time.Minute)

	r.expectJob("one")
	r.expectField("/v2/jobs?within=/shop", "[total,pending.#]", "[1,3]")
}

func (r *releaseRig) promote() {
	r.equal(r.send("POST /v2/deployments/"+r.deployment+"/promote", "").Code/100, 2)
	r.startTasks()
	r.wait(time.Minute)
}

func (r *releaseRig) expectJob(text string) {
	r.Helper()
	r.expectField("/v1/jobs/shop.report", "description", text)
}

func (r *rig) readRules(text string) *auth.Rules {
	file := filepath.Join(r.TempDir(), "rules")
	r.check(os.WriteFile(file, []byte(text), 0o600))
	rules, err := auth.ReadRules(file)
	r.check(err)
	return rules
}

// auditedChanges returns the sorted audit entries of the last request.
func (r *rig) auditedChanges() string {
	var changes []string
	entries, _ := r.audit.Collect()
	for _, e := range entries {
		changes = append(changes, e.Change+" "+string(e.ID))
	}

	slices.Sort(changes)
	return strings.Join(changes, ", ")
}

const rollBackShop = `{"verb":"rollback","ids":["/shop"]}`

func TestJobsFollowPromotionAndRollback(t *testing.T) {
	r := newReleaseRig(t)
	r.must(404, "POST /v2/changes", rollBackShop) // The first release has replaced nothing.

	r.startCanary()
	r.must(200, "POST /v2/jobs/metronome/shop.report/pause", "")
	r.failOver(time.Second)
	r.sendStatus("RUNNING", r.running...)
	r.promote()
	r.expectJob("two")
	r.expectField("/v2/jobs/metronome/shop.report", "paused", "true")
	r.expectField("/v2/jobs", "[total,pending]", "[3]")

	plan := r.must(200, "POST /v2/changes?dryRun=true&embed=plan", `{"verb":"rollback","ids":["/shop/web"]}`)
	r.expectContains(plan.Get("plan.summary"), "Does not roll back the jobs /shop/child, /shop/parent, /shop/report")

	for range 2 { // The second request changes nothing.
		r.must(200, "POST /v2/changes", rollBackShop)
		r.expectJob("one")
		r.expectField("/v2/apps/shop/web", "app.cmd", "one")
		r.expectField("/v2/jobs", "total", "1")
	}
}

func TestRejectedReleaseDiscardsItsJobs(t *testing.T) {
	for name, reject := range map[string]func(*releaseRig){
		"group":      func(r *releaseRig) { r.must(200, "POST /v2/changes", rollBackShop) },
		"deployment": func(r *releaseRig) { r.must(200, "DELETE /v2/deployments/"+r.deployment, "") },
		"deletion":   func(r *releaseRig) { r.must(200, "DELETE /v2/apps/shop/web?force=true", "") },
		"old file":   func(r *releaseRig) { r.deployApp("one", "?force=true") },
		"rollback after an edit": func(r *releaseRig) {
			r.deployApp("three", "?force=true")
			r.must(200, "POST /v2/changes", `{"verb":"rollback","ids":["/shop/web"]}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReleaseRig(t)
			r.startCanary()
			reject(r)
			r.startTasks()
			r.wait(time.Minute)

			r.expectJob("one")
			r.expectField("/v2/jobs", "[total,pending]", "[1]")
			r.expectField("/v2/jobs/metronome/shop.report/release", "state", "discarded")
			r.equal(r.countKeys("job-releases/"), 1)
		})
	}
}

func TestLaterEditOutranksPendingDefinition(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	r.must(200, "PUT /v1/jobs/shop.report", job("shop.report", `,"description":"hotfix"`, ""))
	r.promote()
	r.expectJob("hotfix")
}

func TestOnlyOurOwnRouteDeletesJobsOfGroup(t *testing.T) {
	r := newReleaseRig(t)
	r.create("shop.child", `,"dependencies":[{"id":"shop.report"}]`, "")
	r.create("other", `,"dependencies":[{"id":"shop.child"}]`, "")
	r.create("shop~example.report", "", "")

	const deleteShop = `{"verb":"delete","ids":["/shop"]}`
	r.must(409, "POST /v2/changes", deleteShop)
	r.must(200, "GET /v2/apps/shop/web", "")
	r.must(200, "DELETE /v1/jobs/other", "")

	r.must(200, "DELETE /v2/groups/shop", "")
	r.expectField("/v2/status/apps/shop", "kind", "group")
	r.expectField("/v2/status/apps", "rows.#.jobs", "[2,1]")

	r.must(200, "POST /v2/changes", deleteShop)
	r.expectField("/v2/jobs", "jobs.#.id", `["/shop.example/report"]`)
	r.equal(r.snap.JobRelease("metronome/shop.report").Version, core.Timestamp(0))
}

func TestNameOfJobGrantsNoOtherGroup(t *testing.T) {
	r := newRig(t)
	rules := r.readRules("plain * /shop\ndotted * /shop.example\n")

	for _, c := range []struct {
		user, id string
		want     int
	}{
		{"plain", "/shop.example/report", 403},
		{"plain", "shop~example.report", 403},
		{"dotted", "shop.example.report", 403},
		{"dotted", "/shop.example/../shop/report", 403},
		{"plain", "shop.~~.other", 422},
		{"dotted", "/shop.example/report", 200},
		{"plain", "/shop/example/report", 200},
	} {
		r.actor = rules.ActorFor(c.user)
		r.must(c.want, "POST /v2/jobs", fmt.Sprintf(`{"definition":%s,"version":%q}`, job(c.id, "", ""), r.now))
	}

	r.expectField("/v2/jobs", "jobs.#.id", `["/shop/example/report"]`)
	r.must(400, "POST /v1/scheduler/iso8601", `{"name":"shop.~~.other","command":"true"}`)
	r.must(422, "POST /v1/jobs", job("/shop/report", "", ""))
}

func TestAuditLogHasEveryMemberOfGroup(t *testing.T) {
	r := newReleaseRig(t)
	r.deployJob("/shop/backup", "one", "")
	r.equal(r.auditedChanges(), "create /shop/backup")

	r.deployApp("two", "?canary=1")
	r.deployJob("/shop/report", "two", "")
	r.equal(r.auditedChanges(), "update-pending /shop/report")

	r.must(200, "POST /v2/changes", rollBackShop)
	r.equal(r.auditedChanges(), "discard-pending /shop/report, update /shop/web")

	r.must(200, "POST /v2/changes?force=true", `{"verb":"delete","ids":["/shop"]}`)
	r.equal(r.auditedChanges(), "remove /shop/backup, remove /shop/report, remove /shop/web, remove-group /shop")
}

func TestRepeatedRollbackOfJobKeepsEarlierRelease(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	r.promote()

	r.version = r.now.String()
	r.deployJob("/shop/report", "three", "")
	r.expectJob("three")

	for range 2 {
		r.must(200, "POST /v2/changes", rollBackShop)
		r.expectJob("two")
		r.expectField("/v2/apps/shop/web", "app.cmd", "two")
	}
	r.equal(r.auditedChanges(), "")
}

func TestPendingJobsDoNotWaitForEachOtherForever(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	r.deployJob("/shop/parent", "two", `,"dependencies":[{"id":"/shop/child"}]`)
	r.promote()
	r.expectField("/v2/jobs", "[total,pending]", "[1]")
}

func TestPendingJobsAreLimited(t *testing.T) {
	r := newReleaseRig(t, func(c *jobrunner.Config) { c.MaxJobs = 3 })
	r.startCanary()
	r.deployDefinition(409, job("/shop/fourth", "", ""))

	r.must(200, "POST /v2/jobs",
		fmt.Sprintf(`{"definition":%s,"version":%q,"apps":["/shop/web","/shop/web"]}`, job("/shop/parent", "", ""), r.version))
	r.expectField("/v2/releases", "releases.0.waitsFor", `["/shop/web"]`)
}

func TestGroupCoversJobsOfAllDialects(t *testing.T) {
	r := newReleaseRig(t)
	r.create("shop2.report", "", "")
	r.startCanary()
	r.deployDefinition(200, `{"name":"shop.Old Job #1","command":"work"`+never+`}`)
	r.deployDefinition(200, `{"name":"/shop/next","command":"work","parents":["shop.Old Job #1"]}`)
	r.deployDefinition(200, `{"id":"/shop/flow","steps":[{"id":"a","job":"/shop/parent"}]}`)
	r.expectField("/v2/jobs", "[total,pending.#]", "[2,6]")

	r.promote()
	r.expectField("/v2/jobs", "[total,pending]", "[7]")

	r.must(200, "POST /v2/changes", `{"verb":"delete","ids":["/shop"]}`)
	r.expectField("/v2/jobs", "jobs.#.id", `["/shop2/report"]`)
}

func TestDeletionOfGroupRequiresPermissionOnItsJobs(t *testing.T) {
	r := newReleaseRig(t)
	r.deployApp("two", "?canary=1")
	r.deployJob("/jobs/team/new", "two", "")
	r.must(201, "POST /v2/groups", `{"id":"/jobs/team"}`)

	r.actor = r.readRules("team * /jobs/team\n").ActorFor("team")
	r.must(403, "POST /v2/changes?force=true", `{"verb":"delete","ids":["/jobs/team"]}`)
}
