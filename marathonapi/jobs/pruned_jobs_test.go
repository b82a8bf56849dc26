package jobs_test

import (
	"testing"
	"time"
)

func TestGroupRollbackRestoresPrunedJob(t *testing.T) {
	r := newReleaseRig(t)
	r.complete("POST /v2/releases", releaseBody([]string{shopApp("web", "two", "")}, nil, `,"delete":[{"job":"metronome/shop.report"}]`))
	r.must(404, "GET /v1/jobs/shop.report", "")

	const preview = "POST /v2/changes?dryRun=true&embed=plan"
	admin := r.actor
	r.actor = r.readRules("ci view,update /shop\n").ActorFor("ci")
	r.expectContains(r.must(200, preview, rollBackShop), "Cannot restore /shop/report")
	r.actor = admin

	r.expectContains(r.must(200, preview, rollBackShop), "Restores the job /shop/report")
	for range 2 {
		r.complete("POST /v2/changes", rollBackShop)
		r.expectJob("one")
	}

	// A later deletion is not part of the release.
	r.must(200, "DELETE /v1/jobs/shop.report", "")
	r.wait(time.Second)
	r.must(200, "POST /v2/changes", rollBackShop)
	r.must(404, "GET /v1/jobs/shop.report", "")
}
