package definitions

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"stadion/core"
)

// prune returns a random variant of a JSON value. It drops fields, drops or repeats elements, and changes some scalars.
// Required fields survive often enough for many bodies to be valid.
func prune(t *rapid.T, v any) any {
	switch x := v.(type) {
	case map[string]any:
		out := map[string]any{}
		if kinds := exclusive(x); len(kinds) > 1 {
			one := rapid.SampledFrom(kinds).Draw(t, "kind")
			x = map[string]any{one: x[one]}
		}
		for _, k := range sortedKeys(x) {
			if required[k] || rapid.IntRange(0, 2).Draw(t, "keep "+k) == 0 {
				out[k] = prune(t, x[k])
			}
		}
		return out
	case []any:
		out := []any{}
		for _, e := range x {
			for range rapid.SampledFrom([]int{0, 1, 1, 1, 2}).Draw(t, "copies") {
				out = append(out, prune(t, e))
			}
		}
		return out
	case float64:
		return rapid.SampledFrom([]float64{x, x, x, x, x, x, x, x, x, x, x, x, 0, 1, 2, 0.5, 80}).Draw(t, "number")
	case string:
		if rapid.IntRange(0, 15).Draw(t, "change") > 0 {
			return x
		}
		return rapid.SampledFrom([]string{"host", "DOCKER", "tcp", "HTTP", "web", "COMMAND"}).Draw(t, "text")
	}
	return v
}

// exclusive returns the mutually exclusive check types that are present in an object.
func exclusive(m map[string]any) (out []string) {
	for _, k := range []string{"exec", "http", "tcp"} {
		if _, ok := m[k]; ok {
			out = append(out, k)
		}
	}
	return out
}

var required = map[string]bool{"id": true, "cmd": true, "image": true, "containerPath": true, "mode": true,
	"size": true, "hostPath": true, "uri": true,
	"number": true, "value": true, "key": true, "principal": true, "secret": true, "source": true, "command": true,
	"name": true, "containers": true,
	"resources": true, "cpus": true, "mem": true, "kind": true, "endpoint": true, "mountPath": true, "fieldName": true,
	"operator":            true,
	"maximumOverCapacity": true, "minimumHealthCapacity": true, "shell": true, "argv": true, "pluginName": true,
	"capability": true}

func loadEvery(t *testing.T, file string) any {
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

// TestRandomApps checks that any accepted app decodes to the same value, is accepted as its own replacement, and is
// unchanged by an empty update. Every rejection must include field paths.
func TestRandomApps(t *testing.T) {
	full := loadEvery(t, "testdata/every_app.json")
	accepted := 0
	checkUntilAccepted(t, &accepted, func(rt *rapid.T) {
		m := prune(rt, full).(map[string]any)
		for _, k := range rapid.SampledFrom([][]string{{"uris", "ports", "ipAddress", "args", "check"},
			{"fetch", "networks", "portDefinitions", "args"}, {}}).Draw(rt, "without") {
			delete(m, k)
		}
		delete(m, "version") // a malformed version rejects the whole body
		c, tree := allFeatures(), newTree()
		c.DefaultNetworkName = "one"
		body := mustJSON(m)
		a, err := c.CreateApp(body, tree)
		if err != nil {
			if msg, d := details(err); len(d) == 0 || msg != core.ValidationFailedMessage && msg != msgInvalidJSON {
				rt.Fatalf("%s: error = %v, want a validation or JSON error with details", body, err)
			}
			return
		}
		// The deprecated field ipAddress accepts network names that the field networks rejects.
		if len(a.Networks) == 1 && m["ipAddress"] != nil && a.Networks[0].Name != nil &&
			!networkNamePattern.MatchString(*a.Networks[0].Name) {
			return
		}
		accepted++
		checkStored(rt, c, a)
	})
}

func checkStored(t *rapid.T, c *Config, a *core.App) {
	tree := newTree()
	text := mustJSON(a)
	if strings.Contains(string(text), ":null") {
		t.Fatalf("null in %s", text)
	}
	var back core.App
	if err := json.Unmarshal(text, &back); err != nil || string(mustJSON(&back)) != string(text) || !back.SameDefinition(a) {
		t.Fatalf("decoded %s\nstored  %s: %v", mustJSON(&back), text, err)
	}
	tree.apply(c.SpecChange(tree, a))
	again, err := c.PutApp(a.ID, text, false, tree)
	if err != nil {
		t.Fatalf("replaced by itself: %v\n%s", err, text)
	}
	if !core.SameTasks(again, a) {
		t.Fatalf("replaced by itself\nbefore %s\nafter  %s", text, mustJSON(again))
	}
	same, err := c.PutApp(a.ID, []byte(`{}`), true, tree)
	if err != nil || !core.SameTasks(same, a) {
		t.Fatalf("empty update: %v\nbefore %s\nafter  %s", err, text, mustJSON(same))
	}
}

// TestRandomPods is like TestRandomApps, for pods.
func TestRandomPods(t *testing.T) {
	full := loadEvery(t, "testdata/every_pod.json")
	accepted := 0
	checkUntilAccepted(t, &accepted, func(rt *rapid.T) {
		body := mustJSON(prune(rt, full))
		p, err := allFeatures().CreatePod(body, newTree())
		if err != nil {
			if msg, d := details(err); len(d) == 0 || msg != core.ValidationFailedMessage && msg != msgInvalidJSON {
				rt.Fatalf("%s: error = %v, want a validation or JSON error with details", body, err)
			}
			return
		}
		accepted++
		text := mustJSON(p)
		var back core.Pod
		if err := json.Unmarshal(text, &back); err != nil || string(mustJSON(&back)) != string(text) ||
			!back.SameDefinition(p) {
			rt.Fatalf("decoded %s\nstored  %s: %v", mustJSON(&back), text, err)
		}
		again, err := allFeatures().CreatePod(text, newTree())
		if err != nil || !again.SameDefinition(p) {
			rt.Fatalf("reposting failed or changed the definition: %v\n%s", err, text)
		}
	})
}

// checkUntilAccepted repeats a property check until at least one body has been accepted. Only a few of every hundred random
// bodies are valid, and occasionally none is.
func checkUntilAccepted(t *testing.T, accepted *int, property func(*rapid.T)) {
	t.Helper()
	const rounds = 50
	for range rounds {
		rapid.Check(t, property)
		if *accepted > 0 || t.Failed() {
			t.Logf("%d accepted", *accepted)
			return
		}
	}
	t.Error("no body was accepted, so the test checked nothing")
}
