package harness

import (
	"bytes"
	"regexp"
	"testing"
	"time"
)

var launchedTaskID = regexp.MustCompile(`"([^"]+\.instance-[^".]+\.[^"]+)"`)

// CheckConfigFiles checks that an app, a pod and a job each read their configuration file, and that a change of the file
// reaches new tasks.
func CheckConfigFiles(t *testing.T, s *Server) {
	t.Helper()
	type object = map[string]any
	const script = `cat "$MESOS_SANDBOX/etc/app.conf"`
	content := func(color string) string { return "# \"$(HOST)\" \\ é\n\tcolor = " + color + "\n" }
	volumes := func(color string) []object {
		return []object{{"containerPath": "etc/app.conf", "content": content(color)}}
	}

	// awaitFile waits until a task in the response at the given path has printed the file.
	awaitFile := func(path, color string) {
		t.Helper()
		Await(t, 2*time.Minute, "a task of "+path+" prints its file", func() (bool, string) {
			var logs []byte
			for _, match := range launchedTaskID.FindAllSubmatch(s.Must("GET", path, nil).Body, -1) {
				logs = append(logs, s.Do("GET", "/v2/tasks/"+string(match[1])+"/logs", nil).Body...)
			}
			return bytes.Contains(logs, []byte(content(color))), string(logs)
		})
	}

	container := object{"name": "c", "resources": object{"cpus": 0.01, "mem": 32},
		"exec":         object{"command": object{"shell": script + "; exec sleep 1000"}},
		"volumeMounts": []object{{"name": "v", "mountPath": "etc/app.conf"}}}
	s.Must("POST", "/v2/pods", object{"id": "/files/pod", "containers": []object{container},
		"volumes": []object{{"name": "v", "content": content("green")}}})
	s.Must("POST", "/v1/jobs", object{"id": "files.job",
		"run": object{"cmd": script + "; exec sleep 1000", "cpus": 0.01, "mem": 32, "disk": 0, "volumes": volumes("yellow")}})
	s.Must("POST", "/v1/jobs/files.job/runs", nil)

	for _, color := range []string{"blue", "red"} {
		s.Must("PUT", "/v2/apps/files/app?force=true", object{"cmd": script + "; exec sleep 1000", "cpus": 0.01, "mem": 32,
			"container": object{"type": "MESOS", "volumes": volumes(color)}})
		awaitFile("/v2/apps/files/app/tasks", color)
	}
	awaitFile("/v2/pods/files/pod::status", "green")
	awaitFile("/v1/jobs/files.job/runs", "yellow")
}
