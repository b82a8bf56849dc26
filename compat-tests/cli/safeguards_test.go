package cli

import (
	"strings"
	"testing"
)

// failingCheck is a health check that always fails and never kills the task. The grace period must be appended.
const failingCheck = `,"healthChecks":[{"protocol":"HTTP","intervalSeconds":2,` +
	`"timeoutSeconds":1,"delaySeconds":0,"maxConsecutiveFailures":0,"gracePeriodSeconds":`

func TestPromoteRequiresReadyCanaries(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("good.json", app("/shop/web", ""))
	s.write("bad.json", `{"id":"/shop/web","cmd":"sleep 1000","cpus":0.01,"mem":16`+failingCheck+`300}]}`)
	s.run("stadion deploy good.json"+wait+" && stadion deploy bad.json --canary 1"+noWait, 0)
	s.run("stadion promote web", 2, `Did you mean /shop/web\?`, `stadion promote /shop/web$`)
	s.run("stadion promote /shop/web", 1, `not ready`, `promote /shop/web --force$`, `!is promoted`)
	s.until("stadion logs /shop/web --stream stdout", `(?s)The stdout log of \w+ is empty.*stadion exec`)
	s.run("stadion promote /shop/web --force"+noWait, 0, `is promoted`)
}

// U-31: a command fails if more time will not help. An unfinished change is never a success.
func TestDefaultWaitFailsHopelessChanges(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("nowhere.json", app("/nowhere", nowhere))
	s.write("slow.json", app("/slow", failingCheck+`300}]`))
	s.write("sick.json", app("/sick", failingCheck+`0}]`))
	s.write("web.json", app("/web", ""))
	s.run("stadion deploy web.json"+wait+" && stadion deploy sick.json"+noWait, 0)
	s.until("stadion list /sick", `Unhealthy`)
	misfit, slow := s.start("stadion deploy nowhere.json"), s.start("stadion deploy slow.json --timeout 9s")
	sick, large := s.start("stadion deploy sick.json"), s.start("stadion set /web mem=99999999")
	misfit.expectExit(1, `^error: /nowhere: no agent can take 1 new instance`)
	slow.expectExit(3, `The operation continues`, `!Done`)
	sick.expectExit(1, `/sick: a new instance is unhealthy after its grace period`)
	large.expectExit(1, `/web fits no agent`, `failed: no agent can take 1 new instance`, `was rolled back`)
	s.run("stadion deploy web.json --diff", 0)

	// The verdict is the server's, so it does not depend on a waiting command.
	s.run("stadion set /web mem=99999998"+noWait, 0)
	s.until("stadion why /web", `rolled back a deployment .*: no agent can take 1 new instance`)
}

// U-31: the server retries on another agent, so the first deployment of an app succeeds.
func TestBrokenAgentDoesNotFailNewApp(t *testing.T) {
	s, _ := startServerAndShell(t, "--agents", "3")
	s.write("web.json", `{"id":"/web","instances":3,"cpus":0.01,"mem":16,"cmd":"[ $HOST = 127.0.0.1 ] && exit 1; exec sleep 1000"}`)
	s.run("stadion deploy web.json --steady 3s", 0, `exited with code 1`, `3 instances of /web running`)
	s.run(`stadion set /web cmd='exit 2' --rollback=false`, 1, `exited with code 2`)
}

func TestFailedAppIsRolledBackWhileOthersContinue(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", ""))
	s.write("nowhere.json", app("/web", nowhere))
	s.write("slow.json", app("/slow", failingCheck+`300}]`))
	s.run("stadion deploy web.json"+wait, 0)
	release := s.start("stadion deploy nowhere.json slow.json")
	s.until("stadion history /web", "rolled back")
	s.run("stadion deployment stop /slow --yes", 0)
	release.expectExit(1, `/web fits no agent`, `The change was rolled back`)
}

func TestWaitDoesNotJudgeLaterVersion(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id":"/web","cpus":0.01,"mem":16,"taskKillGracePeriodSeconds":250,
		"cmd":"trap '' TERM; echo up; until [ -e `+s.dir+`/stop ]; do sleep 0.1; done"}`)
	waitForFirst := "stadion deployment wait --steady 0s " + s.run("stadion deploy web.json -o name"+wait, 0)
	s.run("stadion scale /web 2"+wait+" && "+waitForFirst, 0)
	s.until("stadion logs /web", `up$`)
	deletion := s.start("stadion delete /web --yes --wait").await("/web: stopping")
	s.write("stop", "")
	deletion.expectExit(0, `!Waiting for old instances`)
	s.run(waitForFirst, 1, `/web has been changed since`)

	s.write("api.json", app("/api", ""))
	first := s.run("stadion deploy api.json -o name"+wait, 0)
	s.run("stadion set /api mem=17"+wait, 0)
	s.run("stadion deployment wait "+first, 1, `/api has been changed since`, `!Done`)
}

func TestErrorsNameTheRemedy(t *testing.T) {
	s, url := startServerAndShell(t, "--simulated")
	s.write("bad.json", `{"id": "nightly_report", "cmd": "date", "run": {"mem": 32}}`)
	s.run("stadion deploy bad.json", 2, `^error: bad.json: job nightly_report: `, `lowercase letters`,
		`^  .*the field "cpus" is required`, `unknown fields are not allowed: 'cmd'`, `!metronome/`, `!a-z`)
	s.run("stadion init --job report | stadion deploy - && stadion run report"+noWait, 0,
		`stadion show /report \w+ `)
	s.run("stadion job schedule report never", 2, `/docs/jobs#change-the-schedule$`)
	s.run("stadion backup b.tgz && head -c 100 b.tgz > cut.tgz && stadion restore cut.tgz --yes", 2, `/docs/backup$`)
	s.run("echo s3cret | stadion login -u ben "+url, 0)
	s.run("echo s3cret | stadion login -u ben "+strings.Replace(url, "127.0.0.1", "localhost", 1), 2,
		`Replace it: stadion login URL --context production`)
}

func TestFailedRestoreCanBeRolledBack(t *testing.T) {
	s, _ := startServerAndShell(t)
	dependency := t.TempDir() + "/dependency"
	s.write("old.json", `{"id":"/web","cmd":"test -e `+dependency+` && exec sleep 1000; sleep 3; exit 1","cpus":0.01,"mem":16}`)
	s.run("touch "+dependency+" && stadion deploy old.json"+wait+" && stadion backup b.tgz", 0)
	s.run("stadion set /web 'cmd=exec sleep 1001'"+wait+" && rm "+dependency, 0)
	s.run("stadion restore b.tgz --yes", 1, `stadion rollback /web v2`, `!Done`)
	s.run("stadion rollback /web"+wait, 0, `a copy of v2`)
}

func TestCanariesDoNotCompleteScaling(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", `,"healthChecks":[{"protocol":"COMMAND","command":{"value":"true"},"delaySeconds":2}]`))
	s.run("stadion deploy web.json"+wait+" && stadion set /web env.A=1 --canary 1"+wait, 0, `ready to promote`)
	s.run("stadion scale /web 2"+wait+" && stadion task list /web", 0, `(?s)Healthy +v1.*Healthy +v1`, `!Roll back`)
}
