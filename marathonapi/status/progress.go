package status

import (
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// Progress returns the deployments, apps, pods and groups that a query selects. It leaves the jobs to the caller.
// It returns an incomplete result as soon as isCanceled returns true.
func (r *Reader) Progress(q types.ProgressQuery, isCanceled func() bool) *types.ReleaseProgress {
	out := &types.ReleaseProgress{Deployments: r.deploymentsOfParts(q.Parts), Specs: map[core.PathID]*types.SpecProgress{}}
	for _, part := range q.Parts {
		for _, id := range part.SelectIDs(out.Deployments[part.Deployment]) {
			if isCanceled() {
				return out
			}
			if out.Specs[id] == nil {
				out.Specs[id] = r.specProgress(id, q)
			}
		}
	}
	return out
}

// deploymentsOfParts returns the visible deployments of the parts by their IDs. Their steps have no differences.
func (r *Reader) deploymentsOfParts(parts []types.ProgressPart) map[string]*types.DeploymentStatus {
	found := map[string]*types.DeploymentStatus{}
	remaining := map[string]core.PathID{}
	add := func(d *deployment, isVisible bool) {
		app := remaining[d.ID]
		delete(remaining, d.ID)
		if !isVisible {
			return
		}

		r.addSteps(d, app)
		if d.ended != nil && d.ended.Result != core.ResultDone { // They say who has ended it.
			d.Events = r.deploymentEvents(d)
		}
		found[d.ID] = &d.DeploymentStatus
	}

	for _, part := range parts {
		if part.Deployment == "" || found[part.Deployment] != nil {
			continue
		}

		remaining[part.Deployment] = part.App
		if d, isRunning := r.View.Deployment(part.Deployment); isRunning {
			add(r.runningDeployment(d, core.Root))
		}
	}

	for d := range r.View.EndedDeployments() {
		if len(remaining) == 0 {
			break
		}
		if _, isRequested := remaining[d.ID]; isRequested {
			add(r.finishedDeployment(d, core.Root))
		}
	}
	return found
}

func (r *Reader) specProgress(id core.PathID, q types.ProgressQuery) *types.SpecProgress {
	p := &types.SpecProgress{}
	if q.WithInstances {
		p.Instances = r.Instances(id, "", "").Rows
	}

	spec, isVisible := r.visibleSpec(id)
	if !isVisible {
		p.Detail = r.groupOrDeletedDetail(id)
		return p
	}

	isOther := func(old core.RunSpec) bool { return format.Version(old) != format.Version(spec) }
	p.HasOtherConfig = slices.ContainsFunc(r.View.SpecVersions(id), isOther)
	if q.IsBrief {
		p.Detail = &types.StatusDetail{Row: r.specRow(spec), Resident: spec.IsResident()}
		r.addVersionState(p.Detail, spec)
		return p
	}

	p.Detail = r.currentDetail(spec)
	r.addDefinition(p.Detail, spec)
	if ended := r.View.EndedInstances(id); slices.ContainsFunc(ended, (*core.EndedInstance).Failed) {
		for _, e := range ended {
			p.Ended = append(p.Ended, r.terminatedInstance(e))
		}
	}
	return p
}
