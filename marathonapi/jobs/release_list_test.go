package jobs_test

import (
	"net/url"
	"testing"
)

// changeAs changes the variables of /shop/web through Marathon's API, and waits for the deployment.
func (r *releaseRig) changeAs(user, env string) {
	r.Helper()
	r.actor = r.readRules(user + " view,update /shop\n").ActorFor(user)
	r.complete("PUT /v2/apps/shop/web", `{"env":`+env+`}`)
}

func TestRollbackNamesTheChangesThatItUndoes(t *testing.T) {
	const list = "/v2/status/releases/shop/web"
	const rollBack = `{"verb":"rollback","ids":["/shop/web"],"value":"v1"}`
	r := &releaseRig{rig: newRig(t)}
	r.deploySite("/shop/web")
	r.changeAs("ana", `{"GOOD":"1"}`)
	r.complete("PUT /v2/apps/shop/web", `{"instances":2}`)
	r.changeAs("ben", `{"GOOD":"1","BAD":"1"}`)

	const undone = "v2 by ana (env.GOOD) and v3 by ben (env.BAD)"
	r.expectContains(r.must(200, "POST /v2/changes?dryRun=true&embed=plan", rollBack).Get("plan.summary"), "Undoes "+undone+".")
	r.complete("POST /v2/changes", rollBack)
	r.expectField(list, "rows.#.[version,outcome]", `[["v4","Live"],["v3","Rolled back"],["v2","Replaced"],["v1","Replaced"]]`)
	r.expectField(list, "rows.0.[restores,undoes.changes.#.by]", `["v1",["ana","ben"]]`)
	r.expectField(list+"?offset=2&limit=1", "[total,rows.#.by,rows.0.fields.#.name]", `[4,["ana"],["env.GOOD"]]`)
	for _, page := range []string{"history", "releases"} {
		r.expectContains(r.send("GET /ui/apps/shop/web?tab="+page, "").Body, "v2 by ana")
	}

	// The changes that are already undone are not named again.
	r.changeAs("eva", `{"BAD":"2"}`)
	r.complete("POST /v2/changes", rollBack)
	r.expectField(list, "rows.0.undoes.changes.#.[version,by]", `[["v5","eva"]]`)

	r.actor = r.readRules("bob view /blog\n").ActorFor("bob")
	r.must(404, "GET "+list, "")
}

func TestRunningReleaseCountsItsSteps(t *testing.T) {
	const list = "/v2/status/releases/shop/web"
	r := &releaseRig{rig: newRig(t)}
	r.deploySite("/shop/web")
	r.must(200, "PUT /v2/apps/shop/web?rollback=default", `{"env":{"A":"1"}}`)
	r.expectField(list, "rows.#.outcome", `["Deploying","Live"]`)
	r.expectField(list, "rows.0.steps.#.[name,done,total]", `[["start",0,1],["pass checks",0,1],["stay healthy",0,1],["stop old",0,1]]`)

	r.startTasks()
	r.expectField(list, "rows.0.steps.#.done", "[1,1,0,0]")
}

func TestVersionOfGroupMustBeStored(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	beforeCreation := r.deploySite("/blog/web")
	first := r.deploySite("/shop/web")
	r.changeAs("ana", `{"A":"1"}`)

	r.expectField("/v2/status/apps/shop?version="+first, "timestamp", first)
	r.expectField("/v2/status/diff?b=/shop&a="+url.QueryEscape("/shop@"+first), "rows.0.fields.#.name", `["env.A"]`)
	for _, version := range []string{"nonsense", "v1", "2001-01-01T00:00:00.000Z", beforeCreation} {
		r.must(404, "GET /v2/status/apps/shop?version="+version, "")
	}
}

func TestDeletedAppKeepsItsLastRelease(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.deploySite("/shop/web")
	r.complete("DELETE /v2/apps/shop/web", "")

	r.expectField("/v2/status/releases/shop/web", "rows.#.outcome", `["Deleted"]`)
	r.must(200, "GET /v2/status/apps/shop/web?version=v1", "")
	r.must(404, "GET /v2/status/apps/shop/web?version=v9", "")
}
