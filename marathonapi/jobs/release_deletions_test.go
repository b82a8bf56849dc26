package jobs_test

import (
	"strings"
	"testing"
	"time"
)

// releaseSuccessor releases the new app /shop/new without starting it, and postpones the deletion of /shop/web and /shop/report.
func (r *releaseRig) releaseSuccessor() (record string) {
	r.release("?rollback=false", []string{shopApp("new", "one", "")}, nil, `,"delete":[{"id":"/shop/web"},{"job":"metronome/shop.report"}]`)
	return "/v2/releases/" + r.version
}

func TestEditOfSuspendedAppDoesNotFinishItsRelease(t *testing.T) {
	r := newReleaseRig(t)
	record := r.releaseSuccessor()

	r.wait(time.Second)
	r.must(200, "PUT /v2/apps/shop/new?force=true", `{"instances":0}`)
	r.wait(time.Second)
	r.must(200, "PUT /v2/apps/shop/new?force=true", `{"cmd":"corrected"}`)
	r.wait(time.Minute)
	r.expectField(record, "[state,deletions.#.state]", `["Open",["pending","pending"]]`)

	r.must(200, "PUT /v2/apps/shop/new?force=true", `{"instances":1}`)
	r.startTasks()
	r.wait(time.Minute)
	r.expectField(record, "[state,deletions.#.state]", `["Done",["applied","applied"]]`)
}

// The command line sets force by itself to replace a failing deployment of its own apps.
func TestForcedRequestDoesNotForceItsPostponedDeletions(t *testing.T) {
	r := newReleaseRig(t)
	r.must(200, "PUT /v2/apps", "["+shopApp("shared", "one", "")+`,{"id":"/blog/web","cmd":"one"}]`)
	jobs, deletion := []string{shopJob("report", "one", "")}, `,"delete":[{"id":"/shop/shared"}]`

	r.equal(r.release("?force=true", nil, jobs, deletion).Get("release.deletions.#.state"), `["skipped"]`)
	r.expectField("/v2/deployments", "#", "1")

	admin := r.actor
	r.actor = r.readRules("ci view,create,update,delete /shop\n").ActorFor("ci")
	r.must(403, "POST /v2/releases", releaseBody(nil, jobs, deletion+`,"forceDeletions":true`))

	r.actor = admin
	r.equal(r.release("", nil, jobs, deletion+`,"forceDeletions":true`).Get("release.deletions.#.state"), `["applied"]`)
}

func TestRollbackDeletesNewJobThatHasPendingChange(t *testing.T) {
	r := newReleaseRig(t)
	r.release("", []string{shopApp("new", "one", "")}, []string{shopJob("extra", "one", "")}, `,"ignoreNewApps":true`)
	r.release("?canary=1", []string{shopApp("web", "two", "")}, []string{shopJob("extra", "two", "")}, "")

	plan := r.must(200, "POST /v2/changes?dryRun=true&embed=plan", rollBackShop)
	r.expectContains(plan, "Deletes the job /shop/extra")
	r.must(200, "POST /v2/changes", rollBackShop)
	r.must(404, "GET /v1/jobs/shop.extra", "")
}

func TestPlanOfCorrectionNamesPostponedDeletions(t *testing.T) {
	r := newReleaseRig(t)
	r.releaseSuccessor()
	plan := func(path, body string) string {
		return r.must(200, "POST "+path+"?dryRun=true&embed=plan&force=true", body).Get("plan.summary").Str
	}
	expectDeletions := func(summary, want string) {
		t.Helper()
		_, got, _ := strings.Cut(summary, "the server deletes ")
		got, _, _ = strings.Cut(got, ", as ")
		r.equal(got, want)
	}

	const edit = `{"verb":"set","ids":["/shop/new"],"value":"mem=32"}`
	corrected := []string{shopApp("new", "two", "")}
	expectDeletions(plan("/v2/changes", edit), "/shop/report, /shop/web")
	expectDeletions(plan("/v2/releases", releaseBody(corrected, []string{shopJob("report", "one", "")}, "")), "/shop/web")
	expectDeletions(plan("/v2/releases", releaseBody(append(corrected, shopApp("web", "one", "")), nil, "")), "/shop/report")
	expectDeletions(plan("/v2/changes", `{"verb":"scale","ids":["/shop/new"],"value":"2"}`), "")
	expectDeletions(plan("/v2/changes", `{"verb":"delete","ids":["/shop/new"]}`), "")

	r.actor = r.readRules("eve * /shop/new\n").ActorFor("eve")
	expectDeletions(plan("/v2/changes", edit), "")
}
