package jobs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/marathonapi/types"
)

func (r *releaseRig) jobsBody(apps string, definitions ...string) string {
	return fmt.Sprintf(`{"definitions":[%s],"version":%q,"apps":[%s]}`, strings.Join(definitions, ","), r.version, apps)
}

// The command line sends a pending job again when it has proven the apps itself.
func TestJobMaySaveItselfWhileItIsSentAgain(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.deployApp("one", "")
	r.deployJob("/shop/report", "one", "")
	r.startTasks()

	beforeSave := r.snap
	r.wait(11 * time.Second)
	r.expectJob("one")

	r.snap = beforeSave
	response := r.must(200, "POST "+types.ReleaseJobsPath, r.jobsBody("", job("/shop/report", `,"description":"one"`, "")))
	r.equal(response.Get("jobs.#.state"), `["saved"]`)
}

func TestSeveralJobsAreDeployedUntilOneIsRejected(t *testing.T) {
	r := newReleaseRig(t)
	r.deployApp("two", "?canary=1")
	body := r.jobsBody(`"/shop/web"`, job("/shop/report", `,"description":"one"`, ""), job("/shop/parent", "", ""),
		job("/shop/child", `,"dependencies":[{"id":"/shop/parent"}]`, ""), job("/shop/orphan", `,"dependencies":[{"id":"/shop/none"}]`, ""),
		job("/shop/last", "", ""))

	plans := r.must(200, "POST "+types.ReleaseJobsPath+"?dryRun=true", body)
	r.equal(plans.Get("plans.#.[exists,differences.#,missingParents.0,rejection.status]"),
		`[[true],[1],[1],["metronome/shop.none",422],[1]]`)
	r.expectField("/v2/jobs", "[total,pending]", "[1]")

	response := r.must(422, "POST "+types.ReleaseJobsPath, body)
	r.equal(response.Get("[jobs.#.state,waitsFor]"), `[["saved","pending","pending"],["/shop/web"]]`)
	r.expectContains(response, "unknown jobs")
	r.equal(r.auditedChanges(), "create-pending /shop/child, create-pending /shop/parent")
}

func TestRequestsOfReleaseAreLimited(t *testing.T) {
	r := newReleaseRig(t)
	definitions := strings.Repeat(job("/shop/other", "", "")+",", types.MaxReleaseJobs) + job("/shop/other", "", "")
	r.must(422, "POST "+types.ReleaseJobsPath, r.jobsBody("", definitions))

	r.must(422, "POST "+types.ReleaseProgressPath, `{"parts":[{"ids":[`+strings.Repeat(`"/a",`, types.MaxReleaseIDs)+`"/a"]}]}`)
	for _, id := range []string{"", "shop/web", "/shop/../web", "/Shop"} {
		r.must(422, "POST "+types.ReleaseProgressPath, fmt.Sprintf(`{"parts":[{"ids":[%q]}]}`, id))
	}
}

func TestProgressEqualsSingleViews(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	query := fmt.Sprintf(`{"parts":[{"deployment":%q},{"deployment":"gone","ids":["/none"]}],"jobs":["metronome/shop.report"]}`, r.deployment)

	progress := r.must(200, "POST "+types.ReleaseProgressPath, query)
	const fields = "{status,serving,desired,diagnosis,release,stable,version,versions,deployment,definition,timestamp,wiring,problems}"
	r.expectField("/v2/status/apps/shop/web", fields, progress.Get("specs./shop/web.detail."+fields).Raw)
	const summary = "{status,ready,desired,candidates,diagnosis,steps.#.state,steps.#.new}"
	r.expectField("/v2/status/deployments/"+r.deployment, summary, progress.Get("deployments."+r.deployment+"."+summary).Raw)
	r.expectField("/v2/jobs/metronome/shop.report/release", "[text,waitsFor]", progress.Get("[jobs.0.text,waitsFor]").Raw)
	r.equal(progress.Get("[deployments.@keys.#,specs./none.detail.kind]"), fmt.Sprintf("[1,%q]", types.KindNone))
}

func TestRoutesOfReleaseCheckPermissions(t *testing.T) {
	r := newReleaseRig(t)
	r.startCanary()
	r.actor = r.readRules("eve * /other\n").ActorFor("eve")

	foreign := job("/shop/report", "", "")
	r.must(403, "POST "+types.ReleaseJobsPath, r.jobsBody("", foreign))
	r.must(403, "POST "+types.ReleaseJobsPath, r.jobsBody(`"/shop/web"`, job("/other/report", "", "")))
	plans := r.must(200, "POST "+types.ReleaseJobsPath+"?dryRun=true",
		r.jobsBody("", foreign, job("/shop/none", "", ""), job("/other/child", `,"dependencies":[{"id":"/shop/none"}]`, "")))
	r.equal(plans.Get("plans.#.[exists,missingParents,differences,rejection.status]"), "[[403],[403],[422]]")

	r.must(403, "POST "+types.ReleaseProgressPath, `{"jobs":["metronome/shop.report"]}`)
	hidden := r.must(200, "POST "+types.ReleaseProgressPath,
		fmt.Sprintf(`{"parts":[{"deployment":%q,"ids":["/shop/web","/shop/none"]}],"withInstances":true}`, r.deployment))
	r.equal(hidden.Get("deployments"), "{}")
	r.equal(hidden.Get("specs./shop/web"), strings.Replace(hidden.Get("specs./shop/none").Raw, "/shop/none", "/shop/web", 1))
}
