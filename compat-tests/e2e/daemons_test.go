package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// A daemon in the API, the command line, the web UI and the metrics, with one of three agents full.
func TestDaemonApps(t *testing.T) {
	s := harness.Dev(t, "--simulated", "--agents", "3", "--attributes", "rack:r%d",
		"--resources", "cpus:4;mem:1024;disk:1024;ports:[31000-31999]")
	stadion := func(want string, args ...string) {
		t.Helper()
		command := exec.Command(harness.Binary(t), args...)
		command.Env = append(os.Environ(), "STADION_URL="+s.URL, "STADION_CONFIG="+filepath.Join(t.TempDir(), "config"))
		if out, err := command.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("stadion %v = %v, %s; want success and %q", args, err, out, want)
		}
	}
	deploy := func(cmd, want string) {
		t.Helper()
		file := filepath.Join(t.TempDir(), "shipper.json")
		definition := `{"id":"/ops/shipper","cmd":"` + cmd + `","cpus":0.1,"mem":128,"labels":{"STADION_DAEMON":"true"}}`
		if err := os.WriteFile(file, []byte(definition), 0o600); err != nil {
			t.Fatal(err)
		}
		stadion(want, "deploy", file, "--yes", "--wait", "--steady", "0s")
	}
	s.Must("POST", "/v2/apps", `{"id":"/big","cmd":"sleep 1000","cpus":1,"mem":960,"constraints":[["rack","IS","r2"]]}`)
	s.RunningTasks(t, "/big", 1)

	deploy("sleep 1000", "Runs /ops/shipper on every eligible agent.")
	awaitResponse(t, s, "/v2/apps/ops/shipper", `"instances":1,.*"tasksRunning":2`)
	awaitResponse(t, s, "/v2/apps/ops/shipper/explain", `Running on 2 of 3 agents\. Agent \S+ lacks 64 MiB\.`)
	awaitResponse(t, s, "/metrics", `daemons.missing.gauge":\{"value":1\b`)
	awaitResponse(t, s, "/v2/queue", `"count":1`)
	awaitResponse(t, s, "/ui/apps/ops/shipper", `(?s)2 of 3 agents.*its agent lacks 64.MiB`)
	stadion("lacks 64 MiB", "show", "/ops/shipper")
	var explanation struct {
		Daemon struct{ Missing []struct{ AgentID string } }
	}
	s.Get("/v2/apps/ops/shipper/explain", &explanation)
	full := explanation.Daemon.Missing[0].AgentID
	awaitResponse(t, s, "/ui/agents/"+full, `It lacks 64 MiB for <a [^>]*>/ops/shipper`)
	stadion("lacks 64 MiB for the daemon /ops/shipper", "agent", "show", full)

	deploy("sleep 2000", "Replaces ")
	tasks := s.RunningTasks(t, "/ops/shipper", 2)
	for _, request := range [][3]string{
		{"PUT", "/v2/apps/ops/shipper", `{"instances":2}`},
		{"DELETE", "/v2/apps/ops/shipper/tasks/" + tasks[0].ID + "?scale=true", ""},
		{"POST", "/v2/tasks/delete?scale=true", `{"ids":["` + tasks[0].ID + `"]}`},
	} {
		if got := s.Do(request[0], request[1], request[2]); got.Status != 422 || !strings.Contains(string(got.Body), "daemon") {
			t.Errorf("%s %s = %d %s, want 422", request[0], request[1], got.Status, got.Body)
		}
	}
	s.Must("PUT", "/v2/groups/ops", `{"scaleBy":3}`)
	stadion("No changes", "scale", "/ops", "+2", "--yes")
	awaitResponse(t, s, "/v2/apps/ops/shipper", `"instances":1,.*"tasksRunning":2`)

	s.Must("DELETE", "/v2/apps/big", nil)
	s.RunningTasks(t, "/ops/shipper", 3)
	s.Must("POST", "/v2/agents/"+full+"/drain", nil)
	awaitResponse(t, s, "/v2/agents/"+full, `"state":"Drained".*"instances":1,`)

	stadion("", "rollback", "/ops/shipper", "--yes", "--wait", "--steady", "0s")
	awaitResponse(t, s, "/v2/apps/ops/shipper", `"cmd":"sleep 1000".*"tasksRunning":3`)
	s.Must("PUT", "/v2/groups/ops", `{"scaleBy":0}`)
	awaitResponse(t, s, "/v2/apps/ops/shipper/explain", `"status":"Suspended"`)
}
