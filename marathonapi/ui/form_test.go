package ui

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"stadion/marathonapi/types"
)

// testForm is the editor of an app or job as a browser holds it between two previews.
type testForm struct {
	stored definition
	values url.Values
	errors string
	isJob  bool
}

func openForm(stored definition) *testForm {
	f := &testForm{stored: stored, values: url.Values{"json": {string(stored)}}}
	return f.preview()
}

func openJobForm(stored definition) *testForm {
	f := &testForm{stored: stored, values: url.Values{"json": {string(stored)}}, isJob: true}
	return f.preview()
}

// preview sets alternating names and texts, and replaces the values of the form with those of the server's response.
func (f *testForm) preview(pairs ...string) *testForm {
	for n := 0; n < len(pairs); n += 2 {
		f.values.Set(pairs[n], pairs[n+1])
	}
	posted := url.Values{}
	for name := range f.values {
		posted.Set(name, strings.ReplaceAll(f.values.Get(name), "\n", "\r\n"))
	}

	p := &page{r: &http.Request{PostForm: posted}}
	e := &editor{JSON: p.postedValue("json")}
	if f.isJob {
		_ = p.fillSections(e, jobSections, f.stored) // The inputs have the errors.
	} else {
		_ = p.syncForm(e, f.stored)
	}

	f.values, f.errors = url.Values{"json": {e.JSON}}, ""
	for _, s := range e.Sections {
		for _, in := range s.Inputs {
			f.values.Set(in.Name, in.Text)
			f.values.Set("was."+in.Name, in.Rendered)
			f.values.Set("removed."+in.Name, in.Removed)
			f.errors += in.Error
		}
	}
	return f
}

func (f *testForm) definition() definition { return definition(f.values.Get("json")) }

// lineOf returns the index of the first line of a field that has a prefix.
func (f *testForm) lineOf(field, prefix string) int {
	return slices.IndexFunc(strings.Split(f.values.Get(field), "\n"), func(line string) bool { return strings.HasPrefix(line, prefix) })
}

// awkwardText generates values that a line cannot show as they are, among ordinary ones.
var awkwardText = rapid.SampledFrom([]string{"plain", "a=b", " padded ", "two\nlines", "cr\r\nlf", `"quoted"`, `"a\nb"`, "<&>", "é\t", ""})

// drawDefinition generates an app whose lists have settings that the form does not show.
func drawDefinition(t *rapid.T) definition {
	d := definition(`{"id":"/web","instances":2,"cpus":0.25,"mem":64,"unknown":{"n":12345678901234567890},"killSelection":"OLDEST_FIRST",
		"networks":[{"mode":"container/bridge"}],"secrets":{"db":{"source":"shop/db"},"tls":{"source":"shop/tls"}},
		"env":{"PW":{"secret":"db"}},"labels":{"HAPROXY_GROUP":"internal"},"upgradeStrategy":{"minimumHealthCapacity":0.5},
		"container":{"type":"MESOS","docker":{"image":"web:1","forcePullImage":true},"volumes":[{"containerPath":"/tls","secret":"tls"}]}}`)
	for n := range rapid.IntRange(1, 3).Draw(t, "entries") {
		text := func() string { return awkwardText.Draw(t, "text") }
		d.Set(fmt.Sprint("env.V", n), text())
		d.Set(fmt.Sprint("labels.L", n), text())
		d.Set("args.-1", text())
		d.Set("container.portMappings.-1", map[string]any{"containerPort": 8000 + n, "protocol": "tcp", "hostPort": n,
			"labels": map[string]string{"VIP_0": text()}})
		d.Set("healthChecks.-1", map[string]any{"protocol": "MESOS_HTTPS", "path": fmt.Sprint("/h", n), "port": 1 + n, "timeoutSeconds": 3})
		d.Set("container.volumes.-1", map[string]any{"containerPath": fmt.Sprint("/f", n), "content": text()})
		d.Set("container.volumes.-1", map[string]any{"containerPath": fmt.Sprint("data", n), "mode": "RW",
			"persistent": map[string]any{"size": 1 + n, "type": "mount"}})
	}
	return d
}

// formEdit replaces a line of a field, which should set one path of the definition.
type formEdit struct {
	field string
	line  int
	text  string
	path  string
	value any
}

// listFormEdits returns the possible edits of the entry n. The number makes the new values unique.
func listFormEdits(f *testForm, n, number int) []formEdit {
	word := fmt.Sprint("new", number)
	variable, label := fmt.Sprint("V", n), fmt.Sprint("L", n)
	return []formEdit{
		{"mem", 0, fmt.Sprint(number), "mem", number},
		{"image", 0, word, "container.docker.image", word},
		{"args", n, word, fmt.Sprint("args.", n), word},
		{"env", f.lineOf("env", variable), variable + "=" + word, "env." + variable, word},
		{"labels", f.lineOf("labels", label), label + "=" + word, "labels." + label, word},
		{"hosts", 0, word, "labels.HAPROXY_0_VHOST", word},
		{"ports", n, fmt.Sprint(number), fmt.Sprintf("container.portMappings.%d.containerPort", n), number},
		{"healthChecks", n, "/" + word, fmt.Sprintf("healthChecks.%d.path", n), "/" + word},
		{"files", n, "/" + word, fmt.Sprintf("container.volumes.%d.containerPath", 1+2*n), "/" + word},
		{fmt.Sprint("content.", n), -1, word, fmt.Sprintf("container.volumes.%d.content", 1+2*n), word},
		{"volumes", n, fmt.Sprint("data", n, " ", number), fmt.Sprintf("container.volumes.%d.persistent.size", 2+2*n), number},
	}
}

func TestFormChangesOnlyWhatTheUserHasChanged(t *testing.T) {
	fixSeed(t)
	rapid.Check(t, func(t *rapid.T) {
		d := drawDefinition(t)
		checkRandomEdits(t, openForm(d), len(d.List("args")), listFormEdits)
	})
}

// drawJob generates a Metronome job with settings that the form does not show.
func drawJob(t *rapid.T) definition {
	d := definition(`{"id":"report","description":"d","unknown":{"n":12345678901234567890},
		"run":{"cpus":0.25,"mem":64,"disk":0,"env":{"PW":{"secret":"db"}},"secrets":{"db":{"source":"shop/db"}},
			"restart":{"policy":"NEVER"}},
		"schedules":[{"id":"s","cron":"0 3 * * *","timezone":"UTC","enabled":false,"concurrencyPolicy":"FORBID"}]}`)
	d.Set("run.cmd", "run "+awkwardText.Draw(t, "command"))
	if rapid.Bool().Draw(t, "has a Docker image") {
		d.Set("run.docker", map[string]any{"image": "report:1", "forcePullImage": true})
	} else {
		d.Set("run.ucr", map[string]any{"image": map[string]any{"id": "report:1", "forcePull": true}})
	}
	for n := range rapid.IntRange(1, 3).Draw(t, "entries") {
		d.Set(fmt.Sprint("run.env.V", n), awkwardText.Draw(t, "variable"))
		d.Set(fmt.Sprint("labels.L", n), awkwardText.Draw(t, "label"))
	}
	return d
}

// listJobFormEdits is like listFormEdits for a job.
func listJobFormEdits(f *testForm, n, number int) []formEdit {
	word, variable, label := fmt.Sprint("new", number), fmt.Sprint("V", n), fmt.Sprint("L", n)
	imagePath := "run.docker.image"
	if f.stored.Get("run.ucr").Exists() {
		imagePath = "run.ucr.image.id"
	}
	return []formEdit{
		{"run.cmd", -1, word, "run.cmd", word},
		{"image", 0, word, imagePath, word},
		{"cron", 0, word, "schedules.0.cron", word},
		{"timezone", 0, word, "schedules.0.timezone", word},
		{"run.cpus", 0, fmt.Sprint(number), "run.cpus", number},
		{"run.mem", 0, fmt.Sprint(number), "run.mem", number},
		{"run.disk", 0, fmt.Sprint(number), "run.disk", number},
		{"run.env", f.lineOf("run.env", variable), variable + "=" + word, "run.env." + variable, word},
		{"labels", f.lineOf("labels", label), label + "=" + word, "labels." + label, word},
	}
}

func TestJobFormChangesOnlyWhatTheUserHasChanged(t *testing.T) {
	fixSeed(t)
	rapid.Check(t, func(t *rapid.T) {
		d := drawJob(t)
		checkRandomEdits(t, openJobForm(d), len(d.Get("labels").Map()), listJobFormEdits)
	})
}

// checkRandomEdits types random edits into a form, and compares the result with a definition that is edited directly by its paths.
// The user may clear a line before typing its replacement, and may edit another value in the JSON before the preview arrives.
func checkRandomEdits(t *rapid.T, f *testForm, entryCount int, listEdits func(f *testForm, entry, number int) []formEdit) {
	want, entries := f.stored, rapid.IntRange(0, entryCount-1)
	if f.preview().definition() != want {
		t.Fatalf("opening the form changed the definition to %s", f.definition())
	}

	for step := range rapid.IntRange(1, 6).Draw(t, "steps") {
		edit := rapid.SampledFrom(listEdits(f, entries.Draw(t, "entry"), 100+step)).Draw(t, "edit")
		lines := strings.Split(f.values.Get(edit.field), "\n")
		typeLine := func(text string) {
			if edit.line < 0 {
				lines = []string{text}
			} else {
				lines[edit.line] = text
			}
			f.values.Set(edit.field, strings.Join(lines, "\n"))
		}

		if rapid.Bool().Draw(t, "clears the line first") {
			typeLine("")
			f.preview()
		} else if rapid.Bool().Draw(t, "edits the JSON too") {
			other := rapid.SampledFrom(listEdits(f, entries.Draw(t, "other entry"), 200+step)).Draw(t, "other edit")
			if d := f.definition(); other.path != edit.path {
				d.Set(other.path, other.value)
				want.Set(other.path, other.value)
				f.values.Set("json", string(d))
			}
		}

		typeLine(edit.text)
		want.Set(edit.path, edit.value)
		if got := f.preview().definition(); f.errors != "" || !reflect.DeepEqual(got.Map(), want.Map()) {
			t.Fatalf("errors %q\ngot  %s\nwant %s", f.errors, got.Get("@ugly"), want.Get("@ugly"))
		}
	}
}

func TestUnfinishedLineKeepsEditOfJSON(t *testing.T) {
	f := openForm(`{"env":{"A":"1","B":"old"}}`).preview("env", "A=1\nB=old\nNEW")
	f.preview("json", `{"env":{"A":"1","B":"new"}}`).preview("env", "A=1\nB=old\nNEW=1")
	sameJSON(t, f.definition(), `{"env":{"A":"1","B":"new","NEW":"1"}}`)
}

func TestContentFollowsItsFile(t *testing.T) {
	const file = `{"containerPath":"/a","content":"x\r\ny"}`
	f := openForm(`{"container":{"volumes":[` + file + `]}}`)
	f.preview("json", `{"container":{"volumes":[{"containerPath":"/new","content":"n"},`+file+`]}}`, "content.0", "x\nz")
	sameJSON(t, f.definition(), `{"container":{"volumes":[{"containerPath":"/new","content":"n"},
		{"containerPath":"/a","content":"x\r\nz"}]}}`)
}

func TestVariablesRejectMistakes(t *testing.T) {
	const stored = `{"env":{"PLAIN":"1","PW":{"secret":"db"}},"secrets":{"db":{"source":"db"}}}`
	for _, c := range [][2]string{{"env", "A =1"}, {"env", "export B=1"}, {"env", "# E=1"}, {"env", "PW=1"}, {"secrets", "PLAIN=db"}} {
		if f := openForm(stored).preview(c[:]...); f.errors == "" || f.definition() != stored {
			t.Errorf("%s accepted %q: %s", c[0], c[1], f.definition())
		}
	}
}

func TestFormLimitsRemovedElements(t *testing.T) {
	f := openForm(`{}`)
	for round := range 2 {
		var lines []string
		for n := range maxListEntries {
			lines = append(lines, fmt.Sprint("/", round, n))
		}
		f.preview("healthChecks", strings.Join(lines, "\n")).preview("healthChecks", "")
	}
	if got := strings.Count(f.values.Get("removed.healthChecks"), `"position"`); got != maxListEntries {
		t.Errorf("the form keeps %d removed elements, want %d", got, maxListEntries)
	}
}

func TestNewImageServesItsPort(t *testing.T) {
	app := func(port int) string {
		return fmt.Sprintf(`{"networks":[{"mode":"container/bridge"}],
			"container":{"type":"DOCKER","docker":{"image":"nginx"},"portMappings":[{"containerPort":%d}]}}`, port)
	}
	sameJSON(t, openForm(`{}`).preview("image", "nginx").definition(), app(80))
	sameJSON(t, openForm(`{}`).preview("image", "nginx", "ports", "8080").definition(), app(8080))
	sameJSON(t, openForm(`{}`).preview("ports", "8080").preview("image", "nginx").definition(), app(8080))
	retyped := openForm(`{}`).preview("image", "x", "ports", "8080").preview("image", "").preview("image", "nginx")
	sameJSON(t, retyped.definition(), app(8080))
	sameJSON(t, openForm(`{}`).preview("image", "nginx").preview("image", "").definition(), `{}`)
}

func TestCopyTakesNoAddress(t *testing.T) {
	labels := map[string]string{"HAPROXY_GROUP": "external", "team": "shop"}
	want := definition(`{"id":"/web-copy","portDefinitions":[{"port":0,"labels":{"a":"b"}}]}`)
	want.Set("labels", labels)

	maps.Copy(labels, map[string]string{"HAPROXY_0_VHOST": "shop.example", "HAPROXY_1_PATH": "/a", "traefik.frontend.rule": "Host:a"})
	original := definition(`{"id":"/web","portDefinitions":[{"port":10001,"labels":{"a":"b","VIP_0":"/web:80"}}]}`)
	original.Set("labels", labels)
	sameJSON(t, copyDefinition(types.StatusDetail{Row: types.Row{ID: "/web"}, Definition: original.JSON()}), string(want))
}

// fixSeed makes rapid draw the same cases in every run of a test, unless -rapid.seed selects others.
func fixSeed(t *testing.T) {
	seed := flag.Lookup("rapid.seed").Value
	if seed.String() != "0" {
		return
	}

	if err := seed.Set("1"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = seed.Set("0") })
}
