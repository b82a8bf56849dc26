package cli

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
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
	t.Setenv("STADION_CONFIG", filepath.Join(t.TempDir(), "config"))
	if err := os.WriteFile(configFile(), []byte("contexts: {a: {cafile: x}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, valid, validate, 0, `did you mean "caFile"`)
}

func TestUnusedVariableCausesAWarning(t *testing.T) {
	isolateConfig(t)
	const validate = "validate --offline --strict - --var tag=1"
	const app = `{"id": "a", "cmd": "run ${var.tag} $${var.literal} ${REGION}"}`
	expectOutput(t, app, validate, 0, "is valid")
	expectOutput(t, app, validate+" --var TAG=2", exitUsage, `no definition contains ${var.TAG}; did you mean "tag"?`)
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
