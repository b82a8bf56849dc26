package state

import (
	"fmt"

	"stadion/core"
	"stadion/core/ordered"
)

// HistoryTables returns the tables that grow with the age of a cluster. Unload accepts their rows.
func HistoryTables() []Table {
	return []Table{TableVersion, TableRoot, TableEndedDeployment, TableEndedInstance, TableRun, TableStep}
}

// Unload reverts the call of Load that received the same Write. The state must contain only rows of HistoryTables, and
// FinishLoad must not have been called. A standby uses Unload to follow the leader's changes of these tables.
func (s *State) Unload(w Write) {
	switch row := w.Value.(type) {
	case core.RunSpec:
		ordered.Delete(&s.versions, versionKey(row.SpecID(), row.SpecVersion()))
	case *core.RootVersion:
		ordered.Delete(&s.roots, ordered.KeyOf(row.Version))
		s.addRootRefs(row, -1)
	case *core.EndedDeployment:
		s.unsetEndedDeployment(row)
	case *core.EndedInstance:
		s.unloadEndedInstance(row)
	case *core.Run:
		s.unloadRun(row)
	case *core.StepRun:
		ordered.Delete(&s.jobs.steps, w.Key)
		s.countStep(row, -1)
	default:
		panic(fmt.Sprintf("table %s is not a history table", w.Table))
	}

	s.account(rowKey{w.Table, w.Key}, nil)
	s.garbage = ordered.Set[core.PathID]{} // FinishLoad queues all specs, so the queue need not grow until then.
}

func (s *State) unloadEndedInstance(e *core.EndedInstance) {
	remaining := without(s.EndedInstances(e.Spec), e)
	if len(remaining) > 0 {
		ordered.Put(&s.history.instances, e.Spec, remaining)
		return
	}
	ordered.Delete(&s.history.instances, e.Spec)
	delete(s.changed, e.Spec)
}

func (s *State) unloadRun(r *core.Run) {
	s.countRun(r, -1)
	if r.Element != nil {
		ordered.Delete(&s.jobs.elements, r.Key())
		return
	}

	e := s.entryForLoad(r.Job)
	e.Live = without(e.Live, r)
	e.History = without(e.History, r)
	if len(e.Live)+len(e.History) == 0 {
		ordered.Delete(&s.jobs.entries, r.Job)
	}
}
