package handlers

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/ui/uitest"
)

// editorForm returns all values that a browser would submit from an editor.
func (a reply) editorForm() url.Values {
	form := uitest.FormValues(a.body)
	form.Del("once") // Each rendering has another value.
	return form
}

// editedObject describes an app, pod or job with two values that users can edit independently.
type editedObject struct {
	create, body string // a POST request
	editor       string
	resource     string // the path at which the object can be read and deleted
	fields       [2]string
}

const editedRun = `{"cmd":"run","cpus":0.1,"mem":32,"disk":0,"env":{"A":"0","B":"0"}}`

var editedObjects = map[string]editedObject{
	"app": {"/v2/apps", `{"id":"/a","cmd":"run\r\n ","instances":0,"env":{"A":"0","B":"0","C":" x\n"},
		"healthChecks":[{"protocol":"HTTPS","path":"/h"}]}`, "/ui/edit/a", "/v2/apps/a", [2]string{"env.A", "env.B"}},
	"pod": {"/v2/pods", `{"id":"/a","scaling":{"kind":"fixed","instances":0},"containers":[{"name":"c","resources":{"cpus":0.1,"mem":32},
		"exec":{"command":{"shell":"run"}},"environment":{"A":"0","B":"0"}}]}`, "/ui/edit/a", "/v2/pods/a",
		[2]string{"containers.0.environment.A", "containers.0.environment.B"}},
	"job": {"/v1/jobs", `{"id":"a","run":` + editedRun + `,"schedules":[{"id":"s","cron":"0 0 29 2 *"}]}`, "/ui/edit-job/metronome/a",
		"/v1/jobs/a", [2]string{"run.env.A", "run.env.B"}},
	"workflow": {"/v1/workflows", `{"id":"a","steps":[{"id":"s","run":` + editedRun + `}]}`, "/ui/edit-job/workflow/a",
		"/v1/workflows/a", [2]string{"steps.0.run.env.A", "steps.0.run.env.B"}},
	"Chronos job": {"/v1/scheduler/iso8601", `{"name":"a","command":"0","description":"0","schedule":"R/2099-01-01T00:00:00Z/P1D"}`,
		"/ui/edit-job/chronos/a", "/v1/scheduler/job/a", [2]string{"command", "description"}},
}

// editorRig is a server with one object.
type editorRig struct {
	*rig
	editedObject
}

func forEachEditor(t *testing.T, test func(r editorRig)) {
	for name, object := range editedObjects {
		t.Run(name, func(t *testing.T) {
			r := editorRig{uiRig(t), object}
			if got := r.do("POST", object.create, object.body); got.StatusCode >= 300 {
				t.Fatal(got.body)
			}
			test(r)
		})
	}
}

// edit opens the editor, and returns the form that saves a value in the field n.
func (r editorRig) edit(n int, value string) url.Values {
	form := r.must(200, "GET", r.editor+"?view=json", "").editorForm()
	d := editable.Definition(form.Get("json"))
	d.Set(r.fields[n], value)
	form.Set("json", string(d))
	form.Set("deploy", "")
	form.Set("save", "")
	return form
}

func (r editorRig) value(n int) string {
	body := r.must(200, "GET", r.resource, "").body
	return gjson.Get(body, "app."+r.fields[n]).Str + gjson.Get(body, r.fields[n]).Str
}

func TestSavingAnUnchangedFormChangesNothing(t *testing.T) {
	forEachEditor(t, func(r editorRig) {
		before := r.must(200, "GET", r.editor, "").editorForm()
		r.submit(303, r.editor, r.edit(0, "0"))
		form := r.must(200, "GET", r.editor, "").editorForm()
		form["deploy"], form["save"] = []string{""}, []string{""}
		r.submit(303, r.editor, form)
		if after := r.must(200, "GET", r.editor, "").editorForm(); after.Encode() != before.Encode() {
			r.Errorf("saving changed the form from version %s to %s: %v", before.Get("stamp"), after.Get("stamp"),
				specdiff.DiffFields([]byte(before.Get("json")), []byte(after.Get("json"))))
		}
	})
}

func TestSimultaneousEditsLoseNothing(t *testing.T) {
	rounds := 200
	if testing.Short() {
		rounds = 10
	}

	forEachEditor(t, func(r editorRig) {
		for round := 1; round <= rounds; round++ {
			// In every other round, both users change the same field.
			fields := [2]int{0, round % 2}
			values := [2]string{fmt.Sprint("a", round), fmt.Sprint("b", round)}
			forms := [2]url.Values{r.edit(fields[0], values[0]), r.edit(fields[1], values[1])}

			var statuses [2]int
			var users sync.WaitGroup
			for n, form := range forms {
				users.Go(func() {
					statuses[n] = r.do("POST", r.editor, form.Encode(), "Content-Type", "application/x-www-form-urlencoded").StatusCode
				})
			}
			users.Wait()

			accepted := 0
			for n, status := range statuses {
				if status != http.StatusSeeOther {
					continue
				}
				accepted++
				if got := r.value(fields[n]); got != values[n] {
					r.Fatalf("round %d: the accepted value %s was replaced with %s", round, values[n], got)
				}
			}
			if accepted != 1+round%2 {
				r.Fatalf("round %d: the statuses are %v, want success for each different field", round, statuses)
			}
		}
	})
}

func TestConflictStaysUntilTheUserDecides(t *testing.T) {
	forEachEditor(t, func(r editorRig) {
		mine := r.edit(0, "mine")
		r.submit(303, r.editor, r.edit(0, "theirs"))
		r.submit(303, r.editor, r.edit(1, "unrelated"))

		var page reply
		for range 2 {
			page = r.submit(409, r.editor, mine).expectText(r.T, "changed while you were editing", "theirs", "unrelated", " disabled>")
			mine = page.editorForm()
			mine.Set("deploy", "")
			mine.Set("save", "")
		}

		mine.Set("over", regexp.MustCompile(`name="over" value="([^"]+)"`).FindStringSubmatch(page.body)[1])
		r.submit(303, r.editor, mine)
		if got := r.value(0) + " " + r.value(1); got != "mine unrelated" {
			r.Errorf("the values are %s, want mine and the unrelated change", got)
		}
	})
}

func TestEditorDoesNotRecreateADeletedDefinition(t *testing.T) {
	forEachEditor(t, func(r editorRig) {
		form := r.edit(0, "mine")
		r.do("DELETE", r.resource, "")
		r.submit(409, r.editor, form).expectText(r.T, "was deleted while you were editing", `"mine"`)
		r.must(404, "GET", r.editor, "")
	})
}

func TestJobEditorKeepsAConcurrentPause(t *testing.T) {
	forEachEditor(t, func(r editorRig) {
		key, isJob := strings.CutPrefix(r.editor, "/ui/edit-job/")
		if !isJob {
			return
		}

		form := r.edit(0, "mine")
		r.must(200, "POST", "/v2/jobs/"+key+"/pause", "")
		r.submit(303, r.editor, form)
		if job := r.must(200, "GET", "/v2/jobs/"+key, "").body; !gjson.Get(job, "paused").Bool() || r.value(0) != "mine" {
			r.Errorf("want a paused job with the edit, got %s", job)
		}
	})
}

func TestSecretFormReplacesOnlyTheVersionThatItShowed(t *testing.T) {
	r := uiRig(t)
	r.secrets = plainSecrets{}
	const page = "/ui/set-secret/db"
	r.must(200, "PUT", "/v2/secrets/db", "first")
	form := r.must(200, "GET", page, "").form("replaces", "db", "value", "mine")

	r.must(200, "PUT", "/v2/secrets/db", "theirs")
	again := r.submit(409, page, form).expectText(t, "replaced the secret db in the meantime").form("replaces", "db", "value", "mine")
	r.submit(303, page, again)

	again = r.must(200, "GET", page, "").form("replaces", "db", "value", "mine")
	r.must(200, "DELETE", "/v2/secrets/db", "")
	r.submit(409, page, again).expectText(t, "was deleted in the meantime")
}

func TestScalingNeedsNoPreviewOfTheTypedCount(t *testing.T) {
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"run","instances":0}`)
	const dialog = "/ui/apps/web?ask=scale&id=/web"
	r.submit(200, dialog, url.Values{"value": {"2"}, "previewed": {"2"}, "planned": {"old"}}).expectText(t, "The plan has been updated.")
	r.submit(303, dialog, r.must(200, "GET", dialog, "").form("value", "2", "previewed", ""))
}

func TestScalingNeedsTheCountThatItHasShown(t *testing.T) { // U-08
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"run","instances":1}`)
	r.dropDeployments()
	const dialog = "/ui/apps/web?ask=scale&id=/web"
	form := r.must(200, "GET", dialog, "").form("value", "2", "previewed", "")

	r.must(200, "PUT", "/v2/apps/web", `{"instances":10}`)
	r.dropDeployments()
	again := r.submit(200, dialog, form).expectText(t, "The plan has been updated.")
	r.must(200, "GET", "/v2/apps/web", "").expectText(t, `"instances":10,`)
	r.submit(303, dialog, again.form("value", "2"))
}

func TestScalingSeveralAppsNeedsTheirCounts(t *testing.T) { // U-08
	for _, ids := range []string{"id=/shop", "id=/shop/api&id=/shop/web"} {
		r := uiRig(t)
		r.must(201, "PUT", "/v2/apps/shop/api", `{"cmd":"run","instances":1}`)
		r.must(201, "PUT", "/v2/apps/shop/web", `{"cmd":"run","instances":1}`)
		r.dropDeployments()
		dialog := "/ui/apps/shop?ask=scale&" + ids
		form := r.must(200, "GET", dialog, "").form("value", "2x", "previewed", "")

		r.must(200, "PUT", "/v2/apps/shop/web", `{"instances":10}`)
		r.dropDeployments()
		again := r.submit(200, dialog, form).expectText(t, "Nothing was changed.")
		r.must(200, "GET", "/v2/apps/shop/web", "").expectText(t, `"instances":10,`)
		r.submit(303, dialog, again.form("value", "2x"))
		r.must(200, "GET", "/v2/apps/shop/web", "").expectText(t, `"instances":20,`)
	}
}

func TestEditorSaysThatPastedTextWasNotSaved(t *testing.T) {
	for name, c := range map[string]struct{ button, want string }{
		"app": {"deploy", "Nothing was deployed."},
		"job": {"save", "Nothing was saved."},
	} {
		r := editorRig{uiRig(t), editedObjects[name]}
		r.must(201, "POST", r.create, r.body)
		r.dropDeployments()

		form := r.must(200, "GET", r.editor, "").editorForm()
		form.Set("dotenv", "PASTED=1")
		if strings.Contains(r.submit(200, r.editor, form).body, c.want) {
			t.Errorf("a mere import into the %s says %q", name, c.want)
		}

		form.Set(c.button, "")
		form = r.submit(200, r.editor, form).expectText(t, c.want).editorForm()
		form.Set(c.button, "")
		r.submit(303, r.editor, form)
		r.must(200, "GET", r.resource, "").expectText(t, `"PASTED":"1"`)
	}
}

func TestDialogWithoutEffectCannotBeConfirmed(t *testing.T) {
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"run","instances":0}`)
	for dialog, button := range map[string]string{"suspend": "", "scale&value=0": `<button class="main" aria-disabled="true">`} {
		path := "/ui/apps/web?id=/web&ask=" + dialog
		page := r.must(200, "GET", path, "").expectText(t, "No changes.")
		if got := regexp.MustCompile(`<button class="main"[^>]*>`).FindString(page.body); got != button {
			t.Errorf("%s has the button %q, want %q", dialog, got, button)
		}
		r.submit(200, path, page.form()).expectText(t, "There is nothing to change.")
	}
}

func TestJobFormShowsTheNextRun(t *testing.T) {
	r := editorRig{uiRig(t), editedObjects["job"]}
	r.must(201, "POST", r.create, r.body)
	r.submit(200, r.editor, r.must(200, "GET", r.editor, "").editorForm()).expectText(t, "Next run", "-02-29T00:00:00")
}

func TestFormTakesOverTheValuesOfOthers(t *testing.T) {
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"run","env":{"B":"1"}}`)
	form := r.must(200, "GET", "/ui/edit/web", "").editorForm()
	form.Set("env.0.value", "mine")
	r.must(200, "PUT", "/v2/apps/web?force=true", `{"instances":0,"env":{"A":"theirs","B":"1"}}`)
	r.dropDeployments()

	form = r.submit(200, "/ui/edit/web", form).editorForm()
	if got := form.Get("instances") + " " + form.Get("env.0.name") + "=" + form.Get("env.0.value"); got != "0 B=mine" {
		t.Fatalf("the form shows %q, want the new count, and the edit in its old input", got)
	}

	form.Set("instances", "1")
	r.submit(200, "/ui/edit/web", form).expectText(t, "changed while you were editing")
	form.Set("deploy", "")
	r.submit(303, "/ui/edit/web", form)
	r.must(200, "GET", "/v2/apps/web", "").expectText(t, `"instances":1,`, `"A":"theirs"`, `"B":"mine"`)
}

func TestDatabaseGetsTheRoleOfItsGroup(t *testing.T) {
	r := uiRig(t)
	form := r.must(200, "GET", "/ui/new", "").editorForm()
	form.Set("kind", "database")
	form = r.submit(200, "/ui/new", form).editorForm()
	maps.Copy(form, url.Values{"id": {"/shop/db"}, "cmd": {"run"}, "ports.0.number": {"5432"}})
	r.submit(200, "/ui/new", form).expectText(t, "Address for other apps", "Down during the change")

	form.Set("deploy", "")
	r.submit(303, "/ui/new", form)
	r.must(200, "GET", "/v2/apps/shop/db", "").expectText(t, `"role":"shop"`, `"VIP_0":"/shop/db:5432"`, `"persistent"`)
}

func TestEditAndRetryOpensAnEarlierDefinition(t *testing.T) {
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"failed","instances":1}`)
	r.must(200, "PUT", "/v2/apps/web?force=true", `{"cmd":"live","instances":0}`)
	form := r.must(200, "GET", "/ui/edit/web?from=v1", "").expectText(t, "Changes cmd.").editorForm()
	if got := form.Get("cmd") + " " + form.Get("instances"); got != "failed 0" {
		t.Errorf("the form has %q, want the earlier command and the current count", got)
	}
}

func TestJobFormExplainsAnInvalidName(t *testing.T) {
	h := guardedServer(t, uiRig(t).Server)
	form := url.Values{"view": {"form"}, "id": {"/team/My Job"}, "run.cmd": {"run"}}
	req := httptest.NewRequest(http.MethodPost, "/ui/new-job", strings.NewReader(form.Encode()))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("X-Actor", "owner")
	got := httptest.NewRecorder()
	if h.ServeHTTP(got, req); !strings.Contains(got.Body.String(), "Enter a name such as /reports/daily") {
		t.Errorf("want the rule for names, got %s", got.Body)
	}
}

// POST /v2/apps stores no port index for an app that leaves its ports to the server.
func TestEditAddsAPortIndexOnlyIfItIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		path      string
		value     any
		wantIndex bool
	}{
		"variable":          {path: "env.A", value: "1"},
		"path of the check": {path: "healthChecks.0.path", value: "/other"},
		"index":             {path: "healthChecks.0.portIndex", value: 0, wantIndex: true},
		"second port":       {path: "portDefinitions.1.port", value: 0, wantIndex: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := uiRig(t)
			r.must(201, "POST", "/v2/apps", editedObjects["app"].body)
			r.dropDeployments()

			form := r.must(200, "GET", "/ui/edit/a?view=json", "").editorForm()
			d := editable.Definition(form.Get("json"))
			d.Set(c.path, c.value)
			d.Set("mem", 64)
			form.Set("json", string(d))
			form.Set("deploy", "")
			r.submit(303, "/ui/edit/a", form)

			if hasIndex := r.app("/a").HealthChecks[0].PortIndex != nil; hasIndex != c.wantIndex {
				t.Errorf("the health check has a port index: %t, want %t", hasIndex, c.wantIndex)
			}
		})
	}
}
