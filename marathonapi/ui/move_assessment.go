package ui

import (
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// maxAssessedInDialog is the number of apps, pods and jobs whose findings the move dialog lists.
const maxAssessedInDialog = 20

// moveAction moves apps to another engine. Before a move to Kubernetes, its dialog lists the findings of the assessment.
func moveAction(p *page, q *dialog, dryRun bool) error {
	if dryRun && q.Value == "kubernetes" {
		a, err := p.api.Assessment(p.r.Context(), q.IDs...)
		if err != nil {
			return err
		}
		q.setAssessment(&a)
		if a.Totals.CannotMove > 0 {
			return &core.Error{Kind: core.Invalid, Message: "The move is not possible until the blockers are resolved."}
		}
	}

	change := types.Change{Verb: "move", IDs: q.IDs, Value: q.Value}
	if dryRun {
		err := p.sendChange("POST", "/v2/changes", change, &q.Plan, true)
		q.ErasedData = types.ListErasedData(err)
		if len(q.ErasedData) == 0 {
			q.HasNoEffect = err == nil && isEmptyPlan(&q.Plan)
			return err
		}
		q.requireAcceptance()
	}

	// The dialog is not confirmed unless the user has accepted the warnings.
	return p.sendChange("POST", "/v2/changes?anyway="+strconv.FormatBool(len(q.ErasedData) > 0), change, &q.Plan, dryRun)
}

// requireAcceptance makes the user select "Move anyway".
func (q *dialog) requireAcceptance() {
	if !q.NeedsAcceptance {
		q.Command = strings.ReplaceAll(q.Command, "\n", " --anyway\n")
	}
	q.NeedsAcceptance = true
}

// setAssessment adds the items that have findings to the dialog, with the worst verdicts first.
func (q *dialog) setAssessment(a *types.Assessment) {
	for _, verdict := range []types.Verdict{types.CannotMove, types.NeedsAttention, types.Moves} {
		for _, item := range a.Items {
			if item.Verdict == verdict && len(item.Findings) > 0 {
				q.Assessed = append(q.Assessed, item)
			}
		}
	}

	q.OmittedCount = max(len(q.Assessed)-maxAssessedInDialog, 0)
	q.Assessed = slices.Clip(q.Assessed[:len(q.Assessed)-q.OmittedCount])
	if a.Totals.NeedsAttention > 0 && a.Totals.CannotMove == 0 {
		q.requireAcceptance()
	}
}
