package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/marathonapi/checks/schema"
)

func TestDirectoriesAreReadCompletely(t *testing.T) {
	isolateConfig(t)
	t.Chdir(t.TempDir())
	err := errors.Join(os.MkdirAll("apps/a", 0o700), os.Mkdir("other", 0o700), os.Symlink("../other", "apps/link"),
		os.Symlink("..", "apps/a/loop"))
	for file, id := range map[string]string{"apps/a/x.JSON": "x", "other/y.yml": "y", "apps/z.jsn": "z", "copy.json": "x"} {
		err = errors.Join(err, os.WriteFile(file, []byte(`{"cmd": "run", "id": "`+id+`"}`), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"2 definitions are valid", "nor YAML: apps/z.jsn."} {
		expectOutput(t, "", "validate --offline --strict apps apps/a", 0, want)
	}
	expectOutput(t, "", "deploy apps copy.json", exitUsage, "/x is defined in both")
}

func TestIgnoredInputCausesAWarning(t *testing.T) {
	isolateConfig(t)
	const validate = "validate --offline --strict -"
	for fields, want := range map[string]string{
		`"labels": {"STADION_ROLBACK": "true"}`:                       `did you mean "STADION_ROLLBACK"`,
		`"labels": {"stadoin_canary": "1"}`:                           `did you mean "STADION_CANARY"`,
		`"labels": {"STADION_KILL_DELAY": "1"}`:                       `did you mean "STADION_KILL_DELAY_SECONDS"`,
		`"labels": {"STADION_JOB_CATCH_UP": "all"}`:                   `no effect on this app`,
		`"portDefinitions": [{"labels": {"STADION_MAX_BODY": "1m"}}]`: `top-level labels`,
		`"env": {"STADION_CANARY": "1"}`:                              `no effect as a variable`,
		`"env": {"A": "$STADION_BOUND_HST"}`:                          `did you mean "STADION_BOUND_HOST"`,
		`"mem": 64, "mem": 32`:                                        `"mem" is repeated`,
	} {
		expectOutput(t, `{"id": "a", "cmd": "run", `+fields+`}`, validate, exitUsage, want)
	}
	expectOutput(t, `{"id": "g", "apps": [], "pods": [{"id": "p"}]}`, validate, exitUsage, "pods of a group are ignored")
	const valid = `{"id": "a", "cmd": "run $STADION_BOUND_PORT1", "labels": {"STATION_NAME": "a", "STADION_CANARY": "1"}}`
	t.Setenv("STADION_TOKN", "a")
	expectOutput(t, valid, validate, 0, `did you mean "STADION_TOKEN"`)
	t.Setenv("STADION_SERVER", "a")
	expectOutput(t, valid, validate, 0, `unknown variable "STADION_SERVER"; correct or remove it`)
	t.Setenv("STADION_CONFIG", filepath.Join(t.TempDir(), "config"))
	if err := os.WriteFile(os.Getenv("STADION_CONFIG"), []byte("contexts: {a: {cafile: x}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, valid, validate, 0, `did you mean "caFile"`)
}

func TestUnusedVariableCausesAWarning(t *testing.T) {
	isolateConfig(t)
	const validate = "validate --offline --strict - --var tag=1"
	const app = `{"id": "a", "cmd": "run ${var.tag} $${var.literal} ${REGION}"}`
	expectOutput(t, app, validate, 0, "is valid")
	expectOutput(t, app, "validate --offline - --var TAG=2", exitUsage, `no definition contains ${var.TAG}; did you mean "tag"?`)
	expectOutput(t, app, validate+" --var tags=2", exitUsage, "no definition contains ${var.tags}\n")
	expectOutput(t, app, validate+" --var REGION=2", exitUsage, "no definition contains ${var.REGION}\n")
	expectOutput(t, app, validate+" --var literal=2", exitUsage, "no definition contains ${var.literal}")
	expectOutput(t, `{"id": "b", "cmd": "run"}`+app, validate, 0, "are valid")
}

func TestUnquotedPlaceholderGetsAdvice(t *testing.T) {
	isolateConfig(t)
	for _, app := range []string{`{"instances": ${var.n}}`, `{"instances": $N}`, `{"instances": {{n}}}`, "id: a\nports: [${var.n}]"} {
		expectOutput(t, app, "validate --offline --var n=2 -", exitUsage, "write a placeholder in quotes")
	}
	expectOutput(t, `{id: /flow, cmd: sleep 9}`, "validate --offline -", 0, "/flow is valid")
	expectOutput(t, `{"cmd": "$A",}`, "validate --offline -", exitUsage, "invalid character '}'")
}

func TestShippedFileKeepsItsBytes(t *testing.T) {
	isolateConfig(t)
	t.Chdir(t.TempDir())
	const script = "\ufeff#!/bin/sh\r\necho\r\n"
	if err := errors.Join(os.WriteFile("run.sh", []byte(script), 0o600), os.WriteFile("old.sh", []byte("a\n\xfc"), 0o600)); err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	if got, err := (&invocation{log: terminal.NewStream(&log)}).readShippedFile("run.sh"); got != script || err != nil {
		t.Errorf("readShippedFile() = %q, %v, want %q", got, err, script)
	}
	if want := "run.sh starts with a byte order mark and has Windows line endings"; !strings.Contains(log.String(), want) {
		t.Errorf("the note is %q, want %q", log.String(), want)
	}
	expectOutput(t, `{"id": "a", "cmd": "${var.s}"}`, "validate --offline --var s=@old.sh -", exitUsage,
		"old.sh: line 2: the text is not valid")
}

// groupFile returns a group with the given number of apps.
func groupFile(apps int) string {
	var file strings.Builder
	file.WriteString("id: /shop\napps:\n")
	for n := range apps {
		fmt.Fprintf(&file, "- {id: a%d, cmd: run}\n", n)
	}
	return file.String()
}

func TestDefinitionsPerFileAreLimited(t *testing.T) {
	isolateConfig(t)
	expectOutput(t, groupFile(maxDefinitionsPerFile-1), "validate --offline -", 0, "the group /shop is valid")
	expectOutput(t, groupFile(maxDefinitionsPerFile), "validate --offline -", exitUsage, "20001 definitions, and the limit is 20000")
}

func TestResultOfVariablesIsLimited(t *testing.T) {
	isolateConfig(t)
	const valueBytes = 1 << 20
	validate := "validate --offline - --var v=" + strings.Repeat("x", valueBytes)
	app := `{"id": "a", "cmd": "run", "args": ["` + strings.Repeat("${var.v}", 33) + `"]}`
	if text, code := run(t, app+app, strings.Fields(validate)...); code != exitUsage || !strings.Contains(text, "limit is 64 MiB") {
		t.Errorf("validate = exit code %d with %.200q, want the limit for variables", code, text)
	}
}

func TestDepthOfGroupsIsCheckedFirst(t *testing.T) {
	isolateConfig(t)
	nested := func(levels int) string {
		return strings.Repeat(`{"id": "g", "groups": [`, levels) + strings.Repeat("]}", levels)
	}
	expectOutput(t, nested(20), "validate --offline -", 0, "is valid")
	if _, err := parseDocuments("deep.json", []byte(nested(3000))); err == nil || !strings.Contains(err.Error(), "256 levels") {
		t.Errorf("parseDocuments() of 3000 nested groups = %v, want the limit", err)
	}
}

func TestCycleOfNewJobsIsNamed(t *testing.T) {
	startFakeServer(t, `{}`, http.NotFound)
	const job = `{"id": %q, "run": {"cmd": "run", "cpus": 1, "mem": 32}, "dependencies": [{"id": %q}]}`
	for _, command := range []string{"deploy -", "validate --offline -"} {
		expectOutput(t, fmt.Sprintf(job+job, "/a", "/b", "/b", "/a"), command, exitUsage, "/b and /a form a cycle")
	}
}

// The test compares allocated bytes, because they do not depend on the load of the machine.
func TestCostOfAFileFollowsItsSize(t *testing.T) {
	isolateConfig(t)
	repeat := func(head, line string) func(int) string {
		return func(count int) string {
			lines := []string{head}
			for n := range count {
				lines = append(lines, fmt.Sprintf(line, n))
			}
			return strings.Join(lines, "\n")
		}
	}
	allocated := func(file, want string) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if text, _ := run(t, file, "validate", "--offline", "-"); !strings.Contains(text, want) {
			t.Fatalf("the output is %.200q, want %q", text, want)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}

	for name, test := range map[string]struct {
		file func(count int) string
		want string
	}{
		"apps of a group":  {groupFile, "is valid"},
		"documents":        {repeat("", "---\nid: a%d\ncmd: run"), "are valid"},
		"workflow steps":   {repeat("id: w\nsteps:", "- {id: s%d, job: /shop/report}"), "steps, and the limit is 200"},
		"job dependencies": {repeat("id: j\nrun: {cmd: run, cpus: 1, mem: 32}\ndependencies:", "- {id: /shop/j%d}"), "stdin: "},
	} {
		small, large := allocated(test.file(500), test.want), allocated(test.file(4000), test.want)
		if large > 12*small {
			t.Errorf("8 times as many %s allocate %d times as much memory", name, large/small)
		}
	}
}

func TestNumberMayBeSpelledAsInYAML(t *testing.T) {
	if got, err := parseFieldValue(".5", schema.Of(schema.App).Field("cpus")); got != json.Number("0.5") || err != nil {
		t.Errorf("parseFieldValue(.5) = %v, %v, want 0.5", got, err)
	}
}

func TestPasswordOnStdinIsReadAsText(t *testing.T) {
	isolateConfig(t)
	var received atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		received.Store(password)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()

	for _, test := range []struct{ stdin, password, message string }{
		{"\ufeffpw\r\n", "pw", "stadion login"},
		{"\xff\xfep\x00w\x00\r\x00\n\x00", "pw", "stadion login"},
		{"pw \n", "pw ", "ends with white space"},
		{"p\xfc\n", "", "not valid UTF-8"},
	} {
		received.Store("")
		text, _ := run(t, test.stdin, "login", server.URL, "--user", "ann")
		if received.Load() != test.password || !strings.Contains(text, test.message) {
			t.Errorf("login with %q sent %q and printed %q, want %q and %q", test.stdin, received.Load(), text, test.password, test.message)
		}
	}
}
