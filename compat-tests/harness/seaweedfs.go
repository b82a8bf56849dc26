package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// These constants give access to the bucket of StartSeaweedFS.
const (
	S3AccessKey = "AKIAhunter2"
	S3SecretKey = "hunter2+with/signs"
	BucketFiles = "http://127.0.0.1:8888/buckets/example/" // SeaweedFS's own API, which bypasses S3
)

// StartSeaweedFS starts an S3 server and returns its address. It uses its default ports, so the test needs its own network.
// The bucket "example" has one object, shop/notes.
func StartSeaweedFS(t testing.TB) string {
	t.Helper()
	cache, _ := os.UserCacheDir() // RequireProgram reports the consequence.
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(cache, "stadion", "seaweedfs", "bin"))
	RequireProgram(t, "weed")

	dir := t.TempDir()
	users := fmt.Appendf(nil, `{"identities": [{"name": "stadion", "actions": ["Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, S3AccessKey, S3SecretKey)
	if err := os.WriteFile(dir+"/users.json", users, 0o600); err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	weed := exec.Command("weed", "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-s3", "-s3.config=users.json",
		"-master.telemetry=false", "-master.volumeSizeLimitMB=16", "-volume.max=50", "-volume.minFreeSpace=1MiB")
	weed.Dir = dir
	weed.Stderr = &log
	if err := weed.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = weed.Process.Kill()
		_ = weed.Wait()
		if t.Failed() {
			t.Logf("output of SeaweedFS:\n%s", &log)
		}
	})

	Await(t, 3*time.Minute, "SeaweedFS stores an object", func() (bool, string) {
		script := "sleep 1; export no_proxy='*'; curl -sS 127.0.0.1:8333 && curl -fsS -X PUT -d notes " + BucketFiles + "shop/notes"
		output, err := exec.Command("sh", "-c", script).CombinedOutput()
		return err == nil, string(output)
	})
	return "127.0.0.1:8333"
}
