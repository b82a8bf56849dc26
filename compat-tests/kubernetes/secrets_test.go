package kubernetes

import (
	"testing"

	"stadion/compat-tests/harness"
)

// On Kubernetes, outside the tasks, the values appear only in the Secrets.
func TestSecretsDoNotLeak(t *testing.T) {
	store := harness.NewSecretStore(t)
	search := harness.CheckSecretsDoNotLeak(t, dev(t, append(store.Flags(), "--logging_level", "debug")...), store)
	search("a Kubernetes object", []byte(kubectl(t, "get", "pods,podtemplates,services,events", "-A", "-o", "json")))
}
