package containers

import (
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// failure is an app that cannot run, with the error message that Docker reports for it.
type failure struct {
	name string
	body string // merged into the app; cmd is "sleep 1000"
	want string
}

// failures returns the test cases. It takes a registry, Docker configurations with a wrong and a correct password, and
// a port that is in use.
func failures(r *registry, wrong, right string, port int) []failure {
	fetched := func(file, name string) string {
		return app(r.address+"/"+name, fmt.Sprintf(`"fetch": [{"uri": %q, "destPath": ".docker/config.json"}],`, file),
			"")
	}
	program := `"cmd": null, "args": ["nosuch"],`
	return []failure{
		{"no such image", fetched(right, "none:1"), "manifest unknown"},
		{"registry away", app("127.0.0.1:1/none:1", "", ""), "connection refused"},
		{"wrong credentials", fetched(wrong, "none:1"), "unauthorized: authentication required"},
		{"no credentials", app(r.address+"/none:1", "", ""), "no basic auth credentials"},
		{"no such command", app(image, program, ""), `exec: "nosuch": executable file not found in $PATH`},
		{"args without an entry point, MESOS", app(image, program, `"type": "MESOS",`), "No executable is found"},
		{"no such shell", app(entry, `"cmd": "nosuch",`, ""), "Container exited with status 127"},
		{"port taken", bridge(fmt.Sprintf(`{"containerPort": 80, "hostPort": %d}`, port)), "address already in use"},
		{"out of memory", app(image, `"cmd": "tail /dev/zero",`, ""), "Container exited with status 137"},
		{"out of memory, MESOS", app(image, `"cmd": "tail /dev/zero",`, `"type": "MESOS",`),
			"Memory limit exceeded: Requested: 32MB Maximum Used: 32MB"},
		{"no env-file", parameter("env-file", "nosuch"), "nosuch: no such file or directory"},
		{"another platform", parameter("platform", "linux/s390x"), "linux/s390x"},
		{"exit in spite of restart", `{"cmd": "exit 3",` + parameter("restart", "always")[1:],
			"Container exited with status 3"},
		{"unknown parameter", parameter("nosuch", "x"), "unknown flag: --nosuch"},
		{"short parameter", parameter("e", "A=b"), "unknown flag: --e"},
		{"relative paths", volume(`{"containerPath": "a", "hostPath": "b", "mode": "RW"}`), "must be absolute"},
		{"refused parameter", parameter("cap-add", "NOSUCH"), `invalid CapAdd: unknown capability: "CAP_NOSUCH"`},
	}
}

// TestDockerReasons checks that Docker's error message for a failed container appears in the event, in lastTaskFailure
// and in the app's explanation.
func TestDockerReasons(t *testing.T) {
	needDocker(t)
	r := startRegistry(t)
	wrong := filepath.Join(r.config, "wrong.json")
	write(t, wrong, r.credentials("x"))
	taken, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	port := taken.Addr().(*net.TCPAddr).Port
	s := harness.Dev(t, "--resources", fmt.Sprintf("cpus:8;mem:8192;disk:1000;ports:[31000-31100,%d-%[1]d]", port))
	table := failures(r, wrong, filepath.Join(r.config, "config.json"), port)
	events := s.OpenEvents("?event_type=status_update_event", nil)
	var apps []any
	for i, f := range table {
		app := object{"id": fmt.Sprint("/f", i), "cmd": "sleep 1000", "cpus": 0.1, "mem": 32, "backoffSeconds": 300}
		if err := json.Unmarshal([]byte(f.body), &app); err != nil {
			t.Fatalf("%s: %v", f.name, err)
		}
		apps = append(apps, app)
	}
	s.Must("PUT", "/v2/groups", object{"id": "/", "apps": apps})
	told := map[string]string{}
	for len(told) < len(table) {
		e, _ := events.Next(startLimit, fmt.Sprint("the end of all apps, not only of ", told),
			func(e harness.Event) bool {
				return e.Data["taskStatus"] == "TASK_FAILED"
			})
		told[e.Data["appId"].(string)] = fmt.Sprint(e.Data["message"])
	}
	for i, f := range table {
		id := fmt.Sprint("/f", i)
		var a struct {
			App struct{ LastTaskFailure struct{ Message string } }
		}
		s.Get("/v2/apps/"+id, &a)
		var why struct{ WaitingFor, Text string }
		s.Get("/v2/apps/"+id+"/explain", &why)
		for where, text := range map[string]string{"event": told[id], "lastTaskFailure": a.App.LastTaskFailure.Message,
			"explain": why.Text} {
			if !strings.Contains(text, f.want) {
				t.Errorf("%s: %s contains %q, want %q", f.name, where, text, f.want)
			}
		}
	}
}

// TestDockerMixedPod checks that a container that cannot share its pod's network is rejected with the reason.
func TestDockerMixedPod(t *testing.T) {
	needDocker(t)
	s := harness.Dev(t)
	size, sleep := object{"cpus": 0.1, "mem": 32}, object{"command": object{"shell": "sleep 1000"}}
	s.Must("POST", "/v2/pods", object{"id": "/p", "networks": []object{{"mode": "container/bridge"}},
		"containers": []object{{"name": "a", "resources": size, "exec": sleep},
			{"name": "b", "resources": size, "exec": sleep, "image": object{"kind": "DOCKER", "id": image}}}})
	awaitText(t, s.API, "/v2/pods/p::explain", "specify an image")
}
