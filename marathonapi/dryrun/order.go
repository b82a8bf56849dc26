package dryrun

import (
	"stadion/core"
	"stadion/deployments"
)

// numberSteps returns the step in which each spec of an update changes, counted from 1 within its own deployment.
func numberSteps(ch core.Change, update *deployments.Update) map[core.PathID]int {
	// Separate deployments do not wait for each other, whatever their layers in the whole tree are.
	parts := []*core.Deployment{{Steps: update.Steps, Specs: update.Changes}}
	if ch.Separately {
		parts = deployments.Separate(parts[0], update.Target)
	}

	steps := make(map[core.PathID]int, len(update.Changes))
	for _, part := range parts {
		number := 0
		for _, step := range part.Steps {
			// The step that starts new specs launches nothing. Each of them has a later action.
			if len(step.Actions) == 0 || step.Actions[0].Kind == core.ActionStart {
				continue
			}

			number++
			for _, a := range step.Actions {
				steps[a.Spec] = number
			}
		}
	}
	return steps
}
