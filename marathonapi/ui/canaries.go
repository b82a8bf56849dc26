package ui

import (
	"cmp"
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// loadCanaries fetches the deployment for a dialog whose ID names an app, a pod or a deployment. The app result is empty
// in the last case.
func (p *page) loadCanaries(q *dialog) (d types.DeploymentStatus, app core.PathID, err error) {
	id := q.IDs[0]
	if strings.HasPrefix(id, "/") {
		var detail types.StatusDetail
		err = p.get("/v2/status/apps"+id, &detail)
		if err != nil {
			return d, "", err
		}
		if detail.Deployment == "" {
			return d, "", core.Errorf(core.Conflict, "%s has no canaries awaiting promotion.", id)
		}
		app = detail.ID
		id = detail.Deployment
	}

	d, err = p.api.DeploymentStatus(p.r.Context(), id, app)
	return d, app, err
}

func promoteCanaries(p *page, q *dialog, dryRun bool) error {
	d, app, err := p.loadCanaries(q)
	if err != nil {
		return err
	}
	if !dryRun {
		return p.api.Promote(p.r.Context(), []types.Promotion{types.NewPromotion(&d, app)}, false)
	}

	ids, steps := d.Promotion(app)
	q.Heading = fmt.Sprintf("Promote %s?", cmp.Or(app, d.Title))
	q.Digest = fmt.Sprint(d.ID, ids) // A newer candidate needs a new confirmation.

	details := make(map[core.PathID]string)
	evidence := make(map[core.PathID]string)
	for _, s := range steps {
		details[s.Spec] = fmt.Sprintf(" (%s). Keeps %d new and replaces %d old instances", s.Text, s.New.Total(), s.Old.Total())
		if s.Responses != nil {
			evidence[s.Spec] = " " + s.Responses.String()
		}
		if len(s.Fields) > 0 {
			q.Differences = append(q.Differences, types.Difference{A: s.Spec, B: s.Spec, Fields: s.Fields})
		}
	}

	// The dialog for one app shows its versions and its counts as figures.
	if len(ids) == 1 && len(steps) == 1 {
		s := steps[0]
		q.Progress = &deploymentProgress{New: s.New.Total(), Old: s.Old.Total(), Release: s.Text}
		q.Effects = []string{"Replaces " + format.Count(s.Old.Total(), "old instance") + "." + evidence[s.Spec]}
		return nil
	}

	for _, id := range ids {
		q.Effects = append(q.Effects, fmt.Sprintf("Releases %s%s.%s", id, details[id], evidence[id]))
	}
	return nil
}

func setCanaryWeight(p *page, q *dialog, dryRun bool) error {
	d, app, err := p.loadCanaries(q)
	if err != nil {
		return err
	}

	q.Heading = "Set the canary weight of " + string(cmp.Or(app, d.Title))
	percent, isValid := core.ParsePercent(strings.TrimSuffix(q.Value, "%"))
	if !isValid {
		return &core.Error{Kind: core.BadRequest, Message: "The weight must be a whole percentage from 0 to 100."}
	}

	if dryRun {
		q.Digest = fmt.Sprint(d.ID, percent) // A newer candidate needs a new confirmation.
		q.Effects = []string{fmt.Sprintf("The gateway sends %d%% of the traffic to the canaries. No instance is replaced.", percent)}
		return nil
	}
	return p.api.SetCanaryWeight(p.r.Context(), d.ID, app, percent)
}
