package ui

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"stadion/core"
	"stadion/marathonapi/types"
	"stadion/marathonapi/ui/uitest"
)

// testForm is the editor of an app or job as a browser holds it between two requests.
type testForm struct {
	stored definition
	id     core.PathID // empty for a new app or job
	layout func(definition, bool) []*part

	values url.Values
	result definition
	errors string
}

func openForm(stored definition) *testForm {
	return (&testForm{stored: stored, id: "/web", layout: appParts}).request(http.MethodGet)
}

func openNewForm() *testForm {
	return (&testForm{stored: blankDefinition("/"), layout: appParts}).request(http.MethodGet)
}

func openJobForm(stored definition) *testForm {
	return (&testForm{stored: stored, id: "/report", layout: jobParts}).request(http.MethodGet)
}

// submit sets alternating names and texts, and replaces the values of the form with those of the rendered response.
func (f *testForm) submit(pairs ...string) *testForm {
	for n := 0; n < len(pairs); n += 2 {
		f.values.Set(pairs[n], pairs[n+1])
	}
	return f.request(http.MethodPost)
}

func (f *testForm) request(method string) *testForm {
	posted, err := url.ParseQuery(f.values.Encode())
	if err != nil {
		panic(err)
	}

	p := &page{r: &http.Request{Method: method, PostForm: posted}}
	e := p.newEditor(f.id, revision{Definition: f.stored}, f.layout)
	_ = p.readEditor(&e) // The form has the errors.
	p.switchView(&e)
	p.Data = &e

	var page strings.Builder
	set := templates()["editor"]
	if err := errors.Join(set.ExecuteTemplate(&page, "editor state", p), set.ExecuteTemplate(&page, "definition", &e)); err != nil {
		panic(err)
	}

	f.values, f.result, f.errors = uitest.FormValues(page.String()), definition(e.JSON), ""
	for _, failure := range e.FieldErrors() {
		f.errors += failure.Text
	}
	return f
}

// add appends a row to a list, and types alternating column names and texts into it.
func (f *testForm) add(list string, pairs ...string) *testForm {
	rows := f.submit("do", "add:"+list).values["rows."+list]
	key, _, _ := strings.Cut(rows[len(rows)-1], ":")
	for n := 0; n < len(pairs); n += 2 {
		f.values.Set(list+"."+key+"."+pairs[n], pairs[n+1])
	}
	return f.submit()
}

func (f *testForm) expect(t *testing.T, want string) {
	t.Helper()
	if f.errors != "" {
		t.Errorf("the form has the errors %q", f.errors)
	}
	sameJSON(t, f.result, want)
}

// awkwardText generates values that an input cannot show as they are, among ordinary ones.
var awkwardText = rapid.SampledFrom([]string{"plain", "a=b", " padded ", "two\nlines", "cr\r\nlf", `"quoted"`, `"a\nb"`, "<&>", "é\t", "",
	"\nfirst", "nul\x00", "cr\ronly"})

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
			"labels": map[string]string{"VIP_0": text(), "other": "x"}})
		d.Set("constraints.-1", []string{"rack", "is", text()})
		d.Set("healthChecks.-1", map[string]any{"protocol": "MESOS_HTTPS", "path": fmt.Sprint("/h", n), "port": 1 + n, "timeoutSeconds": 3})
		d.Set("container.volumes.-1", map[string]any{"containerPath": fmt.Sprint("/f", n), "content": text()})
		d.Set("container.volumes.-1", map[string]any{"containerPath": fmt.Sprint("data", n), "mode": "RW",
			"persistent": map[string]any{"size": 1 + n, "type": "mount"}})
		d.Set("container.volumes.-1", map[string]any{"containerPath": fmt.Sprint("/d", n), "hostPath": fmt.Sprint("data", n), "mode": "RO"})
	}
	return d
}

// formEdit replaces the text of an input, which should set one path of the definition.
type formEdit struct {
	input, text string
	path        string
	value       any
}

func typeWord(input, path string, number int) formEdit {
	return formEdit{input, fmt.Sprint("/new", number), path, fmt.Sprint("/new", number)}
}

func typeNumber(input, path string, number int) formEdit {
	return formEdit{input, fmt.Sprint(number), path, number}
}

// listFormEdits returns the possible edits of the entry n. The number makes the new values unique.
func listFormEdits(_ *testForm, n, number int) []formEdit {
	at := func(pattern string) string { return strings.ReplaceAll(pattern, "#", fmt.Sprint(n)) }
	volume := func(offset int, path string) string {
		return fmt.Sprintf("container.volumes.%d.%s", 1+3*n+offset, path)
	}
	word := fmt.Sprint("new", number)
	return []formEdit{
		typeNumber("mem", "mem", number),
		typeWord("image", "container.docker.image", number),
		typeWord(at("args.#.value"), at("args.#"), number),
		typeWord(at("env.#.value"), at("env.V#"), number),
		typeWord(fmt.Sprintf("labels.%d.value", n+1), at("labels.L#"), number),
		{at("ports.#.host"), word, at("labels.HAPROXY_#_VHOST"), word},
		{at("ports.#.vip"), word + ":1", at("container.portMappings.#.labels.VIP_0"), word + ":1"},
		typeNumber(at("ports.#.number"), at("container.portMappings.#.containerPort"), number),
		typeWord(at("ports.#.name"), at("container.portMappings.#.name"), number),
		typeWord(at("healthChecks.#.target"), at("healthChecks.#.path"), number),
		typeNumber(at("healthChecks.#.interval"), at("healthChecks.#.intervalSeconds"), number),
		typeWord(at("files.#.path"), volume(0, "containerPath"), number),
		typeWord(at("files.#.content"), volume(0, "content"), number),
		typeNumber(at("volumes.#.size"), volume(1, "persistent.size"), number),
		typeWord(at("volumes.#.mount"), volume(2, "containerPath"), number),
		typeWord(at("constraints.#.value"), at("constraints.#.2"), number),
		typeWord("secrets.0.target", "container.volumes.0.containerPath", number),
		typeWord("secrets.1.source", "secrets.db.source", number),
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
		d.Set("dependencies.-1", map[string]any{"id": fmt.Sprint("/parent", n), "unknown": n})
		d.Set(fmt.Sprint("run.env.V", n), awkwardText.Draw(t, "variable"))
		d.Set(fmt.Sprint("labels.L", n), awkwardText.Draw(t, "label"))
	}
	return d
}

// listJobFormEdits is like listFormEdits for a job.
func listJobFormEdits(f *testForm, n, number int) []formEdit {
	imagePath := "run.docker.image"
	if f.stored.Get("run.ucr").Exists() {
		imagePath = "run.ucr.image.id"
	}
	return []formEdit{
		typeWord("run.cmd", "run.cmd", number),
		typeWord("image", imagePath, number),
		typeWord("cron", "schedules.0.cron", number),
		typeWord("timezone", "schedules.0.timezone", number),
		{"timezone", "america/new_york", "schedules.0.timezone", "America/New_York"},
		typeNumber("run.cpus", "run.cpus", number),
		typeNumber("run.mem", "run.mem", number),
		typeNumber("run.disk", "run.disk", number),
		typeWord(fmt.Sprintf("env.%d.value", n), fmt.Sprint("run.env.V", n), number),
		typeWord(fmt.Sprintf("labels.%d.value", n), fmt.Sprint("labels.L", n), number),
		typeWord(fmt.Sprintf("dependencies.%d.id", n), fmt.Sprintf("dependencies.%d.id", n), number),
		typeWord("secrets.0.source", "run.secrets.db.source", number),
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
// The user may clear an input before typing its replacement, add and remove rows, and edit another value in the JSON in between.
func checkRandomEdits(t *rapid.T, f *testForm, entryCount int, listEdits func(f *testForm, entry, number int) []formEdit) {
	want, entries := f.stored, rapid.IntRange(0, entryCount-1)
	if f.submit().result.Get("@ugly").Raw != want.Get("@ugly").Raw {
		t.Fatalf("opening the form changed the definition to %s", f.result)
	}

	for step := range rapid.IntRange(1, 4).Draw(t, "steps") {
		edit := rapid.SampledFrom(listEdits(f, entries.Draw(t, "entry"), 100+step)).Draw(t, "edit")
		switch rapid.SampledFrom([]string{"nothing", "clear", "JSON", "blank row", "removed row"}).Draw(t, "detour") {
		case "clear":
			f.submit(edit.input, "")
		case "JSON":
			other := rapid.SampledFrom(listEdits(f, entries.Draw(t, "other entry"), 200+step)).Draw(t, "other edit")
			d := definition(f.submit("do", "view:json").values.Get("json"))
			d.Set(other.path, other.value)
			want.Set(other.path, other.value)
			f.submit("json", string(d), "do", "view:form")
		case "blank row":
			f.submit("do", "add:"+rapid.SampledFrom([]string{"env", "labels", "secrets", "ports", "volumes", "files"}).Draw(t, "list"))
		case "removed row":
			rows := f.add("env", "name", "GONE").values["rows.env"]
			f.submit("do", "remove:env:"+strings.Split(rows[len(rows)-1], ":")[0])
		}

		if !f.values.Has(edit.input) && !strings.HasPrefix(edit.input, "ports.") { // Ports hide their unused column.
			t.Fatalf("the form has no input %s", edit.input)
		}
		want.Set(edit.path, edit.value)
		if got := f.submit(edit.input, edit.text).result; f.errors != "" || !reflect.DeepEqual(got.Map(), want.Map()) {
			t.Fatalf("errors %q\ngot  %s\nwant %s", f.errors, got.Get("@ugly"), want.Get("@ugly"))
		}
	}
}

// A new row changes only the values that it shows (U-54).
func TestAddingRows(t *testing.T) {
	for _, c := range []struct {
		from, list string
		cells      []string
		want       string
	}{
		{`{"env":{"S":{"secret":"s"}}}`, "env", []string{"name", " A.B ", "value", "x=y\r\nz"},
			`{"env":{"S":{"secret":"s"},"A.B":"x=y\nz"}}`},
		{`{}`, "env", []string{"name", "EMPTY"}, `{"env":{"EMPTY":""}}`},
		{`{}`, "ports", []string{"number", "53/udp", "name", "dns"}, `{"portDefinitions":[{"port":53,"protocol":"udp","name":"dns"}]}`},
		{`{"container":{"docker":{}}}`, "ports", []string{"number", "80"},
			`{"container":{"docker":{},"portMappings":[{"containerPort":80}]},"networks":[{"mode":"container/bridge"}]}`},
		{`{}`, "ports", []string{"host", "a.example, b.example"},
			`{"portDefinitions":[{"port":0}],"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"a.example,b.example"}}`},
		{`{"labels":{"HAPROXY_GROUP":"internal"},"portDefinitions":[{}]}`, "ports", []string{"host", "a"},
			`{"portDefinitions":[{},{"port":0}],"labels":{"HAPROXY_GROUP":"internal","HAPROXY_1_VHOST":"a"}}`},
		{`{}`, "healthChecks", []string{"type", "Command", "target", "true"},
			`{"healthChecks":[{"protocol":"COMMAND","command":{"value":"true"},"intervalSeconds":10,"timeoutSeconds":5}]}`},
		{`{}`, "volumes", []string{"name", "/a", "mount", "/b", "access", "Read-only"},
			`{"container":{"type":"MESOS","volumes":[{"hostPath":"/a","containerPath":"/b","mode":"RO"}]}}`},
		{`{}`, "volumes", []string{"name", "data", "size", "2G"},
			`{"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":2048}}]}}`},
		{`{}`, "constraints", []string{"field", "rack", "operator", "LIKE", "value", "a b"}, `{"constraints":[["rack","LIKE","a b"]]}`},
		{`{}`, "secrets", []string{"target", "./key", "source", "shop/db"},
			`{"secrets":{"db":{"source":"shop/db"}},"container":{"type":"MESOS","volumes":[{"containerPath":"key","secret":"db"}]}}`},
		{`{"secrets":{"a":{"source":"shop/db"}}}`, "secrets", []string{"target", "PW", "source", "shop/db"},
			`{"secrets":{"a":{"source":"shop/db"}},"env":{"PW":{"secret":"a"}}}`},
		{`{"container":{"volumes":[{"hostPath":"/h"}]}}`, "files", []string{"path", "/c"},
			`{"container":{"volumes":[{"hostPath":"/h"},{"containerPath":"/c","content":""}]}}`},
		{`{"args":["-c","a\nb",""," a"]}`, "args", []string{"value", "new"}, `{"args":["-c","a\nb",""," a","new"]}`},
	} {
		openForm(definition(c.from)).add(c.list, c.cells...).expect(t, c.want)
	}
}

func TestEditingAndRemovingRows(t *testing.T) {
	const secrets = `{"secrets":{"a":{"source":"x"},"b":{"source":"y"},"unused":{"source":"z"}},
		"env":{"A":{"secret":"a"},"B":{"secret":"b"},"C":{"secret":"a"}}}`
	for _, c := range []struct {
		from   string
		inputs []string
		want   string
	}{
		{`{"mem":1}`, []string{"mem", ""}, `{}`},
		{`{"container":{"type":"DOCKER","docker":{"image":"x"}}}`, []string{"image", ""}, `{}`},
		{`{"container":{"type":"MESOS","docker":{"image":"x","forcePullImage":true}}}`, []string{"image", ""},
			`{"container":{"type":"MESOS","docker":{"forcePullImage":true}}}`},
		{`{"healthChecks":[{"protocol":"MESOS_HTTPS","path":"/a","port":9}]}`, []string{"healthChecks.0.type", "TCP"},
			`{"healthChecks":[{"protocol":"MESOS_TCP","port":9}]}`},
		{`{"container":{"volumes":[{"containerPath":"/a","content":"x\r\ny"}]}}`, []string{"files.0.content", "x\r\nz"},
			`{"container":{"volumes":[{"containerPath":"/a","content":"x\r\nz"}]}}`},
		{`{"container":{"volumes":[{"content":""},{"containerPath":"d","persistent":{}},{"secret":"s"},{"hostPath":"d"}]}}`,
			[]string{"do", "remove:volumes:0"}, `{"container":{"volumes":[{"content":""},{"secret":"s"}]}}`},
		{secrets, []string{"do", "remove:secrets:1"},
			`{"secrets":{"a":{"source":"x"},"unused":{"source":"z"}},"env":{"A":{"secret":"a"},"C":{"secret":"a"}}}`},
		{secrets, []string{"secrets.0.source", "new", "secrets.1.target", "/b"},
			`{"secrets":{"a":{"source":"x"},"b":{"source":"y"},"unused":{"source":"z"},"new":{"source":"new"}},
			"env":{"A":{"secret":"new"},"C":{"secret":"a"}},"container":{"type":"MESOS","volumes":[{"secret":"b","containerPath":"/b"}]}}`},
		{`{"portDefinitions":[{"port":1},{"port":2,"labels":{"c":"d"}}],"healthChecks":[{"portIndex":1}],
			"labels":{"HAPROXY_0_VHOST":"a","HAPROXY_0_AUTH":"x","HAPROXY_1_VHOST":"b","traefik.portIndex":"1"}}`,
			[]string{"do", "remove:ports:0"}, `{"portDefinitions":[{"port":2,"labels":{"c":"d"}}],"healthChecks":[{"portIndex":0}],
			"labels":{"HAPROXY_0_VHOST":"b","traefik.portIndex":"0"}}`},
	} {
		openForm(definition(c.from)).submit(c.inputs...).expect(t, c.want)
	}

	// A host that was typed and deleted leaves no group, which would publish the service ports.
	const stored = `{"portDefinitions":[{"port":1}]}`
	openForm(stored).submit("ports.0.host", "shop.example").submit("ports.0.host", "").expect(t, stored)
}

func TestRowsRejectMistakes(t *testing.T) {
	const stored = `{"env":{"PLAIN":"1","PW":{"secret":"db"}},"secrets":{"db":{"source":"db"}},"container":{"docker":{"image":"x"}},
		"portDefinitions":[{},{}],"healthChecks":[{"portIndex":0}]}`
	for want, f := range map[string]*testForm{
		"cannot contain a space":    openForm(stored).add("env", "name", "export B"),
		"Enter a name.":             openForm(stored).add("env", "value", "1"),
		"PW appears twice.":         openForm(stored).add("env", "name", "PW"),
		"PLAIN appears twice.":      openForm(stored).add("secrets", "target", "PLAIN", "source", "db"),
		"A appears twice.":          openForm(`{"env":{"A":"1","A":"2"}}`),
		"path of a secret":          openForm(stored).add("secrets", "target", "X"),
		"Enter a port":              openForm(stored).add("ports", "number", "http"),
		"without a scheme":          openForm(stored).add("ports", "host", "http://a"),
		"Enter a path such as":      openForm(stored).add("healthChecks", "target", "x"),
		"Enter a size.":             openForm(stored).add("volumes", "name", "x", "mount", "/x"),
		"the image keeps its data":  openForm(stored).add("volumes", "name", "x", "size", "1"),
		"Enter a field":             openForm(stored).add("constraints", "value", "x"),
		"Enter a number":            openForm(stored).submit("mem", "NaN"),
		"A health check still uses": openForm(stored).submit("do", "remove:ports:0"),
	} {
		if !strings.Contains(f.errors, want) {
			t.Errorf("the errors are %q, want %q", f.errors, want)
		}
		if !f.submit("do", "view:json").values.Has("view") {
			t.Errorf("the form with the error %q was replaced with the JSON", want)
		}
	}
}

func TestLongListsAreKept(t *testing.T) {
	var d definition
	for n := range maxRows {
		d.Set(fmt.Sprint("env.V", n), "x")
		d.Set(fmt.Sprint("labels.L", n), "x")
		for path, element := range map[string]string{"args": `"x"`, "portDefinitions": `{"labels":{"VIP_0":"a:1"}}`, "healthChecks": `{}`,
			"constraints": `[]`, volumesPath: `{"hostPath":"/a"}`} {
			d.Set(path+".-1", json.RawMessage(element))
		}
	}

	f := openForm(d).submit("do", "add:env")
	if !strings.Contains(f.errors, "more than 300 entries") {
		t.Errorf("adding a row to a full list has the errors %q", f.errors)
	}

	d.Set("env.MORE", "x")
	if f = openForm(d).submit(); f.values.Has("rows.env") || f.result.Get("@ugly").Raw != string(d) {
		t.Error("the form shows or changes a list over the limit")
	}
}

func TestKindsFillInRows(t *testing.T) {
	const size = `"instances":1,"cpus":0.1,"mem":128,`
	const timing = `"intervalSeconds":10,"timeoutSeconds":5`
	web := func(port int) string {
		return fmt.Sprintf(`{"id":"/",`+size+`"networks":[{"mode":"container/bridge"}],
			"healthChecks":[{"protocol":"HTTP","path":"/",`+timing+`}],
			"container":{"type":"DOCKER","docker":{"image":"nginx"},"portMappings":[{"containerPort":%d,"name":"http"}]}}`, port)
	}

	// An image serves its port, in whichever order the user types.
	openNewForm().submit("image", "nginx").expect(t, web(80))
	openNewForm().submit("ports.0.number", "8080").submit("image", "x").submit("image", "").submit("image", "nginx").expect(t, web(8080))
	openNewForm().submit("do", "view:json").submit("do", "view:form").submit("image", "nginx").expect(t, web(80))
	openNewForm().submit("kind", "database").submit("kind", "web", "image", "nginx").expect(t, web(80))

	openNewForm().submit("kind", "worker", "cmd", "run").expect(t, `{"id":"/",`+size+`"cmd":"run","portDefinitions":[]}`)
	openNewForm().submit("kind", "database").
		submit("id", "/shop/db", "image", "postgres", "ports.0.number", "5432", "volumes.0.mount", "/var/db").
		expect(t, `{"id":"/shop/db",`+size+`"networks":[{"mode":"container/bridge"}],"healthChecks":[{"protocol":"TCP",`+timing+`}],
			"container":{"type":"DOCKER","docker":{"image":"postgres"},
			"portMappings":[{"containerPort":5432,"name":"db","labels":{"VIP_0":"/shop/db:5432"}}],
			"volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1024}},
				{"containerPath":"/var/db","hostPath":"data","mode":"RW"}]}}`)
}

func TestNewDatabaseGetsAVIP(t *testing.T) {
	for _, c := range []struct{ port, vip, want, wantError string }{
		{"5432", "", "/shop/db:5432", ""},
		{"5432/tcp", "", "/shop/db:5432", ""},
		{"", "orders:5432", "orders:5432", ""},
		{"", "", "", "Enter the port at which other apps reach the database."},
	} {
		f := openNewForm().submit("kind", "database").submit("id", "/shop/db", "cmd", "run", "ports.0.number", c.port, "ports.0.vip", c.vip)
		if got := f.result.Get("portDefinitions.0.labels.VIP_0").Str; got != c.want || f.errors != c.wantError {
			t.Errorf("%+v: the VIP is %q, and the errors are %q", c, got, f.errors)
		}
	}
}

func TestPastingAnEnvFile(t *testing.T) {
	const file = "\uFEFF# comment\r\nexport OLD = 2 # note\r\n\r\nDB=\"x\"\r\n" +
		"KEY='a\r\n $b\\n'\r\nESC=\"a\\n\\\"\" # c\r\nURL=a#b=c\r\nEMPTY=\r\n"
	openForm(`{"env":{"OLD":"1","KEPT":"1"}}`).submit("do", "paste:env").submit("dotenv", file).
		expect(t, `{"env":{"OLD":"2","KEPT":"1","DB":"x","KEY":"a\n $b\\n","ESC":"a\n\"","URL":"a#b=c","EMPTY":""}}`)

	for text, want := range map[string]string{
		"A=1\nA=2":                         "A appears twice.",
		"A=1\n\nhunter2\n\n":               "Line 3 does not have the form NAME=value.",
		"A=\"1\nB=2":                       "Line 1 has no closing quote.",
		"A='1' 2":                          "Line 1 has text after its closing quote.",
		"A=“1”":                            "Line 1 has a typographic quote",
		strings.Repeat("A=1\n", maxRows+1): "Line 301 exceeds the limit",
	} {
		f := openForm(`{}`).submit("dotenv", text)
		if isKept := f.values.Has("dotenv") || f.values.Has("env.1.name"); !strings.Contains(f.errors, want) || !isKept {
			t.Errorf("%.20q has the errors %q, want %q and no loss of the text", text, f.errors, want)
		}
	}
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
