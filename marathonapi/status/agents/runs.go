package agents

import (
	"slices"

	"stadion/core"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/types"
)

// visibleRuns returns up to limit runs to which the instances belong and whose jobs the client may view.
func visibleRuns(r access.Request, instances []*core.Instance, limit int) (runs []types.AgentRun) {
	for _, i := range instances {
		if len(runs) == limit {
			break
		}
		if !i.Spec.IsRun() || len(i.Tasks) == 0 {
			continue
		}

		run, _, exists := r.Snap.RunOfTask(i.Tasks[0].ID)
		if !exists || !r.MayViewJobKey(run.Job) {
			continue
		}

		listed := types.AgentRun{Job: run.Job, Run: run.ID}
		if run.Element != nil {
			listed.Run = run.Element.Run // The steps of a workflow have no page of their own.
		}
		if !slices.Contains(runs, listed) {
			runs = append(runs, listed)
		}
	}
	return runs
}
