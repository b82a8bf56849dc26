package cli

// This file has the requests that serve a whole release at once.

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

// getProgress returns the state of deployments, apps, pods and jobs. The result has an entry for each selected ID and job.
func (s backend) getProgress(query types.ProgressQuery) (*types.ReleaseProgress, error) {
	var progress types.ReleaseProgress
	if err := s.api.Do(s.ctx, http.MethodPost, types.ReleaseProgressPath, query, &progress); err != nil {
		return nil, err
	}

	isComplete := len(progress.Jobs) == len(query.Jobs)
	for _, part := range query.Parts {
		for _, id := range part.SelectIDs(progress.Deployments[part.Deployment]) {
			isComplete = isComplete && progress.Specs[id] != nil && progress.Specs[id].Detail != nil
		}
	}
	if !isComplete {
		return nil, incompleteResponseError(types.ReleaseProgressPath)
	}
	return &progress, nil
}

// listCanaries returns the deployments whose canaries in a group wait for a promotion.
func (s backend) listCanaries(group core.PathID) (list types.GroupCanaries, err error) {
	err = s.api.Get(s.ctx, types.CanariesPath+"?group="+url.QueryEscape(string(group)), &list)
	if isUnknownRoute(err) {
		return list, missingRouteError(types.PromotePath)
	}

	if err == nil && slices.ContainsFunc(list.Deployments, func(d types.CanaryDeployment) bool { return d.Deployment == nil }) {
		return list, fmt.Errorf("GET %s: the response is incomplete", types.CanariesPath)
	}
	return list, err
}

// promote applies up to types.MaxPromotions promotions, either all or none.
func (s backend) promote(promotions []promotion, force bool) error {
	var selected []types.Promotion
	for _, p := range promotions {
		selected = append(selected, types.NewPromotion(p.deployment, p.app))
	}

	err := s.api.Promote(s.ctx, selected, force)
	if isUnknownRoute(err) {
		return missingRouteError(types.PromotePath)
	}
	return err
}

// isUnknownRoute reports whether the server lacks the route of a request, as opposed to an object that the request names.
func isUnknownRoute(err error) bool {
	return isNotFound(err) && strings.Contains(err.Error(), "URI not found")
}

func missingRouteError(path string) error {
	return exitErrorf(exitFailed, "The server does not support POST %s. Upgrade it, or use the command line of its version.", path)
}

func incompleteResponseError(path string) error {
	return fmt.Errorf("POST %s: the response is incomplete", path)
}

// getBriefStates returns the state of apps, pods and groups by their IDs. See types.ProgressQuery.IsBrief.
func (s backend) getBriefStates(ids []core.PathID) (map[core.PathID]*types.SpecProgress, error) {
	if len(ids) == 0 {
		return nil, nil
	}

	progress, err := s.getProgress(types.ProgressQuery{Parts: []types.ProgressPart{{IDs: ids}}, IsBrief: true})
	if err != nil {
		return nil, err
	}
	return progress.Specs, nil
}

// planJobs returns the dry run of each job. It treats the assumed jobs as saved, and also each earlier job that would change.
func (s backend) planJobs(jobs []document, assumed map[string]bool) (plans []types.JobPlan, err error) {
	isChanged := map[core.JobKey]bool{}
	for chunk := range slices.Chunk(jobs, types.MaxReleaseJobs) {
		var body types.JobsDeployment
		for _, job := range chunk {
			body.Definitions = append(body.Definitions, job.JSON())
			for _, parent := range jobfile.Parents(job.definition) {
				if assumed[string(parent)] || isChanged[parent] {
					body.Assumed = append(body.Assumed, parent)
				}
			}
		}

		var response types.JobPlans
		err := s.api.Do(s.ctx, http.MethodPost, types.ReleaseJobsPath+"?dryRun=true", body, &response)
		if err != nil {
			return nil, err
		}
		if len(response.Plans) != len(chunk) {
			return nil, incompleteResponseError(types.ReleaseJobsPath)
		}

		for n, plan := range response.Plans {
			isChanged[chunk[n].jobKey()] = len(plan.Differences) > 0
		}
		plans = append(plans, response.Plans...)
	}
	return plans, nil
}
