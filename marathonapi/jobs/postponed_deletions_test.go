package jobs_test

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
)

func TestPostponedDeletionCancelsDeploymentOnlyWithPermission(t *testing.T) {
	const withForce, withoutForce = "ci * /shop\n", "ci view,create,update,delete /shop\n"
	for name, c := range map[string]struct {
		rules   string
		isLater bool // the deployment starts after the release
		want    string
	}{
		"permitted":        {withForce, false, `["applied"]`},
		"not permitted":    {withoutForce, false, `["skipped"]`},
		"later deployment": {withoutForce, true, `["skipped"]`},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReleaseRig(t)
			r.release("", []string{`{"id":"/shop/old","cmd":"one","cpus":1000,"mem":16,"instances":0}`}, nil, "")
			scale := func() {
				r.wait(time.Second)
				r.must(200, "PUT /v2/apps/shop/old", `{"instances":1}`) // No agent is large enough.
			}

			if !c.isLater {
				scale()
			}
			r.actor = r.readRules(c.rules).ActorFor("ci")
			r.release("?rollback=false", []string{shopApp("web", "two", "")}, nil, `,"delete":[{"id":"/shop/old"}]`)
			if c.isLater {
				scale()
			}

			r.startTasks()
			r.wait(time.Minute)
			r.startTasks()
			r.expectField("/v2/releases/"+r.version, "deletions.#.state", c.want)
		})
	}
}

func TestReleasesWithDeletionsAreLimited(t *testing.T) {
	for name, c := range map[string]struct{ records, specs int }{
		"records": {records: state.MaxReleaseRecords - 1},
		"members": {records: 1, specs: state.MaxReleaseMembers},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReleaseRig(t)
			r.releaseWithPruning()
			open, _ := r.snap.ReleaseRecord(r.snap.LastReleaseVersion())
			r.rewrite(func(s *state.State) {
				for n := range c.records {
					rerun := *open
					rerun.Version += core.Timestamp(n + 1)
					for range c.specs {
						rerun.Specs = append(rerun.Specs, "/a")
					}
					s.PutReleaseRecord(&rerun)
				}
			})

			apps, deletion := []string{shopApp("web", "two", "")}, `,"delete":[{"job":"metronome/shop.report"}]`
			r.expectContains(r.must(409, "POST /v2/releases?canary=1&dryRun=true", releaseBody(apps, nil, deletion)), "limit")
			r.must(409, "POST /v2/releases?canary=1", releaseBody(apps, nil, deletion))
			r.must(200, "POST /v2/releases", releaseBody(nil, []string{shopJob("other", "", "")}, ""))

			r.must(200, "POST /v2/changes", rollBackShop)
		})
	}
}

func TestMembersReportTheirPostponedDeletion(t *testing.T) {
	r := newReleaseRig(t)
	r.release("", []string{shopApp("old", "one", `,"instances":0`)}, nil, "")
	r.release("?rollback=false", []string{shopApp("web", "two", "")}, nil, `,"delete":[{"id":"/shop/old"},{"job":"metronome/shop.report"}]`)

	const notice = " will be deleted when the release of /shop/web has succeeded."
	detail := r.must(200, "GET /v2/status/apps/shop/old", "")
	r.expectContains(detail.Get("notes"), "/shop/old"+notice)
	r.expectContains(detail.Get("facts"), "when the release of /shop/web")
	r.equal(strings.Count(r.send("GET /ui/apps/shop/old", "").Body.String(), "when the release of /shop/web"), 1)
	r.expectField("/v2/jobs/metronome/shop.report", "notice", "/shop/report"+notice)

	r.must(200, "POST /v2/releases", releaseBody(nil, []string{shopJob("report", "one", "")}, ""))
	r.expectField("/v2/jobs/metronome/shop.report", "notice", "")
}

func TestRollbackOfGroupUndoesHaltedRelease(t *testing.T) {
	r := newReleaseRig(t)
	r.stopRelease()
	r.release("", nil, []string{shopJob("report", "two", "")}, "")

	r.must(200, "POST /v2/changes", rollBackShop)
	r.expectField("/v2/apps/shop/web", "app.cmd", "one")
	r.expectJob("two")
}
