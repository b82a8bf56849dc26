package cli

// This file replaces the requests in backend_releases.go for a server that does not have their routes yet.

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

func (s backend) getProgressSingly(query types.ProgressQuery) (*types.ReleaseProgress, error) {
	out := &types.ReleaseProgress{Deployments: map[string]*types.DeploymentStatus{}, Specs: map[core.PathID]*types.SpecProgress{}}
	for _, key := range query.Jobs {
		var job types.JobRelease
		if err := s.api.Get(s.ctx, jobPath(key)+"/release", &job); err != nil {
			return nil, err
		}
		out.Jobs, out.WaitsFor = append(out.Jobs, job), append(out.WaitsFor, job.WaitsFor...)
	}

	for _, part := range query.Parts {
		if part.Deployment != "" {
			d, err := s.getDeployment(part.Deployment, part.App)
			if err == nil {
				out.Deployments[part.Deployment] = d
			} else if !isNotFound(err) {
				return nil, err
			}
		}

		for _, id := range part.SelectIDs(out.Deployments[part.Deployment]) {
			spec, err := s.getSpecProgress(id, query)
			if err != nil {
				return nil, err
			}
			out.Specs[id] = spec
		}
	}
	return out, nil
}

func (s backend) getSpecProgress(id core.PathID, query types.ProgressQuery) (*types.SpecProgress, error) {
	d, err := s.getDetail(id, "")
	if err != nil {
		return nil, err
	}

	spec := &types.SpecProgress{Detail: d}
	if query.IsBrief {
		spec.HasOtherConfig = d.Deployment != "" && s.hasOtherConfig(id) // The command line needs it only during a deployment.
		return spec, nil
	}

	limit := 1
	if query.WithInstances {
		limit = 0
	}
	list, err := s.listInstances(id, "", limit)
	if err != nil {
		return nil, err
	}
	spec.Instances, spec.Ended = list.Rows, list.Ended
	return spec, nil
}

// hasOtherConfig reports whether an app or pod has had another configuration. It returns true if that is unknown.
func (s backend) hasOtherConfig(id core.PathID) bool {
	h, err := s.getHistory(id, 0, 0)
	if err != nil {
		return true
	}

	versions := slices.DeleteFunc(h.Events, func(e types.HistoryEvent) bool { return e.Stamp == 0 })
	return slices.ContainsFunc(versions, func(e types.HistoryEvent) bool { return e.Version != versions[0].Version })
}

func (s backend) planJobsSingly(body types.JobsDeployment) (plans []types.JobPlan, err error) {
	for _, data := range body.Definitions {
		plan, err := s.planJob(definition(data), body.Assumed)
		if err != nil {
			return nil, err
		}

		if len(plan.Differences) > 0 {
			body.Assumed = append(body.Assumed, jobfile.Key(definition(data)))
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

func (s backend) planJob(d definition, assumed []core.JobKey) (types.JobPlan, error) {
	// If a job cannot be read, the dry run reports the cause.
	key := jobfile.Key(d)
	plan := types.JobPlan{ID: string(key.ID())}
	if stored := (types.JobDetail{}); s.api.Get(s.ctx, jobPath(key)+"?limit=1", &stored) == nil {
		plan.ID, plan.Exists = stored.ID, true
	}

	hasAssumedParent := false
	for _, parent := range jobfile.Parents(d) {
		if slices.Contains(assumed, parent) {
			hasAssumedParent = true
		} else if isNotFound(s.api.Get(s.ctx, jobPath(parent)+"?limit=1", nil)) {
			plan.MissingParents = append(plan.MissingParents, parent)
		}
	}

	method, path := jobfile.SaveRequest(d, plan.Exists)
	query := fmt.Sprintf("?dryRun=true&embed=plan&anyway=%t&%s", hasAssumedParent, jobfile.PauseQuery(d))
	res, err := s.api.Send(s.ctx, method, path+query, jobfile.Complete(d))
	if err != nil {
		return plan, err
	}
	if res.Err() != nil {
		plan.Rejection = &types.Rejection{Status: res.Status, Body: res.Body}
		return plan, nil
	}

	var p preview
	err = json.Unmarshal(res.Body, &p)
	plan.Differences, plan.Warnings = p.Plan.Differences, p.Plan.Warnings
	return plan, err
}

func (s backend) deployJobsSingly(body types.JobsDeployment) (accepted []types.JobRelease, err error) {
	for _, data := range body.Definitions {
		var job types.JobRelease
		single := types.JobDeployment{Definition: data, Version: body.Version, Apps: body.Apps}
		if err := s.api.Do(s.ctx, http.MethodPost, "/v2/jobs", single, &job); err != nil {
			return accepted, err
		}
		accepted = append(accepted, job)
	}
	return accepted, nil
}
