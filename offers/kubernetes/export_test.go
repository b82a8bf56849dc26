package kubernetes

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"stadion/core"
)

// K-23: the definitions in testdata/export.json are exported as plain manifests, and unsupported fields are reported.
func TestExport(t *testing.T) {
	text, err := os.ReadFile("testdata/export.json")
	if err != nil {
		t.Fatal(err)
	}
	var list []json.RawMessage
	if err := json.Unmarshal(text, &list); err != nil {
		t.Fatal(err)
	}
	var specs []core.RunSpec
	for _, text := range list {
		specs = append(specs, definition(t, text))
	}
	got, err := testConfig().Export(specs)
	if err != nil {
		t.Fatal(err)
	}
	const golden = "testdata/export.yaml"
	if *update {
		if err := os.WriteFile(golden, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, got) {
		t.Errorf("%s differs (-update shows how); got\n%s", golden, got)
	}
}
