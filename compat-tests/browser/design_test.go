package browser

import (
	_ "embed" // of the script that counts words
	"fmt"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

//go:embed words.js
var countWords string

// expectWords checks the budget of the first screen at 1,280 × 800 pixels: all of its words, and those in sentences (U-66).
func (p *page) expectWords(name string, maxAll, maxInSentences int) {
	p.t.Helper()
	p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 1280, "height": 800, "deviceScaleFactor": 1, "mobile": false},
		&struct{}{})
	defer p.setViewport(1280, "light")

	var all, inSentences int
	if _, err := fmt.Sscan(p.evaluate(countWords), &all, &inSentences); err != nil {
		p.t.Fatal(err)
	}

	p.t.Logf("%s has %d words, and %d in sentences", name, all, inSentences)
	if all == 0 || all > maxAll || inSentences > maxInSentences {
		p.t.Errorf("%s has %d words, and %d in sentences, want at most %d and %d: %s", name, all, inSentences, maxAll, maxInSentences,
			p.evaluate(shownText))
	}
}

// release deploys an app as the command line does, so that a failure rolls it back or halts it.
func (v *visitor) release(id, query, fields string) {
	v.t.Helper()
	v.api.Must("POST", "/v2/changes"+query, fmt.Sprintf(`{"verb":"deploy","definitions":[{"id":%q,"cpus":0.01,"mem":16,%s}]}`, id, fields))
}

// TestReleasesKeepTheirBudgets follows a release that runs, one that fails, and one that halts on a database (U-67).
func TestReleasesKeepTheirBudgets(t *testing.T) {
	const database = `"role":"billing","instances":2,"backoffSeconds":600,"maxLaunchDelaySeconds":600,
		"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}`
	const web = `"instances":2,"cmd":"[ $PRICE = free ] && echo fatal: no price >&2 && exit 1; echo listening; sleep 1000",`
	const slowly = "?rollback=failures=1+healthy=10m"

	v := visitDev(t)
	v.put("/billing/ledger", sleeps+","+database)
	v.put("/shop/web", web+`"mem":16,"env":{"PRICE":"12"}`)
	v.put("/search/indexer", `"cmd":"sleep 1000","mem":10000000`)
	v.put("/shop/checkout", sleeps+`,"instances":2`)
	v.awaitRunning("/shop/checkout", 2)
	v.awaitRunning("/billing/ledger", 2)
	v.awaitRunning("/shop/web", 2)
	v.release("/billing/ledger", "", `"cmd":"echo fatal: unknown format >&2; exit 9",`+database)

	v.put("/shop/checkout", `"labels":{"STADION_CANARY":"1"},"mem":32`)
	v.visitPath("apps")
	v.expectText("3 apps need attention", "was halted", "Roll back to v1…", "Promote…")
	v.expectWords("the list", 130, 30)

	v.release("/shop/web", slowly, web+`"env":{"PRICE":"free"}`)
	v.visitPath("apps/shop/web")
	v.expectText("v3 Live Restores v1", "v2 Failed env.PRICE 12 → free", "Stadion rolled back to v1.")
	v.expectText("fatal: no price", "Edit and retry")
	v.expectNoText("rolled back a deployment")
	v.expectWords("a failed release", 100, 20)
	v.auditAccessibility("app-failed")

	v.release("/shop/web", slowly, web+`"env":{"PRICE":"9"}`)
	v.visitPath("apps/shop/web")
	v.expectText("v4 Deploying", "Pass checks 2 of 2", "Stay healthy 10 min 0 of 2", "listening", "If it fails Rolls back to v3")
	v.expectWords("a running release", 110, 10)
	v.auditAccessibility("app-deploying")
	v.click("v4", "Deployment")
	v.expectText("New and ready 2 of 2")
	v.expectWords("a deployment", 80, 15)

	v.api.Must("POST", "/v1/jobs", `{"id":"dump","run":{"cmd":"echo disk full; exit 3","cpus":0.01,"mem":32,"disk":0}}`)
	v.api.Must("POST", "/v1/jobs/dump/runs", nil)
	v.visitPath("jobs/metronome/dump")
	v.expectText("disk full", "Retry…")
	v.expectWords("a job", 60, 10)

	// The way out of the halt needs only the keyboard.
	v.visitPath("apps/billing/ledger")
	v.expectText("v2 Halted", "exited with code 9", "fatal: unknown format", "Stop v1 1 of 2", "v1 Live")
	v.until(`document.querySelector(".emblem svg").ariaLabel === "Database" && !document.querySelector(".answer, .notes")`)
	v.auditAccessibility("app-halted")
	v.tabTo("Roll back to v1…")
	v.expectText("Data is not rolled back.")
	v.tabTo("Roll back in production")
	v.awaitRunning("/billing/ledger", 2)
	v.expectText("v3 Live Restores v1", "2 of 2")
}

func TestCorrectedSearchFilters(t *testing.T) {
	v := visitDev(t, "--simulated")
	v.put("/web", sleeps)
	v.put("/worker", sleeps)
	v.visitPath("apps?go=&q=imgae:x")
	v.expectText("The search is invalid.")

	v.press("/")
	v.write("worker")
	v.until(`location.search === "?q=worker" && document.querySelector("#apps") && document.querySelectorAll("tbody tr").length === 1`)
}

// A plain deployment has no halt, so the page must find the way back by itself.
func TestStopDoesNotLeadIntoTheBrokenVersion(t *testing.T) {
	v := visitDev(t)
	v.put("/web", sleeps)
	v.awaitRunning("/web", 1)
	v.put("/web", `"cmd":"echo no $((6*7)); exit 1","backoffSeconds":250`)
	v.visitPath("apps/web")
	v.expectText("no 42")
	v.click("Stop here…", "Stop in production")
	v.expectText("v2 Stopped", "no deployment is in progress", "no 42")
	v.until(`document.querySelector(".release .main").innerText === "Roll back to v1…"`)
}

// TestRiskyConfirmationsKeepTheirBudgets checks the dialogs that have the most to warn of. None of their warnings may be folded (U-08).
func TestRiskyConfirmationsKeepTheirBudgets(t *testing.T) {
	const volume = `"role":"store","container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}`

	p := open(t)
	server := harness.Dev(t, "--cluster_name", "production", "--agents", "2", "--http_credentials", "ana:secret")
	url := strings.Replace(server.URL, "//", "//ana:secret@", 1)
	v := &visitor{page: p, api: harness.NewAPI(t, url), ui: url + "/ui/"}
	for _, mem := range []string{"16", "32"} {
		app := `"cmd":"sleep 1000","cpus":0.01,"mem":` + mem
		v.api.Must("PUT", "/v2/groups/store", `{"apps":[{"id":"web",`+app+`,"instances":2},{"id":"mailer",`+app+`},
			{"id":"db",`+app+`,`+volume+`}]}`)
		v.awaitResponse("/v2/deployments", "[]")
		v.awaitRunning("/store", 4)
	}

	v.visitPath("apps/store?ask=rollback&id=/store")
	v.expectText("db stops before its replacement starts.", "Undoes ana's change.", "Data is not rolled back.")
	v.expectWords("a rollback with a database", 40, 15)

	v.visitPath("apps/store/db?ask=delete&id=/store/db")
	v.expectText("Permanently destroys 1 persistent volume, including all data.")
	v.expectWords("the deletion of a database", 30, 15)

	// One release crashes, and the other one is protected and fails its health check.
	v.put("/store/web", `"cmd":"echo no $((6*7)); exit 1","backoffSeconds":250`)
	v.release("/store/mailer", "", `"cmd":"sleep 1000","portDefinitions":[{}],
		"healthChecks":[{"protocol":"TCP","intervalSeconds":2,"timeoutSeconds":1,"delaySeconds":0}]`)
	for id, state := range map[string]string{"/store/web": "exited with code 1", "/store/mailer": "Start 1 of 1 Pass checks 0 of 1"} {
		v.visitPath("apps" + id)
		v.expectText(state)
		v.click("Stop here…")
		v.expectText("Stop deploying "+id+"?", "unavailable instance", "Keeps an older version")
		v.expectWords("a stop of "+id, 30, 15)
	}
}
