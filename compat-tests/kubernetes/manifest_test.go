package kubernetes

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

// K-10: the released image fetches the artifact of an app.
func TestReleasedImageFetches_Slow(t *testing.T) {
	s := startServer(t, "--kubernetes_image", "stadion:1.0.0")
	dist := harness.BuildRelease(t, "1.0.0", "image")
	run(t, dist, "ctr", "-n", "k8s.io", "images", "import", "stadion_1.0.0_linux_"+runtime.GOARCH+".oci.tar")
	s.deploy("/web", object{"instances": 1, "fetch": []object{{"uri": serveArtifact(t)}}})
	for id := range s.awaitDesiredState() {
		awaitFetchedFile(t, s, id)
	}
}

// awaitFetchedFile waits until the file that a task of /web has fetched can be downloaded from its sandbox.
func awaitFetchedFile(t *testing.T, s *server, taskID string) {
	t.Helper()
	harness.Await(t, quietLimit, "the fetched file can be downloaded", func() (bool, string) {
		file := harness.ReadAll(s.Client().Download(t.Context(), client.TaskRef{ID: taskID}, "artifact"))
		log := harness.ReadAll(s.Client().Logs(t.Context(), client.TaskRef{ID: taskID}, client.LogOptions{}))
		return strings.Contains(file, "fetched") && !strings.Contains(log, "error"), file + log
	})
}

// importImage loads an image with one program and its shared libraries into the node.
func importImage(t *testing.T, name, binary, program, user string) {
	dir := t.TempDir()
	run(t, dir, "sh", "-ec", `mkdir -m 755 root; cp "$0" "root/$1"
		for library in $(ldd "$0" | grep -o '/[^ ]*'); do cp --parents --dereference "$library" root; done
		tar -C root -cf layer.tar .`, binary, program)
	layer, err := os.ReadFile(filepath.Join(dir, "layer.tar"))
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`{"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids":
		["sha256:%x"]}, "config": {"Env": ["PATH=/"], "Entrypoint": ["/%s"], "User": %q}}`, sha256.Sum256(layer),
		program, user)
	list := fmt.Sprintf(`[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, name)
	run(t, dir, "sh", "-ec", `echo "$0" >config.json; echo "$1" >manifest.json
		tar -c manifest.json config.json layer.tar | ctr -n k8s.io images import -`, config, list)
}
