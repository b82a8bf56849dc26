package definitions

import (
	"fmt"
	"testing"

	"stadion/core"
)

// An invalid control label is rejected. Treating it as "off" would make a canary deployment replace all instances.
func TestControlLabels(t *testing.T) {
	const number, strategy = "must be a non-negative integer (0 disables it)",
		"must be one of first, spread, binpack, random"
	const percent = "must be an integer between 0 and 100"
	cases := map[string]map[string]string{"STADION_PLACEMENT": {"spread": "", "first": "", "Spread": strategy,
		"": strategy},
		"STADION_CANARY_WEIGHT": {"0": "", "100": "", "101": percent, "5%": percent},
		"STADION_OWNER":         {"5%": ""}, "team": {"one": ""}} // not Stadion's labels
	cases["STADION_CANARY"] = map[string]string{"0": "", "1": "", "600": "", " 1": number, "one": number, "25%": number,
		"2m": number, "-1": number, "1.5": number, "": number, "9223372036854775807": number}
	for name, values := range cases {
		for value, want := range values {
			labels := fmt.Sprintf(`"labels":{%q:%q}`, name, value)
			_, posted := allFeatures().CreateApp([]byte(app(labels)), newTree())
			_, updated := allFeatures().PutApp("/a", []byte("{"+labels+"}"), true, treeWith(t, allFeatures(), app(`"instances":2`)))
			_, ofPod := allFeatures().CreatePod([]byte(pod("", ","+labels)), newTree())
			for what, err := range map[string]error{"app": posted, "update": updated, "pod": ofPod} {
				if msg, d := details(err); want == "" && err != nil ||
					want != "" && (msg != core.ValidationFailedMessage || !d.contains("/labels/"+name, want)) {
					t.Errorf("%s with %s: got %v, want %q", what, labels, err, want)
				}
			}
		}
	}
}

// An app that is already stored with an invalid label can be scaled, because only the request is validated.
func TestStoredInvalidControlLabel(t *testing.T) {
	tree := treeWith(t, allFeatures(), app(`"instances":2`))
	old, _ := core.Lookup[*core.App](tree, "/a")
	bad := *old
	bad.Labels = map[string]string{"STADION_CANARY": "25%"}
	tree.specs["/a"] = &bad
	a, err := allFeatures().PutApp("/a", []byte(`{"instances":3}`), true, tree)
	if err != nil || a.Instances != 3 || a.Labels["STADION_CANARY"] != "25%" {
		t.Errorf("PutApp = %v, %v; want 3 instances and STADION_CANARY still 25%%", a, err)
	}
}

// K-20: a definition that names an unconfigured engine is rejected with a list of the available engines. An app that
// was stored while the engine was configured can still be scaled.
func TestEngineLabel(t *testing.T) {
	const want = "must be one of the engines of this server: mesos, kubernetes"
	c := allFeatures()
	c.Engines = []string{"mesos", "kubernetes"}
	for value, ok := range map[string]bool{"mesos": true, "kubernetes": true, "nomad": false, "": false} {
		labels := fmt.Sprintf(`"labels":{"STADION_ENGINE":%q}`, value)
		_, ofApp := c.CreateApp([]byte(app(labels)), newTree())
		_, ofPod := c.CreatePod([]byte(pod("", ","+labels)), newTree())
		for what, err := range map[string]error{"app": ofApp, "pod": ofPod} {
			if _, d := details(err); ok && err != nil || !ok && !d.contains("/labels/STADION_ENGINE", want) {
				t.Errorf("%s on %q: %v", what, value, err)
			}
		}
	}
	tree := treeWith(t, c, app(`"instances":2,"labels":{"STADION_ENGINE":"kubernetes"}`))
	c.Engines = []string{"mesos"}
	if a, err := c.PutApp("/a", []byte(`{"instances":3}`), true, tree); err != nil || a.Instances != 3 {
		t.Errorf("PutApp = %v, %v; want 3 instances", a, err)
	}
}
