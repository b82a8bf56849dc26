package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/jobs/workflows"
)

type object = map[string]any

// decode returns the result of the API's decoder for a definition: the normalized app or pod, or the error.
func decode(t *testing.T, kind Kind, definition any) string {
	t.Helper()
	body, err := json.Marshal(definition)
	if err != nil {
		t.Fatal(err)
	}
	rules := &definitions.Config{MesosRole: "marathon", DefaultNetworkName: "default", Features: map[string]bool{
		definitions.FeatureSecrets: true, definitions.FeatureExternalVolumes: true, definitions.FeatureGPUs: true}}
	now := core.NewTimestamp(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	var result any
	switch kind {
	case App:
		result, err = rules.CreateApp(body, state.New())
	case Pod:
		result, err = rules.CreatePod(body, state.New())
	case Group:
		_, err = rules.PutGroup(core.Root, body, false, state.New())
	case Job:
		_, err = metronome.Plan(dialect.NewOfflineCall(rules, now), body, true)
	case Workflow:
		_, err = workflows.Plan(dialect.NewOfflineCall(rules, now), body)
	case ChronosJob:
		_, err = chronos.Plan(chronos.Config{}, dialect.NewOfflineCall(rules, now), body, false, false)
	}
	if e, ok := errors.AsType[*core.Error](err); ok {
		return fmt.Sprint("error: ", e.Message, e.Details, e.Hints)
	}
	text, _ := json.Marshal(result)
	return string(text)
}

func compile(t *testing.T, kind Kind) *jsonschema.Schema {
	t.Helper()
	text, err := JSONSchema(kind)
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", parseJSON(t, text)); err != nil {
		t.Fatal(err)
	}
	compiled, err := compiler.Compile("schema.json")
	if err != nil {
		t.Fatalf("JSONSchema(%s) is not a valid schema: %v", kind, err)
	}
	return compiled
}

func parseJSON(t *testing.T, text []byte) any {
	t.Helper()
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// forEachExample calls test with the apps and pods that the tests of the decoders use.
func forEachExample(t *testing.T, test func(file string, kind Kind, text []byte)) {
	t.Helper()
	files, _ := filepath.Glob("../../definitions/testdata/definitions/*.json")
	if len(files) == 0 {
		t.Fatal("found no example definitions")
	}
	for _, file := range append(files, "../../definitions/testdata/every_app.json",
		"../../definitions/testdata/every_pod.json") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if request := gjson.GetBytes(text, "request"); request.Exists() {
			text = []byte(request.Raw)
		}
		kind := App
		if bytes.Contains(text, []byte(`"containers"`)) {
			kind = Pod
		}
		test(filepath.Base(file), kind, text)
	}
}

func TestEveryFieldIsDescribed(t *testing.T) {
	for _, kind := range Kinds {
		Of(kind).Walk(func(path string, f *Field) {
			if !strings.HasSuffix(f.Description, ".") || strings.Contains(f.Description, ". ") {
				t.Errorf("%s %s has the description %q, want one sentence", kind, path, f.Description)
			}
			if len(f.Types) == 0 && path != "steps[].when.value" {
				t.Errorf("%s %s has no type; remove it from the YAML file if the field no longer exists", kind, path)
			}
		})
	}
}

func TestSchemaAcceptsExamples(t *testing.T) {
	schemas := map[Kind]*jsonschema.Schema{App: compile(t, App), Pod: compile(t, Pod), Group: compile(t, Group)}
	forEachExample(t, func(file string, kind Kind, text []byte) {
		definition := parseJSON(t, text)
		if err := schemas[kind].Validate(definition); err != nil {
			t.Errorf("the %s schema rejects %s: %v", kind, file, err)
		}
		group := object{"id": "/", "groups": []any{object{"id": "a", "apps": []any{definition}}}}
		if err := schemas[Group].Validate(group); (err == nil) != (kind == App) {
			t.Errorf("validating a group with the %s %s returned %v", kind, file, err)
		}
	})
}

func TestSchemaAgreesWithDecoders(t *testing.T) {
	const run = `"run": {"cpus": 1, "mem": 32, "disk": 0, "cmd": "ls", "env": {"A": "b"}}`
	for _, test := range []struct {
		kind    Kind
		text    string
		isValid bool
	}{
		{App, `{"id": "a", "cmd": "ls", "args": null, "portDefinitions": [{"protocol": "TCP"}]}`, true},
		{App, `{"id": "a", "cmd": "ls", "unreachableStrategy": "disabled", "resourceLimits": {"cpus": 2}}`, true},
		{App, `{"id": "a", "cmd": "ls", "env": {"PORT": 80}}`, false},
		{App, `{"id": "a", "cmd": "ls", "mem": -1}`, false},
		{App, `{"id": "a", "cmd": "ls", "killSelection": "NEWEST"}`, false},
		{App, `{"cmd": "ls"}`, false},
		{Pod, `{"id": "a", "containers": [{"name": "c"}]}`, false},
		{Job, `{"id": "a", ` + run + `, "schedules": [{"id": "s", "cron": "* * * * *"}]}`, true},
		{Job, `{"id": "a", ` + run + `, "schedules": [{"id": "s", "cron": "* * * * *", "concurrencyPolicy": "allow"}]}`,
			false},
		{Job, `{"id": "a", ` + run + `, "cmd": "ls"}`, false},
		{Workflow, `{"id": "a", "parameters": {"n": [1]}, "steps": [{"id": "s", ` + run + `}, {"id": "t", "job": "j"}]}`,
			true},
		{ChronosJob, `{"name": "a", "command": "x", "cpus": "0.5", "schedule": "R/2026-01-01T00:00:00Z/P1D"}`, true},
	} {
		definition := parseJSON(t, []byte(test.text))
		if err := compile(t, test.kind).Validate(definition); (err == nil) != test.isValid {
			t.Errorf("Validate(%s) = %v, want valid: %t", test.text, err, test.isValid)
		}
		if got := decode(t, test.kind, definition); strings.HasPrefix(got, "error") == test.isValid {
			t.Errorf("decode(%s) = %s, want valid: %t", test.text, got, test.isValid)
		}
	}
}

// sample returns a value of a field's type that has only the required fields.
func sample(f *Field) any {
	switch {
	case f.allows(typeObject):
		value := object{}
		for _, child := range f.Fields {
			if child.Required {
				value[child.Name] = sample(child)
			}
		}
		return value
	case f.allows(typeArray):
		return []any{sample(f.Items)}
	case f.Enum != nil:
		return f.Enum[0]
	case f.allows(typeString):
		return "a"
	}
	return 64
}

// sampleWith returns a sample of f in which the field at a path has the given value.
func sampleWith(f *Field, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	switch path[0] {
	case "[]":
		return []any{sampleWith(f.Items, path[1:], value)}
	case "*":
		return object{"A": sampleWith(f.Values, path[1:], value)}
	}
	parent := sample(f).(object)
	parent[path[0]] = sampleWith(f.Field(path[0]), path[1:], value)
	if f.Field("provider") != nil && path[0] == "options" {
		parent["name"], parent["provider"] = "a", core.ProviderCSI // The provider selects the decoder of the options.
	}
	return parent
}

// TestDecodersReadEveryField checks that a value of the wrong type changes the decoder's result for each field.
func TestDecodersReadEveryField(t *testing.T) {
	// Like Marathon, the decoders accept any value for these fields.
	unchecked := func(path string) bool {
		return slices.ContainsFunc([]string{"storeUrls", "seccomp.unconfined", "command.shell", "when.value"},
			func(suffix string) bool { return strings.HasSuffix(path, suffix) })
	}
	for _, kind := range Kinds {
		Of(kind).Walk(func(path string, f *Field) {
			if f.ReadOnly || unchecked(path) {
				return
			}
			var wrong any = []any{}
			if f.allows(typeArray) {
				wrong = true
			}
			steps := strings.Split(strings.ReplaceAll(path, "[]", ".[]"), ".")
			with, without := sampleWith(Of(kind), steps, wrong), sampleWith(Of(kind), steps, nil)
			if f.Required || strings.HasSuffix(path, ".argv") {
				without = sampleWith(Of(kind), steps, sample(f))
			}
			if got := decode(t, kind, with); got == decode(t, kind, without) {
				t.Errorf("the decoder ignores the %s field %s: decode(%v) = %s", kind, path, with, got)
			}
		})
	}
}

// addDefaults sets the documented default of every omitted field in the objects of a value.
func addDefaults(value any, f *Field) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			addDefaults(item, f.element())
		}
	case object:
		for _, child := range f.Fields {
			if given, ok := value[child.Name]; ok {
				addDefaults(given, child)
			} else if child.Default != nil {
				value[child.Name] = child.Default
			}
		}
	}
}

func TestDefaultsAreThoseOfTheDecoders(t *testing.T) {
	forEachExample(t, func(file string, kind Kind, text []byte) {
		definition := parseJSON(t, text)
		want := decode(t, kind, definition)
		addDefaults(definition, Of(kind))
		if got := decode(t, kind, definition); got != want {
			t.Errorf("%s with explicit defaults decodes to\n%s\nwant\n%s", file, got, want)
		}
	})
}
