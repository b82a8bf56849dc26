package cli

import "testing"

const projectApp = `{"id":"/${var.stage}/web","cmd":"${var.cmd}","cpus":0.01,"mem":16,"env":{"A":"$${var.literal}"}}`

func TestVariablesAndPruning(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", projectApp)
	s.write("old.json", `{"id":"/shop/old","cmd":"sleep 999","instances":0} {"id":"/shopping/other","cmd":"sleep 999","instances":0}
		{"id":"/shop/db","role":"shop","cmd":"sleep 999","instances":0,
		 "container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}}
		{"id":"shop.a","run":{"cmd":"true","cpus":0.1,"mem":32}}
		{"id":"shop.b","dependencies":[{"id":"shop.a"}],"run":{"cmd":"true","cpus":0.1,"mem":32}}`)
	s.run("stadion deploy old.json", 0)
	s.run("stadion deploy web.json", 2, "cmd is not defined; the variable stage is not defined")
	s.run("stadion deploy web.json --var stage=$UNSET", 2, "NAME=VALUE")
	s.run(`echo '{"id":"a","cmd":"a","uris":["./a.conf"]}' | stadion validate - --strict`, 2, "relative path")

	const deploy = "stadion deploy web.json --steady 2s --var stage=shop --var 'cmd=sleep 999' --prune /shop"
	s.run("mkdir empty; stadion deploy empty --prune /shop --yes", 2, "no definition files")
	s.run(deploy+" --var stage=staging --yes", 2, "define nothing in /shop")
	s.run(deploy+" --dry-run", 0, "Deletes /shop/old")
	s.run(deploy, 2, "requires --yes", "--var 'cmd=sleep 999'")
	s.run(deploy+" --var cmd=false --yes", 1)
	s.run(deploy+" --diff", 1, "/shop/old is only in the cluster", "^/shop/a is only in the cluster")
	s.run(deploy+" --yes --force", 0, "/shop/db is not pruned")
	s.run("stadion list; stadion job list", 0, "/shop/web", "/shop/db", "/shopping/other", "!/shop/old", "No jobs")
	s.run("stadion show /shop/web --definition | stadion deploy - --diff", 0)

	s.run("stadion deploy old.json", 0)
	for range 2 { // The second run leaves the deletion to the waiting release.
		s.run(deploy+" --var 'cmd=sleep 998' --canary 1 --yes", 0, "/shop/b.* will be deleted when the release of /shop/web")
		s.run("stadion list", 0, "/shop/old")
	}
	s.run("stadion promote /shop/web --steady 0s", 0)
	s.run("stadion list; stadion job list", 0, "!/shop/old", "No jobs")
	s.run("stadion rollback /shop --steady 0s", 0)
	s.run("stadion list", 0, "/shop/old")
}

func TestPruningReplacesDeploymentsOfObsoleteApps(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id":"/shop/web","cmd":"sleep 999","instances":0}`)
	// These apps never become healthy. Marathon's API puts the apps of one request into one deployment.
	const starting = `"cmd":"sleep 999","cpus":0.01,"mem":16,"portDefinitions":[{"port":0}],
		"healthChecks":[{"protocol":"TCP","portIndex":0,"gracePeriodSeconds":900}]`
	s.write("alone.json", `[{"id":"/shop/alone",`+starting+`}]`)
	s.write("shared.json", `[{"id":"/shop/shared",`+starting+`},{"id":"/blog/web",`+starting+`}]`)
	s.run("stadion cluster api PUT /v2/apps alone.json; stadion cluster api PUT /v2/apps shared.json", 0)

	s.run("stadion deploy web.json --prune /shop --dry-run", 0, "Creates /shop/web.* then deletes .*/shop/alone")
	s.run("stadion deploy web.json --prune /shop --yes", 0, "/shop/shared is not pruned.* other apps")
	s.run("stadion list", 0, "/shop/web", "/shop/shared", "!/shop/alone")
	s.run("stadion cluster api /v2/deployments", 0, "/blog/web")

	s.run("stadion deploy web.json --prune /shop --yes --force", 0)
	s.run("stadion list", 0, "/blog/web", "!/shop/shared")
}

func TestOneOffCommand(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", projectApp)
	const file = "web.json --var stage=shop --var 'cmd=sleep 999'"
	s.run("stadion run --from "+file+" -- printenv A", 0, `^\$\{var.literal\}$`)
	s.run("stadion deploy --wait=false "+file, 0)
	s.run("stadion run --from /shop/web -- 'echo first; sleep 2; echo last; exit 7'", 1, "^first$", "^last$", "(code|status) 7")
	s.run("stadion run --from /shop/web --timeout 1s -- sleep 999", 1, "Timed out")
	s.terminal("exec stadion run --from /shop/web -- 'echo begun; sleep 999'").await("begun").press(ctrlC).expectExit(130)
	s.run("stadion run --from /shop -- true", 2, "not a single app")
	s.run("stadion job list", 0, "No jobs")
}

func TestStreamsAndFilesOfOneOffCommand(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id":"/shop/web","cmd":"sleep 999","mem":32,"cpus":0.1,"role":"shop",
		"container":{"type":"MESOS","volumes":[{"containerPath":"web.conf","content":"color = blue\n"}]}}`)
	const run = "stadion run --from web.json -- "

	s.run(run+"'echo notice >&2; cat web.conf; echo $MESOS_ALLOCATION_ROLE' >out 2>err", 0)
	s.run("cat out", 0, "^color = blue$", "^shop$", "!notice")
	s.run("cat err", 0, "^notice$", "!color")

	s.run("echo row | "+run+"echo started", 2, "stdin", "!^started$")
	s.run(run+"echo started <web.json", 2, "stdin", "!^started$")
	s.run("true | "+run+"echo started", 0, "^started$")
}

// A crashing version is available part of the time, which must not let the rerun of its build pass.
func TestRerunOfCrashingRelease(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("old.json", `{"id":"/shop/old","cmd":"sleep 999","instances":0}`)
	s.write("idle.json", `{"id":"/shop/idle","cmd":"sleep 999","instances":0}`)
	s.write("new.json", `{"id":"/shop/new","cmd":"sleep 6; exit 1","cpus":0.01,"mem":16,"backoffSeconds":0}`)
	s.run("stadion deploy old.json idle.json", 0)
	s.run("stadion deploy new.json", 1)
	s.until("stadion list /shop/new", "1 of 1")
	s.run("stadion deploy new.json idle.json", 1)
	s.run("stadion deploy new.json idle.json --prune /shop --yes", 1)
	s.run("stadion deploy new.json", 1)
	s.run("stadion list", 0, "/shop/old")
}
