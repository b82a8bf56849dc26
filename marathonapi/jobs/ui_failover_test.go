package jobs_test

import (
	"net/url"
	"path"
	"testing"
	"time"

	"stadion/marathonapi/ui/uitest"
)

// reloadAfterFailover submits a form, calls settle, and then sends the same request to a new leader. A browser does that if the user
// reloads the page because the first response was lost. The second request must change nothing.
func (r *rig) reloadAfterFailover(page string, values url.Values, settle func()) {
	r.Helper()
	form := uitest.FormValues(r.send("GET /ui/"+page, "").Body.String())
	for name, value := range values {
		form[name] = value
	}
	submit := func() (status, writes int) {
		before := r.writes
		w := r.send("POST /ui/"+page, form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
		return w.Code, r.writes - before
	}

	if status, writes := submit(); status != 303 || writes == 0 {
		r.Fatalf("the first submission of %s = %d with %d writes, want a change", page, status, writes)
	}
	settle()

	r.failOver(time.Second)
	r.api = r.newAPI()
	if status, writes := submit(); writes > 0 || status >= 500 {
		r.Errorf("the second submission of %s = %d with %d writes, want none", page, status, writes)
	}
}

func TestNoFormOfAJobActsTwiceAfterAFailover(t *testing.T) { // U-14
	const workflow = `{"id":"flow","steps":[{"id":"a","run":{` + small + `}}]}`
	for name, test := range map[string]func(r *rig){
		"create": func(r *rig) {
			r.reloadAfterFailover("new-job?view=json", url.Values{"json": {job("new", "", "")}, "save": {""}}, func() {})
		},
		"run that has finished": func(r *rig) {
			r.reloadAfterFailover("jobs?ask=run&id=metronome/report", nil, func() { r.finish("FINISHED") })
		},
		"run beside an active run": func(r *rig) {
			r.start("report")
			r.reloadAfterFailover("jobs?ask=run&id=metronome/report", nil, func() {})
		},
		"retry of a job": func(r *rig) {
			run := path.Base(r.start("report"))
			r.finish("FAILED")
			r.reloadAfterFailover("jobs?ask=retry-run&id=metronome/report/"+run, nil, func() { r.finish("FAILED") })
		},
		"retry of a workflow": func(r *rig) {
			r.must(201, "POST /v1/workflows", workflow)
			run := r.must(201, "POST /v1/workflows/flow/runs", "").Get("id").Str
			r.finish("FAILED")
			r.reloadAfterFailover("jobs?ask=retry-run&id=workflow/flow/"+run, nil, func() { r.finish("FAILED") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.create("report", "", "")
			test(r)
		})
	}
}

func TestNoFormOfAnAppActsTwiceAfterAFailover(t *testing.T) { // U-14
	deploy := func(json string) url.Values { return url.Values{"json": {json}, "deploy": {""}} }
	for page, values := range map[string]url.Values{
		"apps?ask=restart&id=/web":        nil,
		"apps?ask=rollback&id=/web":       nil,
		"apps?ask=scale&id=/web&value=2x": nil,
		"apps?ask=scale&id=/web":          {"value": {"+1"}}, // The user submits the value before its preview arrives.
		"apps?ask=kill&id=":               nil,
		"apps?ask=kill-scale&id=":         nil,
		"apps?ask=group&id=/&value=shop":  nil,
		"new?view=json":                   deploy(`{"id":"/new","cmd":"run","portDefinitions":[]}`),
		"edit/web?view=json":              deploy(`{"id":"/web","cmd":"third","instances":2,"portDefinitions":[]}`),
	} {
		t.Run(page, func(t *testing.T) {
			r := &releaseRig{rig: newRig(t)}
			settle := func() {
				for range 5 {
					r.startTasks()
					r.wait(10 * time.Second)
				}
			}
			r.must(201, "PUT /v2/apps/web", `{"cmd":"first","instances":2,"portDefinitions":[]}`)
			settle()
			r.must(200, "PUT /v2/apps/web", `{"cmd":"second"}`)
			settle()

			if page[len(page)-1] == '=' {
				page += r.must(200, "GET /v2/status/instances?app=/web", "").Get("rows.0.id").Str
			}
			r.reloadAfterFailover(page, values, settle)
		})
	}
}

// The editor merges an edit with the changes since it was opened, and a rollback leaves nothing that conflicts with that edit.
func TestEditIsNotDeployedAgainAfterItsRollback(t *testing.T) { // U-14
	r := &releaseRig{rig: newRig(t)}
	r.complete("POST /v2/changes", `{"verb":"deploy","definitions":[{"id":"/web","cmd":"good","portDefinitions":[]}]}`)

	edit := url.Values{"json": {`{"id":"/web","cmd":"bad","portDefinitions":[]}`}, "deploy": {""}}
	r.reloadAfterFailover("edit/web?view=json", edit, func() { r.complete("POST /v2/changes", change("rollback", "/web")) })
}
