package state

import (
	"iter"

	"stadion/core"
)

const adoptionKey = "period"

// TableAdoption has one row if an adoption period is pending or has ever begun.
var TableAdoption = declareTable("adoption", schema[*core.Adoption]{
	key:  func(*core.Adoption) string { return adoptionKey },
	load: func(s *State, _ string, a *core.Adoption) { s.adoption = a },
	rows: func(v *View, add func(string, *core.Adoption)) {
		if v.adoption != nil {
			add(adoptionKey, v.adoption)
		}
	},
})

// TableUnknownTask holds the unknown tasks that were left running, by task ID.
var TableUnknownTask = declareTable("unknown-tasks", schema[*core.UnknownTask]{
	key:  func(t *core.UnknownTask) string { return string(t.ID) },
	load: func(s *State, _ string, t *core.UnknownTask) { s.unknownTasks.Set(t.ID, t) },
	rows: func(v *View, add func(string, *core.UnknownTask)) { addAll(&v.unknownTasks, add) },
})

// Adoption returns the adoption period, or nil if there has been none.
func (v *View) Adoption() *core.Adoption { return v.adoption }

// IsAdoptionPending reports whether the state was imported and the scheduler has not subscribed to Mesos since.
func (v *View) IsAdoptionPending() bool { return v.adoption != nil && v.adoption.Until == 0 }

// SetAdoption stores the adoption period.
func (s *State) SetAdoption(a core.Adoption) {
	s.adoption = &a
	s.record(TableAdoption, adoptionKey, s.adoption)
}

// UnknownTask returns one unknown task.
func (v *View) UnknownTask(id core.TaskID) (*core.UnknownTask, bool) { return v.unknownTasks.Get(id) }

// UnknownTasks iterates over the unknown tasks in order of their IDs.
func (v *View) UnknownTasks() iter.Seq[*core.UnknownTask] {
	return valuesWithPrefix(&v.unknownTasks, "")
}

// UnknownVolumeUsers returns the unknown tasks that may be using the persistent volumes of an instance.
func (v *View) UnknownVolumeUsers(i *core.Instance) (tasks []*core.UnknownTask) {
	if i.Reservation == nil || i.Agent == nil {
		return nil
	}
	for t := range v.UnknownTasks() {
		if t.Spec != i.Spec || t.AgentID != "" && t.AgentID != i.Agent.ID {
			continue
		}
		// A launched instance holds its volumes itself, unless the unknown task has replaced that launch.
		name, _ := core.ParseTaskID(t.ID)
		if !i.IsLaunched() || name.Instance == i.ID {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// UnknownTaskCount returns the number of unknown tasks.
func (v *View) UnknownTaskCount() int { return v.unknownTasks.Len() }

// PutUnknownTask stores an unknown task.
func (s *State) PutUnknownTask(t core.UnknownTask) {
	s.unknownTasks.Set(t.ID, &t)
	s.record(TableUnknownTask, string(t.ID), &t)
}

// RemoveUnknownTask removes the record of an unknown task.
func (s *State) RemoveUnknownTask(id core.TaskID) {
	if _, had := s.unknownTasks.Delete(id); had {
		s.record(TableUnknownTask, string(id), nil)
	}
}
