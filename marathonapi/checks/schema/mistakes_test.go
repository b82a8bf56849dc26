package schema

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
)

func findMistakes(t *testing.T, kind Kind, text string) *Mistakes {
	t.Helper()
	return FindMistakes(kind, parseJSON(t, []byte(text)).(object), Locate([]byte(text))[0])
}

func TestUnknownFieldsGetSuggestions(t *testing.T) {
	for _, test := range []struct {
		kind             Kind
		text, field, end string
	}{
		{App, `{"memory": 1}`, "memory", `did you mean "mem"?`},
		{App, `{"command": "serve", "container": {}}`, "command", `did you mean "args"?`},
		{App, `{"command": ["serve"]}`, "command", `did you mean "args"?`},
		{App, `{"command": "sleep 9"}`, "command", `"cmd" for a shell command?`},
		{App, `{"container": {"docker": {"command": "serve"}}}`, "container.docker.command", `"args", outside of "container"?`},
		{Job, `{"run": {"command": "serve", "docker": {}}}`, "run.command", `did you mean "args"?`},
		{App, `{"cpu": 1}`, "cpu", `did you mean "cpus"?`},
		{App, `{"healthcheck": {}}`, "healthcheck", `did you mean "healthChecks"?`},
		{App, `{"health_checks": []}`, "health_checks", `did you mean "healthChecks"?`},
		{App, `{"instnaces": 1}`, "instnaces", `did you mean "instances"?`},
		{App, `{"replicas": 1}`, "replicas", `did you mean "instances"?`},
		{App, `{"evn": {}}`, "evn", `did you mean "env"?`},
		{App, `{"port": 80}`, "port", `did you mean "portDefinitions"?`},
		{App, `{"image": "a"}`, "image", `did you mean "container.docker.image"?`},
		{App, `{"volumes": []}`, "volumes", `did you mean "container.volumes"?`},
		{App, `{"minimumHealthCapacity": 1}`, "minimumHealthCapacity", `"upgradeStrategy.minimumHealthCapacity"?`},
		{App, `{"resources": {"cpus": 1, "mem": 1}}`, "resources", "move its fields up one level"},
		{App, `{"container": {"docker": {"volumes": []}}}`, "container.docker.volumes", `"container.volumes"?`},
		{App, `{"container": {"env": {}}}`, "container.env", "move it to the top level"},
		{App, `{"healthChecks": [{}, {"interval": 1}]}`, "healthChecks[1].interval", `"intervalSeconds"?`},
		{App, `{"container": {"volumes": [{"persistent": {"sise": 1}}]}}`, "container.volumes[0].persistent.sise",
			`"size"?`},
		{App, `{"env": {"A": {"secrets": "a"}}}`, "env.A.secrets", `did you mean "secret"?`},
		{App, `{"id": "a", "name": "a"}`, "name", "is ignored"},
		{App, `{"color": "red"}`, "color", "is ignored"},
		{Pod, `{"instances": 2}`, "instances", `did you mean "scaling.instances"?`},
		{Pod, `{"containers": [{"cpus": 2}]}`, "containers[0].cpus", `"containers[0].resources.cpus"?`},
		{Pod, `{"containers": [{"env": {}}]}`, "containers[0].env", `did you mean "environment"?`},
		{Group, `{"groups": [{"apps": [{"image": "a"}]}]}`, "groups[0].apps[0].image",
			`"groups[0].apps[0].container.docker.image"?`},
		{Job, `{"cmd": "a"}`, "cmd", `"cmd"; did you mean "run.cmd"?`},
		{Job, `{"schedule": "a"}`, "schedule", `did you mean "schedules"?`},
		{Workflow, `{"steps": [{"dependsOn": []}]}`, "steps[0].dependsOn", `did you mean "after"?`},
		{ChronosJob, `{"cmd": "a"}`, "cmd", `is ignored; did you mean "command"?`},
	} {
		got := findMistakes(t, test.kind, test.text).Warnings
		if len(got) != 1 || !strings.HasPrefix(got[0].Message, fmt.Sprintf("unknown field %q", test.field)) ||
			!strings.HasSuffix(got[0].Message, test.end) {
			t.Errorf("FindMistakes(%s) = %v, want one warning about %s that ends with %s", test.text, got, test.field,
				test.end)
		}
	}
}

func TestRepeatedFieldIsSeriousIfItLosesAValue(t *testing.T) {
	for text, want := range map[string]string{
		`{"env": {"A": "1"}, "env": {"B": "1"}}`:  "env",
		`{"env": {"A": "1", "A": "2", "A": "2"}}`: "env.A",
		`{"args": ["a"], "args": ["b"]}`:          "args",
		`{"env": {"A": "1"}, "env": { "A":"1" }}`: "",
		`{"_note": "a", "_note": "b"}`:            "",
	} {
		if got := strings.Join(findMistakes(t, App, text).MisspelledFields, " "); got != want {
			t.Errorf("FindMistakes(%s).MisspelledFields = %q, want %q", text, got, want)
		}
	}
}

func TestValidDefinitionsHaveNoMistakes(t *testing.T) {
	check := func(name string, kind Kind, text []byte) {
		if m := findMistakes(t, kind, string(text)); len(m.Warnings) > 0 || m.HasWrongTypes() {
			t.Errorf("FindMistakes(%s) = %v, %v, want none", name, m.Warnings, m.wrongTypes)
		}
	}
	forEachExample(t, check)
	check("comments", App, []byte(`{"$schema": "a", "_comment": 1, "container": {"//": 1}, "x-shared": {"a": 1}}`))
	check("a response", Group, []byte(`{"pods": [{"spec": 1}], "apps": [{"tasks": [{"host": "a"}], "storeUrls": []}]}`))
	check("free keys", Workflow, []byte(`{"labels": {"memory": "a"}, "parameters": {"a": {"b": 1}}}`))
}

func TestWarningsAreLimited(t *testing.T) {
	definition := object{}
	for n := range 10 * maxMistakes {
		definition[fmt.Sprint(n, strings.Repeat("a", 1000))] = n
	}
	got := FindMistakes(App, definition, nil).Warnings
	if len(got) != maxMistakes || len(got[0].Message) > 200 {
		t.Errorf("FindMistakes returned %d warnings of %d bytes, want %d short ones", len(got), len(got[0].Message),
			maxMistakes)
	}
}

func TestLocate(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\t\"b\": \"x\\n\",\n\t\"a\":\n[1,\n{\"c\": 1}]}\n\n[{},\n{\"a\": []}]":       "[[3 5] [7 7] [8 8]]",
		"# comment\nb: &x [1, {c: 1}]\na: *x\n---\n---\n- a:\n  - 1\n  - d: 1\n    c: 1": "[[3 2] [6 9]]",
	} {
		var got [][]int
		for _, l := range Locate([]byte(text)) {
			got = append(got, []int{l.At("a").Line(), l.At("a", "1", "c").Line()})
		}
		if fmt.Sprint(got) != want {
			t.Errorf("Locate(%q) has the lines %v, want %s", text, got, want)
		}
	}
}

func TestExplainAsksForQuotes(t *testing.T) {
	m := findMistakes(t, App, `{"env": {"PORT": 80, "PORTS": "80", "EMPTY": null},
		"labels": {"a/b": true},
		"args": ["a", 1], "mem": "128",
		"instances": -1}`)
	got := fmt.Sprint(m.Explain([]core.Detail{
		{Path: "/env/PORT/secret", Errors: []string{"error.path.missing"}},
		{Path: "/labels/a/b", Errors: []string{"error.expected.jsstring"}},
		{Path: "/args(1)", Errors: []string{"error.expected.jsstring"}},
		{Path: "/instances", Errors: []string{"error.min"}}}))
	want := `[{/args/1 [must be a string, not a number; put it in quotes (line 3)]} ` +
		`{/env/EMPTY [must be a string; write "" for an empty value (line 1)]} ` +
		`{/env/PORT [must be a string, not a number; put it in quotes (line 1)]} ` +
		`{/labels/a/b [must be a string, not a boolean; put it in quotes (line 2)]} ` +
		`{/mem [must be a number, not a string; remove the quotes (line 3)]} {/instances [is too small (line 4)]}]`
	if got != want {
		t.Errorf("Explain() =\n%s\nwant\n%s", got, want)
	}
}
