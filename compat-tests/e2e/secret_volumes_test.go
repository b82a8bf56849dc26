package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

var taskIDPattern = regexp.MustCompile(`"([^"]+\.instance-[^".]+\.[^"]+)"`)

// The secret volume of a terminated task cannot be downloaded, even if its definition is no longer stored. The
// emulated agent deletes the value. A real agent keeps it only in its checkpoints.
func TestSecretVolumesOfTerminatedTasks(t *testing.T) {
	type object = map[string]any
	store := harness.NewSecretStore(t)
	s := harness.Dev(t, append(store.Flags(), "--zk_max_versions", "1", "--agents", "1")...)
	hash := store.Put("db")
	search := harness.NewSecretSearch(t, []string{store.Value("db")})
	secrets := object{"file": object{"source": "db"}}
	const script = "sha256sum <secret"
	run := object{"cmd": script, "cpus": 0.01, "mem": 32, "disk": 0, "secrets": secrets,
		"volumes": []object{{"containerPath": "secret", "secret": "file"}}}
	container := object{"name": "c", "resources": object{"cpus": 0.01, "mem": 32},
		"exec":         object{"command": object{"shell": script + "; exec sleep 1000"}},
		"volumeMounts": []object{{"name": "v", "mountPath": "secret"}}}
	s.Must("POST", "/v2/pods", object{"id": "/pod", "secrets": secrets, "containers": []object{container},
		"volumes": []object{{"name": "v", "secret": "file"}}})
	s.Must("POST", "/v1/jobs", object{"id": "report", "run": run})
	jobRun := startRunAndGetPath(t, s, "/v2/jobs/metronome/report")
	s.Must("POST", "/v1/workflows", object{"id": "nightly", "steps": []object{{"id": "dump", "run": run}}})
	workflowRun := startRunAndGetPath(t, s, "/v2/jobs/workflow/nightly")

	var tasks []client.TaskRef
	for _, path := range []string{"/v2/pods/pod::status", jobRun, workflowRun} {
		awaitResponse(t, s, path, taskIDPattern.String())
		task := client.TaskRef{ID: string(taskIDPattern.FindSubmatch(s.Must("GET", path, nil).Body)[1])}
		awaitLog(t, s, task, hash)
		tasks = append(tasks, task)
	}
	awaitResponse(t, s, "/v1/jobs/report/runs", `^\[\]`)
	s.Must("PUT", "/v1/jobs/report", object{"id": "report", "run": object{"cmd": "true", "cpus": 0.01, "mem": 32, "disk": 0}})
	delete(container, "volumeMounts")
	for _, seconds := range []string{"1000", "1001"} { // The stable and the previous version are never collected.
		container["exec"] = object{"command": object{"shell": "exec sleep " + seconds}}
		s.Must("PUT", "/v2/pods/pod?force=true", object{"id": "/pod", "containers": []object{container}})
		awaitResponse(t, s, "/v2/deployments", `^\[\]`)
	}
	awaitTwoVersions(t, s, "/pod")
	awaitResponse(t, s, "/v1/workflows/nightly/runs", `(?i)"succe`)

	for _, task := range tasks {
		s.Must("GET", "/v2/tasks/"+task.ID+"/files/stdout", nil, http.StatusOK)
		search("the download from "+task.ID, s.Do("GET", "/v2/tasks/"+task.ID+"/files/secret", nil).Body)
	}
	_ = filepath.WalkDir(filepath.Join(s.Dir, "data"), func(file string, entry fs.DirEntry, err error) error {
		if err == nil && harness.IsAgentCheckpoint(entry) {
			return nil
		}
		if err == nil && entry.Type().IsRegular() { // The running pod may remove files during the walk.
			content, _ := os.ReadFile(file)
			search(file, content)
		}
		return nil
	})
}

// startRunAndGetPath starts a run of the job or workflow at the given path, and returns the path of the run.
func startRunAndGetPath(t *testing.T, s *harness.Server, job string) string {
	t.Helper()
	var run struct{ ID string }
	if err := json.Unmarshal(s.Must("POST", job+"/runs", nil).Body, &run); err != nil {
		t.Fatal(err)
	}
	return job + "/runs/" + run.ID
}

// awaitTwoVersions waits until the server has deleted all but two versions of a pod. It keeps changing another app, because
// versions are collected after a number of changes.
func awaitTwoVersions(t *testing.T, s *harness.Server, pod string) {
	t.Helper()
	changes := 0
	harness.Await(t, 2*time.Minute, pod+" has two versions", func() (bool, string) {
		for range 10 {
			changes++
			s.Must("PUT", "/v2/apps/other?force=true", map[string]any{"cmd": fmt.Sprint("sleep ", changes), "instances": 0})
		}
		versions := s.Must("GET", "/v2/pods"+pod+"::versions", nil).Body
		return bytes.Count(versions, []byte(",")) == 1, string(versions)
	})
}

// awaitLog waits until the log of a task matches a regular expression.
func awaitLog(t *testing.T, s *harness.Server, task client.TaskRef, pattern string) {
	t.Helper()
	harness.Await(t, 2*time.Minute, "the log of "+task.ID+" matches "+pattern, func() (bool, string) {
		body := s.Do("GET", "/v2/tasks/"+task.ID+"/logs", nil).Body
		return regexp.MustCompile(pattern).Match(body), string(body)
	})
}
