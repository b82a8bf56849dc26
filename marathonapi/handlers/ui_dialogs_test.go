package handlers

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/ui/uitest"
)

// unfolded returns the part of a dialog that is visible without a click.
func (a reply) unfolded() reply {
	_, dialog, _ := strings.Cut(a.body, `<dialog id="question"`)
	a.body, _, _ = strings.Cut(dialog, "<details")
	return a
}

// submitTwice sends a form twice at once, as a double click does, and then once more, as a reload does.
func (r *rig) submitTwice(path string, form url.Values) (replies [3]reply) {
	send := func(n int) {
		replies[n] = r.do("POST", path, form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	}
	var clicks sync.WaitGroup
	clicks.Go(func() { send(0) })
	clicks.Go(func() { send(1) })
	clicks.Wait()
	send(2)
	return replies
}

func TestNoFormActsTwice(t *testing.T) { // U-14
	r := uiRig(t)
	r.secrets = plainSecrets{}
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"run","instances":0}`)
	r.must(201, "POST", "/v1/jobs", `{"id":"job","run":`+editedRun+`}`)
	r.must(200, "PUT", "/v2/secrets/db", "first")

	for _, c := range []struct {
		path           string
		values         []string
		resource, want string
	}{
		{"/ui/apps/web?ask=scale&id=/web", []string{"value", "+1", "previewed", ""}, "/v2/apps/web", `"instances":1,`},
		{"/ui/jobs?ask=run&id=metronome/job", nil, "/v2/jobs/metronome/job", `"totalRuns":1,`},
		{"/ui/set-secret/db", []string{"replaces", "db", "value", "second"}, "/v2/secrets", `"db"`},
		{"/ui/new", []string{"json", `{"id":"/new","cmd":"run","instances":0}`, "deploy", ""}, "/v2/apps/new", `"run"`},
		{"/ui/new-job", []string{"json", `{"id":"new","run":` + editedRun + `}`, "save", ""}, "/v1/jobs/new", `"run"`},
	} {
		r.dropDeployments()
		replies := r.submitTwice(c.path, r.must(200, "GET", c.path, "").form(c.values...))
		for n, got := range replies {
			if got.StatusCode != 303 || got.Header.Get("Location") != replies[0].Header.Get("Location") {
				t.Errorf("submission %d of %s = %d to %q, want the same redirect", n, c.path, got.StatusCode, got.Header.Get("Location"))
			}
		}
		r.must(200, "GET", c.resource, "").expectText(t, c.want)
	}
}

func TestDialogsNeedTheirPlan(t *testing.T) { // U-08
	r := uiRig(t)
	r.must(201, "POST", "/v1/jobs", `{"id":"job","run":`+editedRun+`}`)
	for n, ask := range []string{"run", "delete-job"} {
		path := "/ui/jobs?id=metronome/job&ask=" + ask
		form := r.must(200, "GET", path, "").form("typed", "job")
		r.must(200, "PUT", "/v1/jobs/job", `{"id":"job","description":"`+strings.Repeat("x", n+1)+`","run":`+editedRun+`}`)
		r.submit(200, path, form).expectText(t, "The plan has been updated.")
	}
}

func TestResumeNamesTheAppsThatStaySuspended(t *testing.T) {
	r := uiRig(t)
	for _, id := range []string{"/g/first", "/g/second"} {
		r.must(201, "PUT", "/v2/apps"+id, `{"cmd":"run"}`)
		r.must(200, "PUT", "/v2/apps"+id+"?force=true", `{"instances":0}`)
	}
	r.must(200, "GET", "/ui/apps/g?ask=resume&id=/g", "").unfolded().expectText(t, "Keeps /g/first suspended")
}

func TestRestoreWarnsOfATakenServicePort(t *testing.T) {
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/old", `{"cmd":"run","instances":0,"portDefinitions":[{"port":10001}]}`)
	r.must(200, "DELETE", "/v2/apps/old?force=true", "")
	r.must(201, "PUT", "/v2/apps/new", `{"cmd":"run","instances":0,"portDefinitions":[{"port":10001}]}`)
	r.must(200, "GET", "/ui/apps?ask=restore&id=/old", "").unfolded().expectText(t, "Roll back /old to v1?",
		"because another app has taken 10001")
}

func TestRunDialogShowsParametersExceptSecrets(t *testing.T) {
	r := uiRig(t)
	r.must(201, "POST", "/v1/workflows", `{"id":"flow","parameters":{"WHO":"all","N":1,"PASS":"hunter2"},
		"steps":[{"id":"a","run":`+editedRun+`}]}`)
	form := url.Values{"preview": {""}, "parameter.WHO": {"42"}, "parameter.N": {"2"}, "parameter.PASS": {""}}
	page := r.submit(200, "/ui/jobs?ask=run&id=workflow/flow", form).expectText(t, `run /flow N=2 'WHO="42"'<`)
	if strings.Contains(page.body, "hunter2") {
		t.Errorf("the dialog shows the default of a secret parameter:\n%s", page.body)
	}
}

func TestLargeDeploymentBeginsWithTheAppThatHoldsItUp(t *testing.T) {
	r := uiRig(t)
	r.now = func() time.Time { return time.Now().Add(time.Minute) } // A short wait is no problem.

	var apps []string
	for n := range 8 {
		apps = append(apps, fmt.Sprintf(`{"id":"done-%d","cmd":"run","instances":0}`, n))
	}
	r.must(200, "PUT", "/v2/groups/g", `{"apps":[`+strings.Join(apps, ",")+`,{"id":"waits","cmd":"run"}]}`)

	page := r.must(200, "GET", "/ui/deployments/"+gjson.Get(r.must(200, "GET", "/v2/deployments", "").body, "0.id").Str, "").body
	if waits, done := strings.Index(page, `data-key="/g/waits"`), strings.Index(page, `data-key="/g/done-0"`); waits < 0 || done < waits {
		t.Errorf("the waiting app is not the first row:\n%s", page)
	}
	r.must(200, "GET", "/ui/history", "").expectText(t, `<details class="fold"><summary>Apps</summary>`, "created /g/waits")
}

func TestAppShowsItsHostWithoutAGateway(t *testing.T) {
	r := uiRig(t)
	r.must(201, "POST", "/v2/apps", `{"id":"/web","cmd":"run","labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"shop"}}`)
	r.must(200, "GET", "/ui/apps/web", "").expectText(t, `<span id="url">shop</span>`)
}

// A reload after a failover must not end a safe mode that the user has never seen.
func TestConfirmationEndsOnlyTheSafeModeThatItHasShown(t *testing.T) { // U-14
	fingerprint := func(since core.Timestamp) string {
		st := state.New()
		st.SetSafeModes([]state.SafeMode{{Engine: core.Mesos, Cause: state.CauseHealthChecks, Since: since}})
		s, _ := staticServer(st)
		return uitest.FormValues(get(s, "GET", "/ui/apps?ask=safe-mode&id=now").Body.String()).Get("planned")
	}

	if first := fingerprint(start); first != fingerprint(start) || first == fingerprint(start+1000) {
		t.Errorf("the fingerprint %q does not depend on exactly the start of safe mode", first)
	}
}
