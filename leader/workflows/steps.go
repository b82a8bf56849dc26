// Package workflows decides when a step of a workflow may start, and computes its result and its outputs. Its functions
// only read the state. Package jobrunner stores their results and starts the tasks.
package workflows

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

const maxStepOutputBytes = 64 << 10 // maximum total bytes of the outputs that one step passes on

// TriggerState returns the next state of a waiting step, based on its trigger and the states of its parents.
func TriggerState(view *state.View, r *core.Run, step *core.WorkflowStep) core.RunState {
	byState := map[core.RunState]int{}
	for _, id := range step.After {
		byState[view.Step(r, id).State]++
	}
	succeeded := byState[core.StateSucceeded]
	failed := byState[core.StateFailed] + byState[core.StateUpstreamFailed]
	finished := succeeded + failed + byState[core.StateSkipped] + byState[core.StateStopped]

	trigger := step.Trigger
	switch {
	case len(step.After) == 0, trigger == core.AnyFailed && failed > 0, trigger == core.AnySucceeded && succeeded > 0:
		return core.StateRunning
	case finished < len(step.After):
		return core.StateWaiting
	case trigger == core.AllDone:
		return core.StateRunning
	case failed > 0:
		return core.StateUpstreamFailed
	case trigger == core.AnyFailed, succeeded == 0:
		return core.StateSkipped
	}
	return core.StateRunning
}

// ResolveOperand returns the value of a parameter or step output. If there is no value, it returns false and sets the
// state of s. The step s waits if the step that produces the output has not finished, and is skipped if that step did
// not run. In all other cases, s fails.
func ResolveOperand(view *state.View, w *core.Workflow, r *core.Run, reference string, s *core.StepRun) (core.Value, bool) {
	v, ok := view.Resolve(w, r, reference)
	if ok {
		return v, true
	}

	id, _, isOutput := strings.Cut(reference, ".")
	source := view.Step(r, id)
	switch {
	case isOutput && !source.IsDone():
		s.State = core.StateWaiting
	case source.State == core.StateSkipped, source.State == core.StateSucceeded && source.Total == 0:
		s.State = core.StateSkipped
		s.Message = "step " + id + " has not run"
	default:
		s.State = core.StateFailed
		s.Message = "output " + reference + " does not exist"
	}
	return v, false
}

// FinishStep sets the result and the outputs of a step whose elements have all ended.
func FinishStep(view *state.View, step *core.WorkflowStep, s *core.StepRun) {
	failures := float64(s.Failed)
	if step.MaxFailures < 1 && s.Total > 0 {
		// Dividing is exact at the limit, but multiplying is not: 0.58 * 50 is less than 29.
		failures /= float64(s.Total)
	}

	s.State = core.StateSucceeded
	if failures > step.MaxFailures {
		s.State = core.StateFailed
	}
	CollectOutputs(view, step, s)
}

// CollectOutputs sets the outputs of a finished step. A successful step passes on only the outputs of its successful
// elements. An unsuccessful step passes on the outputs of all its elements, because the steps that handle the failure
// or clean up need those outputs.
func CollectOutputs(view *state.View, step *core.WorkflowStep, s *core.StepRun) {
	succeeded := s.State == core.StateSucceeded

	lists := map[string][]core.Value{}
	size := 0
	for element := range view.Elements(s) {
		for name, v := range element.Element.Outputs {
			if name != core.ProgressOutput && (element.Result == core.StateSucceeded || !succeeded) {
				lists[name] = append(lists[name], v)
				size += len(name) + len(v.Raw)
			}
		}
		if size > maxStepOutputBytes {
			s.Message = fmt.Sprintf("outputs exceed %d bytes and are not passed to later steps", maxStepOutputBytes)
			return
		}
	}

	for name, list := range lists {
		// Drop an output if some successful elements did not report it. Otherwise, a condition on that output would
		// silently ignore those elements.
		if succeeded && len(list) < s.Succeeded {
			continue
		}

		if s.Outputs == nil {
			s.Outputs = map[string]core.Value{}
		}
		s.Outputs[name] = list[0]
		if step.ForEach != "" {
			s.Outputs[name] = toListValue(list)
		}
	}
}

func toListValue(values []core.Value) core.Value {
	list := core.Value{Raw: []byte("[")}
	for _, v := range values {
		list.Items = append(list.Items, v.Raw)
		list.Raw = append(list.Raw, v.Raw...)
		list.Raw = append(list.Raw, ',')
	}
	list.Raw[len(list.Raw)-1] = ']'
	return list
}
