package containers

import (
	"strings"
	"testing"

	"stadion/compat-tests/harness"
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
