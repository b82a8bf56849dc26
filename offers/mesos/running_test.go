package mesos

import (
	"slices"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
	"stadion/offers"
)

func TestLaunchedTaskMatchesOnlyItsConfiguration(t *testing.T) {
	task := offers.TaskInfo{Discovery: &offers.DiscoveryInfo{}}
	group := &offers.TaskGroup{Tasks: []offers.TaskInfo{task}}
	launches := []offers.Operation{
		{Launch: &task, Spec: &core.App{ID: "/web", Args: []string{"old"}}},
		{Launch: &task, Spec: &core.App{ID: "/web", Args: []string{"broken"}}},
		{LaunchGroup: group, Spec: &core.Pod{ID: "/web"}},
		{LaunchGroup: group, Spec: &core.Pod{ID: "/web", Labels: map[string]string{"release": "broken"}}},
	}
	var e encoder
	for n := range launches {
		op, err := e.operation(&launches[n])
		if err != nil {
			t.Fatal(err)
		}
		sent := append(op.Launch.GetTaskInfos(), op.LaunchGroup.GetTaskGroup().Tasks...)
		running := &mesos.Task{Discovery: sent[0].Discovery}
		for k, other := range launches {
			if differsFrom(running, other.Spec.WithInstances(5)) != (k != n) {
				t.Errorf("task %d differs from definition %d: %t", n, k, k == n)
			}
		}
		for field, values := range describeLaunch(running, nil).Fields {
			if slices.Contains(values, running.Discovery.GetVersion()) {
				t.Errorf("a rehearsal would report the digest in %s as a difference", field)
			}
		}
	}
}

// ClusterD 1.12 lists the built-in executor of a task, under the task's ID.
func TestImageIsComparedUnlessTheExecutorIsCustom(t *testing.T) {
	app := &core.App{ID: "/web", Container: &core.Container{Docker: &core.Docker{Image: "web:1"}}}
	for executor, want := range map[string]bool{"": true, "web.1": true, "marathon-web.1": false} {
		task := &mesos.Task{TaskID: mesos.TaskID{Value: "web.1"},
			Container: &mesos.ContainerInfo{Docker: &mesos.ContainerInfo_DockerInfo{Image: "web:2"}}}
		if executor != "" {
			task.ExecutorID = &mesos.ExecutorID{Value: executor}
		}

		if got := differsFrom(task, app); got != want {
			t.Errorf("with the executor %q, differsFrom() = %t, want %t", executor, got, want)
		}
	}
}
