package stateful

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// mixedWorkload is an app, a resident app, a pod and a resident pod. Each of them has one task, which appends its ID
// to a file when it starts.
type mixedWorkload struct {
	*world
	startsFile string
}

const mixedWorkloadTasks = 4

func deployMixedWorkload(w *world) *mixedWorkload {
	m := &mixedWorkload{world: w, startsFile: filepath.Join(w.Dir, "starts")}
	command := "echo $MESOS_TASK_ID >> " + m.startsFile + "; exec sleep 1000"
	app := object{"id": "/app", "cmd": command, "cpus": 0.1, "mem": 32}
	w.Must("POST", "/v2/apps", app, 201)
	app["id"] = "/resident-app"
	app["container"] = volume()
	w.Must("POST", "/v2/apps", app, 201)

	main := object{"name": "main", "resources": object{"cpus": 0.1, "mem": 32}, "exec": object{"command": object{"shell": command}}}
	pod := object{"id": "/pod", "containers": []any{main}}
	w.Must("POST", "/v2/pods", pod, 201)
	pod["id"] = "/resident-pod"
	pod["volumes"] = []any{object{"name": "data", "persistent": object{"size": 16}}}
	main["volumeMounts"] = []any{object{"name": "data", "mountPath": "data"}}
	w.Must("POST", "/v2/pods", pod, 201)
	return m
}

// awaitTasks waits until the server reports exactly the tasks that have a process, and none of them is in replaced.
// It returns their sorted IDs.
func (m *mixedWorkload) awaitTasks(step string, replaced []string) []string {
	m.Helper()
	var running []string
	harness.Await(m, limit, step, func() (bool, string) {
		var reported []string
		var apps struct{ Tasks []harness.Task }
		m.Get("/v2/tasks", &apps)
		for _, t := range apps.Tasks {
			if t.State == "TASK_RUNNING" {
				reported = append(reported, t.ID)
			}
		}
		var pods []podStatus
		m.Get("/v2/pods/::status", &pods)
		for _, pod := range pods {
			for _, i := range pod.Instances {
				if i.Status == "STABLE" {
					reported = append(reported, i.Containers[0].ContainerID)
				}
			}
		}
		running = slices.Sorted(maps.Keys(harness.TaskPids(m, m.Dir)))
		isStale := slices.ContainsFunc(running, func(id string) bool { return slices.Contains(replaced, id) })
		ok := len(running) == mixedWorkloadTasks && slices.Equal(sorted(reported), running) && !isStale
		return ok, fmt.Sprintf("reported %v, running %v", reported, running)
	})
	m.AwaitDeployments(m, limit)
	return running
}

// relaunch kills the processes of the given tasks and returns the tasks that replace them.
func (m *mixedWorkload) relaunch(step string, tasks []string) []string {
	m.Helper()
	for _, id := range tasks {
		harness.KillTask(m, m.Dir, id)
	}
	return m.awaitTasks(step, tasks)
}

func (m *mixedWorkload) run(args ...string) {
	m.Helper()
	out, err := exec.Command(harness.Binary(m), append(args, "--server", m.URL)...).CombinedOutput()
	if err != nil {
		m.Fatalf("stadion %v: %v\n%s", args, err, out)
	}
}

// TestRestoreTwiceWithFailovers_Slow restores the same backup twice while tasks run that have higher numbers than those in
// the backup, and replaces the leader after each restore. The running tasks and the volumes must be kept, and no task
// ID may be launched twice, because that can abort a real agent.
func TestRestoreTwiceWithFailovers_Slow(t *testing.T) {
	t.Parallel()
	m := deployMixedWorkload(newWorld(t))
	tasks := m.awaitTasks("the first tasks run", nil)
	_, volumes := m.reserved()
	backup := filepath.Join(t.TempDir(), "backup.tar.gz")
	m.run("backup", backup)
	tasks = m.relaunch("the tasks are newer than the backup", tasks)

	for round := 1; round <= 2; round++ {
		m.run("restore", backup, "--yes", "--steady=0s")
		restored := m.awaitTasks(fmt.Sprintf("tasks run after restore %d", round), nil)
		if !slices.Equal(restored, tasks) {
			t.Errorf("restore %d replaced tasks: got %v, want %v", round, restored, tasks)
		}
		m.Nodes[0].Process().Kill()
		m.startServer()
		kept := m.awaitTasks(fmt.Sprintf("tasks run after failover %d", round), nil)
		if !slices.Equal(kept, restored) {
			t.Errorf("failover %d replaced tasks: got %v, want %v", round, kept, restored)
		}
		tasks = m.relaunch(fmt.Sprintf("tasks are relaunched after failover %d", round), kept)
	}

	_, after := m.reserved()
	if len(volumes) != 2 || !slices.Equal(sorted(after), sorted(volumes)) {
		t.Errorf("the volumes were %v and are %v, want the same two", volumes, after)
	}
	content, err := os.ReadFile(m.startsFile)
	if err != nil {
		t.Fatal(err)
	}
	starts := sorted(strings.Fields(string(content)))
	if len(slices.Compact(slices.Clone(starts))) != len(starts) {
		t.Errorf("a task ID was launched twice: %v", starts)
	}
}
