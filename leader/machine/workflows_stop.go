package machine

import (
	"slices"

	"stadion/core"
	"stadion/leader/workflows"
)

const stoppedByUser = "stopped by a user"

// stopRun stops a run at a user's request and returns the updated run. A workflow run stays active until its cleanup
// steps have finished. Stopping it a second time stops the cleanup steps too.
func (m *Machine) stopRun(r core.Run) *core.Run {
	var cleanups map[string]bool
	if w := m.job(r.Job).At(r.Version).Workflow; w != nil && !r.Stopping {
		cleanups = m.pendingCleanups(w, &r)
	}
	if len(cleanups) == 0 {
		return m.finishRun(r, core.StateStopped, stoppedByUser)
	}

	m.stopSteps(&r, stoppedByUser, cleanups)
	r.Stopping = true
	r.Paused = false
	return m.putRun(r)
}

// pendingCleanups returns the IDs of the cleanup steps that still have to run. A cleanup step is a step with the
// trigger allDone. It has to run if it has not finished and one of its ancestors has started.
func (m *Machine) pendingCleanups(w *core.Workflow, r *core.Run) map[string]bool {
	cleanups, reached := map[string]bool{}, map[string]bool{}
	for _, step := range w.Steps {
		s := m.state.Step(r, step.ID)
		hasStartedAncestor := slices.ContainsFunc(step.After, func(id string) bool { return reached[id] })
		reached[step.ID] = hasStartedAncestor || s.StartedAt != 0
		if step.Trigger == core.AllDone && hasStartedAncestor && !s.IsDone() {
			cleanups[step.ID] = true
		}
	}
	return cleanups
}

// stopSteps stops the unfinished steps of a workflow run and kills their tasks. Steps in the keep set are left alone.
func (m *Machine) stopSteps(r *core.Run, reason string, keep map[string]bool) {
	for _, element := range slices.Collect(m.state.LiveRunsBelow(r.Path())) {
		if element.EndedAt == 0 && !keep[element.Element.Step] {
			m.finishRun(*element, core.StateStopped, reason)
		}
	}

	steps := m.job(r.Job).At(r.Version).Workflow.Steps
	for n := range steps {
		s := *m.state.Step(r, steps[n].ID)
		if s.IsDone() || keep[s.ID] {
			continue
		}

		s.State = core.StateStopped
		if len(keep) > 0 {
			m.batchLimit.Spend(s.Total / instancesPerEffort)
			workflows.CollectOutputs(&m.state.View, &steps[n], &s)
		}
		m.transitionStep(r, s)
	}
}

// isKillingElements reports whether a task of a workflow run is being stopped but is still alive. Cleanup steps wait
// for such tasks, because they must not remove resources that a task may still be using or creating.
func (m *Machine) isKillingElements(r *core.Run) bool {
	for element := range m.state.LiveRunsBelow(r.Path()) {
		if element.Terminating {
			return true
		}
	}
	return false
}
