// Package containers runs apps and pods with Docker images on stadion dev and compares the resulting containers with
// those that Marathon 1.11 and a Mesos agent would create. It needs a Docker daemon; use "make test-e2e E2E=docker".
package containers

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

type object = map[string]any

const (
	image   = "stadion-test:1" // contains only busybox
	entry   = "stadion-entry:1"
	network = "stadion-test"
	// startLimit is how long a container may take to start.
	startLimit = time.Minute
	// rollLimit is the timeout for starting or replacing all apps of a test.
	rollLimit = 3 * time.Minute
)

// docker runs the docker command and returns its output.
func docker(t testing.TB, args ...string) string {
	t.Helper()
	out, err := exec.Command("docker", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("docker %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// needDocker creates the images and the network for these tests. It skips the test if there is no Docker daemon.
func needDocker(t testing.TB) {
	t.Helper()
	if out, err := exec.Command("docker", "version").CombinedOutput(); err != nil {
		if os.Getenv("DOCKER_TESTS") == "required" {
			t.Fatalf("Docker is required but unavailable: %v: %s", err, out)
		}
		t.Skip("no Docker daemon is reachable; run make test-e2e E2E=docker to find or start one")
	}
	root := filepath.Join(t.TempDir(), "root")
	if err := os.MkdirAll(filepath.Join(root, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "bin", "busybox"), busybox, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, tool := range strings.Fields("sh cat echo sleep httpd wget nc id env tail ls mkdir ln stty dd") {
		if err := os.Symlink("busybox", filepath.Join(root, "bin", tool)); err != nil {
			t.Fatal(err)
		}
	}
	archive := filepath.Join(filepath.Dir(root), "root.tar")
	if out, err := exec.Command("tar", "-C", root, "-cf", archive, ".").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
	docker(t, "import", archive, image)
	docker(t, "import", "--change", `ENTRYPOINT ["/bin/sh","-c"]`, "--change", `CMD ["sleep 1000"]`,
		"--change", "WORKDIR /bin", archive, entry)
	_ = exec.Command("docker", "network", "create", network).Run() // fails if the network already exists
	// This runs after the test's own cleanup, which kills the server and leaves its containers behind.
	t.Cleanup(func() {
		harness.Await(t, startLimit, "the end of all containers", func() (bool, string) {
			left := strings.Fields(docker(t, "ps", "-aq", "--filter", "ancestor="+image, "--filter", "ancestor="+entry))
			if len(left) == 0 {
				return true, ""
			}

			// Docker has no timeout for a removal. Without one, a stuck container would block all tests and remain unnamed.
			ctx, cancel := context.WithTimeout(context.Background(), startLimit/2)
			defer cancel()
			out, _ := exec.CommandContext(ctx, "docker", append([]string{"rm", "--force", "--volumes"}, left...)...).CombinedOutput()
			return false, string(out) + docker(t, "ps", "--all", "--format", "{{.ID}} {{.Status}} {{.Labels}}")
		})
		docker(t, "network", "rm", network)
		docker(t, "rmi", image, entry)
	})
}

// inspect returns the docker inspect output for all containers of the tasks under dir.
func inspect(t testing.TB, dir string) []object {
	t.Helper()
	ids := strings.Fields(docker(t, "ps", "-aq", "--filter", "label=minimesos.work_dir"))
	if len(ids) == 0 {
		return nil
	}
	// The command fails if a container has disappeared in the meantime, but it still prints the others.
	out, _ := exec.Command("docker", append([]string{"inspect"}, ids...)...).Output()
	var all, own []object
	if err := json.Unmarshal(out, &all); err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		if strings.HasPrefix(at(c, "Config.Labels")["minimesos.work_dir"].(string), dir) {
			own = append(own, c)
		}
	}
	return own
}

// at returns the object at a dotted path.
func at(o object, path string) object {
	for _, key := range strings.Split(path, ".") {
		o, _ = o[key].(object)
	}
	return o
}
