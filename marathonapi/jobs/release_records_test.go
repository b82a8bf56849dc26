package jobs_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
)

func shopApp(name, cmd, fields string) string {
	return fmt.Sprintf(`{"id":"/shop/%s","cpus":0.001,"mem":16,"portDefinitions":[],"cmd":%q%s}`, name, cmd, fields)
}

func shopJob(name, text, fields string) string {
	return job("/shop/"+name, `,"description":"`+text+`"`+fields, "")
}

func releaseBody(apps, jobs []string, fields string) string {
	return fmt.Sprintf(`{"definitions":[%s],"jobs":[%s]%s}`, strings.Join(apps, ","), strings.Join(jobs, ","), fields)
}

// release sends a release that the server must accept.
func (r *releaseRig) release(query string, apps, jobs []string, fields string) gjson.Result {
	r.Helper()
	r.wait(time.Millisecond)
	response := r.must(200, "POST /v2/releases"+query, releaseBody(apps, jobs, fields))
	r.version, r.deployment = response.Get("version").Str, response.Get("deploymentId").Str
	return response
}

// releaseWithPruning releases a canary of /shop/web with the given jobs, deletes the rest of /shop, and returns the record's path.
func (r *releaseRig) releaseWithPruning(jobs ...string) string {
	r.Helper()
	apps := []string{shopApp("web", "two", "")}
	plan := r.must(200, "POST /v2/releases?canary=1&dryRun=true", releaseBody(apps, jobs, `,"prune":"/shop"`))
	r.release("?canary=1", apps, jobs, `,"delete":`+cmp.Or(plan.Get("release.deletions").Raw, "[]"))
	r.startTasks()
	r.wait(time.Minute)
	return "/v2/releases/" + r.version
}

func (r *releaseRig) restartLeader() {
	r.failOver(time.Second)
	r.sendStatus("RUNNING", r.running...)
}

// rewrite changes the stored rows as another leader would, and starts a new one.
func (r *releaseRig) rewrite(change func(*state.State)) {
	change(r.m.State())
	r.check(r.store.Commit(context.Background(), r.store.Seq()+1, r.m.State().Flush()))
	r.restartLeader()
}

func TestReleaseIsAcceptedWholeOrNotAtAll(t *testing.T) {
	r := newReleaseRig(t, func(c *jobrunner.Config) { c.MaxJobs = 3 })
	apps, report := []string{shopApp("web", "two", "")}, shopJob("report", "two", "")
	needs := func(id string) string { return `,"dependencies":[{"id":"/shop/` + id + `"}]` }

	admin, writes := r.actor, r.writes
	for _, c := range []struct {
		want   int
		rules  string
		jobs   []string
		fields string
	}{
		{422, "", []string{report, shopJob("a", "", needs("none"))}, ""},
		{422, "", []string{shopJob("report", "", needs("a")), shopJob("a", "", needs("report"))}, ""},
		{422, "", []string{report, report}, ""},
		{422, "", []string{report, `7`}, ""},
		{409, "", []string{shopJob("a", "", ""), shopJob("b", "", ""), shopJob("c", "", "")}, ""},
		{422, "", []string{report}, `,"delete":[{"job":"metronome/shop.report"}]`},
		{422, "", nil, `,"delete":[{"id":"/shop/web"}]`},
		{422, "", nil, `,"delete":[{}]`},
		{422, "", nil, `,"group":{"id":"/shop"}`},
		{422, "", nil, `,"healthySeconds":-1`},
		{403, "ci * /shop\n", []string{report, job("/blog/report", "", "")}, ""},
		{403, "ci view,create,update /shop\n", nil, `,"delete":[{"job":"metronome/shop.report"}]`},
	} {
		if r.actor = admin; c.rules != "" {
			r.actor = r.readRules(c.rules).ActorFor("ci")
		}
		r.must(c.want, "POST /v2/releases?dryRun=true", releaseBody(apps, c.jobs, c.fields))
		r.must(c.want, "POST /v2/releases", releaseBody(apps, c.jobs, c.fields))
	}
	r.must(422, "POST /v2/releases", releaseBody(apps, nil, `,"prune":"/shop"`))
	r.equal(r.writes, writes)
}

func TestAppsAndJobsOfReleaseShareTheBudget(t *testing.T) {
	r := newReleaseRig(t)
	large := strings.Repeat("x", 60_000)
	apps, jobs := []string{shopApp("web", large, "")}, []string{shopJob("new", large, "")}
	r.step(machine.CapacityReport{Budget: r.snap.Usage(core.WholeTree) + 100_000})

	r.must(200, "POST /v2/releases?dryRun=true", releaseBody(apps, nil, ""))
	r.must(200, "POST /v2/releases?dryRun=true", releaseBody(nil, jobs, ""))
	r.must(507, "POST /v2/releases", releaseBody(apps, jobs, ""))
	r.expectField("/v2/apps/shop/web", "app.cmd", "one")
}

func TestServerFinishesReleaseUnderAnotherLeader(t *testing.T) {
	r := newReleaseRig(t)
	r.release("", []string{shopApp("old", "one", `,"instances":0`)}, []string{shopJob("gone", "one", "")}, "")

	record := r.releaseWithPruning(shopJob("child", "two", `,"dependencies":[{"id":"/shop/parent"}]`), shopJob("parent", "two", ""),
		shopJob("report", "two", ""))
	r.equal(r.auditedChanges(), "create-pending /shop/child, create-pending /shop/parent, remove /shop/old, "+
		"remove-pending /shop/gone, update /shop/web, update-pending /shop/report")
	r.expectField(record, "[state,stage,waitsFor,deletions.#.state]", `["Open","Canary",["/shop/web"],["pending","pending"]]`)
	r.expectJob("one")

	r.restartLeader()
	r.promote()
	r.startTasks()
	r.expectField(record, "[state,jobs.#.state,deletions.#.state]", `["Done",["applied","applied","applied"],["applied","applied"]]`)
	r.expectField("/v2/jobs", "[total,pending]", "[3]")
	r.expectJob("two")

	r.actor = r.readRules("eve view /shop/web\n").ActorFor("eve")
	r.expectField(record, "[apps,jobs,deletions]", `[["/shop/web"]]`)
	r.actor = r.readRules("bob view /blog\n").ActorFor("bob")
	r.must(404, "GET "+record, "")
	r.expectField("/v2/releases", "releases", "[]")
}

func TestPreviewNamesDiscardedJobWhoseNameIsPartOfAnother(t *testing.T) {
	r := newReleaseRig(t)
	r.release("", nil, []string{shopJob("reports/daily", "one", "")}, "")
	r.deployApp("two", "?canary=1")
	r.deployJob("/shop/report", "two", "")

	plan := r.must(200, "POST /v2/changes?dryRun=true&embed=plan", `{"verb":"delete","ids":["/shop/web","/shop/reports"]}`)
	r.expectContains(plan, "Deletes the job /shop/reports/daily")
	r.expectContains(plan, "Discards the change of /shop/report that")
}

func TestJobsSurviveCorrectionOfCandidate(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	plan := r.must(200, "POST /v2/changes?dryRun=true&embed=plan", `{"verb":"set","ids":["/shop/web"],"value":"mem=32"}`)
	r.equal(strings.Contains(plan.Raw, "Discards"), false)
	plan = r.must(200, "POST /v2/changes?dryRun=true&embed=plan", `{"verb":"rollback","ids":["/shop/web"]}`)
	r.expectContains(plan, "Discards the change of /shop/child, /shop/parent, /shop/report")

	r.deployApp("corrected", "?force=true&canary=1")
	r.startTasks()
	r.wait(time.Minute)
	r.expectJob("one")

	r.promote()
	r.expectJob("two")
}

func TestReturnToAnyEarlierFileDiscardsJobs(t *testing.T) {
	r := newReleaseRig(t)
	r.deployApp("stable", "")
	r.startTasks()
	r.wait(time.Minute)
	r.startTasks()

	r.startCanary()
	r.deployApp("one", "?force=true")
	r.expectField("/v2/jobs/metronome/shop.report/release", "state", "discarded")
}

func TestRestartDoesNotEndTrialOfRelease(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.release("", []string{shopApp("web", "one", "")}, []string{shopJob("report", "one", "")}, "")
	r.startTasks()
	r.must(200, "POST /v2/apps/shop/web/restart", "")
	r.must(404, "GET /v1/jobs/shop.report", "")
}

func TestPostponedDeletionSparesWhatOthersHaveTouched(t *testing.T) {
	for name, touch := range map[string]func(*releaseRig){
		"unchanged release": func(r *releaseRig) {
			jobs := []string{shopJob("report", "one", "")}
			r.equal(r.must(200, "POST /v2/releases?dryRun=true", releaseBody(nil, jobs, "")).Get("release.redundant").Bool(), false)
			r.must(200, "POST /v2/releases", releaseBody(nil, jobs, ""))
		},
		"edit":      func(r *releaseRig) { r.must(200, "PUT /v1/jobs/shop.report", job("shop.report", "", "")) },
		"run":       func(r *releaseRig) { r.must(201, "POST /v1/jobs/shop.report/runs", "") },
		"dependent": func(r *releaseRig) { r.create("other", `,"dependencies":[{"id":"shop.report"}]`, "") },
		"rollback":  func(r *releaseRig) { r.must(200, "POST /v2/changes", rollBackShop) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newReleaseRig(t)
			record := r.releaseWithPruning()
			touch(r)
			r.restartLeader()
			if name != "rollback" {
				r.promote()
			}

			r.expectField(record, "deletions.#.state", `["skipped"]`)
			r.must(200, "GET /v1/jobs/shop.report", "")
		})
	}
}

// A user without the permission delete cannot roll back the new app, so the release goes on to succeed.
func TestRollbackThatKeepsNewAppCancelsDeletions(t *testing.T) {
	r := newReleaseRig(t)
	r.release("?rollback=false", []string{shopApp("new", "one", "")}, nil, `,"delete":[{"id":"/shop/web"},{"job":"metronome/shop.report"}]`)

	r.actor = r.readRules("ci view,create,update /shop\n").ActorFor("ci")
	r.must(200, "POST /v2/changes", rollBackShop)
	r.startTasks()
	r.wait(time.Minute)

	r.expectField("/v2/releases/"+r.version, "[state,deletions.#.state]", `["Done",["skipped","skipped"]]`)
	r.expectField("/v2/apps", "apps.#", "2")
}

func TestPostponedDeletionSparesParentOfPendingJob(t *testing.T) {
	r := newReleaseRig(t)
	record := r.releaseWithPruning()
	deployment := r.deployment
	r.release("", []string{`{"id":"/blog/web","cmd":"one","cpus":1000,"mem":16}`},
		[]string{job("/blog/child", `,"dependencies":[{"id":"/shop/report"}]`, "")}, "")

	r.deployment = deployment
	r.promote()
	r.expectField(record, "deletions.#.reason", `["another job depends on it"]`)
}

func TestGroupOfReleaseNeedsPermissionOnEachApp(t *testing.T) {
	r := newReleaseRig(t)
	group := `{"group":{"id":"/shop","apps":[` + shopApp("new", "one", "") + `]},"jobs":[` + shopJob("report", "two", "") + `]}`
	r.actor = r.readRules("ci view,create,update /shop\n").ActorFor("ci")
	r.must(403, "POST /v2/releases", group) // It would delete /shop/web.

	r.actor = r.readRules("ci * /shop\n").ActorFor("ci")
	r.equal(r.must(200, "POST /v2/releases", group).Get("release.[waitsFor,jobs.#.state]"), `[["/shop/new"],["pending"]]`)
}

func TestDeletionNamesTheVersionOfItsDryRun(t *testing.T) {
	r := newReleaseRig(t)
	jobs := []string{shopJob("new", "", "")}
	plan := r.must(200, "POST /v2/releases?dryRun=true", releaseBody(nil, jobs, `,"prune":"/shop"`))
	r.equal(plan.Get("release.deletions.#.name"), `["/shop/report","/shop/web"]`)

	r.release("?canary=1", []string{shopApp("web", "two", "")}, []string{shopJob("report", "two", "")}, "")
	stale := r.release("?force=true", nil, jobs, `,"delete":`+plan.Get("release.deletions.#.{id,job,version}").Raw)
	r.equal(stale.Get("release.[state,deletions.#.state]"), `["Done",["skipped","skipped"]]`)

	// The current versions are deleted, together with the pending definition.
	r.release("", nil, jobs, `,"delete":[{"id":"/shop/web"},{"job":"metronome/shop.report"}]`)
	r.expectField("/v2/jobs", "[jobs.#.id,pending]", `[["/shop/new"]]`)
	r.must(404, "GET /v2/apps/shop/web", "")
}

func TestRerunSharesJobsWithWaitingRelease(t *testing.T) {
	r := newReleaseRig(t)
	first := r.releaseWithPruning(shopJob("report", "two", ""), shopJob("other", "two", ""))
	deployment := r.deployment
	r.release("?canary=1", []string{shopApp("web", "two", "")}, []string{shopJob("report", "two", ""), shopJob("other", "three", "")}, "")

	r.deployment = deployment
	r.promote()
	r.expectField(first, "jobs.#.state", `["applied","skipped"]`)
	r.expectField("/v2/releases/"+r.version, "jobs.#.state", `["applied","applied"]`)
	r.expectField("/v1/jobs/shop.other", "description", "three")
}

func TestHealthyTimeOfReleaseAppliesToNewApps(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.release("", []string{shopApp("web", "one", "")}, []string{shopJob("report", "one", "")}, `,"healthySeconds":3`)
	r.startTasks()
	r.must(404, "GET /v1/jobs/shop.report", "")
	r.wait(2 * time.Second)
	r.expectJob("one")
}

func TestChildOfDeletedGroupInheritsItsSchedule(t *testing.T) {
	r := newReleaseRig(t)
	r.release("", nil, []string{`{"name":"blog.last","command":"work","parents":["shop.next"]}`,
		`{"name":"shop.next","command":"work","parents":["shop.first"]}`, `{"name":"shop.first","command":"work"` + never + `}`}, "")

	r.must(200, "POST /v2/changes", `{"verb":"delete","ids":["/shop"]}`)
	r.expectField("/v2/jobs", "jobs.#.id", `["/blog/last"]`)
	heir, _ := r.snap.Job("chronos/blog.last")
	r.equal(heir.Schedule != nil && heir.Parents == nil, true)
}

// The rollback is planned while the job is pending, and reaches the scheduler after the job has been saved.
func TestRollbackOfGroupIsPlannedAgainIfItsJobsChange(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	outdated := r.snap
	r.promote()

	r.snap = outdated
	r.must(200, "POST /v2/changes", rollBackShop)
	r.expectJob("one")
}

func TestPendingJobsOfOlderServerAreAdopted(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	web, _ := r.snap.Spec("/shop/web")
	r.rewrite(func(s *state.State) {
		for _, record := range slices.Collect(s.ReleaseRecords()) {
			s.RemoveReleaseRecord(record.Version)
		}
		for _, row := range slices.Collect(s.JobReleases()) {
			pending := &core.PendingJob{Job: row.Staged.Job, Version: row.Staged.Version, Awaits: []core.ConfigRef{core.ConfigRefOf(web)}}
			s.PutJobRelease(core.JobRelease{Key: row.Key, Version: row.Version, Pending: pending})
		}
	})

	r.restartLeader()
	r.expectField("/v2/releases", "releases.#.jobs.#.name", `[["/shop/parent","/shop/child","/shop/report"]]`)
	r.equal(r.snap.JobRelease("metronome/shop.report").Pending != nil, true) // The older server can still finish the release.

	r.promote()
	r.expectField("/v2/jobs", "[total,pending]", "[3]")
	r.expectJob("two")
}

func TestEditUnderOlderServerOutranksStagedDefinition(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	r.rewrite(func(s *state.State) {
		stored, _ := s.Job("metronome/shop.report")
		edited := *stored.Job
		edited.Version = r.now
		s.PutJob(&edited)
	})

	r.promote()
	r.expectField("/v2/jobs", "[total,pending]", "[3]")
	r.expectJob("one")
}

// The state and the writes of a release grow with the sum of its apps and jobs, not with their product.
func TestCostOfReleaseIsLinear(t *testing.T) {
	measure := func(count int) (usage, writes int) {
		r := &releaseRig{rig: newRig(t)}
		var apps, jobs []string
		for n := range count {
			apps = append(apps, shopApp(fmt.Sprint("app", n), "one", ""))
			jobs = append(jobs, shopJob(fmt.Sprint("job", n), "one", ""))
		}
		r.release("", apps, jobs, "")
		entries, omitted := r.audit.Collect()
		r.equal(len(entries)-omitted, 2*count+1) // and the group
		usage = r.snap.Usage(core.WholeTree)

		for range 3 { // One offer launches a limited number of tasks.
			r.startTasks()
		}
		r.wait(11 * time.Second)
		r.expectField("/v2/jobs", "[total,pending]", fmt.Sprintf("[%d]", count))
		return usage, r.writes
	}

	smallUsage, smallWrites := measure(20)
	usage, writes := measure(200)
	if usage > 11*smallUsage || writes > 11*smallWrites {
		t.Errorf("ten times the members need %d instead of %d bytes, and %d instead of %d writes", usage, smallUsage, writes, smallWrites)
	}
}

func TestRecordsAreLimitedButKeepTheirWork(t *testing.T) {
	r := newReleaseRig(t)
	waiting := r.releaseWithPruning(shopJob("report", "two", ""))
	deployment := r.deployment
	for n := range state.MaxReleaseRecords + 1 {
		r.release("", nil, []string{job("/other", fmt.Sprintf(`,"description":"%d"`, n), "")}, "")
	}
	r.equal(r.countKeys("release-records/"), state.MaxReleaseRecords)
	r.expectField(waiting, "state", "Open")

	r.deployment = deployment
	r.promote()
	r.expectJob("two")
}
