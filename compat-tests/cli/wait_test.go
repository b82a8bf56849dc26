package cli

import (
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"stadion/compat-tests/harness"
)

const nowhere = `,"constraints":[["rack","IS","none"]]`

// U-31: a release that crashes within --steady or exceeds --timeout is rolled back by default.
func TestWaitSeesLateCrash(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", ""))
	s.run("stadion deploy web.json --wait --steady 1s", 0)
	s.run(`stadion set /web cmd='sleep 1; exit 9' --steady 1m`, 1, `exited with code 9`,
		`The change was rolled back`)
	s.run("stadion deploy web.json --diff && stadion cluster api /v2/deployments", 0, `^\[\]$`)
	s.run(`stadion set /web mem=9999999 --timeout 1s`, 1, `deadline has passed`,
		`The change was rolled back`)
	s.run("stadion deploy web.json --diff", 0)
}

// The cause of a failed release does not wait for the rollback, which here lasts until the test creates a file.
func TestCauseIsPrintedBeforeRollback(t *testing.T) {
	s, _ := startServerAndShell(t)
	gate := t.TempDir() + "/open"
	s.write("web.json", app("/web", `,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0},
		"healthChecks":[{"protocol":"COMMAND","command":{"value":"test -e `+gate+`"},"intervalSeconds":2,"timeoutSeconds":1}]`))
	s.run("touch "+gate+" && stadion deploy web.json"+wait, 0)

	release := s.start(`stadion set /web cmd='rm -f ` + gate + `; echo no config; exit 9' --rollback=failures=1`).await("| no config")
	s.run("touch "+gate, 0)
	release.expectExit(1, `failed: .*code 9`, `stadion logs \w{5}\.1 --tail all$`, `was rolled back`, `!(?is)roll\w+ back.*roll\w+ back`)
}

func TestDeployNamesSuspendedApps(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("db.json", app("/shop/db", ""))
	s.write("web.json", app("/shop/web", ""))
	s.run("stadion deploy ."+wait+" && stadion scale /shop 0"+wait, 0, `!is suspended`)
	s.run("stadion deploy db.json"+wait, 0, `/shop/db is suspended`)
	s.run("stadion deploy ."+wait, 0, `/shop/db, /shop/web are suspended`)
	s.run("stadion set /shop/db env.A=1"+wait, 0, `/shop/db is suspended`)
	s.run("stadion restart /shop/db"+wait, 0, `/shop/db is suspended.*scale /shop/db previous`)
	s.run("stadion why /shop/db", 0, `scale /shop/db previous`)

	s.write("web.json", app("/shop/web", `,"instances":1`))
	s.run("stadion deploy ."+wait, 0, `/shop/db is suspended`)

	s.write("shop.json", `{"id":"/shop","apps":[`+app("db", "")+","+app("web", "")+`]}`)
	s.run("stadion deploy shop.json"+wait, 0, `/shop/db is suspended`)
}

// Every command explains a rollback without a crash, even if an earlier release has crashed.
func TestCommandsShowWhyReleaseFailed(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", `,"healthChecks":[{"protocol":"COMMAND","command":{"value":"test -z $BROKEN"},
		"intervalSeconds":2,"timeoutSeconds":1}]`))
	s.run("stadion deploy web.json"+wait, 0)
	s.run(`stadion set /web env.BROKEN=1 cmd='echo earlier crash; exit 9'`, 1, `\| earlier crash`)

	const check = `the health check \(the command test -z`
	s.run(`stadion set /web env.BROKEN=1 cmd='echo no database; sleep 99' --rollback=timeout=5s`, 1,
		`rolled back by its deadline in \d+\W+s`, check, `\| no database`)
	s.run("stadion why /web", 0, check, `\| no database`)
	s.run("stadion history /web", 0, check)
	s.run("stadion history /", 0, check)
	s.run("stadion logs /web --ended", 0, `no database`, `!earlier crash`)
	s.run("stadion deployment wait /web --steady 0s", 1, check, `\| no database`)
	s.run("stadion rollback /web v1 --dry-run", 0, `!rolled back before`)
	s.run("stadion rollback /web v4 --dry-run", 0, `warning: .*rolled back before`, check)
}

// The flags --rollback and --canary mean the same as their labels.
func TestFlagsMeanTheSameAsLabels(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", `,"healthChecks":[{"protocol":"COMMAND","command":{"value":"test -z $BROKEN"},"intervalSeconds":2,"timeoutSeconds":1}]`))
	s.run("stadion deploy web.json"+wait, 0)
	const broken = `stadion set /web env.BROKEN=1 cmd='echo no config; exit 9' `
	s.run(broken+"--rollback=failures=1", 1, `exited with code 9`, `\| no config`, `The change was rolled back`)
	s.run(broken+"labels.STADION_ROLLBACK=failures=1 --wait", 1, `exited with code 9`, `\| no config`, `rolled back`)
	s.run("stadion deployment wait /web --steady 0s", 1, `rolled`)
	s.run(broken+"labels.STADION_ROLLBACK=true --rollback=false", 1, `The server keeps retrying`, `!rolled back`)
	s.run("stadion deploy web.json --force"+wait, 0)
	s.run("stadion deploy web.json --diff", 0)
	s.run("stadion set /web mem=9999999 --rollback=timeout=1s", 1, `deadline has passed`, `The change was rolled back`)

	for _, request := range []string{"env.A=1 --canary 1", "labels.STADION_CANARY=1"} {
		s.run("stadion set /web "+request+wait+" && stadion rollback /web"+wait, 0, `ready to promote`)
	}
}

// Canceling the deployment of a first release would remove the app, so --rollback leaves it running.
func TestRollbackKeepsFirstRelease(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("web.json", app("/web", nowhere))
	s.run("stadion deploy web.json --rollback --timeout 1s", 3, `!rolled back`)
	s.run("stadion deploy web.json --diff", 0)

	// The same applies to several new apps, and to a command that also names an unchanged app.
	s.write("db.json", app("/db", nowhere))
	s.write("cache.json", app("/cache", nowhere))
	s.run("stadion deploy web.json db.json cache.json --rollback --timeout 1s", 3, `!rolled back`)
	s.run("stadion deploy web.json db.json cache.json --diff", 0)
}

// An app that cannot start neither locks nor rolls back the other apps of its directory.
func TestIndependentAppsAreDeployedSeparately(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("a.json", app("/a", ""))
	s.write("b.json", app("/b", ""))
	s.write("c.json", app("/c", ""))
	s.run("stadion deploy ."+wait, 0, `3 separate deployments`, `3 instances of /a, /b, /c running`)

	s.write("a.json", app("/a", `,"env":{"V":"2"}`))
	s.write("b.json", app("/b", nowhere))
	s.write("c.json", app("/c", `,"instances":-1`))
	s.run("stadion deploy .", 2, `Nothing was changed`)
	s.run("stadion deploy a.json --diff", 1)

	s.write("c.json", app("/c", ""))
	s.run("stadion deploy . --steady 0s --timeout 5s", 1, `Deployed /a\.`, `of /b failed: .*deadline`, `was rolled back`)
	s.run("stadion deploy a.json c.json --diff && ! stadion deploy b.json --diff", 0)

	s.write("a.json", app("/a", `,"env":{"V":"3"}`))
	s.run("stadion deploy . --rollback=false --steady 0s --timeout 5s", 3, `Deployed /a\.`, `Follow it: stadion deployment wait \w{8}$`)
	s.run("stadion scale /a 2"+wait, 0)
}

// I6: --rollback never destroys the volumes of a new database.
func TestRollbackKeepsData(t *testing.T) {
	t.Parallel()
	server := harness.Dev(t).URL
	s := newShell(t, server)
	const resident = `,"role":"stateful",` +
		`"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}`
	s.write("web.json", app("/web", ""))
	s.run("stadion deploy web.json --wait --steady 0s", 0)
	s.write("web.json", `{"id":"/web","cmd":"exit 1","cpus":0.01,"mem":16,"backoffSeconds":0,"dependencies":["/stateful/db"],`+
		`"healthChecks":[{"protocol":"COMMAND","command":{"value":"false"}}]}`)
	s.write("db.json", app("/stateful/db", resident))
	s.run("stadion deploy web.json db.json --rollback", 1, `The change was rolled back`)
	s.run("stadion volume list", 0, `/db .* used`)
}

// A command says so if an app uses other volumes afterwards.
func TestVolumeChangesAreReported(t *testing.T) {
	t.Parallel()
	s := newShell(t, harness.Dev(t).URL)
	s.write("db.json", app("/stateful/db", `,"role":"stateful",`+
		`"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}`))
	const flags = " --wait --steady 0s --yes"
	s.run("stadion deploy db.json"+flags, 0)
	s.run("stadion scale /stateful/db 2"+flags, 0)

	s.run("stadion scale /stateful/db 1"+flags, 0, `continues with the volume "data" on .* no longer uses the volume "data" on `)
	s.run("stadion volume list", 0, `/db .* used`, `/db .* spare`)
	s.run("stadion scale /stateful/db 2"+flags, 0, `now uses older data from a spare`)

	s.run("stadion scale /stateful/db 1"+flags, 0)
	s.run("stadion deployment wait --steady 0s $(stadion deployment list --ended --limit 1 -o name)", 0, `no longer uses the volume`)
}

// U-31, U-34, U-35: every exit code, including when other users interfere with a deployment that a command is waiting
// for.
func TestExitCodes(t *testing.T) {
	s, url := startServerAndShell(t, "--simulated")
	s.write("a.json", app("/shop/a", nowhere))
	s.write("b.json", app("/shop/b", nowhere+`,"dependencies":["/shop/a"]`))
	s.run("stadion deploy . --wait --timeout 1s", 3,
		`The operation continues. Follow it: stadion deployment wait \w{8}$`)
	s.run("stadion scale /shop/a 3x", 5, `ben is deploying /shop \(0 of 2 ready\). Nothing was changed.`,
		`Override it: stadion scale /shop/a 3x --force$`)
	s.run("stadion deployment list a", 0, `/shop `)
	for _, end := range [][2]string{{"scale /shop/a 3x --force" + noWait, "replaced"},
		{"rollback $(stadion deployment list -o name)" + noWait, "rolled back"}, {"deployment stop /shop/a", "stopped"}} {
		waiting := s.start("stadion deployment wait /shop/a").await(" 0 of ")
		s.run("stadion "+end[0], 0)
		waiting.expectExit(1, "did not complete: ben "+end[1])
		s.run("stadion scale /shop/a +1 --force"+noWait, 0)
	}
	s.terminal("exec stadion deployment wait /shop/a").await("Ctrl-C to stop").press(ctrlC).expectExit(130, `Follow it`)
	s.run("stadion deployment list -o json", 0, `"running": 1`)
	s.run("stadion scale a 1", 2, `Did you mean /shop/a\?`)
	s.run(`echo '{"id":"x","cmd":"x","mem":-1}' | stadion deploy -`, 2, `/mem: is too small`)
	s.run("stadion list --server "+url, 4, `login`)
	s.run("stadion list --server http://ben:s3cret@127.0.0.1:1", 6, `stadion dev`)

	s.write("c.json", app("/c", `,"instances":3,"labels":{"STADION_CANARY":"1"}`))
	s.run("stadion deploy c.json"+wait+" && stadion restart /c"+noWait, 0)
	s.until("stadion why c", `stadion promote`)
	s.run("stadion promote /c"+wait, 0, `3 instances of /c running`)
}

// U-32, U-36: on a terminal, the output has colors, tables fit the width, and commands prompt for confirmation.
func TestTerminal(t *testing.T) {
	s, url := startServerAndShell(t, "--simulated")
	long := "/" + strings.Repeat("long", 6)
	s.write("long.json", app(long, nowhere))
	s.write("web.json", app("/web", ""))
	s.terminal("stadion deploy long.json --wait=false; stadion deploy web.json"+wait).expectExit(0, `!y/N`)
	s.until("stadion list is:waiting", `rack`)
	list := s.terminal("stadion list").expectExit(0, "\x1b\\[33mWaiting", long, `!…`, `^  .*rack`)
	for line := range strings.Lines(list.screen()) {
		if utf8.RuneCountInString(line) > columns+1 {
			t.Errorf("too wide: %s", line)
		}
	}
	s.terminal("NO_COLOR=1 stadion list; TERM=dumb stadion list --watch").expectExit(0, "!\x1b")
	s.terminal("exec stadion list --watch").await("\x1b[J").press(ctrlC).expectExit(130, `1 Waiting`)

	s.terminal("stadion scale /web 0").await("Suspend in production? [y/N]").press("\n").expectExit(1, `Stops 1 instance`)
	s.terminal("exec stadion restart /web").await("[y/N]").press(ctrlC).expectExit(130)
	s.terminal("stadion delete /web").await("Type /web:").press("y\n").expectExit(1, `Nothing was changed`)
	s.run("stadion history web -o name | wc -l", 0, `^ *1$`)
	s.terminal("sed s/16/17/ web.json | stadion deploy -"+wait).await("[y/N]").press("y\n").expectExit(0, `16 MiB → 17 MiB`)
	s.terminal(`EDITOR='sed -i /mem/s/17/18/' stadion set /web --edit -y`+wait).expectExit(0, `Changes mem`)
	s.terminal(`EDITOR='sed -i /mem/s/18/-1/' stadion set /web --edit`).expectExit(2, `Your edits were saved`)
	s.terminal("stadion delete /web --wait").await("Type /web:").press("/web\n").expectExit(0)

	s.env = append(s.env, "STADION_URL=")
	s.terminal("stadion login " + url).await("User:").press("ben\n").await("Password:").press("wrong\n").expectExit(4)
	s.run("stadion context list", 0, `no contexts yet`)
}

// U-24, U-31: a wait through a standby survives the loss of the leader. Both the next leader and a backup retain the
// author of each change.
func TestLeaderDies(t *testing.T) {
	t.Parallel()
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	server := func(etcd *harness.Etcd) (*harness.Process, string) {
		port := strconv.Itoa(ports.Next(t))
		return harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname", "127.0.0.1",
			"--http_address", "127.0.0.1", "--http_port", port, "--etcd_lease_ttl", "5s"), "http://127.0.0.1:" + port
	}
	leader, url := server(etcd)
	newShell(t, url).until("stadion list", `no apps yet`)
	standby, url := server(etcd)
	s := newShell(t, url)
	s.until("stadion list", `no apps yet`)
	s.write("old.json", app("/old", ""))
	s.write("web.json", app("/web", `,"instances":2,"labels":{"STADION_CANARY":"1"}`))
	s.run("stadion deploy ."+wait+" && stadion delete /old -y --wait", 0)
	waiting := s.start("stadion restart /web --wait=false && stadion deployment wait /web --steady 0s").await("1 of 2 new instances ready")
	leader.Kill()
	s.until("stadion promote /web"+noWait, `is promoted`)
	waiting.expectExit(0, `2 instances of /web running`)
	s.until("stadion task list web --ended", `Ended`)

	standby.Stop()
	other := harness.StartEtcd(t, ports)
	s.run("stadion backup --etcd_endpoints "+etcd.Endpoint+" b.tgz && stadion recover --etcd_endpoints "+other.Endpoint+" b.tgz", 0)
	_, url = server(other)
	s = newShell(t, url)
	s.until("stadion history web", `127.0.0.1 via the CLI .*restarted it`)
	s.run("stadion task list web --ended && stadion show old", 2, `Ended`, `deleted .* by 127.0.0.1`)
}
