package ui

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// deploymentPage is the template data for a deployment.
type deploymentPage struct {
	types.DeploymentStatus
	Rows []*deploymentRow
}

// deploymentRow is the part of a deployment that concerns one app or pod. It is open while the deployment works on it.
type deploymentRow struct {
	types.DeploymentStep
	Mark    string // the name of the icon
	Changes []change
	releaseBody
}

// serveDeployments shows one deployment, or the list of deployments if id is empty.
func (p *page) serveDeployments(id string) error {
	if id == "" {
		var list types.DeploymentList
		if err := p.getPage("/v2/status/deployments", &list); err != nil {
			return err
		}
		return p.render("deployments", "Deployments", list)
	}

	d, err := p.api.DeploymentStatus(p.r.Context(), id, "")
	if err != nil {
		return err
	}

	data := &deploymentPage{DeploymentStatus: d}
	for _, step := range d.Steps {
		// The app that holds up a large deployment would otherwise be below the first screen.
		at := len(data.Rows)
		if step.Spec == d.WaitsOn && d.Status.NeedsAttention() {
			at = 0
		}
		data.Rows = slices.Insert(data.Rows, at, p.newDeploymentRow(&d, step))
	}
	return p.render("deployment", "Deployment of "+string(d.Title), data)
}

func (p *page) newDeploymentRow(d *types.DeploymentStatus, step types.DeploymentStep) *deploymentRow {
	r := &deploymentRow{DeploymentStep: step, Mark: "earlier", Changes: summarizeFields(step.Fields)}
	r.Tone = core.Tone(statusClass(step.State))
	switch {
	case step.State == "Done":
		r.Mark = "live"
	case step.State == "Now":
		r.State, r.Mark = string(core.StatusDeploying), "rolling"
		r.addProgress()
	case d.Failure != nil && d.Failure.Spec == step.Spec:
		r.Mark, r.Headline = "failed", format.Sentence(d.Failure.Cause)
		r.readFailedTask(p, d.Failure.Task)
	}

	if panel := p.diagnoseStep(d, step); panel != nil {
		r.takeDiagnosis(panel)
		r.Remedies = slices.Concat(r.Buttons, r.Remedies)
		if panel.HasProblem {
			r.State, r.Mark = string(d.Status), "paused"
		}
	}
	return r
}

// diagnoseStep returns the diagnosis of a deployment if it describes the given step, and otherwise nil.
func (p *page) diagnoseStep(d *types.DeploymentStatus, step types.DeploymentStep) *diagnosisPanel {
	if step.Spec != d.WaitsOn {
		return nil
	}
	return p.newDiagnosisPanel(d.WaitsOn, d.Status.Tone(), d.Diagnosis, nil)
}

// addProgress adds the counts and the limits of a running step.
func (r *deploymentRow) addProgress() {
	if r.Desired > 0 {
		ready := types.ReleaseStep{Name: "New and ready", Done: min(r.New.Serving, r.Desired), Total: r.Desired}
		s := stage{ReleaseStep: ready, IsCurrent: ready.Done < ready.Total, active: r.New.Total() - r.New.Serving}
		switch {
		case r.New.Failing > 0:
			s.class = string(core.ToneBroken)
		case r.New.Waiting > 0:
			s.class = string(core.ToneHeld)
		default:
			s.class = string(core.ToneProgress)
		}
		r.Stages = append(r.Stages, s)
	}
	if old := r.Old.Total(); old > 0 {
		available := types.ReleaseStep{Name: "Old and available", Done: r.Old.Serving, Total: max(old, r.Desired)}
		r.Stages = append(r.Stages, stage{ReleaseStep: available, isOld: true})
	}

	r.Facts = responseFacts(r.Responses)
	if r.Canary != nil {
		r.Facts = append(r.Facts, releaseFact{Name: "Until the promotion", Text: r.Canary.String()})
	}
	if r.Bounds != "" {
		r.Facts = append(r.Facts, releaseFact{Name: "Limits", Text: strings.TrimSuffix(r.Bounds, ".")})
	}
}

// IsOpen reports whether the row has a body.
func (r *deploymentRow) IsOpen() bool {
	return len(r.Stages) > 0 || cmp.Or(r.Headline, r.Consequence) != ""
}
