package containers

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// awaitText polls path until the response contains text.
func awaitText(t *testing.T, api *harness.API, path, text string) {
	t.Helper()
	harness.Await(t, startLimit, path+" says "+text, func() (bool, string) {
		body := string(api.Must("GET", path, nil).Body)
		return strings.Contains(body, text), body
	})
}

// TestDockerPersistentVolume checks that a second volume can mount a persistent volume, or a subdirectory of it, at the
// path that a database expects. A task exits with 2 if it finds the file that an earlier task wrote there.
func TestDockerPersistentVolume(t *testing.T) {
	needDocker(t)
	s := harness.Dev(t)
	for kind, path := range map[string]string{"docker": "data", "mesos": "data/part"} {
		s.Must("POST", "/v2/apps", object{"id": "/team/" + kind, "role": "team", "cpus": 0.1, "mem": 32,
			"cmd": "test -e /var/db/started && exit 2; echo > /var/db/started; exit 1",
			"container": object{"type": strings.ToUpper(kind), "docker": object{"image": image}, "volumes": []object{
				{"containerPath": "data", "mode": "RW", "persistent": object{"size": 5}},
				{"containerPath": "/var/db", "hostPath": path, "mode": "RW"}}}})
		awaitText(t, s.API, "/v2/apps/team/"+kind, "exited with status 2")
	}
}

// startVolumePlugin runs rclone's volume plugin, which keeps its list of volumes in dir.
func startVolumePlugin(t *testing.T, dir string) *harness.Process {
	t.Helper()
	plugin := harness.StartBinary(t, "rclone", nil, "serve", "docker", "--base-dir", dir+"/mounts", "--cache-dir", dir+"/cache")
	t.Cleanup(func() { plugin.Stop() }) // A killed plugin would leave its mounts behind.

	harness.Await(t, startLimit, "the plugin listens", func() (bool, string) {
		_, err := os.Stat("/run/docker/plugins/rclone.sock")
		return err == nil, plugin.Stderr()
	})
	return plugin
}

// The data of a real volume plugin follows an app to another agent, and the app never has two writers. While the plugin is down,
// the app does not start on an empty directory, and the diagnosis names the plugin.
func TestDockerVolumePlugin_Slow(t *testing.T) {
	if os.Getenv("DOCKER_TESTS_DIR") == "" {
		t.Skip("the plugin needs a daemon that .ci/docker has started")
	}
	harness.RequireProgram(t, "rclone")
	needDocker(t)

	pluginDir, storage := t.TempDir(), t.TempDir()
	plugin := startVolumePlugin(t, pluginDir)
	docker(t, "volume", "create", "--driver", "rclone", "--opt", "remote="+storage, "orders")
	awaitLog := func(want string) {
		t.Helper()
		harness.Await(t, rollLimit, "the storage holds "+want, func() (bool, string) {
			log, err := os.ReadFile(storage + "/log")
			return strings.TrimSpace(string(log)) == want, fmt.Sprint(string(log), err)
		})
	}

	// The task stops slowly, so that an early replacement would write first. The plugin cannot append to a file.
	const command = `log() { old=$(cat /data/log); echo $old $1 >/data/log; }
		trap 'sleep 2; log stop; exit' TERM; log start; sleep 1000 & wait`
	s := harness.Dev(t, "--agents", "2", "--enable_features", "external_volumes")
	s.Must("POST", "/v2/apps", object{"id": "/db", "cmd": command, "cpus": 0.1, "mem": 32, "taskKillGracePeriodSeconds": 30,
		"container": object{"type": "DOCKER", "docker": object{"image": image}, "volumes": []object{{"containerPath": "/data",
			"mode": "RW", "external": object{"name": "orders", "provider": "dvdi", "options": object{"dvdi/driver": "rclone"}}}}}}, 201)
	awaitLog("start")

	var running struct{ Tasks []types.Task }
	s.Get("/v2/apps/db/tasks", &running)
	s.Command(t, "agent", "drain", running.Tasks[0].Host, "--yes", "--timeout", rollLimit.String())
	awaitLog("start stop start")

	s.Command(t, "scale", "/db", "0", "--yes")
	plugin.Stop()
	s.Command(t, "scale", "/db", "1", "--wait=false")
	awaitText(t, s.API, "/v2/apps/db/explain", "rclone.sock")

	startVolumePlugin(t, pluginDir)
	awaitLog("start stop start stop start")
	s.Command(t, "delete", "/db", "--yes")
	awaitLog("start stop start stop start stop")
	docker(t, "volume", "rm", "orders")
}
