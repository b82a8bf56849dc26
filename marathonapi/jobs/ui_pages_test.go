package jobs_test

import (
	"html"
	"strings"
	"testing"
)

func (r *rig) page(path string) string {
	return html.UnescapeString(r.send("GET /ui/"+path, "").Body.String())
}

func TestDeletionOfSeveralAppsCanBeRolledBack(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	for _, id := range []string{"/shop/a", "/shop/b", "/shop/c"} {
		r.deploySite(id)
	}
	r.complete("POST /v2/changes", `{"verb":"delete","ids":["/shop/a","/shop/b"]}`)
	r.expectContains(r.page("deployments"), "delete 2 apps")
	r.expectContains(r.page("history"), `"?ask=restore&id=/shop/a&id=/shop/b"`)
	r.must(200, "POST /v2/changes?dryRun=true", `{"verb":"rollback","ids":["/shop/a","/shop/b"]}`)

	r.complete("POST /v2/changes", change("rollback", "/shop/a"))
	r.expectContains(r.page("history"), `"?ask=restore&id=/shop/b"`)
	r.expectContains(r.page("apps/shop?q=b"), "/shop/b was deleted.</h2>")
}

func TestStoppedReleaseLeadsToTheLiveVersion(t *testing.T) {
	r := newReleaseRig(t)
	r.stopRelease()

	page := r.page("apps/shop/web")
	for _, text := range []string{"<span>Stopped</span>", "was stopped by", ">Roll back to v1…<"} {
		r.expectContains(page, text)
	}
	r.equal(strings.Count(page, "was stopped by"), 1)

	r.actor = r.readRules("viewer view /\n").ActorFor("viewer")
	r.equal(strings.Contains(r.page("apps/shop/web")+r.page("apps"), "ask="), false)
}

func TestPermissionOnJobsOffersNoApp(t *testing.T) {
	r := newRig(t)
	rules := r.readRules("cron * /jobs/team\nshop * /shop\n")
	for user, want := range map[string]bool{"cron": false, "shop": true} {
		r.actor = rules.ActorFor(user)
		r.equal(strings.Contains(r.page("apps"), "Create app"), want)
	}
}
