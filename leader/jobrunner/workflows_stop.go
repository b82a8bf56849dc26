package jobrunner

import (
	"slices"

	"stadion/core"
	"stadion/leader/workflows"
)

const stoppedByUser = "stopped by a user"

// stopRun stops a run at a user's request and returns the updated run. A workflow run stays active until its cleanup
// steps have finished. Stopping it a second time stops the cleanup steps too.
func (jr *Runner) stopRun(r core.Run) *core.Run {
	var cleanups map[string]bool
	if w := jr.job(r.Job).At(r.Version).Workflow; w != nil && !r.Stopping {
		cleanups = jr.pendingCleanups(w, &r)
	}
	if len(cleanups) == 0 {
		return jr.finishRun(r, core.StateStopped, stoppedByUser)
	}

	jr.stopSteps(&r, stoppedByUser, cleanups)
	r.Stopping = true
	r.Paused = false
	return jr.putRun(r)
}

// pendingCleanups returns the IDs of the cleanup steps that still have to run. A cleanup step is a step with the
// trigger allDone. It has to run if it has not finished and one of its ancestors has started.
func (jr *Runner) pendingCleanups(w *core.Workflow, r *core.Run) map[string]bool {
	cleanups, reached := map[string]bool{}, map[string]bool{}
	for _, step := range w.Steps {
		s := jr.state.Step(r, step.ID)
		hasStartedAncestor := slices.ContainsFunc(step.After, func(id string) bool { return reached[id] })
		reached[step.ID] = hasStartedAncestor || s.StartedAt != 0
		if step.Trigger == core.AllDone && hasStartedAncestor && !s.IsDone() {
			cleanups[step.ID] = true
		}
	}
	return cleanups
}

// stopSteps stops the unfinished steps of a workflow run and kills their tasks. Steps in the keep set are left alone.
func (jr *Runner) stopSteps(r *core.Run, reason string, keep map[string]bool) {
	for _, element := range slices.Collect(jr.state.LiveRunsBelow(r.Path())) {
		if element.EndedAt == 0 && !keep[element.Element.Step] {
			jr.finishRun(*element, core.StateStopped, reason)
		}
	}

	steps := jr.job(r.Job).At(r.Version).Workflow.Steps
	for n := range steps {
		s := *jr.state.Step(r, steps[n].ID)
		if s.IsDone() || keep[s.ID] {
			continue
		}

		s.State = core.StateStopped
		if len(keep) > 0 {
			jr.batchLimit.Spend(s.Total / elementsPerEffort)
			workflows.CollectOutputs(&jr.state.View, &steps[n], &s)
		}
		jr.transitionStep(r, s)
	}
}

// isKillingElements reports whether a task of a workflow run is being stopped but is still alive. Cleanup steps wait
// for such tasks, because they must not remove resources that a task may still be using or creating.
func (jr *Runner) isKillingElements(r *core.Run) bool {
	for element := range jr.state.LiveRunsBelow(r.Path()) {
		if element.Terminating {
			return true
		}
	}
	return false
}
