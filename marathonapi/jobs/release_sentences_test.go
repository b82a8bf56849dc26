package jobs_test

import "testing"

func TestPlanNamesTheAppsThatChangeTogether(t *testing.T) {
	r := newReleaseRig(t)
	r.complete("POST /v2/releases", releaseBody([]string{shopApp("api", "one", "")}, nil, ""))

	apps := []string{shopApp("api", "two", ""), shopApp("new", "two", ""), shopApp("web", "two", "")}
	plan := r.must(200, "POST /v2/releases?dryRun=true&embed=plan", releaseBody(apps, nil, ""))
	r.expectContains(plan.Get("plan.summary"), "/shop/api, /shop/web change at the same time.")
}

func TestPendingDeletionIsDescribedAsDeletion(t *testing.T) {
	r := newReleaseRig(t)
	r.complete("POST /v2/releases", releaseBody([]string{shopApp("old", "one", "")}, nil, ""))
	r.releaseWithPruning(shopJob("report", "one", ""))

	r.expectContains(r.must(200, "GET /v2/status/apps/shop/web", "").Get("diagnosis"), "After this step, the deployment deletes 1 app.")
}
