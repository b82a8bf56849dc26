package schema

import "testing"

func TestNameOfAFileChoosesItsParser(t *testing.T) {
	const want = `{"id":"/a"}`
	for _, c := range []struct {
		name, text string
		isValid    bool
	}{
		{"a.yaml", `{"id": "/a",}`, true},
		{"a.YML", `{"id": '/a'}`, true},
		{"a.yaml", `{"id": "/a"`, false},
		{"a.json", `{"id": "/a",}`, false},
		{"", `{"id": "/a",}`, false},
	} {
		sources, err := ReadFile(c.name, []byte(c.text))
		if (err == nil) != c.isValid || (err == nil && sources[0].JSON != want) {
			t.Errorf("ReadFile(%q, %q) = %v, %v, want valid: %t", c.name, c.text, sources, err, c.isValid)
		}
	}

	if _, err := ReadFile("a.yaml", []byte(`{"id": "\/a", "cmd": "\ud83d\ude00"}`)); err != nil {
		t.Errorf("ReadFile() of JSON with escapes in a YAML file = %v", err)
	}
}
