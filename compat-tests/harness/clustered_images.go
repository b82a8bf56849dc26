package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// HasTemporaryDocker reports whether the docker command uses a daemon that .ci/docker has started. Stand-ins have the names of
// official images, so they must stay out of a developer's own daemon.
func HasTemporaryDocker() bool {
	dir := os.Getenv("DOCKER_TESTS_DIR")
	return dir != "" && strings.Contains(os.Getenv("DOCKER_HOST"), dir)
}

// BuildClusteredImages returns the path of an archive with the stand-ins for the images of etcd, zookeeper or nats.
func BuildClusteredImages(t testing.TB, program string) string {
	t.Helper()
	archive := filepath.Join(t.TempDir(), "images.tar")
	Run(t, "", "../clustered/images/build_images.py", program, archive)
	return archive
}

// PrepareDockerForCluster loads the images of BuildClusteredImages, and removes all containers when the test finishes. The test must
// therefore not share the daemon with another running test. It is skipped without a temporary daemon.
func PrepareDockerForCluster(t testing.TB, program string) {
	t.Helper()
	if !HasTemporaryDocker() {
		t.Skip("needs a daemon that .ci/docker has started; run make test-e2e E2E=docker")
	}
	Run(t, "", "docker", "load", "--input", BuildClusteredImages(t, program))

	// Outgoing connections must not take the host ports of stadion dev. The setting applies only to the network of .ci/docker.
	NoError(t, os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("40000 60999"), 0o600))

	// This runs after the cleanup of the server, whose containers outlive it. A container may already be removing itself.
	t.Cleanup(func() { Run(t, "", "sh", "-c", "docker ps --all --quiet | xargs -r docker rm --force; true") })
}
