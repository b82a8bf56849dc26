package browser

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"stadion/compat-tests/harness"
)

func TestResumeAnAppAndAGroup(t *testing.T) {
	v := visitDev(t, "--simulated")
	v.put("/shop/web", sleeps+`,"instances":3`)
	v.awaitRunning("/shop/web", 3)
	for name, page := range map[string]string{"app": "apps/shop/web", "group": "apps/shop"} {
		v.visitPath(page)
		v.click("More actions", "Suspend…", "Suspend in production")
		v.awaitResponse("/v2/apps/shop/web", `"instances":0`, `"deployments":[]`)
		v.expectText("Resume…")
		v.auditAccessibility("suspended-" + name)
		v.click("Resume…")
		v.expectText("Instances 0 → 3")
		v.click("Resume in production")
		v.awaitRunning("/shop/web", 3)
	}
}

func TestUserWithoutForceCanUndoAStuckApp(t *testing.T) {
	p := open(t)
	hash, _ := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	server := harness.Dev(t, "--simulated", "--http_credentials", "root:pw",
		"--http_credentials_file", harness.TempFile(t, fmt.Sprintf("ana:%s\n", hash)),
		"--http_permissions_file", harness.TempFile(t, "root * /\nana view,create,update,delete /shop\n"))
	url := strings.Replace(server.URL, "//", "//ana:secret@", 1)
	v := &visitor{page: p, api: harness.NewAPI(t, url), ui: url + "/ui/"}
	v.api.Must("PUT", "/v2/apps/shop/web", `{"cmd":"sleep 1000","mem":10000000}`)

	v.visitPath("edit/shop/web")
	v.fill("Memory", "32")
	v.expectText("Cancels a deployment")
	v.click("Deploy")
	v.expectText("You need the force permission")
	v.auditAccessibility("editor-denied")
	v.click("Roll back the deployment…", "Roll back")
	v.awaitResponse("/v2/apps", `"apps":[]`)
}

func TestWorkflowWithParameters(t *testing.T) {
	v := visitDev(t)
	v.api.Must("POST", "/v1/workflows", `{"id":"flow","parameters":{"WHO":"nobody","COUNT":1},"steps":[{"id":"greet",
		"run":{"cpus":0.01,"mem":32,"disk":0,"cmd":"echo hello $PARAM_WHO $PARAM_COUNT; [ $PARAM_COUNT = 1 ] && sleep 1000"}}]}`)
	v.visitPath("jobs/workflow/flow")
	v.click("Run now…")
	v.fill("WHO", "Ana Lee")
	v.fill("COUNT", "many")
	v.click("Run in production")
	v.expectText("The parameter COUNT must be JSON")
	v.auditAccessibility("run-parameters")
	v.fill("COUNT", "2")
	v.click("Run in production")
	v.expectText(`WHO "Ana Lee"`, "Failed greet", "Log of greet", "hello Ana Lee 2")
	v.auditAccessibility("run-with-parameters")

	// The page of the failed job has the log of the step, and then shows the active run.
	v.click("flow")
	v.expectText("Retry…", "hello Ana Lee 2")
	v.api.Must("POST", "/v1/workflows/flow/runs", nil)
	v.expectText("flow Running", "hello Ana Lee 2")
	v.expectNoText("Retry…")
	v.auditAccessibility("job-running-again")

	v.click("Agents", "Run of /flow")
	v.expectText("Running greet")
	v.visitPath("agents")
	v.until(control("Run of /flow"))
	v.auditAccessibility("agents-with-run")
	v.goTo(v.evaluate(control("Run of /flow") + `.closest("section").querySelector("h2 a").href`))
	v.expectText("Runs of jobs", "Run of /flow")
	v.auditAccessibility("agent-with-run")
}

func TestReadingALogPausesItVisibly(t *testing.T) {
	v := visitDev(t)
	v.put("/web", `"cmd":"seq 300; sleep 1000","mem":16`)
	v.awaitRunning("/web", 1)
	v.visitPath("apps/web")
	v.click("Logs of " + v.evaluate(`document.querySelector("tbody th").innerText`))
	v.expectText("299 300")
	v.evaluate(`log.scrollTo(0, 0); 0`)
	v.expectText("paused while you read")
	v.auditAccessibility("log-paused")
	v.put("/web", `"instances":0`)
	v.expectText("Ended")
	v.until(`log.scrollTop === 0`)
}
