package browser

import "testing"

// TestJobLifecycle creates, finds, retries, edits and deletes a job.
func TestJobLifecycle(t *testing.T) {
	v := visitDev(t)
	v.visitPath("jobs")
	v.click("Create job")
	v.fill("Name", "/reports/daily")
	v.fill("Command", "echo no $((6*7)); exit 3")
	v.fill("Cron expression", "at night")
	v.expectText("Can not read cron expression")
	v.fill("Cron expression", "0 0 29 2 *")
	v.expectText("New job /reports/daily", "Next run")
	v.auditAccessibility("new-job")
	v.click("Save in production")
	v.expectText("Schedule 0 0 29 2 *")
	v.click("Run now…", "Run in production")
	v.expectText("Failed", "no 42")

	v.put("/reports", sleeps)
	v.visitPath("apps?q=report")
	v.expectText("/reports", "/reports/daily")
	v.auditAccessibility("job-search")
	v.visitPath("apps?q=daily&go")
	v.expectText("Retry…")
	v.click("Edit")
	v.fill("Command", "echo $((7*7))th")
	v.fill("Cron expression", " ")
	v.expectText("Next run On demand", "2 changes")
	v.click("Save in production")
	v.expectText("Retry…")
	v.awaitResponse("/v1/jobs/reports.daily", `"schedules":[]`)
	v.click("Retry…", "Retry in production")
	v.expectText("Succeeded", "49th")

	v.click("daily", "More actions", "Delete…")
	v.fill("Type daily", "daily")
	v.click("Delete in production")
	v.expectText("/reports/daily was deleted. Roll back…", "There are no jobs yet.")
}

func TestRetryingAWorkflowKeepsSucceededSteps_Slow(t *testing.T) {
	v := visitDev(t)
	marker := t.TempDir() + "/marker"
	v.visitPath("jobs")
	v.click("Create workflow")
	v.fill("JSON definition", `{"id": "flow", "steps": [
		{"id": "once", "run": {"cpus": 0.01, "mem": 32, "cmd": "mkdir `+marker+`"}},
		{"id": "flaky", "after": ["once"], "run": {"cpus": 0.01, "mem": 32, "cmd": "! mkdir `+marker+`/failed"}}]}`)
	v.click("Save in production", "Run now…", "Run in production")
	v.expectText("Succeeded once", "Failed flaky")
	v.click("Retry…", "Retry in production")
	v.expectText("Succeeded once", "Succeeded flaky")
}

func TestEditorWarnsAboutMistakes_Slow(t *testing.T) {
	v := visitDev(t)
	v.visitPath("new")
	const start = "{\"id\": \"/web\", \"cmd\": \"sleep 1000\", \"cpus\": 5000, " +
		"\"dependencies\": [\"/db\"],\n\"memory\": 64"
	v.fillJSON(start + "}")
	v.expectText(`Line 2: unknown field "memory" is ignored; did you mean "mem"?`, "/web depends on /db, which does not exist",
		"/web fits no agent")
	v.auditAccessibility("editor-warnings")
	v.fill("JSON definition", start+`, "env": {"PORT": 80}}`)
	v.expectText("/env/PORT must be a string, not a number; put it in quotes (line 2)")
}
