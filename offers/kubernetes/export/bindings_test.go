package export

import (
	"bytes"
	"testing"

	"stadion/offers/kubernetes/spectest"
)

// K-43: the export of a bound app says that the binding is lost.
func TestExportListsBinding(t *testing.T) {
	spec := spectest.ParseWithDefaults(t, []byte(`{"id":"/worker","cmd":"work","labels":{"STADION_BOUND_TO":"/server"},
		"container":{"type":"DOCKER","docker":{"image":"worker"}}}`))
	const want = "# not exported: labels.STADION_BOUND_TO: the variables STADION_BOUND_* are not set"
	if got, _, err := ToYAML(testConfig(), []Item{{Spec: spec}}, nil); err != nil || !bytes.Contains(got, []byte(want)) {
		t.Errorf("ToYAML() = %s, %v; want the line %q", got, err, want)
	}
}
