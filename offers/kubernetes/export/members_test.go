package export

import (
	"bytes"
	"testing"

	"stadion/offers/kubernetes/spectest"
)

func TestAppWithMembersHasNoManifest(t *testing.T) {
	spec := spectest.ParseWithDefaults(t, []byte(`{"id":"/db","cmd":"db $STADION_MEMBER","container":{"type":"DOCKER",
		"docker":{"image":"db"},"volumes":[{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":100}}]}}`))

	out, missing, err := ToYAML(testConfig(), []Item{{Spec: spec}}, nil)
	if err != nil || len(missing) != 1 || !bytes.Contains(out, []byte("neither STADION_MEMBER")) {
		t.Errorf("ToYAML() = %s, %v, %v", out, missing, err)
	}
}
