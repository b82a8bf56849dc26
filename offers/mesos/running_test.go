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
