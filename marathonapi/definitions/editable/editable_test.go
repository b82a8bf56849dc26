package editable

import (
	"encoding/json"
	"testing"
)

func TestEditsPreserveUnknownFieldsOrderAndNumbers(t *testing.T) {
	d, err := Parse([]byte(` {"z": 1.50, "id": "/old", "unknown": {"n": 12345678901234567890}, "id": "/web",
		"steps": [{"b": 1e3, "a": "<"}, 7], "version": "1", "a.b": 1}`))
	if err != nil || d.ID("/") != "/web" {
		t.Fatalf("Parse() = %s, %v, want the last of the two IDs", d, err)
	}
	d.Set("version", nil)
	d.Set("scaling.instances", 2)
	d.SetField("a.b", json.RawMessage("2"))
	d.SetField("", json.RawMessage("3"))
	d.EditEach("steps", func(step *Definition) { step.Set("run.disk", 0) })
	const want = `{"z":1.50,"id":"/web","unknown":{"n":12345678901234567890},"steps":[{"b":1e3,"a":"<","run":{"disk":0}},7],` +
		`"a.b":2,"scaling":{"instances":2},"":3}`
	if d != want {
		t.Errorf("got  %s\nwant %s", d, want)
	}
}

func TestParseRejectsOtherValues(t *testing.T) {
	for _, text := range []string{"", "null", "[]", `"a"`, `{"a":}`, "{} {}"} {
		if d, err := Parse([]byte(text)); err == nil {
			t.Errorf("Parse(%q) = %q, want an error", text, d)
		}
	}
}
