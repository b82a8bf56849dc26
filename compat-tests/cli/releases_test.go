package cli

import "testing"

// U-31: without --wait, deploy still watches new instances, both of a new app and of an update.
func TestDeployReportsOnlyWhatItChecked(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("bad.json", `{"id":"/web","cmd":"sleep 2; exit 1","cpus":0.01,"mem":16,"backoffSeconds":250}`)
	s.write("good.json", app("/web", ""))
	s.run("stadion deploy bad.json --steady 1m", 1, `exited with code 1`, `!Done`)
	s.run("stadion deploy good.json --force --steady 1s", 0, `1 instance of /web running for 1 s \(no health check\)`)
	s.run("stadion deploy bad.json --steady 1m", 1, `exited with code 1`, `!Done`)
}

// The server undoes a release that crashes after its start, even if the command that requested the rollback has exited.
func TestAutomaticRollbackNeedsNoClient(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", app("/web", ""))
	s.run("stadion deploy web.json"+wait, 0)
	s.terminal(`exec stadion set /web cmd="until [ -e $PWD/crash ]; do sleep 0.1; done; exit 1" -y --rollback=failures=1 --steady 2m`).
		await("1 of 1").press(ctrlC).expectExit(130)
	s.until("stadion why /web", `must stay healthy for 2 min`)
	s.write("crash", "")
	s.until("stadion list", `Running +1 of 1 +v3 `)
	s.run("stadion deploy web.json --diff", 0)
}

// A weight or a promotion that names an app leaves the other canaries of its deployment waiting.
func TestPromotionOfOneApp(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("web.json", app("/shop/web", ""))
	s.write("pay.json", app("/shop/pay", ""))
	s.run("stadion deploy ."+wait, 0)
	s.run("stadion restart /shop --canary 1"+wait, 0, `Promote all of /shop/pay, /shop/web`)
	s.until("stadion why /shop/web", `stadion promote /shop/web`)
	s.run("stadion deployment weight /shop/web 100", 0, `weight of /shop/web is 100%`)
	s.run("stadion promote /shop/web"+wait, 0, `The canaries of /shop/pay keep waiting`, `1 instance of /shop/web running`)
	s.run("stadion deployment show /shop/pay", 0, `1 canary instance, no weight`)
}
