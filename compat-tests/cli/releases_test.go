package cli

import "testing"

// U-31: without --wait, deploy still watches new instances, both of a new app and of an update.
func TestDeployReportsOnlyWhatItChecked(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("bad.json", `{"id":"/web","cmd":"sleep 2; exit 1","cpus":0.01,"mem":16,"backoffSeconds":250}`)
	s.write("good.json", app("/web", ""))
	// On a slow machine the brief watch may end first. The command must then not claim success.
	const failsOrIsUnfinished = `stadion deploy bad.json 2>&1; echo "exit $?"`
	const noSuccess = `(?s)exited with code 1.*exit 1|Not finished after.*Follow it`
	s.run(failsOrIsUnfinished, 0, noSuccess, `!Done`)
	s.run("stadion deploy good.json --force", 0,
		`1 instance of /web running for 5 s \(no health check\)|Not finished after`)
	s.until("stadion list", `Running`)
	s.run(failsOrIsUnfinished, 0, noSuccess, `!Done`)
}

// --rollback undoes a failed release even if the app was scaled in the meantime, and keeps the new instance count.
func TestAutomaticRollbackKeepsLaterScaling(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", ""))
	s.run("stadion deploy web.json"+wait, 0)
	release := s.start(`stadion set /web cmd="until [ -e $PWD/crash ]; do sleep 0.1; done; exit 1" --rollback --steady 2m`).
		await("must stay up")
	s.run("stadion scale /web 2"+wait, 0)
	s.write("crash", "")
	release.expectExit(1, `The change was rolled back`)
	s.run("stadion deploy web.json --diff && stadion list", 0, ` of 2 +v3 `)
}
