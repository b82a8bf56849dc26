package kubernetes

import (
	"testing"

	"stadion/compat-tests/harness"
)

func TestConfigFiles(t *testing.T) {
	harness.CheckConfigFiles(t, dev(t))
}
