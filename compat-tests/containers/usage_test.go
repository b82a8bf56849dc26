package containers

import (
	"os"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// The emulated agent measures containers.
func TestUsageOfContainer(t *testing.T) {
	needDocker(t)
	if os.Getenv("DOCKER_TESTS_DIR") == "" {
		t.Skip("the processes of an external Docker daemon may be inaccessible: make test-e2e E2E=docker")
	}
	s := harness.Dev(t, "--usage_interval", "2s")
	harness.CheckUsage(t, s, object{"type": "DOCKER", "docker": object{"image": image}}, 2*time.Second)
}
