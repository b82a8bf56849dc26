package browser

import "testing"

// TestWiring_Slow creates an app with a host, a file and a secret in the form, and then sets and rotates the secret.
func TestWiring_Slow(t *testing.T) {
	v := visitDev(t)
	v.visitPath("new")
	v.fillJSON(`{"id":"/shop/web","cmd":"cat app.conf key; sleep 1000","cpus":0.01,"mem":16,
		"portDefinitions":[{"port":0,"labels":{"VIP_0":"/web:80"}}]}`)
	v.click("Form")
	v.expectValue("ID", "/shop/web")
	v.click("Add secret", "Arguments, files", "Add file")
	v.fill("Secret 1, variable or file", "./key")
	v.fill("Secret 1, secret", "shop/key")
	v.fill("File 1, path", "app.conf")
	v.fill("File 1, content", "  color = blue\n")
	v.fill("Port 1, host name", "shop.example")
	v.expectText("Gateway group external")
	v.auditAccessibility("editor-wiring")
	v.click("Deploy in production")

	// The missing secret is a problem of the app alone.
	v.expectText("Set shop/key")
	v.visitPath("cluster")
	v.expectText("The cluster is healthy, but some apps need attention.", "No new task of /shop/web")
	v.auditAccessibility("cluster-missing-secret")
	v.visitPath("apps/shop/web")
	v.expectNoText("No new task of /shop/web")
	v.auditAccessibility("app-missing-secret")

	v.click("Set shop/key")
	v.fill("Value", "first line\nsecond line\n")
	v.click("Save in production")
	v.expectText("shop/key was saved")
	v.auditAccessibility("secrets")
	v.evaluate(`history.back(); 0`)
	v.until(`document.querySelector("#secret-value")?.value === "" && !history.state`)
	v.awaitRunning("/shop/web", 1)
	v.visitPath("apps/shop/web?tab=logs")
	v.until(`[...document.querySelectorAll("#log li div")].map(e => e.innerText.trim()).join(" ")
		.includes("color = blue first line second line")`)
	v.expectNoText("Files app.conf")
	v.click("Configuration")
	v.expectText("web.marathon.l4lb.thisdcos.directory:80", "shop.example", "Files app.conf")
	v.expectNoText("ld value")

	v.click("Set shop/key")
	v.fill("Value", "rotated")
	v.auditAccessibility("secret-form")
	v.click("Save in production")
	v.expectText("shop/key was saved")
	v.expectText("Old value in 1 app")
	v.click("Show the apps that need a restart")
	v.expectText("1 app still runs with an old value.", "Restart 1 app…")
	v.auditAccessibility("secret")
	v.click("/shop/web")
	v.expectText("Old value of shop/key", "1 instance is running with an old value")
	v.auditAccessibility("app-wiring")
	v.click("Restart…", "Restart in production")
	v.expectNoText("ld value")

	v.visitPath("secrets")
	v.click("Delete shop/key")
	v.expectText("No new task of /shop/web can start")
	v.auditAccessibility("secret-delete")
	v.fill("Type key", "key")
	v.click("Delete in production")
	v.expectText("There are no stored secrets yet.")
}

func TestListShowsFailedJobAndRollback(t *testing.T) {
	v := visitDev(t)
	v.api.Must("POST", "/v1/jobs", `{"id":"shop.dump","run":{"cmd":"exit 3","cpus":0.01,"mem":32,"disk":0}}`)
	v.api.Must("POST", "/v1/jobs/shop.dump/runs", nil)
	v.put("/shop/web", sleeps)
	v.awaitRunning("/shop/web", 1)
	v.put("/shop/web", `"mem":10000000,"labels":{"STADION_ROLLBACK":"timeout=2s"}`)

	v.visitPath("apps")
	v.expectText("1 app and 1 job need attention", "/shop/dump Failed", "/shop/web Rolled back", "Stadion rolled back a deployment")
	v.auditAccessibility("apps-rolled-back")

	v.visitPath("apps?go&q=/shop/dump") // The list of secrets links to a job in this way.
	v.until(`location.pathname.includes("/jobs/")`)
}
