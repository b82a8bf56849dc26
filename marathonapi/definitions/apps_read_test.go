package definitions

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"stadion/core"
)

// walk calls visit for every value below the root, with its path and a way to replace it in the tree.
func walk(v any, at *path, visit func(p *path, v any, replace func(any))) {
	switch x := v.(type) {
	case map[string]any:
		for _, k := range sortedKeys(x) {
			old := x[k]
			visit(at.field(k), old, func(n any) { x[k] = n })
			x[k] = old
			walk(old, at.field(k), visit)
		}
	case []any:
		for i := range x {
			old := x[i]
			visit(at.at(i), old, func(n any) { x[i] = n })
			x[i] = old
			walk(old, at.at(i), visit)
		}
	}
}

// wrongTypedValue returns a value of a different type than v, and the error key that Marathon reports for it.
func wrongTypedValue(v any) (any, string) {
	switch v.(type) {
	case string:
		return 17.5, errString
	case float64:
		return "x", errNumber
	case bool:
		return "x", errBoolean
	case []any:
		return map[string]any{}, errArray
	}
	return []any{}, errObject
}

// otherAnswer lists the union fields, which produce different errors and are tested separately.
var otherAnswer = map[string]bool{"/env/A": true, "/env/B": true, "/environment/A": true, "/environment/B": true,
	"/containers(0)/environment/A": true, "/resourceLimits/cpus": true, "/resourceLimits/mem": true,
	"/containers(0)/resourceLimits/cpus": true, "/containers(0)/resourceLimits/mem": true, "/scaling/kind": true,
	"/container/volumes(2)/external/provider": true, "/container/volumes(3)/external/provider": true,
	"/check/exec/command/shell": true, "/containers(0)/exec/command/shell": true}

// every lists the two bodies that use every field, with the functions that parse them.
var every = []struct {
	file string
	read func([]byte) error
}{
	{"testdata/every_app.json", func(b []byte) error { _, err := (&Config{}).CreateApp(b, newTree()); return err }},
	{"testdata/every_pod.json", func(b []byte) error { _, err := (&Config{}).CreatePod(b, newTree()); return err }},
}

func loadTree(t *testing.T, file string) any {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func details(err error) (string, validationDetails) {
	var e *core.Error
	if !errors.As(err, &e) {
		return fmt.Sprint(err), nil
	}
	return e.Message, e.Details
}

// violatesSchema reports whether an error names a schema violation, in its details or as a hint.
func violatesSchema(err error, path, key string) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && (e.Message == msgInvalidJSON && validationDetails(e.Details).contains(path, key) ||
		validationDetails(e.Hints).contains(path, key))
}

// validationDetails holds the details of a validation error.
type validationDetails []core.Detail

func (v validationDetails) contains(path, text string) bool {
	for _, d := range v {
		if d.Path == path {
			for _, e := range d.Errors {
				if e == text {
					return true
				}
			}
		}
	}
	return false
}

func TestEveryFieldPassesTheSchema(t *testing.T) {
	for _, e := range every {
		text, err := os.ReadFile(e.file)
		if err != nil {
			t.Fatal(err)
		}
		// The bodies combine mutually exclusive fields, so they violate rules, but they must satisfy the schema.
		if msg, d := details(e.read(text)); msg != core.ValidationFailedMessage {
			t.Errorf("%s: error = %s %v, want NotValidMessage", e.file, msg, d)
		}
	}
}

// wordFields maps each enum field to the error for a value of the wrong type.
var wordFields = map[string]string{"ipProtocol": errEnum,
	"killSelection": errEnum, "kind": errEnum,
	"mode": errEnum, "network": errEnum, "operator": errEnum, "protocol": errEnum, "scheme": errEnum,
	"taskLostBehavior": errEnum, "type": errEnum,
	"version": errDate}

func TestEveryFieldOfWrongType(t *testing.T) {
	for _, e := range every {
		root, n := loadTree(t, e.file), 0
		walk(root, &path{}, func(p *path, v any, replace func(any)) {
			if otherAnswer[p.String()] || p.name == "unconfined" { // anything but true means false
				return
			}
			n++
			bad, key := wrongTypedValue(v)
			if key == errString && wordFields[p.name] != "" {
				key = wordFields[p.name]
			}
			replace(bad)
			at := p.String()
			if strings.HasSuffix(at, "/exec/command") {
				at, key = at+"/argv", "[] is not an object"
			}
			if err := e.read(mustJSON(root)); !violatesSchema(err, at, key) {
				t.Errorf("%s = %v: %v, want %s", p, bad, err, key)
			}
		})
		if n < 90 {
			t.Errorf("%s has only %d values", e.file, n)
		}
	}
}

// TestEveryNumberBelowItsMinimum checks that the schema rejects negative numbers. As in Marathon, resource limits and
// the instances of a pod are checked by rules instead, and the status codes of a readiness check not at all.
func TestEveryNumberBelowItsMinimum(t *testing.T) {
	for _, e := range every {
		root := loadTree(t, e.file)
		walk(root, &path{}, func(p *path, v any, replace func(any)) {
			_, isNumber := v.(float64)
			if !isNumber || p.parent.name == "resourceLimits" || p.parent.name == "httpStatusCodesForReady" ||
				p.String() == "/scaling/instances" {
				return
			}
			replace(-1)
			if err := e.read(mustJSON(root)); !violatesSchema(err, p.String(), errMin) {
				t.Errorf("%s = -1: error = %v, want a violation of the minimum", p, err)
			}
		})
	}
}

func TestEveryNumberAboveItsMaximum(t *testing.T) {
	for _, e := range every {
		root, n := loadTree(t, e.file), 0
		walk(root, &path{}, func(p *path, v any, replace func(any)) {
			name := strings.ToLower(p.name)
			_, isNumber := v.(float64)
			inPorts := p.parent.name == "ports"
			if !isNumber || !inPorts && name != "port" && name != "number" && !strings.HasSuffix(name, "port") &&
				!strings.HasSuffix(name, "capacity") {
				return
			}
			n++
			replace(65536)
			if msg, d := details(e.read(mustJSON(root))); msg != msgInvalidJSON || !d.contains(p.String(), errMax) {
				t.Errorf("%s = 65536: error = %s %v, want a violation of the maximum", p, msg, d)
			}
		})
		if n < 4 {
			t.Errorf("%s has only %d bounded numbers", e.file, n)
		}
	}
}

// TestEveryFieldNull checks that null is treated as absent, so only required fields reject it.
func TestEveryFieldNull(t *testing.T) {
	for _, e := range every {
		root := loadTree(t, e.file)
		walk(root, &path{}, func(p *path, _ any, replace func(any)) {
			if p.name == "" || isMapEntry(p) {
				return
			}
			replace(nil)
			_, withNull := details(e.read(mustJSON(root)))
			m := parentOf(root, p)
			delete(m, p.name)
			_, without := details(e.read(mustJSON(root)))
			if a, b := undefinedPaths(withNull), undefinedPaths(without); a != b && a != b+"/argv" {
				t.Errorf("%s = null: %s, absent: %s", p, a, b)
			}
		})
	}
}

func isMapEntry(p *path) bool {
	switch p.parent.name {
	case "labels", "env", "environment", "secrets", "options", "nodeStageSecret", "nodePublishSecret", "volumeContext":
		return true
	}
	return false
}

func parentOf(root any, p *path) map[string]any {
	var steps []*path
	for q := p.parent; q.parent != nil; q = q.parent {
		steps = append(steps, q)
	}
	v := root
	for i := len(steps) - 1; i >= 0; i-- {
		if steps[i].name != "" {
			v = v.(map[string]any)[steps[i].name]
		} else {
			v = v.([]any)[steps[i].index]
		}
	}
	return v.(map[string]any)
}

func undefinedPaths(v validationDetails) string {
	var out []string
	for _, d := range v {
		out = append(out, d.Path)
	}
	return strings.Join(out, " ")
}

func TestEnumsIgnoreCase(t *testing.T) {
	body := `{"id":"/a","cmd":"run","killSelection":"oldest_first","networks":[{"mode":"HOST"}],"healthChecks":[{"protocol":"mesos_http"}],` +
		`"unreachableStrategy":"DISABLED"}`
	a, err := (&Config{}).CreateApp([]byte(body), newTree())
	if err != nil {
		t.Fatal(err)
	}
	if a.KillSelection != core.OldestFirst || a.Networks[0].Mode != "host" ||
		a.HealthChecks[0].Protocol != "MESOS_HTTP" ||
		!a.UnreachableStrategy.Disabled {
		t.Errorf("app = %s, want OldestFirst, host networking, MESOS_HTTP and no unreachable strategy", mustJSON(a))
	}
}

// TestSchemaErrors checks the errors for unions, lengths, patterns and numbers.
func TestSchemaErrors(t *testing.T) {
	long := strings.Repeat("x", 1025)
	for _, c := range []struct{ body, path, key string }{
		{`{"id":"","cmd":"run"}`, "/id", errMinLength},
		{`{"id":"/a//B","cmd":"run"}`, "/id", errPattern},
		{`{"cmd":"run"}`, "/id", "'id' is undefined on object: {\"cmd\":\"run\"}"},
		{`[]`, "", errObject},
		{`"x"`, "", errObject},
		{`{"id":"/a","instances":1.5}`, "/instances", errInt},
		{`{"id":"/a","instances":4294967296}`, "/instances", errInt},
		{`{"id":"/a","mem":1e999}`, "/mem", errNumber},
		{`{"id":"/a","backoffFactor":0.5}`, "/backoffFactor", errMin},
		{`{"id":"/a","ports":[1.5]}`, "/ports(0)", errInt},
		{`{"id":null,"cmd":"run"}`, "/id", errString},
		{`{"id":"/a","version":"yesterday"}`, "/version", errDateFormat},
		{`{"id":"/a","executor":"a//b"}`, "/executor", errPattern},
		{`{"id":"/a","env":{"K":1}}`, "/env/K", errObject},
		{`{"id":"/a","env":{"K":{"secret":1}}}`, "/env/K/secret", errString},
		{`{"id":"/a","secrets":{"s":{"source":""}}}`, "/secrets/s/source", errMinLength},
		{`{"id":"/a","labels":{"K":null}}`, "/labels/K", errString},
		{`{"id":"/a","unreachableStrategy":"off"}`, "/unreachableStrategy", errObject},
		{`{"id":"/a","unreachableStrategy":{"inactiveAfterSeconds":-1}}`, "/unreachableStrategy/inactiveAfterSeconds",
			errMin},
		{`{"id":"/a","resourceLimits":{"mem":true}}`, "/resourceLimits/mem", errNumber},
		{`{"id":"/a","fetch":[{"uri":"x","destPath":""}]}`, "/fetch(0)/destPath", errMinLength},
		{`{"id":"/a","fetch":[{"uri":"x","destPath":"` + long + `"}]}`, "/fetch(0)/destPath", errMaxLength},
		{`{"id":"/a","constraints":["hostname"]}`, "/constraints(0)", errArray},
		{`{"id":"/a","networks":[{"mode":"bridge"}]}`, "/networks(0)/mode", errEnum},
		{`{"id":"/a","portDefinitions":[{"name":"-x"}]}`, "/portDefinitions(0)/name", errPattern},
		{`{"id":"/a","networks":[{"name":"` + strings.Repeat("a", 64) + `"}]}`, "/networks(0)/name", errMaxLength},
		{`{"id":"/a","container":{"volumes":[{}]}}`, "/container/volumes(0)/hostPath",
			"'hostPath' is undefined on object: {}"},
		{`{"id":"/a","container":{"volumes":[{"containerPath":"x","hostPath":"y"}]}}`, "/container/volumes(0)/mode",
			`'mode' is undefined on object: {"containerPath":"x","hostPath":"y"}`},
		{`{"id":"/a","readinessChecks":[{"timeoutSeconds":0}]}`, "/readinessChecks(0)/timeoutSeconds", errMin},
		{`{"id":"/a","readinessChecks":[{"httpStatusCodesForReady":[]}]}`,
			"/readinessChecks(0)/httpStatusCodesForReady", errMinLength},
		{`{"id":"/a","executorResources":{"mem":31}}`, "/executorResources/mem", errMin},
		{`{"id":"/a","executorResources":{"disk":9}}`, "/executorResources/disk", errMin},
		{`{"id":"/a","ports":[70000]}`, "/ports(0)", errMax},
		{`{"id":"/a","ipAddress":{"networkName":""}}`, "/ipAddress/networkName", errMinLength},
		{`{"id":"/a","ipAddress":{"discovery":{"ports":[{}]}}}`, "/ipAddress/discovery/ports(0)/name",
			"'name' is undefined on object: {}"},
		{`{"id":"/a","healthChecks":[{"command":{}}]}`, "/healthChecks(0)/command/value", errMissing},
		{`{"id":"/a","check":{"exec":{"command":{}}}}`, "/check/exec/command/argv",
			"'argv' is undefined on object: {}"},
		{`{"id":"/a","container":{"docker":{}}}`, "/container/docker/image", "'image' is undefined on object: {}"},
	} {
		_, err := (&Config{}).CreateApp([]byte(c.body), newTree())
		if msg, d := details(err); msg != msgInvalidJSON || !d.contains(c.path, c.key) {
			t.Errorf("%s: %s %v, want %s %s", c.body, msg, d, c.path, c.key)
		}
	}
}

func TestWholeDoublesAreIntegers(t *testing.T) {
	a, err := (&Config{}).CreateApp([]byte(`{"id":"/a","cmd":"run","instances":2.0,"gpus":0e5,"maxLaunchDelaySeconds":1e2}`), newTree())
	if err != nil {
		t.Fatal(err)
	}
	if a.Instances != 2 || a.MaxLaunchDelaySeconds != 100 {
		t.Errorf("instances = %d, maxLaunchDelaySeconds = %d; want 2 and 100", a.Instances, a.MaxLaunchDelaySeconds)
	}
}

// TestByteOrderMark checks that a leading byte order mark is ignored, as in Marathon.
func TestByteOrderMark(t *testing.T) {
	if _, err := (&Config{}).CreateApp([]byte("\ufeff"+`{"id":"/a","cmd":"run"}`), newTree()); err != nil {
		t.Error(err)
	}
}

func TestMalformedJSON(t *testing.T) {
	for _, body := range []string{`{"id": `, `{"id":"/a"} x`, `{"id":"/a"}{}`, `{'id':1}`, "{\"id\":\"a\nb\"}", `nul`} {
		_, err := (&Config{}).CreateApp([]byte(body), newTree())
		var e *core.Error
		if !errors.As(err, &e) || e.Kind != core.BadRequest || e.Message != msgInvalidJSON || e.DetailText == "" {
			t.Errorf("%s: error = %v, want BadRequest for invalid JSON, with details", body, err)
		}
	}
}
