package browser

import (
	"fmt"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// fillJSON switches an editor to its JSON, and replaces that text.
func (p *page) fillJSON(text string) {
	p.t.Helper()
	p.click("JSON")
	p.fill("JSON definition", text)
}

// paste pastes a text into a field.
func (p *page) paste(name, text string) {
	p.t.Helper()
	p.until(`(e => e && (e.focus(), e.select(), true))(` + control(name) + `)`)
	p.evaluate(fmt.Sprintf(`(clipboardData => {
		clipboardData.setData("text", %q);
		document.activeElement.dispatchEvent(new ClipboardEvent("paste", {clipboardData, bubbles: true, cancelable: true}));
	})(new DataTransfer())`, text))
}

// doubleClick clicks a button twice. The pause lets the browser send the first request.
func (p *page) doubleClick(name string) {
	p.t.Helper()
	p.until(`(e => e && (e.click(), setTimeout(() => e.click(), 20), true))(` + control(name) + `)`)
}

func TestConflictsInTheAppEditor(t *testing.T) {
	v := visitDev(t, "--simulated")
	v.put("/web", sleeps+`,"instances":0`)
	v.visitPath("edit/web")
	v.fill("Memory", "64")
	v.expectText("1 change mem")

	// The buttons stay in view beside a change of many fields.
	var labels []string
	for n := range 25 {
		labels = append(labels, fmt.Sprintf(`"label%d":"x"`, n))
	}
	v.put("/web", `"labels":{`+strings.Join(labels, ",")+`}`)
	v.expectText("both are kept", "labels.label0")
	v.put("/web", `"mem":32`)
	v.expectText("You have also changed mem.")
	v.until(`deploy.disabled && deploy.getBoundingClientRect().bottom <= innerHeight`)
	v.auditAccessibility("editor-conflict")

	for _, mem := range []string{"32", "48"} {
		v.click("Discard my changes")
		v.expectValue("Memory", mem)
		v.fill("Memory", "64")
		v.expectText("1 change mem")
		v.put("/web", map[string]string{"32": `"mem":48`, "48": `"mem":56,"disk":7`}[mem])
		v.expectText("You have also changed mem.")
	}
	v.click("Use my values in production")
	v.awaitResponse("/v2/apps/web", `"mem":64`, `"disk":7`, `"label24"`)

	v.click("Edit")
	v.fill("Memory", "96")
	v.api.Must("DELETE", "/v2/apps/web", nil)
	v.expectText("was deleted while you were editing")
	v.expectValue("Memory", "96")
	v.until(`deploy.disabled`)
	v.auditAccessibility("editor-deleted")
}

func TestConflictsInTheJobEditor(t *testing.T) {
	v := visitDev(t, "--simulated")
	const job = `{"id":"report","run":{"cmd":"%s","cpus":0.01,"mem":32,"disk":0},"schedules":[{"id":"s","cron":"0 0 29 2 *"}]}`
	v.api.Must("POST", "/v0/scheduled-jobs", fmt.Sprintf(job, "first"))
	v.visitPath("edit-job/metronome/report")
	v.fill("Command", "mine")
	v.api.Must("PUT", "/v0/scheduled-jobs/report", fmt.Sprintf(job, "theirs"))
	v.api.Must("POST", "/v2/jobs/metronome/report/pause", nil)
	v.expectText("You have also changed run.cmd.", "paused it", "theirs")

	// A later preview keeps the warning.
	v.fill("Cron expression", "0 1 29 2 *")
	v.expectText("0 0 29 2 * → 0 1 29 2 *")
	v.expectText("You have also changed run.cmd.")
	v.auditAccessibility("job-editor-conflict")
	v.click("Use my values in production")
	v.awaitResponse("/v2/jobs/metronome/report", `"cmd":"mine"`, `"paused":true`, "0 1 29 2 *")

	v.click("Edit")
	v.fill("Command", "too late")
	v.api.Must("DELETE", "/v1/jobs/report", nil)
	v.expectText("was deleted while you were editing")
	v.expectValue("Command", "too late")
}

// TestDockerAppFromTheFormToItsCanary uses the keyboard for all rows and buttons.
func TestDockerAppFromTheFormToItsCanary(t *testing.T) {
	v := visitDev(t, "--simulated", "--gateway_http", fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t)))
	v.visitPath("new")
	v.until(`document.activeElement.name === "id"`)
	v.write("shop/web")
	v.fill("Image", "nginx:1.27")
	v.expectText("Address http://web-shop.localhost:", "Room on the agents Enough")
	v.fill("Port 1, host name", "shop.example")
	v.expectText("Address http://shop.example:", "Gateway group external")
	v.tabTo("Add variable")
	v.until(`document.activeElement.ariaLabel === "Variable 1, name"`)
	v.paste("Variable 1, name", "# shop\nexport B=\"old\"\nGONE=1\n")
	v.expectValue("Variable 2, name", "GONE")
	v.tabTo("Remove variable 2")
	v.until(`document.activeElement.ariaLabel === "Add variable"`)
	v.expectWords("a new app", 85, 5)
	v.auditAccessibility("editor-new")

	// A simulated task does not respond to a check.
	v.tabTo("Remove check 1")
	v.until(`document.activeElement.ariaLabel === "Add check"`)
	v.fill("Instances", "2")
	v.press("Enter")
	v.expectText("Instances 0 → 2")
	v.tabTo("Deploy in production")
	v.awaitRunning("/shop/web", 2)
	v.awaitResponse("/v2/apps/shop/web", `"containerPort":80`, "container/bridge", `"env":{"B":"old"}`)

	// Edits of the JSON and of the form add up, and a reload keeps them.
	v.click("Edit")
	v.fill("Image", "nginx:1.28")
	v.click("JSON")
	v.expectValue("JSON definition", "nginx:1.28")
	v.auditAccessibility("editor-json")
	v.fill("JSON definition", strings.Replace(v.evaluate(`editor.elements.json.value`), `"B": "old"`, `"B": "new"`, 1))
	v.click("Form")
	v.expectText("2 changes", "image 1.27 → 1.28", "env.B old → new", "Available At least 2", "If it fails Rolls back to v1")
	v.expectWords("an existing app", 65, 5)
	v.auditAccessibility("editor-changes")
	v.click("Add variable")
	v.fill("Variable 2, name", "KEY")
	v.paste("Variable 2, value", "two\nlines")
	v.expectText("3 changes")
	v.call("Page.reload", map[string]any{}, &struct{}{})
	v.expectValue("Variable 2, value", "two\nlines")
	v.fill("Canaries", "1")
	v.expectText("Starts 1 canary instance beside 2 old instances.")
	v.doubleClick("Deploy in production")
	v.click("Promote", "Promote in production")
	v.awaitResponse("/v2/apps/shop/web", "nginx:1.28", `"B":"new"`, `"KEY":"two\nlines"`, `"containerPort":80`, "shop.example",
		`"deployments":[]`)

	v.click("More actions", "Copy as a new app")
	v.expectValue("ID", "/shop/web-copy")
	v.expectText("The copy omits the host names")
	v.until(`!editor.elements.json.value.includes("shop.example")`)
}

func TestDatabaseFromTheForm(t *testing.T) {
	v := visitDev(t, "--simulated")
	v.visitPath("new")
	v.click("Database")
	v.fill("ID", "/shop/orders")
	v.fill("Image", "postgres:17")
	v.expectText("2 errors", "Enter the directory in which the image keeps its data.")
	v.fill("Volume 1, mounted at", "/var/lib/postgresql/data")
	v.fill("Port 1, port", "5432")
	v.expectText("Address for other apps shoporders.marathon.l4lb.thisdcos.directory:5432", "Later releases Down during the change")
	v.click("Add secret", "Paste .env")
	v.paste("Text of an .env file", "POSTGRES_DB=orders\nPOSTGRES_DB=shop")
	v.expectText("1 error POSTGRES_DB appears twice.")
	v.auditAccessibility("editor-database")
	v.click("Remove variable 2", "Remove check 1", "Deploy in production")
	v.awaitRunning("/shop/orders", 1)
}

// TestConfirmations checks the budgets of words, and clicks twice on each kind of form.
func TestConfirmations(t *testing.T) {
	p := open(t)
	server := harness.Dev(t, "--simulated", "--cluster_name", "production", "--agents", "2", "--http_credentials", "ana:secret")
	url := strings.Replace(server.URL, "//", "//ana:secret@", 1)
	v := &visitor{page: p, api: harness.NewAPI(t, url), ui: url + "/ui/"}
	for _, mem := range []string{"16", "32"} {
		app := `"cmd":"sleep 1000","cpus":0.01,"mem":` + mem
		v.api.Must("PUT", "/v2/groups/shop", `{"apps":[{"id":"web",`+app+`,"instances":2},{"id":"mailer",`+app+`},
			{"id":"db",`+app+`,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}]}`)
		v.awaitResponse("/v2/deployments", "[]")
		v.awaitRunning("/shop", 4)
	}

	v.visitPath("apps/shop?ask=rollback&id=/shop")
	v.expectText("Roll back 3 apps in /shop?", "db v2 → v1 1 Down during the change", "web v2 → v1 2 At least 2", "db stops before")
	v.expectWords("a rollback", 40, 15)
	v.auditAccessibility("confirm-group")
	v.visitPath("apps/shop/web?ask=delete&id=/shop/web")
	v.expectWords("a deletion", 30, 15)
	v.auditAccessibility("confirm-delete")

	v.click("Cancel", "Scale…")
	v.fill("Instances", "+2")
	v.expectText("Instances 2 →", "At least 2", "Starts 2 instances.")
	v.expectWords("a scaling", 25, 5)
	v.auditAccessibility("confirm-scale")
	v.doubleClick("Scale in production")
	v.awaitRunning("/shop/web", 4)

	v.put("/shop/web", `"labels":{"STADION_CANARY":"1"},"mem":48`)
	v.visitPath("deployments")
	v.click("/shop/web")
	v.expectText("ready to promote")
	v.click("Stop here…")
	v.expectText("4 old, 1 new")
	v.expectWords("a stop", 30, 15)
	v.auditAccessibility("confirm-stop")

	// An app that arrives after the preview of a drain needs a new confirmation.
	v.visitPath("agents?ask=drain&id=127.0.0.1")
	v.put("/pinned", sleeps+`,"constraints":[["hostname","IS","127.0.0.1"]],
		"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`)
	v.awaitRunning("/pinned", 1)
	v.click("Drain in production")
	v.expectText("The plan has been updated.", "/pinned")

	v.visitPath("new-job")
	v.fill("Name", "/report")
	v.fill("Command", "sleep 1000")
	v.doubleClick("Save in production")
	v.click("Run now…")
	v.doubleClick("Run in production")
	v.until(`location.pathname.includes("/report/")`)
	v.awaitResponse("/v2/jobs/metronome/report", `"totalRuns":1,`)

	v.visitPath("set-secret/db")
	v.fill("Value", "x")
	v.doubleClick("Save in production")
	v.expectText("db was saved")

	v.visitPath("new-token")
	v.fill("Name", "ci")
	v.fill("Permissions", "view, update /shop")
	v.doubleClick("Create token")
	v.click("Copy")
	v.until(`getSelection().toString() === document.querySelector(".secret-value").innerText`)
	v.evaluate(`window.isOld = true`)
	v.call("Page.reload", map[string]any{}, &struct{}{})
	v.until(`!window.isOld && document.querySelector("#token")`)
	if tokens := string(v.api.Must("GET", "/v2/tokens", nil).Body); strings.Count(tokens, `"name":"ci"`) != 1 {
		t.Errorf("want one token after a double click and a reload, got %s", tokens)
	}
}
