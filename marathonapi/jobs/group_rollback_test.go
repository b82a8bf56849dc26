package jobs_test

import (
	"fmt"
	"testing"
	"time"
)

// siteApp returns an app that serves the host shop.example.
func siteApp(id string) string {
	return fmt.Sprintf(`{"id":%q,"cmd":"serve","cpus":0.1,"mem":16,"labels":{"HAPROXY_0_VHOST":"shop.example"},
		"networks":[{"mode":"container","name":"shop"}],"container":{"type":"MESOS","portMappings":[{"containerPort":80}]}}`, id)
}

// complete sends a change, lets its deployment finish and returns its version.
func (r *releaseRig) complete(request, body string) string {
	r.Helper()
	version := r.must(200, request, body).Get("version").Str
	for range 4 {
		r.startTasks()
		r.wait(11 * time.Second)
	}

	r.expectField("/v2/deployments", "#", "0")
	return version
}

func (r *releaseRig) deploySite(id string) (version string) {
	r.Helper()
	return r.complete("POST /v2/changes", `{"verb":"deploy","definitions":[`+siteApp(id)+`]}`)
}

// renaming returns the body of a request that deploys one site and deletes another.
func renaming(from, to string) string {
	return fmt.Sprintf(`{"verb":"deploy","separately":true,"definitions":[%s],"delete":[%q]}`, siteApp(to), from)
}

func TestDeployDeletesOnlyPermittedAppsAndDoesSoLast(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.deploySite("/shop/web")
	for _, id := range []string{"", "/shop", "/shop/front"} {
		r.must(422, "POST /v2/changes", renaming(id, "/shop/front"))
	}

	admin := r.actor
	r.actor = r.readRules("ci view,create,update /shop\n").ActorFor("ci")
	r.must(403, "POST /v2/changes", renaming("/shop/web", "/shop/front"))
	r.actor = admin

	r.must(200, "POST /v2/changes?rollback=false", renaming("/shop/web", "/shop/front"))
	r.expectField("/v2/apps", "apps.#", "2")
}

func TestGroupRollbackUndoesRename(t *testing.T) {
	file := `{"apps":[` + siteApp("front") + `],"groups":[]}`
	for name, rename := range map[string]func(*releaseRig){
		"plain":     func(r *releaseRig) { r.complete("PUT /v2/groups/shop", file) },
		"protected": func(r *releaseRig) { r.complete("PUT /v2/groups/shop?rollback=default", file) },
		"pruned":    func(r *releaseRig) { r.complete("POST /v2/changes", renaming("/shop/old/web", "/shop/front")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := &releaseRig{rig: newRig(t)}
			r.deploySite("/shop/old/web")
			r.complete("PUT /v2/groups/shop/old", `{"dependencies":["/db"]}`)
			rename(r)
			r.expectField("/v2/apps", "apps.#.id", `["/shop/front"]`)
			r.failOver(time.Second)
			r.sendStatus("RUNNING", r.running...)

			admin := r.actor
			r.actor = r.readRules("ci view,update,delete /shop\n").ActorFor("ci")
			r.must(403, "POST /v2/changes", rollBackShop)
			r.actor = admin

			for range 2 { // The new name serves until the old one is back, even if the request is repeated.
				r.must(200, "POST /v2/changes", rollBackShop)
				r.expectField("/v2/apps", "apps.#", "2")
			}
			for range 2 {
				r.complete("POST /v2/changes", rollBackShop)
				r.expectField("/v2/apps", "apps.#.id", `["/shop/old/web"]`)
			}
			r.expectField("/v2/groups/shop/old", "dependencies", `["/db"]`)
			r.expectField("/v2/status/history/shop", "events.0.text", "rolled back 2 apps in /shop")
		})
	}
}

func TestGroupRollbackKeepsTheLastAppOfRoute(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.deploySite("/shop/web")
	release := r.deploySite("/shop/front")
	r.complete("DELETE /v2/apps/shop/web", "")

	r.must(409, "POST /v2/changes", fmt.Sprintf(`{"verb":"rollback","ids":["/shop"],"value":%q}`, release))
}

func TestGroupRollbackIgnoresDeletedProject(t *testing.T) {
	r := &releaseRig{rig: newRig(t)}
	r.deploySite("/shop/front")
	release := r.complete("POST /v2/changes", renaming("/shop/front", "/shop/web"))
	r.complete("DELETE /v2/groups/shop", "")
	r.deployApp("new", "")
	r.startTasks()
	r.failOver(time.Second)

	r.must(404, "POST /v2/changes", rollBackShop)
	r.must(200, "POST /v2/changes", fmt.Sprintf(`{"verb":"rollback","ids":["/shop"],"value":%q}`, release))
	r.expectField("/v2/apps", "apps.#.cmd", `["new"]`)
}

func TestGroupRollbackAfterFailedRenameChangesNothing(t *testing.T) {
	r := newReleaseRig(t)
	r.deploySite("/shop/web")
	r.must(200, "PUT /v2/groups/shop?rollback=timeout=30s", `{"apps":[`+siteApp("front")+`]}`)
	r.wait(time.Minute)

	r.must(200, "POST /v2/changes", rollBackShop)
	r.expectField("/v2/apps", "apps.#.[id,cmd]", `[["/shop/web","serve"]]`)
}
