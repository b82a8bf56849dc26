package handlers

import (
	"net/url"
	"strings"
	"sync"
	"testing"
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
