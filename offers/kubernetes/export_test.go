package kubernetes

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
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
	var specs []ExportedSpec
	for _, text := range list {
		specs = append(specs, ExportedSpec{Spec: definitionWithDefaults(t, text)})
	}
	specs[0].Routes = []Route{{Host: "shop.example", NeedsTLS: true, Groups: []string{"external", "internal"}},
		{Host: "shop.example", Path: "/admin", ExactPath: true, TargetPort: 9000, Groups: []string{"internal"}},
		{Host: "10.0.0.1"}, {Host: "shop.example", Path: "/a//b"}, {Host: "shop.example", PortIndex: 7}}
	specs[0].Dropped = []string{"a label\u2028kind: Injected"}
	specs[1].Routes = []Route{{Host: "*.shop.example", TargetPort: 31080}}
	got, missing, err := testConfig().Export(specs, &ExportOptions{IngressClasses: map[string]string{"external": "nginx"}})
	if want := []core.PathID{"/shop/old"}; err != nil || !slices.Equal(missing, want) {
		t.Fatalf("Export() has no manifest for %v and returned the error %v, want %v and no error", missing, err, want)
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
