package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// The master's /tasks shows secret volumes, so no secret is sent to a Mesos that responds without credentials.
func TestSecretsAreNotSentToOpenMesos(t *testing.T) {
	dir := t.TempDir()
	err := os.WriteFile(filepath.Join(dir, "db"), []byte("hunter2"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	s := harness.Dev(t, "--enable_features", "secrets", "--secrets_dir", dir, "--disable_secrets_on_open_mesos")
	s.Must("POST", "/v2/apps", `{"id":"/web","cmd":"sleep 1000","secrets":{"s":{"source":"db"}},
		"container":{"type":"MESOS","volumes":[{"containerPath":"f","secret":"s"}]}}`)
	for _, path := range []string{"/v2/status", "/v2/apps/web/explain"} {
		harness.Await(t, time.Minute, path+" names the problem and the remedy", func() (bool, string) {
			body := string(s.Must("GET", path, nil).Body)
			return strings.Contains(body, "responds without credentials") && strings.Contains(body, "--secrets_on_open_mesos"), body
		})
	}
	var list struct{ Tasks []struct{ ID string } }
	s.Get("/v2/tasks", &list)
	if len(list.Tasks) > 0 {
		t.Errorf("the tasks %v have been launched, want none", list.Tasks)
	}
}
