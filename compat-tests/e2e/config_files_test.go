package e2e

import (
	"testing"

	"stadion/compat-tests/harness"
)

func TestConfigFiles(t *testing.T) {
	harness.CheckConfigFiles(t, harness.Dev(t, "--agents", "1"))
}
