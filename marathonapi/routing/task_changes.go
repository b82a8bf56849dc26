package routing

import (
	"maps"
	"slices"

	"stadion/core"
)

// TaskEditor changes single tasks of an app in a Builder. An AppState is immutable, so the editor collects the changes,
// and the Builder copies the app's tasks only once, when the state is read next. An editor is valid until the app is
// replaced or removed.
type TaskEditor struct {
	entry      *entry
	changes    map[string]*TaskState // by ID; nil for a removed task
	byInstance map[core.InstanceID][]string
	unready    int
}

// EditTasks returns the editor of an app, or nil if the app is unknown.
func (b *Builder) EditTasks(id core.PathID) *TaskEditor {
	e := b.entries[id]
	if e == nil {
		return nil
	}

	if e.editor == nil {
		e.editor = &TaskEditor{entry: e, changes: map[string]*TaskState{}, byInstance: map[core.InstanceID][]string{}}
		for n := range e.state.Tasks {
			e.editor.index(&e.state.Tasks[n])
		}
	}
	return e.editor
}

func (d *TaskEditor) index(t *TaskState) {
	d.byInstance[t.InstanceID] = append(d.byInstance[t.InstanceID], t.ID)
	if t.IsUnready() {
		d.unready++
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
	t, isChanged := d.changes[id]
	if !isChanged {
		at, found := d.entry.state.FindTask(id)
		if found {
			t = &d.entry.state.Tasks[at]
		}
	}
	return valueOf(t), t != nil
}

// Put adds or replaces a task.
func (d *TaskEditor) Put(t TaskState) {
	d.Remove(t.ID)
	d.index(&t)
	d.changes[t.ID] = &t
}

// Remove removes a task and reports whether it existed.
func (d *TaskEditor) Remove(id string) bool {
	t, found := d.Get(id)
	if !found {
		return false
	}

	if t.IsUnready() {
		d.unready--
	}
	d.byInstance[t.InstanceID] = slices.DeleteFunc(d.byInstance[t.InstanceID], func(other string) bool { return other == id })
	if len(d.byInstance[t.InstanceID]) == 0 {
		delete(d.byInstance, t.InstanceID)
	}
	d.changes[id] = nil
	return true
}

// currentState applies the changes that the editor has collected, and returns the state.
func (e *entry) currentState() *AppState {
	if e.editor == nil || len(e.editor.changes) == 0 {
		return e.state
	}

	changes := e.editor.changes
	rest := *e.state
	tasks := make([]TaskState, 0, len(rest.Tasks)+len(changes))
	for _, id := range slices.Sorted(maps.Keys(changes)) {
		at, found := rest.FindTask(id)
		tasks = append(tasks, rest.Tasks[:at]...)
		if found {
			at++
		}
		rest.Tasks = rest.Tasks[at:]
		if changes[id] != nil {
			tasks = append(tasks, *changes[id])
		}
	}
	tasks = append(tasks, rest.Tasks...)

	rest.Tasks = tasks
	e.state = &rest
	e.isStale = true
	e.editor.changes = map[string]*TaskState{}
	return e.state
}
