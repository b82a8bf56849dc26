package cli

import (
	"fmt"

	"stadion/core"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/types"
)

// moveGate holds the assessment that decides which apps, pods and jobs "stadion move" may move. The zero value allows
// every move.
type moveGate struct {
	items  map[core.PathID]types.AssessedItem
	anyway bool // also allow the items that need attention
}

// fetchMoveGate requests the assessment of everything that an ID selects. Only a move to Kubernetes is assessed.
func (c *invocation) fetchMoveGate(o *moveOptions, id core.PathID) (moveGate, error) {
	var a types.Assessment
	if o.to == kubernetesEngine {
		// Ignore a conflict, which means that the server has no Kubernetes engine. The request for the move reports
		// that error later.
		var err error
		a, err = c.api.Assessment(c.ctx, string(id))
		if err != nil && !isKind(err, core.Conflict) {
			return moveGate{}, err
		}
	}

	gate := newMoveGate(&a)
	gate.anyway = o.anyway
	return gate, nil
}

// newMoveGate indexes an assessment by path. If several jobs have the same path, it keeps the worst verdict.
func newMoveGate(a *types.Assessment) moveGate {
	gate := moveGate{items: make(map[core.PathID]types.AssessedItem)}
	for _, verdict := range []types.Verdict{types.Moves, types.NeedsAttention, types.CannotMove} {
		for _, item := range a.Items {
			if item.Verdict == verdict {
				gate.items[item.Path] = item
			}
		}
	}
	return gate
}

// blocker returns the reason that an app, pod or job must not be moved, or "" if it may be moved.
func (g *moveGate) blocker(id core.PathID) string {
	switch verdict := g.items[id].Verdict; {
	case verdict == types.CannotMove:
		return fmt.Sprint("it ", verdict)
	case verdict == types.NeedsAttention && !g.anyway:
		return fmt.Sprint("it ", verdict, "; resolve the findings or use --anyway")
	}
	return ""
}

// findings returns the findings of an app, pod or job as indented lines.
func (g *moveGate) findings(id core.PathID) string {
	return assess.FormatFindings(g.items[id], false)
}

// itemsOf returns the assessment of each planned move.
func (g *moveGate) itemsOf(plans []*movePlan) (items []types.AssessedItem) {
	for _, p := range plans {
		items = append(items, g.items[p.SpecID()])
	}
	return items
}
