package routing

import (
	"maps"
	"slices"
	"strings"

	"stadion/core"
)

// TaskEditor changes single tasks of an app in a Builder. An AppState is immutable, so the editor collects the changes,
// and the Builder copies the app's tasks only once, when the state is read next. An editor is valid until the app is
// replaced or removed.
type TaskEditor struct {
	builder    *Builder
	entry      *entry
	changes    map[string]taskChange // by ID
	byInstance map[core.InstanceID][]string
	unready    int
}

// taskChange is the latest state of an edited task. It keeps the task's position, because the IDs of an app share a long prefix
// and are slow to compare.
type taskChange struct {
	id       string
	at       int        // the task's index in the app's state, or the index at which it will be inserted
	isListed bool       // the app's state has the task
	task     *TaskState // nil if the task does not exist
}

// EditTasks returns the editor of an app, or nil if the app is unknown.
func (b *Builder) EditTasks(id core.PathID) *TaskEditor {
	e := b.entries[id]
	if e == nil {
		return nil
	}

	if e.editor == nil {
		e.editor = &TaskEditor{builder: b, entry: e, changes: map[string]taskChange{}, byInstance: map[core.InstanceID][]string{}}
		for n := range e.state.Tasks {
			e.editor.updateIndexes(nil, &e.state.Tasks[n])
		}
	}
	return e.editor
}

// updateIndexes records that a task has changed. before is nil for a new task, and after is nil for a removed task.
func (d *TaskEditor) updateIndexes(before, after *TaskState) {
	if before != nil && before.IsUnready() {
		d.unready--
	}
	if after != nil && after.IsUnready() {
		d.unready++
	}

	if before != nil && after != nil && before.InstanceID == after.InstanceID {
		return
	}
	if before != nil {
		others := slices.DeleteFunc(d.byInstance[before.InstanceID], func(id string) bool { return id == before.ID })
		if len(others) == 0 {
			delete(d.byInstance, before.InstanceID)
		} else {
			d.byInstance[before.InstanceID] = others
		}
	}
	if after != nil {
		d.byInstance[after.InstanceID] = append(d.byInstance[after.InstanceID], after.ID)
	}
}

// App returns the app's state without applying the collected changes. The caller must not use its Tasks.
func (d *TaskEditor) App() *AppState { return d.entry.state }

// HasUnreadyTask reports whether IsUnready is true for one of the tasks.
func (d *TaskEditor) HasUnreadyTask() bool { return d.unready > 0 }

// InstanceCount returns the number of instances that have a task.
func (d *TaskEditor) InstanceCount() int { return len(d.byInstance) }

// TaskIDs returns the IDs of an instance's tasks.
func (d *TaskEditor) TaskIDs(instance core.InstanceID) []string {
	return slices.Clone(d.byInstance[instance])
}

// Get returns a copy of a task, and whether the task exists.
func (d *TaskEditor) Get(id string) (TaskState, bool) {
	t := d.find(id).task
	return valueOf(t), t != nil
}

// Put adds or replaces a task.
func (d *TaskEditor) Put(t TaskState) { d.set(d.find(t.ID), &t) }

// Remove removes a task if it exists.
func (d *TaskEditor) Remove(id string) {
	if change := d.find(id); change.task != nil {
		d.set(change, nil)
	}
}

// find returns the latest state of a task, whether or not it has been edited.
func (d *TaskEditor) find(id string) taskChange {
	if change, isEdited := d.changes[id]; isEdited {
		return change
	}

	change := taskChange{id: id}
	change.at, change.isListed = d.entry.state.FindTask(id)
	if change.isListed {
		change.task = &d.entry.state.Tasks[change.at]
	}
	return change
}

func (d *TaskEditor) set(change taskChange, t *TaskState) {
	d.updateIndexes(change.task, t)
	change.task = t
	d.changes[change.id] = change
	d.builder.markStale(d.entry)
}

// compareChanges orders changes by the IDs of their tasks.
func compareChanges(a, b taskChange) int {
	if a.at != b.at {
		return a.at - b.at
	}
	return strings.Compare(a.id, b.id)
}

// currentState applies the changes that the editor has collected, and returns the state.
func (e *entry) currentState() *AppState {
	if e.editor == nil || len(e.editor.changes) == 0 {
		return e.state
	}

	changes := slices.AppendSeq(make([]taskChange, 0, len(e.editor.changes)), maps.Values(e.editor.changes))
	slices.SortFunc(changes, compareChanges)

	// Nearly every instance has one task.
	tasks := make([]TaskState, 0, e.editor.InstanceCount())
	next := 0
	for _, change := range changes {
		tasks = append(tasks, e.state.Tasks[next:change.at]...)
		next = change.at
		if change.isListed {
			next++
		}
		if change.task != nil {
			tasks = append(tasks, *change.task)
		}
	}
	tasks = append(tasks, e.state.Tasks[next:]...)

	state := *e.state
	state.Tasks = tasks
	e.state = &state
	e.editor.changes = map[string]taskChange{}
	return e.state
}
