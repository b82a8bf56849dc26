package handlers

import (
	"slices"
	"testing"

	"stadion/core"
)

// shownTask holds the fields of a task that depend on its state.
type shownTask struct {
	State       string
	Ports       []int
	IPAddresses []core.IPAddress
	Version     core.Timestamp
	StartedAt   core.Timestamp
}

func TestTaskListsShowTerminatedAndUnreachableTasks(t *testing.T) {
	for _, c := range []struct {
		condition         core.Condition
		hasDetails, hasIP bool
		wantRunning       int
		inStatistics      bool
	}{
		{core.Running, true, true, 1, true},
		{core.Failed, false, true, 0, false},
		{core.Finished, false, true, 0, false},
		{core.Unreachable, true, false, 0, true},
		{core.UnreachableInactive, true, false, 0, true},
	} {
		st := populatedState(1, 1)
		i := slices.Collect(st.Instances())[0].Clone()
		i.Condition, i.Tasks[0].Condition = c.condition, c.condition
		i.Tasks[0].Status = &core.TaskStatus{State: c.condition.TaskState()}
		st.PutInstance(i)
		s, _ := staticServer(st)
		app := read[struct {
			App struct {
				Tasks        []shownTask
				TasksRunning int
				TasksStats   map[string]any
			}
		}](t, s, "/v2/apps"+string(i.Spec)+"?embed=app.tasks&embed=app.taskStats").App
		_, counted := app.TasksStats["totalSummary"]
		if app.TasksRunning != c.wantRunning || counted != c.inStatistics {
			t.Errorf("%s: %d tasks are running; statistics are %v", c.condition, app.TasksRunning, app.TasksStats)
		}
		list := func(path string) []shownTask { return read[struct{ Tasks []shownTask }](t, s, path).Tasks }
		if got := list("/v2/tasks?status=running"); len(got) != c.wantRunning {
			t.Errorf("%s: running tasks are %+v", c.condition, got)
		}
		ofApp := list("/v2/apps" + string(i.Spec) + "/tasks")
		for _, tasks := range [][]shownTask{app.Tasks, ofApp, list("/v2/tasks")} {
			if len(tasks) != 1 {
				t.Fatalf("%s: tasks are %+v, want one", c.condition, tasks)
			}
			got := tasks[0]
			if got.State != string(c.condition.TaskState()) || len(got.IPAddresses) > 0 != c.hasIP ||
				len(got.Ports) > 0 != c.hasDetails || got.Version != 0 != c.hasDetails ||
				got.StartedAt != 0 != c.hasDetails {
				t.Errorf("%s: task is %+v", c.condition, got)
			}
		}
	}
}
