package browser

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
)

// TestCanaryAndUnhealthyRelease deploys a canary from the editor, and rolls back an unhealthy release from the list.
func TestCanaryAndUnhealthyRelease(t *testing.T) {
	v := visitDev(t)
	v.put("/web", sleeps+`,"instances":2`)
	v.awaitRunning("/web", 2)
	v.visitPath("edit/web")
	v.fill("Memory", "20")
	v.expectText("1 change mem")
	v.fill("Canaries", "1")
	v.expectText("Starts 1 canary instance beside 2 old instances.")
	v.auditAccessibility("editor-canary")
	v.click("Deploy in production")
	v.expectText("1 canary instance is ready to promote.", "v2 Canary", "Pass checks 1 of 1", "Stop v1 0 of 2", "v1 Live")
	v.auditAccessibility("app-canary")
	v.until(`document.querySelector(".tabs").getBoundingClientRect().bottom < 600`)
	v.click("Logs")
	v.until(`document.querySelector("#log-notes")?.innerText.includes("(canary)")`)
	v.auditAccessibility("logs-canary")
	v.click("Promote…", "Promote in production")
	v.awaitRunning("/web", 2)

	unavailable := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer unavailable.Close()
	address, _ := url.Parse(unavailable.URL)
	v.put("/web", `"constraints":[["hostname","IS","127.0.0.1"]],
		"healthChecks":[{"path":"/health","port":`+address.Port()+
		`,"intervalSeconds":2,"timeoutSeconds":1,"delaySeconds":0}]`)
	v.visitPath("apps")
	v.expectText("Unhealthy", "GET /health returns 500")
	v.auditAccessibility("apps-unhealthy")
	v.click("Roll back to v2…")
	v.expectText("Release v3 → v2 Deployed as v4")
	v.auditAccessibility("question-rollback")
	v.click("Roll back in production")
	v.awaitRunning("/web", 2)
	v.visitPath("apps/web?tab=releases")
	v.expectText("v4 Live Restores v2", "v3 Rolled back")
	v.auditAccessibility("versions")
}
