package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/core"
)

// serveByPath starts a fake server that responds to each path with the given JSON, and to other paths with 404.
func serveByPath(t *testing.T, responses map[string]string) {
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		if body, ok := responses[r.URL.Path]; ok {
			fmt.Fprint(w, body)
		} else {
			http.NotFound(w, r)
		}
	})
}

const webStatus = `{"id": "/web", "kind": "app", "deployment": "d1", "definition": {"id": "/web"}}`

func TestBlockedChangeRecommendsForceIfHealthCheckFails(t *testing.T) {
	const diagnosis = `{"apps": %d, "diagnosis": {"sentence": "GET / fails.", "hasProblem": %t,
		"advice": [{"verb": "edit", "value": "healthChecks"}]}}`
	for deployment, want := range map[string]string{
		fmt.Sprintf(diagnosis, 1, true):  "GET / fails.\nThe deployment cannot finish while its health check fails.\nOverride",
		fmt.Sprintf(diagnosis, 3, true):  "affects all of its 3 apps.\nOverride it: stadion restart web --force   Wait",
		fmt.Sprintf(diagnosis, 1, false): "Nothing was changed.\nWait for the deployment",
		`{}`:                             "Nothing was changed.\nWait for the deployment",
	} {
		serveByPath(t, map[string]string{"/v2/status/apps/web": webStatus, "/v2/status/deployments/d1": deployment,
			"/v2/changes": `{"plan": {"conflicts": [{"deployment": "d1"}]}}`})
		expectOutput(t, "", "restart web", exitConflict, want)
	}
}

func TestDeploymentCommandsAcceptIDWithoutSlash(t *testing.T) {
	serveByPath(t, map[string]string{"/v2/status/apps/web": webStatus, "/v2/releases/promote": `{}`,
		"/v2/status/deployments/d1": `{"id": "d1", "title": "/web"}`})
	expectOutput(t, "", "promote web --wait=false", 0, "deployment d1 of /web is promoted")
	expectOutput(t, "", "promote d1 --wait=false", 0, "deployment d1 of /web is promoted")
}

// Another user may promote during the prompt, and the deployment then has the canaries of its next step.
func TestPromotionNamesTheCandidatesThatItHasShown(t *testing.T) {
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v2/status/deployments/d1":
			fmt.Fprint(w, `{"id": "d1", "title": "/", "candidates": ["/db", "/web"]}`)
		case "/v2/releases/promote":
			const want = `{"promotions":[{"deployment":"d1","candidates":["/db","/web"]}]}`
			if body, _ := io.ReadAll(r.Body); strings.TrimSpace(string(body)) != want {
				t.Errorf("request = %s, want %s", body, want)
			}
		default:
			http.NotFound(w, r)
		}
	})
	expectOutput(t, "", "promote d1 --wait=false", 0, "is promoted")
}

func TestMisplacedCommandIsSuggested(t *testing.T) {
	for line, want := range map[string]string{
		"deployment promote web":       "promote",
		"task exec /web ls -l":         "exec",
		"job run --from web.json true": "run",
		"task logs /web":               "logs",
		"cancel":                       "deployment stop",
		"drain node-07":                "agent drain",
	} {
		expectOutput(t, "", line, exitUsage, "Did you mean stadion "+want+"?")
	}
}

func TestLoginReportsReplacedUser(t *testing.T) {
	serveByPath(t, nil)
	for range 2 {
		if text, code := run(t, "secret", "login", "--user", "alice"); code != 0 || strings.Contains(text, "replaced") {
			t.Errorf("stadion login = exit code %d with %q, want 0 without a notice", code, text)
		}
	}
	expectOutput(t, "secret", "login --user admin", 0, "replaced the login of alice")
}

func TestLoginFollowsAReplacedServer(t *testing.T) {
	serveByPath(t, nil)
	otherCluster := contexts.ServerFromEnv()
	serveByPath(t, nil)
	remaining := contexts.ServerFromEnv()

	expectOutput(t, "", "login "+remaining+",http://127.0.0.1:1", 0, "127.0.0.1:1)")
	expectOutput(t, "", "login "+remaining+",http://127.0.0.1:2", 0, "127.0.0.1:2)")
	expectOutput(t, "", "login "+otherCluster, exitUsage, "already exists")
}

func TestLoginSuggestsScheme(t *testing.T) {
	isolateConfig(t)
	expectOutput(t, "", "login 127.0.0.1:28080", exitUsage, "stadion login http://127.0.0.1:28080\n")
	expectOutput(t, "", "login a:1,b:1", exitUsage, "http://a:1,http://b:1")
	expectOutput(t, "", "login ann:secret@a:1", exitUsage, "stadion login https://a:1 --user ann\n")
}

func TestHintsForApps(t *testing.T) {
	serveByPath(t, map[string]string{"/v2/status/apps/web": webStatus})
	expectOutput(t, "", "set web constraints=", exitUsage, "append a dash, as in constraints-.")
	expectOutput(t, "", "set web constraints=rack", exitUsage, "must be a list in JSON syntax")
	expectOutput(t, "", "set web env=A", exitUsage, "must be an object in JSON syntax")
	expectOutput(t, "", "set web --edit --force", exitUsage, "stadion set /web FIELD=VALUE --force\n")
	expectOutput(t, "cmd: run\nid: Web_App", "deploy -", exitUsage, `stdin:2: the ID "Web_App" is not valid.`)
	expectOutput(t, "cmd: run", "deploy -", exitUsage, "stdin: the definition has no ID.")
}

// serveJobs starts a fake server with the app /web and the Metronome jobs report and web.
func serveJobs(t *testing.T) {
	const job = `{"id": %q, "name": %q, "dialect": "metronome", "text": "It is idle."}`
	serveByPath(t, map[string]string{
		"/v2/status/apps/web":       webStatus,
		"/v2/jobs":                  `{"jobs": [` + fmt.Sprintf(job, "/report", "report") + `]}`,
		"/v2/jobs/metronome/report": fmt.Sprintf(job, "/report", "report"),
		"/v2/jobs/metronome/web":    fmt.Sprintf(job, "metronome/web", "web"),
		"/v1/jobs/report/explain":   `{"text": "It has no schedule."}`,
		"/v1/jobs/report":           `{}`,
	})
}

func TestAppCommandsWorkForJobs(t *testing.T) {
	serveJobs(t)
	for _, ref := range []string{"report", "metronome/report", "/report"} {
		expectOutput(t, "", "show "+ref, 0, "It is idle.")
		expectOutput(t, "", "why "+ref, 0, "It has no schedule.")
		expectOutput(t, "", "logs "+ref, exitFailed, "has not run yet")
		expectOutput(t, "", "history "+ref, 0, "has not run yet")
		expectOutput(t, "", "delete --dry-run "+ref, 0, "report would be deleted")
		expectOutput(t, "", "delete "+ref, exitUsage, "requires --yes")
		expectOutput(t, "", "delete --yes "+ref, 0, "report is deleted")
	}
}

func TestNameOfAppAndJobIsAmbiguous(t *testing.T) {
	serveJobs(t)
	for _, name := range []string{"logs", "why", "history", "show", "delete --yes"} {
		expectOutput(t, "", name+" web", exitUsage, "The name web is ambiguous. Use /web or metronome/web.")
	}
	expectOutput(t, "", "show metronome/web", 0, "It is idle.")
	expectOutput(t, "", "show /web --definition", 0, `"id": "/web"`)
}

func TestInvalidJobStopsDeployBeforeAnyChange(t *testing.T) {
	startFakeServer(t, `{}`, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request for %s", r.URL) })
	const files = `{"id": "/web", "cmd": "run"} {"id": "report", "run": {"cmd": "run", "cpus": -1, "mem": 32}}`
	expectOutput(t, files, "deploy -", exitUsage, "Nothing was changed")
}

func TestSetAllowsValuesThatCauseWarnings(t *testing.T) {
	d := definition(`{"id": "/pod", "containers": [{"name": "a"}]}`)
	edit, err := parseEdit(d, "containers[0].exec.command.shell=serve $PORT0")
	if err == nil {
		err = applyEdit(&d, edit)
	}
	if err != nil {
		t.Errorf("applyEdit() = %v, want nil", err)
	}
}

// A pipeline accepts the exit code of a difference, so no failure may have that code.
func TestFailedDiffDoesNotExitLikeDifference(t *testing.T) {
	startFakeServer(t, `{}`, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "broken", http.StatusInternalServerError) })
	const app = `{"id": "/web", "cmd": "run"}`
	expectOutput(t, app, "deploy -", exitFailed, "broken")
	expectOutput(t, app, "deploy - --diff", exitUsage, "broken")
	expectOutput(t, "", "show /web --diff /api", exitUsage, "broken")
}

func TestChangedVolumeHasAHint(t *testing.T) {
	rejection := &core.Error{Kind: core.Invalid, Details: []core.Detail{{Errors: []string{"Persistent volumes can not be changed!"}}}}
	if got := toError(rejection); got.Code != exitUsage || !strings.Contains(got.Hint, "copy the data") {
		t.Errorf("toError() = %v, want a usage error with the advice to copy the data", got)
	}
}

// A name with dots may be a site, so the command also reports that the search for routes has failed.
func TestWhyReportsFailedSearchForSite(t *testing.T) {
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v2/status/apps" && strings.Contains(r.URL.RawQuery, "shop.example.com") {
			http.Error(w, `{"message": "out of order"}`, http.StatusInternalServerError)
		} else {
			http.NotFound(w, r)
		}
	})
	expectOutput(t, "", "why shop.example.com", exitUsage, "Cannot check whether shop.example.com is a site: ")
}

func TestSecretListNamesTheAppsWithAnOldValue(t *testing.T) {
	serveByPath(t, map[string]string{"/v2/secrets": `{"secrets": [{"path": "db", "usedBy": ["/a", "/b"], "outdated": ["/b"]}]}`})
	expectOutput(t, "", "secret list", 0, "/a, /b (old value in /b)")
}

func TestLogHintOfAJobNamesTheRun(t *testing.T) {
	const (
		runID = "20240105070030Abcde"
		task  = "report_" + runID + ".instance-0ab6b7c1-9a3b-11ea-8d8e-000000000000._app.1"
		job   = `{"id": "/report", "name": "report", "dialect": "metronome",
			"recent": [{"id": "` + runID + `", "endedAt": "2024-01-05T07:01:00.000Z"}]}`
	)
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v2/jobs":
			fmt.Fprint(w, `{"jobs": [`+job+`]}`)
		case r.URL.Path == "/v2/jobs/metronome/report":
			fmt.Fprint(w, job)
		case r.URL.Path == "/v1/jobs/report/explain":
			fmt.Fprintf(w, `{"failure": {"sentence": "It exited.", "task": %q}}`, task)
		case strings.Contains(r.URL.Path, "/log"):
			fmt.Fprintln(w, "disk full")
		default:
			http.NotFound(w, r)
		}
	})
	expectOutput(t, "", "why report", 0, "disk full\nShow log: stadion logs /report "+runID+" --tail all\n")
}

// An instance that is relaunched after its first crash is only starting, so its app has no problem yet.
func TestWhyListsEveryAppThatItsHeadingCountsAsUnavailable(t *testing.T) {
	const sum = `"sum": {"id": "/", "kind": "group", "status": "Deploying", "apps": 2, "serving": 1, "desired": 2}`
	const rows = `{"id": "/web", "kind": "app", "status": "Deploying", "serving": 0, "desired": 1},
		{"id": "/well", "kind": "app", "status": "Running", "serving": 1, "desired": 1}`
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/status/apps" || strings.Contains(r.URL.Query().Get("q"), problemFilter) {
			fmt.Fprint(w, `{`+sum+`}`)
		} else {
			fmt.Fprint(w, `{`+sum+`, "rows": [`+rows+`]}`)
		}
	})

	if text, _ := run(t, "", "why"); !strings.Contains(text, "/web") || strings.Contains(text, "/well") {
		t.Errorf("stadion why = %q, want a row for only /web", text)
	}
}
