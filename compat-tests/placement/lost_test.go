package placement

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"testing"

	"stadion/compat-tests/harness"
)

// fault injects a fault for the agent on host into the master.
func (s *site) fault(name, host string) {
	s.Helper()
	s.faults.Must("POST", "/"+name+"?"+url.Values{"host": {host}}.Encode(), nil, 200)
}

// tasksOf returns all tasks of an app that the API lists, in any state.
func (s *site) tasksOf(id string) []harness.Task {
	s.Helper()
	var a appResponse
	s.api.Get("/v2/apps"+id+"?embed=app.tasks", &a)
	return a.App.Tasks
}

// await waits until the number of the app's tasks in each state matches want.
func (s *site) await(id string, want map[string]int) []harness.Task {
	s.Helper()
	var out []harness.Task
	harness.Await(s, placeLimit, fmt.Sprintf("tasks of %s are %v", id, want), func() (bool, string) {
		got := map[string]int{}
		out = s.tasksOf(id)
		for _, t := range out {
			got[t.State]++
		}
		return maps.Equal(got, want), fmt.Sprintf("%+v", out)
	})
	return out
}

// TestAgentLost partitions an agent that runs one task for each unreachable strategy, until it is marked unreachable,
// and then lets it return. An app that waited keeps its task. An app that replaced its task loses the surplus one, and
// a task that was expunged is killed. No other task is launched or killed (F16, F17).
func TestAgentLost(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	strategy := func(inactive, expunge int) object {
		return object{"unreachableStrategy": object{"inactiveAfterSeconds": inactive, "expungeAfterSeconds": expunge}}
	}
	s.create(sleeper("/forgets", 1, object{}))
	s.create(sleeper("/waits", 1, strategy(3600, 3600)))
	s.create(sleeper("/replaces", 1, strategy(1, 3600)))
	before := map[string]harness.Task{}
	for _, id := range []string{"/forgets", "/waits", "/replaces"} {
		before[id] = s.awaitRunning(id, 1)[0]
		s.awaitDeployed(id)
	}
	// Add a second agent with another app, which must remain unaffected.
	s.mesos.Kill()
	s.start(2)
	s.awaitConnected()
	s.create(sleeper("/other", 1, constraint("hostname", "IS", "127.0.0.2")))
	other := s.awaitRunning("/other", 1)

	s.fault("lose_agent", "127.0.0.1")
	s.fault("expire_agent", "127.0.0.1")
	if kept := s.await("/waits", map[string]int{"TASK_UNREACHABLE": 1}); kept[0].ID != before["/waits"].ID {
		t.Errorf("%+v, was %+v", kept, before["/waits"])
	}
	forgot := s.awaitMovedOff("/forgets", 1, before["/forgets"].SlaveID)
	replaced := s.await("/replaces", map[string]int{"TASK_RUNNING": 1, "TASK_UNREACHABLE": 1})
	if _, queued := s.queued("/waits"); queued {
		t.Error("a replacement is looked for before its time")
	}
	// All tasks are still running: three unreachable tasks, two replacements and the task of /other.
	if pids := harness.TaskPids(t, s.dir); len(pids) != 6 {
		t.Errorf("processes %v", pids)
	}

	s.fault("return_agent", "127.0.0.1")
	want := []string{forgot[0].ID, before["/waits"].ID, before["/replaces"].ID, other[0].ID}
	slices.Sort(want)
	harness.Await(t, placeLimit, "the forgotten task and the surplus one are gone", func() (bool, string) {
		got := slices.Sorted(maps.Keys(harness.TaskPids(t, s.dir)))
		return slices.Equal(got, want), fmt.Sprintf("%v, want %v; replaced %+v", got, want, replaced)
	})
	s.expectOthersUnchanged([]harness.Task{before["/waits"]}, s.await("/waits", map[string]int{"TASK_RUNNING": 1}), "")
	s.expectOthersUnchanged([]harness.Task{before["/replaces"]}, s.await("/replaces", map[string]int{"TASK_RUNNING": 1}), "")
	s.expectOthersUnchanged(forgot, s.await("/forgets", map[string]int{"TASK_RUNNING": 1}), "")
	s.expectOthersUnchanged(other, s.awaitRunning("/other", 1), "")
}
