package routing

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"stadion/core"
)

// T-01: Collected changes give the same table as a complete state, and earlier states stay intact.
func TestEditedTasksEqualReplacedTasks(t *testing.T) {
	app := newApp("/a", 1, "0_VHOST=a")
	app.Tasks = nil
	b := newBuilder(Options{}, app)
	want := map[string]TaskState{}
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 500 {
		before := b.App("/a")
		beforeTasks := slices.Clone(before.Tasks)
		editor := b.EditTasks("/a")
		for range random.IntN(5) {
			n := random.IntN(8)
			task := newTask(fmt.Sprint(n), 1+n+10*step)
			task.InstanceID = core.InstanceID(fmt.Sprint(random.IntN(4)))
			task.IsReady = random.IntN(4) > 0
			if random.IntN(3) == 0 {
				editor.Remove(task.ID)
				delete(want, task.ID)
			} else {
				editor.Put(task)
				want[task.ID] = task
			}
		}
		complete := app.Clone()
		hasUnready := false
		var ofInstance []string
		for _, id := range slices.Sorted(maps.Keys(want)) {
			task := want[id]
			complete.Tasks = append(complete.Tasks, task)
			hasUnready = hasUnready || task.IsUnready()
			if task.InstanceID == "0" {
				ofInstance = append(ofInstance, id)
			}
		}
		if editor.HasUnreadyTask() != hasUnready || !slices.Equal(slices.Sorted(slices.Values(editor.TaskIDs("0"))), ofInstance) {
			t.Fatalf("step %d: the indexes of the editor do not match the tasks %+v", step, want)
		}
		if !reflect.DeepEqual(b.Build(), newBuilder(Options{}, complete).Build()) {
			t.Fatalf("step %d: the tasks are %+v, want %+v", step, b.App("/a").Tasks, complete.Tasks)
		}
		if !reflect.DeepEqual(before.Tasks, beforeTasks) {
			t.Fatalf("step %d: an earlier state was modified", step)
		}
	}
}
