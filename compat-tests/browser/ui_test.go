package browser

import (
	"fmt"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// visitor is a user who accesses a cluster with a browser.
type visitor struct {
	*page
	api *harness.API
	ui  string
}

func visitDev(t *testing.T, flags ...string) *visitor {
	t.Helper()
	p := open(t)
	dev := harness.Dev(t, append(flags, "--cluster_name", "production", "--agents", "2")...)
	return &visitor{p, dev.API, dev.URL + "/ui/"}
}

func (v *visitor) visitPath(path string) {
	v.t.Helper()
	v.goTo(v.ui + path)
}

func (v *visitor) put(id, fields string) {
	v.t.Helper()
	v.api.Must("PUT", "/v2/apps"+id+"?force=true", `{"cpus":0.01,`+fields+`}`)
}

// awaitResponse waits until the API's response for path contains all the given strings.
func (v *visitor) awaitResponse(path string, texts ...string) {
	v.t.Helper()
	harness.Await(v.t, limit, fmt.Sprint(path, " says ", texts), func() (bool, string) {
		res, err := v.api.Try("GET", path, nil)
		body := fmt.Sprint(string(res.Body), " ", err)
		for _, text := range texts {
			if !strings.Contains(body, text) {
				return false, body
			}
		}
		return true, ""
	})
}

func (v *visitor) awaitRunning(id string, instances int) {
	v.t.Helper()
	v.awaitResponse("/v2/status/apps"+id, `"status":"Running"`, fmt.Sprintf(`"desired":%d,`, instances))
}

const sleeps = `"cmd":"sleep 1000","mem":16`

// TestAnAppThatDoesNotStart_Slow performs the single-app tasks of U-40 within the allowed number of clicks, and then with
// only the keyboard.
func TestAnAppThatDoesNotStart_Slow(t *testing.T) {
	v := visitDev(t)
	v.visitPath("")
	v.expectText("No apps yet.", "stadion init | stadion deploy -") // U-18
	v.auditAccessibility("empty")
	v.put("/shop/checkout", sleeps+`,"labels":{"STADION_VERSION":"2.7.4"}`)
	v.awaitRunning("/shop/checkout", 1)
	release := func() {
		v.put("/shop/checkout", `"cmd":"echo no $((6*7)) >&2; exit 1","backoffSeconds":250,"labels":{"STADION_VERSION":"2.8.0"}`)
		v.visitPath("")
		v.expectText("1 app needs attention", "The task exited with code 1", "127.0.0.1, ") // U-50
	}
	release()
	v.auditAccessibility("apps")
	v.until(`document.querySelector(".attention.wait") && !document.querySelector(".status.bad")`) // U-60
	v.click("/shop/checkout")
	v.expectText("Failing 1 of 1", "The task exited with code 1", "no 42", "2.7.4 → 2.8.0", "v1 Live")                 // U-09, U-51
	v.awaitResponse("/v2/apps/shop/checkout/explain", `"status":"Failing"`, `"sentence":"The task exited with code 1`) // U-10
	v.auditAccessibility("app")
	v.click("Retry now")
	v.expectText("2 times in")
	v.click("Roll back to v")
	v.until(`document.activeElement.innerText === "Cancel"`)
	v.click("Details", "Command")
	v.expectText("Roll back /shop/checkout to v1?", "Leaves 1 instance untouched.", " rollback /shop/checkout")
	v.auditAccessibility("question")
	v.press("Escape")
	v.until(`document.activeElement.innerText.startsWith("Roll back to v")`) // U-08
	v.click("More actions", "Suspend…", "Cancel")
	v.until(`document.activeElement.ariaLabel === "More actions"`)
	v.click("Roll back to v", "Roll back in production")
	v.awaitRunning("/shop/checkout", 1)
	v.expectNoText("The task exited")
	v.click("Scale…")
	v.fill("Instances", "3x")
	v.expectText("At least 1", "Starts 2 instances.")
	v.click("Scale in production")
	v.expectText("3 of 3")
	v.until(`document.activeElement.innerText === "Scale…"`)
	v.click("History")
	v.expectText("127.0.0.1 scaled from 1 to 3 via the web UI", "2 failures in") // U-24
	v.auditAccessibility("history")
	v.until(`(e => e && (e.click(), true))(document.querySelector(".events a[href$='/log']"))`)
	v.expectText("Ended", "no 42")

	v.awaitRunning("/shop/checkout", 3)
	release()
	v.press("j", "Enter") // U-64
	v.expectText("no 42")
	v.tabTo("Roll back to v")
	v.tabTo("Roll back in production")
	v.awaitRunning("/shop/checkout", 3)
	v.expectNoText("The task exited")
	v.tabTo("Scale…")
	v.expectText("Scale /shop/checkout?")
	v.until(`document.activeElement.name === "value"`)
	v.write("-1")
	v.expectText("Stops 1 instance (1 currently available).")
	v.press("Enter")
	v.expectText("2 of 2")
}

// TestFindingAndComparing_Slow performs the remaining tasks of U-40 with only the keyboard.
func TestFindingAndComparing_Slow(t *testing.T) {
	v := visitDev(t, "--simulated")
	long := "/" + strings.Repeat("averylongname", 4) + "/" + strings.Repeat("averylongname", 4)
	v.put(long, sleeps+`,"constraints":[["rack","IS","r9"]]`)
	for n, group := range []string{"/production", "/staging"} {
		v.put(group+"/web", fmt.Sprintf(`"mem":16,"labels":{"team":"t%d"},
			"container":{"type":"DOCKER","docker":{"image":"checkout:2.%[1]d"}}`, n))
		v.awaitRunning(group+"/web", 1)
	}
	search := func(words string) {
		v.visitPath("apps")
		v.press("/")
		v.write(words)
	}
	search("image:checkout") // U-65
	v.expectText("/production/web Matches image checkout:2.0 Running 1 0.01 16 MiB v1 2.0",
		"/staging/web Matches image checkout:2.1 Running 1 0.01 16 MiB v1 2.1")
	v.until(`location.search === "?q=image%3Acheckout"`) // U-05
	search("wab")
	v.expectText("No app or job matches wab.", "Did you mean: /production/web", "Clear filters")
	search("averylong")
	v.press("Enter")
	v.expectText("Matching agents", "None of the 2 agents has rack r9")
	v.auditAccessibility("long")

	v.visitPath("apps")
	v.press("j", "j", "j", "j", "x", "j", "j", "x")
	v.tabTo("Compare")
	v.expectText("/production/web → /staging/web", "image checkout:2.0 checkout:2.1") // U-59
	v.auditAccessibility("diff")
	v.press("g", "n")
	v.expectText("The largest instance that fits") // U-56
	v.auditAccessibility("agents")
	v.press("j", "Enter")
	v.tabTo("Drain…")
	v.tabTo("Drain in production")
	v.expectText("All movable instances have been moved.")
	v.auditAccessibility("agent")
	v.click("End drain")
	v.expectText("Drain…")
	v.press("g", "c")
	v.expectText("The cluster is healthy, but some apps need attention.", "created /staging/web", "Running instances") // U-58
	v.auditAccessibility("cluster")
	v.press("?")
	v.click("Enable shortcuts", "Close")
	v.evaluate(`window.leaving = false`)
	v.press("/")
	v.until(`localStorage.keys === "off" && document.activeElement.name !== "q"`)

	for old, now := range map[string]string{ // U-05
		"apps/%2Fstaging%2Fweb/configuration":             "apps/staging/web?tab=configuration",
		"group/%2Fstaging?filterText=we&filterStatus[]=3": "apps/staging?q=we+is%3Afailing",
		"apps?filterLabels[]=team%253At1":                 "apps?q=team%3At1",
		"apps?modal=new-app":                              "new",
		"deployments":                                     "deployments",
	} {
		v.visitPath("#/" + old)
		v.until(fmt.Sprintf("location.href === %q", v.ui+now))
	}
}

// TestFromTheFormToTheShell creates, inspects and changes an app using only the UI (U-52, U-53, U-54, U-63).
func TestFromTheFormToTheShell(t *testing.T) {
	v := visitDev(t)
	v.visitPath("")
	v.press("c")
	v.click("Worker")
	v.fill("ID", "/hello")
	v.fill("Command", "seq 200; touch lines; tail -f lines")
	v.fill("Memory", "-1")
	v.fill("CPUs", "0.02")
	v.expectText("Is too small.")
	v.auditAccessibility("editor")
	v.click("JSON")
	v.expectValue("JSON definition", `"cpus": 0.02`)
	v.fill("JSON definition", `{"id":"/hello","cmd":"seq 200; touch lines; tail -f lines","cpus":0.01,"mem":48,
		"env":{"PASSWORD":"hunter2"}}`)
	v.click("Form")
	v.expectValue("Memory", "48")
	v.expectText("Instances 0 → 1", "Room on the agents Enough")
	v.press("Ctrl+Enter")
	v.expectText("1 of 1")

	v.press("l")
	v.until(control("Download"))
	v.click("Overview")
	v.expectText("PASSWORD (hidden)", "started", "199 200")
	v.auditAccessibility("instance")
	v.click("Shell")
	v.fill("Command", `echo $((6*7))th | tee -a "$MESOS_SANDBOX/lines"`)
	v.press("Enter")
	v.expectText("42th")
	v.auditAccessibility("shell")
	v.click("Files")
	v.until(control("lines"))
	if got := v.evaluate(`fetch(` + control("lines") + `.href).then(r => r.text())`); got != "42th\n" {
		t.Errorf("the file has %q", got)
	}
	v.auditAccessibility("files")
	v.click("Logs")
	v.expectText("200 42th")
	v.until(`log.scrollTop > 0 && log.scrollHeight - log.scrollTop - log.clientHeight < 8`)
	v.fill("Find in the log", "42")
	v.press("Enter")
	v.until(`[...document.querySelectorAll("#log mark")].map(e => e.innerText).join(" ").includes("42 142 42th")`)
	v.auditAccessibility("log")

	v.visitPath("apps/hello")
	v.press("e")
	v.fill("Memory", "64")
	v.click("Details")
	v.expectText("Replaces 1 instance, without a health check, keeping at least 1 running. Changes mem.")
	v.until(`history.state`)
	v.click("Agents")
	v.expectText("The largest instance")
	v.evaluate(`setTimeout(() => history.back())`)
	v.expectText("mem 48 MiB → 64 MiB")
	v.put("/hello", `"instances":0`)
	v.awaitResponse("/v2/status/apps/hello", "Suspended")
	v.expectText("was changed while you were editing") // U-03
	v.expectValue("Memory", "64")
	v.click("Deploy in production", "Configuration")
	v.expectText("Resources", "mem 64 MiB", "Environment env.PASSWORD (hidden)")
	v.auditAccessibility("configuration")
	v.click("Overview")
	v.expectText("v1 Replaced", "Roll back to v1…")
	v.click("History")
	v.expectText("scaled from 1 to 0", "Roll back to v1…")
	v.auditAccessibility("history-rollback")
	v.click("Roll back to v1…")
	v.expectText("Roll back /hello to v1?", "Deployed as v3")
	v.visitPath("apps/hello")
	v.click("More actions", "Copy as a new app")
	v.expectValue("ID", "/hello-copy")
}

// TestActions_Slow clicks the buttons for deployments (U-55), instances and lists.
func TestActions_Slow(t *testing.T) {
	v := visitDev(t, "--simulated")
	v.put("/a/web", sleeps+`,"instances":3`)
	canary := func(version string) {
		v.awaitRunning("/a/web", 3)
		v.put("/a/web", `"labels":{"STADION_CANARY":"1","STADION_VERSION":"`+version+`"}`)
		v.visitPath("deployments")
		v.expectText("1 canary instance is ready to promote.")
	}
	canary("2")
	v.auditAccessibility("deployments")
	v.click("/a/web")
	v.expectText("New and ready 1 of 3", "Old and available 3 of 3")
	v.auditAccessibility("deployment")
	v.click("Promote…", "Promote in production")
	v.expectText("Done", "finished after")
	canary("3")
	v.click("Roll back…", "Roll back in production")
	v.expectText("Rolled back")
	canary("4")
	v.click("Stop here…")
	v.expectText("3 old, 1 new", "Stops 1 instance") // U-16
	v.click("Stop in production")
	v.expectText("Stopped")
	canary("5") // Stopping has withdrawn the previous canary.
	v.put("/a/web", `"labels":{}`)
	v.visitPath("apps/a/web")
	v.click("Set weight…")
	v.fill("Percent of the traffic", "20")
	v.click("Set weight in production")
	v.expectText("The canary weight is 20%.")
	v.click("Promote…", "Promote in production")
	v.awaitRunning("/a/web", 3)

	v.visitPath("apps/a/web")
	v.press("j", "x")
	v.click("Kill and scale down…", "Kill and scale down in production")
	v.awaitRunning("/a/web", 2)
	v.visitPath("apps/a/web") // the open page may still list the killed instance
	v.click("Select all", "Kill…", "Kill in production")
	v.awaitResponse("/v2/apps/a/web/tasks", "._app.2")
	v.visitPath("apps")
	v.click("Select a", "Restart…", "Restart in production")
	v.awaitResponse("/v2/status/history/a/web", "restarted it")
	v.awaitResponse("/v2/status/apps/a/web", `"maxFailures":1`) // The release is protected by default.
	v.awaitRunning("/a/web", 2)
	v.click("a", "More actions", "Suspend…", "Suspend in production")
	v.expectText("web Suspended")

	// U-03: while the pointer is over the table, values are updated but no rows are inserted.
	var row [2]float64
	_, _ = fmt.Sscan(v.evaluate(`(r => r.x + " " + r.y)(`+control("web")+`.getBoundingClientRect())`), &row[0], &row[1])
	v.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": row[0], "y": row[1]}, &struct{}{})
	v.until(`document.querySelector("tbody:hover")`)
	v.put("/a/first", sleeps+`,"instances":0`)
	v.put("/a/web", `"instances":1`)
	v.expectText("Show 1 more", "web Running")
	v.expectNoText("first")
	v.click("Show 1 more", "first", "More actions", "Delete…")
	v.fill("Type first", "first")
	v.click("Delete in production", "Create group…")
	v.fill("Name", "b")
	v.click("Create group in production")
	v.expectText("No apps in /a/b yet.")
	v.visitPath("apps/a/first")
	v.expectText("by 127.0.0.1", "Roll back to v1…")
	v.auditAccessibility("deleted")
}

func TestDependencyGraphShowsLiveStatuses_Slow(t *testing.T) { // U-50
	v := visitDev(t, "--simulated")
	v.api.Must("PUT", "/v2/groups/shop", `{"apps":[{"id":"db","cmd":"sleep 1000","cpus":0.01,"constraints":[["rack","IS","r9"]]},
		{"id":"web","cmd":"sleep 1000","cpus":0.01,"dependencies":["/shop/db"]}]}`)
	v.visitPath("apps/shop")
	v.expectText("order of deployment db Waiting 0 of 1 web Blocked 0 of 1")
	v.auditAccessibility("dependencies")
	v.put("/shop/db", `"constraints":[]`)
	v.expectText("order of deployment db Running 1 of 1")
}

func TestJobPages_Slow(t *testing.T) { // U-57
	v := visitDev(t)
	const run = `"run":{"cpus":0.01,"mem":32,"disk":0,"cmd":`
	v.api.Must("POST", "/v0/scheduled-jobs", `{"id":"report",`+run+`"echo no $((6*7)); exit 3"},
		"schedules":[{"id":"leap","cron":"0 0 29 2 *"}]}`)
	v.api.Must("POST", "/v1/workflows", `{"id":"flow","steps":[{"id":"one",`+run+`"echo $((7*7))th"}},
		{"id":"two","after":["one"],`+run+`"sleep 1000"}}]}`)
	v.visitPath("jobs")
	v.click("/report", "Run now…", "Run in production")
	v.expectText("Failed", "no 42")
	v.click("report", "Pause")
	v.expectText("Retry…", "no 42", "Next run Paused")
	v.auditAccessibility("job")
	v.click("Resume")
	v.expectText("Next run in ")
	v.click("Jobs")
	v.expectText("Jobs 1 failed")
	v.auditAccessibility("jobs")
	v.click("/flow", "Run now…", "Run in production")
	v.expectText("started by 127.0.0.1", "one Succeeded two Running", "Succeeded one", "Running two")
	v.click("Log")
	v.expectText("49th")
	v.auditAccessibility("run")
	v.click("Stop…", "Stop in production")
	v.expectText("Stopped")
}

func TestGroupListsURLs(t *testing.T) {
	v := visitDev(t, "--simulated", "--gateway_http", fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t)))
	v.put("/shop/web", sleeps+`,"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"shop.localhost"}`)
	v.put("/shop/worker", sleeps+`,"portDefinitions":[]`)
	v.awaitRunning("/shop/web", 1)
	v.visitPath("apps/shop")
	v.until(`document.querySelectorAll("tbody a[href*='shop.localhost']").length === 1`)
	v.auditAccessibility("group-urls")
	v.click("web")
	v.expectText("Running shop.localhost", "1 of 1")
	v.auditAccessibility("app-routed")

	v.visitPath("apps/shop")
	v.click("History")
	v.expectText("Overview Logs History", "created /shop/worker")
	v.auditAccessibility("group-history")
	v.visitPath("history")
	v.expectText("History All", "created /shop/worker")
	v.auditAccessibility("cluster-history")

	v.visitPath("apps?q=http://shop.localhost/cart")
	v.expectText("Matches route shop.localhost")
	v.auditAccessibility("search")
}
