package cli

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/types"
)

func describeEstate(e *Estate) (list []string) {
	for _, d := range e.Definitions {
		line := fmt.Sprint(d.Kind, " ", filepath.Base(d.Source), " ", strings.TrimPrefix(d.ID, d.Source), d.DependsOn)
		if d.Invalid != "" {
			line += " invalid"
		} else if d.Violations != "" {
			line += " violations"
		}
		list = append(list, line)
	}
	return list
}

const (
	estatePod     = `{"id": "/pod", "containers": [{"name": "c", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": "a"}}}]}`
	estateJob     = `{"id": "report", "run": {"cmd": "run a", "cpus": 1, "mem": 32}}`
	estateChronos = `{"name": "backup", "command": "a", "parents": ["dump"], "successCount": 3, "lastSuccess": ""}`
)

func TestReadEstateFromFiles(t *testing.T) {
	files := map[string][2]string{ // content, and the definitions that it yields
		"app.json":     {`{"app": {"id": "web", "cmd": "run a"}}`, "app app.json /web[]"},
		"apps.json":    {`{"apps": [{"id": "/web", "cmd": "run a"}, {"id": "/web", "cmd": "run b"}]}`, "app apps.json /web[]|app apps.json /web[]"},
		"broken.json":  {`{"id": `, "file broken.json [] invalid"},
		"chronos.json": {"[" + estateChronos + "]", "job chronos.json chronos/backup[chronos/dump]"},
		"empty.json":   {"[ ]\n", ""},
		"group.yaml": {"id: /shop\ndependencies: [/db]\ngroups: [{id: a, apps: [{id: b, cmd: run}, 7]}, {id: empty}]",
			"app group.yaml /shop/a/b[/db]|file group.yaml [] invalid"},
		"job.json":  {estateJob + `{"id": "Bad Job", "run": {}}`, "job job.json metronome/report[]|job job.json metronome/Bad Job[] invalid"},
		"pods.json": {`[` + estatePod + `, {"id": "/pod", "spec": ` + estatePod + `}]`, "pod pods.json /pod[]|pod pods.json /pod[]"},
		"public.json": {strings.Replace(estatePod, "{", `{"scheduling": {"placement": {"acceptedResourceRoles": ["slave_public"]}},`, 1),
			"pod public.json /pod[]"},
		"rules.json":   {`{"id": "/a", "cmd": "run a", "backoffFactor": 0.5}`, "app rules.json /a[] invalid"},
		"running.json": {`{"id": "/a", "cmd": "run a", "backoffFactor": 0.5, "version": "2020-01-01T00:00:00.000Z"}`, "app running.json /a[] violations"},
		"types.json":   {`{"cmd": "run a", "cpus": "many"}`, "app types.json [] invalid"},
	}
	dir := filepath.Join(t.TempDir(), "nested")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(files[name][0]), 0o600); err != nil {
			t.Fatal(err)
		}
		want = append(want, strings.FieldsFunc(files[name][1], func(r rune) bool { return r == '|' })...)
	}
	e, err := ReadEstate(t.Context(), Sources{Names: []string{filepath.Dir(dir)}}, Connection{})
	if err != nil {
		t.Fatal(err)
	}
	if got := describeEstate(e); !slices.Equal(got, want) {
		t.Errorf("ReadEstate() =\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if _, err := ReadEstate(t.Context(), Sources{Names: []string{filepath.Join(dir, "missing.json")}}, Connection{}); err == nil {
		t.Error("ReadEstate() of a missing file succeeded, want an error")
	}
}

func TestReadEstateFromServer(t *testing.T) {
	t.Setenv("STADION_CONFIG", filepath.Join(t.TempDir(), "none"))
	responses := map[string]string{
		// Marathon 1.4 repeats the ports and artifacts in deprecated fields.
		"/v2/groups": `{"id": "/", "apps": [{"id": "/web", "cmd": null, "ports": [10000], "portDefinitions": [{"port": 10000}],
			"uris": ["http://a/b"], "fetch": [{"uri": "http://a/b"}], "version": "2017-01-01T00:00:00.000Z", "container": {"type": "DOCKER",
			"docker": {"image": "a", "network": "BRIDGE", "portMappings": [{"containerPort": 80, "servicePort": 10000}]}}}], "pods": []}`,
		"/v2/pods": "[" + estatePod + "]", "/v1/scheduler/jobs": "[" + estateChronos + "]", "/scheduler/jobs": "[" + estateChronos + "]",
		"/v2/info": `{"name": "prod", "marathon_config": {"framework_name": "prod"}}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, exists := responses[r.URL.Path]; {
		case r.URL.Path == "/v1/jobs":
			http.Error(w, `{"message": "Not Authorized"}`, http.StatusForbidden)
		case exists && r.Method == http.MethodGet:
			fmt.Fprint(w, body)
		default:
			http.Error(w, `{"message": "not found"}`, http.StatusNotFound)
		}
	}))
	defer server.Close()
	e, err := ReadEstate(t.Context(), Sources{Names: []string{strings.Replace(server.URL, "//", "//me:hunter2@", 1)}}, Connection{})
	if err != nil {
		t.Fatal(err)
	}
	host := server.Listener.Addr().String()
	want := []string{"app " + host + " /web[]", "pod " + host + " /pod[]", "job " + host + " chronos/backup[chronos/dump]"}
	if got := describeEstate(e); !slices.Equal(got, want) || e.Framework != "prod" {
		t.Errorf("ReadEstate() = %q in the framework %q, want %q in prod", got, e.Framework, want)
	}
	if len(e.Remarks) != 1 || !strings.Contains(e.Remarks[0], "/v1/jobs") || strings.Contains(e.Remarks[0], "hunter2") {
		t.Errorf("Remarks = %q, want one about /v1/jobs without the password", e.Remarks)
	}
}

func TestMoveGate(t *testing.T) {
	a := &types.Assessment{Items: []types.AssessedItem{
		{ID: "/ok", Path: "/ok", Verdict: types.Moves}, {ID: "/no", Path: "/no", Verdict: types.CannotMove},
		{ID: "chronos/a b", Kind: assess.KindJob, Path: "/jobs/a-b", Verdict: types.NeedsAttention},
		{ID: "chronos/a_b", Kind: assess.KindJob, Path: "/jobs/a-b", Verdict: types.Moves}}}
	for anyway, want := range map[bool][3]bool{false: {false, true, true}, true: {false, false, true}} {
		gate := newMoveGate(a)
		gate.anyway = anyway
		if got := [3]bool{gate.blocker("/ok") != "", gate.blocker("/jobs/a-b") != "", gate.blocker("/no") != ""}; got != want {
			t.Errorf("with anyway = %t, the gate blocks %v of /ok, /jobs/a-b and /no, want %v", anyway, got, want)
		}
	}
}

func TestReadEstateSubstitutesVariables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "web.json")
	if err := os.WriteFile(file, []byte(`{"id": "/web", "cmd": "run", "instances": "${var.n}"}`), 0o600); err != nil {
		t.Fatal(err)
	}

	for want, variables := range map[string][]string{
		"": {"n=2"},
		"the variable n is not defined; pass --var NAME=VALUE or --var_file FILE": nil,
	} {
		e, err := ReadEstate(t.Context(), Sources{Names: []string{file}, Variables: variables}, Connection{})
		if err != nil || len(e.Definitions) != 1 || e.Definitions[0].Invalid != want {
			t.Errorf("ReadEstate() with %q = %+v, %v; want one definition with the problem %q", variables, e, err, want)
		}
	}
}

func TestReadEstateSuggestsHowToReachMarathon(t *testing.T) {
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()

	for source, want := range map[string]string{
		closed.URL:      "Check the URL",
		"marathon:8080": "starts with http://",
	} {
		_, err := ReadEstate(t.Context(), Sources{Names: []string{source}}, Connection{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ReadEstate(%q) = %v, want an error with %q", source, err, want)
		}
	}
}
